"""Check every block of the nodes, and compare their files, while other clients go on."""

from collections.abc import Collection
from typing import Final, NamedTuple

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.disks.comparison import DataDigests, differences, files_on
from hammer2_cluster.replication.resynchronization import checkpoint
from hammer2_cluster.storage.device.device import Device, DeviceError
from hammer2_cluster.storage.device.frozen_queue import LostView, lost_views
from hammer2_cluster.storage.files.directory import shown
from hammer2_cluster.storage.files.fsck import fsck
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.volume_header import BadVolumeError
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.client.long_work import frozen
from hammer2_cluster.store.api.client.operation import Turn
from hammer2_cluster.store.api.monitoring.health import missing_snapshots

_MAX_RENEWALS: Final = 4


class Audit(NamedTuple):
    """The result of an audit. Each node present is either checked or unchecked."""

    checked: dict[int, bytes]
    """The volume id of each node that was read to the end."""
    problems: dict[int, str]
    """The first fault of each checked node that has one."""
    unchecked: dict[int, LostView]

    def objection(self, node: int) -> str:
        """Return why a node cannot be called healthy, or the empty string."""
        if node in self.unchecked:
            return self.unchecked[node].cause
        return self.problems.get(node, "")


def volume_ids(connection: Connection) -> dict[int, bytes]:
    """Return the volume id of each node present."""
    return {node: found.newest.volume_id for node, found in enumerate(connection.nodes.members().found) if found}


def audit(turn: Turn, in_sync: Collection[int], *, renews_views: bool) -> Audit:
    """Read every block of the nodes present.

    Args:
        turn: it is left while the blocks are read.
        in_sync: the nodes that must also have every snapshot, and no checkpoint.
        renews_views: begin again if a node drops its view. The new view may displace that of another client.
    """
    result = _audit_once(turn, in_sync)
    for _ in range(_MAX_RENEWALS if renews_views else 0):
        earlier = result.unchecked
        if not any(view.is_renewable for view in earlier.values()):
            break
        result = _audit_once(turn, in_sync)
        for node in earlier.keys() - result.checked.keys():
            result.unchecked.setdefault(node, earlier[node])
    return result


def _problems_of_nodes_in_sync(connection: Connection, confirmed_tid: int, in_sync: Collection[int]) -> dict[int, str]:
    """Return the nodes that are in sync, but keep an old checkpoint or lack a snapshot."""
    volumes = connection.volumes(confirmed_tid)
    problems = {}
    for node, volume in volumes.items():
        if node in in_sync and at_once(checkpoint.is_outdated(volume, dirhash(LABEL))):
            problems[node] = "it keeps the checkpoint of an earlier resync"
    return problems | {node: cause for node, cause in missing_snapshots(View(volumes)).items() if node in in_sync}


def _audit_once(turn: Turn, in_sync: Collection[int]) -> Audit:
    connection = turn.connection
    confirmed_tid = connection.confirmed_tid()
    problems = _problems_of_nodes_in_sync(connection, confirmed_tid, in_sync)
    ids = volume_ids(connection)
    files = {}
    with frozen(turn) as devices:
        for node, device in enumerate(devices):
            if device is None:
                continue
            digests = DataDigests()
            try:
                if problem := at_once(_first_problem(device, confirmed_tid, digests)):
                    problems[node] = problem
                else:
                    files[node] = at_once(files_on(device, confirmed_tid, digests))
            except (BadVolumeError, DeviceError) as error:
                problems[node] = str(error)
    unchecked = lost_views(devices)
    for node in unchecked:
        for results in (ids, problems, files):
            results.pop(node, None)
    for difference in differences(files):
        for group in difference.groups[1:]:
            problems |= dict.fromkeys(group, f"{shown(difference.name)} differs between nodes")
    return Audit(ids, problems, unchecked)


async def _first_problem(device: Device, confirmed_tid: int, digests: DataDigests) -> str:
    async for progress in fsck(device, confirmed_tid, digests.add):
        check_deadline()
        if progress.problems:
            return str(progress.problems[0])
    return ""
