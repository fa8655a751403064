"""Move a volume to a larger device. It keeps its identity, its promise and its version, and therefore its vote."""

from dataclasses import replace
from pathlib import Path

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.storage.device.device import Device, DisconnectedError, ReadError
from hammer2_cluster.storage.tree.block_table import BlockTable
from hammer2_cluster.storage.tree.blockref import GIVEN_UP_CHECK
from hammer2_cluster.storage.tree.freemap import Freemap
from hammer2_cluster.storage.tree.images import new_image
from hammer2_cluster.storage.tree.lineage import read_receipt, store_receipt
from hammer2_cluster.storage.tree.old_images import set_aside
from hammer2_cluster.storage.tree.promises import read_promise, write_promise
from hammer2_cluster.storage.tree.volume import Volume, content_of, entries_in
from hammer2_spec.vocabulary import SET_COUNT


async def copy_to_larger(volume: Volume, device: Device, owner: Volume | None = None) -> bool:
    """Copy a freshly opened volume durably to a larger device of zeros. Raises BadVolumeError, DeviceError.

    Return whether the copy is whole. A block that cannot be read is left out, so the old device must then be kept.
    owner: another node's volume, whose slot, volume id, promise and receipt the copy gets.
    """
    owner = owner or volume
    is_whole = await _copy_blocks(volume, device)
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
    return is_whole


async def _copy_blocks(volume: Volume, device: Device) -> bool:
    is_whole = True
    copied = set()
    waiting = [*iter(BlockTable(volume.header.sroot, 0, SET_COUNT))]
    while waiting:
        check_deadline()
        entry = waiting.pop()
        if entry.data_off not in copied and entry.check != GIVEN_UP_CHECK:
            copied.add(entry.data_off)
            try:
                content = await content_of(volume, entry)
            except DisconnectedError:
                raise
            except ReadError:
                is_whole = False
                continue
            await device.write(entry.offset, content)
            waiting += entries_in(entry.type, content)
    return is_whole


def enlarge_image(path: Path, volume: Volume, size: int) -> None:
    """Replace a volume's image atomically by a larger copy. Raises BadVolumeError, DeviceError, OSError.

    Unless the copy is whole, the old image stays until ``retire_image``.
    """
    is_whole = False
    with new_image(path, size, lambda: None if is_whole else set_aside(path)) as device:
        is_whole = at_once(copy_to_larger(volume, device))
