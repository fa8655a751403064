"""The ChainLayer that sends each call on a mirror as a message to the mirror's node."""

from collections.abc import Callable
from functools import partial
from typing import Any, Final, cast

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Chain, Cluster, ClusterItem, Inode, Iocb
from hammer2_cluster.reference.links.ends import ClientEnd, Mirror
from hammer2_cluster.reference.links.messages import AWAITED, ONE_WAY
from hammer2_spec.vocabulary import ChainFlag, ClusterFlag, Resolve


class LinkedChains:
    """One client's chain layer. References to other chains, and calls without a node, go to its local layer."""

    def __init__(self, local: ChainLayer, new_id: Callable[[int, int], bytes]) -> None:
        """new_id: returns a unique id for a node and the offset of a field."""
        self._local: Final = local
        self._new_id: Final = new_id
        self.links: Final[dict[int, ClientEnd]] = {}
        """The present link to each node."""

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401 - any method of ChainLayer
        if name in ONE_WAY:
            return partial(self._post, name)
        if name in AWAITED:
            return partial(self._call, name)
        return getattr(self._local, name)

    def _post(self, name: str, chain: Chain) -> None:
        if not isinstance(chain, Mirror):
            getattr(self._local, name)(chain)
            return
        if name == "setflush":  # no reply will bring the flag
            chain.flags |= ChainFlag.ONFLUSH
        chain.link.post(name, chain)

    async def _call(self, name: str, *arguments: object) -> object:
        first = next(argument for argument in arguments if isinstance(argument, Chain | ClusterItem))
        chain = first.chain if isinstance(first, ClusterItem) else first
        results = await cast("Mirror", deref(chain)).link.call(name, *arguments)
        return results[0] if len(results) == 1 else tuple(results)

    async def root(self, node: int) -> Chain:
        """Return the mirror of a node's PFS root, with a new reference."""
        [root] = await self.links[node].call("root")
        return cast("Chain", root)

    async def inode_create(self, hmp: int, name: str, flags: int) -> tuple[Inode | None, Cluster | None, int]:
        """Create a directory under a node's super-root. Its inode and its cluster are the client's."""
        chain, error = await self.links[hmp].call("inode_create", hmp, name, flags)
        if chain is None:
            return None, None, error
        cluster = self._local.kmalloc()
        cluster.refs = cluster.nchains = 1
        cluster.flags = ClusterFlag.LOCKED | ClusterFlag.WRHARD | ClusterFlag.RDHARD
        cluster.array[0].chain = cluster.focus = chain
        return Inode(chain.id, vp=False), cluster, error

    def uuidgen(self, chain: Chain, offset: int) -> None:
        """Make the id in the client, because the caller reads it at once."""
        new_id = self._new_id(deref(chain.hmp), offset)
        deref(chain.data)[offset : offset + len(new_id)] = new_id

    def io_getblk(self, iocb: Iocb) -> None:
        """Read with a shared lock. Only the sequential runner calls this, and its wires never suspend."""
        chain = deref(iocb.chain)
        at_once(self.lock(chain, Resolve.ALWAYS | Resolve.SHARED))
        iocb.error, iocb.dio = chain.error, None if chain.data is None else bytes(chain.data)
        self.unlock(chain)
        iocb.callback(iocb)
