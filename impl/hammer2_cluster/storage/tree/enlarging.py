"""Move a volume to a larger device. It keeps its identity, its promise and its version, and therefore its vote."""

from dataclasses import replace
from pathlib import Path

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.device import MAX_BLOCK_BYTES, Device
from hammer2_cluster.storage.tree.freemap import Freemap
from hammer2_cluster.storage.tree.images import new_image
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import VolumeHeader


async def copy_to_larger(volume: Volume, device: Device, owner: VolumeHeader | None = None) -> None:
    """Copy a freshly opened volume durably to a larger device of zeros. Raises BadVolumeError, DeviceError.

    owner: the header of another node, whose slot and volume id the copy gets.
    """
    zeros = bytes(MAX_BLOCK_BYTES)
    for offset in range(0, volume.header.size, MAX_BLOCK_BYTES):
        check_deadline()
        if (block := await volume.device.read(offset, MAX_BLOCK_BYTES)) != zeros:
            await device.write(offset, block)
    header = replace(volume.header, size=device.size, freemap=bytearray(len(volume.header.freemap)))
    if owner is not None:
        header = replace(header, slot=owner.slot, volume_id=owner.volume_id)
    freemap = Freemap(device.size)
    freemap.adopt(volume.freemap)
    await freemap.write(device, header)
    for _ in range(2):  # both generations on the device must have the new size
        header.generation += 1
        for offset in header.offsets():
            await device.write(offset, header.pack())
    await device.sync()


def enlarge_image(path: Path, volume: Volume, size: int) -> None:
    """Replace a volume's image atomically by a larger copy. Raises BadVolumeError, DeviceError, OSError."""
    with new_image(path, size) as device:
        at_once(copy_to_larger(volume, device))
