"""Find the soft masters with writes to merge, without a lock. A soft write changes no tid, so no header shows it."""

from collections.abc import Collection
from contextlib import suppress

from hammer2_cluster.core.errors import DamagedError
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.outbox.batches import LOST_ID, MemberError, SoftView
from hammer2_cluster.replication.outbox.marks import Mark
from hammer2_cluster.replication.outbox.member import flushed_volume
from hammer2_cluster.storage.device.device import DeviceError
from hammer2_cluster.storage.tree.members import Members
from hammer2_cluster.storage.tree.volume_header import BadVolumeError


def waiting_batches(members: Members, candidates: Collection[int]) -> frozenset[tuple[int, bytes]]:
    """Return the node and the id of each batch to merge or to drop. Unreadable writes wait for a requested merge."""
    waiting: set[tuple[int, bytes]] = set()
    for node, (device, found, _) in enumerate(zip(*members, strict=True)):
        if node in candidates and device and found:
            with suppress(BadVolumeError, DeviceError, DamagedError, MemberError):  # a writer may have outrun it
                view = SoftView(at_once(flushed_volume(device, node)))
                mark = view.mark if view.batches else None
                unread = {part.batch_key for part in mark.unread} if isinstance(mark, Mark) else set()
                readable = (batch for batch in view.batches if batch.key not in unread and batch.id != LOST_ID)
                waiting.update((node, batch.id) for batch in readable if batch.space)
    return frozenset(waiting)
