"""Replace a node's image file without a moment in which its data could be lost."""

import logging
import os
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Final

from hammer2_cluster.core import host
from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.errors import TimedOutError
from hammer2_cluster.core.interruptions import ordinary, tolerate
from hammer2_cluster.store.device.device import MAX_BLOCK_BYTES, Device, DeviceError, WriteError
from hammer2_cluster.store.device.file import FileDevice, real_path, sync_directory
from hammer2_cluster.store.tree.ancestry import History
from hammer2_cluster.store.tree.chains import at_once
from hammer2_cluster.store.tree.lineage import read_receipt
from hammer2_cluster.store.tree.making import format_volume
from hammer2_cluster.store.tree.volume import Volume
from hammer2_cluster.store.tree.volume_header import BadVolumeError, VolumeHeader, read_headers

REPLACEMENT: Final = ".replacement"
"""The suffix of a new image while it is formatted."""
OLD: Final = ".old"
"""The suffix of a replaced image until its successor is complete."""
_UNRECOGNIZED: Final = ".unrecognized"
"""The suffix of a file that stood in the way of a replacement, and could not be compared. It is never deleted."""
IMAGE_LOG: Final = logging.getLogger("hammer2_cluster.images")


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


def _with_suffix(path: Path, suffix: str) -> Path:
    return path.with_name(path.name + suffix)


@contextmanager
def new_image(path: Path, size: int, before_switch: Callable[[], None] = lambda: None) -> Iterator[FileDevice]:
    """Yield a blank device that then takes an image's place atomically. Raises DeviceError, OSError.

    If the image is a link, the device is made at the link's target, which need not exist.
    """
    target = real_path(path)
    new = _with_suffix(target, REPLACEMENT)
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


def swap_image(path: Path, node: int, size: int, peer: VolumeHeader) -> None:
    """Put an empty image at a path, and keep the old one until ``retire_image``. Raises WriteError."""
    swap_in(path, node, size, peer, lambda device: format_like(device, node, peer))


def swap_in(path: Path, node: int, size: int, peer: VolumeHeader, fill: Callable[[Device], None]) -> None:
    """Like ``swap_image``, with an image that ``fill`` has written."""
    try:
        _require_replaceable(path, node, peer)
        _spare_a_renamed_image(path, peer)
        keep = _keep_old_image
        if path.is_symlink() and _is_unrecognized(path):
            _require_size_of_image(real_path(path), (size, peer.size))
            keep = _keep_unrecognized
        with new_image(path, size, lambda: keep(path)) as device:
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
    if target.exists() and not os.access(target, os.R_OK):
        raise ValueError("cannot be compared without the permission to read it; give that, or move it away")
    if not path.is_symlink():
        return
    if not target.parent.is_dir():
        raise ValueError(f"links to {target}, whose directory is missing; mount the disk, or remove the link")
    kept = _with_suffix(target, OLD)
    if kept.exists() and real_path(_with_suffix(path, OLD)) != kept:
        raise ValueError(f"its old image cannot be kept, because {kept} exists; move that away")
    if (header := _header_at(path)) and (header.clid, header.slot) != (peer.clid, node):
        raise ValueError(f"links to {target}, the image of another node or store; change the link")


def newest_header(device: Device) -> VolumeHeader | None:
    """Return the newest valid header, even of a truncated image. Raises BadVolumeError for another format version."""
    headers = filter(None, at_once(read_headers(device)).headers)
    return max(headers, key=lambda header: header.generation, default=None)


def has_other_history(device: Device, header: VolumeHeader, current: VolumeHeader) -> bool:
    """Return whether an image has a committed write that the current version of its store lacks."""
    if (receipt := at_once(read_receipt(Volume(device, header)))) is None:
        return False
    held = History.of(header, header.mirror_tid, receipt)
    version = History.of(current, current.mirror_tid, None)
    return version.tid < receipt.tid or version.lacks_by_lineage(held) or version.lacks_by_ancestry(header.slot, held)


def _observed(path: Path) -> Device:
    return FileDevice(path, writable=False, locked=False)


def _header_at(path: Path, open_image: Callable[[Path], Device] = _observed) -> VolumeHeader | None:
    with suppress(BadVolumeError, DeviceError), closing(open_image(path)) as image:
        return newest_header(image)
    return None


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


def _keep_for_good(file: Path, reason: str) -> None:
    kept = _with_suffix(file, _UNRECOGNIZED)
    while os.path.lexists(kept):
        kept = _with_suffix(kept, "+")
    file.replace(kept)
    sync_directory(file.parent)
    IMAGE_LOG.warning("%s %s; it is kept as %s", file, reason, kept)


def _keep_unrecognized(path: Path) -> None:
    _keep_for_good(real_path(path), "was a destroyed image or another file")


def _spare_a_renamed_image(path: Path, peer: VolumeHeader) -> None:
    """Without an image beside it, an old one was moved there by the user. It must not pass for a compared one."""
    old = _with_suffix(path, OLD)
    if not path.exists() and old.exists() and not _is_unrelated(old, peer, _observed):
        _keep_for_good(old, "was not compared with the other nodes")


def _keep_old_image(path: Path) -> None:
    """Give an image a second name, unless an earlier one has it. A linked image stays on its own disk."""
    old = _with_suffix(path, OLD)
    if not path.exists() or old.exists():
        return
    target = real_path(path)
    kept = _with_suffix(target, OLD)
    old.unlink(missing_ok=True)  # a link to a disk that is gone
    if path.is_symlink():
        old.symlink_to(kept)
        sync_directory(path.parent)
    try:
        kept.hardlink_to(target)
    except ordinary(OSError):  # without hard links, the node is absent for a moment
        target.replace(kept)
    sync_directory(target.parent)


def _is_unrelated(old: Path, current: VolumeHeader | None, open_image: Callable[[Path], Device]) -> bool:
    """Return whether an old image is readable, and the current version is not known to descend from it."""
    with suppress(BadVolumeError, DeviceError), closing(open_image(old)) as image:
        if header := newest_header(image):
            return current is None or header.clid != current.clid or has_other_history(image, header, current)
    return False


def retire_image(path: Path, open_image: Callable[[Path], Device] = _observed) -> None:
    """Delete the predecessor of an image, if there is one. A user may have given that name to another image."""
    old = _with_suffix(path, OLD)
    if os.path.lexists(old) and _is_unrelated(old, _header_at(path, open_image), open_image):
        IMAGE_LOG.warning(
            "%s may hold changes that the store lacks; save them with 'store rescue', and move it away", old
        )
        return
    with tolerate(OSError):
        kept = real_path(old)
        is_ours = kept == _with_suffix(real_path(path), OLD) or (old.is_symlink() and _header_at(old, open_image))
        if is_ours and kept.name.endswith(OLD):  # otherwise the user has made the link
            kept.unlink(missing_ok=True)
        old.unlink(missing_ok=True)
