"""Read one version of a single served node, without a quorum, while other clients write to it."""

from contextlib import suppress
from typing import Final

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.deadline import pause
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.device import BusyError, DeviceError, DisconnectedError, WriteError
from hammer2_cluster.storage.device.frozen import Frozen
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, generations
from hammer2_cluster.store.network.messages import LAST_TICKET
from hammer2_cluster.store.network.remote import RemoteNode, lock_pause


def _freeze(node: RemoteNode) -> Frozen | None:
    """Return a view, for which the lock is needed for a moment. Return None if the node gives none soon."""
    if not node.can_freeze:
        return None
    ticket = min((node.clock or 0) + 1, LAST_TICKET)  # behind the clients that are waiting, and before later ones
    began = host.now()
    try:
        while (waited := host.now() - began) < 2 * timing.LEASE_SECONDS:  # a dead client's lease runs out
            with suppress(BusyError):
                node.lock(ticket, unchanged=False)
                return node.freeze()
            pause(lock_pause(waited))
    except DeviceError:
        return None
    finally:
        node.unlock()
    return None


class PinnedNode:
    """A read-only device with a node's present content. Without a frozen view, a writer may reuse its blocks."""

    def __init__(self, node: RemoteNode) -> None:
        """Take over an observer's connection. Call ``pin`` before reading."""
        self._node: Final = node
        self.size: Final = node.size
        self._view: Frozen | None = None
        self._generation: int | None = None
        """Without a view: the newest generation at the beginning."""
        self.lost = ""
        """Why a read has not reached the disk. The reader clears it."""

    def pin(self) -> None:
        """Choose the version."""
        self._view = _freeze(self._node)
        if self._view is None:
            self._generation = self._newest_generation()

    def _newest_generation(self) -> int | None:
        with suppress(BadVolumeError, DeviceError):
            return at_once(generations(self._node)).newest.generation
        return None

    def may_be_overwritten(self) -> bool:
        """Return whether a block that fails its check may just belong to a later version."""
        return self._view is None and self._newest_generation() != self._generation

    async def read(self, offset: int, length: int) -> bytes:
        """See ``Device``."""
        try:
            return await (self._view or self._node).read(offset, length)
        except DisconnectedError as error:
            self.lost = str(error)
            raise

    async def write(self, offset: int, data: bytes | bytearray) -> None:  # noqa: ARG002 - the Device protocol
        """Raise WriteError."""
        raise WriteError(f"{self._node.name}: it is read-only")

    async def sync(self) -> None:
        """Do nothing: ``write`` accepts no data."""

    def close(self) -> None:
        """Release the view, and disconnect."""
        view = self._view
        self._view = None
        try:
            if view is not None:
                view.close()
        finally:
            self._node.close()
