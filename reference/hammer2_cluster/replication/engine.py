"""A running cluster: its nodes, the sessions of its clients, and a resync worker per node, on any runner."""

import threading
import time
from collections.abc import Awaitable, Callable, Collection, Coroutine, Hashable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any, Final

from hammer2_cluster.core import timing
from hammer2_cluster.core.deadline import never
from hammer2_cluster.core.errors import QuorumLostError, TimedOutError, UnavailableError
from hammer2_cluster.core.retry import RetryPolicy
from hammer2_cluster.original import life_cycle
from hammer2_cluster.original.as_of import narrowed
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.replication.assembly import Assembly, Client, Served
from hammer2_cluster.replication.compacting import compact_fragmented, with_room
from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.replication.failure.restores import TOO_OLD
from hammer2_cluster.replication.mounting import Mounter
from hammer2_cluster.replication.recovering import recover
from hammer2_cluster.replication.resynchronization.resync import Resync, is_out_of_sync, sessions_by_epoch
from hammer2_cluster.replication.resynchronization.resync_worker import SynchronizationThread
from hammer2_cluster.replication.session.planning import masters_of
from hammer2_cluster.replication.session.reading import readable_masters
from hammer2_cluster.replication.session.session_context import SessionContext
from hammer2_cluster.replication.session.sessions import LOST
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.replication.state.numbering import random_sequence
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.runners.node import Node
from hammer2_cluster.runners.threaded import TICK_SECONDS, Threads
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice
from hammer2_cluster.storage.device.queued import queue_of, wait_for_queues
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.write_digest import Journal
from hammer2_models.replication.participation import Member, may_go_on_without
from hammer2_models.replication.protocol.state import Phase, majority
from hammer2_spec.semantics import REPAIRED, Semantics

GRACE_TICKS: Final = 200
"""How long a node may take to answer before it is evicted."""


class Engine[Scheduler: Threads | Inline]:
    """The running nodes of a store. Must be closed.

    An engine assumes that no other writes to its devices, because it keeps their trees and freemaps in memory. Closing
    it acts like a crash: the next engine recovers from the disks alone.
    """

    _content = Content.FILES
    _first_sequence = staticmethod(random_sequence)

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
        semantics: Semantics = REPAIRED,
        must_settle: bool = True,
        manages_queues: bool = True,
        acknowledged: int = 0,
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
            acknowledged: the tid of a write that the caller knows to be committed.

        Raises:
            NotFoundError: no node has the PFS.
            QuorumLostError: no node can be opened.
        """
        self.runner: Final = runner
        self._label: Final = label
        self._manages_queues: Final = manages_queues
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
        try:
            mounter = Mounter(
                runner,
                self.devices,
                trouble,
                label=label,
                grace=grace,
                must_settle=must_settle,
                content=self._content,
                acknowledged=acknowledged,
            )
            self._assemble(mounter, clients, semantics)
        except BaseException:
            self.close()
            raise

    # ---- opening

    def _port(self, device: Device, node: Node) -> FaultyDevice:
        return FaultyDevice(device, node)

    def _new_journal(self, below: ChainLayer) -> Journal:
        return Journal(below)

    def _assemble(self, mounter: Mounter, clients: int, semantics: Semantics) -> None:
        mounted = mounter.mount()
        self.chains = mounted.chains
        self.trouble = mounter.trouble
        """Why each node could not be opened, or the empty string."""
        self.is_wholly_restored = mounter.is_wholly_restored
        self.soft_types = mounter.soft_types
        """The type of each soft member. The protocol treats them as slaves."""
        self.control = Control(
            mounted.tids,
            mounted.masters,
            clients,
            promised=mounted.promised,
            mutex=threading.Lock(),
            first_sequence=self._first_sequence,
        )
        self.control.changed = self.runner.wake
        self.runner.shared.pulse = self._pulse
        self._assembly = Assembly(
            self.runner,
            mounted,
            self.devices,
            self.control,
            self.grace,
            resumes_queues=self._manages_queues,
            new_journal=self._new_journal,
        )
        self.failures = self._assembly.failures
        for node, cause in enumerate(self.trouble):
            if cause:
                self.failures.went_away(node)
        self.clients: list[Client] = [
            self._assembly.client(number, self._label, semantics) for number in range(clients)
        ]
        self._connect_queues()
        self.watchers = [self._watch(node) for node in range(len(self.devices))]

    def _connect_queues(self) -> None:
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
        """Return whether writes may go on without a node, by ``hammer2_models.replication.participation``."""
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

    def _watch(self, node: int) -> SynchronizationThread:
        name = f"synchronization of node {node}"
        on = self.runner.client(name, self.chains)
        resync = self._assembly.resync(on, node, kind=self._new_resync)
        watcher = SynchronizationThread(resync, rest=2 * self.grace if isinstance(self.runner, Threads) else None)
        self.runner.serve(name, watcher.run())
        return watcher

    def _new_resync(self, *arguments: Any) -> Resync:  # noqa: ANN401 - those of Resync
        return Resync(*arguments)

    def _pulse(self, node: int) -> Hashable:
        device = self.devices[node]
        return None if device is None else device.count.reads + device.count.writes + device.count.syncs

    # ---- operations

    def run[Result](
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

    @contextmanager
    def lending(self, n: int) -> Iterator[None]:
        """Take a soft member out of service, so that the caller can use ``Failures.open_again``. Raises TimedOutError.

        The protocol sees only a disconnect and a reconnect. Each write to the disk is awaited meanwhile.
        """
        if n in self.failures.lent:  # the caller has it already
            yield
            return
        queue = self.queues.get(n)

        def is_free() -> bool:
            if self.watchers[n].is_remounting:
                return False
            self.failures.disconnected(n, Cause.SOFT_ACCESS)
            return not (self.failures.is_mounted(n) or self.runner.nodes[n].is_busy)

        self.failures.lend(n)
        try:
            end = time.monotonic() + self.grace * TICK_SECONDS
            while not is_free():
                if time.monotonic() > end:
                    raise TimedOutError(f"node {n} is still busy; try again")
                time.sleep(TICK_SECONDS)
            if queue is not None:
                queue.writes_through = True
            yield
        finally:
            if queue is not None:
                queue.writes_through = False
            self.failures.take_back(n)

    def has_quorum(self) -> bool:
        """Return whether a majority of the masters is connected and holds a version."""
        masters = self.control.state.nodes[: self.control.setup.masters]
        return sum(node.connected and not node.blank for node in masters) >= majority(self.control.setup)

    def write[Result](
        self, c: int, change: Callable[[], Awaitable[Result]], patience: RetryPolicy | None = None
    ) -> Result:
        """Commit a change on a majority of the masters. See ``run`` and ``Session.write``.

        A change that lacks space on fragmented nodes is made once more after their compaction.
        """
        session = self.clients[c].session
        attempt = session.writing(change)

        async def write() -> Result:
            result = await with_room(self._context(c), attempt)
            await session.leave_receipts()
            return result

        return self.run(c, write, patience, LOST)

    def compact(self, c: int, patience: RetryPolicy | None = None) -> bool:
        """Compact the fragmented nodes, and return whether there were any. See ``run``."""
        return self.run(c, partial(compact_fragmented, self._context(c)), patience)

    def _context(self, c: int) -> SessionContext:
        return self._assembly.context(self.clients[c], c)

    def read[Result](
        self, c: int, look: Callable[[], Awaitable[Result]], patience: RetryPolicy | None = None
    ) -> Result:
        """Read a version that can no longer be lost. See ``run`` and ``Session.read``."""
        session = self.clients[c].session
        read = session.read_before_a_retry if patience is not None and patience.again else session.read
        return self.run(c, partial(read, look), patience)

    def may_read_without_session(self, c: int) -> bool:
        """Return whether ``Session.vote_without_session`` can succeed once the failed nodes are mounted again."""
        return bool(readable_masters(masters_of(self._context(c)), self.failures.evidence.committed))

    def damaged_nodes(self) -> set[int]:
        """Return the nodes on which a block was found unreadable, and was not repaired since."""
        volumes = filter(None, self.chains.volumes)
        return {*self.failures.unreadable, *(volume.hmp for volume in volumes if volume.has_bad_check_code)}

    def recover(self, c: int, damaged: Collection[int], patience: RetryPolicy | None = None) -> None:
        """Bring the masters up to date, and repair the ``damaged`` ones. See ``run``."""
        self.run(c, partial(recover, self._context(c), self.clients[c].session, self.watchers, damaged), patience)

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

    def why(self, n: int) -> str:
        """Return why a node is not in sync: the last error of its resync, or else the cause of its lag."""
        if self.watchers[n].trouble:
            return self.watchers[n].trouble
        if self.trouble[n] and not self.failures.is_mounted(n):
            return self.trouble[n]
        return self.failures.causes.get(n, Cause.BEHIND).value

    def is_too_old(self, n: int) -> bool:
        """Return whether a node is left out because its disk is too old to be compared."""
        return self.trouble[n] == TOO_OLD and not self.failures.is_mounted(n)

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
