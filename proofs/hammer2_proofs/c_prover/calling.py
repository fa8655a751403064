"""Call a translated function: put the reference's inputs into HAMMER2's structures, and read the outputs back."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple, TypeAlias

from hammer2_proofs.c_prover import prelude, words
from hammer2_proofs.c_prover.declarations import Unit
from hammer2_proofs.c_prover.machine import BLANK, MOST_ROUNDS, Execution, Hazard, Machine, Memory
from hammer2_proofs.c_prover.program import (
    INT,
    TEXT,
    UINT,
    Address,
    Array,
    Index,
    Integer,
    Place,
    Pointer,
    Struct,
    Type,
    Unsupported,
    Variable,
)
from hammer2_proofs.c_prover.statements import Translator
from hammer2_proofs.c_prover.tokens import Sources
from hammer2_proofs.c_prover.words import UNSET, Word
from hammer2_proofs.smt.values import Bits, Truth, choose, conjunction, disjunction, equal, negation, optional
from hammer2_spec.decision.configuration import FOREIGN, Configuration, Outcome, Verdict
from hammer2_spec.vote.calls import Call, Result
from hammer2_spec.vote.notation import RANGES

Case: TypeAlias = Call | Configuration
"""An input, with concrete or symbolic fields."""
Lifted: TypeAlias = Any

CHAIN_MEMBERS: Final = {"key": "bref.key", "keybits": "bref.keybits", "type": "bref.type", "tid": "bref.modify_tid"}
ASSERTED: Final = Outcome.KKASSERT_L408
"""The outcome of any failed assertion in a port of resolve, whose line numbers are its own."""


class Answer(NamedTuple):
    """The outputs of a call, in the reference's form, and its execution."""

    outputs: Result | Verdict
    execution: Execution


class Function:
    """A port's resolve or check."""

    def __init__(
        self,
        source: Path,
        decision: str,
        name: str = "",
        headers: Sequence[Path] = (),
        defines: Sequence[str] = (),
        include_dirs: Sequence[Path] = (),
    ) -> None:
        """Read and translate it. Raise Unsupported or OSError."""
        self.decision, self.name = decision, name or f"hammer2_cluster_{decision}"
        try:
            unit = Unit(Sources(source, headers, defines, include_dirs), prelude.CONSTANTS[decision])
            translator = Translator(unit)
            if unit.declares("size_t", "type"):  # it shows the target of a file that was preprocessed elsewhere
                translator.types.named(["size_t"], Place(str(source), 1))
            self.program = translator.program(self.name)
        except RecursionError:
            raise Unsupported(
                str(source), "a declaration or statement is nested too deeply, or refers to itself"
            ) from None
        self.unit, self.types = unit, translator.types
        kinds = [type(it) for _, it in self.program.parameters] + [type(self.program.returns)]
        if (kinds != [Pointer, Integer, Integer, Integer]) if decision == "check" else (kinds[:-1] != [Pointer]):
            expected = "int (cluster, key, flags)" if decision == "check" else "void (cluster)"
            raise Unsupported(self.program.place, f"{self.name} does not have the signature of {decision}: {expected}")

    @property
    def is_for_one_node(self) -> bool:
        """Whether the cluster lacks its flags, as in the ports of FreeBSD, NetBSD and OpenBSD."""
        match self.program.parameters[0][1]:
            case Pointer(Struct(tag)):
                return "flags" not in self.unit.members(tag)
        return False

    def run(self, case: Case, unroll: int = MOST_ROUNDS, more: Mapping[Place, int] | None = None) -> Answer:
        """Execute one call. Raise Unsupported if it touches a member that is neither an input nor an output."""
        caller = _Caller(self)
        return (caller.check if isinstance(case, Call) else caller.resolve)(case, unroll, more or {})


class _Object(NamedTuple):
    address: Address
    type: Type


def _input(x: Lifted, field: str) -> Word:
    if isinstance(x, Bits):
        return {x: True}
    return words.of_truth(x) if field == "end" else {words.bounded(x, *RANGES[field]): True}


def _pointer(to: _Object, null: Truth) -> Word:
    return words.word([(None, null), (to.address, negation(null))])


class _Caller:
    """The objects of one call. Members that the port's structures lack keep their values."""

    def __init__(self, function: Function) -> None:
        self._function, self._place = function, function.program.place
        self._memory: Memory = {}
        self._outputs: set[Address] = set()
        self._execution = Execution()
        self._asserted: Truth = False
        self._chains: dict[Address, int] = {}
        self._cluster = self._new("cluster", function.program.parameters[0][1])

    def _new(self, name: str, pointer: Type) -> _Object:
        return _Object(Address(Variable(name)), pointer.target if isinstance(pointer, Pointer) else None)

    def _part(self, whole: _Object, *steps: str | int) -> _Object:
        address, type = whole
        for step in steps:
            if isinstance(step, int) and isinstance(type, Array):
                if step >= type.length:
                    raise Unsupported(self._place, f"{address} has room for {type.length} slots; lower --slots")
                address, type = address.at(Index(step, type.length)), type.element
            elif isinstance(step, str) and isinstance(type, Struct) and self._function.unit.member(type.tag, step):
                address, type = address.at(step), self._function.types.member(type, step, self._place)
            else:
                address, type = address.at(str(step)), None
        return _Object(address, type)

    def _set(self, target: _Object, value: Word, *, output: bool = False) -> None:
        if value is not BLANK and target.type is not None:
            is_pointer = all(it is None or isinstance(it, Address) for it in value)
            if not isinstance(target.type, Pointer if is_pointer else Integer):
                raise Unsupported(self._place, f"{target.address} is not {'a pointer' if is_pointer else 'an integer'}")
            value = words.convert(value, target.type) if isinstance(target.type, Integer) else value
        self._memory.setdefault(target.address.variable, {})[target.address.path] = value
        if output:
            self._outputs.add(target.address)

    def _chain(self, name: str, slot: int, fields: Mapping[str, Word]) -> _Object:
        chain = self._new(name, self._part(self._cluster, "focus").type)
        for path, value in fields.items():
            self._set(self._part(chain, *path.split(".")), value)
        self._chains[chain.address] = slot
        return chain

    def _fill(self, slots: Sequence[Lifted], nmasters: Lifted) -> None:
        """Set the members that both functions read. Unused slots and the previous error are left uninitialized."""
        pmp, masters = self._part(self._cluster, "pmp"), optional(nmasters)
        pfs = self._new("pmp", pmp.type)
        self._set(pmp, _pointer(pfs, masters.none))
        self._set(self._part(pfs, "pfs_nmasters"), _input(0 if masters.value is None else masters.value, "nmasters"))
        self._set(self._part(self._cluster, "nchains"), {len(slots): True})
        self._set(self._part(self._cluster, "error"), BLANK, output=True)
        for owner, name, members in (
            (pfs, "pfs_types", [()]),
            (self._cluster, "array", [("chain",), ("flags",), ("error",)]),
        ):
            array = self._part(owner, name)
            for i in range(len(slots), array.type.length if isinstance(array.type, Array) else 0):
                for member in members:
                    self._set(self._part(array, i, *member), BLANK)
        for i, slot in enumerate(slots):
            self._set(self._part(pfs, "pfs_types", i), _input(slot.type, "type"))

    def _call(self, arguments: Sequence[Word], unroll: int, more: Mapping[Place, int]) -> None:
        program = self._function.program
        cluster: Word = {self._cluster.address: True}
        for (variable, type), value in zip(program.parameters, [cluster, *arguments], strict=True):
            self._set(_Object(Address(variable), type), value)
        self._execution = Machine(program.code, frozenset(self._outputs), unroll, more).run(self._memory)
        self._asserted = disjunction(*(when for _, when in self._execution.assertions))

    def _after(self, address: Address, cleared: int | None) -> Word:
        """Read an output, which must fit in 32 bits. One that a failed assertion left unwritten counts as cleared."""
        found = self._execution.memory.get(address.variable, {}).get(address.path, BLANK)
        if Address(TEXT) in found:
            raise Unsupported(self._place, f"{address} is set to a string or to __LINE__")
        wrong = {
            it: c for it, c in found.items() if it is UNSET or (isinstance(it, Address) and it not in self._chains)
        }
        too_wide = [
            conjunction(
                c, disjunction(words.less({it: True}, {INT.low: True}), words.less({UINT.high: True}, {it: True}))
            )
            for it, c in found.items()
            if isinstance(it, words.Scalar)
        ]
        stopped = disjunction(self._asserted, *(when for _, when in self._execution.overruns))
        when = conjunction(negation(stopped), disjunction(*wrong.values(), *too_wide))
        if when is not False:
            self._execution.hazards.append(Hazard(self._place, f"{address} is left without a valid value", when))
        return words.word((cleared if it in wrong else it, c) for it, c in found.items())

    def _number(self, address: Address) -> Lifted:
        return words.as_number(words.convert(self._after(address, 0), INT))

    def _member(self, name: str) -> Lifted:
        return self._number(self._cluster.address.at(name))

    def _flags(self, *steps: str | int) -> Lifted:
        return words.as_flags(words.convert(self._after(self._part(self._cluster, *steps).address, 0), UINT))

    def _focus(self) -> Lifted:
        found = self._after(self._cluster.address.at("focus"), None)
        slots = words.word((self._chains[it], c) for it, c in found.items() if isinstance(it, Address))
        return choose(found.get(None, False), None, words.as_number(slots)) if slots else None

    def resolve(self, case: Lifted, unroll: int, more: Mapping[Place, int]) -> Answer:
        """Call resolve."""
        self._fill(case.slots, case.pfs_nmasters)
        for i, slot in enumerate(case.slots):
            fields = {"bref.mirror_tid": _input(slot.tid, "tid"), "error": _input(slot.error, "error")}
            chain = self._chain(f"chain{i}", i, fields)
            self._set(self._part(self._cluster, "array", i, "chain"), _pointer(chain, negation(slot.present)))
        self._chain("the previous focus", FOREIGN, {})
        focus = words.word((to, equal(case.prior, slot)) for to, slot in [(None, None), *self._chains.items()])
        self._set(self._part(self._cluster, "focus"), focus, output=True)
        self._set(self._part(self._cluster, "flags"), _input(case.flags, "flags"), output=True)
        self._call([], unroll, more)
        outcome = choose(self._asserted, ASSERTED, Outcome.OK)
        outputs = [outcome, self._focus(), self._member("error"), self._flags("flags")]
        return Answer(Verdict._make(outputs), self._execution)

    def check(self, case: Lifted, unroll: int, more: Mapping[Place, int]) -> Answer:
        """Call check."""
        self._fill(case.slots, case.nmasters)
        for i, slot in enumerate(case.slots):
            key, item = optional(slot.chain.key), self._part(self._cluster, "array", i)
            given = slot.chain._replace(key=0 if key.value is None else key.value)._asdict()
            fields = {CHAIN_MEMBERS.get(name, name): _input(x, name) for name, x in given.items()}
            self._set(self._part(item, "chain"), _pointer(self._chain(f"chain{i}", i, fields), key.none))
            self._set(self._part(item, "error"), _input(slot.error, "error"))
            self._set(self._part(item, "flags"), _input(slot.flags, "flags"), output=True)
        self._set(self._part(self._cluster, "focus"), BLANK, output=True)
        for name in ("flags", "ddflag", "focus_index"):
            self._set(self._part(self._cluster, name), _input(getattr(case, name), name), output=True)
        self._call([_input(case.key, "key"), _input(case.end, "end")], unroll, more)
        code = self._number(Address(self._function.program.result))
        outputs = [
            choose(self._asserted, None, code),
            self._member("error"),
            self._focus(),
            self._member("focus_index"),
            tuple(self._flags("array", i, "flags") for i in range(len(case.slots))),
            self._flags("flags"),
            self._member("ddflag"),
        ]
        return Answer(Result._make(outputs), self._execution)
