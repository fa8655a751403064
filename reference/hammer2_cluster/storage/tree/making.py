"""Formatting, opening and closing a volume."""

from collections.abc import Awaitable, Callable
from contextlib import suppress

from hammer2_cluster.core.waiting import Waiting
from hammer2_cluster.original.objects import Blockref, ClusterItem
from hammer2_cluster.storage.device.device import MIN_BLOCK_BYTES, Device, DeviceError, WriteError, has_unsynced_writes
from hammer2_cluster.storage.tree.flush import sync
from hammer2_cluster.storage.tree.inode_data import DIRECTORY, InodeData
from hammer2_cluster.storage.tree.insertion import create
from hammer2_cluster.storage.tree.layout import (
    HEADER_BYTES,
    HEADER_COUNT,
    INDIRECT_RADIX,
    PROMISE_OFFSET,
    RECEIPT_OFFSET,
    header_offset,
)
from hammer2_cluster.storage.tree.lineage import Receipt, read_receipt
from hammer2_cluster.storage.tree.lookup import first_entry
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import (
    ANY_TID,
    NOTHING_CONFIRMED,
    BadVolumeError,
    Generations,
    VolumeHeader,
    check_geometry,
    generations,
)
from hammer2_models.replication import mounting
from hammer2_spec.vocabulary import INODE_BYTES, BrefType, Check, PfsType, Resolve

SUPER_ROOT_KEY = 0


async def format_volume(
    device: Device,
    volume_id: bytes,
    clid: bytes,
    *,
    slot: int = 0,
    nodes: int = 1,
    indirect_radix: int = INDIRECT_RADIX,
    check: int = Check.ISCSI32,
) -> None:
    """Format a device as an empty volume with a super-root, destroying its contents.

    volume_id, clid: 16-byte ids of this volume and of the set of volumes formatted together.
    slot, nodes: this volume's index in the set, and the size of the set, 1..8.
    Raises ValueError for an invalid size or radix, and DeviceError.
    """
    check_geometry(device.size, indirect_radix, slot, nodes)
    header = VolumeHeader(device.size, 0, 0, indirect_radix, check, volume_id, clid, slot, nodes)
    for place in range(HEADER_COUNT):
        await device.write(header_offset(place), bytes(HEADER_BYTES))
    for offset in (PROMISE_OFFSET, RECEIPT_OFFSET):
        await device.write(offset, bytes(MIN_BLOCK_BYTES))
    for offset in header.offsets():  # generation 0 has no super-root; it precedes the first flush
        await device.write(offset, header.pack())
    await device.sync()
    volume = Volume(device, header)
    await volume.lock(volume.vchain, Resolve.ALWAYS)
    bref = Blockref(BrefType.INODE, key=SUPER_ROOT_KEY)
    error, root = await create(ClusterItem(volume.vchain), None, None, bref, INODE_BYTES)
    if root is None or root.data is None:
        raise DeviceError(f"the super-root cannot be created: error {error}")
    InodeData(type=DIRECTORY, pfs_type=PfsType.SUPROOT).write(root.data)
    volume.unlock(root)
    volume.unlock(volume.vchain)
    await sync(volume, 0)
    if volume.failed:
        raise volume.failed
    await device.sync()


async def make_durable(device: Device) -> None:
    """Sync a device before it is mounted: a killed process may have left a version in the page cache only.

    Raises WriteError if that fails twice, unless the device's receipt says that its newest version is committed.
    """
    with suppress(WriteError):
        await device.sync()
        return
    try:
        await device.sync()
    except WriteError:
        with suppress(BadVolumeError):
            newest = (await generations(device)).newest
            receipt = await read_receipt(Volume(device, newest))
            if isinstance(receipt, Receipt) and receipt.tid == newest.mirror_tid:
                return
        raise


async def _settle(device: Device, found: Generations, header: VolumeHeader) -> None:
    """Record on the device which generation is current, before anything else is written. Raises WriteError."""
    for slot in mounting.settling_order(found.slots):
        if mounting.must_write(found.slots, header.generation, slot):
            is_erased = mounting.settled_content(header.generation, slot) == mounting.INVALID
            await device.write(header_offset(slot), bytes(HEADER_BYTES) if is_erased else header.pack())
            await device.sync()


def _unsettled_header(found: Generations, chosen: VolumeHeader) -> VolumeHeader:
    """Return the header by which to read a volume that cannot be settled. Raises BadVolumeError if it has no vote."""
    generation = mounting.unsettled_vote(found.slots, chosen.generation)
    if generation != mounting.NONE:
        return found.headers[generation]
    if chosen.nodes == 1:  # no other node can outvote it, and the other copy shows that nothing is newer
        return chosen
    raise BadVolumeError("a copy of its newest volume header can be neither read nor written")


async def open_volume(
    device: Device,
    hmp: int = 0,
    name: str = "",
    waiting: Waiting | None = None,
    confirmed_tid: int = NOTHING_CONFIRMED,
    *,
    latest_tid: int = ANY_TID,
    must_settle: bool = True,
    before_undoing: Callable[[Volume], Awaitable[None]] | None = None,
) -> Volume:
    """Open a volume at its current generation. Raises BadVolumeError or DeviceError.

    A generation that a crash left unconfirmed is confirmed or erased on the device.

    Args:
        device: the device that holds the volume.
        hmp: its number in the cluster.
        name: its name in messages.
        waiting: the runner's waiting primitives.
        confirmed_tid: the highest tid that any node of the cluster has confirmed.
        latest_tid: the highest tid that this node is known to have. Later generations are rejected.
        must_settle: False for read-only use. That accepts an unwritable volume, at a generation that no later mount
            gives up. Such a volume must not be written.
        before_undoing: gets the volume at a generation after ``latest_tid``, and may raise to keep that.
    """
    if has_unsynced_writes(device, before=HEADER_COUNT * HEADER_BYTES):  # a failed or interrupted flush has left them
        await device.sync()
    found = await generations(device)
    if before_undoing is not None and found.newest.mirror_tid > latest_tid:
        await before_undoing(Volume(device, found.newest, hmp))
    header = found.current(confirmed_tid, latest_tid)
    found.require_certain()
    is_settled = True
    try:
        await _settle(device, found, header)
    except WriteError:
        if must_settle:
            raise
        is_settled = False
        header = _unsettled_header(found, header)
    volume = Volume(device, header, hmp, name, waiting)
    volume.is_settled = is_settled
    volume.highest_tid = found.highest_tid
    await volume.freemap.load(device, header)
    await find_super_root(volume)
    return volume


async def find_super_root(volume: Volume) -> None:
    """Set a volume's ``super_root``. Raises BadVolumeError."""
    await volume.lock(volume.vchain, Resolve.ALWAYS)
    root = first_entry(volume.vchain, SUPER_ROOT_KEY, SUPER_ROOT_KEY)
    volume.unlock(volume.vchain)
    if root is None:
        raise BadVolumeError("there is no super-root")
    volume.super_root = root
    volume.ref(root)


async def close_volume(volume: Volume) -> None:
    """Close the device, discarding unsynced changes. Raises WriteError."""
    if volume.failed is None:
        await volume.device.sync()
    volume.device.close()
