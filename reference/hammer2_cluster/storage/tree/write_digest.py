"""Per-node digests of a write's changes, which are equal on nodes that made the same changes.

This layer also fences: it refuses changes on a node that has promised a later epoch, or for a session that has ended.
"""

from collections.abc import Callable
from hashlib import blake2b
from typing import Any, Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.elements import inode_of
from hammer2_cluster.original.objects import Blockref, Chain, Cluster, ClusterItem, Inode, Pfs
from hammer2_cluster.runners.node import Fenced
from hammer2_spec.vocabulary import BrefFlag, ChainFlag, Error

NOTHING: Final = b""
SPOILED: Final = b"spoiled"


class Journal:
    """A chain layer wrapper that digests each node's successful changes since the last ``begin``.

    Other calls pass through. Each digest is updated only on its own node.
    """

    def __init__(self, below: ChainLayer) -> None:
        """Wrap the layer that does the work."""
        self._below: Final = below
        self._digests: Final[dict[int, bytes]] = {}
        self._begun_in: Final[dict[int, int]] = {}
        """The epoch of the current write on each node."""
        self.refusing: Final[set[int]] = set()
        """The nodes that have refused a change of the current write, because another session has begun."""
        self.may_change: Callable[[int, int], bool] = lambda _n, _epoch: True
        """(node, epoch) -> whether a write begun in that epoch may still change the node."""

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401 - delegates any attribute
        return getattr(self._below, name)

    def begin(self, n: int, epoch: int) -> None:
        """Start a session's write on a node."""
        self._digests[n] = NOTHING
        self._begun_in[n] = epoch
        self.refusing.discard(n)

    def forget(self) -> None:
        """Discard all nodes' digests of earlier writes."""
        self._digests.clear()

    def digest(self, n: int) -> bytes:
        """Return a node's digest, or NOTHING if it is unchanged."""
        return self._digests.get(n, NOTHING)

    def final_digest(self, n: int) -> bytes:
        """Return the digest by which a node counts for the commit. Runs at the node, after all changes."""
        return self.digest(n)

    def spoil(self, n: int) -> None:
        """Mark a node as out of sync, because it missed a change that its digest may not show."""
        self._digests[n] = SPOILED

    def _fence(self, chain: Chain) -> None:
        """Raise Fenced unless the chain's node may be changed."""
        self._fence_node(deref(chain.hmp))

    def _fence_node(self, node: int) -> None:
        if not self.may_change(node, self._begun_in.get(node, 0)):
            self.refusing.add(node)
            raise Fenced(f"node {node}: another session has begun")

    def _fence_content(self, chain: Chain) -> None:
        """Raise Fenced unless the chain may be edited, and set its error so that modsync skips it."""
        try:
            self._fence(chain)
        except Fenced:
            chain.error = chain.error or Error.INCOMPLETE  # until its last unlock
            raise

    def _note(self, chain: Chain, what: Callable[..., object]) -> None:
        node = deref(chain.hmp)
        before = self._digests.get(node, NOTHING)
        if before is not SPOILED:
            # The key of a PFS root differs between nodes.
            key = None if chain.bref.flags & BrefFlag.PFSROOT else chain.bref.key
            entry = (what.__name__, int(chain.bref.type), key, chain.bref.keybits, chain.bytes)
            self._digests[node] = blake2b(before + repr(entry).encode(), digest_size=16).digest()

    async def create(
        self,
        parent: ClusterItem,
        item: ClusterItem,
        pmp: Pfs | None,
        key: int,
        keybits: int,
        type: int,
        bytes: int,
        flags: int,
    ) -> int:
        """Create a chain and digest the change."""
        self._fence(deref(parent.chain))
        error = await self._below.create(parent, item, pmp, key, keybits, type, bytes, flags)
        if not error and item.chain is not None:
            self._note(item.chain, self.create)
        return error

    async def rename(self, parent: ClusterItem, chain: Chain, bref: Blockref | None, flags: int) -> None:
        """Rename a chain and digest the change."""
        self._fence(chain)
        await self._below.rename(parent, chain, bref, flags)
        if chain.parent is not None and chain.parent is parent.chain:
            self._note(chain, self.rename)

    async def delete(self, parent: Chain | None, chain: Chain, flags: int) -> None:
        """Delete a chain and digest the change."""
        self._fence(chain)
        await self._below.delete(parent, chain, flags)
        if chain.flags & ChainFlag.DELETED:
            self._note(chain, self.delete)

    async def modify(self, chain: Chain, flags: int) -> None:
        """Modify a chain and digest the change. Block tables differ between nodes, so one counts as its inode."""
        self._fence_content(chain)
        await self._below.modify(chain, flags)
        if not chain.error:
            self._note(inode_of(chain), self.modify)

    async def resize(self, ip: Inode | None, parent: Chain, chain: Chain, nradix: int, flags: int) -> None:
        """Resize a chain and digest the change."""
        self._fence_content(chain)
        await self._below.resize(ip, parent, chain, nradix, flags)
        if not chain.error:
            self._note(chain, self.resize)

    async def inode_create(self, hmp: int, name: str, flags: int) -> tuple[Inode | None, Cluster | None, int]:
        """Create the directory of a snapshot. The ``modify`` that follows it enters the digest."""
        self._fence_node(hmp)
        return await self._below.inode_create(hmp, name, flags)
