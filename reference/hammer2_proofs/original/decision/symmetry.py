"""Proof that slot order matters only between equal members, for any number of slots.

Each loop of the decision is a fold over the slots. Adjacent swaps generate every order, so these facts suffice: the
code before the loops gives equivalent states, folding two neighbours in either order gives equivalent states, folding a
slot preserves equivalence, and the code after the loops treats equivalent states alike. Each is proved of the lifted
code, for arbitrary slots and states, at any position, together with the fact that nothing raises.

Every statement is lifted. The sequence of slots is opaque, so the lifter refuses any other look at it. Only ``resolve``
itself may ask whether it is empty.

States are equivalent ("alike") if all variables but the focus are equal, and the focuses are both absent or on members
of equal type, tid and error. Ghost state tracks the focused member.
"""

import ast
from collections.abc import Callable, Iterator, Mapping, Sequence
from types import FunctionType
from typing import Any, Final, NamedTuple

import z3

from hammer2_cluster.original import resolve
from hammer2_proofs.original.decision.any_length import Slots, SlotsLifter
from hammer2_proofs.quorum.counting import implies
from hammer2_proofs.quorum.inputs import any_configuration, any_quorum, any_verdict
from hammer2_proofs.smt.expressions import Names, Partial
from hammer2_proofs.smt.lift import Lifter, Refused, Stand, loops
from hammer2_proofs.smt.obligations import Obligation
from hammer2_proofs.smt.source import source_of
from hammer2_proofs.smt.stubs import has_shape, only_for
from hammer2_proofs.smt.values import (
    Bits,
    Number,
    Optional,
    Truth,
    Undefined,
    Value,
    bits,
    choose,
    conjunction,
    disjunction,
    equal,
    is_number,
    less_or_equal,
    negation,
    number,
    optional,
)
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, PfsType
from hammer2_spec.vote.configuration import ABSENT, Slot, Verdict

ACCESS_BITS: Final = [k for k in range(16) if (CLUSTER_RDOK | CLUSTER_WROK) >> k & 1]
POSITION: Final = z3.Int("position")
"""The index of the first of two neighbours."""
INPUTS: Final = any_configuration(0)
"""They give pfs_nmasters and the flags."""
SLOTS: Final = Slots(z3.Int("length"))
PRIORS: Final = tuple(Optional(z3.Bool("no_prior"), z3.Int(f"{name}.prior")) for name in ("one", "other"))
"""The previous focus in each of the two orders. It is the same member, at any index."""
SAME_FIELDS: Final = ("outcome", "error", "flags")

type Function = Callable[..., object]


class Focused(NamedTuple):
    """The fields of the focused member."""

    type: Value
    tid: Value
    error: Value


class State(NamedTuple):
    """A fold's variables, and the focused member."""

    names: Mapping[str, Value]
    focused: Focused | None


class NotAFold(Exception):
    """A loop can return early, or the code depends on more than a fold has, so this proof method does not apply."""


class Fold(NamedTuple):
    """One loop over the slots."""

    function: Function
    number: int
    """The loop's index in the function."""
    fixed: Names
    """The variables that no loop changes."""
    variables: Sequence[str]
    standing_in: Mapping[Function, Stand]

    def after(self, state: State, i: Number, slot: Slot) -> State:
        """Return the state after folding one slot. A separate obligation must show that the step raises nothing."""
        return self.step(state, i, slot)[0]

    def step(self, state: State, i: Number, slot: Slot) -> tuple[State, Truth]:
        """Return the state after folding one slot, and the condition that nothing raises. Raises NotAFold."""
        lifter = Lifter(self.standing_in)
        item: Value = slot if isinstance(self.loop.iter, ast.Name) else (i, slot)
        bound = lifter.bind(self.loop.target, item, source_of(self.function))
        flow = lifter.statements(self.function, self.loop.body, {**self.fixed, **state.names, **bound})
        arriving = [*flow.continues, *([] if flow.onward is False else [(flow.onward, flow.names)])]
        if flow.returns or not arriving:
            raise NotAFold(f"{self.function.__name__} returns from loop {self.number + 1}, or always raises in it")
        *others, (_, last) = [(when, _variables_in(names, self.variables)) for when, names in arriving]
        for when, names in reversed(others):
            last = {name: choose(when, names[name], x) for name, x in last.items()}
        if state.focused is None:
            return State(last, None), lifter.defined
        focused: Any = choose(_is_on(last["focus"], i), self.member(slot), state.focused)
        return State(last, focused), lifter.defined

    @property
    def loop(self) -> ast.For:
        """The loop's statement."""
        return loops(self.function)[self.number]

    def member(self, slot: Slot) -> Focused:
        """Return the ghost state for a focus on this slot."""
        no_pfs = optional(INPUTS.configuration.pfs_nmasters).none
        return Focused(choose(no_pfs, PfsType.SUPROOT, slot.type), slot.tid, slot.error)

    def any_state(self, name: str) -> State:
        """Return an unconstrained symbolic state."""
        names = {variable: _any(f"{name}.{variable}") for variable in self.variables}
        focused = Focused(*z3.Ints(f"{name}.type {name}.tid {name}.error")) if "focus" in names else None
        return State(names, focused)

    def seen_by(self, state: State, *slots: Slot) -> Truth:
        """State that if the focus is already on one of these slots from POSITION on, the ghost state matches it."""
        if state.focused is None:
            return True
        return conjunction(
            *(
                implies(_is_on(state.names["focus"], POSITION + i), equal(state.focused, self.member(slot)))
                for i, slot in enumerate(slots)
            )
        )


def _variables_in(names: Mapping[str, Any], variables: Sequence[str]) -> dict[str, Value]:
    """Return a fold's variables. Raises NotAFold if one has a value that ``_any`` does not cover."""
    for name in variables:
        value = names[name]
        if name == "focus":
            is_covered = value is None or is_number(optional(value).value)
        elif name == "nflags":
            word = bits(value)
            is_covered = word is not None and word.sign is False
            is_covered &= all(k in ACCESS_BITS or bit is False for k, bit in (word.bit if word else {}).items())
        else:
            is_covered = is_number(value)
        if not is_covered:
            raise NotAFold(f"{name} has a value of an unexpected kind")
    return {name: names[name] for name in variables}


def _any(name: str) -> Value:
    if name.endswith(".focus"):
        return Optional(z3.Bool(f"{name}.none"), z3.Int(name))
    if name.endswith(".nflags"):
        return Bits({k: z3.Bool(f"{name}.{k}") for k in ACCESS_BITS})
    number: Value = z3.Int(name)
    return number


def _is_on(focus: Value, i: Number) -> Truth:
    place = optional(focus)
    return False if place.none is True else conjunction(negation(place.none), equal(place.value, i))


def alike(one: State, other: State) -> Truth:
    """State that two states are equivalent."""
    same = [equal(x, other.names[name]) for name, x in one.names.items() if name != "focus"]
    if one.focused is not None and other.focused is not None:
        mine, its = optional(one.names["focus"]), optional(other.names["focus"])
        same += [equal(mine.none, its.none), disjunction(mine.none, equal(one.focused, other.focused))]
    return conjunction(*same)


def typed(state: State) -> Truth:
    """State that focus_type is NONE without a focus."""
    if not {"focus", "focus_type"} <= state.names.keys():
        return True
    return implies(optional(state.names["focus"]).none, equal(state.names["focus_type"], PfsType.NONE))


def invariant(state: State) -> Truth:
    """State the invariant of all loops: the state is ``typed``, and no total is negative."""
    totals = (total for name, total in state.names.items() if name.startswith("ttl"))
    return conjunction(typed(state), *(less_or_equal(0, total, _ignored) for total in totals))


def obligations(semantics: Semantics) -> list[Obligation]:
    """Return the obligations for these semantics. Raises NotAFold, for example if an assertion can end a loop."""
    configuration, domain = INPUTS
    agreed = any_quorum()
    view = {"slots": SLOTS, "pfs_nmasters": configuration.pfs_nmasters, "semantics": semantics}
    every = {**view, "flags": configuration.flags}
    votes = z3.Function("votes", z3.IntSort(), z3.IntSort())
    counts: dict[Function, Stand] = {
        resolve.votes_for: only_for(lambda tid, **_: votes(number(tid, _ignored)), same=view, like={"tid": agreed.tid}),
        resolve.configured_masters: only_for(lambda **_: z3.Int("configured"), same=view, like={}),
    }
    known = (*domain, POSITION >= 0)
    try:
        return [
            *_of_a_count(resolve.configured_masters, {"slots": SLOTS}, {}, 0, known),
            *_of_a_count(resolve.votes_for, {**view, "tid": agreed.tid}, {}, 0, known),
            *_of_a_count(resolve.quorum, view, counts, agreed, known),
            *_of_choose({**every, "agreed": agreed}, known),
            _of_resolve(every, known),
        ]
    except (Refused, Undefined) as reason:
        raise NotAFold(str(reason) or "the decision always raises") from None


def _of_a_count(
    function: Function,
    arguments: Mapping[str, Any],
    stubs: Mapping[Function, Stand],
    like: Value,
    known: Sequence[Truth],
) -> Iterator[Obligation]:
    """Yield the obligations that a function without a focus has one result for all orders, of the shape ``like``."""
    lifter = Lifter(stubs)
    folds, start = _entered(lifter, function, arguments, stubs)
    if "focus" in start.names:
        raise NotAFold(f"{function.__name__} has a focus")
    starts_well = conjunction(lifter.defined, invariant(start))
    for fold in folds:
        yield from _of_a_loop(fold, known)
    end = folds[-1].any_state("one")
    result, is_defined = _result(folds[-1], end)
    if not has_shape(result, like):
        raise NotAFold(f"{function.__name__} has a result of an unexpected kind")
    goal = conjunction(starts_well, implies(invariant(end), is_defined))
    yield Obligation(f"{function.__name__}, around the loops: the invariant holds, and nothing raises", (*known,), goal)


def _of_choose(arguments: Mapping[str, Any], known: Sequence[Truth]) -> Iterator[Obligation]:
    """Yield the obligations that choose gives the same verdict for all orders, but for the index of the focus."""
    lifter = Lifter()
    (folds, start), (other_folds, other_start) = (
        _entered(lifter, resolve.choose, {**arguments, "prior": prior}, {}) for prior in PRIORS
    )
    if "focus" not in start.names:
        raise NotAFold("choose has no focus")
    mine, its = ({**entered[0].fixed, **state.names} for entered, state in ((folds, start), (other_folds, other_start)))
    if mine.keys() != its.keys() or any(isinstance(x, Partial | FunctionType) for x in (*mine.values(), *its.values())):
        raise NotAFold("choose has a variable without a value before its loops")
    starts_alike = conjunction(
        *(x is its[name] or equal(x, its[name]) for name, x in mine.items() if name != "focus"),
        _are_alike_focuses((mine["focus"], its["focus"]), PRIORS),
        invariant(start),
        lifter.defined,
    )
    yield Obligation("before the loops: the states are alike", (*known,), starts_alike)
    for fold in folds:
        yield from _of_a_loop(fold, known)

    one, other = folds[-1].any_state("one"), folds[-1].any_state("other")
    (verdict, is_defined), (other_verdict, _) = (_result(folds[-1], state) for state in (one, other))
    _require_verdicts(verdict, other_verdict)
    given = (*known, alike(one, other))
    for field in SAME_FIELDS:
        same = equal(getattr(verdict, field), getattr(other_verdict, field))
        yield Obligation(f"behind the loops: {field} is the same", given, same)
    stays = conjunction(is_defined, equal(verdict.focus, one.names["focus"]))
    yield Obligation("behind the loops: the focus stays", given, stays)


def _of_resolve(arguments: Mapping[str, Any], known: Sequence[Truth]) -> Obligation:
    """Return the obligation that resolve adds no dependence on the order, or on absent slots, to that of its passes."""
    agreed = any_quorum()
    chosen: Any = any_verdict("chosen.")
    focuses = [Optional(optional(chosen.focus).none, z3.Int(f"{name}.focus")) for name in ("one", "other")]
    lengths = z3.Ints("one.length other.length")
    verdicts: list[Any] = []
    goals = []
    for length, prior, focus in zip(lengths, PRIORS, focuses, strict=True):
        given = {**arguments, "slots": Slots(length), "prior": prior}
        passes: dict[Function, Value] = {resolve.quorum: agreed, resolve.choose: chosen._replace(focus=focus)}
        lifter = SlotsLifter(
            {
                function: only_for(lambda result=result, **_: result, same={**given, "agreed": agreed}, like={})
                for function, result in passes.items()
            }
        )
        verdicts.append(lifter.lift(resolve.resolve, **given))
        goals.append(lifter.defined)
    _require_verdicts(*verdicts)
    one, other = verdicts
    goals += [equal(getattr(one, field), getattr(other, field)) for field in SAME_FIELDS]
    goals.append(_are_alike_focuses((one.focus, other.focus), PRIORS, focuses))
    are_both_empty_or_not = (lengths[0] >= 0, lengths[1] >= 0, (lengths[0] == 0) == (lengths[1] == 0))
    return Obligation("resolve: the verdicts are alike", (*known, *are_both_empty_or_not), conjunction(*goals))


def _require_verdicts(*results: object) -> None:
    if not all(isinstance(result, Verdict) for result in results):
        raise NotAFold("the decision does not always return a Verdict")


def _are_alike_focuses(focuses: Sequence[Any], *alike_pairs: Sequence[Value]) -> Truth:
    """State that two focuses are both absent, or are one of the pairs that are known to be alike."""
    return disjunction(*(conjunction(*map(equal, focuses, pair, strict=True)) for pair in ((None, None), *alike_pairs)))


def _entered(
    lifter: Lifter, function: Function, arguments: Mapping[str, Any], stubs: Mapping[Function, Stand]
) -> tuple[list[Fold], State]:
    """Lift the statements before a function's loops. Return the folds, and the state in which the first starts."""
    source = source_of(function)
    body = source.tree.body
    all_loops = loops(function)
    first = body.index(all_loops[0]) if all_loops else 0
    if not all_loops or body[first : first + len(all_loops)] != all_loops:
        raise NotAFold(f"{function.__name__} has no loop, or has statements between its loops")
    if arguments.keys() != {*source.parameters}:
        raise NotAFold(f"{function.__name__} has other parameters than {', '.join(arguments)}")
    flow = lifter.statements(function, body[:first], arguments)
    if flow.returns or flow.onward is False:
        raise NotAFold(f"{function.__name__} ends before its loops")
    assigned = {
        node.id
        for loop in all_loops
        for node in ast.walk(loop)
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)
    }
    variables = [name for name in flow.names if name in assigned]
    # The index of the previous focus differs between the orders, so later code may not read it.
    fixed = {name: x for name, x in flow.names.items() if name not in assigned and name != "prior"}
    for loop in all_loops:
        match loop.iter:
            case ast.Call(ast.Name() as name, [sequence], []) if source.constant(name) is enumerate:
                pass
            case sequence:
                pass
        if not (isinstance(sequence, ast.Name) and isinstance(fixed.get(sequence.id), Slots)):
            raise NotAFold(f"{function.__name__} loops over something else than the slots, in line {loop.lineno}")
    folds = [Fold(function, index, fixed, variables, stubs) for index in range(len(all_loops))]
    return folds, State(_variables_in(flow.names, variables), None)


def _of_a_loop(fold: Fold, known: Sequence[Truth]) -> Iterator[Obligation]:
    name = f"{fold.function.__name__}, loop {fold.number + 1}"
    x, y = (Slot._make([z3.Bool(f"{slot}.present"), *z3.Ints(f"{slot}.type {slot}.tid {slot}.error")]) for slot in "xy")
    one, other = fold.any_state("one"), fold.any_state("other")
    start = (*known, alike(one, other), invariant(one))
    stepped, is_defined = fold.step(one, POSITION, x)
    forth = fold.after(stepped, POSITION + 1, y)
    back = fold.after(fold.after(other, POSITION, y), POSITION + 1, x)
    ready = (fold.seen_by(one, x, y), fold.seen_by(other, y, x))
    yield Obligation(f"{name}: neighbours may change places", (*start, *ready), alike(forth, back))
    ready = (fold.seen_by(one, x), fold.seen_by(other, x))
    onward = alike(stepped, fold.after(other, POSITION, x))
    yield Obligation(f"{name}: what is alike stays alike", (*start, *ready), onward)
    elsewhere = negation(_is_on(one.names["focus"], POSITION)) if one.focused is not None else True
    absent = fold.after(one, POSITION, ABSENT)
    yield Obligation(f"{name}: an absent slot changes nothing", (*start, elsewhere), alike(absent, one))
    if one.focused is not None:
        yield Obligation(f"{name}: no focus has a type", start, typed(stepped))
        focus = stepped.names["focus"]
        is_tracked = disjunction(optional(focus).none, equal(focus, one.names["focus"]), _is_on(focus, POSITION))
        yield Obligation(f"{name}: the focus moves only to this slot", start, is_tracked)
    yield Obligation(
        f"{name}: the invariant holds, and nothing raises", start, conjunction(is_defined, invariant(stepped))
    )


def _result(fold: Fold, state: State) -> tuple[Any, Truth]:
    """Lift the statements behind the last loop. Return the result, and the condition that nothing raises."""
    body = source_of(fold.function).tree.body
    lifter = Lifter(fold.standing_in)
    flow = lifter.statements(fold.function, body[body.index(fold.loop) + 1 :], {**fold.fixed, **state.names})
    if flow.onward is not False or len(flow.returns) != 1:
        raise NotAFold(f"{fold.function.__name__} does not end in one return")
    [(_, result)] = flow.returns
    return result, lifter.defined


def _ignored(condition: Truth, otherwise: str) -> None:
    """Ignore a precondition, because the value's shape makes it a number."""
