"""The store's engine, advanced one step at a time.

A step runs all nodes and clients in a fixed order until each of them waits. The clock never moves, so no timeout
expires, and the same steps always give the same state. A resync waits until it is requested; in the store, it starts as
soon as its node lags.
"""

import sys
from collections.abc import Callable, Collection, Hashable, Iterator, Sequence
from contextlib import contextmanager, suppress
from enum import Enum, auto
from functools import partial
from typing import Any, Final, Protocol, cast

from hammer2_cluster.core.errors import UnavailableError
from hammer2_cluster.core.interruptions import raise_hidden_interruption
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.retry import FAIL, Cancelled
from hammer2_cluster.original.call_log import CallLog
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.reference.disk import Disk
from hammer2_cluster.reference.filesystem import ListedFilesystem
from hammer2_cluster.reference.journal import ContentJournal
from hammer2_cluster.reference.status import ShownCluster
from hammer2_cluster.replication.assembly import Served
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.replication.resynchronization.resync import Resync, is_out_of_sync, sessions_by_epoch
from hammer2_cluster.replication.resynchronization.snapshot_copy import SnapshotCopy
from hammer2_cluster.replication.resynchronization.sources import Sources
from hammer2_cluster.replication.resynchronization.tree_copy import Progress
from hammer2_cluster.replication.session.reading import is_safe
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.replication.state.numbering import zero_sequence
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.runners.simulated import Stuck
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.files.replicas import Copies
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import UUID_BYTES
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.write_digest import SPOILED, Journal
from hammer2_models.replication.protocol.state import majority
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import PfsType

MAX_ROUNDS: Final = 10_000
"""A step that takes this many rounds is in a livelock."""
CALLER: Final = "its caller"
"""The reason of a client's wait while it holds a lock between two calls."""


class Request(Enum):
    """How far the resync of a node may go."""

    NONE = auto()
    HALFWAY = auto()
    """It may copy, but not switch the node to the copy."""
    WHOLE = auto()


class Observer(Protocol):
    """It is told when control passes from the caller to the engine, and back."""

    def before_a_step(self) -> None:
        """The caller has run until now."""

    def after_a_step(self) -> None:
        """The engine has run until now."""


class RequestedResync(Resync):
    """A resync that pauses before its start and before its last flush, unless its request lets it go on."""

    request = Request.NONE

    async def run(self) -> Progress:
        """Wait for a request, and then resynchronize the node."""
        if self.control.state.nodes[self.target].full:  # its remount has discarded the write that did not fit
            await self.reclaimer.free_space()
        await self.on.wait(lambda: self.request is not Request.NONE or self._is_pointless(), "a request")
        if not self.failures.is_mounted(self.target):
            return self.progress  # the worker remounts the node, and calls again
        return await super().run()

    async def _copy(self, client: int, sources: Sources, live: Copies) -> SnapshotCopy | None:
        snapshots = await super()._copy(client, sources, live)
        if self.request is Request.HALFWAY:  # no timeout would end the wait of the clients behind its turn
            self.control.queue.leave(self._turn)
        await self.on.wait(lambda: self.request is Request.WHOLE or self._is_pointless(), "the second half")
        return snapshots

    def _is_pointless(self) -> bool:
        return not (self.failures.is_mounted(self.target) and is_out_of_sync(self.control, self.target))


class SteppedEngine(Engine[Inline]):
    """An engine on disks in memory, which runs only within ``step``."""

    _content = Content.ANY_TREE
    _first_sequence = staticmethod(zero_sequence)

    def __init__(
        self,
        disks: Sequence[Disk],
        clients: int,
        semantics: Semantics,
        snapshot_ids: Iterator[int],
        caches: Collection[int] = (),
        *,
        mounts_later: bool = False,
    ) -> None:
        """Mount the disks. Raises QuorumLostError if none can be read.

        mounts_later: learn the shape of the cluster from copies of the disks, and leave each mount to its worker.
        """
        self._lined_up: Final[dict[int, bool]] = {}
        """The clients that wait in ``line_up``, and whether each wants a shared lock."""
        self._is_stepping = False
        self.observers: Final[list[Observer]] = []
        self.checks: Final[list[Callable[[], None]]] = []
        """Are called after each step that has ended without an error."""
        self.on_interruption: Callable[[], None] = lambda: None
        self.disks: Final = disks
        self.caches: Final = caches
        """The nodes that the operations see as CACHE members. To the protocol and on their disks they are slaves."""
        self.differences: Final[list[str]] = []
        """The commits at which nodes have had different content after the same calls. Correct use leaves none."""
        self.owes_readmission = False
        """Whether another lock has put off ``readmit_masters``. The end of each lock then tries again."""
        self.resyncs: Final[list[RequestedResync]] = []
        first = [disk.copy() for disk in disks] if mounts_later else disks
        super().__init__(Inline(len(disks)), first, clients=clients, semantics=semantics)
        for node, disk in enumerate(disks):
            if mounts_later:
                deref(self.devices[node]).below = disk
                self.failures.disconnected(node, Cause.READ)
                self.control.forget(node)
            self.runner.nodes[node].limit = sys.maxsize  # only a lock makes a node late here, and that is no fault
            self.runner.nodes[node].may_overtake = partial(self._holds_a_lock, node)
            disk.on_power_loss = partial(self.failures.went_away, node)
            if disk.has_power:  # a read may have failed its first mount, and no ``reconnect`` would follow
                self.failures.returned(node)
            else:  # it may have lost power after the last read that its mount needed
                self.failures.went_away(node)
        allocate = self.chains.kmalloc
        vars(self.chains)["kmalloc"] = lambda: ShownCluster(allocate().id)
        self.chains.uuids = lambda _node, _field: next(snapshot_ids).to_bytes(UUID_BYTES, "little")
        types = cast("list[int]", deref(self.clients[0].root.pmp).pfs_types)  # all clients share this list
        types[:] = [PfsType.CACHE if node in caches else each for node, each in enumerate(types)]
        self._logs: Final = [CallLog(self._chain_layer(number)) for number in range(clients)]
        for client, log in zip(self.clients, self._logs, strict=True):
            vars(client.on)["chains"] = log

    def _new_journal(self, below: ChainLayer) -> Journal:
        return ContentJournal(below, self.disks, self._root_of, self.differences.append)

    def _root_of(self, node: int) -> StoredChain:
        return self.failures.root(node)

    def _chain_layer(self, client: int) -> ChainLayer:
        return cast("ChainLayer", self._assembly.journals[client])

    async def directory_of(self, client: int) -> tuple[Cluster, Served]:
        """Return the referenced root from which a client's lock starts, and the filesystem on it."""
        on, _, _, root = self.clients[client]
        return root, ListedFilesystem(on, self.chains, LABEL, root, [])

    def deliver_edits(self, client: int) -> None:
        """Let the nodes' own chains show a client's edits. Without links, they already do."""

    def _new_resync(self, *arguments: Any) -> Resync:  # noqa: ANN401 - passed on unchanged
        self.resyncs.append(RequestedResync(*arguments))
        return self.resyncs[-1]

    def step(self) -> None:
        """Run until every node and client waits. Raises Stuck in a livelock, or the error of a resync worker."""
        self.require_no_step()
        for observer in list(self.observers):
            observer.before_a_step()
        self._is_stepping = True
        try:
            self._run_until_all_wait()
            while self._disconnect_a_failed_node() or self._end_a_lost_session() or self._admit_a_client():
                self._run_until_all_wait()
        finally:
            self._is_stepping = False
            for observer in list(self.observers):
                observer.after_a_step()
        for node, resync in enumerate(self.resyncs):
            if self.is_in_sync(node) or not self.disks[node].has_power:
                resync.request = Request.NONE
        for log in self._logs:
            log.clear_unless_held()
        for check in self.checks:
            check()

    @contextmanager
    def interruptible(self) -> Iterator[None]:
        """Call ``on_interruption`` if Ctrl-C or another signal ends the block. It can leave the engine in any state."""
        earlier = sys.exception()
        try:
            yield
        except BaseException as error:
            try:
                raise_hidden_interruption(error, earlier)
            except BaseException:
                recover, self.on_interruption = self.on_interruption, lambda: None  # an outer block sees it too
                recover()
                raise
            raise

    def require_no_step(self) -> None:
        """Raise ValueError within a step, in which the only code of the caller that runs is a callback."""
        if self._is_stepping:
            raise ValueError("a callback cannot take a step of the cluster; do that after the call has returned")

    def open_session(self, client: int) -> None:
        """Let a new session of an idle client decide which version counts, as far as it gets without waiting."""
        if self._would_a_session_wait(client):
            return
        on, session, _, _ = self.clients[client]
        session.end()
        self.runner.start(client, on.perform(session.record_replacements, UnavailableError, FAIL))
        self.step()
        if not self.runner.has_ended(client):
            self.runner.cancel(client)
            self.step()
        with suppress(Cancelled, UnavailableError):  # the states of the nodes show how far it got
            self.runner.result(client)

    def readmit_masters(self, client: int) -> None:
        """Open a session if most masters have remounted to discard a write, unless another client is about to."""
        in_sync = sum(map(self.is_in_sync, range(self.control.setup.masters)))
        is_needed = in_sync < majority(self.control.setup) and self.has_quorum()
        is_free = self.control.queue.first is None
        self.owes_readmission = is_needed and (not is_free or self._would_a_session_wait(client))
        if is_needed and is_free:
            self.open_session(client)

    def is_in_sync(self, n: int) -> bool:
        """See ``Engine``. A failed session or commit can leave a node ahead, with a version that may never count.

        If that node is a connected master, the next session adopts its version, so the nodes behind it need a copy.
        """
        setup, nodes = self.control.setup, self.control.state.nodes
        masters, tid = nodes[: setup.masters], nodes[n].durable_tid
        is_behind = any(master.connected and master.durable_tid > tid for master in masters)
        if is_behind and not sessions_by_epoch(self.control):
            return False
        as_far = sum(master.durable_tid >= tid for master in masters)
        return super().is_in_sync(n) and as_far >= majority(setup)

    def roots(self) -> dict[int, StoredChain]:
        """Return the directory in the memory of each mounted node."""
        return {node: self.failures.root(node) for node in range(len(self.disks)) if self.failures.is_mounted(node)}

    def writing_nodes(self, client: int) -> list[int]:
        """Return the nodes that take part in a client's write, and have not failed in it. Some may be late."""
        journal = self._assembly.journals[client]
        slots = self.clients[client].root.array
        return [
            node
            for node, root in self.roots().items()
            if (slots[node].chain is root or slots[node].owes)
            and self.control.state.nodes[node].eligible
            and not root.volume.failed
            and journal.digest(node) != SPOILED
        ]

    async def line_up(self, client: int, *, shared: bool) -> None:
        """Wait for the client's turn, and until the nodes would grant its lock. The caller must leave the queue.

        A request that has reached a node cannot be taken back, and blocks all later ones. So a client sends none, and
        opens no session, while it may still be refused or withdrawn because of another lock.
        """
        self.control.queue.join(client)
        self._lined_up[client] = shared
        try:
            await self.clients[client].on.wait(lambda: client not in self._lined_up, "the locks of others")
        finally:
            self._lined_up.pop(client, None)

    def is_locked_out(self, client: int, *, shared: bool) -> bool:
        """Return whether the locks of other clients keep a client from a quorum that is up."""
        if not self.has_quorum():
            return False
        if not shared and self._is_a_root_held(client):
            return True
        masters = [root for node, root in self.roots().items() if node < self.control.setup.masters]
        held = sum(any(self._excludes(chain, client, shared=shared) for chain in root.subtree()) for root in masters)
        return held > 0 and len(masters) - held < majority(self.control.setup)

    def would_hold_up_a_reader(self, node: int, client: int) -> bool:
        """Return whether a mounted node has steps that wait, or an exclusive lock of another client."""
        is_locked = any(self._excludes(chain, client, shared=True) for chain in self.failures.root(node).subtree())
        return is_locked or any(self.runner.nodes[node].waits())

    def _holds_a_lock(self, node: int, party: Hashable) -> bool:
        """Only a holder can end the waits at a node. Others go in order, so a late node repeats the quorum's run."""
        return any(chain.lock.is_held_by(party) for chain in self.failures.root(node).top().subtree())

    def _is_a_root_held(self, client: int) -> bool:
        """Return whether a new session would wait: it locks the directory on every node, not just on a quorum."""
        return any(self._excludes(root, client, shared=False) for root in self.roots().values())

    def _would_a_session_wait(self, client: int) -> bool:
        """A session leaves a late node behind if the steps of any client wait there.

        That client need not hold the root: a lookup releases it on its way into an indirect block.
        """
        late = (node.number for node in self.runner.nodes if node.waiting_clients())
        return self._is_a_root_held(client) or any(map(self.is_in_sync, late))

    def _must_stay_in_line(self, client: int, *, shared: bool) -> bool:
        may_open_a_session = self.has_quorum() and not (shared and is_safe(self._context(client)))
        return (may_open_a_session and self._would_a_session_wait(client)) or self.is_locked_out(client, shared=shared)

    def _excludes(self, chain: StoredChain, client: int, *, shared: bool) -> bool:
        others = (other for other in range(len(self.clients)) if other != client)
        return chain.lock.excludes(client, shared) and any(map(chain.lock.is_held_by, others))

    def _admit_a_client(self) -> bool:
        """End the wait of the first client in line if nothing is in its way, and return whether it has ended."""
        for client, shared in self._lined_up.items():
            if client == self.control.queue.first and not self._must_stay_in_line(client, shared=shared):
                del self._lined_up[client]
                return True
        return False

    def _disconnect_a_failed_node(self) -> bool:
        """Disconnect one node that has lost power, and return whether there was one still in service."""
        return any(self.failures.disconnected(node) for node in sorted(self.failures.away))

    def _end_a_lost_session(self) -> bool:
        """End one lost session of a client that is idle, in line or only reading, and return whether there was one.

        The client itself would notice only at its next turn. Until then, a resync could wait for that session, or copy
        its outdated version, and the nodes at that version would count as in sync.
        """
        clients = range(len(self.clients))
        unaware = (client for client in clients if client not in self.control.queue or client in self._lined_up)
        return any(self.control.attempt(Action.GIVE_UP, client) for client in unaware)

    def _run_until_all_wait(self) -> None:
        for rounds, _ in enumerate(self.runner.rounds()):
            if rounds > MAX_ROUNDS:
                raise Stuck(f"a step never ends: {self.runner.describe_waits()}")
