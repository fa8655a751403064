"""The rule that runs the queues and node locks without the tree, which is many times cheaper than a put.

The clients share a counter in a block that the disk format leaves unused. In its turn, a client reads the counter from
the nodes, and writes the next value through the masters' I/O queues. The value is acknowledged once a majority has
synced it. ``checks.queues`` detects stale reads and writes out of order.
"""

from concurrent.futures import Future
from contextlib import ExitStack, closing, suppress
from functools import partial

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.errors import ClusterError
from hammer2_cluster.storage.device.device import Device, DeviceError
from hammer2_cluster.storage.device.frozen_queue import FrozenDevice
from hammer2_cluster.storage.device.queued import QueuedDevice, wait_for_queues
from hammer2_cluster.storage.tree.layout import UNIT_BYTES
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_proofs.common.promises import require
from hammer2_proofs.store.stateful.checks.queues import SPARE_OFFSET, Entry
from hammer2_proofs.store.stateful.rules.run import Run
from hammer2_proofs.store.stateful.simulator.deployment import in_turn
from hammer2_proofs.store.stateful.simulator.world import Call


def _entry_on(device: Device) -> Entry | None:
    with suppress(DeviceError):
        return Entry.unpack(at_once(device.read(SPARE_OFFSET, UNIT_BYTES)))
    return None


def _write(queue: QueuedDevice, entries: list[Entry], before: Entry, *, freezes: bool) -> Future[None]:
    """Queue writes and a sync, and return the latter. Raises DeviceError."""
    with ExitStack() as stack:
        view = stack.enter_context(closing(FrozenDevice(queue))) if freezes and queue.can_freeze else None
        for entry in entries:
            at_once(queue.write(SPARE_OFFSET, entry.pack()))
        queue.drop_cache()
        require(_entry_on(queue) in (entries[-1], None), "a read misses a queued write")
        at_once(queue.sync())
        synced = queue.watch_last_sync()
        require(view is None or _entry_on(view) in (before, None), "a frozen view shows a later write")
    return synced


class Traffic(Run):
    """Raw blocks, in the turns of the shipped client."""

    def blocks(self, client: int, writes: int, freezes: bool, wait: float) -> None:
        """Lock the nodes, read a spare block, write it so many times, perhaps under a frozen view, and sync."""
        turn = partial(self._take_turn, next(self._numbers), writes, freezes, self.checks.queues.acknowledged)

        def perform(_: Call, cluster: Cluster) -> None:
            with suppress(ClusterError):
                in_turn(cluster, turn)

        self.world.call(self._client(client), perform, wait=wait)

    def _take_turn(self, number: int, writes: int, freezes: bool, acknowledged: int, connection: Connection) -> None:
        world = self.world
        checker = self.checks.queues
        connection.nodes.mount()  # only a mounted client keeps its caches
        queues = {n: device for n, device in enumerate(connection.devices) if isinstance(device, QueuedDevice)}
        read = {n: entry for n, queue in queues.items() if (entry := _entry_on(queue))}
        counter = checker.next_counter(read, acknowledged)
        if counter is None or not writes:
            return
        entries = [Entry(counter, number, place) for place in range(writes)]
        syncs = []
        for n in read.keys() & world.masters:
            with suppress(DeviceError):
                syncs.append(_write(queues[n], entries, read[n], freezes=freezes))

        def synced() -> int:
            return sum(sync.done() and sync.exception() is None for sync in syncs)

        wait_for_queues(lambda: synced() >= world.majority or all(sync.done() for sync in syncs), queues.values())
        if synced() >= world.majority:
            checker.acknowledged = max(checker.acknowledged, counter)
