"""Win back space that holds no content: the copies of deleted snapshots, and the gaps between small blocks."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.client.nodes import Mode
from hammer2_cluster.store.api.errors import ClusterError, NoSpaceError
from hammer2_cluster.store.device.device import DeviceError
from hammer2_cluster.store.files.file_data import is_fragmented
from hammer2_cluster.store.replication.disks.compaction import compact
from hammer2_cluster.store.tree.making import open_volume
from hammer2_cluster.store.tree.volume_header import BadVolumeError


def with_all_space(connection: Connection, commit: Callable[[], None]) -> None:
    """Run a commit, and once more if it lacked space and some can be won back. Raises the errors of ``commit``."""
    try:
        commit()
    except NoSpaceError:
        connection.diagnosis.take_notes()
        connection.nodes.unmount()
        has_dropped = drop_deleted_snapshots(connection)
        has_compacted = compact_nodes(connection)
        if not (has_dropped or has_compacted):
            raise
        commit()


def drop_deleted_snapshots(connection: Connection) -> bool:
    """Drop the copies of snapshots whose deletion is committed, and return whether any were dropped.

    A failure is no error of the caller's operation: the copies only take up space until the next attempt.
    """
    try:
        view = connection.view()
        masters = connection.engine.control.setup.masters
        writers = {node for node, root in view.live.items() if node < masters and root.mirror_tid == view.tid}
        keys = [key for key, copies in view.catalog.deleted.items() if not writers.isdisjoint(copies)]
        if keys:
            connection.write(lambda filesystem: filesystem.drop_deleted_snapshots(keys))
    except ClusterError:
        connection.diagnosis.take_notes()
        connection.nodes.unmount()
        return False
    return bool(keys)


def compact_nodes(connection: Connection) -> bool:
    """Compact the fragmented nodes, and return whether there were any. Raises DivergedError, TimedOutError."""
    try:
        volumes = connection.engine.chains.volumes
    except QuorumLostError:  # no node mounts, which the caller's next step explains
        return False
    fragmented = [volume.hmp for volume in volumes if volume and is_fragmented(volume)]

    def compact_each() -> None:
        confirmed = connection.confirmed_tid()
        for device in filter(None, (connection.devices[node] for node in fragmented)):
            with suppress(BadVolumeError, DeviceError):  # the node keeps its tree, and the next write meets the fault
                at_once(compact(partial(open_volume, device, confirmed_tid=confirmed), check_deadline))

    if fragmented:
        connection.nodes.unmount()
        connection.in_mode(Mode.PATIENT, compact_each)
    return bool(fragmented)
