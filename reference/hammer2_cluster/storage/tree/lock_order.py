"""A run-time check of the lock order: on each node, parents are locked before their children.

A common lock order prevents deadlock within a node. Across nodes, the queues grant the clients' requests in one order
(see ``node``). That does not cover the locks within a search, for which readers hold a guard (see ``filesystem``).
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.volume import Volume, parent_of


@asynccontextmanager
async def to_be_flushed(root: StoredChain) -> AsyncIterator[None]:
    """Lock the path from the super-root to a PFS root, because flushing the root changes all of it."""
    async with _locked_down_to(root, deref(root.volume.super_root)):
        yield


@asynccontextmanager
async def _locked_down_to(root: StoredChain, chain: StoredChain) -> AsyncIterator[None]:
    """Lock the path from a chain down to the root. With many snapshots it includes indirect blocks."""
    async with chain.volume.locked(chain):
        if chain is root:
            yield
            return
        below = root
        while (parent := parent_of(below)) is not None and parent is not chain:
            below = parent
        async with _locked_down_to(root, below):
            yield


class OutOfOrder(AssertionError):
    """A client locked a chain while holding one of its descendants."""


def watch(volume: Volume) -> None:
    """Check the order of all future locks on a volume."""
    take = volume.lock

    async def lock(chain: StoredChain, how: int) -> None:
        caller = volume.waiting.caller()
        if not chain.lock.is_held_by(caller):
            held = [below.name for below in chain.subtree() if below.lock.is_held_by(caller)]
            if held:
                raise OutOfOrder(f"client {caller} holds {', '.join(held)} and locks {chain.name}, which is above")
        await take(chain, how)

    volume.lock = lock  # type: ignore[method-assign]  # all locking goes through this method
