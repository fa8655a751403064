"""Mounting: which generation of a volume counts, what makes that choice final, and when the node may vote.

A volume has four header slots. A flush writes the next generation to its *first* slot, which prepares it, and then to
its *second* slot, which confirms it. The other two slots keep the generation before. The store calls these functions,
and `hammer2-cluster verify survival` proves that they never give up a generation with which a node has voted.
"""

from typing import NamedTuple

Slots = tuple[int, ...]
"""For each of the four slots, the generation of its header, or one of the following."""
INVALID = -1
"""The slot is torn, damaged or erased. It stays so until it is written."""
UNREADABLE = -2
"""Reading the slot has failed. It may hold anything, and show that to the next mount."""

NONE = -1
"""No generation."""


class Wishes(NamedTuple):
    """What a mount knows about the newest generation, apart from the slots."""

    adopt: bool = False
    """Another node has confirmed its tid or a later one."""
    undo: bool = False
    """The mounting client has written it after evicting the node, so the node has not voted with it."""


def first_slot(generation: int) -> int:
    """Return the slot whose header prepares a generation."""
    return 2 * (generation % 2)


def second_slot(generation: int) -> int:
    """Return the slot whose header confirms a generation."""
    return first_slot(generation) + 1


def previous(slots: Slots) -> int:
    """Return the highest generation below the newest one, or NONE."""
    newest = max(slots)
    return max((held for held in slots if held >= 0 and held < newest), default=NONE)


def is_confirmed(slots: Slots) -> bool:
    """Return whether the newest generation may have been confirmed. A bad second slot may have held it."""
    second = slots[second_slot(max(slots))]
    return second < 0 or second == max(slots)


def is_in_doubt(slots: Slots) -> bool:
    """Return whether both slots of a generation are bad. No crash does that, and the disk counts as lost."""
    return (slots[0] < 0 and slots[1] < 0) or (slots[2] < 0 and slots[3] < 0)


def current(slots: Slots, wishes: Wishes) -> int:
    """Return the generation that a mount chooses."""
    keeps_newest = (is_confirmed(slots) or wishes.adopt) and not wishes.undo
    return max(slots) if keeps_newest or previous(slots) == NONE else previous(slots)


def settling_order(slots: Slots) -> tuple[int, ...]:
    """Return the slots in the order in which a mount settles them, with a sync after each write.

    The newest generation's second slot leads, because it decides what the next mount chooses.
    """
    newest = max(slots)
    return second_slot(newest), second_slot(newest + 1), first_slot(newest + 1), first_slot(newest)


def must_write(slots: Slots, chosen: int, slot: int) -> bool:
    """Return whether a mount must write a slot to settle its choice. Until then the node takes no other write.

    A bad slot is written too: an unreadable header could return, and a bad second slot would confirm the next flush.
    """
    held = slots[slot]
    return held < 0 or held > chosen or (slot == second_slot(chosen) and held != chosen)


def settled_content(chosen: int, slot: int) -> int:
    """Return what a mount writes to a slot: the chosen header, or zeros where it would prepare the next one."""
    return INVALID if slot == first_slot(chosen + 1) else chosen


def unsettled_vote(slots: Slots, chosen: int) -> int:
    """Return the generation with which a node may answer reads although its choice is not settled, or NONE.

    Every later mount must keep that generation, whichever other nodes it finds. The node may not promise an epoch.
    """
    if is_in_doubt(slots) or slots[second_slot(max(slots))] == UNREADABLE:
        return NONE
    return min(chosen, current(slots, Wishes()))
