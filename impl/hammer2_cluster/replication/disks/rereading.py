"""Read a block again before it counts as lost."""

from collections.abc import Awaitable, Callable

from hammer2_cluster.storage.files.blocks import Block
from hammer2_cluster.storage.tree.blockref import Entry

Read = Callable[[int, Entry], Awaitable[Block]]


async def read_twice(read: Read, node: int, entry: Entry) -> Block:
    """Return a good block, or the result of a second attempt.

    This is for a block that may have no other copy, and whose loss has lasting effects. One transient error must not
    have those.
    """
    block = await read(node, entry)
    return block if block.is_good else await read(node, entry)
