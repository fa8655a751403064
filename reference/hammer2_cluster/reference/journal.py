"""A node counts for a commit only if its changed elements have the replicated bytes and tids of the quorum's.

The store's journal compares calls, because its filesystem makes the same edits on all nodes. A caller of the operations
need not. Each node takes its digest after its own last step, so this holds for a late one too.
"""

from collections.abc import Callable, Sequence
from hashlib import blake2b
from typing import Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Chain, Cluster, Inode
from hammer2_cluster.reference.contents import Element
from hammer2_cluster.reference.disk import Disk
from hammer2_cluster.reference.peeking import content_of, element_keys
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import own
from hammer2_cluster.storage.tree.inode_data import is_direct
from hammer2_cluster.storage.tree.modification import set_update, setflush
from hammer2_cluster.storage.tree.write_digest import NOTHING, SPOILED, Journal
from hammer2_spec.vocabulary import BrefType, ChainFlag


class ContentJournal(Journal):
    """A journal whose final digest also covers each element that the commit writes."""

    def __init__(
        self,
        below: ChainLayer,
        disks: Sequence[Disk],
        root_of: Callable[[int], StoredChain],
        report: Callable[[str], None],
    ) -> None:
        """report: is told of two nodes that have different content after the same calls."""
        super().__init__(below)
        self._disks: Final = disks
        self._root_of: Final = root_of
        self._report: Final = report
        self._flushed: Final[dict[int, list[bytes]]] = {}
        """For each node, the elements that this write has flushed before its commit. Those are new snapshots."""
        self._first: Final[dict[bytes, tuple[int, bytes]]] = {}
        """For each digest of calls in this write, the first node that had it, and its final digest."""

    def begin(self, n: int, epoch: int) -> None:
        """See ``Journal``."""
        super().begin(n, epoch)
        self._flushed[n] = []

    def forget(self) -> None:
        """See ``Journal``."""
        super().forget()
        self._first.clear()

    async def flush(self, chain: Chain) -> None:
        """Flush a chain, which is the root of a new snapshot, and note its content."""
        self._flushed.setdefault(deref(chain.hmp), []).append(self._digest_of(own(chain)))
        await self._below.flush(chain)
        set_update(own(chain))  # the write has no tid yet, and a resync tells snapshots apart by that of their commit
        setflush(own(chain).parent)

    async def inode_create(self, hmp: int, name: str, flags: int) -> tuple[Inode | None, Cluster | None, int]:
        """See ``Journal``. A snapshot's directory is outside the live tree: see ``_fence``."""
        self._fence_node(hmp)
        setflush(self._root_of(hmp))
        return await self._below.inode_create(hmp, name, flags)

    def _fence(self, chain: Chain) -> None:
        """Also mark the live root before a change outside its tree, as the store's filesystem does.

        Sessions and resyncs look only at that root to find the changes of an undelivered write, and to discard them.
        """
        super()._fence(chain)
        root = self._root_of(deref(chain.hmp))
        if own(chain).path()[:1] != root.path():
            setflush(root)

    def final_digest(self, n: int) -> bytes:
        """See ``Journal``."""
        calls = self.digest(n)
        if calls in (NOTHING, SPOILED):
            return calls
        root = self._root_of(n)
        elements = [*self._flushed.get(n, ()), *map(self._digest_of, _to_be_written(root.top()))]
        final = blake2b(b"".join([calls, *elements])).digest()
        if self._disks[n].has_power and not root.volume.failed:  # a failure has its own report
            other, expected = self._first.setdefault(calls, (n, final))
            if final != expected:
                self._report(f"nodes {other} and {n} have different content after the same calls")
        return final

    def _digest_of(self, chain: StoredChain) -> bytes:
        """The tid is the one before the flush, which gives each of these elements the same new one on all nodes."""
        bref = chain.bref
        content = bytes(content_of(self._disks, chain))
        element = Element.of(bref, content, is_live_root=chain.is_boundary())
        has_table = bref.type == BrefType.INODE and not is_direct(content)
        keys = sorted(element_keys(self._disks, chain)) if has_table else []  # the table itself differs between nodes
        attributes = bref.type, bref.keybits, bref.flags, bref.methods, bref.copyid, bref.vradix
        fields = [
            int(field) for field in (*attributes, bref.mirror_tid, chain.stamp or 0, bref.modify_tid, *chain.path())
        ]
        return blake2b(repr((fields, keys)).encode() + deref(element.content)).digest()


def _to_be_written(top: StoredChain) -> list[StoredChain]:
    """Return the live root, the changed elements and their ancestors below the super-root, by path."""
    written: set[StoredChain] = set()
    for chain in reversed(top.subtree()):  # children first
        is_changed = chain.flags & (ChainFlag.MODIFIED | ChainFlag.UPDATE) or chain.is_boundary()
        if is_changed or not written.isdisjoint(chain.children.all()):
            written.add(chain)
    elements = [chain for chain in written if chain.bref.type != BrefType.INDIRECT and chain.path()]
    return sorted(elements, key=StoredChain.path)
