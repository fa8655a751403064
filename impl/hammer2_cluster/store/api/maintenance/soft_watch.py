"""Find the soft masters with writes to merge, without a lock. A soft write changes no tid, so no header shows it."""

from contextlib import suppress
from typing import Final

from hammer2_cluster.core.errors import DamagedError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.store.device.device import DeviceError
from hammer2_cluster.store.replication.outbox.batches import MemberError, SoftView
from hammer2_cluster.store.replication.outbox.member import flushed_volume
from hammer2_cluster.store.tree.inode_data import InodeData
from hammer2_cluster.store.tree.members import Members
from hammer2_cluster.store.tree.volume_header import BadVolumeError
from hammer2_spec.original.decision.resolve import majority
from hammer2_spec.vocabulary import PfsType


class SoftWatch:
    """Remembers the type of each disk, so that a store without soft masters costs no further reads."""

    def __init__(self) -> None:
        self._roots: Final[dict[bytes, InodeData]] = {}
        """By volume id."""

    def mergeable(self, members: Members) -> frozenset[int]:
        """Return the soft masters with writes, if a majority of the masters answers."""
        nodes = set()
        for node, found in reversed([*enumerate(members.found)]):
            if found is None:
                continue
            root = self._roots.get(found.newest.volume_id)
            if root is None or root.pfs_type == PfsType.SOFT_MASTER:
                with suppress(BadVolumeError, DeviceError, DamagedError, MemberError):  # a writer may have outrun it
                    view = SoftView(at_once(flushed_volume(deref(members.devices[node]), node)))
                    if (root := view.inode_of(view.live)) is not None:
                        self._roots[found.newest.volume_id] = root
                    if view.has_writes:
                        nodes.add(node)
            if root is not None and root.pfs_type == PfsType.MASTER:  # the masters come first
                answering = sum(master is not None for master in members.found[: root.pfs_nmasters])
                return frozenset(nodes if answering >= majority(root.pfs_nmasters) else ())
        return frozenset()
