"""Replace a node's image file without a moment in which its data could be lost."""

import os
import uuid
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Final

from hammer2_cluster.core import host
from hammer2_cluster.core.errors import TimedOutError
from hammer2_cluster.core.interruptions import ordinary, tolerate
from hammer2_cluster.store.device.device import Device, DeviceError, WriteError
from hammer2_cluster.store.device.file import FileDevice, real_path, sync_directory
from hammer2_cluster.store.tree.chains import at_once
from hammer2_cluster.store.tree.making import format_volume
from hammer2_cluster.store.tree.volume_header import BadVolumeError, VolumeHeader, generations

REPLACEMENT: Final = ".replacement"
"""The suffix of a new image while it is formatted."""
OLD: Final = ".old"
"""The suffix of a replaced image until its successor is complete."""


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
        with new_image(path, size, lambda: _keep_old_image(path)) as device:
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
    kept = _with_suffix(target, OLD)
    if kept.exists() and real_path(_with_suffix(path, OLD)) != kept:
        raise ValueError(f"its old image cannot be kept, because {kept} exists; move that away")
    with suppress(BadVolumeError, DeviceError), closing(FileDevice(path, writable=False, locked=False)) as image:
        header = at_once(generations(image)).newest
        if (header.clid, header.slot) != (peer.clid, node):
            raise ValueError(f"links to {target}, the image of another node or store; change the link")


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


def retire_image(path: Path) -> None:
    """Delete the predecessor of an image, if there is one."""
    old = _with_suffix(path, OLD)
    with tolerate(OSError):
        if (kept := real_path(old)).name.endswith(OLD):  # otherwise the user has made the link
            kept.unlink(missing_ok=True)
        old.unlink(missing_ok=True)
