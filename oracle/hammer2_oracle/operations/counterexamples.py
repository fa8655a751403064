"""Find, for each repair of the operations, the smallest run that violates a claim without it.

The search runs each test program on each small initial cluster, a *world*. The ``picks`` of a run are the answers of
the chain layer, faults included. With them the run is repeated, and recorded as a trace.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from hammer2_oracle.operations.record import Trace
from hammer2_oracle.operations.recorder import record_case
from hammer2_proofs.original.operations import sequences
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import Case, Counterexample, Coverage, cases, search
from hammer2_proofs.support.words import counted
from hammer2_spec.findings import FINDINGS
from hammer2_spec.semantics import ACROSS_CALLS, all_but

MAX_BAD: Final = 2
"""The maximum number of injected faults."""
_STEP_OF_THE_TITLE: Final = {
    "marked_nodes": "edit",
    "kept_unreadable": "find",
    "rejoined_scans": "scan",
    "no_soft_fallback": "create",
    "replaced_focus": "find",
    "modified_parents": "create",
    "checked_elements": "attach",
    "withheld_writes": "delete later",
}
"""A defect across calls shows in many sequences. Its finding uses the one that its title describes."""


class Evidence(NamedTuple):
    """A counterexample that shows a repair to be necessary."""

    repair: str
    counterexample: Counterexample
    trace: Trace


def cases_for(repair: str) -> list[Case]:
    """Return the cases in which the defect of a repair is sought."""
    if repair in ACROSS_CALLS:
        return sequences.Bounds(1, MAX_BAD, (_STEP_OF_THE_TITLE[repair],)).cases()
    return cases(PROGRAMS, WORLDS)


def extent_of(every: Sequence[Case]) -> str:
    """Say how many programs and worlds these cases have."""
    programs, worlds = {case.program_name for case in every}, {case.world_name for case in every}
    return f"{counted(len(programs), 'program')} in {counted(len(worlds), 'world')}"


def evidence(repair: str) -> Evidence | None:
    """Return the smallest counterexample with all repairs but one, or None if the bounds contain none."""
    without = all_but(repair)
    every = cases_for(repair)
    found = next(search(every, without, MAX_BAD, Coverage()), None)
    if found is None:
        return None
    case = next(c for c in every if (c.program_name, c.world_name) == (found.program, found.world))
    number = next(number for number, finding in FINDINGS.items() if finding.repair == repair)
    trace, _ = record_case(case, found.picks, without, f"{number} {repair}: {found.program} on {found.world}")
    return Evidence(repair, found, trace)
