"""What can go wrong on a node, and the record of it."""

from enum import StrEnum


class Fault(StrEnum):
    """The things that can go wrong on a node."""

    DISCONNECT = "disconnects"  # and loses what it has not flushed
    LOAD = "load fails"
    CHECK = "load gets junk"  # and an error
    MODIFY = "modify fails"  # and leaves its new block unfilled
    EVICT = "loses loaded data"  # between modify and modsync
    FLUSH = "flush fails"
    FLUSH_REPLY = "flush is unconfirmed"  # it is stored, but reports an error
    COPY = "copy fails"  # from this node or to it
    REMOUNT = "remount fails"
    PROMISE = "promise fails"
    PROMISE_REPLY = "promise is unconfirmed"
    RESTAMP = "restamp fails"
    RESTAMP_REPLY = "restamp is unconfirmed"

    COPY_REPLY = "copy is unconfirmed"  # the record has COPY for it too
    HANG = "hangs"  # in a write to its disk, which may land at any later time; the record has that call's failure too

    BLANK = "gets a blank disk"  # at the start of any call of ``Disks`` that waits for it
    OTHER_GROUP = "is beside the other group"  # no error, and only for node 0: see other_group.py
    NO_ROOM = "is full"  # and says so before the write

    DISCONNECT_IN_DIRECTORY = "disconnects in a directory call"  # the record has DISCONNECT for it
    LIST = "directory cannot be read"  # at its lock
    SEARCH = "search fails"
    TABLE = "table cannot be written"  # and is damaged
    TABLE_REPLY = "table fails after its change"
    FILL = "new entry cannot be written"  # it is in the table, but its block is unfilled
    FULL = "has no room"  # for an insertion, although it has said otherwise
    UNDO = "has no room for an undo"
    SPLIT = "needs an indirect block"  # no error, but the directory gets a new tid


FAULTS = tuple(Fault)
OF_ONE_FILE = FAULTS[: FAULTS.index(Fault.COPY_REPLY)]
"""The first group. With only these, the search of one file reaches a fixed point."""


class Faults:
    """Decides the faults, and records those of the present step. The port never sees the record."""

    def __init__(self, count: int) -> None:
        self.slots = range(count)
        self.faults: list[set[Fault]] = [set() for _ in self.slots]

    def happens(self, _fault: Fault, _slot: int) -> bool:
        """Decide whether a node has a fault now. The proof takes both answers, and a test overrides this."""
        return False

    def fails(self, slot: int, fault: Fault) -> bool:
        """Return whether a node has this fault now, and record it."""
        assert slot in self.slots, "a call must name a node"
        if self.happens(fault, slot):
            self.faults[slot].add(fault)
            return True
        return False

    def having(self, *faults: Fault) -> set[int]:
        """Return the nodes that have had one of these faults in this step."""
        return {slot for slot in self.slots if not self.faults[slot].isdisjoint(faults)}
