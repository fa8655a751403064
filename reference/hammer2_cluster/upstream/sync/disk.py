"""The disk of a mounted PFS.

A sync flushes each queued inode, and then the root. The flush of an inode writes its entries and blocks, but stops at
the inodes below it: its table keeps pointing to the version of each that was last written, or has no entry for one that
never was. Only the front end queues inodes, so the thread's changes of an inode stay in memory (R01). A deleted chain
has already left its parent's table, and is gone from the disk as soon as that parent is written.
"""

from hammer2_cluster.upstream.sync.chains import Chain, save
from hammer2_models.upstream.sync.repairs import Repairs
from hammer2_models.upstream.sync.runs import Tree
from hammer2_models.upstream.vote.constants import INODE


class Disk:
    """The last written version of each chain of one node. At first it equals the tree in memory."""

    def __init__(self, root: Chain, repairs: Repairs) -> None:
        self._root = root
        self._repairs = repairs
        self._stored: dict[Chain, Tree] = {}
        self._remember(root, save(root))

    @property
    def tree(self) -> Tree:
        """The tree that the next mount would find."""
        return self._stored[self._root]

    def sync(self, *, raise_tids: bool = True) -> None:
        """Flush the queued inodes and the root. With ``raise_tids``, each written chain raises its parent's tid."""
        self._flush(self._root, raise_tids=raise_tids)

    def _remember(self, chain: Chain, tree: Tree) -> None:
        self._stored[chain] = tree
        for child, subtree in zip(chain.children, tree.children, strict=True):
            self._remember(child, subtree)

    def _flush(self, chain: Chain, *, raise_tids: bool) -> None:
        for child in filter(self._is_reached, chain.children):
            before = self._stored.get(child)
            self._flush(child, raise_tids=raise_tids)
            passes_its_tid = child.is_written if self._repairs.quiet_flush else self._stored[child] != before
            if raise_tids and passes_its_tid:
                chain.tid = max(chain.tid, child.tid)
            chain.is_written |= child.is_written
            child.is_written = False
        table = tuple(self._stored[child] for child in chain.children if child in self._stored)
        self._stored[chain] = save(chain)._replace(children=table)
        chain.is_queued = False

    def _is_reached(self, child: Chain) -> bool:
        return child.is_allocated and (child.type != INODE or child.is_queued or self._repairs.deep_flush)
