"""Proof that slot order matters only between equal members, for any number of slots.

Each loop of the decision is a fold over the slots. Adjacent swaps generate every order, so three facts suffice: folding
two neighbours in either order gives equivalent states, folding a slot preserves equivalence, and the code after the
loop treats equivalent states alike. Each is proved of the lifted loop bodies, for arbitrary slots and states,
at any position. No other code may look at the slots, except to count them.

States are equivalent ("alike") if all variables but the focus are equal, and the focuses are both absent or on members
of equal type, tid and error. Ghost state tracks the focused member.
"""

import ast
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import takewhile
from typing import Final, NamedTuple

import z3

from hammer2_cluster.original import resolve
from hammer2_proofs.engines.smt.expressions import Names
from hammer2_proofs.engines.smt.lift import Lifter, loops
from hammer2_proofs.engines.smt.obligations import Obligation
from hammer2_proofs.engines.smt.source import source_of
from hammer2_proofs.engines.smt.values import (
    Bits,
    Number,
    Optional,
    Truth,
    Value,
    choose,
    conjunction,
    disjunction,
    equal,
    negation,
    optional,
)
from hammer2_proofs.original.decision.counting import implies
from hammer2_proofs.original.decision.inputs import any_quorum, within
from hammer2_spec.original.decision.configuration import ABSENT, Slot
from hammer2_spec.original.semantics import Semantics
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, NMASTERS_MAX, PfsType

ACCESS_BITS: Final = [k for k in range(16) if (CLUSTER_RDOK | CLUSTER_WROK) >> k & 1]
POSITION: Final = z3.Int("position")
"""The index of the first of two neighbours."""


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

    function: Callable[..., object]
    number: int
    """The loop's index in the function."""
    fixed: Names
    """The variables that the loop does not change."""
    variables: Sequence[str]
    standing_in: Mapping[Callable[..., object], Callable[..., Value]]

    def after(self, state: State, i: Number, slot: Slot) -> State:
        """Return the state after folding one slot. Raises NotAFold."""
        node = loops(self.function)[self.number]
        lifter = Lifter(self.standing_in)
        item: Value = slot if isinstance(node.iter, ast.Name) else (i, slot)
        bound = lifter.bind(node.target, item, source_of(self.function))
        flow = lifter.statements(self.function, node.body, {**self.fixed, **state.names, **bound})
        if flow.returns:
            raise NotAFold(f"{self.function.__name__} returns from loop {self.number + 1}")
        arriving = [*flow.continues, *([] if flow.onward is False else [(flow.onward, flow.names)])]
        *others, (_, last) = arriving
        after = {name: last[name] for name in self.variables}
        for when, names in reversed(others):
            after = {name: choose(when, names[name], x) for name, x in after.items()}
        if state.focused is None:
            return State(after, None)
        taken = _is_on(after["focus"], i)
        return State(after, choose(taken, self.member(slot), state.focused))  # type: ignore[arg-type]  # records of values are values

    def member(self, slot: Slot) -> Focused:
        """Return the ghost state for a focus on this slot."""
        part = Lifter().lift(resolve.pfs_type, slot, self.fixed["pfs_nmasters"])
        return Focused(part, slot.tid, slot.error)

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
    """State the invariant of choose's loops that focus_type is NONE without a focus."""
    if state.focused is None:
        return True
    return implies(optional(state.names["focus"]).none, equal(state.names["focus_type"], PfsType.NONE))


def obligations(semantics: Semantics) -> Iterator[Obligation]:
    """Yield the obligations for these semantics. Raises NotAFold, for example if an assertion can end a loop."""
    slots = [
        Slot._make([z3.Bool(f"{name}.present"), *z3.Ints(f"{name}.type {name}.tid {name}.error")]) for name in "xy"
    ]
    nmasters = z3.Int("pfs_nmasters")
    pfs_nmasters = Optional(z3.Bool("no_pfs"), nmasters)
    view = {"slots": (), "pfs_nmasters": pfs_nmasters, "semantics": semantics}
    agreed = any_quorum()
    count = z3.Function("votes", z3.IntSort(), z3.IntSort())
    configured = z3.Int("configured")
    domain = [
        POSITION >= 0,
        configured >= 0,
        within(nmasters, 0, NMASTERS_MAX),
        *(count(slot.tid) >= 0 for slot in slots),
    ]

    def votes_for(tid: Value, **_: object) -> Value:
        votes: Value = count(tid)
        return votes

    counts: dict[Callable[..., object], Callable[..., Value]] = {
        resolve.votes_for: votes_for,
        resolve.configured_masters: lambda **_: configured,
    }
    before = Lifter(counts).statements(resolve.quorum, _prelude(resolve.quorum), view).names
    numbers = ("quorum_tid", "nmasters", "ttlmasters")
    choice = ("focus", "focus_type", "focus_tid", "error", "nflags", "ttlslaves", "nslaves")
    chosen_by = {**view, "prior": None, "flags": _any("before.nflags"), "agreed": agreed}
    folds = [
        Fold(resolve.configured_masters, 0, {}, ("count",), {}),
        Fold(resolve.votes_for, 0, {**view, "tid": agreed.tid}, ("nmasters",), {}),
        Fold(
            resolve.quorum,
            0,
            {k: x for k, x in before.items() if k not in numbers},
            numbers,
            counts,
        ),
        Fold(resolve.choose, 0, chosen_by, choice, {}),
        Fold(resolve.choose, 1, chosen_by, choice, {}),
    ]
    _require_only_folds(folds)
    for fold in folds:
        name = f"{fold.function.__name__}, loop {fold.number + 1}"
        x, y = slots
        one, other = fold.any_state("one"), fold.any_state("other")
        counted = [z3.Int(f"one.{variable}") >= 0 for variable in fold.variables if variable.startswith("ttl")]
        start = [*domain, alike(one, other), typed(one), *counted]
        forth = fold.after(fold.after(one, POSITION, x), POSITION + 1, y)
        back = fold.after(fold.after(other, POSITION, y), POSITION + 1, x)
        ready = [fold.seen_by(one, x, y), fold.seen_by(other, y, x)]
        yield Obligation(f"{name}: neighbours may change places", (*start, *ready), alike(forth, back))
        ready = [fold.seen_by(one, x), fold.seen_by(other, x)]
        onward = alike(fold.after(one, POSITION, x), fold.after(other, POSITION, x))
        yield Obligation(f"{name}: what is alike stays alike", (*start, *ready), onward)
        elsewhere = negation(_is_on(one.names["focus"], POSITION)) if one.focused is not None else True
        absent = fold.after(one, POSITION, ABSENT)
        yield Obligation(f"{name}: an absent slot changes nothing", (*start, elsewhere), alike(absent, one))
        if one.focused is not None:
            yield Obligation(f"{name}: no focus has a type", tuple(start), typed(fold.after(one, POSITION, x)))
    yield from _behind(folds[-1], domain)


def _require_only_folds(folds: Sequence[Fold]) -> None:
    """Raise NotAFold unless these folds are the decision's only way to tell the slots apart."""
    folded = {fold.function.__name__ for fold in folds}
    for function in {resolve.resolve, *(fold.function for fold in folds)}:
        if redefined := {"enumerate", "len"} & {*function.__globals__, *source_of(function).locals}:
            raise NotAFold(f"{min(redefined)} is not the builtin in {function.__name__}")
        known_loops = [loops(function)[fold.number] for fold in folds if fold.function is function]
        nodes = list(ast.walk(source_of(function).tree))
        harmless: list[ast.AST] = []
        for node in nodes:
            match node:
                case ast.For(iter=ast.Call(ast.Name("enumerate"), [sequence], []) | sequence) if node in known_loops:
                    harmless.append(sequence)
                case ast.Call(ast.Name(callee), arguments) if callee in folded or (
                    callee == "len" and function is resolve.resolve
                ):
                    harmless += arguments
        for node in nodes:
            if isinstance(node, ast.Name) and node.id == "slots" and node not in harmless:
                raise NotAFold(f"{function.__name__} uses the slots outside a fold, in line {node.lineno}")
    for fold in folds:
        _require_whole_state(fold)


def _require_whole_state(fold: Fold) -> None:
    """Raise NotAFold unless a loop passes on only the fold's variables, and to a next loop unchanged."""
    body = source_of(fold.function).tree.body
    all_loops = loops(fold.function)
    outside = [statement for statement in body if statement not in all_loops]
    assigned = {name.id for name in _names_in([all_loops[fold.number]]) if isinstance(name.ctx, ast.Store)}
    lasting = {*fold.fixed, *(name.id for name in _names_in(outside))}
    if unknown := (assigned & lasting).difference(fold.variables):
        raise NotAFold(f"loop {fold.number + 1} of {fold.function.__name__} also passes on {min(unknown)}")
    if body[len(_prelude(fold.function)) + fold.number] is not all_loops[fold.number]:
        raise NotAFold(f"{fold.function.__name__} has statements between its loops")


def _names_in(statements: Sequence[ast.stmt]) -> list[ast.Name]:
    return [node for statement in statements for node in ast.walk(statement) if isinstance(node, ast.Name)]


def _prelude(function: Callable[..., object]) -> list[ast.stmt]:
    """Return the statements before the first loop."""
    return list(takewhile(lambda node: not isinstance(node, ast.For), source_of(function).tree.body))


def _behind(fold: Fold, domain: Sequence[Truth]) -> Iterator[Obligation]:
    """Yield the obligations that the code after the last loop treats equivalent states alike."""
    body = source_of(fold.function).tree.body
    rest = body[body.index(loops(fold.function)[-1]) + 1 :]
    one, other = fold.any_state("one"), fold.any_state("other")
    verdicts = [
        Lifter().statements(fold.function, rest, {**fold.fixed, **state.names}).returns for state in (one, other)
    ]
    [[(_, mine)], [(_, its)]] = verdicts
    known = (*domain, alike(one, other))
    for field in ("outcome", "error", "flags"):
        yield Obligation(
            f"behind the loops: {field} is the same", known, equal(getattr(mine, field), getattr(its, field))
        )
    stays = equal(mine.focus, one.names["focus"])  # type: ignore[union-attr]  # choose returns a Verdict
    yield Obligation("behind the loops: the focus stays", known, stays)
