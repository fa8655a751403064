"""Execute a program on symbolic or concrete inputs. All paths are followed, and merged where they meet.

A state's *guard* is the condition on the inputs under which execution reaches it. A conditional jump splits a state in
two. The guards of all states are therefore disjoint, so merging is exact, and it keeps the number of states from
doubling at each branch.

No input is dropped silently. It reaches the end, fails an assertion, or is recorded as a *hazard* (undefined behaviour)
or an *overrun* (a loop that needs more rounds). A proof must rule out the last two. A variable whose scope is None
belongs to the caller.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from hammer2_proofs.c_prover import paths, words
from hammer2_proofs.c_prover.program import (
    TEXT,
    Address,
    Binary,
    Code,
    Constant,
    Convert,
    Copy,
    Expression,
    Index,
    Integer,
    Jump,
    Label,
    Load,
    Part,
    Path,
    Place,
    Pointer,
    Reinterpret,
    Stop,
    Store,
    Type,
    Undefined,
    Unsupported,
    Variable,
    compatible,
    outside,
)
from hammer2_proofs.c_prover.words import UNSET, Word
from hammer2_proofs.smt.values import Truth, conjunction, negation

type Memory = dict[Variable, dict[Path, Word]]
"""The inner dictionaries are shared between states, and never changed."""

BLANK: Final[Word] = {UNSET: True}
MAX_ROUNDS: Final = 300
"""The limit for a loop, each time that it is entered."""
MAX_STEPS: Final = 2_000_000


class Hazard(NamedTuple):
    """Undefined behaviour, or a loop that does not end, with the inputs that lead to it."""

    place: Place
    behaviour: str
    when: Truth


@dataclass
class State:
    """The memory on some paths."""

    guard: paths.Guard
    memory: Memory


@dataclass
class Execution:
    """The end of all paths. The memory is meaningful only for inputs without a hazard or an overrun."""

    memory: Memory = field(default_factory=dict)
    assertions: list[tuple[Place, Truth]] = field(default_factory=list)
    """The assertions that may fail."""
    hazards: list[Hazard] = field(default_factory=list)
    overruns: list[tuple[Place, Truth]] = field(default_factory=list)
    """The loops that may need more rounds than were unrolled."""


class _Rounds(NamedTuple):
    total: int = 0
    open: int = 0
    """The rounds that depend on the input."""
    guard: tuple[paths.Side, ...] = ()
    earlier: Memory | None = None


class _NoValue(Exception):
    """Every alternative is undefined, and has been reported."""


class Machine:
    """One execution."""

    def __init__(self, code: Code, outputs: frozenset[Address], unroll: int, more: Mapping[Place, int]) -> None:
        """Only ``outputs`` may be written among the caller's objects. ``more`` overrides ``unroll`` for some loops."""
        self._code = code
        self._outputs = outputs
        self._unroll = unroll
        self._more = more
        self._labels = {
            instruction: position for position, (_, instruction) in enumerate(code) if isinstance(instruction, Label)
        }
        self._waiting: dict[int, list[State]] = {}
        self._rounds: dict[int, _Rounds] = {}
        self._ended: list[State] = []
        self._execution = Execution()
        self._pointees: dict[words.Alternative, Type] = {}
        """The type of each object whose address became a ``void *``."""
        self._state = State(paths.ALWAYS, {})
        self._place = Place("", 0)

    def run(self, memory: Memory) -> Execution:
        """Execute the code. The earliest waiting instruction goes first, so that all paths to a label meet there."""
        self._waiting[0] = [State(paths.ALWAYS, dict(memory))]
        for _ in range(MAX_STEPS):
            if not self._waiting:
                self._execution.memory = _merged(self._ended).memory if self._ended else memory
                return self._execution
            position = min(self._waiting)
            states = self._waiting.pop(position)
            if position == len(self._code):
                self._ended += states
                continue
            self._place, instruction = self._code[position]
            if isinstance(instruction, Label):
                states = [_within(state, instruction) for state in states]
            self._state = _merged(states)
            try:
                self._step(position)
            except _NoValue:
                continue
        raise Unsupported(self._place, f"the function takes more than {MAX_STEPS:,} steps")

    def _step(self, position: int) -> None:
        state = self._state
        match self._code[position][1]:
            case Store(address, value, initial):
                new = self._value(value)
                for target, condition in self._writable(address, initial=initial):
                    self._write(target, new, condition)
            case Copy(address, source, initial):
                self._copy(self._writable(address, initial=initial), source)
            case Undefined(behaviour):
                self._report(when=True, behaviour=behaviour)
                return
            case Stop():
                self._execution.assertions.append((self._place, paths.condition_of(state.guard)))
                self._ended.append(state)
                return
            case Jump(condition, target):
                test = words.truth(self._value(condition))
                if test is True:
                    self._jump(position, self._labels[target], state)
                    return
                if test is not False:
                    taken, state.guard = paths.split(state.guard, test)
                    self._jump(position, self._labels[target], State(taken, dict(state.memory)))
        self._waiting.setdefault(position + 1, []).append(state)

    def _jump(self, position: int, target: int, state: State) -> None:
        """Queue a state at the target. A backward jump is a round of a loop, and counts towards its limits."""
        if target <= position:
            before = self._rounds.get(position, _Rounds())
            total = before.total
            earlier = before.earlier
            # Inner loops start again.
            self._rounds = {jump: rounds for jump, rounds in self._rounds.items() if not target <= jump < position}
            concrete = state.guard == paths.ALWAYS
            if concrete and earlier is not None and _identical(earlier, state.memory):
                self._execution.hazards.append(Hazard(self._place, "a loop that never ends", when=True))
                return
            symbolic_rounds = before.open
            if not concrete and state.guard != before.guard:
                symbolic_rounds += 1
            if total >= MAX_ROUNDS or symbolic_rounds > self._more.get(self._place, self._unroll):
                self._execution.overruns.append((self._place, paths.condition_of(state.guard)))
                return
            if total.bit_count() <= 1:  # Brent's cycle detection
                earlier = dict(state.memory)
            self._rounds[position] = _Rounds(total + 1, symbolic_rounds, state.guard, earlier)
        self._waiting.setdefault(target, []).append(state)

    def _report(self, when: Truth, behaviour: str) -> None:
        if when is not False:
            reached = conjunction(paths.condition_of(self._state.guard), when)
            self._execution.hazards.append(Hazard(self._place, behaviour, reached))

    # ------------------------------------------------------------ memory

    def _targets(self, address: Expression) -> list[tuple[Address, Truth]]:
        """Return the objects that a pointer may refer to, each with its condition. Report invalid pointers."""
        found = words.targets(self._value(address), self._report)
        if not found:
            raise _NoValue
        return found if len(found) > 1 else [(found[0][0], True)]

    def _writable(self, address: Expression, *, initial: bool) -> list[tuple[Address, Truth]]:
        found = self._targets(address)
        for target, condition in found:
            self._report(target.variable.const and not initial and condition, f"a write to the constant {target}")
        return found

    def _write(self, target: Address, new: Word, condition: Truth) -> None:
        variable, path = target
        cells = self._state.memory.get(variable, {})
        if variable.scope is None and target not in self._outputs:
            if cells.get(path) is not BLANK:
                raise Unsupported(self._place, f"a write to {target}, which is not an output of the function")
            self._report(condition, f"a write to {target}, beyond the last slot")
            return
        self._state.memory[variable] = cells | {path: words.choose(condition, new, cells.get(path, BLANK))}

    def _read(self, source: Address, condition: Truth) -> list[tuple[words.Alternative, Truth]]:
        found = self._state.memory.get(source.variable, {}).get(source.path)
        if found is None and source.variable.scope is None:
            raise Unsupported(self._place, f"a read of {source}, which is not an input of the function")
        found = BLANK if found is None else found
        is_slot = source.variable.scope is None and any(isinstance(step, Index) for step in source.path)
        beyond = ", beyond the last slot" if is_slot else ""
        self._report(conjunction(condition, found.get(UNSET, False)), f"an uninitialized read of {source}{beyond}")
        return [(content, conjunction(condition, when)) for content, when in found.items() if content is not UNSET]

    def _parts(self, address: Address) -> dict[Path, Word]:
        size = len(address.path)
        cells = self._state.memory.get(address.variable, {})
        return {path[size:]: cell for path, cell in cells.items() if path[:size] == address.path}

    def _copy(self, targets: list[tuple[Address, Truth]], source: Expression | None) -> None:
        """Copy a whole object. Without a source, the targets become uninitialized."""
        new: dict[Path, Word] = {}
        origins = self._targets(source) if source else []
        for i, (origin, condition) in enumerate(origins):
            new = _chosen(condition, self._parts(origin), new) if i else self._parts(origin)
        for target, condition in targets:
            if target.variable.scope is None:
                raise Unsupported(self._place, f"a write to all of {target}, which is not an output of the function")
            self._state.memory.setdefault(target.variable, {})
            for path in new | self._parts(target):
                self._write(target.at(*path), new.get(path, BLANK), condition)

    # ------------------------------------------------------------ expressions

    def _value(self, expression: Expression) -> Word:
        found = self._evaluate(expression)
        if not found:
            raise _NoValue
        return found

    def _evaluate(self, expression: Expression) -> Word:
        match expression:
            case Constant(_, value):
                return {value: True}
            case Load(_, address):
                return words.word([content for source in self._targets(address) for content in self._read(*source)])
            case Part(_, address, step):
                return {target.at(step): condition for target, condition in self._targets(address)}
            case Convert(type, operand):
                word = self._value(operand)
                if isinstance(operand.type, Integer):
                    self._require_numbers(word)
                return words.convert(word, type)
            case Reinterpret(type, operand):
                return self._reinterpreted(self._value(operand), operand.type, type)
            case Binary(type, name, left, right):
                return self._binary(type, name, left, right)

    def _binary(self, type: Type, name: str, left: Expression, right: Expression) -> Word:
        x, y = self._value(left), self._value(right)
        if isinstance(left.type, Pointer):
            self._check_pointers(name, x, y)
        self._require_numbers(*(value for value, side in ((x, left), (y, right)) if isinstance(side.type, Integer)))
        if name in ("==", "!="):
            return words.of_truth(words.equal(x, y) if name == "==" else negation(words.equal(x, y)))
        if name in ("<", ">="):
            return words.of_truth(words.less(x, y) if name == "<" else negation(words.less(x, y)))
        if not isinstance(type, Integer):
            return words.moved(x, y, self._report)
        if isinstance(left.type, Pointer):
            return words.distance(x, y, self._report)
        return words.binary(name, x, y, type, self._report)

    def _require_numbers(self, *integers: Word) -> None:
        if any(Address(TEXT) in value for value in integers):
            raise Unsupported(self._place, "the value of __LINE__ needs a compiler; install one, or set $CC")

    def _reinterpreted(self, pointer: Word, before: Type, after: Pointer) -> Word:
        """Allow a ``void *`` to become only the pointer that it was made from."""
        for address in pointer.keys() - {None}:
            if isinstance(before, Pointer) and after.target is None:
                self._pointees.setdefault(address, before.target)
            elif not compatible(self._pointees[address], after.target):
                raise outside(self._place, "a conversion between pointer types")
        return pointer

    def _check_pointers(self, operator: str, left: Word, right: Word) -> None:
        """Rule out the results that depend on where the compiler puts objects."""
        texts = [Address(TEXT) in value for value in (left, right)]
        if all(texts) or (any(texts) and operator not in ("==", "!=")):
            raise outside(self._place, "a comparison of strings, or an index into one,")
        if operator in ("==", "!="):
            self._report(
                words.may_touch(left, right), "a comparison of a pointer past the end with one to another object"
            )


def _within(state: State, label: Label) -> State:
    """End the variables of closed scopes. Pointers to them become uninitialized."""
    ended = {region for region in state.memory if region.scope is not None and region.scope not in label.scopes}
    memory = {region: cells for region, cells in state.memory.items() if region not in ended}

    def dangles(word: words.Alternative) -> bool:
        return isinstance(word, Address) and word.variable in ended

    if any(region.escapes for region in ended):
        for variable, cells in memory.items():
            stale = {path: word for path, word in cells.items() if any(map(dangles, word))}
            for path, word in stale.items():
                fresh = words.word((UNSET if dangles(content) else content, when) for content, when in word.items())
                memory[variable] = memory[variable] | {path: fresh}
    return State(state.guard, memory)


def _chosen(condition: Truth, if_true: dict[Path, Word], if_false: dict[Path, Word]) -> dict[Path, Word]:
    return (
        if_true
        if if_true is if_false
        else {
            path: words.choose(condition, if_true.get(path, BLANK), if_false.get(path, BLANK))
            for path in if_true | if_false
        }
    )


def _merged(states: Sequence[State]) -> State:
    """Merge states with disjoint guards into one, in which each cell chooses between their values."""
    if len(states) == 1:
        return states[0]
    guards = [state.guard for state in states]
    memory = states[-1].memory
    for state, condition in reversed(list(zip(states, paths.distinctions(guards), strict=True))[:-1]):
        memory = {
            region: _chosen(condition, state.memory.get(region, {}), memory.get(region, {}))
            for region in state.memory | memory
        }
    return State(paths.union(guards), memory)


def _identical(before: Memory, after: Memory) -> bool:
    def same(old: Word, new: Word) -> bool:
        return old is new or (len(old) == 1 and old.keys() == new.keys())

    return before.keys() == after.keys() and all(
        before[region].keys() == after[region].keys()
        and all(same(old, after[region][path]) for path, old in before[region].items())
        for region in before
    )
