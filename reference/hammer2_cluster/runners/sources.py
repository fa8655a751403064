"""The reads of one load on the asynchronous runner: the first valid reply wins (L295-297, L1281-1282)."""

from collections.abc import Callable, Collection
from dataclasses import replace

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.data import discard_if_invalid, is_still_a_source
from hammer2_cluster.original.locking import tid_of
from hammer2_cluster.original.objects import Iocb
from hammer2_cluster.original.runner import Runner


def read_all(on: Runner, read_one: Callable[[Iocb], None], iocb: Iocb, others: Collection[int]) -> None:
    """Read a control block's member and the others at once. Call back with the first success, or the last failure.

    After a vote, all sources have one version. Before it they may differ, and timing must not choose between those. So
    the sources of another version are then read only once the earlier ones have failed.
    """
    cluster = iocb.cluster
    unread = {slot: deref(cluster.array[slot].chain) for slot in (iocb.lbase, *others)}
    is_voted = cluster.focus is not None or cluster.lost_focus is not None
    versions = {slot: None if is_voted else tid_of(on, chain) for slot, chain in unread.items()}
    awaited: set[int] = set()

    def read_next_version() -> None:
        first = next(iter(unread))
        slots = [slot for slot in unread if versions[slot] == versions[first]]
        awaited.update(slots)
        for slot in slots:
            if slot != iocb.lbase:  # the caller has counted that read
                on.chains.adjreadcounter(unread[slot])
            read_one(replace(iocb, callback=ended, chain=unread.pop(slot), lbase=slot))

    def ended(read: Iocb) -> None:
        if read.lbase not in awaited:
            return
        awaited.remove(read.lbase)
        discard_if_invalid(on, read)
        for slot, chain in list(unread.items()):
            if not is_still_a_source(on, cluster, slot, chain):
                del unread[slot]
        if not read.error or not (awaited or unread):
            awaited.clear()
            iocb.chain, iocb.lbase, iocb.error, iocb.dio = read.chain, read.lbase, read.error, read.dio
            iocb.callback(iocb)
        elif not awaited:
            read_next_version()

    read_next_version()
