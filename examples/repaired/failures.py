"""Disconnect, flush, resync and mount: what one client must add around the operations (L1374-1447).

These functions keep the rule of marks.py: all unmarked nodes hold the same content, which includes every accepted
write. No cluster may be locked during ``flush``, ``resync`` or ``mount``.

Soft masters have a content of their own. A PFS that has them is flushed and mounted twice, once with ``is_soft``.
"""

import icontract
from marks import HARD, SOFT, nodes_with
from structures import Disks, Pfs

from hammer2_spec.vocabulary import Error, PfsType


def masters_of(pfs: Pfs, is_soft: bool) -> set[int]:
    """Return the nodes that take the soft writes, or the other writes."""
    return nodes_with(pfs, PfsType.SOFT_MASTER if is_soft else PfsType.MASTER)


def nodes_of(pfs: Pfs, is_soft: bool) -> set[int]:
    """Return those masters and their slaves. Without a soft master, a soft slave is a copy of the masters."""
    soft = nodes_with(pfs, *SOFT) if PfsType.SOFT_MASTER in pfs.types else set()
    return soft if is_soft else nodes_with(pfs, *HARD, *SOFT) - soft


def count_masters(pfs: Pfs, is_soft: bool) -> int:
    """Return the number of masters. F44: the stored count may be too low, and a master may have no slot."""
    with_a_slot = len(masters_of(pfs, is_soft))
    return with_a_slot if is_soft else max(with_a_slot, pfs.nmasters)


@icontract.snapshot(lambda pfs: set(pfs.behind), name="behind")
@icontract.ensure(lambda pfs, slot, OLD: pfs.behind == OLD.behind | {slot}, "it marks this node, and no other")
def disconnect(pfs: Pfs, slot: int) -> None:
    """Report a node that has gone. It may have lost what it had not flushed (L1403)."""
    pfs.behind.add(slot)


@icontract.snapshot(lambda pfs: set(pfs.behind), name="behind")
@icontract.ensure(lambda pfs, OLD: pfs.behind >= OLD.behind, "it clears no mark")
def flush(disks: Disks, pfs: Pfs, is_soft: bool = False) -> int:
    """Make the accepted writes durable. Return 0 if a quorum has stored them, and otherwise an error."""
    masters = masters_of(pfs, is_soft)
    pfs.tid += 1
    for slot in sorted(masters - pfs.behind):  # a marked node must keep its old tid (L1411-1413)
        error = disks.sync(slot, pfs.tid)
        if error:
            pfs.behind.add(slot)
    quorum = 1 if is_soft else count_masters(pfs, is_soft) // 2 + 1
    if len(masters - pfs.behind) < quorum:
        return Error.INCOMPLETE
    return 0


@icontract.require(lambda pfs, slot: pfs.types[slot] in HARD + SOFT, "the node is a master or a slave, soft or not")
@icontract.snapshot(lambda pfs: set(pfs.behind), name="behind")
@icontract.ensure(lambda pfs, slot, result: result or slot not in pfs.behind, "success leaves the node unmarked")
@icontract.ensure(lambda pfs, slot, OLD: pfs.behind >= OLD.behind - {slot}, "it clears no other mark")
@icontract.ensure(lambda pfs, result, OLD: not result or pfs.behind >= OLD.behind, "a failure clears no mark")
def resync(disks: Disks, pfs: Pfs, slot: int) -> int:
    """Make a node a copy of an unmarked master, and clear its mark. Return an error or 0.

    An unmarked node needs this too if it has a bad block, or has lost a vote on tids (L1388-1393).
    """
    is_soft = slot in nodes_of(pfs, is_soft=True)
    flush(disks, pfs, is_soft)  # the copy reads a disk; go on without a quorum, which may need this very node
    sources = masters_of(pfs, is_soft) - pfs.behind
    if sources == {slot}:
        return 0  # no other node has a better copy
    for source in sorted(sources - {slot}):
        error = disks.copy(source, slot)
        if error:
            continue  # the source may have a bad block, and a failed read marks nobody
        pfs.behind.add(slot)  # its memory no longer fits its disk
        error = disks.remount(slot)
        if not error:
            pfs.behind.remove(slot)
        return error
    return Error.INCOMPLETE


@icontract.ensure(
    lambda pfs, is_soft, result: not result or nodes_of(pfs, is_soft) <= pfs.behind, "a failure leaves all marked"
)
@icontract.ensure(
    lambda disks, pfs, is_soft: all(disks.root_tid(slot) <= pfs.tid for slot in nodes_of(pfs, is_soft) - pfs.behind),
    "the next flush gets a new tid",
)
def mount(disks: Disks, pfs: Pfs, is_soft: bool = False) -> int:
    """Start from the disks, and mark all nodes but the newest masters. Return an error or 0.

    Unflushed writes are lost. The marks need not be stored, because no marked node was flushed.
    """
    pfs.behind |= nodes_of(pfs, is_soft)
    tids = {}
    for slot in sorted(masters_of(pfs, is_soft)):
        error = disks.remount(slot)
        if not error:
            tids[slot] = disks.root_tid(slot)
    if len(tids) < count_masters(pfs, is_soft):
        return Error.INCOMPLETE  # P07: the missing master may hold a tid that the next flush would use again
    newest = max(tids.values(), default=0)
    pfs.tid = max(pfs.tid, newest)
    for slot, tid in tids.items():
        if tid == newest:
            pfs.behind.remove(slot)
    return 0
