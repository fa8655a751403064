"""A cluster with a thread for each node and for each resync worker."""

import time
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import suppress
from typing import Final

from hammer2_cluster.core.errors import FilesystemError, QuorumLostError, UnavailableError
from hammer2_cluster.core.retry import Cancelled, RetryPolicy
from hammer2_cluster.replication.assembly import Client, Served
from hammer2_cluster.replication.engine import GRACE_TICKS, Engine
from hammer2_cluster.replication.resynchronization.resync import sessions_by_epoch
from hammer2_cluster.replication.session.sessions import Unwritten
from hammer2_cluster.replication.soft import SoftMember
from hammer2_cluster.runners.node import Node
from hammer2_cluster.runners.threaded import TICK_SECONDS, Threads
from hammer2_cluster.storage.device.delays import DelayedDevice
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice
from hammer2_cluster.storage.device.queued import QueuedDevice
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_models.replication.protocol.resynchronization import target_tid

__all__ = ["Client", "Served", "Service", "UnavailableError", "Unwritten"]


class Service(Engine[Threads]):
    """An engine on threads. Must be closed.

    Args:
        devices: each node's formatted device, masters first; None for an absent node.
        clients: the number of concurrent clients.
        grace: the ticks of 10 ms that a node may take to answer.
        faults: the faults to inject into each device from the start.
        trouble: why a node has no device, if known.
        label: the PFS.

    Raises:
        NotFoundError: no node has the PFS.
        UnavailableError: no node can be opened, or the nodes hold two histories.
    """

    def __init__(
        self,
        devices: Sequence[Device | None],
        *,
        clients: int = 1,
        grace: int = GRACE_TICKS,
        faults: Sequence[Collection[Fault]] = (),
        trouble: Sequence[str] = (),
        label: bytes = LABEL,
    ) -> None:
        """Open the devices, as ``Engine`` does."""
        self.threads: Final = Threads(len(devices))
        super().__init__(
            self.threads, devices, clients=clients, grace=grace, faults=faults, trouble=trouble, label=label
        )
        self.soft: Final = {node: SoftMember(self, node) for node in self.soft_types}
        """The soft masters and soft slaves, by node."""

    def _port(self, device: Device, node: Node) -> FaultyDevice:
        port = FaultyDevice(device, node)
        if len(self.threads.nodes) > 1:
            port.below = QueuedDevice(DelayedDevice(device, port, TICK_SECONDS, 2 * self.grace), f"node {node.number}")
        return port

    def write[Result](
        self, c: int, change: Callable[[], Awaitable[Result]], patience: RetryPolicy | None = None
    ) -> Result:
        """Commit a change, as ``Engine.write`` does. If it deletes a snapshot, a second write frees that space.

        Args:
            c: the client's number.
            change: changes the client's filesystem. It may be called again after a lost quorum, or after a compaction.
            patience: the retry policy; by default the write fails once no quorum can be reached.

        Returns:
            The result of ``change``.

        Raises:
            UnavailableError: there is no quorum, or the time has run out. The change has no effect.
            Unwritten: the write was not acknowledged, and may still take effect.
            Cancelled: the operation was cancelled, or the service was closed.
        """
        try:
            result = super().write(c, change, patience)
        except QuorumLostError:
            if not ((damaged := self.damaged_nodes()) and self.has_quorum()):
                raise
            self.recover(c, damaged, patience)
            result = super().write(c, change, patience)
        filesystem = self.clients[c].filesystem
        if keys := filesystem.undropped:
            filesystem.undropped = ()
            with suppress(FilesystemError, Cancelled):  # the change is committed, and the next deletion tries again
                super().write(c, lambda: filesystem.drop_deleted_snapshots(keys))
        return result

    def wait_for_nodes(self, seconds: float, progress: Callable[[], None] = lambda: None) -> list[int]:
        """Wait until all reachable nodes are in sync, which needs a session. Return the nodes that are not.

        Args:
            seconds: the longest wait.
            progress: called about once in each tick.
        """
        end = time.monotonic() + seconds
        while True:
            progress()
            self.failures.evict_failed_queues()
            behind = [
                node for node in range(len(self.devices)) if not (self.is_in_sync(node) and self._has_flushed(node))
            ]
            if time.monotonic() >= end or not [node for node in behind if node not in self.failures.away]:
                return behind
            time.sleep(TICK_SECONDS)

    def close(self) -> None:
        """Stop, after lagging nodes have written their queues. The devices stay open."""
        super().close()
        for queue in self.queues.values():
            queue.drain()
            queue.stop()

    def _has_flushed(self, node: int) -> bool:
        """Return whether a node's disk has the last version, or its predecessor during a write."""
        if node in self.queues and (self.queues[node].backlog or self.queues[node].problem):
            return False
        state = self.control.state
        latest = [state.clients[number] for number in sessions_by_epoch(self.control)[:1]]
        return all(state.nodes[node].durable_tid in (client.tid, target_tid(client)) for client in latest)
