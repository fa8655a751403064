"""Wait for the callback of load_async."""

from collections.abc import Callable

from hammer2_cluster.original.data import load_async
from hammer2_cluster.original.objects import Cluster, Iocb
from hammer2_cluster.original.runner import Runner, wait_for


async def load_first(on: Runner, cluster: Cluster, callback: Callable[[Iocb], None], ptr: object = None) -> None:
    """Call ``load_async``, and return after its callback or at the client's deadline."""
    delivered: list[Iocb] = []

    def deliver(iocb: Iocb) -> None:
        delivered.append(iocb)
        callback(iocb)

    async def follow_the_read(_slot: int) -> None:
        """Do nothing: a node answers in order, so this answer comes after that of its read."""

    load_async(on, cluster, deliver, ptr)
    if not delivered:
        await wait_for(on.ask(cluster, follow_the_read, until=lambda _: bool(delivered)))
