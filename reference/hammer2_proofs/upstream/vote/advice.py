"""Check that the groups of repairs make no call or scan of the model worse, and that no smaller groups would do.

An input gets *worse* if a property holds on it before a group of repairs, and fails after it. The planner of
``common.safe_repairs`` needs such inputs. They come from a sample of cases, then from z3 for single calls of
``cluster_check``, and last from a breadth-first search of *scans*, which are sequences of feeds and collects.
"""

from collections.abc import Hashable, Iterator
from functools import cache
from typing import Any, Final, NamedTuple, cast

import z3

from hammer2_cluster.upstream import xop
from hammer2_cluster.upstream.cluster_check import check
from hammer2_models.upstream.vote import check as of_check
from hammer2_models.upstream.vote.advice import GROUPS, HARMED
from hammer2_models.upstream.vote.calls import Call, Event, Run
from hammer2_models.upstream.vote.collect import PROPERTIES, History, empty_history
from hammer2_models.upstream.vote.findings import FINDINGS
from hammer2_models.upstream.vote.notation import arguments
from hammer2_models.upstream.vote.repairs import REPAIRED, Repairs, describe
from hammer2_proofs.common.breadth_first import breadth_first
from hammer2_proofs.common.safe_repairs import Checker, Planner, Switches
from hammer2_proofs.quorum.counting import formula
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.regressions import witness
from hammer2_proofs.smt.values import Truth, conjunction, disjunction, negation
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_proofs.upstream.vote.cases import cases
from hammer2_proofs.upstream.vote.evaluation import Case, violated
from hammer2_proofs.upstream.vote.exploration import BOUNDS, Bounds, enabled
from hammer2_proofs.upstream.vote.obligations import SIZES, any_call
from hammer2_proofs.upstream.vote.shrinking import shrink

SCANS: Final = tuple(bounds._replace(faults=min(bounds.faults, 2)) for bounds in BOUNDS if len(bounds.types) <= 3)
"""The bounds within which two sets of repairs are explored side by side."""
SWITCHES: Final = tuple(dict.fromkeys(finding.repair for finding in FINDINGS.values()))


@cache
def with_repairs(switches: Switches) -> Repairs:
    """Convert a set of names."""
    return Repairs(**dict.fromkeys(switches, True))


def _violated(case: Case, switches: Switches) -> set[str]:
    return violated(case, with_repairs(switches))


def _holding(call: Call, repairs: Repairs) -> list[Truth]:
    lifter = Lifter()
    lift: Any = lifter.lift
    result = lift(check, call, repairs)
    others = [lift(check, other, repairs) for other in of_check.reorderings(call)]
    in_any_order = conjunction(*(lift(of_check.slot_order_is_irrelevant, result, other) for other in others))
    return [*(lift(holds, call, result) for holds in of_check.PROPERTIES), in_any_order, lifter.defined]


def worse_calls(before: Repairs, after: Repairs) -> Iterator[Call]:
    """Ask z3 for a call of each size on which a property stops holding."""
    for size in SIZES:
        call, domain = any_call(size)
        assumed, is_defined = Lifter().lift_partial(of_check.assumed, call)
        given = conjunction(*domain, disjunction(negation(is_defined), assumed))
        pairs = zip(_holding(call, before), _holding(call, after), strict=True)
        worse = [conjunction(was, negation(now)) for was, now in pairs if not formula(was).eq(formula(now))]
        if read := witness(z3.And(formula(given), formula(disjunction(*worse)))):
            yield cast("Call", read(call))


class _Side(NamedTuple):
    """A scan under one set of repairs."""

    state: xop.Xop
    history: History

    def after(self, event: Event, repairs: Repairs) -> "_Side":
        state = xop.step(self.state, event, repairs)
        return _Side(state, self.history.after(event, state.answer))


class _Comparison(NamedTuple):
    """The same events under the old and the new repairs."""

    events: tuple[Event, ...]
    old: _Side
    new: _Side
    excused: frozenset[object]
    """The properties that have already failed with the old repairs."""
    faults_left: int

    def key(self) -> Hashable:
        """Merge the states of each side as ``exploration.reachable`` does."""
        return self.old.history, self.old.state.cursor, self.new.history, self.new.state.cursor, self.excused


def compared_scans(bounds: Bounds, before: Repairs, after: Repairs) -> Iterator[Run]:
    """Explore both sets of repairs on the same events, and yield each run that may have become worse."""

    @cache
    def failing(history: History) -> frozenset[object]:
        return frozenset(prop for prop in PROPERTIES if not prop(history))

    def successors(comparison: _Comparison) -> Iterator[_Comparison]:
        events, old, new, excused, faults_left = comparison
        moves = (*enabled(old.history, bounds, faults_left), *enabled(new.history, bounds, faults_left))
        for event, cost in dict.fromkeys(moves):
            next_old, next_new = old.after(event, before), new.after(event, after)
            now_excused = excused | failing(next_old.history)
            yield _Comparison((*events, event), next_old, next_new, now_excused, faults_left - cost)

    empty = Run(bounds.types, bounds.nmasters)
    side = _Side(xop.start(bounds.types, bounds.nmasters), empty_history(empty))
    start = _Comparison((), side, side, frozenset(), bounds.faults)
    for comparison in breadth_first([start], successors, _Comparison.key):
        history = comparison.new.history
        # A scan that has ended is compared with its batch form, which the histories do not show.
        if failing(history) - comparison.excused or history.ending is not None:
            yield Run(bounds.types, bounds.nmasters, comparison.events)


@cache
def _sample() -> list[Case]:
    return [*cases("check", 1, 1500, DEFAULT_SEED), *cases("collect", 1, 300, DEFAULT_SEED)]


def _suspects(old: Switches, new: Switches) -> Iterator[Case]:
    before, after = with_repairs(old), with_repairs(new)

    def is_worse(case: Case) -> bool:
        return bool((failing := violated(case, after)) and failing - violated(case, before))

    yield from (shrink(case, is_worse) for case in _sample() if is_worse(case))
    if after != REPAIRED:  # the steps prove and explore show that nothing fails with all repairs
        for call in worse_calls(before, after):
            if not is_worse(call):
                raise AssertionError(f"CPython does not reproduce the regression that z3 found: {call}")
            yield shrink(call, is_worse)
        for bounds in SCANS:
            yield from compared_scans(bounds, before, after)


def planner() -> Planner[Case]:
    """Return a planner that starts from the inputs that the findings show."""
    return Planner(Checker(_violated, _suspects), HARMED.values())


def _command(case: Case, switches: Switches) -> str:
    return " ".join(["hammer2-cluster resolve --semantics", describe(with_repairs(switches)), *arguments(case)])


def problems(groups: tuple[tuple[str, ...], ...] = GROUPS) -> Iterator[str]:
    """Yield whatever is wrong with the advice."""
    for name in Repairs._fields:
        if (name,) != groups[0] and not (
            name in HARMED and _violated(HARMED[name], frozenset({name})) - _violated(HARMED[name], frozenset())
        ):
            yield f"no input is shown that {name} alone makes worse"
    yield from planner().problems(groups, SWITCHES, _command)
