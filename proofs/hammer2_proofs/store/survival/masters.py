"""Explore the disks of several masters under ``hammer2_spec.store.mounting_model``, while new generations reach them.

A *visit* is all that one client does to one disk, from the mount until it stops. It depends on the other disks only
through what they have confirmed, so whole visits are interleaved. A disk that gets no visit is absent.
"""

from collections import deque
from collections.abc import Iterator
from functools import cache
from typing import Final, NamedTuple

from hammer2_proofs.store.survival.headers import MACHINE, shown
from hammer2_proofs.store.survival.machine import Step, shown_step
from hammer2_spec.store import mounting_model as model
from hammer2_spec.store.mounting import INVALID, NONE, is_confirmed, previous
from hammer2_spec.store.mounting_model import Disk, Phase

LOST: Final = (INVALID,) * 4
Disks = tuple[Disk, ...]


class Bounds(NamedTuple):
    """The size of an exploration."""

    masters: int
    writes: int
    bad_headers: bool
    """Whether headers also decay between visits, and are unreadable. They can always be torn."""


class Visits(NamedTuple):
    """The possible visits to a disk."""

    ends: dict[Disk, tuple[Step, ...]]
    lowest_vote: int | None


class Exploration:
    """A breadth-first search, up to the order of the masters."""

    def __init__(self, bounds: Bounds) -> None:
        self._bounds = bounds
        self._steps = [step for step in MACHINE.steps() if bounds.bad_headers or not _needs_bad_header(step)]
        self._visits = cache(self._find_visits)
        self.reached: dict[Disks, tuple[Disks, Disk, Disk, int] | None] = {}
        """For each state: the one before, the disk that changed before and after, and the confirmed generation."""

    def _find_visits(self, start: Disk, confirmed: int) -> Visits:
        runs: dict[Disk, tuple[Step, ...]] = {start: ()}
        for disk in (waiting := [start]):  # the list grows during the loop
            for step in self._steps:
                action, arguments = step
                if action is model.decay and disk != start:
                    continue
                after = action(disk, **arguments)
                if after is None or after in runs or max(after.slots) > Disk().voted + self._bounds.writes:
                    continue
                if not arguments.get("adopt") or max(after.seen) <= confirmed:
                    runs[after] = (*runs[disk], step)
                    if after.phase != Phase.UNMOUNTED:
                        waiting.append(after)
        ends = {disk: run for disk, run in runs.items() if disk.phase == Phase.UNMOUNTED}
        votes = {*map(model.offered, runs)} - {NONE}
        return Visits(ends | {Disk(LOST, start.voted): ()}, min(votes, default=None))

    def refuting_run(self) -> str:
        """Describe a run after which a majority can vote for less than a majority did, or return the empty string."""
        first = (Disk(),) * self._bounds.masters
        self.reached = {first: None}
        waiting = deque([first])
        while waiting:
            disks = waiting.popleft()
            confirmed = max(map(_confirmed, disks))
            visits = [self._visits(disk, confirmed) for disk in disks]
            known = sorted(disk.voted for disk in disks)[(len(disks) - 1) // 2]
            if 2 * sum(visit.lowest_vote is not None and visit.lowest_vote < known for visit in visits) > len(disks):
                ending = f"  lets a majority vote for a generation before {known}, which was acknowledged or read"
                return "\n".join([f"  this run of {len(disks)} masters", *reversed([*self._told(disks)]), ending])
            for n, disk in enumerate(disks):
                for end in visits[n].ends if disk not in disks[:n] else ():
                    if (after := tuple(sorted((*disks[:n], end, *disks[n + 1 :])))) not in self.reached:
                        self.reached[after] = disks, disk, end, confirmed
                        waiting.append(after)
        return ""

    def _told(self, disks: Disks) -> Iterator[str]:
        while (origin := self.reached[disks]) is not None:
            disks, before, after, confirmed = origin
            steps = ", ".join(map(shown_step, self._visits(before, confirmed).ends[after])) or "it is lost"
            yield f"    a disk with {shown(before)}: {steps}; now {shown(after)}"


def _needs_bad_header(step: Step) -> bool:
    return step[0] is model.decay or any(step[1].get("unreadable", ()))


@cache
def _confirmed(disk: Disk) -> int:
    return max(disk.slots) if is_confirmed(disk.slots) else previous(disk.slots)
