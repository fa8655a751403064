"""Replace a node's image file without a moment in which its data could be lost."""

import uuid
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from hammer2_cluster.core import host
from hammer2_cluster.device.device import Device, DeviceError, WriteError
from hammer2_cluster.device.file import FileDevice, sync_directory
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.making import format_volume
from hammer2_cluster.store.volume_header import VolumeHeader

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


def swap_image(path: Path, node: int, size: int, peer: VolumeHeader) -> None:
    """Put an empty image at a path, and keep the old one until ``retire_image``. Raises WriteError."""
    new, old = (path.with_name(path.name + suffix) for suffix in (REPLACEMENT, OLD))
    if path.is_symlink() or (path.exists() and not path.is_file()):
        raise WriteError(f"{path.name}: is not a regular file; replace the device or the link's target yourself")
    try:
        new.unlink(missing_ok=True)
        with closing(FileDevice.make(new, size, like=path)) as device:
            format_like(device, node, peer)
        if path.exists() and not old.exists():
            try:
                old.hardlink_to(path)
            except OSError:  # without hard links, the node is absent for a moment
                path.replace(old)
            sync_directory(path.parent)
        new.replace(path)
        sync_directory(path.parent)
    except (OSError, ValueError, DeviceError) as error:
        raise WriteError(f"{path.name}: {getattr(error, 'strerror', error)}") from None
    finally:
        with suppress(OSError):
            new.unlink()


def retire_image(path: Path) -> None:
    """Delete the predecessor of an image, if there is one."""
    with suppress(OSError):
        path.with_name(path.name + OLD).unlink()
