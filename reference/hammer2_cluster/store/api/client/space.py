"""Win back space that holds no content: the copies of deleted snapshots, and the gaps between small blocks."""

from collections.abc import Callable

from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.replication.errors import ClusterError, NoSpaceError
from hammer2_cluster.storage.files.file_data import is_fragmented
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.client.nodes import Mode


def with_all_space(connection: Connection, commit: Callable[[], None]) -> None:
    """Run a commit, and once more if it lacked space that can be freed. Raises the errors of ``commit``.

    Deleted snapshots hold such space. So does a version that a resync has pinned, until the next mount.
    """
    try:
        commit()
    except NoSpaceError:
        connection.diagnosis.take_notes()
        engine = connection.nodes.engine
        volumes = [] if engine is None else filter(None, engine.chains.volumes)
        was_pinned = any(volume.freemap.keeps_freed_space for volume in volumes)
        connection.nodes.unmount()
        if not (drop_deleted_snapshots(connection) or was_pinned):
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
    """Let the engine compact the fragmented nodes, and return whether there were any. Raises TimedOutError."""
    if not has_fragmented_node(connection):
        return False
    connection.in_mode(Mode.PATIENT, lambda: connection.engine.compact(0, connection.patience))
    connection.nodes.unmount()  # until the next session, this engine would take the nodes for lagging
    return True


def has_fragmented_node(connection: Connection) -> bool:
    """Return whether a compaction may gain space. Raises DivergedError."""
    try:
        volumes = connection.engine.chains.volumes
    except QuorumLostError:  # no node mounts, which the caller's next step explains
        return False
    return any(map(is_fragmented, filter(None, volumes)))
