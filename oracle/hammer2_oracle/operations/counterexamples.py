"""Find, for each repair of the operations, the smallest run that violates a claim without it.

The search runs each test program on each small initial cluster, a *world*. The ``picks`` of a run are the answers of
the chain layer, faults included. With them the run is repeated, and recorded as a trace.
"""

from typing import Final, NamedTuple

from hammer2_oracle.operations import kind
from hammer2_oracle.operations.record import Trace
from hammer2_oracle.operations.recorder import record_case
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import Counterexample, Coverage, cases, search
from hammer2_spec.original.findings import FINDINGS
from hammer2_spec.original.semantics import REPAIRED_2, Semantics

STORED: Final = kind.STORED
"""One trace for each repair, recorded with all other repairs in force."""
MAX_BAD: Final = 2
"""The maximum number of injected faults. Every repair has a counterexample with fewer."""


class Evidence(NamedTuple):
    """A counterexample that shows a repair to be necessary."""

    repair: str
    counterexample: Counterexample
    trace: Trace


def all_other_repairs(repair: str) -> Semantics:
    """Return the semantics in which only this repair is missing."""
    return REPAIRED_2._replace(**{repair: False})


def evidence(repair: str) -> Evidence | None:
    """Return the smallest counterexample with all repairs but one, or None if the bounds contain none."""
    without = all_other_repairs(repair)
    every = cases(PROGRAMS, WORLDS)
    found = next(search(every, without, MAX_BAD, Coverage()), None)
    if found is None:
        return None
    case = next(c for c in every if (c.program_name, c.world_name) == (found.program, found.world))
    number = next(number for number, finding in FINDINGS.items() if finding.repair == repair)
    trace, _ = record_case(case, found.picks, without, f"{number} {repair}: {found.program} on {found.world}")
    return Evidence(repair, found, trace)
