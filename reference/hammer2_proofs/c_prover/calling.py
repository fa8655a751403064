"""Call a translated function: put the reference's inputs into HAMMER2's structures, and read the outputs back.

A proof is only as good as this caller, so it gives the port nothing that a real caller would not. Each input is
converted to the type of the port's own member, as by an assignment. Unused slots and stale outputs are uninitialized,
so a port that relies on them is refuted. Other members do not exist, so a port that touches one is refused.

The same code runs symbolic and concrete calls. A value is a *word*: a mapping from each of its alternatives to the
condition under which it has that one. A concrete word has one alternative, with the condition True.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

from hammer2_models.upstream.vote.calls import Call, Result
from hammer2_models.upstream.vote.notation import RANGES
from hammer2_proofs.c_prover import prelude, words
from hammer2_proofs.c_prover.declarations import Unit
from hammer2_proofs.c_prover.guesses import Guesses
from hammer2_proofs.c_prover.machine import BLANK, MAX_ROUNDS, Execution, Hazard, Machine, Memory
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
    Program,
    Struct,
    Type,
    Unsupported,
    Variable,
)
from hammer2_proofs.c_prover.statements import Translator
from hammer2_proofs.c_prover.tokens import Sources
from hammer2_proofs.c_prover.words import UNSET, Word
from hammer2_proofs.smt.values import Bits, Truth, choose, conjunction, disjunction, equal, negation, optional
from hammer2_proofs.support.words import counted
from hammer2_spec.vocabulary import BrefType
from hammer2_spec.vote.configuration import FOREIGN, Configuration, Outcome, Verdict

type Case = Call | Configuration
"""An input, with concrete or symbolic fields."""
type Lifted = Any
type Variables = Mapping[str, int | Bits]
"""The values of the global variables during a call."""

CHAIN_MEMBERS: Final = {"key": "bref.key", "keybits": "bref.keybits", "type": "bref.type", "tid": "bref.modify_tid"}
UNMARKED: Final[dict[str, Word]] = {
    "flags": {0: True},
    "bref.type": {int(BrefType.INODE): True},
    "parent": {None: True},
}
"""The further members that a repaired resolve reads: each chain is an inode without CHAIN_DAMAGED."""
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
        *,
        compiler: str = "",
        assumed: Sequence[str] = (),
        undefines: Sequence[str] = (),
    ) -> None:
        """Read and translate it.

        ``decision`` is "resolve" or "check", and ``name`` defaults to HAMMER2's name for it. The other arguments are
        the fields of ``Sources``.

        Raises:
            Unsupported: The function is missing, or outside the subset.
            OSError: A file cannot be read.
        """
        self.decision = decision
        self.name = name or f"hammer2_cluster_{decision}"
        sources = Sources(source, headers, defines, include_dirs, compiler, assumed, undefines)
        try:
            self.unit = Unit(sources, prelude.CONSTANTS[decision])
            self._translator = Translator(self.unit)
            self.types = self._translator.types
            if self.unit.declares("size_t", "type"):  # this refuses headers that belong to another target
                self.types.named(["size_t"], Place(str(source), 1))
            self.program = self._translated()
        except RecursionError:
            reason = "a declaration or statement is nested too deeply, or refers to itself"
            raise Unsupported(str(source), reason) from None
        self.reads_marks = decision == "resolve" and self.unit.uses_member("behind")
        """Whether it is a port with marked_nodes. The reference's inputs have no marks, so neither do its own."""
        self._require_signature()
        self.check_null = self._check_null() if decision == "check" else 0
        """The flag that the port's callers pass for the end of a scan."""
        self.settings = {found[1]: int(found[2], 0) for found in map(prelude.SETTING.fullmatch, assumed) if found}
        """The global variables that the user has given one value."""
        self.variables = {name: type for name, (_, type) in self.program.variables.items() if name not in self.settings}
        """The other global variables that the function reads. They are inputs."""
        self.guesses = Guesses(self.unit, decision, self.program.place)

    def with_defines(self, names: Sequence[str]) -> "Function":
        """Read it again, for a build that also defines some macros. Raise Unsupported or OSError."""
        sources = self.unit.sources
        return self.read_from(sources._replace(defines=[*sources.defines, *names]))

    def read_from(self, sources: Sources) -> "Function":
        """Read it again, for another build. Raise Unsupported or OSError."""
        return Function(decision=self.decision, name=self.name, **sources._asdict())

    def _translated(self) -> Program:
        try:
            return self._translator.program(self.name)
        except Unsupported as error:
            macros = self.unit.primitive_macros_at(error.place) if isinstance(error.place, Place) else []
            if not macros or "--assume" in error.reason:
                raise
            options = " ".join(f"--assume {name}" for name in macros)
            remedy = f"if a macro of the kernel is the cause, add {options} and --header with its header"
            raise Unsupported(error.place, f"{error.reason}; {remedy}") from None

    def _require_signature(self) -> None:
        parameters = [type(parameter_type) for _, parameter_type in self.program.parameters]
        if self.decision == "check":
            expected = "int (cluster, key, flags)"
            fits = parameters == [Pointer, Integer, Integer] and isinstance(self.program.returns, Integer)
        else:
            expected = "void (cluster)"
            fits = parameters == [Pointer]
        if not fits:
            reason = f"{self.name} does not have the signature of {self.decision}: {expected}"
            raise Unsupported(self.program.place, reason)

    def _own_constant(self, name: str) -> int | None:
        """Evaluate a constant of the port. Return None if no file defines it."""
        try:
            node = self.unit.own_constant(name, self.program.place)
            return None if node is None else self._translator.initial_value(node)
        except Unsupported as error:
            raise Unsupported(error.place, f"cannot evaluate {name}, which callers use: {error.reason}") from None

    def _check_null(self) -> int:
        own = self._own_constant(prelude.CHECK_NULL)
        if own is not None:
            return own
        usual = self.unit.constants[prelude.CHECK_NULL]
        self.unit.assumptions.constants[prelude.CHECK_NULL] = usual
        return int(usual, 0)

    def require_usual_constants(self) -> None:
        """Raise Unsupported if the port's callers would fill the cluster with other numbers than the proof does.

        A function that uses such a constant is refuted. This catches one that has the usual number as a literal.
        """
        for name in prelude.INPUT_CONSTANTS[self.decision]:
            own = self._own_constant(name)
            usual = int(self.unit.constants[name].removesuffix("ULL"), 0)
            if own is not None and own % 2**64 != usual:
                reason = f"{name} is {own:#x}, but the proof's inputs have HAMMER2's {usual:#x}"
                raise Unsupported(self.program.place, f"{reason}; correct it, or translate it in the c-vote harness")

    @property
    def is_for_one_node(self) -> bool:
        """Whether the cluster lacks its flags, as in the ports of FreeBSD, NetBSD and OpenBSD."""
        match self.program.parameters[0][1]:
            case Pointer(Struct(tag)):
                return "flags" not in self.unit.members(tag)
        return False

    def run(
        self,
        case: Case,
        variables: Variables | None = None,
        unroll: int = MAX_ROUNDS,
        more: Mapping[Place, int] | None = None,
    ) -> Answer:
        """Execute one call. Raise Unsupported if it touches a member that is neither an input nor an output.

        The global variables are 0, unless ``variables`` gives their values.
        """
        caller = _Caller(self, {**(variables or dict.fromkeys(self.variables, 0)), **self.settings})
        return (caller.check if isinstance(case, Call) else caller.resolve)(case, unroll, more or {})


class _Object(NamedTuple):
    """An object of the caller. Its type is None if the port's structures lack it."""

    address: Address
    type: Type


def _input(value: Lifted, field: str) -> Word:
    """Make a word of a flag word, or of a number within the range of a field."""
    if isinstance(value, Bits):
        return {value: True}
    return {words.bounded(value, *RANGES[field]): True}


def _exceeds_32_bits(number: words.Scalar) -> Truth:
    value: Word = {number: True}
    return disjunction(words.less(value, {INT.low: True}), words.less({UINT.high: True}, value))


def _pointer(to: _Object, null: Truth) -> Word:
    return words.word([(None, null), (to.address, negation(null))])


class _Caller:
    """The objects of one call. Members that the port's structures lack keep their values."""

    def __init__(self, function: Function, variables: Variables) -> None:
        self._function = function
        self._place = function.program.place
        self._memory: Memory = {}
        self._outputs: set[Address] = set()
        self._execution = Execution()
        self._asserted: Truth = False
        self._chains: dict[Address, int] = {}
        """The slot of each chain, by which the focus is reported."""
        self._cluster = self._new("cluster", function.program.parameters[0][1])
        for name, (variable, type) in function.program.variables.items():
            self._set(_Object(Address(variable), type), {variables[name]: True})

    def _new(self, name: str, pointer: Type) -> _Object:
        return _Object(Address(Variable(name)), pointer.target if isinstance(pointer, Pointer) else None)

    def _part(self, whole: _Object, *steps: str | int) -> _Object:
        """Follow the names of members and the indexes of elements."""
        address, type = whole
        for step in steps:
            if isinstance(step, int) and isinstance(type, Array):
                if step >= type.length:
                    raise Unsupported(
                        self._place, f"{address} has room for {counted(type.length, 'slot')}; lower --slots"
                    )
                address = address.at(Index(step, type.length))
                type = type.element
            elif isinstance(step, str) and isinstance(type, Struct) and self._function.unit.member(type.tag, step):
                address = address.at(step)
                type = self._function.types.member(type, step, self._place)
            else:
                address = address.at(str(step))
                type = None
        return _Object(address, type)

    def _set(self, target: _Object, value: Word, *, output: bool = False) -> None:
        """Give an object its value before the call. The port may write it only if it is an output."""
        if value is not BLANK and target.type is not None:
            is_pointer = all(alternative is None or isinstance(alternative, Address) for alternative in value)
            if not isinstance(target.type, Pointer if is_pointer else Integer):
                raise Unsupported(self._place, f"{target.address} is not {'a pointer' if is_pointer else 'an integer'}")
            if isinstance(target.type, Integer):
                value = words.convert(value, target.type)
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
        pmp = self._part(self._cluster, "pmp")
        masters = optional(nmasters)
        pfs = self._new("pmp", pmp.type)
        self._set(pmp, _pointer(pfs, masters.none))
        self._set(self._part(pfs, "pfs_nmasters"), _input(0 if masters.value is None else masters.value, "nmasters"))
        if self._function.reads_marks:
            self._set(self._part(pfs, "behind"), {0: True})
        self._set(self._part(self._cluster, "nchains"), {len(slots): True})
        self._set(self._part(self._cluster, "error"), BLANK, output=True)
        for unused in self._elements_from(self._part(pfs, "pfs_types"), len(slots)):
            self._set(unused, {0: True} if self._function.reads_marks else BLANK)  # F44 counts the nodes of the PFS
        for unused in self._elements_from(self._part(self._cluster, "array"), len(slots)):
            for member in ("chain", "flags", "error"):
                self._set(self._part(unused, member), BLANK)
        for i, slot in enumerate(slots):
            self._set(self._part(pfs, "pfs_types", i), _input(slot.type, "type"))

    def _elements_from(self, array: _Object, start: int) -> list[_Object]:
        if not isinstance(array.type, Array):
            return []
        return [self._part(array, index) for index in range(start, array.type.length)]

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
        alternatives: list[tuple[words.Alternative, Truth]] = []
        invalid: list[Truth] = []
        for value, condition in found.items():
            if value is UNSET or (isinstance(value, Address) and value not in self._chains):
                invalid.append(condition)
                alternatives.append((cleared, condition))
                continue
            if isinstance(value, words.Scalar):
                invalid.append(conjunction(condition, _exceeds_32_bits(value)))
            alternatives.append((value, condition))
        stopped = disjunction(self._asserted, *(when for _, when in self._execution.overruns))
        when = conjunction(negation(stopped), disjunction(*invalid))
        if when is not False:
            self._execution.hazards.append(Hazard(self._place, f"{address} is left without a valid value", when))
        return words.word(alternatives)

    def _number(self, address: Address) -> Lifted:
        return words.as_number(words.convert(self._after(address, 0), INT))

    def _member(self, name: str) -> Lifted:
        return self._number(self._cluster.address.at(name))

    def _flags(self, *steps: str | int) -> Lifted:
        return words.as_flags(words.convert(self._after(self._part(self._cluster, *steps).address, 0), UINT))

    def _focus(self) -> Lifted:
        found = self._after(self._cluster.address.at("focus"), None)
        slots = words.word((self._chains[chain], when) for chain, when in found.items() if isinstance(chain, Address))
        return choose(found.get(None, False), None, words.as_number(slots)) if slots else None

    def resolve(self, case: Lifted, unroll: int, more: Mapping[Place, int]) -> Answer:
        """Call resolve."""
        self._fill(case.slots, case.pfs_nmasters)
        for i, slot in enumerate(case.slots):
            fields = {"bref.mirror_tid": _input(slot.tid, "tid"), "error": _input(slot.error, "error")}
            chain = self._chain(f"chain{i}", i, fields | UNMARKED if self._function.reads_marks else fields)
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
            key = optional(slot.chain.key)
            item = self._part(self._cluster, "array", i)
            given = slot.chain._replace(key=0 if key.value is None else key.value)._asdict()
            fields = {CHAIN_MEMBERS.get(name, name): _input(value, name) for name, value in given.items()}
            self._set(self._part(item, "chain"), _pointer(self._chain(f"chain{i}", i, fields), key.none))
            self._set(self._part(item, "error"), _input(slot.error, "error"))
            self._set(self._part(item, "flags"), _input(slot.flags, "flags"), output=True)
        self._set(self._part(self._cluster, "focus"), BLANK, output=True)
        for name in ("flags", "ddflag", "focus_index"):
            self._set(self._part(self._cluster, name), _input(getattr(case, name), name), output=True)
        flags = words.word([(self._function.check_null, case.end), (0, negation(case.end))])
        self._call([_input(case.key, "key"), flags], unroll, more)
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
