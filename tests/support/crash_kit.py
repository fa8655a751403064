"""Journaled devices for crash tests, and the checks after a crash."""

import random
from collections.abc import Sequence

from hypothesis import settings

from hammer2_cluster import Cluster
from hammer2_cluster.storage.device.crash import Sync, Write, apply, random_losses, whole
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.storage.media import Devices
from tests.support.journal import JournalingDevice, cut
from tests.support.store_kit import SIZE, Files, content_of, mounted, problems, reopen

THOROUGH = settings.default is not None and settings.default.max_examples > 1000
"""The ``fuzz`` profile runs more cases."""


class SharedJournal:
    """Devices whose writes and syncs are recorded in one global order."""

    def __init__(self, devices: Sequence[MemoryDevice]) -> None:
        self.before = [bytes(device.content) for device in devices]
        self.order: list[int] = []
        self.devices = [self._journaling(node, device) for node, device in enumerate(devices)]

    def _journaling(self, node: int, device: MemoryDevice) -> JournalingDevice:
        order = self.order

        class Ordered(list[Write | Sync]):
            def append(self, entry: Write | Sync, /) -> None:
                super().append(entry)
                order.append(node)

        return JournalingDevice(device, bytes(device.content), Ordered())

    def images(self, happened: int, chance: random.Random) -> list[MemoryDevice]:
        """Return the devices' contents after a crash at this journal position, each with its own losses."""
        images = []
        for node, device in enumerate(self.devices):
            durable, exposed = cut(device.journal, self.order[:happened].count(node))
            image = MemoryDevice(SIZE, self.before[node])
            apply(image.content, durable, [whole(write) for write in durable])
            apply(image.content, exposed, next(iter(random_losses(exposed, chance.getrandbits(32), 1))))
            images.append(image)
        return images


def connected(devices):
    """Open a store on devices, as ``create`` does without a directory."""
    return Cluster(Connection(Devices(devices)))


def files_of(cluster, snapshot=None):
    return {name.encode(): cluster.get(name, snapshot=snapshot) for name in cluster.names(snapshot=snapshot)}


def checked(images: Sequence[MemoryDevice], allowed: Sequence[Files], where: str) -> Files:
    """Check copies of the devices after a crash: a clean fsck, an allowed content, and a majority in sync."""
    copies = [MemoryDevice(SIZE, image.content) for image in images]
    assert problems(copies) == [], where
    with connected(copies) as cluster:
        found = files_of(cluster)
    assert found in allowed, where
    store = reopen(copies)
    filesystem = mounted(store)
    assert sum(map(bool, filesystem.left_out)) < len(images) / 2, where
    assert content_of(store, filesystem) == found, where
    assert problems(copies) == [], where
    return found
