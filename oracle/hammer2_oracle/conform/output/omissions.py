"""Name what a port of the repaired algorithm lacks, and what can be lost without it.

Such a port is undecided until the user accepts each omission, since a build that has lost a part looks the same.
"""

from collections.abc import Collection, Iterator
from typing import Final

from hammer2_oracle.conform.port.messages import Introduction
from hammer2_oracle.operations.record import OPERATIONS
from hammer2_oracle.terminal.restrictions import Gap, Restriction, unless_accepted
from hammer2_spec.semantics import Semantics, keeps_one_file

LOSSES: Final = {
    "replaced_focus": "a file that exists can be reported as absent",
    "modified_parents": "a refused insertion can leave a directory that nobody can lock",
    "checked_elements": "an entry whose block was never written can be read",
    "withheld_writes": "two failed reads can stop all reads until a resync",
}
"""What can happen without each repair in directories."""


def must_be_whole(port: Introduction, semantics: Semantics) -> bool:
    """Return whether a port is one of the repaired algorithm, and of more than its resolve."""
    return keeps_one_file(semantics) and not {*port.offered} <= {"resolve", "operations", "scenarios"}


def expected_operations(port: Introduction, semantics: Semantics) -> list[str]:
    """Return the operations that need an agreeing case. ``missing_operations`` names the others."""
    return port.implemented if must_be_whole(port, semantics) else [*OPERATIONS]


def missing_operations(port: Introduction, semantics: Semantics, accepted: Collection[str]) -> Iterator[Restriction]:
    """Yield the restriction of a port that offers only some of the operations."""
    missing = [name for name in OPERATIONS if name not in port.offered]
    if missing and must_be_whole(port, semantics):
        names = "" if len(missing) == len(OPERATIONS) else f": {', '.join(missing)}"
        what = f"it lacks {len(missing)} of the {len(OPERATIONS)} operations{names}"
        yield unless_accepted(what, Gap.PARTIAL, accepted)


def missing_calls(port: Introduction, semantics: Semantics, accepted: Collection[str]) -> Iterator[Restriction]:
    """Yield a restriction for each of the recovery, move and heal that a port lacks."""
    if not must_be_whole(port, semantics):
        return
    if "recovery" not in port.offered:
        loss = "no disconnect, flush, resync or mount was tested, and a mistake in any of them loses flushed writes"
        yield unless_accepted(f"it lacks the recovery, so {loss}", Gap.NO_RECOVERY, accepted)
        return
    if "rename" in port.offered and "move" not in port.offered:
        loss = "a delete and then a rename lose the file if the rename is refused"
        yield unless_accepted(f"it lacks move; {loss}", Gap.NO_MOVE, accepted)
    if "heal" not in port.offered:
        loss = "a marked node stays marked, and blank disks and writes that a mount drops were not tested"
        yield unless_accepted(f"it lacks heal, so {loss}", Gap.NO_HEAL, accepted)
