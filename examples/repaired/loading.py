"""Load an element's data without waiting for it. The cluster need not be locked."""

from collections.abc import Callable

from structures import Below, Cluster, Iocb
from vote import DECIDING_ALONE, tid_of, trusted, usable

from hammer2_spec.vocabulary import CLUSTER_RDOK, ChainFlag, Error


def sources(cluster: Cluster) -> list[int]:
    """F30: return only the members whose data is valid."""
    if cluster.focus is not None and cluster.role(cluster.focus) in DECIDING_ALONE:
        valid = []
        for slot in usable(cluster, CLUSTER_RDOK):
            has_its_version = tid_of(cluster.member(slot)) == tid_of(cluster.member(cluster.focus))
            if cluster.role(slot) in DECIDING_ALONE and has_its_version:
                valid.append(slot)
    else:
        valid = trusted(cluster)
    # A write changes the tid only at the next flush. Until then, a slave has the right tid and the old data.
    written = []
    for slot in valid:
        if cluster.member(slot).flags & ChainFlag.MODIFIED:
            written.append(slot)
    return written or valid


def load_async(below: Below, cluster: Cluster, callback: Callable[[Iocb], None], ptr: object) -> Iocb:
    """Pass the data or an error to the callback, exactly once. Return the control block, which C has in the cluster."""
    iocb = Iocb(cluster, callback, ptr)
    in_memory, on_disk = [], []
    for slot in sources(cluster):
        chain = cluster.member(slot)
        if chain.data is not None or chain.flags & ChainFlag.INITIAL:
            in_memory.append(slot)
        else:
            on_disk.append(slot)
    untried = in_memory + on_disk
    if not untried:
        iocb.error = cluster.error or Error.INCOMPLETE
        callback(iocb)
        return iocb

    def end_attempt(iocb: Iocb) -> None:
        if iocb.error and untried:
            load_member(below, iocb, untried.pop(0))  # F30: after a failed read, try the next member
            return
        if iocb.error:
            iocb.chain = None
        callback(iocb)

    iocb.callback = end_attempt
    load_member(below, iocb, untried.pop(0))
    return iocb


def load_member(below: Below, iocb: Iocb, slot: int) -> None:
    """Deliver a member's data at once if it is in memory, and otherwise start a read."""
    chain = iocb.cluster.member(slot)
    iocb.chain = chain
    iocb.lbase = slot
    iocb.error = 0
    iocb.dio = None
    if chain.data is not None:
        iocb.callback(iocb)
    elif chain.flags & ChainFlag.INITIAL:
        iocb.dio = bytes(chain.bytes)  # F36: a block that was never written has zeros, and not the disk's old content
        iocb.callback(iocb)
    else:
        below.adjreadcounter(chain)
        below.io_getblk(chain, iocb)
