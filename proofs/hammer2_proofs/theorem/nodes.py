"""The chain layer of the theorem: the calls of ``Below`` in chains.py, and here those of ``Disks``."""

from hammer2_plain.structures import Pfs
from hammer2_proofs.theorem.chains import Chains
from hammer2_proofs.theorem.faults import Fault
from hammer2_proofs.theorem.media import (
    BLANK,
    DIRECTORIES,
    EMPTY,
    JUNK,
    KINDS,
    PLACES,
    RETIRED_DIRECTORY,
    ROOT,
    Disk,
    Entry,
    Kind,
    LateWrite,
    Place,
    State,
)
from hammer2_spec.vocabulary import Error, PfsType

CALLS = (
    *("kmalloc", "kfree", "kprintf", "chain_ref", "chain_drop", "chain_lock", "chain_unlock"),
    *("chain_lookup", "chain_next", "has_room", "chain_modify", "chain_create", "chain_rename", "chain_delete"),
    *("sync", "copy", "remount", "retire", "root_tid", "volume_tid", "promise", "restamp"),
)
"""The proof refuses a port that uses anything else of the nodes."""


class Nodes(Chains):
    """The nodes of one PFS, with their disks."""

    def __init__(self, roles: list[int], kind: Kind = KINDS["DATA"], places: tuple[Place, ...] = PLACES) -> None:
        super().__init__(Pfs(list(roles), roles.count(PfsType.MASTER), tid=1), len(roles), kind, places)
        self.volume_tids = [1 for _ in roles]
        """The tid in each volume header. No copy replaces it."""
        self.late_writes: list[LateWrite | None] = [None for _ in roles]
        """The write that has timed out on each node, and may still land."""
        self.errors = [slot + 1 for slot in self.slots]
        """Each node's error in the calls of ``Disks``. They differ, and the proof takes any positive numbers."""
        self.time = 1
        """The number of the present step."""
        self.unretired: set[int] = set()
        """The remounted nodes whose old chains the port has not retired."""
        self.promised = 0
        """The tid of the last promise of this step."""
        self.flushed: set[int] = set()
        """The nodes that have confirmed a flush in this step."""
        self.found_blank: set[int] = set()
        """The nodes on which a remount of this step has found a blank disk."""

    def begin_step(self) -> None:
        """Clear the record of the last step."""
        self.time += 1
        self.remounted, self.unretired, self.vacated = set(), set(), set()
        self.promised, self.flushed, self.found_blank = 0, set(), set()
        for slot in self.slots:
            older = None
            for file in self.referenced_files(slot):  # the theorem allows at most one
                older = file
            self.older_files[slot], self.new_files[slot], self.faults[slot] = older, [], set()

    def versions(self, slot: int) -> list[Disk]:
        """Return a node's disk as it is, and as a late write would leave it."""
        disks, late = [self.disks[slot]], self.late_writes[slot]
        if late is not None:
            disks.append(late.disk)
        return disks

    def all_versions(self) -> list[Disk]:
        """Return those of all nodes."""
        return [disk for slot in self.slots for disk in self.versions(slot)]

    def changed_directories(self, slot: int) -> set[int]:
        """Return the directories that differ from the disk."""
        changed = {number for number in DIRECTORIES if self.directories[slot][number].entry.is_modified}
        for place, entry, stored in zip(self.places, self.tables[slot], self.disks[slot].entries, strict=True):
            if entry != stored:
                changed.add(place.directory)
        return changed

    def sync(self, slot: int, tid: int) -> int:
        """Store what is modified. Only that, and the directories above it, get the tid."""
        assert tid > self.disks[slot].tid, "a flush needs a new tid"
        if slot in self.wait(Fault.DISCONNECT):
            return self.errors[slot]  # the duty of a chain layer
        if self._refuses(slot, Fault.FLUSH):
            self.lost.add(slot)
            return self.errors[slot]
        if slot in self.lost:
            self.store(slot, Disk((tid, tid), tuple(Entry(JUNK, tid) for _ in self.places), self.time))
        elif changed := self.changed_directories(slot):
            disk = self._stamp(slot, changed | {ROOT}, tid)
            if self._hangs(slot, Fault.FLUSH, LateWrite(disk, tid)):
                return self.errors[slot]
            self.store(slot, disk)
        if self.fails(slot, Fault.FLUSH_REPLY):
            return self.errors[slot]
        self.flushed.add(slot)
        return 0

    def _stamp(self, slot: int, changed: set[int], tid: int) -> Disk:
        for number in sorted(changed):
            self.set_entry(self.directories[slot][number], Entry(EMPTY, tid))
        for file in self.referenced_files(slot):
            if file.state is State.ATTACHED:
                self.set_entry(file, _flushed(file.entry, tid))
        entries = tuple(None if entry is None else _flushed(entry, tid) for entry in self.tables[slot])
        self._fill_table(slot, entries)
        tids = tuple(self.directories[slot][number].entry.tid for number in DIRECTORIES)
        return Disk(tids, entries, self.time)

    def _fill_table(self, slot: int, entries: tuple[Entry | None, ...]) -> None:
        for place, entry in enumerate(entries):  # with a new list in each call, the proof would have to tell them apart
            self.tables[slot][place] = entry

    def copy(self, source: int, slot: int) -> int:
        """Copy a whole disk."""
        assert source != slot, "a copy needs two nodes"
        self.wait(Fault.DISCONNECT)
        if self._refuses(source, Fault.COPY):
            return self.errors[source]
        if self._refuses(slot, Fault.COPY, needs_its_memory=False):
            return self.errors[slot]
        disk = self.disks[source]
        if self._hangs(slot, Fault.COPY, LateWrite(disk, disk.tid)):
            return self.errors[slot]
        self.store(slot, disk)
        if self.fails(slot, Fault.COPY_REPLY):
            self.faults[slot].add(Fault.COPY)
            self.disconnect(slot)  # the duty of a chain layer, because the node's memory no longer fits its disk
            return self.errors[slot]
        return 0

    def remount(self, slot: int) -> int:
        """Build a node's memory from its disk."""
        self.wait(Fault.DISCONNECT)
        if self._refuses(slot, Fault.REMOUNT, needs_its_memory=False):
            return self.errors[slot]
        if self.disks[slot].tid == BLANK:
            self.found_blank.add(slot)
        for file in self.referenced_files(slot):  # see ``retire``
            file.state, file.chain.error = State.RETIRED, Error.IO
            file.chain.parent = self.directories[slot][RETIRED_DIRECTORY].chain
        for number in DIRECTORIES:
            self.set_entry(self.directories[slot][number], Entry(EMPTY, self.disks[slot].tids[number]))
        self._fill_table(slot, self.disks[slot].entries)
        self.lost.discard(slot)
        self.remounted.add(slot)
        self.unretired.add(slot)
        return 0

    def retire(self, slot: int) -> None:
        """Note the call. The theorem demands it of an unmarked node, so ``remount`` can retire the chains at once."""
        self.unretired.discard(slot)

    def root_tid(self, slot: int) -> int:
        """Return the tid of a node's root."""
        return self.directories[slot][ROOT].entry.tid

    def volume_tid(self, slot: int) -> int:
        """Return the tid of a node's volume header."""
        return self.volume_tids[slot]

    def promise(self, slot: int, tid: int) -> int:
        """Write only the volume header."""
        assert tid > self.volume_tids[slot], "a promise must raise the volume's tid"
        self.wait(Fault.DISCONNECT)
        if self._refuses(slot, Fault.PROMISE) or self._hangs(slot, Fault.PROMISE, LateWrite(self.disks[slot], tid)):
            return self.errors[slot]
        self.volume_tids[slot] = self.promised = tid
        return self.errors[slot] if self.fails(slot, Fault.PROMISE_REPLY) else 0

    def restamp(self, slot: int, tid: int) -> int:
        """Give the root a new tid. Everything below it keeps its own."""
        assert tid > self.disks[slot].tid, "a restamp needs a new tid"
        self.wait(Fault.DISCONNECT)
        if self._refuses(slot, Fault.RESTAMP):
            return self.errors[slot]
        stamped = self.disks[slot]._replace(tids=(tid, *self.disks[slot].tids[1:]))
        if self._hangs(slot, Fault.RESTAMP, LateWrite(stamped, tid)):
            return self.errors[slot]
        self.store(slot, stamped)
        root = self.directories[slot][ROOT]
        self.set_entry(root, root.entry._replace(tid=tid))
        return self.errors[slot] if self.fails(slot, Fault.RESTAMP_REPLY) else 0

    def store(self, slot: int, disk: Disk) -> None:
        """Write a version, and the volume header that leads to it."""
        self.disks[slot] = disk
        self.volume_tids[slot] = max(self.volume_tids[slot], disk.tid)

    # Hung nodes and replaced disks

    def is_fenced(self, slot: int) -> bool:
        """The duty of a chain layer: every call on a node fails while an earlier write may still land."""
        return self.late_writes[slot] is not None

    def is_replaced(self, slot: int) -> bool:
        """Another duty: a node whose memory is of an earlier disk can only be remounted, or copied to."""
        return self.disks[slot].tid == BLANK and self.root_tid(slot) != BLANK

    def _refuses(self, slot: int, fault: Fault, needs_its_memory: bool = True) -> bool:
        if self.fails(slot, fault):
            return True
        if self.fails(slot, Fault.BLANK):
            self.replace_disk(slot)
        if self.is_fenced(slot) or (needs_its_memory and self.is_replaced(slot)):
            self.faults[slot].add(fault)
            return True
        return False

    def _hangs(self, slot: int, fault: Fault, write: LateWrite) -> bool:
        if not self.fails(slot, Fault.HANG):
            return False
        self.faults[slot].add(fault)
        self.late_writes[slot] = write
        self.disconnect(slot)
        return True

    def end_late_write(self, slot: int, is_stored: bool) -> None:
        """Let a write that has timed out land, or fail for good."""
        late = self.late_writes[slot]
        if late is not None and is_stored:
            self.store(slot, late.disk)
            self.volume_tids[slot] = max(self.volume_tids[slot], late.volume_tid)
        self.late_writes[slot] = None

    def blank(self) -> set[int]:
        """Return the nodes whose disk is blank."""
        return {slot for slot in self.slots if self.disks[slot].tid == BLANK}

    def blank_disk(self) -> Disk:
        """Return a disk that is only formatted."""
        return Disk((BLANK, BLANK), tuple(None for _ in self.places))

    def replace_disk(self, slot: int) -> None:
        """Give a node a blank disk. A late write goes to the old one."""
        self.disks[slot], self.volume_tids[slot], self.late_writes[slot] = self.blank_disk(), BLANK, None
        self.disconnect(slot)


def _flushed(entry: Entry, tid: int) -> Entry:
    return Entry(entry.content, tid if entry.is_modified else entry.tid)
