"""Where a cluster keeps its nodes."""

import uuid
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Final

from hammer2_cluster.device.device import Device
from hammer2_cluster.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.device.memory import MemoryDevice
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.making import format_volume
from hammer2_cluster.store.members import Members, members_of
from hammer2_cluster.store.volume_header import VolumeHeader


def unique_id() -> bytes:
    """Return 16 random bytes."""
    return uuid.uuid4().bytes


def format_like(device: Device, node: int, peer: VolumeHeader) -> None:
    """Format an empty volume for a node of the peer's store. Raises ValueError, DeviceError."""
    at_once(
        format_volume(
            device,
            unique_id(),
            peer.clid,
            slot=node,
            nodes=peer.nodes,
            indirect_radix=peer.indirect_radix,
            check=peer.check,
        )
    )


class Media(ABC):
    """The devices of a store, and the notes kept about them."""

    @abstractmethod
    def open(self) -> AbstractContextManager[Members]:
        """Open the devices for exclusive use."""

    @abstractmethod
    def observe(self) -> AbstractContextManager[Members]:
        """Open the devices read-only, beside any other user."""

    @abstractmethod
    def swap(self, node: int, size: int, peer: VolumeHeader) -> None:
        """Give a node an empty device, and keep its old one until ``retire``."""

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
    def open(self) -> Iterator[Members]:
        """See ``Media``."""
        yield at_once(members_of(self.devices))

    @contextmanager
    def observe(self) -> Iterator[Members]:
        """See ``Media``."""
        yield at_once(members_of([device and _read_only(device) for device in self.devices]))

    def new_device(self, size: int) -> Device:
        """Return an empty device for a replacement."""
        return MemoryDevice(size)

    def swap(self, node: int, size: int, peer: VolumeHeader) -> None:
        """See ``Media``."""
        format_like(new := self.new_device(size), node, peer)
        if (old := self.devices[node]) is not None:
            self.old.setdefault(node, old)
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
        self._notes[topic] = news | {n: before[n] for n in before.keys() - cleared}
