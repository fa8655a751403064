"""Connect the control state, the failures, the sessions and the resyncs of mounted nodes.

The engine and the tests use this wiring, each with its own runner and control state.
"""

from collections.abc import AsyncIterator, Callable, Collection, Hashable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Final, NamedTuple, cast

from hammer2_cluster.core.errors import FilesystemError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import life_cycle
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.replication.failure.failures import Failures
from hammer2_cluster.replication.failure.replacements import Successors
from hammer2_cluster.replication.failure.restores import Evidence, Observed
from hammer2_cluster.replication.resynchronization.resync import CHECKPOINT_EVERY, Resync
from hammer2_cluster.replication.session.session_context import RECOVERIES, SessionContext
from hammer2_cluster.replication.session.sessions import Session
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.runners.simulated import Simulation
from hammer2_cluster.runners.threaded import Threads
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.chains import StoredChains
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_cluster.storage.tree.write_digest import Journal
from hammer2_spec.semantics import REPAIRED, Semantics


class Mounted(NamedTuple):
    """The volumes of the nodes, the root of their PFS, and what their disks have told."""

    chains: StoredChains
    root: Cluster
    inode: InodeData
    """The newest root inode."""
    promised: Sequence[int] = ()
    """The epoch that each node has promised."""
    evidence: Evidence = Evidence()
    successors: Successors | None = None
    soft_types: dict[int, int] | None = None
    """The type of each soft member."""
    observed: Mapping[int, Observed] | None = None
    untyped: Collection[int] = ()
    """The nodes that may be soft members, because neither their own roots nor their marks were read."""

    @property
    def tids(self) -> list[int | None]:
        """The tid of each node's root, or None if the node has none."""
        items = self.root.array[: len(self.chains.volumes)]
        return [None if item.chain is None else item.chain.bref.mirror_tid for item in items]

    @property
    def masters(self) -> int:
        """The number of masters of the PFS."""
        return deref(self.root.pmp).pfs_nmasters


class Served(Filesystem):
    """A client's filesystem, whose changes only its session commits."""

    undropped: Collection[int] = ()
    """The keys of the snapshots whose copies the last deletion has left to a later write."""

    async def _after_deletion(self, keys: Collection[int]) -> None:
        self.undropped = keys

    async def flush(self) -> None:
        """Raise FilesystemError: the session flushes."""
        raise FilesystemError("a service flushes each write by itself")

    @asynccontextmanager
    async def _own_write(self) -> AsyncIterator[None]:
        yield


class Client(NamedTuple):
    """One client of an engine."""

    on: FrontEnd
    session: Session
    filesystem: Served
    root: Cluster


class Assembly:
    """The parts that all clients of a cluster share, and the maker of each client's own parts."""

    def __init__(
        self,
        runner: Threads | Simulation,
        mounted: Mounted,
        devices: Sequence[Device | None],
        control: Control,
        grace: int,
        *,
        resumes_queues: bool = True,
        new_journal: Callable[[ChainLayer], Journal] = Journal,
    ) -> None:
        """Connect the shared parts. No client exists yet.

        Args:
            runner: runs the nodes and the clients.
            mounted: the nodes.
            devices: each node's device, if it has one.
            control: a new control state for these nodes.
            grace: ticks that a node may take to answer.
            resumes_queues: see ``Failures``.
            new_journal: makes a client's journal on top of the nodes' chains.
        """
        self._runner: Final = runner
        self._mounted: Final = mounted
        self._control: Final = control
        self._grace: Final = grace
        self.journals: Final = [new_journal(cast("ChainLayer", mounted.chains)) for _ in control.state.clients]
        """The chain layer of each client."""
        runner.shared.state = lambda: control.now
        self.failures: Final = Failures(
            control,
            runner.shared,
            mounted.chains,
            mounted.root,
            mounted.inode,
            self._spoil,
            devices,
            mounted.successors,
            evidence=mounted.evidence,
            resumes_queues=resumes_queues,
            soft_types=mounted.soft_types,
            observed=mounted.observed,
            untyped=mounted.untyped,
        )
        for node, tid in enumerate(mounted.tids):
            if tid is None and self.failures.is_mounted(node):  # its resync worker will mount it
                runner.disconnect(node)

    def _spoil(self, client: Hashable, node: int) -> bool:
        if not isinstance(client, int):
            return False
        self.journals[client].spoil(node)
        return node in self.journals[client].refusing

    def client(self, number: int, label: bytes = LABEL, semantics: Semantics = REPAIRED) -> Client:
        """Create a client with its own copy of the root."""
        chains = self._mounted.chains
        journal = self.journals[number]
        semantics = chains.content.repairs(semantics)
        on = self._runner.client(number, cast("ChainLayer", journal), semantics)
        on.remounts_lost_nodes = True  # through ``Failures``
        sequential = Sequential(chains, REPAIRED)
        root = sequential.run(life_cycle.copy(sequential, self._mounted.root))
        root.pmp = replace(deref(root.pmp), behind=set())  # the marks are in one client's memory
        on.keep(root)
        session = Session(on, number, root, journal, self._control, self.failures, self._grace)
        return Client(on, session, Served(on, chains, label, root, []), root)

    def context(self, client: Client, number: int) -> SessionContext:
        """Return a client's parts, for work that takes its turn outside its session."""
        return SessionContext(client.on, number, client.root, self._control, self.failures, self._grace)

    def resync(
        self, on: FrontEnd, node: int, checkpoint_every: int = CHECKPOINT_EVERY, kind: Callable[..., Resync] = Resync
    ) -> Resync:
        """Create the resync of a node, which needs a client of its own."""
        on.remounts_lost_nodes = True
        pmp = deref(self._mounted.root.pmp)
        patience = RECOVERIES * self._grace
        return kind(on, node, pmp, self._mounted.chains, self._control, self.failures, patience, checkpoint_every)
