"""Read the image of a node that takes no part, before ``replace`` destroys it. The mount has compared all others."""

from contextlib import suppress

from hammer2_cluster.replication.errors import NoQuorumError, StoreError
from hammer2_cluster.replication.failure.restores import refusal, refusal_as_too_old
from hammer2_cluster.storage.device.device import Device, DeviceError
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.storage.tree.images import Descent, descent_of, newest_header
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import BadVolumeError
from hammer2_cluster.store.api.client.connection import Connection, peek


def is_left_out(connection: Connection, node: int) -> bool:
    """Return whether no version of a node is mounted."""
    engine = connection.engine
    return not (engine.failures.is_mounted(node) and engine.control.now.node(node).durable_tid)


def holders_of(connection: Connection, view: View) -> dict[int, Volume]:
    """Return the volumes with the viewed version, less those that have dropped out since. Raises NoQuorumError."""
    volumes = connection.volumes(view.tid)
    current = [node for node, root in view.live.items() if root.mirror_tid == view.tid and node in volumes]
    if not current:
        raise NoQuorumError(f"no quorum: {connection.diagnosis.causes()}")
    return {node: volumes[node] for node in current}


def require_same_history(connection: Connection, node: int) -> None:
    """Raise StoreError for the image of another store, and DivergedError for one whose writes this store may lack."""
    view = connection.view()
    if not is_left_out(connection, node):
        return
    # The view also reads the disks of nodes that are left out, so its first node may be this very one.
    holders = holders_of(connection, view)
    current = holders[min(holders, key=lambda other: is_left_out(connection, other))].header
    with connection.media.image_of(node) as local_image:
        image = local_image or connection.nodes.members().devices[node]
        try:
            if image is None or (header := newest_header(image)) is None:
                return
        except BadVolumeError as error:
            raise StoreError(f"node {node} cannot be replaced: {error}; move its image away first") from None
        if header.clid != current.clid:
            raise StoreError(
                f"node {node} cannot be replaced, it has the image of another store; "
                "move it away first, or change the link to it"
            )
        if header.slot != node and header.slot in connection.engine.soft_types:
            raise StoreError(
                f"node {node} cannot be replaced, it has an image of node {header.slot}, which may hold "
                "pending writes; give it back its name, or move it away"
            )
        descent = descent_of(image, header, current)
        if descent is Descent.TOO_OLD_TO_TELL:
            raise refusal_as_too_old(node)
        if descent is Descent.FORKED:
            raise refusal(node, "the other nodes lack")


def readable_volume(image: Device | None, node: int, tid: int) -> dict[int, Volume]:
    """Return the node with its volume, or nothing if its disk is dead."""
    if image is not None:
        with suppress(BadVolumeError, DeviceError):
            return {node: peek(image, tid, node)}
    return {}
