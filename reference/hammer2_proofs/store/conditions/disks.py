"""The disks of three masters in memory, with the real store on them. A copy costs almost nothing."""

from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_proofs.store.stateful.simulator.images import Image


class _Media(Devices):
    def new_device(self, size: int) -> Device:
        return Image(size)


def fingerprint(image: Image) -> Hashable:
    """Return a value that stands for an image's content. Python hashes a shared chunk only once."""
    return image.size, frozenset((start, hash(chunk)) for start, chunk in image.chunks.items())


def _image_of(device: Device) -> Image:
    image = device.below if isinstance(device, FaultyDevice) else device
    if not isinstance(image, Image):
        raise TypeError(f"the store has made a device of its own: {image!r}")
    return image


@dataclass
class Disks:
    """The images by node, and their faults."""

    images: list[Image]
    absent: set[int] = field(default_factory=set)
    full: set[int] = field(default_factory=set)
    replaced: dict[int, Image] = field(default_factory=dict)
    """The images that an unfinished ``replace`` has kept."""

    def copy(self) -> "Disks":
        """Return independent disks with the same content and faults."""
        replaced = {node: image.copy() for node, image in self.replaced.items()}
        return Disks([image.copy() for image in self.images], {*self.absent}, {*self.full}, replaced)

    def at_hand(self) -> list[Image]:
        """Return the images that ``rescue`` can read. An absent one may never return."""
        present = [image for node, image in enumerate(self.images) if node not in self.absent]
        return [*present, *self.replaced.values()]

    def fingerprint(self) -> Hashable:
        """Return a value that is equal for disks on which the store behaves alike."""
        return tuple(map(fingerprint, self.at_hand())), frozenset(self.absent), frozenset(self.full)

    def _device(self, node: int) -> Device | None:
        if node in self.absent:
            return None
        image = self.images[node]
        return FaultyDevice(image, faults=[Fault(Kind.FULL)]) if node in self.full else image

    @contextmanager
    def opened(self) -> Iterator[Cluster]:
        """Open the store without background repairs, and afterwards take over any new images."""
        devices = [self._device(node) for node in range(len(self.images))]
        media = _Media(devices)
        media.old.update(self.replaced)
        try:
            with Cluster(Connection(media), auto_resync=False) as cluster:
                yield cluster
        finally:
            self.replaced = {node: _image_of(device) for node, device in media.old.items()}
            for node, device in enumerate(media.devices):
                if device is not None and device is not devices[node]:
                    self.images[node] = _image_of(device)
                    self.absent.discard(node)
                    self.full.discard(node)
