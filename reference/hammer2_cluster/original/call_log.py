"""A chain layer that logs one client's calls of another. The costly contracts of the operations read the log.

The state of a cluster does not show a node's answer to a lookup, or the mode of a lock. The log does, for any chain
layer. It also counts the references and locks that each call gives to the client, as ``ChainLayer`` guarantees them.
"""
# ruff: noqa: D102 - the methods are documented in ChainLayer

import weakref
from collections.abc import Callable
from copy import copy
from typing import Any, Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Blockref, Chain, Cluster, ClusterItem, Inode, Iocb, Pfs
from hammer2_spec.cluster_rules import ChainView
from hammer2_spec.effects.entry import Call, Gain, Search
from hammer2_spec.vocabulary import Lookup, Resolve


class _Hold:
    """The readers of a log share this object, and the log knows it only weakly."""


class CallLog:
    """Wrap a runner's chain layer in this class to switch the costly contracts on. A call is logged when it returns."""

    def __init__(self, below: ChainLayer) -> None:
        self._below: Final = below
        self._hold: Callable[[], object] = lambda: None
        self.calls: list[Call] = []
        self.gains: list[Gain] = []

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401 - delegates any attribute
        return getattr(self._below, name)

    def hold(self) -> object:
        """Return an object that keeps the log while it exists. Without an earlier one, a new log begins."""
        self.clear_unless_held()
        hold = self._hold() or _Hold()
        self._hold = weakref.ref(hold)
        return hold

    def clear_unless_held(self) -> None:
        """Forget the calls if nobody reads them. They keep their chains alive, and each chain its volume."""
        if self._hold() is None:
            self.calls, self.gains = [], []

    def _note_move(self, previous: ChainView | None, parent: ClusterItem) -> None:
        if parent.chain is not previous:
            self.gains += [(deref(previous), -1, -1), (deref(parent.chain), 1, 1)]

    # ---- clusters, references and locks

    def kmalloc(self) -> Cluster:
        cluster = self._below.kmalloc()
        self.calls.append(Call("kmalloc", cluster))
        return cluster

    def kfree(self, cluster: Cluster) -> None:
        self._below.kfree(cluster)
        self.calls.append(Call("kfree", cluster))

    def tsleep(self, ident: Chain | None, ticks: int) -> None:
        self._below.tsleep(ident, ticks)
        self.calls.append(Call("tsleep", ident, (ticks,)))

    def ref(self, chain: Chain) -> None:
        self._below.ref(chain)
        self.gains.append((chain, 1, 0))

    def drop(self, chain: Chain) -> None:
        self._below.drop(chain)
        self.gains.append((chain, -1, 0))

    async def lock(self, chain: Chain, how: int) -> None:
        await self._below.lock(chain, how)
        self.gains.append((chain, 0 if how & Resolve.NOREF else 1, 1))
        self.calls.append(Call("lock", chain, (how,), chain.error != 0, error=chain.error))

    def unlock(self, chain: Chain) -> None:
        self._below.unlock(chain)
        self.gains.append((chain, -1, -1))

    # ---- lookups

    async def lookup(
        self, parent: ClusterItem, key_next: int, key_beg: int, key_end: int, flags: int
    ) -> tuple[Chain | None, int]:
        previous = parent.chain
        result = await self._below.lookup(parent, key_next, key_beg, key_end, flags)
        self._note_search(parent, Search(key_beg, key_end, flags, deref(previous), None), result)
        return result

    async def next(
        self, parent: ClusterItem, chain: Chain, key_next: int, key_beg: int, key_end: int, flags: int
    ) -> tuple[Chain | None, int]:
        previous = parent.chain
        result = await self._below.next(parent, chain, key_next, key_beg, key_end, flags)
        self.gains.append((chain, -1, 0 if flags & Lookup.NOLOCK else -1))
        self._note_search(parent, Search(key_beg, key_end, flags, deref(previous), chain), result)
        return result

    def _note_search(self, parent: ClusterItem, query: Search, result: tuple[Chain | None, int]) -> None:
        found, _ = result
        self._note_move(query.start, parent)
        if found is not None:
            self.gains.append((found, 1, 0 if query.flags & Lookup.NOLOCK else 1))
        self.calls.append(Call("search", parent, query, deref(parent.chain).error != 0, result))

    # ---- modifying

    def _note_damage(self, parent: Chain | None) -> bool:
        """Return whether the parent has failed. The change of its entries has then failed too."""
        if parent is None or not parent.error:
            return False
        self.calls.append(Call("damaged parent", parent, has_failed=True, error=parent.error))
        return True

    def _note_unfilled(self, element: Chain | None) -> bool:
        """Return whether an insertion has failed to write its element."""
        if element is None or not element.error:
            return False
        self.calls.append(Call("damaged element", element, has_failed=True, error=element.error))
        return True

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
        previous, supplied = parent.chain, item.chain
        error = await self._below.create(parent, item, pmp, key, keybits, type, bytes, flags)
        self._note_move(previous, parent)
        has_failed = any([self._note_damage(parent.chain), self._note_unfilled(item.chain), error])
        if supplied is None and item.chain is not None:
            self.gains.append((item.chain, 1, 1))
        self.calls.append(Call("create", parent, (pmp, type, bytes, flags), has_failed, item.chain, error))
        return error

    async def rename(self, parent: ClusterItem, chain: Chain, bref: Blockref | None, flags: int) -> None:
        previous = parent.chain
        await self._below.rename(parent, chain, bref, flags)
        self._note_move(previous, parent)
        has_failed = any(
            [self._note_damage(parent.chain), self._note_unfilled(chain), chain.parent is not parent.chain]
        )
        self.calls.append(Call("rename", chain, (flags,), has_failed))

    async def delete(self, parent: Chain | None, chain: Chain, flags: int) -> None:
        await self._below.delete(parent, chain, flags)
        has_failed = self._note_damage(parent) or chain.parent is not None or parent is None
        self.calls.append(Call("delete", chain, (flags,), has_failed))

    async def modify(self, chain: Chain, flags: int) -> None:
        await self._below.modify(chain, flags)
        self.calls.append(Call("modify", chain, (flags,), chain.error != 0, error=chain.error))

    async def resize(self, ip: Inode | None, parent: Chain, chain: Chain, nradix: int, flags: int) -> None:
        await self._below.resize(ip, parent, chain, nradix, flags)
        self.calls.append(Call("resize", chain, (ip, nradix, flags), chain.error != 0))

    def setflush(self, chain: Chain) -> None:
        self._below.setflush(chain)
        self.calls.append(Call("setflush", chain))

    async def flush(self, chain: Chain) -> None:
        written = bytes(chain.data or b""), chain.bref.mirror_tid, chain.bref.flags
        await self._below.flush(chain)
        self.calls.append(Call("flush", chain, written))

    # ---- inodes and device buffers

    def inode_repoint(self, ip: Inode, cluster: Cluster) -> None:
        self._below.inode_repoint(ip, cluster)
        self.calls.append(Call("inode_repoint", ip, (cluster,)))

    def vsetisdirty(self, ip: Inode) -> None:
        self._below.vsetisdirty(ip)
        self.calls.append(Call("vsetisdirty", ip))

    async def inode_create(self, hmp: int, name: str, flags: int) -> tuple[Inode | None, Cluster | None, int]:
        ip, cluster, error = await self._below.inode_create(hmp, name, flags)
        if cluster is not None:
            self.calls.append(Call("kmalloc", cluster))
            for _, chain in cluster.members():
                self.gains.append((chain, 1, 1))
                self.calls.append(Call("new inode", chain, (bytes(chain.data or b""), chain.bref.flags)))
        self.calls.append(Call("inode_create", hmp, (name, flags), error != 0, cluster and cluster.focus, error))
        return ip, cluster, error

    def inode_unlock_ex(self, ip: Inode, cluster: Cluster) -> None:
        self._below.inode_unlock_ex(ip, cluster)
        self.calls.append(Call("inode_unlock_ex", cluster))

    def io_getblk(self, iocb: Iocb) -> None:
        self.calls.append(Call("io_getblk", copy(iocb)))  # at once, because the callback may change the block
        self._below.io_getblk(iocb)

    def callback(self, iocb: Iocb) -> None:
        self.calls.append(Call("callback", copy(iocb)))
        self._below.callback(iocb)
