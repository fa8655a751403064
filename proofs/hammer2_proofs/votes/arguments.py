"""Any arguments of the votes, the marks and ``copy_inode``, as real objects of a copy's own classes."""

from dataclasses import dataclass, fields, is_dataclass
from functools import cached_property
from typing import Any, Final, NamedTuple

from hammer2_proofs.interpreter.circuit import Condition, atom, both, either, same
from hammer2_proofs.interpreter.unknowns import Unknowns
from hammer2_proofs.interpreter.values import (
    Bytes,
    Number,
    Unusable,
    Value,
    Word,
    choose,
    options,
    takes_its_first,
)
from hammer2_proofs.port.folder import Port
from hammer2_spec.vocabulary import INODE_BYTES, NMASTERS_MAX, TID_MAX, BrefType, PfsType

ANCESTORS: Final = 16
"""The most chains above the argument of ``owner_of``."""


@dataclass(frozen=True)
class Answer:
    """A node's answer to a search. The dialect cannot name its field, so it can only be compared for equality."""

    __identity__: int

    def __repr__(self) -> str:
        return str(self.__identity__)


def _equals(word: Word, number: int) -> Condition:
    return both(*[bit if number >> place & 1 else -bit for place, bit in enumerate(word.bits)])


class _Wishes(NamedTuple):
    """Conditions that make a counterexample plain, in the order in which z3 tries to meet them."""

    first: list[Condition]
    second: list[Condition]
    last: list[Condition]


class Arguments(Unknowns):
    """Arguments whose lists have at most so many entries. Two instances have the same unknowns."""

    def __init__(self, port: Port, slots: int, names: tuple[str, ...]) -> None:
        super().__init__()
        self._port, self._slots = port, range(slots)
        self._counters = port.counters()
        self.ranges: list[Condition] = []
        """The bounds of C's types."""
        self._wishes = _Wishes([], [], [])
        self._chains: list[Any] = []
        self.by_name: Final[dict[str, Value]] = {name: getattr(self, name) for name in names}

    @property
    def wishes(self) -> list[Condition]:
        """A counterexample is easier to read for each of these that it meets. The earlier ones matter more."""
        return [wish for wishes in self._wishes for wish in wishes]

    # The arguments

    @cached_property
    def pfs(self) -> Any:
        """Any PFS."""
        types = self.beginning([self._role() for _ in self._slots])
        self._wishes.first.extend([types.entries[0][0], *(-when for when, _ in reversed(types.entries))])
        nmasters = self._number(0, NMASTERS_MAX, usual=1)
        return self._object(
            "Pfs", types=types, nmasters=nmasters, behind=self._any_slots(), unflushed=self._any_slots()
        )

    @cached_property
    def pmp(self) -> Value:
        """That PFS or none."""
        return self._or_none(self.pfs)

    @cached_property
    def cluster(self) -> Any:
        """Any cluster of that PFS."""
        array = self.beginning([self._object("Item", chain=self._or_none(self._chain(1))) for _ in self._slots])
        nchains = self.one_of(*range(len(self._slots) + 1))
        self._wish_for_a_length([when for when, _ in array.entries])
        self._wish_for_a_length([either(*[w for w, size in options(nchains) if size > slot]) for slot in self._slots])
        vote = {"focus": self._slot_or_none(), "flags": self._word(), "error": self._error()}
        return self._object("Cluster", pmp=self.pmp, nchains=nchains, array=array, **vote)

    @cached_property
    def preferred(self) -> Value:
        """Any slot or none."""
        return self._slot_or_none()

    @cached_property
    def focused(self) -> Any:
        """Any cluster again. Its focus is the preferred slot, so that the theorems about that apply literally."""
        return self._object("Cluster", **vars(self.cluster) | {"focus": self.preferred})

    @cached_property
    def bare_cluster(self) -> Any:
        """A cluster of which only the PFS may be read."""
        return self._object("Cluster", pmp=self.pmp)

    @cached_property
    def slot(self) -> Value:
        """Any slot."""
        return self.one_of(*self._slots)

    @cached_property
    def access(self) -> Value:
        """Any flags."""
        return self._word()

    @cached_property
    def voters(self) -> Value:
        """Any slots."""
        return self._any_slots()

    @cached_property
    def answers(self) -> Value:
        """Any answers, among which is None."""
        answers = self.beginning([self._or_none(Answer(self._tid())) for _ in self._slots])
        self._wish_for_a_length([when for when, _ in answers.entries])
        return answers

    @cached_property
    def took(self) -> Value:
        """Any slots, which may be the very set of the marks."""
        return self._usually(self._any_slots(), self.pfs.behind)

    @cached_property
    def touched(self) -> Value:
        """Any slots, which may be one of the other two sets."""
        return self._usually(self._any_slots(), *[leaf for _, leaf in options(self.took)])

    @cached_property
    def written(self) -> Value:
        """Any chain. It, or the chain above it, may be a member or be above one."""
        others = [*self._chains]
        chain = self._chain(1)
        owners = [each for each in others if each.parent is None]
        chain.parent = self._usually(*[leaf for _, leaf in options(chain.parent)], *owners)
        return self._usually(chain, *others)

    @cached_property
    def chains(self) -> Value:
        """All chains so far."""
        return tuple(self._chains)

    @cached_property
    def chain(self) -> Value:
        """Any chain or none."""
        return self._or_none(self._chain(1))

    @cached_property
    def other(self) -> Value:
        """A second one."""
        return self._or_none(self._chain(1))

    @cached_property
    def child(self) -> Value:
        """Any chain with many above it."""
        return self._chain(ANCESTORS)

    @cached_property
    def old(self) -> Value:
        """Any content of each node."""
        return tuple(self._tid() for _ in self._slots)

    @cached_property
    def new(self) -> Value:
        """A second one."""
        return tuple(self._tid() for _ in self._slots)

    @cached_property
    def edited(self) -> Value:
        """Any inode."""
        return self._inode()

    @cached_property
    def own(self) -> Value:
        """A second one."""
        return self._inode()

    @cached_property
    def any_verdict(self) -> Value:
        """Any result of ``decide``."""
        verdict = self._port.structure("Verdict")
        parts = {"focus": self._slot_or_none(), "error": self._error(), "flags": self._word()}
        if {*getattr(verdict, "_fields", ())} != parts.keys():
            raise self._port.unfit_structure("Verdict", "Verdict must be a NamedTuple of focus, error and flags")
        return verdict(**parts)

    @cached_property
    def any_slots(self) -> Value:
        """Any result of ``winners`` or ``new_marks``."""
        return self._any_slots()

    # Their parts

    def _object(self, name: str, **known: Value) -> Any:
        """Return an object of which only these fields may be read."""
        structure = self._port.structure(name)
        names = [each.name for each in fields(structure)] if is_dataclass(structure) else []
        for each in known:
            if each not in names or isinstance(getattr(structure, each, None), property):
                raise self._port.unfit_structure(name, f"{name} must be a dataclass with the plain field {each}")
        instance = object.__new__(structure)
        unread = {each: Unusable(f"a vote may not read {name}.{each}; read it in a caller") for each in names}
        counters = {each: default for (owner, each), default in self._counters.items() if owner is structure}
        instance.__dict__.update(unread | counters | known)
        return instance

    def _chain(self, ancestors: int) -> Any:
        kind, keys = self.word(8), {"key": self._number(0, 2**64 - 1), "keybits": self._number(0, 64)}
        self._wishes.second.append(_equals(kind, BrefType.INODE))
        bref = self._object("Blockref", type=kind, mirror_tid=self._tid(), **keys)
        parent = self._usually(None, self._chain(ancestors - 1)) if ancestors else None
        if ancestors == 1:  # the owner's tid is the same unknown in both cases, which spares z3 most comparisons
            [_, (has_parent, above)] = options(parent)
            is_owned, tids = (
                both(has_parent, _equals(kind, BrefType.INDIRECT)),
                (bref.mirror_tid, above.bref.mirror_tid),
            )
            bref.__dict__["mirror_tid"] = choose(-is_owned, *tids)
            above.bref.__dict__["mirror_tid"] = choose(is_owned, *tids)
        state = {"bytes": self._number(0, 2**32 - 1), "flags": self._word(), "error": self._error()}
        self._chains.append(self._object("Chain", bref=bref, parent=parent, **state))
        return self._chains[-1]

    def _inode(self) -> Bytes:
        cells = [self.word(8) for _ in range(INODE_BYTES)]
        self._wishes.second.extend(-bit for cell in cells for bit in reversed(cell.bits))
        return Bytes([*cells], bytearray)

    def _role(self) -> Word:
        role = self.word(8)
        self._wishes.first.append(either(*[_equals(role, each) for each in PfsType]))
        self._wishes.last.extend([_equals(role, PfsType.MASTER), _equals(role, PfsType.SLAVE)])
        return role

    def _tid(self) -> Any:
        tid = self._bounded(0, TID_MAX)
        self._wishes.last.extend(map(atom, (tid.term == 1, tid.term == 2, tid.term <= 9)))
        return tid

    def _error(self) -> Number:
        return self._number(-(2**31), 2**31 - 1)

    def _number(self, low: int, high: int, usual: int = 0) -> Number:
        number = self._bounded(low, high)
        self._wishes.second.extend(
            map(atom, (number.term == int(usual), number.term >= 0, number.term <= 1, number.term <= 9))
        )
        return number

    def _bounded(self, low: int, high: int) -> Number:
        number = self.number()
        self.ranges += [atom(number.term >= low), atom(number.term <= high)]
        return number

    def _word(self) -> Word:
        word = self.word(32)
        self._wishes.first.extend(-bit for bit in reversed(word.bits))
        return word

    def _any_slots(self) -> Value:
        slots = self.subset(self._slots)
        self._wishes.second.extend(-when for when, _ in slots.entries)
        return slots

    def _slot_or_none(self) -> Value:
        return self._usually(None, *self._slots)

    def _usually(self, *leaves: Value) -> Value:
        """Return any of these leaves, and wish for the first."""
        value = self.one_of(*leaves)
        self._wishes.second.append(takes_its_first(value))
        return value

    def _or_none(self, leaf: Value) -> Value:
        value = self.one_of(leaf, None)
        self._wishes.last.append(takes_its_first(value))
        return value

    def _wish_for_a_length(self, present: list[Condition]) -> None:
        """Wish that a list is as long as that of the roles."""
        roles = [when for when, _ in self.pfs.types.entries]
        self._wishes.first.insert(0, both(*map(same, present, roles, strict=False)))
