"""Wait until the queues of a majority of the masters have really synced what the control state counts as durable."""

from collections.abc import Callable
from concurrent.futures import Future
from typing import Final

from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.replication.failure.failures import Failures
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.runners.inline import MEDIA
from hammer2_cluster.storage.device.queued import queue_of
from hammer2_models.replication.protocol.state import State, majority


class Barrier:
    """One wait for a majority. A node without a queue is durable as soon as the control state says so.

    The control state counts a flush as soon as it is queued. Without this wait, a write could be acknowledged while it
    is only in the client's memory.
    """

    def __init__(self, control: Control, failures: Failures, counts: Callable[[State, int], bool]) -> None:
        """Wait for masters for which ``counts`` holds, each up to its last sync at the time it first holds."""
        self._control: Final = control
        self._failures: Final = failures
        self._counts: Final = counts
        self._queues: Final = [queue_of(device) for device in failures.devices[: control.setup.masters]]
        self._syncs: Final[dict[int, Future[None]]] = {}

    def _votes(self) -> tuple[int, int]:
        """Return how many masters are durable, and how many are still syncing."""
        durable = pending = 0
        for node, queue in enumerate(self._queues):
            if not self._counts(self._control.state, node):
                self._syncs.pop(node, None)
            elif queue is None:
                durable += 1
            else:
                if (sync := self._syncs.get(node)) is None:
                    sync = self._syncs[node] = queue.watch_last_sync()
                if not sync.done():
                    pending += 1
                elif sync.exception() is None and self._counts(self._control.state, node):  # it may have been remounted
                    durable += 1
        return durable, pending

    async def reached(self, on: FrontEnd, root: Cluster, ticks: int) -> bool:
        """Return whether a majority became durable within so many ticks. Raises Cancelled."""
        if not any(self._queues):
            return True
        needed = majority(self._control.setup)
        masters = self._control.setup.masters

        def is_decided() -> bool:
            durable, pending = self._votes()
            return durable >= needed or durable + pending + sum(node < masters for node in root.late()) < needed

        if not is_decided():
            with on.at_most(ticks):
                await on.wait(is_decided, MEDIA)
        durable, _ = self._votes()
        is_reached = durable >= needed
        self._failures.evict_failed_queues()
        return is_reached
