"""The links of a reference cluster. A wire delivers each message at once, within the step that sends it."""

from collections.abc import Sequence
from typing import Any, Final, cast

from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.reference.disk import Disk
from hammer2_cluster.reference.filesystem import ListedFilesystem
from hammer2_cluster.reference.links.chains import LinkedChains
from hammer2_cluster.reference.links.ends import ClientEnd, Mirror, NodeEnd
from hammer2_cluster.reference.stepping import SteppedEngine
from hammer2_cluster.replication.assembly import Served
from hammer2_cluster.runners.node import Node, Suspended, suspended
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import own


class LocalWire:
    """A wire to a node in the same process. A planned cut can lose any message, and then all later ones."""

    def __init__(self, end: NodeEnd, node: Node, disk: Disk) -> None:
        self.end: Final = end
        self._node: Final = node
        self._disk: Final = disk
        self._is_lost = False

    def _carries(self, _message: bytes) -> bool:
        disk = self._disk
        if not self._is_lost:
            disk.on_message()
        if not self._is_lost and disk.messages_until_cut is not None:
            disk.messages_until_cut -= 1
            if disk.messages_until_cut < 0:
                self._is_lost = True
                disk.lose_power()  # a disconnect is handled as a write failure (L1403)
        return not self._is_lost

    def post(self, message: bytes) -> None:
        """See ``Wire``."""
        if self._carries(message):
            at_once(self.end.receive(message))

    async def exchange(self, call: bytes) -> Sequence[bytes]:
        """See ``Wire``. Raises QuorumLostError once the node is disconnected, unless that has ended the step."""
        if self._carries(call):
            answers = await self.end.receive(call)
            if all(map(self._carries, answers)):
                return answers
        await suspended(Suspended(lambda: not self._node.connected, "a reply on a lost link"))
        raise QuorumLostError(f"the link to node {self._node.number} is lost")


def at_its_node(chain: Chain) -> StoredChain:
    """Return a node's own chain, also for a mirror. Checks of arguments and reports of failures need it."""
    if isinstance(chain, Mirror):
        chain = cast("LocalWire", chain.link.wire).end.chains[chain.id]
    return own(chain)


class _LinkedFilesystem(ListedFilesystem):
    """It asks the nodes' volumes for their free space, without a message."""

    _stored = staticmethod(at_its_node)


class LinkedEngine(SteppedEngine):
    """An engine in which the operations under a lock reach the nodes only through messages."""

    def __init__(self, *arguments: Any, mounts_later: bool = False) -> None:  # noqa: ANN401 - passed on unchanged
        self._linked: Final[dict[int, LinkedChains]] = {}
        super().__init__(*arguments, mounts_later=mounts_later)
        shared = self.runner.shared
        report, cannot_read = shared.report, shared.cannot_read
        shared.report = lambda client, chain: report(client, at_its_node(chain))
        shared.cannot_read = lambda chain: cannot_read(at_its_node(chain))

    def _chain_layer(self, client: int) -> ChainLayer:
        self._linked[client] = LinkedChains(super()._chain_layer(client), self.chains.uuids)
        return cast("ChainLayer", self._linked[client])

    async def directory_of(self, client: int) -> tuple[Cluster, Served]:
        """Return a cluster of the mirrors of the client's root. The end of its transaction releases that."""
        on, _, _, root = self.clients[client]
        mirrors = on.chains.kmalloc()
        mirrors.pmp, mirrors.nchains, mirrors.refs = root.pmp, root.nchains, 1

        async def take_mirror(node: int) -> None:
            self._connect(client, node, deref(root.array[node].chain))
            mirrors.array[node].chain = await self._linked[client].root(node)

        await on.tell(root, take_mirror, fills=mirrors)
        return mirrors, _LinkedFilesystem(on, self.chains, LABEL, mirrors, [])

    def _connect(self, client: int, node: int, root: Chain) -> None:
        """Open a link, unless the client has one to this mount of the node."""
        links = self._linked[client].links
        if node not in links or cast("LocalWire", links[node].wire).end.root is not root:
            end = NodeEnd(super()._chain_layer(client), root)
            links[node] = ClientEnd(LocalWire(end, self.runner.nodes[node], self.disks[node]), node, deref(root.pmp))

    def deliver_edits(self, client: int) -> None:
        """See ``SteppedEngine``."""
        for link in self._linked[client].links.values():
            link.send_edits()
        self.step()  # it disconnects a node whose link was lost meanwhile
