"""One disk under the rules of ``mounting``, with any sequence of clients, crashes and bad headers.

An action returns the next state, or None if it is not enabled. Any enabled action may happen next, with any arguments.
The other nodes enter only through ``adopt``, so the theorem holds whichever of them are present.

``d`` is the state of the disk and its client. With ``torn``, the client crashes in the middle of writing a header.
"""

from enum import IntEnum
from typing import NamedTuple

from hammer2_models.replication.mounting import (
    INVALID,
    NONE,
    UNREADABLE,
    Slots,
    Wishes,
    current,
    first_slot,
    is_in_doubt,
    must_write,
    second_slot,
    settled_content,
    settling_order,
    unsettled_vote,
)
from hammer2_models.transition_system import replaced


class Phase(IntEnum):
    """How far the disk's client has got."""

    UNMOUNTED, SETTLING, SETTLED, PREPARED = range(4)


class Disk(NamedTuple):
    """A disk and its client. Initially it is freshly formatted."""

    slots: Slots = (0, 0, 1, 1)  # durable
    voted: int = 1  # ghost: its latest vote, for an acknowledgement, a read or a promise
    phase: Phase = Phase.UNMOUNTED
    chosen: int = 0  # the generation that is mounted
    seen: Slots = (0, 0, 0, 0)  # while settling: the slots as the mount has read them
    done: int = 0  # while settling: how many slots it has dealt with


def _written(d: Disk, slot: int, content: int, torn: bool) -> Disk:
    """Write a header slot. A torn write leaves the slot invalid and the disk unmounted."""
    if torn:
        return Disk(replaced(d.slots, slot, INVALID), d.voted)
    return d._replace(slots=replaced(d.slots, slot, content))


def mount(d: Disk, unreadable: tuple[bool, ...], adopt: bool, undo: bool) -> Disk | None:
    """A client reads the slots, and chooses a generation."""
    if d.phase != Phase.UNMOUNTED:
        return None
    seen = tuple(UNREADABLE if unreadable[slot] else held for slot, held in enumerate(d.slots))
    if max(seen) < 0 or (undo and max(seen) <= d.voted):
        return None
    return Disk(d.slots, d.voted, Phase.SETTLING, current(seen, Wishes(adopt, undo)), seen)


def settle(d: Disk, torn: bool) -> Disk | None:
    """The client deals with the next slot."""
    if d.phase != Phase.SETTLING or is_in_doubt(d.seen):
        return None
    slot = settling_order(d.seen)[d.done]
    after = (
        d._replace(done=d.done + 1) if d.done + 1 < len(d.slots) else Disk(d.slots, d.voted, Phase.SETTLED, d.chosen)
    )
    if not must_write(d.seen, d.chosen, slot):
        return after
    return _written(after, slot, settled_content(d.chosen, slot), torn)


def offered(d: Disk) -> int:
    """Return the generation with which the node would vote now, or NONE."""
    if d.phase == Phase.SETTLING:
        return unsettled_vote(d.seen, d.chosen)
    return NONE if d.phase == Phase.UNMOUNTED else d.chosen


def vote(d: Disk) -> Disk | None:
    """The node votes. If it is not settled, its client has found it unwritable, and writes no more."""
    if offered(d) == NONE:
        return None
    return Disk(d.slots, offered(d)) if d.phase == Phase.SETTLING else d._replace(voted=d.chosen)


def prepare(d: Disk, torn: bool) -> Disk | None:
    """A flush writes the first header of the next generation. The node has voted with the present one."""
    if d.phase != Phase.SETTLED or d.voted != d.chosen:
        return None
    return _written(d._replace(phase=Phase.PREPARED), first_slot(d.chosen + 1), d.chosen + 1, torn)


def confirm(d: Disk, torn: bool) -> Disk | None:
    """The flush writes the second header."""
    if d.phase != Phase.PREPARED:
        return None
    return _written(d._replace(phase=Phase.SETTLED, chosen=d.chosen + 1), second_slot(d.chosen + 1), d.chosen + 1, torn)


def stop(d: Disk) -> Disk | None:
    """The client ends or crashes, or a write fails without an effect."""
    return Disk(d.slots, d.voted)


def decay(d: Disk, slot: int) -> Disk | None:
    """A header goes bad by itself."""
    return d._replace(slots=replaced(d.slots, slot, INVALID))


ACTIONS = (mount, settle, vote, prepare, confirm, stop, decay)

# ---------------------------------------------------------------- the theorem: the atomic flush of the survival theorem


def votes_never_go_back(d: Disk) -> bool:
    """No mount offers a generation below one with which the node has voted (C97)."""
    return offered(d) == NONE or offered(d) >= d.voted


def settled_disks_hide_no_generation(d: Disk) -> bool:
    """A settled disk has no later header that could appear after a promise (C97)."""
    return d.phase != Phase.SETTLED or max(d.slots) <= d.chosen


THEOREM = (votes_never_go_back, settled_disks_hide_no_generation)
