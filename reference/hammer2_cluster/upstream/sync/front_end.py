"""A stand-in for the front end: its writes, and the flushes of the nodes."""

from collections import Counter
from collections.abc import Sequence

from hammer2_cluster.upstream.sync import chains
from hammer2_cluster.upstream.sync.chains import Chain
from hammer2_cluster.upstream.sync.disk import Disk
from hammer2_models.upstream.sync.repairs import Repairs
from hammer2_models.upstream.sync.runs import Case, Event
from hammer2_models.upstream.vote.constants import MASTER


class FrontEnd:
    """The writes of one run. A write is known by its tid."""

    def __init__(self, case: Case, repairs: Repairs, roots: Sequence[Chain | None]) -> None:
        self.case = case
        self.repairs = repairs
        self.roots = {slot: root for slot, root in enumerate(roots) if root}
        self.disk = Disk(self.roots[case.own], repairs) if case.on_disk else None
        """The disk of the own node, if the case has one."""
        self.events_left = Counter(event.tid for event in case.events if event.is_write)
        self.in_flight: set[int] = set()
        self.unflushed_slots: set[int] = set()
        self.held: list[int] = []
        """With ``hold_writes``: the writes that wait for the end of the pass."""

    @property
    def is_settled(self) -> bool:
        """Whether each write that has begun has reached all its nodes, and has been flushed there."""
        return not self.in_flight and not self.unflushed_slots

    def flush(self, event: Event) -> None:
        """Flush some nodes."""
        for slot in self.roots.keys() & (event.slots or (self.case.own,)):
            if self.disk and slot == self.case.own:
                self.disk.sync()
            else:
                chains.flush(self.roots[slot], only_writes=self.repairs.quiet_flush)
            self.unflushed_slots.discard(slot)

    def write(self, event: Event) -> None:
        """Bring a write to some nodes, or hold all of it back."""
        if self.repairs.hold_writes:
            if self.events_left.pop(event.tid, 0):
                self.held.append(event.tid)
            return
        slots = self._admitted_slots() & {*event.slots}
        for slot in slots:
            self._write_on(slot, event)
        if event.kind == "deliver":
            self.unflushed_slots |= slots
        self.events_left[event.tid] -= 1
        if self.events_left[event.tid]:
            self.in_flight.add(event.tid)
        else:
            self.in_flight.discard(event.tid)

    def release_one(self) -> None:
        """Complete the oldest held write on all its nodes, with its flush. The next pass waits for that."""
        tid, admitted = self.held.pop(0), self._admitted_slots()
        for event in (candidate for candidate in self.case.events if candidate.is_write and candidate.tid == tid):
            for slot in admitted & {*event.slots}:
                self._write_on(slot, event._replace(kind="write"))

    def _write_on(self, slot: int, event: Event) -> None:
        chains.write(self.roots[slot], event)
        if self.disk and slot == self.case.own and event.kind == "write":
            self.disk.sync()

    def _admitted_slots(self) -> set[int]:
        """Return the nodes that take writes. With ``skip_stale``, their roots have the tid of a quorum."""
        if not self.repairs.skip_stale:
            return {*self.roots}
        votes = Counter(root.tid for slot, root in self.roots.items() if self.case.types[slot] == MASTER)
        return {slot for slot, root in self.roots.items() if votes[root.tid] > self.case.nmasters // 2}
