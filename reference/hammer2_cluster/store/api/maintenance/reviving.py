"""Revive a master that has lost its root or its freemap, from a whole master at the same tid.

The protocol knows a disk by its identity, its promise, its tid and its content. The first three stay, and
``equal_tids_have_equal_content`` is a proved invariant. So the node forgets nothing, and needs no quorum: to the
protocol, it was only disconnected.
"""

from contextlib import suppress
from dataclasses import replace

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.disks.scrub import is_damaged
from hammer2_cluster.replication.errors import DamagedError, StoreError
from hammer2_cluster.storage.device.device import Device, DeviceError
from hammer2_cluster.storage.files.directory import with_name
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.enlarging import copy_to_larger
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.storage.tree.promises import EPOCH_BITS, read_promise
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, generations
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.client.diagnosis import advice_on_mounts
from hammer2_cluster.store.api.monitoring.health import missing_snapshots
from hammer2_cluster.store.api.storage import notes


class RefusedError(StoreError):
    """A revival would be unsafe, or would not help."""


def revive(connection: Connection, node: int, size: int | None) -> None:
    """Give a master that does not mount a copy of a peer's image. Raises RefusedError, StoreError."""
    if (engine := connection.nodes.engine) is None:
        raise RefusedError(f"no master can be mounted; {advice_on_mounts(())}")
    masters = range(engine.control.setup.masters)
    candidates = connection.nodes.unmountable_masters() - {node}
    connection.nodes.unmount()
    try:
        own, twin = _with_twin(connection, node, masters)
    except RefusedError as refusal:
        revivable = []
        for other in candidates:
            with suppress(RefusedError):
                _with_twin(connection, other, masters)
                revivable.append(other)
        raise RefusedError(f"{refusal}; {advice_on_mounts(revivable)}") from None
    peer = twin.hmp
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


def _with_twin(connection: Connection, node: int, masters: range) -> tuple[Volume, Volume]:
    """Return a node's volume, and a whole one with the same version and snapshots. Raises RefusedError."""
    own = _certain(connection, node)
    if not _has_lost_blocks(own):
        raise RefusedError(f"node {node} has lost no block")
    obstacles = []
    for peer in (master for master in masters if master != node):
        try:
            twin = _certain(connection, peer)
            _require_stand_in(twin, own)
        except RefusedError as obstacle:
            obstacles.append(str(obstacle))
        else:
            return own, twin
    raise RefusedError(f"no other master can be copied ({', '.join(obstacles) or 'there is none'})")


def _certain(connection: Connection, node: int) -> Volume:
    """Return a node's volume for reading. Raises RefusedError unless its version and its promise are beyond doubt."""
    if (device := connection.devices[node]) is None:
        raise RefusedError(f"node {node} is not there")
    try:
        found = at_once(generations(device))
        promise = at_once(read_promise(device))
    except (BadVolumeError, DeviceError) as error:
        raise RefusedError(with_name(f"node {node}", error)) from None
    if found.doubt or not found.is_confirmed:
        raise RefusedError(f"node {node} has no certain version: {found.doubt or 'its last write is unconfirmed'}")
    if not promise and found.highest_tid >> EPOCH_BITS:  # zeros read as none
        raise RefusedError(f"node {node} has lost its promise")
    return Volume(device, found.newest, node)


def _has_lost_blocks(volume: Volume) -> bool:
    try:
        at_once(volume.freemap.load(volume.device, volume.header))
    except BadVolumeError, DeviceError:
        return True
    return at_once(is_damaged(volume, check_deadline))


def _require_stand_in(twin: Volume, own: Volume) -> None:
    if (twin.header.mirror_tid, twin.header.lineage) != (own.header.mirror_tid, own.header.lineage):
        raise RefusedError(f"node {twin.hmp} has another version")
    if _has_lost_blocks(twin):
        raise RefusedError(f"node {twin.hmp} is damaged too")
    if lack := missing_snapshots(View({twin.hmp: twin, own.hmp: own})).get(twin.hmp):
        raise RefusedError(f"node {twin.hmp} {lack}")


async def _fill(device: Device, twin: Volume, own: Volume) -> None:
    if not await copy_to_larger(twin, device, own):
        raise DamagedError(f"a block of node {twin.hmp} cannot be read")
    volume = await open_volume(device, own.hmp)
    view = View({own.hmp: volume})
    root = InodeData.read(await view.replicas.inode(view.live))
    await tree_diff.edit_root(volume, dirhash(LABEL), replace(root, pfs_fsid=own.header.volume_id))
    await flush.sync_beside(volume)
