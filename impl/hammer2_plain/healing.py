"""The step of the synchronization thread (L1421-1446). It changes nothing but by the functions of failures.py."""

import icontract

from hammer2_plain import recovery_contracts as contracts
from hammer2_plain.failures import can_mount, filled, has_quorum, masters_of, mount, nodes_of, read_roots, resync, store
from hammer2_plain.structures import EPOCH, Disks, Pfs
from hammer2_spec.vocabulary import MAXCLUSTER, Error


@icontract.require(contracts.the_marked_slots_have_nodes)
@icontract.ensure(contracts.it_succeeds_exactly_if_no_node_is_left_marked)
def heal(disks: Disks, pfs: Pfs, is_soft: bool = False) -> int:
    """Restore a quorum, and unmark the nodes that work. Return 0 if none is left marked, and otherwise an error.

    Call it every few seconds, while no cluster is locked. It gives up on the unmarked masters, and so on the unflushed
    writes, only if a majority of the others has answered and still could not be copied to.
    """
    if not is_soft:
        renew_epoch(disks, pfs)
    voters: set[int] = set()
    if not has_quorum(pfs, is_soft):  # ask first, so that a node which returns after its failed copy costs no write
        voters = set(filled(read_roots(disks, masters_of(pfs, is_soft) & pfs.behind)))
    refill(disks, pfs, is_soft)

    for _ in range((len(pfs.types) + 1) // 2):  # one round for each node of a minority, and one more
        if has_quorum(pfs, is_soft) or not voters or not can_mount(pfs, is_soft, len(voters)):
            break
        mount(disks, pfs, is_soft, absent=masters_of(pfs, is_soft) - voters)
        voters.remove(newest_of(disks, voters))  # the mount relies on this one, so it is broken if no quorum follows
        refill(disks, pfs, is_soft)
    return Error.INCOMPLETE if nodes_of(pfs, is_soft) & pfs.behind else 0


def renew_epoch(disks: Disks, pfs: Pfs) -> None:
    """Mount if there is no epoch yet, or no tid is left. In its second half, do so as soon as that loses nothing."""
    if pfs.tid == 0 or pfs.tid % EPOCH >= EPOCH - 1:
        mount(disks, pfs)
    elif pfs.tid % EPOCH >= EPOCH // 2:
        error = store(disks, pfs, is_soft=False)
        if not error or pfs.tid % EPOCH >= EPOCH - 1 - MAXCLUSTER:  # each resync takes a tid, even one that fails
            mount(disks, pfs)


def refill(disks: Disks, pfs: Pfs, is_soft: bool) -> None:
    """Try to resync each marked node."""
    for slot in sorted(nodes_of(pfs, is_soft)):
        if slot in pfs.behind and masters_of(pfs, is_soft) - pfs.behind:
            resync(disks, pfs, slot)


def newest_of(disks: Disks, slots: set[int]) -> int:
    """Return a node with the highest root."""
    newest = min(slots)
    for slot in sorted(slots):
        if disks.root_tid(slot) > disks.root_tid(newest):
            newest = slot
    return newest
