"""Revive a master that has lost its root or its freemap, from a whole master at the same tid.

The protocol knows a disk by its identity, its promise, its tid and its content. The first three stay, and
``equal_tids_have_equal_content`` is a proved invariant. So the node forgets nothing, and needs no quorum: to the
protocol, it was only disconnected.
"""

from contextlib import suppress
from dataclasses import replace

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.errors import DamagedError, StoreError
from hammer2_cluster.store.api.monitoring.health import missing_snapshots
from hammer2_cluster.store.api.storage import notes
from hammer2_cluster.store.device.device import MIN_BLOCK_BYTES, Device, DeviceError
from hammer2_cluster.store.files.pfs import LABEL
from hammer2_cluster.store.files.view import View
from hammer2_cluster.store.replication.disks import tree_diff
from hammer2_cluster.store.replication.disks.scrub import is_damaged
from hammer2_cluster.store.tree import flush
from hammer2_cluster.store.tree.chains import dirhash
from hammer2_cluster.store.tree.enlarging import copy_to_larger
from hammer2_cluster.store.tree.inode_data import InodeData
from hammer2_cluster.store.tree.layout import PROMISE_OFFSET, RECEIPT_OFFSET
from hammer2_cluster.store.tree.making import open_volume
from hammer2_cluster.store.tree.promises import EPOCH_BITS, read_promise
from hammer2_cluster.store.tree.volume import Volume
from hammer2_cluster.store.tree.volume_header import BadVolumeError, generations


def revive(connection: Connection, node: int, size: int | None) -> bool:
    """Give a master that does not mount a copy of a peer's image. Return False if that is unsafe. Raises StoreError."""
    if connection.nodes.engine is None or node not in connection.nodes.unmountable_masters():
        return False
    engine = connection.engine
    peers = [peer for peer in range(engine.control.setup.masters) if not engine.trouble[peer]]
    connection.nodes.unmount()
    if (own := _certain(connection, node)) is None or not _has_lost_blocks(own):
        return False
    for peer in peers:
        if (twin := _certain(connection, peer)) is not None and _can_stand_in(twin, own):
            break
    else:
        return False
    if size is not None and size < twin.header.size:
        raise StoreError(f"the size is too small: node {node} needs a copy of node {peer}, {twin.header.size} bytes")
    size = size or max(own.header.size, twin.header.size)
    try:
        connection.media.revive(node, size, twin.header, lambda device: at_once(_fill(device, twin, own)))
    except (BadVolumeError, DeviceError, DamagedError) as error:
        raise StoreError(f"node {node} cannot be revived from node {peer}: {error}") from None
    connection.media.note(notes.UNREADABLE, {}, [node])
    connection.nodes.reopen([node])
    connection.nodes.retry()
    return True


def _certain(connection: Connection, node: int) -> Volume | None:
    """Return a node's volume for reading, if its version and its promise are beyond doubt."""
    if (device := connection.devices[node]) is None:
        return None
    with suppress(BadVolumeError, DeviceError):
        found = at_once(generations(device))
        has_promise = at_once(read_promise(device)) or not found.highest_tid >> EPOCH_BITS  # zeros read as none
        if found.is_confirmed and not found.doubt and has_promise:
            return Volume(device, found.newest, node)
    return None


def _has_lost_blocks(volume: Volume) -> bool:
    try:
        at_once(volume.freemap.load(volume.device, volume.header))
    except (BadVolumeError, DeviceError):
        return True
    return at_once(is_damaged(volume, check_deadline))


def _can_stand_in(twin: Volume, own: Volume) -> bool:
    """Return whether a volume is whole, and has another's version and snapshots."""
    if (twin.header.mirror_tid, twin.header.lineage) != (own.header.mirror_tid, own.header.lineage):
        return False
    return not _has_lost_blocks(twin) and twin.hmp not in missing_snapshots(View({twin.hmp: twin, own.hmp: own}))


async def _fill(device: Device, twin: Volume, own: Volume) -> None:
    await copy_to_larger(twin, device, own.header)
    for offset in (PROMISE_OFFSET, RECEIPT_OFFSET):
        await device.write(offset, await own.device.read(offset, MIN_BLOCK_BYTES))
    volume = await open_volume(device, own.hmp)
    view = View({own.hmp: volume})
    root = InodeData.read(await view.replicas.inode(view.live))
    await tree_diff.edit_root(volume, dirhash(LABEL), replace(root, pfs_fsid=own.header.volume_id))
    await flush.sync_beside(volume)
