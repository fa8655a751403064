"""Load data from the first member that delivers it: load_async for concurrent members (L295-297, L1278-1342)."""

from collections.abc import Callable, Collection

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.data import is_resolved, members_to_load
from hammer2_cluster.original.objects import Cluster, Iocb
from hammer2_cluster.original.runner import Runner
from hammer2_spec.vocabulary import Error, Resolve


async def load_first(on: Runner, cluster: Cluster, callback: Callable[[Iocb], None], ptr: object = None) -> None:
    """Call back once with the first valid data, or without a chain if there is none.

    Data that is in memory is delivered without I/O. Otherwise all trusted members read, and later results are ignored.
    The caller must hold the cluster's lock.
    """
    slots = members_to_load(on, cluster)
    ready = [slot for slot in slots if is_resolved(on, deref(cluster.array[slot].chain))]
    if ready:
        callback(_block(cluster, callback, ptr, ready[0]))
        return
    delivered: list[int] = []

    async def read(slot: int) -> int:
        chain = deref(cluster.array[slot].chain)
        on.chains.adjreadcounter(chain)
        # A recursive lock keeps the data while the cluster is locked. It is shared, because the cluster's may be.
        await on.chains.lock(chain, Resolve.ALWAYS | Resolve.SHARED)
        on.chains.unlock(chain)
        return chain.error

    def is_delivered(_answered: Collection[int]) -> bool:
        return bool(delivered)

    async for slot, error in on.ask(cluster, read, slots=sorted(slots), until=is_delivered):
        if not error and not delivered:
            delivered.append(slot)
            callback(_block(cluster, callback, ptr, slot))
    if not delivered:
        failure = Iocb(callback, cluster, None, ptr, 0, error=cluster.error or Error.IO)
        cluster.iocb = failure
        callback(failure)


def _block(cluster: Cluster, callback: Callable[[Iocb], None], ptr: object, slot: int) -> Iocb:
    """Return the I/O control block of a loaded member. An unwritten block reads as zeros (L1331-1342)."""
    chain = deref(cluster.array[slot].chain)
    iocb = Iocb(callback, cluster, chain, ptr, slot, dio=bytes(chain.bytes) if chain.data is None else None)
    cluster.iocb = iocb
    return iocb
