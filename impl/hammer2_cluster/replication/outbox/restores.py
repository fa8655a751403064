"""Notice that a soft master, or all masters, were restored from a backup. The marks show that."""

import logging
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from hammer2_cluster.core.errors import DamagedError
from hammer2_cluster.replication.outbox.batches import Batch, read_batches
from hammer2_cluster.replication.outbox.marks import NO_BATCH, Mark, read_mark
from hammer2_cluster.storage.files.blocks import super_root_entry
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.files.replicas import Replicas
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_spec.replication.merging import fits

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


async def mark_on(volume: Volume, member: int) -> Mark | None:
    """Return a soft member's mark in the flushed version of any node."""
    replicas = Replicas.of({volume.hmp: volume}).rereading()
    live = (await replicas.roots({volume.hmp: super_root_entry(volume)})).get(dirhash(LABEL))
    return await read_mark(replicas, live, member) if live else None


async def has_stray_tree(volume: Volume, quorum: Mark | None) -> bool:
    """Read a node's batches and its own mark, and return ``is_stray``."""
    batches = []
    with suppress(DamagedError):
        batches = await read_batches(Replicas.of({volume.hmp: volume}).rereading(), volume)
    return is_stray(batches, await mark_on(volume, volume.hmp), quorum)
