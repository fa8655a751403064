"""Where a cluster keeps its nodes."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_cluster.core.deadline import never
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.errors import StoreError
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.device.queued import QueuedDevice, queue_of
from hammer2_cluster.storage.tree.enlarging import copy_to_larger
from hammer2_cluster.storage.tree.images import format_like
from hammer2_cluster.storage.tree.members import Members, members_of
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import VolumeHeader
from hammer2_cluster.store.api.storage.timed_device import Timeouts


class Opened(NamedTuple):
    """The devices of a store by node, before any is read."""

    devices: list[Device | None]
    trouble: list[str]
    """Why a device could not be opened, or the empty string."""

    def present(self) -> int:
        """Return how many devices are open."""
        return sum(device is not None for device in self.devices)

    def queues(self) -> dict[int, QueuedDevice]:
        """Return the queues of the devices that have one."""
        return {node: queue for node, queue in enumerate(map(queue_of, self.devices)) if queue is not None}

    def members(self) -> Members:
        """Read the headers, and decide which devices belong to the store."""
        members = at_once(members_of(self.devices))
        for node, (queue, cause) in enumerate(zip(map(queue_of, self.devices), self.trouble, strict=True)):
            members.trouble[node] = cause or str((queue and queue.problem) or members.trouble[node])
        return members


class Media(ABC):
    """The devices of a store, and the notes kept about them."""

    is_shared = False
    """Whether other processes can reach the devices, so that nodes may fail and return."""
    timeouts = Timeouts()
    cluster_id: bytes | None = None
    """The id of the store that was first seen here."""

    def require_same_store(self, members: Members) -> None:
        """Raise StoreError if these nodes belong to another store than the first ones did."""
        for found in filter(None, members.found):
            self.cluster_id = self.cluster_id or found.newest.clid
            if found.newest.clid != self.cluster_id:
                raise StoreError("another store has taken the place of the one that was opened; open it again")

    def directory(self) -> Path | None:
        """Return the place for the client's records, if there is one. Raises StoreError."""
        return None

    def settings(self) -> dict[int, Hashable] | None:
        """Return for each node a value that changes when opening it would lead to another device; None if unknown."""
        return None

    def unreachable(self, devices: Sequence[Device | None]) -> set[int]:
        """Return the nodes that are elsewhere, as opposed to faulty. That is normal for a soft member."""
        return {node for node, device in enumerate(devices) if device is None}

    def replaced(self) -> set[int]:
        """Return the nodes whose open device was exchanged. Only a repair switches to the new one."""
        return set()

    def postponed(self) -> set[int]:
        """Return the nodes that ``reopen`` could not open, for a reason that passes."""
        return set()

    def reopen(self, nodes: Collection[int], *, patient: bool) -> bool:  # noqa: ARG002 - for subclasses
        """Open some nodes again, in the result of ``open``. Return False if all must be closed and opened instead.

        patient: False postpones an image that is slow to open.
        """
        return False

    def release(self) -> None:
        """Close whatever the last ``open`` has left open, because Ctrl-C interrupted its beginning or its end."""
        return

    def in_background(self) -> AbstractContextManager[Callable[[], bool]]:
        """Let other processes wait for this one to close the devices. Yield a test of whether one asks for it."""
        return nullcontext(never)

    def disown(self) -> None:
        """In a forked child, release the inherited copies of the open devices without affecting the parent."""
        return

    @abstractmethod
    def open(self) -> AbstractContextManager[Opened]:
        """Open the devices for exclusive use."""

    @abstractmethod
    def observe(self) -> AbstractContextManager[Members]:
        """Open the devices read-only, beside any other user."""

    def image_of(self, node: int) -> AbstractContextManager[Device | None]:  # noqa: ARG002 - for subclasses
        """Open the local file that ``swap`` would replace, read-only and without any injected failure."""
        return nullcontext()

    @abstractmethod
    def swap(self, node: int, size: int, peer: VolumeHeader) -> None:
        """Give a node an empty device, and keep its old one until ``retire``."""

    def enlarge(self, node: int, size: int, volume: Volume) -> None:
        """Move a node's volume to a device of ``size`` bytes. Raises BadVolumeError, DeviceError, StoreError."""
        raise StoreError(
            f"node {node} cannot grow from {volume.header.size} to {size} bytes, because it is no local image file; "
            "stop the nodes, put their images in one directory, and replace it there"
        )

    def revive(self, node: int, size: int, peer: VolumeHeader, fill: Callable[[Device], None]) -> None:  # noqa: ARG002 - for subclasses
        """Like ``swap``, with a device that ``fill`` has written. Raises BadVolumeError, DeviceError, StoreError."""
        raise StoreError(
            f"node {node} can be revived from another master, but only as a local image file; "
            "stop the node, detach it, put its image in the store's directory, and replace it there"
        )

    @abstractmethod
    def retire(self, node: int) -> None:
        """Delete a node's old device, if there is one."""

    @abstractmethod
    def old_devices(self) -> AbstractContextManager[list[Device]]:
        """Open the devices that ``swap`` has kept, read-only."""

    @abstractmethod
    def notes(self, topic: str) -> dict[int, str]:
        """Return what was noted about nodes under one of the topics in ``notes``."""

    @abstractmethod
    def note(self, topic: str, news: dict[int, str], cleared: Iterable[int] = ()) -> None:
        """Drop the notes of the ``cleared`` nodes, and add news for nodes that have no note."""


def _read_only(device: Device) -> Device:
    return FaultyDevice(device, faults=[Fault(Kind.WRITE_ERROR)])


class Devices(Media):
    """Devices that the caller owns. Replacements are made in memory."""

    def __init__(self, devices: Sequence[Device | None]) -> None:
        """Use these devices, by node. None is an absent node."""
        self.devices: Final = list(devices)
        self.old: Final[dict[int, Device]] = {}
        self._notes: Final[dict[str, dict[int, str]]] = {}

    @contextmanager
    def open(self) -> Iterator[Opened]:
        """See ``Media``."""
        yield Opened([*self.devices], [""] * len(self.devices))

    @contextmanager
    def observe(self) -> Iterator[Members]:
        """See ``Media``."""
        yield at_once(members_of([device and _read_only(device) for device in self.devices]))

    def settings(self) -> dict[int, Hashable]:
        """See ``Media``."""
        return {node: id(device) for node, device in enumerate(self.devices)}

    def new_device(self, size: int) -> Device:
        """Return an empty device for a replacement."""
        return MemoryDevice(size)

    def swap(self, node: int, size: int, peer: VolumeHeader) -> None:
        """See ``Media``."""
        self.revive(node, size, peer, lambda new: format_like(new, node, peer))

    def revive(self, node: int, size: int, peer: VolumeHeader, fill: Callable[[Device], None]) -> None:  # noqa: ARG002 - see Media
        """See ``Media``."""
        fill(new := self.new_device(size))
        if (old := self.devices[node]) is not None:
            self.old.setdefault(node, old)
        self.devices[node] = new

    def enlarge(self, node: int, size: int, volume: Volume) -> None:
        """See ``Media``."""
        new = self.new_device(size)
        if not at_once(copy_to_larger(volume, new)):
            self.old.setdefault(node, deref(self.devices[node]))
        self.devices[node] = new

    def retire(self, node: int) -> None:
        """See ``Media``."""
        self.old.pop(node, None)

    def old_devices(self) -> AbstractContextManager[list[Device]]:
        """See ``Media``."""
        return nullcontext([*map(_read_only, self.old.values())])

    def notes(self, topic: str) -> dict[int, str]:
        """See ``Media``."""
        return self._notes.get(topic, {})

    def note(self, topic: str, news: dict[int, str], cleared: Iterable[int] = ()) -> None:
        """See ``Media``."""
        before = self.notes(topic)
        self._notes[topic] = news | {node: before[node] for node in before.keys() - cleared}
