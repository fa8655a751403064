"""The proof of ``hammer2_models.replication.mounting_model``: its inductive invariants, written in the dialect.

Let v be the generation of the last vote. Its two slots keep it until they go bad, and the other two hold v - 1 or
v + 1. So a mount that is not in doubt sees v, or sees v + 1 and no older generation to fall back to.

A disk ``d`` has four header slots. A flush writes a generation to its *first* slot, and confirms it in its *second*. A
negative slot is bad, and a mount is *in doubt* if both slots of a generation are. A mount *settles* its choice by
rewriting slots. The theorem says that no mount offers a generation below one with which the node has voted.
"""

from itertools import product
from typing import Final

from hammer2_models.replication.mounting import (
    INVALID,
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
)
from hammer2_models.replication.mounting_model import ACTIONS, THEOREM, Disk, Phase
from hammer2_proofs.replication.survival.machine import Machine


def _surround(slots: Slots, v: int) -> bool:
    """Return whether the valid headers fit a vote for v. Settling v + 1 may have put it in v's second slot."""
    first = slots[first_slot(v)]
    second = slots[second_slot(v)]
    next_first = slots[first_slot(v + 1)]
    next_second = slots[second_slot(v + 1)]
    return (
        (first < 0 or first == v)
        and (second < 0 or second == v or (second == v + 1 and v - 1 not in (next_first, next_second)))
        and (next_first < 0 or next_first == v + 1 or (next_first == v - 1 and next_second != v + 1))
        and (next_second < 0 or next_second in (v - 1, v, v + 1))
    )


def headers_surround_the_last_vote(d: Disk) -> bool:
    """The slots hold the generation of the last vote, and its neighbours."""
    return d.voted >= 1 and min(d.slots) >= INVALID and _surround(d.slots, d.voted)


def a_mount_has_seen_such_headers(d: Disk) -> bool:
    """A mount chooses by the rule, and undoes only a generation without a vote."""
    if d.phase != Phase.SETTLING:
        return d.phase in (Phase.UNMOUNTED, Phase.SETTLED, Phase.PREPARED)
    is_by_the_rule = d.chosen in (current(d.seen, Wishes(adopt=True)), current(d.seen, Wishes(undo=True)))
    is_possible = min(d.seen) >= UNREADABLE and _surround(d.seen, d.voted) and d.done in (0, 1, 2, 3)
    return is_possible and is_by_the_rule and (is_in_doubt(d.seen) or d.chosen >= d.voted)


def _is_as_left(d: Disk, slot: int, is_done: bool) -> bool:
    if is_done and must_write(d.seen, d.chosen, slot):
        return d.slots[slot] in (INVALID, settled_content(d.chosen, slot))
    return d.seen[slot] == UNREADABLE or d.slots[slot] in (INVALID, d.seen[slot])


def slots_are_as_the_mount_left_them(d: Disk) -> bool:
    """While a mount settles, a valid slot holds what the mount has read or written there."""
    if d.phase != Phase.SETTLING:
        return True
    return all(_is_as_left(d, slot, k < d.done) for k, slot in enumerate(settling_order(d.seen)))


def a_confirmation_has_replaced_the_older_headers(d: Disk) -> bool:
    """A mount that has seen v + 1 in a second slot has not missed v - 1 in an unreadable one."""
    v = d.voted
    is_seen = v + 1 in (d.seen[second_slot(v)], d.seen[second_slot(v + 1)])
    return d.phase != Phase.SETTLING or not is_seen or v - 1 not in d.slots


def a_mounted_generation_is_ready_for_a_vote(d: Disk) -> bool:
    """Once a generation is settled, the headers fit a vote for it, and only a flush adds a later one."""
    if d.phase == Phase.PREPARED:
        is_prepared = d.slots[first_slot(d.chosen + 1)] in (INVALID, d.chosen + 1)
        return d.chosen == d.voted and is_prepared and d.slots[second_slot(d.chosen)] <= d.chosen
    if d.phase == Phase.SETTLED:
        return d.chosen in (d.voted, d.voted + 1) and _surround(d.slots, d.chosen) and max(d.slots) <= d.chosen
    return True


def shown_slots(slots: Slots) -> str:
    """Format the header slots."""
    return f"[{' '.join({INVALID: 'invalid', UNREADABLE: 'unreadable'}.get(held, str(held)) for held in slots)}]"


def shown(d: Disk) -> str:
    """Format a disk."""
    text = f"slots {shown_slots(d.slots)}, last vote {d.voted}"
    if d.phase == Phase.SETTLING:
        return f"{text}, settling {d.chosen} after reading {shown_slots(d.seen)}"
    return text if d.phase == Phase.UNMOUNTED else f"{text}, mounted at {d.chosen}"


BOTH: Final = (False, True)
MACHINE: Final = Machine(
    "mounting",
    [Disk()],
    ACTIONS,
    {"unreadable": [*product(BOTH, repeat=4)], "adopt": BOTH, "undo": BOTH, "torn": BOTH, "slot": range(4)},
    (
        headers_surround_the_last_vote,
        a_mount_has_seen_such_headers,
        slots_are_as_the_mount_left_them,
        a_confirmation_has_replaced_the_older_headers,
        a_mounted_generation_is_ready_for_a_vote,
    ),
    THEOREM,
    shown,
)
