"""The points in a node's work at which a fault can be aimed.

A fault at a random time seldom hits a short window, such as that between the two copies of a volume header. So the
simulator names each disk call and request as a ``Point``, and the rule ``aim`` waits for a chosen one. A disk call's
point follows from offsets in the disk format, so the store needs no hooks for it.
"""

from collections.abc import Sequence
from enum import StrEnum
from typing import Final

from hammer2_cluster.storage.device.crash import Write
from hammer2_cluster.storage.tree.layout import (
    HEADER_BYTES,
    NODE_OFFSET,
    PROMISE_OFFSET,
    RECEIPT_OFFSET,
    RESERVED_BYTES,
    ZONE_BYTES,
)
from hammer2_cluster.store.network import messages


class Point(StrEnum):
    """The moment before a call of a disk, or before a served node answers a request."""

    HEADER_READ = "read of a header"
    BLOCK_READ = "read of a block"
    PROMISE = "promise"
    PROMISE_SYNC = "sync of the promise"
    BLOCK = "block"
    FREEMAP = "freemap"
    TREE_SYNC = "sync of the tree"
    FIRST_HEADER = "first header"
    FIRST_HEADER_SYNC = "sync of the first header"
    SECOND_HEADER = "second header"
    SECOND_HEADER_SYNC = "sync of the second header"
    RECEIPT = "receipt"
    LOCK_REQUEST = "Lock"
    READ_REQUEST = "Read"
    COMMIT_REQUEST = "Commit"
    FREEZE_REQUEST = "Freeze"
    UNLOCK_REQUEST = "Unlock"


FLUSH: Final = (
    Point.BLOCK,
    Point.FREEMAP,
    Point.TREE_SYNC,
    Point.FIRST_HEADER,
    Point.FIRST_HEADER_SYNC,
    Point.SECOND_HEADER,
    Point.SECOND_HEADER_SYNC,
)
READS: Final = (Point.HEADER_READ, Point.BLOCK_READ, Point.LOCK_REQUEST, Point.READ_REQUEST, Point.FREEZE_REQUEST)
"""The points after which the disk's next call is a read."""
REQUESTS: Final[dict[type, Point]] = {
    messages.Lock: Point.LOCK_REQUEST,
    messages.Read: Point.READ_REQUEST,
    messages.Commit: Point.COMMIT_REQUEST,
    messages.Freeze: Point.FREEZE_REQUEST,
    messages.Unlock: Point.UNLOCK_REQUEST,
}
_SYNCS: Final = {
    Point.PROMISE: Point.PROMISE_SYNC,
    Point.FIRST_HEADER: Point.FIRST_HEADER_SYNC,
    Point.SECOND_HEADER: Point.SECOND_HEADER_SYNC,
}


def of_read(offset: int) -> Point:
    """Return the point of a read."""
    return Point.HEADER_READ if offset < NODE_OFFSET else Point.BLOCK_READ


def of_write(offset: int) -> Point:
    """Return the point of a write."""
    if offset < NODE_OFFSET:
        return Point.SECOND_HEADER if offset // HEADER_BYTES % 2 else Point.FIRST_HEADER
    if PROMISE_OFFSET <= offset < RECEIPT_OFFSET:
        return Point.PROMISE
    if offset == RECEIPT_OFFSET:
        return Point.RECEIPT
    return Point.FREEMAP if offset % ZONE_BYTES < RESERVED_BYTES else Point.BLOCK


def of_sync(unsynced: Sequence[Write]) -> Point:
    """Return the point of the sync that follows these writes."""
    if not unsynced:
        return Point.TREE_SYNC
    return _SYNCS.get(of_write(unsynced[-1].offset), Point.TREE_SYNC)
