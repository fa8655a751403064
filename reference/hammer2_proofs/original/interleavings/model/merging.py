"""The outbox of a soft master in the model. Its decisions are the functions of the specification."""

from hammer2_cluster.reference import FILE_NAME
from hammer2_models.replication import merging
from hammer2_models.replication.merging import Verdict, Write
from hammer2_proofs.original.interleavings.model.values import Batch, Version

Outbox = tuple[Batch, ...]


def _ids(outbox: Outbox) -> list[int]:
    """A batch is named after its last write, so each write renews the id."""
    return [batch.stamp for batch in outbox]


def shown(outbox: Outbox, disk: Version) -> int:
    """Return the stamp that a soft read gives."""
    pending = outbox[merging.covered(_ids(outbox), disk.mark) :]
    return pending[-1].stamp if pending else disk.stamp


def with_write(outbox: Outbox, disk: Version, seen: int, stamp: int) -> Outbox:
    """Write to the open batch, unless that holds a write which the writer has not seen."""
    base = merging.base_of(FILE_NAME, {FILE_NAME: seen}, shown(outbox, disk))
    if outbox and not outbox[-1].is_sealed and outbox[-1].stamp == base:
        return (*outbox[:-1], outbox[-1]._replace(stamp=stamp))
    return (*outbox, Batch(base, stamp))


def sealed(outbox: Outbox) -> Outbox:
    """End the open batch."""
    return tuple(batch._replace(is_sealed=True) for batch in outbox)


def merged(outbox: Outbox, version: Version) -> Version:
    """Return the quorum's version with the batches that it lacks, still under its old tid."""
    batches = outbox[merging.covered(_ids(outbox), version.mark) :]
    writes = [Write(batch.base, batch.stamp) for batch in batches]
    for batch, verdict in zip(batches, merging.verdicts(writes, version.stamp), strict=True):
        if verdict is Verdict.APPLY:
            version = version._replace(stamp=batch.stamp)
        elif verdict is Verdict.CONFLICT:
            version = version._replace(copies=(*version.copies, batch.stamp))
        version = version._replace(mark=batch.stamp)
    return version


def without_merged(outbox: Outbox, committed: Version, disk: Version) -> Outbox:
    """Drop the batches that the node no longer needs."""
    return outbox[merging.droppable(_ids(outbox), committed.mark, disk.mark) :]
