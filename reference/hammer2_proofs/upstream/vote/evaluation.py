"""Evaluate the specification on concrete calls and runs, of the reference or of a port.

A ``Call`` is one input of ``cluster_check``. A ``Run`` is a sequence of feeds and collects, whose properties must hold
after every event. Two properties say that the order of slots or of arrival does not matter. They need answers to
reordered cases too, which is why ``violated_by`` takes a function instead of an answer.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any, Final

from hammer2_cluster.upstream import cluster_check, xop
from hammer2_models.upstream.vote import check, collect
from hammer2_models.upstream.vote.advice import GROUPS
from hammer2_models.upstream.vote.calls import Call, Collected, Result, Run
from hammer2_models.upstream.vote.findings import findings_of
from hammer2_models.upstream.vote.repairs import UPSTREAM, Repairs

type Case = Call | Run
type Answers = Sequence[Result | Collected]
"""The one result of a call, or the answer to each collect of a run."""

PROPERTIES: Final[dict[str, dict[str, Callable[..., bool]]]] = {
    "check": {prop.__name__: prop for prop in (*check.PROPERTIES, check.slot_order_is_irrelevant)},
    "collect": {prop.__name__: prop for prop in (*collect.PROPERTIES, collect.arrival_order_is_irrelevant)},
}


def decision_of(case: Case) -> str:
    """Name the function that answers a case."""
    return "check" if isinstance(case, Call) else "collect"


def answer(case: Case, repairs: Repairs) -> Answers:
    """Run the reference."""
    return (cluster_check.check(case, repairs),) if isinstance(case, Call) else xop.play(case, repairs)


def assumed(case: Case) -> bool:
    """Test whether the properties apply to a case."""
    return check.assumed(case) if isinstance(case, Call) else collect.assumed(case)


def related(case: Case) -> tuple[Case, ...]:
    """List the case and the reorderings that ``violated_by`` compares it with."""
    return (case, *check.reorderings(case)) if isinstance(case, Call) else (case, collect.in_one_batch(case))


def histories(run: Run, answers: Sequence[Collected]) -> Iterator[collect.History]:
    """Yield the history at the start and after each event."""
    history = collect.empty_history(run)
    rest = iter(answers)
    yield history
    for event in run.events:
        history = history.after(event, next(rest) if event.kind == "collect" else None)
        yield history


def violated_by(case: Case, ask: Callable[[Case], Any], *, reorder: bool = True) -> set[str]:
    """Name the properties that an implementation violates on a case. ``ask`` returns its answers.

    Without ``reorder``, a run is not compared with its other order of arrival.
    """
    if not assumed(case):
        return set()
    if isinstance(case, Call):
        [result] = ask(case)
        found = {holds.__name__ for holds in check.PROPERTIES if not holds(case, result)}
        if not all(check.slot_order_is_irrelevant(result, *ask(other)) for other in check.reorderings(case)):
            found.add(check.slot_order_is_irrelevant.__name__)
        return found
    steps = list(histories(case, ask(case)))
    found = {prop.__name__ for prop in collect.PROPERTIES if not all(map(prop, steps))}
    batch = collect.in_one_batch(case)
    if reorder and not collect.arrival_order_is_irrelevant(steps[-1], list(histories(batch, ask(batch)))[-1]):
        found.add(collect.arrival_order_is_irrelevant.__name__)
    return found


def violated(case: Case, repairs: Repairs) -> set[str]:
    """Name the properties that the reference violates on a case."""
    return violated_by(case, partial(answer, repairs=repairs))


def problems_with(case: Case) -> Iterator[str]:
    """Yield whatever a case contradicts: a step of repairs, or the property table."""
    repairs = UPSTREAM
    failing = violated(case, UPSTREAM)
    yield from (f"{name} fails upstream, and has no finding" for name in sorted(failing) if not findings_of(name))
    for group in GROUPS:
        repairs = repairs._replace(**dict.fromkeys(group, True))
        before = failing
        failing = violated(case, repairs)
        yield from (f"{' + '.join(group)} breaks {name}" for name in sorted(failing - before))
    yield from (f"{name} fails after the last step" for name in sorted(failing))
