"""Move a volume to a larger device. It keeps its identity, its promise and its version, and therefore its vote."""

from dataclasses import replace
from pathlib import Path

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.tree.block_table import BlockTable
from hammer2_cluster.storage.tree.blockref import GIVEN_UP_CHECK
from hammer2_cluster.storage.tree.freemap import Freemap
from hammer2_cluster.storage.tree.images import new_image
from hammer2_cluster.storage.tree.lineage import read_receipt, store_receipt
from hammer2_cluster.storage.tree.promises import read_promise, write_promise
from hammer2_cluster.storage.tree.volume import Volume, content_of, entries_in
from hammer2_spec.vocabulary import SET_COUNT


async def copy_to_larger(volume: Volume, device: Device, owner: Volume | None = None) -> None:
    """Copy a freshly opened volume durably to a larger device of zeros. Raises BadVolumeError, DeviceError.

    Each block is checked, and one that cannot be read ends the copy: it would be lost with the old device.
    owner: another node's volume, whose slot, volume id, promise and receipt the copy gets.
    """
    owner = owner or volume
    await _copy_blocks(volume, device)
    if promise := await read_promise(owner.device):
        await write_promise(device, promise)
    if (receipt := await read_receipt(owner)) is not None:
        await store_receipt(device, receipt)
    header = replace(volume.header, size=device.size, freemap=bytearray(len(volume.header.freemap)))
    header = replace(header, slot=owner.header.slot, volume_id=owner.header.volume_id)
    freemap = Freemap(device.size)
    freemap.adopt(volume.freemap)
    await freemap.write(device, header)
    for _ in range(2):  # both generations on the device must have the new size
        header.generation += 1
        for offset in header.offsets():
            await device.write(offset, header.pack())
    await device.sync()


async def _copy_blocks(volume: Volume, device: Device) -> None:
    copied = set()
    waiting = [*iter(BlockTable(volume.header.sroot, 0, SET_COUNT))]
    while waiting:
        check_deadline()
        entry = waiting.pop()
        if entry.data_off not in copied and entry.check != GIVEN_UP_CHECK:
            copied.add(entry.data_off)
            content = await content_of(volume, entry)
            await device.write(entry.offset, content)
            waiting += entries_in(entry.type, content)


def enlarge_image(path: Path, volume: Volume, size: int) -> None:
    """Replace a volume's image atomically by a larger copy. Raises BadVolumeError, DeviceError, OSError."""
    with new_image(path, size) as device:
        at_once(copy_to_larger(volume, device))
