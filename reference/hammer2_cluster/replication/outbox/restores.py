"""Notice that a soft master, or all masters, were restored from a backup. The marks show that."""

import logging
from collections.abc import Sequence
from typing import Final

from hammer2_cluster.core.unknown import UNKNOWN, Unknown
from hammer2_cluster.replication.outbox.batches import LOST_ID, Batch, read_batches
from hammer2_cluster.replication.outbox.marks import NO_BATCH, Mark, read_mark
from hammer2_cluster.storage.files.blocks import super_root_entry
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.files.replicas import Replicas, at_key
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_models.replication.merging import fits

RESTORE_LOG: Final = logging.getLogger("hammer2_cluster.restores")
RESTORED: Final = "it disagrees with the masters about its last merge, so one side was restored from a backup"


def is_restored(batches: Sequence[Batch], own: Mark | Unknown | None, quorum: Mark | None) -> bool | Unknown:
    """Return whether the quorum's mark does not fit a node's batches, or without any, the node's own mark."""
    quorum_id = NO_BATCH if quorum is None else quorum.batch_id
    ids = [batch.id for batch in batches]
    first_parent = batches[0].parent if batches else None
    if first_parent is None and quorum_id not in ids:
        if isinstance(own, Unknown):
            return own
        first_parent = None if own is None else own.batch_id
    if not batches:
        return first_parent not in (None, quorum_id)
    if LOST_ID in ids and quorum_id not in (NO_BATCH, first_parent, *ids):  # the mark may name the lost batch
        return UNKNOWN
    return not fits(ids, [first_parent, *(batch.parent for batch in batches[1:])], quorum_id)


def is_stray(
    batches: Sequence[Batch] | Unknown, own: Mark | Unknown | None, quorum: Mark | Unknown | None
) -> bool | Unknown:
    """Return whether a node's own tree may hold merged writes that the quorum has forgotten."""
    if own is None or quorum is None or (isinstance(own, Mark) and own.batch_id == NO_BATCH):
        return False
    if isinstance(quorum, Unknown):
        return quorum
    if isinstance(own, Mark) and own.batch_id in (quorum.batch_id, quorum.stray_id):
        return own.batch_id != quorum.batch_id
    if isinstance(batches, Unknown):
        return batches
    restored = is_restored(batches, own, quorum)
    if isinstance(own, Unknown) and (restored is not False or quorum.stray_id != NO_BATCH):
        return own
    return restored


async def mark_on(volume: Volume, member: int) -> Mark | Unknown | None:
    """Return a soft member's mark in the flushed version of any node."""
    replicas = Replicas.of({volume.hmp: volume}).rereading()
    live = at_key(await replicas.roots({volume.hmp: super_root_entry(volume)}), dirhash(LABEL))
    return await read_mark(replicas, live, member) if isinstance(live, dict) else live


async def has_stray_tree(volume: Volume, quorum: Mark | Unknown | None) -> bool | Unknown:
    """Read a node's batches and its own mark, and return ``is_stray``."""
    batches = await read_batches(Replicas.of({volume.hmp: volume}).rereading(), volume)
    return is_stray(batches, await mark_on(volume, volume.hmp), quorum)
