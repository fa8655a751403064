"""What the calls of the recovery require and ensure. contracts.py explains the form.

No cluster may be locked during any of these calls but ``disconnect``. The PFS does not show that, so no sentence can.
"""

from typing import NamedTuple

from hammer2_plain.contracts import Old
from hammer2_plain.structures import EPOCH, ERROR_WRITES_LOST, Disks, Pfs, nodes_with
from hammer2_plain.theorems import MASTER, SLAVE, SOFT_MASTER, SOFT_SLAVE, is_majority


class Noted(NamedTuple):
    """What a PFS has noted of its nodes."""

    behind: set[int]
    tid: int
    unflushed: set[int]
    dropped: set[int]


def the_pfs(pfs: Pfs) -> Noted:
    """Keep ``OLD.pfs``."""
    return Noted(set(pfs.behind), pfs.tid, set(pfs.unflushed), set(pfs.dropped))


# Definitions


def group_of(pfs: Pfs, is_soft: bool) -> set[int]:
    """Return the nodes that a call is about. Without a soft master, a soft slave belongs to the masters."""
    if SOFT_MASTER not in pfs.types:
        return set() if is_soft else nodes_with(pfs, (MASTER, SLAVE, SOFT_SLAVE))
    return nodes_with(pfs, (SOFT_MASTER, SOFT_SLAVE) if is_soft else (MASTER, SLAVE))


def writers_of(pfs: Pfs, is_soft: bool) -> set[int]:
    """Return the unmarked masters, or the unmarked soft masters."""
    return nodes_with(pfs, (SOFT_MASTER if is_soft else MASTER,)) - pfs.behind


def a_quorum_is_unmarked(pfs: Pfs, is_soft: bool) -> bool:
    """Return whether that is a majority of the masters, or one soft master."""
    return bool(writers_of(pfs, is_soft)) if is_soft else is_majority(pfs, writers_of(pfs, is_soft))


# The preconditions


def the_epoch_has_a_tid_left(pfs: Pfs, is_soft: bool) -> bool:
    """``heal`` begins the next epoch in time. Soft masters need none."""
    return is_soft or not writers_of(pfs, is_soft) or (pfs.tid + 1) % EPOCH != 0


def the_slot_has_a_node(pfs: Pfs, slot: int) -> bool:
    """Its role does not matter."""
    return 0 <= slot < len(pfs.types)


def the_node_is_a_master_or_a_slave(pfs: Pfs, slot: int) -> bool:
    """It may be soft. A super-root has no other copy."""
    return slot in nodes_with(pfs, (MASTER, SLAVE, SOFT_MASTER, SOFT_SLAVE))


def the_absent_slots_have_nodes(pfs: Pfs, absent: set[int] | frozenset[int]) -> bool:
    """A master without a slot is always absent, and is not named."""
    return all(the_slot_has_a_node(pfs, slot) for slot in absent)


def the_marked_slots_have_nodes(pfs: Pfs) -> bool:
    """Any of them may be marked, even all."""
    return all(the_slot_has_a_node(pfs, slot) for slot in pfs.behind)


# Disconnect and flush


def it_marks_this_node_and_changes_nothing_else(pfs: Pfs, slot: int, OLD: Old) -> bool:
    """The node's clusters stay as they are, and heed the mark at their next vote."""
    return bool(the_pfs(pfs) == OLD.pfs._replace(behind=OLD.pfs.behind | {slot}))


def it_clears_no_mark(pfs: Pfs, OLD: Old) -> bool:
    """Only a resync and a mount do that."""
    return bool(pfs.behind >= OLD.pfs.behind)


def it_succeeds_exactly_if_a_quorum_stays_unmarked(pfs: Pfs, is_soft: bool, result: int) -> bool:
    """A node whose flush fails is marked. A report of lost writes says nothing about the quorum."""
    return result == ERROR_WRITES_LOST or (result == 0) == a_quorum_is_unmarked(pfs, is_soft)


def writes_stay_unflushed_until_a_quorum_has_them(pfs: Pfs, is_soft: bool, OLD: Old) -> bool:
    """So a later mount knows whether it drops any. The other group is left alone."""
    stored = group_of(pfs, is_soft) if a_quorum_is_unmarked(pfs, is_soft) else set()
    return bool(pfs.unflushed == OLD.pfs.unflushed - stored)


def dropped_writes_are_reported_once(pfs: Pfs, is_soft: bool, result: int, OLD: Old) -> bool:
    """The result is ERROR_WRITES_LOST if and only if a mount has come between a write and its flush."""
    own = OLD.pfs.dropped & group_of(pfs, is_soft)
    return (result == ERROR_WRITES_LOST) == bool(own) and pfs.dropped == OLD.pfs.dropped - own


def dropped_writes_are_left_to_flush(pfs: Pfs, OLD: Old) -> bool:
    """Only the caller of ``flush`` can tell those who have written."""
    return bool(pfs.dropped == OLD.pfs.dropped)


# Resync and mount


def success_needs_another_unmarked_master_and_unmarks_the_node(pfs: Pfs, slot: int, result: int, OLD: Old) -> bool:
    """That master is of the node's own group. No quorum is needed."""
    role = SOFT_MASTER if slot in group_of(pfs, is_soft=True) else MASTER
    return result != 0 or (slot not in pfs.behind and bool(nodes_with(pfs, (role,)) - OLD.pfs.behind - {slot}))


def only_success_clears_a_mark_and_only_this_one(pfs: Pfs, slot: int, result: int, OLD: Old) -> bool:
    """After an error, the node may be marked although it was not before."""
    return bool(pfs.behind >= (OLD.pfs.behind if result else OLD.pfs.behind - {slot}))


def only_nodes_that_were_asked_answer(slots: set[int], result: dict[int, int]) -> bool:
    """A node whose remount fails has no entry."""
    return all(slot in slots for slot in result)


def only_success_unmarks_and_only_masters_that_are_present(
    pfs: Pfs, is_soft: bool, absent: set[int] | frozenset[int], result: int
) -> bool:
    """After an error, the whole group is marked. Slaves and absent nodes are marked in any case."""
    unmarked = group_of(pfs, is_soft) - pfs.behind
    return not unmarked if result else unmarked <= writers_of(pfs, is_soft) - absent


def success_begins_a_new_epoch(disks: Disks, pfs: Pfs, is_soft: bool, result: int, OLD: Old) -> bool:
    """Each unmarked master has its first tid, so the next flush gets a new one. Soft masters need no epoch."""
    if is_soft or result:
        return bool(pfs.tid == OLD.pfs.tid)
    is_restamped = all(disks.root_tid(slot) == pfs.tid for slot in writers_of(pfs, is_soft))
    return is_restamped and pfs.tid > OLD.pfs.tid and pfs.tid % EPOCH == 0


def unflushed_writes_are_noted_as_dropped(pfs: Pfs, is_soft: bool, OLD: Old) -> bool:
    """That holds after an error too. The next flush reports them."""
    own = OLD.pfs.unflushed & group_of(pfs, is_soft)
    return bool(pfs.dropped == OLD.pfs.dropped | own and pfs.unflushed == OLD.pfs.unflushed - own)


def it_succeeds_exactly_if_no_node_is_left_marked(pfs: Pfs, is_soft: bool, result: int) -> bool:
    """Only the nodes of this group count."""
    return (result == 0) == pfs.behind.isdisjoint(group_of(pfs, is_soft))
