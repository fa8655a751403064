"""The files that a run stores, and what the checks read back from a view or from one disk."""

from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from itertools import count
from typing import Final, NamedTuple

from hammer2_cluster.api.cluster import Cluster
from hammer2_cluster.api.connection import Connection, peek
from hammer2_cluster.api.errors import DamagedError
from hammer2_cluster.api.media import Devices
from hammer2_cluster.device.device import Device
from hammer2_cluster.device.memory import MemoryDevice
from hammer2_cluster.filesystem.file_data import room_on
from hammer2_cluster.filesystem.replicas import UNNAMED, identity
from hammer2_cluster.filesystem.view import View
from hammer2_cluster.local import Store
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.making import open_volume
from hammer2_cluster.store.volume_header import NOTHING_CONFIRMED, BadVolumeError
from hammer2_proofs.stateful.drives import SIZE
from hammer2_proofs.stateful.model import Contents
from hammer2_spec.vocabulary import PfsType

ANY_LABEL: Final = "*"
MARKER_BYTES: Final = 8
"""The start of a file's content, which tells it from every other."""


def data_of(number: int, size: int) -> bytes:
    """Return content of which every block tells the change that wrote it."""
    return (b"<%06d>" % number + b".%06d." % number * (size // MARKER_BYTES))[:size]


def first_contents(crowded: bool) -> Contents:
    """Return a file with a block, one in its inode, and optionally enough for an indirect block in the directory."""
    files = {("", "aa"): data_of(0, 700), ("", "bb"): data_of(1, 8)}
    return files | {("", f"{n}"): b"" for n in range(8 * crowded)}


@lru_cache(maxsize=24)
def first_images(masters: int, slaves: int, crowded: bool, size: int = SIZE) -> tuple[bytes, ...]:
    """Return the images of a store with the first contents."""
    devices, ids = [MemoryDevice(size) for _ in range(masters + slaves)], count(1)
    Store.make(devices, [PfsType.MASTER] * masters + [PfsType.SLAVE] * slaves, lambda: next(ids).to_bytes(16, "big"))
    with Cluster(Connection(Devices(devices))) as cluster:
        for (_, name), data in first_contents(crowded).items():
            cluster.put(name, data)
    return tuple(bytes(device.content) for device in devices)


class Seen(NamedTuple):
    """Everything that one version holds, as it was read."""

    files: dict[tuple[str, str], bytes | None]
    """None for a file that is reported as damaged."""
    incomplete: set[str]
    """The labels whose listing is reported as incomplete, and ANY_LABEL if a snapshot's label is reported as lost."""

    def matches(self, is_excused: Callable[[bytes], bool], contents: Contents) -> bool:
        """Return whether these contents were read. A file may be unreadable only if its marker is excused."""

        def is_reported(key: tuple[str, str]) -> bool:
            label, name = key
            is_label_lost = label and ANY_LABEL in self.incomplete and (label, "") not in self.files
            return bool(key in self.files or (name and label in self.incomplete) or is_label_lost)

        return self.files.keys() <= contents.keys() and all(
            self.files.get(key) == data
            or (self.files.get(key) is None and is_reported(key) and is_excused(data[:MARKER_BYTES]))
            for key, data in contents.items()
        )

    def __str__(self) -> str:
        return str({"/".join(key): data and data[:MARKER_BYTES] for key, data in self.files.items()})


def read_all(view: View) -> Seen:
    """Read every file and snapshot. Raises DamagedError if the snapshots cannot be listed."""
    seen = Seen({}, set())
    for label in (b"", *view.labels()):
        if label.startswith(UNNAMED):
            seen.incomplete.add(ANY_LABEL)
            continue
        if label:
            seen.files[label.decode(), ""] = b""
        try:
            sizes, damaged, _ = view.listing(label or None)
        except DamagedError:
            sizes, damaged = {}, [UNNAMED]
        for name in (*sizes, *damaged):
            if name.startswith(UNNAMED):
                seen.incomplete.add(label.decode())
                continue
            key, content = (label.decode(), name.decode()), bytearray()
            seen.files[key] = None
            with suppress(DamagedError):
                view.copy(name, content.extend, label or None)
                seen.files[key] = bytes(content)
    return seen


def _view(disk: Device) -> View:
    return View({0: peek(disk, NOTHING_CONFIRMED)})


def alone(disk: Device) -> Seen:
    """Return what can be read from one disk."""
    with suppress(DamagedError, BadVolumeError):
        return read_all(_view(disk))
    return Seen({}, {""})


def shares_blocks(disk: Device) -> bool:
    """Return whether each version of a file is stored once, however many snapshots have it."""
    view = _view(disk)
    files = [it[0] for root in view.roots.values() for it in at_once(view.replicas.children(root)).found.values()]
    return len({*map(identity, files)}) == len({file.data_off for file in files})


def versions(disk: Device) -> frozenset[tuple[int, int]]:
    """Return the key and tid of every live file."""
    view = _view(disk)
    files = at_once(view.replicas.children(view.live)).found
    return frozenset((key, copies[0].mirror_tid) for key, copies in files.items())


def is_full(disk: Device) -> bool:
    """Return whether a disk has no room for another file."""
    with suppress(BadVolumeError):
        return room_on(at_once(open_volume(disk, must_settle=False))) < 0
    return False


def tid_of(disk: Device) -> int:
    """Return the tid of the version that a disk has confirmed, or 0."""
    with suppress(BadVolumeError):
        return peek(disk, NOTHING_CONFIRMED).header.mirror_tid
    return 0
