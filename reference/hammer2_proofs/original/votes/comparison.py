"""In random situations, the real operations must keep the properties, and do as their outlines do."""

from collections.abc import Iterator, Sequence
from itertools import islice
from random import Random
from typing import NamedTuple

from hammer2_models.votes.properties import OPERATIONS, PROPERTIES, the_focus_follows
from hammer2_models.votes.situation import Call, Result, Roster, Situation
from hammer2_models.votes.terms import is_counted, is_possible
from hammer2_proofs.original.votes.arguments import Decision, first_difference, recorded_decisions
from hammer2_proofs.original.votes.description import described, described_result
from hammer2_proofs.original.votes.drawing import any_marks, situations
from hammer2_proofs.original.votes.marked_runs import (
    as_outlined,
    is_decided_by_another,
    modelled_marks,
    with_its_differences,
    with_other_arguments,
)
from hammer2_proofs.original.votes.outlines import OUTLINES
from hammer2_proofs.original.votes.replay import Aftermath, Replay, observable
from hammer2_proofs.support.shrinking import shrink

RUNS = 2_000
OPERATION_OF = {call: name for name, calls in OPERATIONS.items() for call in calls}
OUTLINE = "The operation has the result of its outline, which is its order of calls in the proof (votes/outlines.py)."
ARGUMENTS = "The operation calls each decision with arguments that its outline passes too (votes/outlines.py)."
MARKS = "The operation leaves the marks that their model leaves (votes/mark_model.py)."
NO_EXCEPTION = "The real operation raises no exception."


class Run(NamedTuple):
    """The input of a real operation."""

    situation: Situation
    marked: set[int]
    """The nodes that earlier calls have marked."""

    def as_outlined(self) -> Situation:
        """Return the situation that stands for this run in the proof."""
        return as_outlined(self.situation, self.marked)


class Failure(NamedTuple):
    """A broken rule, and the run that breaks it."""

    rule: str
    run: str


def broken_rule(run: Run) -> tuple[str, str]:
    """Run the real operation. Return the first rule that it breaks, or the empty string, and any details."""
    try:
        with recorded_decisions() as real:
            replay = Replay(*run)
            result = replay.result()
        aftermath = replay.aftermath()
        situation = run.as_outlined()
    except Exception as error:  # noqa: BLE001 - a wrong operation can raise anything
        return NO_EXCEPTION, f"  the run ends with {error!r}"
    operation = OPERATION_OF[Call(situation.call)]
    for prop in PROPERTIES:
        given = run.situation if prop.holds is the_focus_follows and is_decided_by_another(*run) else situation
        if prop.second is None and operation in prop.operations and not prop.holds(given, result):
            return prop.sentence, ""
    return _difference_from_the_outline(run, result, aftermath, real)


def _difference_from_the_outline(
    run: Run, result: Result, aftermath: Aftermath, real: Sequence[Decision]
) -> tuple[str, str]:
    call = Call(run.situation.call)
    outline = OUTLINES[OPERATION_OF[call]]
    try:
        with recorded_decisions() as outlined:
            expected = observable(outline(run.as_outlined()), call)
    except Exception:  # noqa: BLE001 - an outline calls the real decisions, also where its operation skips them
        return OUTLINE, described_result("its outline", run.as_outlined(), outline)
    modelled = modelled_marks(run.situation, run.marked, expected, aftermath.disconnected)
    if modelled != aftermath.marked:
        in_the_model = "rules this write out" if modelled is None else f"has {sorted(modelled)}"
        return MARKS, f"  in the end the marked nodes are {sorted(aftermath.marked)}, but the model {in_the_model}"
    expected = with_its_differences(run.situation, run.marked, expected, aftermath.disconnected)
    uncompared = with_other_arguments(run.situation, modelled)
    if is_decided_by_another(*run):
        uncompared += ("followed",)
    real = [decision for decision in real if decision.name not in uncompared]
    if result != expected:
        return OUTLINE, described_result("its outline", run.as_outlined(), lambda _: expected)
    difference = first_difference(real, outlined, len(run.situation.nodes))
    return ARGUMENTS if difference else "", difference


def failure_in(run: Run) -> Failure | None:
    """Return the failure of a run, with as few nodes as still break the same rule."""
    rule, _ = broken_rule(run)
    if not rule:
        return None
    run = shrink(run, _smaller, lambda smaller: broken_rule(smaller)[0] == rule)
    _, details = broken_rule(run)
    return Failure(rule, f"{described(*run)}\n{details}".rstrip())


def random_runs(seed: int) -> Iterator[Run]:
    """Yield runs without end. Every second one may begin with marked nodes."""
    random = Random(seed)  # noqa: S311 - not a secret
    for number, situation in enumerate(situations(seed)):
        yield Run(situation, any_marks(random, situation) if number % 2 else set())


def first_failure(runs: int, seed: int) -> Failure | None:
    """Return the first failure in so many random runs."""
    return next(filter(None, map(failure_in, islice(random_runs(seed), runs))), None)


def _smaller(run: Run) -> Iterator[Run]:
    """Yield the possible runs with one node fewer."""
    situation = run.situation
    types, nmasters = situation.roster
    for i in range(len(types)) if len(types) > 1 else ():
        focus = situation.focus
        if focus is not None and focus >= i:
            focus = None if focus == i else focus - 1
        marked = {j if j < i else j - 1 for j in run.marked - {i}}
        for count in (nmasters,) if nmasters is None else (nmasters - 1, nmasters):
            roster = Roster(_without(types, i), count)
            smaller = situation._replace(roster=roster, nodes=_without(situation.nodes, i), focus=focus)
            if is_counted(roster) and is_possible(smaller):
                yield Run(smaller, marked)


def _without[Item](items: Sequence[Item], i: int) -> tuple[Item, ...]:
    return *items[:i], *items[i + 1 :]
