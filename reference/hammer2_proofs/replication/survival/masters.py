"""Explore the disks of several masters under ``mounting_model``, while new generations reach them.

A *visit* is all that one client does to one disk, from the mount until it stops. It depends on the other disks only
through what they have confirmed, so whole visits are interleaved. A disk that gets no visit is absent.
"""

from collections.abc import Iterator
from functools import cache
from typing import Final, NamedTuple

from hammer2_models.replication import mounting_model as model
from hammer2_models.replication.mounting import INVALID, NONE, is_confirmed, previous
from hammer2_models.replication.mounting_model import Disk, Phase
from hammer2_proofs.common.breadth_first import breadth_first
from hammer2_proofs.replication.survival.headers import MACHINE, shown
from hammer2_proofs.replication.survival.machine import Step, shown_step
from hammer2_proofs.support.words import counted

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


class _Visit(NamedTuple):
    """The steps of a visit so far, and the disk after them."""

    disk: Disk
    steps: tuple[Step, ...] = ()


class _Arrival(NamedTuple):
    """The sorted disks of all masters, and the way to them."""

    disks: Disks
    origin: "tuple[_Arrival, Disk, Disk] | None" = None
    """The arrival before, and the visited disk before and after the visit. None at the start."""


class Exploration:
    """A breadth-first search, up to the order of the masters."""

    def __init__(self, bounds: Bounds) -> None:
        self._bounds = bounds
        self._steps = [step for step in MACHINE.steps() if bounds.bad_headers or not _needs_bad_header(step)]
        self._visits = cache(self._find_visits)
        self.reached: list[Disks] = []
        """The states that ``refuting_run`` has checked."""

    def _find_visits(self, start: Disk, confirmed: int) -> Visits:
        newest = Disk().voted + self._bounds.writes

        def successors(visit: _Visit) -> Iterator[_Visit]:
            if visit.steps and visit.disk.phase == Phase.UNMOUNTED:
                return
            for step in self._steps:
                action, arguments = step
                if action is model.decay and visit.steps:
                    continue
                after = action(visit.disk, **arguments)
                if after is None or max(after.slots) > newest:
                    continue
                if not arguments.get("adopt") or max(after.seen) <= confirmed:
                    yield _Visit(after, (*visit.steps, step))

        visits = breadth_first([_Visit(start)], successors, key=lambda visit: visit.disk)
        runs = {visit.disk: visit.steps for visit in visits}
        ends = {disk: run for disk, run in runs.items() if disk.phase == Phase.UNMOUNTED}
        votes = {*map(model.offered, runs)} - {NONE}
        return Visits(ends | {Disk(LOST, start.voted): ()}, min(votes, default=None))

    def _visits_to(self, disks: Disks) -> dict[Disk, Visits]:
        confirmed = max(map(_confirmed, disks))
        return {disk: self._visits(disk, confirmed) for disk in disks}

    def _successors(self, arrival: _Arrival) -> Iterator[_Arrival]:
        for disk, visits in self._visits_to(arrival.disks).items():
            others = list(arrival.disks)
            others.remove(disk)
            for end in visits.ends:
                yield _Arrival(tuple(sorted([*others, end])), (arrival, disk, end))

    def refuting_run(self) -> str:
        """Describe a run after which a majority can vote for less than a majority did, or return the empty string."""
        self.reached = []
        start = _Arrival((Disk(),) * self._bounds.masters)
        for arrival in breadth_first([start], self._successors, key=lambda arrival: arrival.disks):
            disks = arrival.disks
            self.reached.append(disks)
            visits = self._visits_to(disks)
            lowest_votes = [visits[disk].lowest_vote for disk in disks]
            known = sorted(disk.voted for disk in disks)[(len(disks) - 1) // 2]
            if 2 * sum(vote is not None and vote < known for vote in lowest_votes) > len(disks):
                ending = f"  lets a majority vote for a generation before {known}, which was acknowledged or read"
                return "\n".join([f"  this run of {counted(len(disks), 'master')}", *self._run_to(arrival), ending])
        return ""

    def _run_to(self, arrival: _Arrival) -> list[str]:
        if arrival.origin is None:
            return []
        earlier, before, after = arrival.origin
        steps = ", ".join(map(shown_step, self._visits_to(earlier.disks)[before].ends[after])) or "it is lost"
        return [*self._run_to(earlier), f"    a disk with {shown(before)}: {steps}; now {shown(after)}"]


def _needs_bad_header(step: Step) -> bool:
    return step[0] is model.decay or any(step[1].get("unreadable", ()))


@cache
def _confirmed(disk: Disk) -> int:
    return max(disk.slots) if is_confirmed(disk.slots) else previous(disk.slots)
