"""Name the defects that a port or a record shares with upstream, because it agrees with the unrepaired reference."""

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from hammer2_models.upstream.sync import findings as of_sync
from hammer2_models.upstream.sync.repairs import Repairs as SyncRepairs
from hammer2_models.upstream.vote import findings as of_vote
from hammer2_models.upstream.vote.calls import Call
from hammer2_oracle.terminal.options import Repairs
from hammer2_oracle.terminal.restrictions import Gap, Restriction, unless_accepted

OF_ONE_NODE: Final = frozenset(
    number
    for number, finding in of_vote.FINDINGS.items()
    for case in finding.examples.values()
    if case.nmasters == 1 and len(case.slots if isinstance(case, Call) else case.types) == 1
)
"""The defects of the vote that need no second node."""


def unrepaired(decision: str, repairs: Repairs) -> list[str]:
    """Return the findings that these repairs leave open in check, collect or sync."""
    if isinstance(repairs, SyncRepairs):
        switches = repairs.vote._asdict() | repairs._asdict()
        return [number for number, finding in of_sync.FINDINGS.items() if not switches[finding.repair]]
    return [
        number
        for number, finding in of_vote.FINDINGS.items()
        if not getattr(repairs, finding.repair)
        and (decision == "collect" or any(isinstance(case, Call) for case in finding.examples.values()))
    ]


def restrictions(defects: Iterable[str], chosen: str | None, accepted: Collection[str]) -> Iterator[Restriction]:
    """Yield the restriction of a run that allows these defects. ``chosen`` has the repairs, if the user named them."""
    if numbers := sorted(set(defects)):
        what = f"upstream's known defects {', '.join(numbers)} count as right answers"
        yield (
            Restriction(what, f"--semantics {chosen}") if chosen else unless_accepted(what, Gap.KNOWN_DEFECTS, accepted)
        )
