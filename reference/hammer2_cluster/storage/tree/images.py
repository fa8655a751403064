"""Replace a node's image file without a moment in which its data could be lost."""

import logging
import os
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from enum import Enum, auto
from pathlib import Path
from typing import Final

from hammer2_cluster.core import host
from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.errors import TimedOutError
from hammer2_cluster.core.interruptions import ordinary, tolerate
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.device import MAX_BLOCK_BYTES, Device, DeviceError, WriteError
from hammer2_cluster.storage.device.file import FileDevice, real_path, sync_directory
from hammer2_cluster.storage.tree.ancestry import History
from hammer2_cluster.storage.tree.block_table import BlockTable
from hammer2_cluster.storage.tree.lineage import read_receipt
from hammer2_cluster.storage.tree.making import format_volume
from hammer2_cluster.storage.tree.old_images import (
    OldImage,
    Record,
    move_to_new_name,
    old_images,
    set_aside,
    with_suffix,
)
from hammer2_cluster.storage.tree.volume import Volume, entries_in
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, VolumeHeader, generations, read_headers
from hammer2_spec.vocabulary import DIRHASH_VISIBLE, SET_COUNT

REPLACEMENT: Final = ".replacement"
"""The suffix of a new image while it is formatted."""
_UNRECOGNIZED: Final = ".unrecognized"
"""The suffix of a file that stood in the way of a replacement, and could not be compared. It is never deleted."""
IMAGE_LOG: Final = logging.getLogger("hammer2_cluster.images")
OpenImage = Callable[[Path], Device]


def _observed(path: Path) -> Device:
    return FileDevice(path, writable=False, locked=False)


def unique_id() -> bytes:
    """Return 16 random bytes."""
    return uuid.UUID(bytes=host.current().random_bytes(16), version=4).bytes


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


@contextmanager
def new_image(path: Path, size: int, before_switch: Callable[[], None] = lambda: None) -> Iterator[FileDevice]:
    """Yield a blank device that then takes an image's place atomically. Raises DeviceError, OSError.

    If the image is a link, the device is made at the link's target, which need not exist.
    """
    target = real_path(path)
    new = with_suffix(target, REPLACEMENT)
    try:
        new.unlink(missing_ok=True)
        with closing(FileDevice.make(new, size, like=path)) as device:
            yield device
        before_switch()
        new.replace(target)
        sync_directory(target.parent)
    finally:
        with tolerate(OSError):
            new.unlink()


def swap_image(path: Path, node: int, size: int, peer: VolumeHeader, open_image: OpenImage = _observed) -> None:
    """Put an empty image at a path, and keep a filled one until ``retire_image``. Raises WriteError."""
    swap_in(path, node, size, peer, lambda device: format_like(device, node, peer), open_image)


def swap_in(
    path: Path,
    node: int,
    size: int,
    peer: VolumeHeader,
    fill: Callable[[Device], None],
    open_image: OpenImage = _observed,
) -> None:
    """Like ``swap_image``, with an image that ``fill`` has written."""
    try:
        _require_replaceable(path, node, peer)
        for old in old_images(path):  # 0.10.0 has set unfilled images aside too
            if old.record() is Record.MATCHING and not old.is_in_use() and _is_unfilled(old.path, open_image):
                old.delete()
        keep: Callable[[Path], None] | None = set_aside
        if _cannot_be_opened(path):
            keep = _keep_unrecognized
        elif path.is_symlink() and _is_unrecognized(path):
            _require_size_of_image(real_path(path), (size, peer.size))
            keep = _keep_unrecognized
        elif _is_unfilled(path, open_image):
            keep = None
        with new_image(path, size, lambda: keep(path) if keep else None) as device:
            fill(device)
    except TimedOutError:
        raise
    except ordinary(OSError, ValueError, DeviceError) as error:
        raise WriteError(f"{path.name}: {getattr(error, 'strerror', error)}") from None


def _require_replaceable(path: Path, node: int, peer: VolumeHeader) -> None:
    """Raise ValueError unless a new file can take the image's place, and destroys nothing else there."""
    target = real_path(path)
    if os.path.lexists(target) and not target.is_file():
        raise ValueError("is not a regular file; put a link to a file in its place, or remove it")
    if not path.is_symlink():
        return
    if not target.parent.is_dir():
        raise ValueError(f"links to {target}, whose directory is missing; mount the disk, or remove the link")
    if (header := _header_at(path)) and (header.clid, header.slot) != (peer.clid, node):
        raise ValueError(f"links to {target}, the image of another node or store; change the link")


def _cannot_be_opened(path: Path) -> bool:
    """Return whether there is a file that nobody can have compared. Raises ValueError if a permission would help."""
    try:
        os.close(os.open(path, os.O_RDONLY | os.O_NONBLOCK))
    except ordinary(PermissionError):
        raise ValueError("cannot be compared without the permission to read it; give that, or move it away") from None
    except ordinary(OSError):
        return path.exists()
    return False


def newest_header(device: Device) -> VolumeHeader | None:
    """Return the newest valid header, even of a truncated image. Raises BadVolumeError for another format version."""
    headers = filter(None, at_once(read_headers(device)).headers)
    return max(headers, key=lambda header: header.generation, default=None)


class Descent(Enum):
    """Whether the current version of a store has the committed writes of an image."""

    CONTAINED = auto()
    FORKED = auto()
    TOO_OLD_TO_TELL = auto()


def descent_of(device: Device, header: VolumeHeader, current: VolumeHeader) -> Descent:
    """Compare an image with the current version of its store."""
    held = History.of(header, header.mirror_tid, at_once(read_receipt(Volume(device, header)))).at_worst()
    if (receipt := held.receipt) is None:
        return Descent.CONTAINED
    version = History.of(current, current.mirror_tid, None)
    if version.cannot_tell(header.slot, held):
        return Descent.TOO_OLD_TO_TELL
    if version.tid < receipt.tid or version.lacks_by_lineage(held) or version.lacks_by_ancestry(header.slot, held):
        return Descent.FORKED
    return Descent.CONTAINED


def _header_at(path: Path, open_image: OpenImage = _observed) -> VolumeHeader | None:
    with suppress(BadVolumeError, DeviceError), closing(open_image(path)) as image:
        return newest_header(image)
    return None


def _is_unfilled(path: Path, open_image: OpenImage) -> bool:
    """Return whether an image has certainly never held a version, and so has acknowledged no write."""
    with suppress(BadVolumeError, DeviceError), closing(open_image(path)) as image:
        found = at_once(generations(image))
        if found.highest_tid or found.doubt:
            return False
        # A new store has tid 0 too, but also a root. Before it gets that, a new image has at most a checkpoint.
        top = next(iter(BlockTable(found.newest.sroot, 0, SET_COUNT)), None)
        if top is not None:
            data, error = at_once(Volume(image, found.newest).read(top))
            return not error and not any(entry.last & DIRHASH_VISIBLE for entry in entries_in(top.type, data))
    return False


def _is_unrecognized(path: Path) -> bool:
    """Return whether there is a file that is neither an image nor blank."""
    if not path.exists() or _header_at(path):
        return False
    with tolerate(OSError), path.open("rb") as file:
        while (block := file.read(MAX_BLOCK_BYTES)) and block == bytes(len(block)):
            check_deadline()
        return bool(block)
    check_deadline()
    return True


def _require_size_of_image(target: Path, sizes: tuple[int, int]) -> None:
    if target.stat().st_size not in sizes:
        raise ValueError(f"links to {target}, which is neither an image nor blank; change the link, or move that away")


def _keep_unrecognized(path: Path) -> None:
    file = real_path(path)
    kept = with_suffix(file, _UNRECOGNIZED)
    while True:
        with tolerate(FileExistsError):
            move_to_new_name(file, kept)
            break
        kept = with_suffix(kept, "+")
    sync_directory(file.parent)
    IMAGE_LOG.warning("%s could not be read as an image; it is kept as %s", file, kept)


def _is_forgotten(old: Path, path: Path, open_image: OpenImage) -> bool:
    """Return whether a restore or a new store has outdated the comparison that ``replace`` made of an old image."""
    with suppress(BadVolumeError, DeviceError), closing(open_image(old)) as image:
        if (header := newest_header(image)) and (current := _header_at(path, open_image)):
            return header.clid != current.clid or descent_of(image, header, current) is Descent.FORKED
    return False


def old_files(path: Path) -> list[Path]:
    """Return the files with the names of an image's predecessors. The first is the one that ``replace`` has kept last.

    A name says nothing about age, because it is used again. A record may be lost, or differ after the store was moved.
    """
    files = [old for old in old_images(path) if os.path.lexists(old.path)]
    present = _header_at(path)

    def rank(old: OldImage) -> tuple[bool, bool, bool, int]:
        header = _header_at(old.path)
        if header is None or _is_unfilled(old.path, _observed):
            return False, False, old.record() is not Record.MISSING, 0
        is_of_this_node = present is None or (header.clid, header.slot) == (present.clid, present.slot)
        return True, is_of_this_node, old.record() is not Record.MISSING, header.mirror_tid

    return [old.path for old in sorted(files, key=rank, reverse=True)]


def retire_image(path: Path, open_image: OpenImage = _observed) -> None:
    """Delete the predecessors of an image that the store has set aside, and warn of other files with their names."""
    for old in old_images(path):
        old.remove_remains()
        if not os.path.lexists(old.path) or old.is_in_use():
            continue
        if (record := old.record()) is not Record.MATCHING:
            _warn_of_kept(old.path, f"the store's record of setting it aside {record.value}")
        elif _header_at(old.path, open_image) and not _header_at(path, open_image):
            _warn_of_kept(old.path, "its successor cannot be read")
        elif _is_forgotten(old.path, path, open_image):
            _warn_of_kept(old.path, "it holds changes that the store lacks")
            with tolerate(OSError):
                old.disown()  # the evidence would fade
        else:
            with tolerate(OSError):
                old.delete()


def _warn_of_kept(old: Path, reason: str) -> None:
    IMAGE_LOG.warning("%s is kept, because %s; save what you need with 'store rescue', and move it away", old, reason)
