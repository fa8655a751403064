"""A chain layer and a client whose nodes behave as a situation says. The client is the real asynchronous runner."""

from collections.abc import AsyncIterator, Callable, Collection
from itertools import count
from typing import Any, cast

from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.membership import is_quorum_known
from hammer2_cluster.original.objects import Blockref, Chain, Cluster, ClusterItem, Inode, Iocb, Pfs
from hammer2_cluster.original.runner import Step
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.runners.node import Errand, Node
from hammer2_cluster.runners.nodes import Gone, Nodes
from hammer2_models.votes.situation import Call, Situation
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import INODE_BYTES, MAXCLUSTER, BrefFlag, BrefType, ChainFlag, ClusterFlag, Error, PfsType


class Chains:
    """The chain layer. ``used`` has the nodes that have done the step of the situation's call."""

    def __init__(self, situation: Situation) -> None:
        self.situation = situation
        self.used: set[int] = set()
        types, nmasters = situation.roster
        self.pfs = None if nmasters is None else Pfs(0, types + (PfsType.NONE,) * (MAXCLUSTER - len(types)), nmasters)
        self._ids = count(1)
        self.newest = Cluster(0)

    def chain(self, node: int, tid: int, error: int = 0, key: int = 0) -> Chain:
        """Return a new inode on a node."""
        bref = Blockref(BrefType.INODE, key=key, mirror_tid=tid)
        return Chain(next(self._ids), bref, INODE_BYTES, error=error, hmp=node, pmp=self.pfs)

    def element_of(self, node: int) -> Chain | None:
        """Return the element that a node finds. One with an odd name is a block table, whose own tid means nothing."""
        script = self.situation.nodes[node]
        if script.element is None or script.fails:
            return None
        found = self.chain(node, script.tid, script.error, script.element)
        if self.situation.call == Call.CACHE:
            found.flags = ChainFlag.MODIFIED * script.modified
        elif script.element % 2:
            table = self.chain(node, node, script.error, script.element)
            table.bref.type, table.parent = BrefType.INDIRECT, found
            return table
        return found

    def parent_of(self, node: int) -> Chain | None:
        """Return the parent that a node finds. The name 0 stands for a PFS root, whose key is the node's own."""
        above = self.element_of(node)
        if above is not None and self.situation.call == Call.PARENT_OF_A_ROOT:
            above.pmp = None
        elif above is not None and above.bref.key == 0:
            above.bref.flags, above.bref.key = BrefFlag.PFSROOT, node
        return above

    def _write(self, chain: Chain, *calls: Call) -> bool:
        """Do the step of one of these calls on a chain, and return whether the node could."""
        node = cast("int", chain.hmp)
        script = self.situation.nodes[node]
        if self.situation.call not in calls:
            return True
        if not script.fails:
            chain.error = script.error
            if not script.error:
                self.used.add(node)
        return not script.fails

    # ---- the calls that the votes depend on

    async def lock(self, chain: Chain, _how: int) -> None:
        """Read the chain."""
        node = cast("int", chain.hmp)
        if self.situation.call in (Call.LOCK, Call.NARROW):
            chain.bref.mirror_tid, chain.error = self.situation.nodes[node].tid, self.situation.nodes[node].error
        chain.locks += 1
        self.used.add(node)

    async def lookup(self, parent: ClusterItem, *_: object) -> tuple[Chain | None, int]:
        """Find the node's element, or fail to read the directory."""
        directory = cast("Chain", parent.chain)
        node = cast("int", directory.hmp)
        if self.situation.nodes[node].fails:
            directory.error = Error.IO
        if not directory.error:
            self.used.add(node)
        return self.element_of(node), 0

    next = lookup

    async def create(self, parent: ClusterItem, item: ClusterItem, *_: object) -> int:
        """Create or attach a chain."""
        node = cast("int", cast("Chain", parent.chain).hmp)
        chain = item.chain or self.chain(node, self.situation.nodes[node].tid)
        if not self._write(chain, Call.CREATE, Call.ATTACH):
            return Error.IO
        item.chain, chain.parent = chain, parent.chain
        return 0

    async def rename(self, parent: ClusterItem, chain: Chain, *_: object) -> None:
        """Attach the chain."""
        chain.parent = parent.chain if self._write(chain, Call.RENAME) else None

    async def delete(self, _parent: Chain | None, chain: Chain, _flags: int) -> None:
        """Detach the chain."""
        if self._write(chain, Call.DELETE):
            chain.parent = None

    async def modify(self, chain: Chain, _flags: int) -> None:
        """Mark the chain."""
        chain.flags |= ChainFlag.MODIFIED
        self._write(chain, Call.MODIFY)

    async def resize(self, _ip: Inode | None, _parent: Chain, chain: Chain, *_: object) -> None:
        """Leave the node's error."""
        self._write(chain, Call.RESIZE)

    async def inode_create(self, node: int, *_: object) -> tuple[Inode | None, Cluster | None, int]:
        """Create the directory of a snapshot."""
        chain = self.chain(node, 0)
        if not self._write(chain, Call.SNAPSHOT):
            return None, None, Error.IO
        chain.pmp, chain.data, chain.locks = None, bytearray(INODE_BYTES), 1
        flags = ClusterFlag.LOCKED | ClusterFlag.RDHARD | ClusterFlag.WRHARD
        made = Cluster(next(self._ids), None, 1, flags, 1, chain)
        made.array[0].chain = chain
        return Inode(0, vp=False), made, 0

    # ---- the others

    def kmalloc(self) -> Cluster:
        """Return a new cluster."""
        self.newest = Cluster(next(self._ids))
        return self.newest

    async def flush(self, _chain: Chain) -> None:
        """Do nothing."""

    def ref(self, *_: object) -> None:
        """Do nothing."""

    drop = unlock = kfree = kprintf_parent_mismatch = callback = adjreadcounter = ref
    inode_repoint = inode_unlock_ex = uuidgen = ref


class Client(FrontEnd):
    """A client for which the replies and disconnects of the situation come as soon as it has sent the call's step.

    It never suspends: where it would wait for more, its deadline passes.
    """

    def __init__(self, chains: Chains, semantics: Semantics) -> None:
        self._script = chains.situation.nodes
        self._used = chains.used
        self._queues = [Node(number, self._reply) for number in range(len(self._script))]
        nodes = Nodes(self._queues, self._disconnect, lambda _: None)
        super().__init__("client", nodes, cast("ChainLayer", chains), semantics)
        self._compares = chains.situation.call == Call.COMPARE
        self._nodes_reply = False
        self._is_overdue = False
        self._has_asked = False
        self.is_in_time = True
        """Whether the votes of the call's clusters were known before it sent its step."""
        self.resolved: list[Cluster] = []
        """The clusters that the call has resolved after its step."""
        self.has_waited_for_answers = False
        self.undecided: list[Cluster] = []
        """The clusters whose vote the call has waited for in vain, after its step."""
        self.disconnected: set[int] = set()
        self.beside_the_result: Cluster | None = None
        """The parent of the result or, after ``parent``, its child."""

    def is_rechecking(self, cluster: Cluster) -> bool:
        """Return whether a vote on this cluster comes after the step, and is not about the result."""
        return self._has_asked and cluster is self.beside_the_result

    def let_nodes_reply(self) -> None:
        """Run the steps of the nodes that arrive, from now on."""
        if self.is_in_time and not self._nodes_reply:
            self._nodes_reply = True
            for number, script in enumerate(self._script):
                if script.disconnects:
                    self._disconnect(number)
        self._run_nodes()

    def let_all_catch_up(self) -> None:
        """Run the steps that are still queued after the call."""
        for queue in self._queues:
            while queue.carry_on():
                pass

    def _run_nodes(self) -> None:
        for queue, script in zip(self._queues, self._script, strict=True):
            while self._nodes_reply and script.arrives and queue.carry_on():
                pass

    def _reply(self, errand: Errand) -> None:
        if errand.raised is not None:
            raise errand.raised
        self.receive(errand)

    def _disconnect(self, number: int) -> None:
        self.disconnected.add(number)
        self._queues[number].disconnect()
        self.receive(Gone(number, self._queues[number].times_lost))

    # ---- the runner

    def ask[Answer](self, cluster: Cluster, step: Step[Answer], **options: Any) -> AsyncIterator[tuple[int, Answer]]:  # noqa: ANN401 - passed on unchanged
        """See ``Runner.ask``."""
        answers = super().ask(cluster, step, **options)
        self._has_asked = True
        self.let_nodes_reply()
        return answers

    def read(self, iocb: Iocb, unread: list[int]) -> None:
        """Note the sources of a load."""
        self._used.update((iocb.lbase, *unread))

    async def known(self, *clusters: Cluster) -> None:
        """See ``Runner.known``."""
        self._run_nodes()
        if self._has_asked:
            self.undecided += [cluster for cluster in clusters if not is_quorum_known(self, cluster)]
        await super().known(*clusters)

    def decided(self, cluster: Cluster) -> None:
        """Compare late members only if that is the call. For the others, one that leaves is like a disconnect."""
        if self._has_asked:
            self.resolved.append(cluster)
        if self._compares:
            super().decided(cluster)

    async def hear(self, ready: Callable[[], bool], late: Callable[[], Collection[int]]) -> None:  # noqa: ARG002 - nothing more arrives
        """Let the deadline pass."""
        self._is_overdue = True
        if not self._has_asked:
            self.is_in_time = False
        elif not self.undecided:
            self.has_waited_for_answers = True

    def is_past_deadline(self) -> bool:
        """Return whether the client has had to wait."""
        return self._is_overdue
