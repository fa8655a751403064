"""Notice that a soft master, or all masters, were restored from a backup. Receipts cannot show that."""

import logging
from collections.abc import Sequence
from typing import Final

from hammer2_cluster.store.replication.outbox.batches import Batch
from hammer2_cluster.store.replication.outbox.marks import NO_BATCH, Mark
from hammer2_spec.store.merging import fits

RESTORE_LOG: Final = logging.getLogger("hammer2_cluster.restores")
RESTORED: Final = "it disagrees with the masters about its last merge, so one side was restored from a backup"


def is_restored(batches: Sequence[Batch], own: Mark | None, quorum: Mark | None) -> bool:
    """Return whether the quorum's mark does not fit a node's batches, or without any, the node's own mark."""
    own_id = None if own is None else own.batch_id
    quorum_id = NO_BATCH if quorum is None else quorum.batch_id
    if not batches:
        return own_id not in (None, quorum_id)
    parents = [batches[0].parent or own_id, *(batch.parent for batch in batches[1:])]
    return not fits([batch.id for batch in batches], parents, quorum_id)


def is_stray(batches: Sequence[Batch], own: Mark | None, quorum: Mark | None) -> bool:
    """Return whether a node's own tree may hold merged writes that the quorum has forgotten."""
    if own is None or quorum is None or own.batch_id in (NO_BATCH, quorum.batch_id):
        return False
    return own.batch_id == quorum.stray_id or is_restored(batches, own, quorum)
