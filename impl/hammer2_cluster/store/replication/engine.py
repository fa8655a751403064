"""A running cluster: its nodes, the sessions of its clients, and a resync worker per node, on any runner."""

import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Coroutine, Hashable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from typing import Any, Final, Generic, NamedTuple, TypeVar, cast

from hammer2_cluster.core import timing
from hammer2_cluster.core.deadline import never
from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.core.retry import RetryPolicy
from hammer2_cluster.original import life_cycle
from hammer2_cluster.original.as_of import narrowed
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Chain, Cluster, Pfs
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.store.device.device import Device, DeviceError, WriteError
from hammer2_cluster.store.device.faults import Fault, FaultyDevice
from hammer2_cluster.store.device.queued import queue_of, wait_for_queues
from hammer2_cluster.store.files.directory import (
    FilesystemError,
    NotFoundError,
    TimedOutError,
    UnavailableError,
    shown,
)
from hammer2_cluster.store.files.filesystem import Filesystem
from hammer2_cluster.store.files.pfs import LABEL, Root, find_root, root_chain
from hammer2_cluster.store.replication.failure.failures import Cause, Failures
from hammer2_cluster.store.replication.failure.replacements import OLD_MEDIUM, Successors, recorded
from hammer2_cluster.store.replication.failure.restores import Evidence, History, examine
from hammer2_cluster.store.replication.resynchronization.resync import Resync, is_out_of_sync, sessions_by_epoch
from hammer2_cluster.store.replication.resynchronization.resync_worker import SynchronizationThread
from hammer2_cluster.store.replication.session.session_context import RECOVERIES
from hammer2_cluster.store.replication.session.sessions import LOST, Session
from hammer2_cluster.store.replication.state.control import Control
from hammer2_cluster.store.runners.front_end import FrontEnd
from hammer2_cluster.store.runners.inline import Inline
from hammer2_cluster.store.runners.node import Node
from hammer2_cluster.store.runners.threaded import TICK_SECONDS, Threads
from hammer2_cluster.store.tree.chains import StoredChains
from hammer2_cluster.store.tree.inode_data import InodeData
from hammer2_cluster.store.tree.lineage import Receipt, read_receipt
from hammer2_cluster.store.tree.making import open_volume
from hammer2_cluster.store.tree.members import NOT_THERE, in_one_line
from hammer2_cluster.store.tree.promises import EPOCH_BITS, SOFT_WRITE, read_promise
from hammer2_cluster.store.tree.volume import Volume
from hammer2_cluster.store.tree.volume_header import BadVolumeError, confirmed_tid, generations
from hammer2_cluster.store.tree.write_digest import Journal
from hammer2_spec.original.semantics import REPAIRED_2, Semantics
from hammer2_spec.store.participation import Member, may_go_on_without
from hammer2_spec.store.protocol.state import Phase, majority
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType

Result = TypeVar("Result")

Scheduler = TypeVar("Scheduler", bound=Threads | Inline)
GRACE_TICKS: Final = 200
"""How long a node may take to answer before it is evicted."""
DIVERGED: Final = "it is a soft master with writes of its own"


class _Opened(NamedTuple):
    """The result of opening one node."""

    volume: Volume
    promised: int
    root: Root | None
    receipt: Receipt | None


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


class Engine(Generic[Scheduler]):
    """The running nodes of a store. Must be closed.

    An engine assumes that no other writes to its devices, because it keeps their trees and freemaps in memory. Closing
    it acts like a crash: the next engine recovers from the disks alone.
    """

    def __init__(  # noqa: PLR0913 - all but two are optional
        self,
        runner: Scheduler,
        devices: Sequence[Device | None],
        *,
        clients: int = 1,
        grace: int = GRACE_TICKS,
        faults: Sequence[Collection[Fault]] = (),
        trouble: Sequence[str] = (),
        label: bytes = LABEL,
        semantics: Semantics = REPAIRED_2,
        must_settle: bool = True,
        manages_queues: bool = True,
    ) -> None:
        """Open the nodes. One that does not answer within the grace period takes no part.

        Args:
            runner: runs the nodes and the clients.
            devices: each node's device, masters first; None for an absent node.
            clients: the number of concurrent clients.
            grace: ticks that a node may take to answer.
            faults: faults to inject into each device from the start.
            trouble: why a node has no device, if known.
            label: the PFS.
            semantics: the repairs in force for the clients' operations.
            must_settle: False admits nodes that can only be read.
            manages_queues: False leaves it to the caller to evict the devices' queues, and to resume them.

        Raises:
            NotFoundError: no node has the PFS.
            QuorumLostError: no node can be opened.
        """
        self.runner: Final = runner
        self._semantics: Final = semantics
        self._must_settle: Final = must_settle
        self._manages_queues: Final = manages_queues
        self._evidence = Evidence()
        self.grace: Final = grace
        self.devices: Final = [
            None if device is None else self._port(device, node)
            for device, node in zip(devices, self.runner.nodes, strict=True)
        ]
        self.queues: Final = {
            number: queue for number, queue in enumerate(map(queue_of, self.devices)) if queue is not None
        }
        for device, device_faults in zip(self.devices, faults, strict=False):
            if device is not None:
                device.faults.extend(device_faults)
        self.trouble: Final = [NOT_THERE if device is None else "" for device in devices]
        """Why each node could not be opened, or the empty string."""
        for number, cause in enumerate(trouble):
            self.trouble[number] = cause or self.trouble[number]
        self.chains: Final = StoredChains([None] * len(devices))
        self.soft_types: Final[dict[int, int]] = {}
        """The type of each soft member. The protocol treats them as slaves."""
        self.diverged: Final[set[int]] = set()
        """Soft masters with writes of their own."""
        self._successors: Final = Successors()
        self._label: Final = label
        try:
            self._begin(clients)
        except BaseException:
            self.close()
            raise

    # ---- opening

    def _port(self, device: Device, node: Node) -> FaultyDevice:
        return FaultyDevice(device, node)

    def _begin(self, clients: int) -> None:
        opener = self.runner.client("opener", self.chains)
        root, inode, promised = self.runner.run("opener", self._mount(opener))
        pmp = cast("Pfs", root.pmp)
        tids = [None if item.chain is None else item.chain.bref.mirror_tid for item in root.array[: len(self.devices)]]
        self.control = Control(tids, pmp.pfs_nmasters, clients, promised=promised, mutex=threading.Lock())
        self.control.changed = self.runner.wake
        shared = self.runner.shared
        shared.state = lambda: self.control.now
        shared.pulse = self._pulse
        self._journals = [Journal(cast("ChainLayer", self.chains)) for _ in range(clients)]
        self.failures = Failures(
            self.control, shared, self.chains, root, inode, self._spoil, self.devices, self._successors
        )
        self.failures.evidence = self._evidence
        self.failures.excluded = self.diverged
        for node, cause in enumerate(self.trouble):
            if cause:
                self.failures.away.add(node)
            if tids[node] is None and self.failures.is_mounted(node):  # its resync worker will mount it
                self.runner.disconnect(node)
        self.clients = [self._client(client, root) for client in range(clients)]
        self._connect_queues()
        self.watchers = [self._watch(node, pmp) for node in range(len(self.devices))]

    def _connect_queues(self) -> None:
        self.failures.resumes_queues = self._manages_queues
        if self._manages_queues:
            for node, queue in self.queues.items():
                queue.is_spare = partial(self._is_spare, node)
        if isinstance(self.runner, Inline):
            self.runner.wait_for_devices = self._wait_for_devices
        else:
            for queue in self.queues.values():
                queue.progressed = self.runner.wake

    def _wait_for_devices(self, ready: Callable[[], bool]) -> bool:
        def are_idle() -> bool:
            return not any(queue.backlog and not queue.has_lost_writes for queue in self.queues.values())

        if are_idle():
            return False
        wait_for_queues(lambda: ready() or are_idle(), self.queues.values(), timing.POLL_SECONDS)
        return True

    def _is_spare(self, node: int) -> bool:
        return not self.queues[node].writes_through and self.can_do_without(node)

    def can_do_without(self, node: int) -> bool:
        """Return whether writes may go on without a node, by the rule of ``hammer2_spec.store.participation``."""
        now = self.control.now
        # A recovery restamps the nodes in turn, so one that is waiting for its turn is as good as one that is done.
        restamped = {client.prior_tid: client.tid for client in now.clients() if client.phase is Phase.RECOVER}
        members = []
        for number, state in enumerate(now.nodes()):
            queue = self.queues.get(number)
            is_present = state.connected and not state.blank and not (queue and queue.problem)
            members.append(
                Member(
                    takes_writes=is_present and (state.eligible or state.durable_tid in restamped),
                    tid=restamped.get(state.durable_tid, state.durable_tid),
                    keeps_up=queue is None or queue.backlog <= queue.limit // 2,
                )
            )
        return may_go_on_without(tuple(members), self.control.setup.masters, node)

    async def _mount(self, on: FrontEnd) -> tuple[Cluster, InodeData, list[int]]:
        """Open the nodes, and return the PFS's root cluster, the newest root inode, and each node's promise."""
        present = [node for node, device in enumerate(self.devices) if device is not None]
        found = await self._at_nodes(on, present, lambda node: generations(self._device(node)))
        confirmed = confirmed_tid(found.values())
        sequential = Sequential(self.chains, REPAIRED_2)

        async def open_node(node: int) -> _Opened:
            volume = await open_volume(
                self._device(node),
                node,
                waiting=self.runner.nodes[node],
                confirmed_tid=confirmed,
                must_settle=self._must_settle,
            )
            if not volume.is_settled:
                volume.fail(WriteError(volume.unreadable or "it is read-only"))
            self.chains.volumes[node] = volume
            root = await find_root(sequential, self.chains, volume, self._label)
            promised = max(await read_promise(self._device(node)), volume.highest_tid >> EPOCH_BITS)
            return _Opened(volume, promised, root, await read_receipt(volume) if self._label == LABEL else None)

        opened = await self._at_nodes(on, found, open_node)
        if not opened:
            raise QuorumLostError(in_one_line(self.trouble))
        roots = {node: result.root for node, result in opened.items() if result.root is not None}
        if not roots and any(self.trouble) and self._label == LABEL:
            raise QuorumLostError(in_one_line([cause or Cause.REPLACED.value for cause in self.trouble]))
        if not roots:
            raise NotFoundError(f"no node has a PFS {shown(self._label)}")
        inode = max(roots.values(), key=lambda root: root.mirror_tid).inode
        pmp = self._pfs(roots, inode.pfs_nmasters)
        root = self.chains.kmalloc()
        root.pmp = pmp
        root.refs = 1
        root.nchains = len(self.devices)

        async def take(node: int) -> tuple[Chain, dict[int, bytes]]:
            chain = await root_chain(self.chains, opened[node].volume, roots[node], pmp)
            return chain, await recorded(chain)

        for node, (chain, disk_ids) in (await self._at_nodes(on, roots, take)).items():
            root.array[node].chain = chain  # a node that answered too late is remounted instead
            self._successors.learn(roots[node].mirror_tid, disk_ids)
        self._exclude_diverged_and_replaced(root, roots, opened)
        self._evidence = examine(
            {
                node: History(
                    chain.bref.mirror_tid,
                    node < pmp.pfs_nmasters,
                    opened[node].volume.header.lineage,
                    opened[node].receipt,
                )
                for node, chain in root.members()
            }
        )
        return root, inode, [opened[node].promised if node in opened else 0 for node in range(len(self.devices))]

    def _exclude_diverged_and_replaced(
        self, cluster: Cluster, roots: dict[int, Root], opened: dict[int, _Opened]
    ) -> None:
        """Disconnect the soft masters that have writes of their own, and the disks that have a successor."""
        for node, root in roots.items():
            if node in self.soft_types and root.mirror_tid & SOFT_WRITE:
                self.diverged.add(node)
            if node in self.diverged or self._successors.has_replaced(opened[node].volume):
                self.trouble[node] = DIVERGED if node in self.diverged else OLD_MEDIUM
                self.runner.disconnect(node)
                self.chains.volumes[node] = cluster.array[node].chain = None

    def _pfs(self, roots: dict[int, Root], nmasters: int) -> Pfs:
        """Return the PFS that the newest root describes. Raises UnavailableError unless the masters come first."""
        types = [PfsType.MASTER if node < nmasters else PfsType.SLAVE for node in range(len(self.devices))]
        for node, root in roots.items():
            if node >= nmasters and root.inode.pfs_type in (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE):
                self.soft_types[node] = root.inode.pfs_type
            elif root.inode.pfs_type != types[node]:
                raise QuorumLostError(f"node {node} has the wrong type for its number: masters must come first")
        return Pfs(0, types + [PfsType.NONE] * (MAXCLUSTER - len(types)), nmasters)

    def _device(self, node: int) -> FaultyDevice:
        return cast("FaultyDevice", self.devices[node])

    async def _at_nodes(
        self, on: FrontEnd, nodes: Collection[int], step: Callable[[int], Awaitable[Result]]
    ) -> dict[int, Result]:
        """Run a step at each node, and return the results. Disconnect the nodes that fail or do not answer."""
        handle = self.chains.kmalloc()
        handle.pmp = Pfs(0, [PfsType.MASTER] * MAXCLUSTER, len(self.devices))
        results: dict[int, Result] = {}

        async def attempt(node: int) -> tuple[Result | None, str]:
            try:
                return await step(node), ""
            except (BadVolumeError, DeviceError, FilesystemError) as error:
                return None, str(error)

        silent = set(nodes)
        with on.at_most(self.grace):
            async for node, (answer, cause) in on.ask(handle, attempt, slots=sorted(nodes), even_empty=True):
                silent.remove(node)
                self.trouble[node] = cause
                if not cause:
                    results[node] = cast("Any", answer)
        for node in silent:
            self.trouble[node] = "does not answer"
        for node in set(nodes) - results.keys():
            self.runner.disconnect(node)
        return results

    def _client(self, number: int, root: Cluster) -> Client:
        journal = self._journals[number]
        on = self.runner.client(number, cast("ChainLayer", journal), self._semantics)
        own_root = Sequential(self.chains, REPAIRED_2).run(life_cycle.copy(Sequential(self.chains, REPAIRED_2), root))
        on.keep(own_root)
        session = Session(on, number, own_root, journal, self.control, self.failures, self.grace)
        return Client(on, session, Served(on, self.chains, self._label, own_root, []), own_root)

    def _watch(self, node: int, pmp: Pfs) -> SynchronizationThread:
        name = f"synchronization of node {node}"
        on = self.runner.client(name, self.chains)
        resync = self._new_resync(on, node, pmp, self.chains, self.control, self.failures, RECOVERIES * self.grace)
        watcher = SynchronizationThread(resync, rest=2 * self.grace if isinstance(self.runner, Threads) else None)
        self.runner.serve(name, watcher.run())
        return watcher

    def _new_resync(self, *arguments: Any) -> Resync:  # noqa: ANN401 - those of Resync
        return Resync(*arguments)

    def _pulse(self, node: int) -> Hashable:
        device = self.devices[node]
        return None if device is None else device.count.reads + device.count.writes + device.count.syncs

    def _spoil(self, client: Hashable, node: int) -> None:
        if isinstance(client, int):
            self._journals[client].spoil(node)

    # ---- operations

    def run(
        self,
        c: int,
        operation: Callable[[], Coroutine[Any, Any, Result]],
        patience: RetryPolicy | None = None,
        lost: tuple[type[Exception], ...] = (UnavailableError,),
    ) -> Result:
        """Run a client's operation in this thread, and return its result.

        patience: the retry policy; by default it fails once no quorum can be reached.
        lost: the errors that mean a lost quorum.
        """
        on = self.clients[c].on
        policy = RetryPolicy(again=False, ticks=self.grace * 20) if patience is None else patience
        began = on.clock()
        self.failures.evict_failed_queues()
        try:
            return self.runner.run(c, on.perform(operation, lost, policy))
        except QuorumLostError as error:
            if policy.ticks and on.clock() - began >= policy.ticks and self.has_quorum():
                raise TimedOutError(f"timed out after {policy.ticks * TICK_SECONDS:g} s; allow more time") from error
            raise

    def leave_protocol(self, n: int) -> None:
        """Stop all replication to and from a soft master, which is about to write on its own."""
        self.diverged.add(n)
        self.trouble[n] = DIVERGED
        self.failures.disconnected(n)

    def has_quorum(self) -> bool:
        """Return whether a majority of the masters is connected and holds a version."""
        masters = self.control.state.nodes[: self.control.setup.masters]
        return sum(node.connected and not node.blank for node in masters) >= majority(self.control.setup)

    def write(self, c: int, change: Callable[[], Awaitable[Result]], patience: RetryPolicy | None = None) -> Result:
        """Commit a change on a majority of the masters. See ``run`` and ``Session.write``."""
        session = self.clients[c].session
        attempt = session.writing(change)

        async def write() -> Result:
            result = await attempt()
            await session.leave_receipts()
            return result

        return self.run(c, write, patience, LOST)

    def read(self, c: int, look: Callable[[], Awaitable[Result]], patience: RetryPolicy | None = None) -> Result:
        """Read a version that can no longer be lost. See ``run`` and ``Session.read``."""
        return self.run(c, lambda: self.clients[c].session.read(look), patience)

    def read_without_newest(self, c: int, look: Callable[[], Awaitable[Result]], patience: RetryPolicy) -> Result:
        """Like ``read``, but without waiting for the master with the newest version. For use once no session can open.

        That wait protects a version which only a minority holds, and which a session could still choose. Without a
        session it cannot win, and it was never acknowledged, or a receipt would contradict the majority's version:
        that check stays in force.
        """
        self.failures.evidence = self.failures.evidence._replace(newest=0)
        return self.read(c, look, patience)

    def open_without(self, c: int, nodes: Collection[int], patience: RetryPolicy) -> None:
        """Open a session as if some nodes were absent. They stay out of this engine. Raises UnavailableError.

        Any majority has every acknowledged write. The receipts of these nodes still expose a restored image in it.
        """
        for node in nodes:
            self.failures.away.add(node)
            self.failures.disconnected(node)
        self.failures.evidence = self.failures.evidence._replace(newest=0)
        self.run(c, self.clients[c].session.open, patience)

    @contextmanager
    def as_of(self, c: int, prefer: int | None = None) -> Iterator[Served]:
        """Yield a read-only view through one node in sync, which outlives a lost quorum (L333-342).

        Read it with ``run``. Raises UnavailableError if no node is in sync.
        prefer: a node to use if it is in sync and answers in time, such as a nearby slave.
        """
        client = self.clients[c]
        if not any(map(self.is_in_sync, range(len(self.devices)))):
            self.run(c, client.session.record_replacements)  # opens a session, which decides which nodes are in sync

        async def narrow() -> Cluster | None:
            with client.on.at_most(self.grace):
                return await narrowed(client.on, client.root, self.is_in_sync, prefer)

        view = self.run(c, narrow)
        if view is None:
            raise QuorumLostError("no node is in sync")
        try:
            yield Served(client.on, self.chains, self._label, view, [])
        finally:
            self.run(c, lambda: life_cycle.drop(client.on, view))

    def is_in_sync(self, n: int) -> bool:
        """Return whether a node has the last version, takes the next, and has no damage left to repair."""
        is_whole = n not in self.failures.queue or len(self.devices) == 1
        is_current = not (is_out_of_sync(self.control, n) or self._has_missed_a_session(n))
        return self.failures.is_mounted(n) and is_current and is_whole

    def _has_missed_a_session(self, node: int) -> bool:
        """Return whether a majority is ahead of a node, and no session is left that could notice."""
        nodes = self.control.state.nodes
        setup = self.control.setup
        ahead = sum(master.durable_tid > nodes[node].durable_tid for master in nodes[: setup.masters])
        return ahead >= majority(setup) and not sessions_by_epoch(self.control)

    in_step = is_in_sync  # the released name

    def why(self, n: int) -> str:
        """Return why a node is not in sync: the last error of its resync, or else the cause of its lag."""
        if self.watchers[n].trouble and n not in self.diverged:
            return self.watchers[n].trouble
        if self.trouble[n] and not self.failures.is_mounted(n):
            return self.trouble[n]
        return self.failures.causes.get(n, Cause.BEHIND).value

    def fence(self) -> None:
        """Let no further write of this engine reach a device."""
        for device in self.devices:
            if device is not None:
                device.fence()

    def close(self) -> None:
        """Cancel all operations and stop writing. Unacknowledged writes may be lost. The devices stay open."""
        self.runner.close()
        self.fence()
        if self._manages_queues:
            for queue in self.queues.values():
                queue.is_spare = never
