"""Evidence on each disk that exposes an image restored from a backup.

The protocol assumes that a node never forgets. A restored node does, so a majority can miss an acknowledged write and
start a second history. Each volume header therefore says which writes every master took part in, and a receipt beside
the promise names the last version that the node knows to be committed. Every later version must agree with the receipt.
"""

import struct
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Final, NamedTuple

from fastcrc import crc32

from hammer2_cluster.core import contracts
from hammer2_cluster.core.unknown import UNKNOWN, Unknown, read_twice
from hammer2_cluster.storage.device.device import MIN_BLOCK_BYTES, Device, DeviceError
from hammer2_cluster.storage.tree.layout import RECEIPT_OFFSET
from hammer2_cluster.storage.tree.promises import EPOCH_BITS, SOFT_WRITE
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import ANY_TID

_RUN: Final = struct.Struct("<QQ")
"""The tids of the first and the last write of a node's latest unbroken run of writes."""
_RECEIPT: Final = struct.Struct("<QQB")


class Receipt(NamedTuple):
    """A committed version."""

    tid: int
    write: int
    """The tid of its last write. Opening a session changes ``tid`` only."""
    nodes: int
    """One bit for each node that this write was sent to."""


@contracts.require(lambda first, last, previous, tid: first <= last + 1 and last <= previous < tid, costly=True)
@contracts.ensure(lambda tid, result: result[0] <= tid == result[1], "the run includes the write", costly=True)
@contracts.ensure(
    lambda last, previous, result: last == previous or result[0] > previous, "a gap ends a run", costly=True
)
def extend_run(first: int, last: int, previous: int, tid: int) -> tuple[int, int]:
    """Add write ``tid``, which follows write ``previous``, to a node's run."""
    return (first if last == previous else tid), tid


def after_write(lineage: bytes, tid: int, nodes: Collection[int]) -> bytes:
    """Return the lineage after a write that was sent to these nodes."""
    runs = list(_RUN.iter_unpack(lineage))
    if not any(lineage):  # the history is unknown, so every node starts with an empty run
        runs = [(tid, tid - 1)] * len(runs)
    previous = max(last for _, last in runs)
    for node, (first, last) in enumerate(runs):
        if node in nodes:
            runs[node] = extend_run(first, last, previous, tid)
    return b"".join(_RUN.pack(*run) for run in runs)


def last_write(lineage: bytes) -> int:
    """Return the tid of a version's last write, which a restamp does not change, or 0 if it is unknown."""
    return int(max(last for _, last in _RUN.iter_unpack(lineage)))


class Version(NamedTuple):
    """A version of the live PFS."""

    tid: int
    lineage: bytes


def shared_tid(one: Version, other: Version, committed: Iterable[int]) -> int:
    """Return a tid up to which two versions are known to have the same history, or ANY_TID if they are equal.

    committed: tids from receipts. Every later version descends from those.
    """
    if (one.tid | other.tid) & SOFT_WRITE:
        return 0
    if last_write(one.lineage) == last_write(other.lineage) != 0:
        return ANY_TID
    older, newer = sorted((one, other))
    ancestors = [newer.tid, *(tid for run in _RUN.iter_unpack(newer.lineage) for tid in run)]

    def is_ancestor(tid: int) -> bool:
        """A session builds each of its versions on the one before."""
        return any(tid <= ancestor and tid >> EPOCH_BITS == ancestor >> EPOCH_BITS for ancestor in ancestors)

    by_receipt = [tid for tid in committed if tid <= older.tid]
    return max((*by_receipt, *filter(is_ancestor, (older.tid, last_write(older.lineage)))), default=0)


def contradicts(lineage: bytes, receipt: Receipt) -> bool:
    """Return whether a version at or after the receipt's belongs to another history."""
    if not any(lineage):
        return False
    for node, (first, last) in enumerate(_RUN.iter_unpack(lineage)):
        was_sent_the_write = receipt.nodes >> node & 1
        if was_sent_the_write and last < receipt.write:
            return True
        if not was_sent_the_write and first <= receipt.write <= last:
            return True
    return False


def receipt_for(lineage: bytes, tid: int) -> Receipt:
    """Return the receipt that says that a version is committed."""
    lasts = [last for _, last in _RUN.iter_unpack(lineage)]
    writers = sum(1 << node for node, last in enumerate(lasts) if last == max(lasts))
    return Receipt(tid, max(lasts), writers)


async def write_receipt(volume: Volume, tid: int, committed: int | None = None) -> Receipt | None:
    """Note that version ``tid`` is committed, if the volume holds it, and return the note. Nothing waits for its sync.

    committed: the tid to note instead, if only an earlier version with the same last write is known to be committed.
    """
    if volume.failed or volume.header.mirror_tid != tid:
        return None
    receipt = receipt_for(volume.header.lineage, committed or tid)
    with suppress(DeviceError):
        await store_receipt(volume.device, receipt)
    return receipt


async def store_receipt(device: Device, receipt: Receipt | Unknown) -> None:
    """Write a receipt, or a block that reads as an unknown one. Raises WriteError."""
    block = b"?" * MIN_BLOCK_BYTES if isinstance(receipt, Unknown) else _sealed(_RECEIPT.pack(*receipt))
    await device.write(RECEIPT_OFFSET, block)


async def read_receipt(volume: Volume) -> Receipt | Unknown | None:
    """Return the volume's receipt, or None if it has none for a version that it holds."""
    receipt = await read_twice(_stored_receipt, volume)
    return None if isinstance(receipt, Receipt) and receipt.tid > volume.header.mirror_tid else receipt


async def _stored_receipt(volume: Volume) -> Receipt | Unknown | None:
    try:
        block = await volume.device.read(RECEIPT_OFFSET, MIN_BLOCK_BYTES)
    except DeviceError:
        return UNKNOWN
    if block == _sealed(block[: _RECEIPT.size]):
        return Receipt(*_RECEIPT.unpack_from(block))
    return None if block == bytes(len(block)) else UNKNOWN


async def committed_tid(volume: Volume) -> int:
    """Return a tid up to which the volume's version is known to be committed: that on its receipt, or 0."""
    receipt = await read_receipt(volume)
    return receipt.tid if isinstance(receipt, Receipt) else 0


def _sealed(fields: bytes) -> bytes:
    return (fields + crc32.iscsi(fields).to_bytes(4, "little")).ljust(MIN_BLOCK_BYTES, b"\0")
