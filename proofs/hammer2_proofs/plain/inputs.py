"""Symbolic arguments for the plain port. Their conditions are the only hypotheses of the proof."""

from typing import Any, Final

import z3

from hammer2_proofs.engines.smt.values import (
    Bits,
    Members,
    Number,
    Optional,
    Truth,
    Value,
    conjunction,
    contains,
    count,
    disjunction,
    equal,
    negation,
)
from hammer2_proofs.original.decision.counting import implies
from hammer2_proofs.original.decision.inputs import within
from hammer2_proofs.plain.objects import Answer, Array, Instance
from hammer2_spec.vocabulary import MAXCLUSTER, NMASTERS_MAX, TID_MAX, BrefType, PfsType

FIELDS: Final = {
    "Blockref": ("type", "key", "keybits", "mirror_tid"),
    "Chain": ("bref", "bytes", "flags", "error", "parent"),
    "Item": ("chain",),
    "Pfs": ("types", "nmasters", "behind"),
    "Cluster": ("pmp", "nchains", "array", "focus", "flags", "error"),
}
"""The fields of structures.py that the proof knows. The lifter refuses any other."""
ABOVE: Final = "(above)"
"""A field that no program can name: the owner of a chain, if that is an indirect block. It can be any chain."""


class Inputs:
    """Any arguments whose lists have at most so many entries. Every slot that they name is in those lists."""

    def __init__(self, slots: int) -> None:
        self.slots: Final = range(slots)
        self.hypotheses: list[Truth] = []
        self._first_wishes: list[Truth] = []
        self._wishes: list[Truth] = []
        self._last_wishes: list[Truth] = []

        types = self._array("types", [self._role(f"type{slot}") for slot in self.slots])
        chains = [self._or_none(f"chain{slot}", self._chain(f"chain{slot}")) for slot in self.slots]
        array = self._array("array", [Instance("Item", {"chain": chain}) for chain in chains])
        answers = self._array("answers", [self._answer(f"answer{slot}") for slot in self.slots])
        nchains = self._number("nchains", 0, slots)
        self.hypotheses += [nchains <= array.length, nchains <= types.length]
        self._first_wishes += [length == types.length for length in (nchains, array.length, answers.length)]
        self._first_wishes += [types.length >= 1, *(types.length <= most for most in reversed(self.slots))]

        self.nodes: Final = types.length
        is_master = [conjunction(exists, equal(role, PfsType.MASTER)) for exists, role in types.items()]
        self.masters: Final = Members(dict(enumerate(is_master)))
        nmasters = self._number("nmasters", 0, NMASTERS_MAX, usual=count(is_master))
        pfs = Instance("Pfs", {"types": types, "nmasters": nmasters, "behind": self._subset("behind", types.length)})
        cluster: dict[str, Value] = {
            "pmp": self._or_none("pmp", pfs),
            "nchains": nchains,
            "array": array,
            "focus": self._slot_or_none("focus", types.length, array.length),
            "flags": self._word("flags", 32),
            "error": self._error("error"),
        }
        slot = self._number("slot", 0, MAXCLUSTER - 1)
        self.slot_has_a_role: Final = slot < types.length
        """A further hypothesis for the argument ``slot``, which no empty list can meet."""
        self.by_name: Final[dict[str, Any]] = {
            "cluster": Instance("Cluster", cluster),
            "preferred": self._slot_or_none("preferred", types.length, array.length),
            "access": self._word("access", 32),
            "voters": self._subset("voters", nchains, answers.length),
            "answers": answers,
            "pfs": pfs,
            "pmp": cluster["pmp"],
            "took": self._subset("took", types.length),
            "touched": self._subset("touched", types.length),
            "slot": slot,
            "chain": self._or_none("one chain", self._chain("one chain")),
            "other": self._or_none("another chain", self._chain("another chain")),
            "written": self._chain("written"),
            "child": self._block("child", parent=self._or_none("parent", self._chain("parent"))),
            "old": tuple(self._number(f"old{slot}", 0, TID_MAX) for slot in self.slots),
            "new": tuple(self._number(f"new{slot}", 0, TID_MAX) for slot in self.slots),
        }

    @property
    def wishes(self) -> list[Truth]:
        """A counterexample is easier to read for each of these that it meets. The earlier ones matter more."""
        return self._first_wishes + self._wishes + self._last_wishes

    def any_verdict(self) -> dict[str, Value]:
        """Return any focus, error and flags."""
        focus = self._slot_or_none("any focus")
        return {"focus": focus, "error": self._error("any error"), "flags": self._word("any flags", 32)}

    def any_slots(self, *lengths: Number) -> Members:
        """Return any set of slots below these lengths."""
        return self._subset("any slots", *lengths)

    def _chain(self, name: str) -> Instance:
        return self._block(name, **{ABOVE: self._block(f"above {name}")})

    def _block(self, name: str, **more: Value) -> Instance:
        bref: dict[str, Value] = {
            "type": self._number(f"{name}.type", 0, 255, usual=BrefType.INODE),
            "key": self._number(f"{name}.key", 0, 2**64 - 1),
            "keybits": self._number(f"{name}.keybits", 0, 64),
            "mirror_tid": self._tid(f"{name}.tid"),
        }
        fields = {
            "bref": Instance("Blockref", bref),
            "bytes": self._number(f"{name}.bytes", 0, 2**32 - 1),
            "flags": self._word(f"{name}.flags", 32),
            "error": self._error(f"{name}.error"),
        }
        return Instance("Chain", fields | more)

    def _answer(self, name: str) -> Optional:
        return self._or_none(name, Answer(self._tid(name)))

    def _array(self, name: str, entries: list[Value]) -> Array:
        return Array(tuple(entries), self._number(f"length of {name}", 0, len(entries)))

    def _role(self, name: str) -> Bits:
        role = Bits({bit: z3.Bool(f"{name}.{bit}") for bit in range(8)})
        self._first_wishes.append(contains(tuple(PfsType), role))
        self._last_wishes += [equal(role, PfsType.MASTER), equal(role, PfsType.SLAVE)]
        return role

    def _tid(self, name: str) -> z3.ArithRef:
        tid = z3.Int(name)
        self.hypotheses.append(within(tid, 0, TID_MAX))
        self._last_wishes += [tid == 1, tid == 2, tid <= 9]
        return tid

    def _error(self, name: str) -> z3.ArithRef:
        return self._number(name, -(2**31), 2**31 - 1)

    def _number(self, name: str, low: int, high: int, usual: Number = 0) -> z3.ArithRef:
        number = z3.Int(name)
        self.hypotheses.append(within(number, low, high))
        self._wishes += [number == usual, within(number, 0, 1), within(number, 0, 9)]
        return number

    def _word(self, name: str, width: int) -> Bits:
        word = Bits({bit: z3.Bool(f"{name}.{bit}") for bit in range(width)})
        self._first_wishes += map(negation, reversed([*word.bit.values()]))
        return word

    def _subset(self, name: str, *lengths: Number) -> Members:
        subset = Members({slot: z3.Bool(f"{slot} in {name}") for slot in self.slots})
        self.hypotheses += [is_below(subset, length) for length in lengths]
        self._wishes += map(negation, subset.holds.values())
        return subset

    def _slot_or_none(self, name: str, *lengths: Number) -> Optional:
        is_none, slot = z3.Bool(f"{name} is None"), self._number(name, 0, MAXCLUSTER - 1)
        self.hypotheses += [disjunction(is_none, slot < length) for length in lengths]
        self._wishes.append(is_none)
        return Optional(is_none, slot)

    def _or_none(self, name: str, value: Value) -> Optional:
        is_none = z3.Bool(f"{name} is None")
        self._last_wishes.append(negation(is_none))
        return Optional(is_none, value)


def is_below(slots: Members, length: Number) -> Truth:
    """Return the condition that a list of this length has an entry for each of the slots."""
    return conjunction(*(implies(is_member, slot < length) for slot, is_member in slots.holds.items()))
