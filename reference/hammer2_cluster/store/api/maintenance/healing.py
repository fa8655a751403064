"""Resync in the background (L1425-1446): watch the nodes without locking them, and repair those that need it."""

import logging
from collections.abc import Callable, Hashable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from functools import partial
from typing import Final, NamedTuple

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.deadline import CURRENT, Deadline
from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.replication.errors import ClusterError, DamagedError, DivergedError, NoQuorumError, StoreError
from hammer2_cluster.storage.device.device import DeviceError
from hammer2_cluster.storage.tree.lineage import last_write
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED, BadVolumeError
from hammer2_cluster.store.api.client.long_work import await_queues, catch_up
from hammer2_cluster.store.api.client.operation import BackgroundOperation, Operation, SharedConnection
from hammer2_cluster.store.api.client.soft_access import merge_all
from hammer2_cluster.store.api.maintenance.repair import Repair
from hammer2_cluster.store.api.maintenance.repair_schedule import RepairSchedule
from hammer2_cluster.store.api.maintenance.soft_watch import waiting_batches
from hammer2_cluster.store.api.monitoring.health import look_at
from hammer2_cluster.store.api.monitoring.node_health import Observation, Problem, judge
from hammer2_cluster.store.api.monitoring.roles import Roles, roles_of
from hammer2_cluster.store.api.storage import notes
from hammer2_cluster.store.api.storage.media import Media
from hammer2_spec.vote.resolve import majority

_TRANSIENT_ERRORS: Final = (ClusterError, DeviceError, BadVolumeError, OSError, MemoryError, RuntimeError)
"""The errors of a failing store, and of a process that is short of descriptors, memory or threads."""
_LOG: Final = logging.getLogger(__name__)


class _Sample(NamedTuple):
    """The nodes at one look."""

    nodes: list[Observation]
    contents: Hashable
    """Changes with each write and each new disk, but not with the restamp of a repair's own session."""
    batches: frozenset[tuple[int, bytes]] = frozenset()
    """The node and the id of each batch of soft writes."""

    @property
    def mergeable(self) -> frozenset[int]:
        return frozenset(node for node, _ in self.batches)

    @property
    def answering(self) -> frozenset[int]:
        return frozenset(number for number, node in enumerate(self.nodes) if node.tid is not None)

    @property
    def newest_tid(self) -> int:
        return max((node.tid or 0 for node in self.nodes), default=0)


_Work = Callable[[Operation], dict[int, str]]
"""Repairs some nodes, and returns for each why it is not well, or the empty string."""


class Healer:
    """Heals one store until it is stopped. It waits for no node that a majority can do without.

    Each round reads the headers without a lock, so watching a healthy store delays no client. Lagging nodes get a copy
    of the last version, damaged nodes a check of every block, and soft writes a merge. The three kinds of work have
    separate schedules, so that one which keeps failing does not hold up the others. Without a majority of the masters
    it only watches, because each attempt would wait for them.
    """

    def __init__(
        self, media: Media, connect: Callable[[], AbstractContextManager[SharedConnection]], stop: host.Event
    ) -> None:
        """Watch the media. ``connect`` gives access to the store, and is used only when a node needs work."""
        self._media: Final = media
        self._connect: Final = connect
        self._stop: Final = stop
        self._copies: Final = RepairSchedule(timing.COPY_PAUSE_SECONDS)
        self._repairs: Final = RepairSchedule(timing.REPAIR_PAUSE_SECONDS)
        self._merges: Final = RepairSchedule(timing.COPY_PAUSE_SECONDS)
        self._roles: Roles | None = None
        self._last: _Sample | None = None
        self._inspected: _Sample | None = None
        """The last sample after which the store was searched for damage."""
        self._damaged: frozenset[int] = frozenset()
        """The nodes that this search has found, and that were not repaired since."""
        self._absent: set[int] = set()

    def start(self) -> None:
        """Run in a thread, beginning with a pause. Raises StoreError."""
        try:
            host.current().start_thread(lambda: self.run(timing.LOOK_SECONDS), "resync")
        except ordinary(RuntimeError) as error:
            raise StoreError(f"cannot start the background resync: {error}") from None

    def run(self, first_pause: float) -> None:
        """Look and heal in turn. Every failure is logged."""
        pause = first_pause
        while not self._stop.wait(pause):
            pause = timing.LOOK_SECONDS
            try:
                Deadline(is_cancelled=self._stop.is_set).run(lambda: self._heal(self._look()))
            except _TRANSIENT_ERRORS as error:
                if not self._stop.is_set():
                    with suppress(MemoryError):
                        _LOG.warning("cannot resync: %s", str(error) or type(error).__name__)
            except Exception as error:
                _LOG.critical("resync has ended with an internal error, please report it: %r", error)
                raise

    def _look(self) -> _Sample:
        with self._media.observe() as members:
            # A node lags until it has confirmed a version, as in ``status``.
            headers = {node: found.current(NOTHING_CONFIRMED) for node, found in enumerate(members.found) if found}
            self._roles = self._roles or roles_of(members)
            roles = self._roles or Roles(len(members.found), set())
            away = self._media.unreachable(members.devices) & roles.soft_members
            batches = waiting_batches(members, range(roles.masters, len(members.found)))  # 0.5.0 made no marks
        unwritable = self._media.notes(notes.UNWRITABLE)
        unreadable = self._media.notes(notes.UNREADABLE)
        nodes = []
        for node, error in enumerate(members.trouble):
            if node in headers:
                faults = {Problem.UNWRITABLE: unwritable.get(node, ""), Problem.DAMAGED: unreadable.get(node, "")}
                nodes.append(Observation(headers[node].mirror_tid, faults))
            else:
                nodes.append(Observation(None, {} if node in away else {Problem.ABSENT: error}))
        contents = tuple((header.volume_id, last_write(header.lineage)) for header in headers.values())
        return _Sample(nodes, contents, batches)

    def _heal(self, sample: _Sample) -> None:
        before = self._last or sample
        self._last = sample
        # A commit in progress makes nodes differ, so a node lags only if it lacks a version of the previous look.
        health = judge(sample.nodes, min(before.newest_tid, sample.newest_tid))
        self._log_absences(health.nodes_with(Problem.ABSENT))
        faults = sample.answering, frozenset(health.nodes_with(Problem.UNWRITABLE))
        if self._roles and sum(node < self._roles.masters for node in sample.answering) < majority(self._roles.masters):
            for schedule in (self._copies, self._repairs, self._merges):
                schedule.observe(faults, sample.contents)
            return
        try:
            self._copies.observe((faults, health.to_copy), sample.contents)
            if health.to_copy and self._copies.is_due:
                self._copy(sample, health.to_copy)
        finally:
            if not self._stop.is_set():
                if sample == before and sample != self._inspected:
                    self._inspect(sample)
                damaged = health.to_check | (self._damaged & sample.answering)
                self._repairs.observe((faults, damaged), sample.contents)
                if damaged and self._repairs.is_due:
                    self._repair_damage(sample, damaged)
                waiting = before.mergeable & sample.mergeable if before is not sample else frozenset()
                self._merges.observe((faults, waiting), (sample.contents, sample.batches))
                if waiting and self._merges.is_due:
                    self._merge(sample, waiting)

    def _log_absences(self, absent: dict[int, str]) -> None:
        for node in sorted(absent.keys() - self._absent):
            _LOG.warning("node %d takes no part: %s", node, absent[node])
        for node in sorted(self._absent - absent.keys()):
            _LOG.info("node %d is back", node)
        self._absent = {*absent}

    def _inspect(self, sample: _Sample) -> None:
        """Look below the headers, for damaged roots and missing snapshots."""
        nodes = look_at(self._media, pause=timing.COMMIT_SECONDS).findings.disks
        self._damaged = judge(nodes, max((node.tid or 0 for node in nodes), default=0)).to_check
        self._inspected = sample

    @contextmanager
    def _connected(self, schedule: RepairSchedule) -> Iterator[SharedConnection]:
        """Yield the store. If another process has its images open, that counts as an attempt."""
        with ExitStack() as stack:
            try:
                shared = stack.enter_context(self._connect())
            except _TRANSIENT_ERRORS:
                schedule.attempted(has_failed_undisturbed=False)
                raise
            yield shared

    def _copy(self, sample: _Sample, nodes: frozenset[int]) -> None:
        with self._connected(self._copies) as shared:
            nodes = nodes.difference(shared.connection.nodes.busy_images())
            if not nodes:
                return
            _LOG.info("resync of %s", _named(nodes))
            causes = _attempt(shared, self._copies, sample, partial(_copy_to, sample, nodes))
        for node, cause in causes.items():
            if cause:
                _LOG.warning("node %d is not in sync: %s", node, cause)
            else:
                self._media.note(notes.UNWRITABLE, {}, [node])  # even if its full queue had it evicted afterwards
                _LOG.info("node %d is in sync", node)

    def _merge(self, sample: _Sample, nodes: frozenset[int]) -> None:
        with self._connected(self._merges) as shared:
            causes = _attempt(shared, self._merges, sample, partial(_merge, sample, nodes))
        for node, cause in causes.items():
            if cause:
                _LOG.warning("the merge of node %d is not complete: %s", node, cause)
            else:
                _LOG.info("the writes of node %d are merged", node)

    def _repair_damage(self, sample: _Sample, nodes: frozenset[int]) -> None:
        _LOG.info("checking every block, because of faults on %s", _named(nodes))
        self._inspected = None
        with self._connected(self._repairs) as shared:
            causes = _attempt(shared, self._repairs, sample, partial(_repair, sample, nodes))
        for node, cause in causes.items():
            if cause:
                _LOG.warning("node %d is not repaired: %s", node, cause)
            else:
                self._damaged -= {node}
                _LOG.info("node %d is repaired", node)


def _attempt(shared: SharedConnection, schedule: RepairSchedule, sample: _Sample, work: _Work) -> dict[int, str]:
    """Run a repair, and tell its schedule how it has ended."""
    nodes = shared.connection.nodes
    errors_before = {queue: queue.errors for queue in nodes.queues.values()}
    operation = BackgroundOperation(shared)
    is_stopped = CURRENT.get().is_cancelled
    deadline = Deadline(is_cancelled=lambda: is_stopped() or operation.must_give_way())
    has_failed = False
    try:
        causes = deadline.run(lambda: operation.write(work))
        has_failed = any(causes.values())
    except ClusterError as error:
        has_failed = isinstance(error, NoQuorumError | DamagedError | DivergedError)
        if not operation.has_given_way:
            raise
        return {}
    finally:
        queues = [nodes.queues.get(node) for node in sample.answering]
        is_disturbed = operation.was_displaced or any(
            queue is None or queue.problem or queue.errors != errors_before.get(queue, 0) for queue in queues
        )
        schedule.attempted(has_failed_undisturbed=has_failed and not is_disturbed)
    return {} if operation.has_given_way else causes


def _answering(turn: Operation, sample: _Sample) -> set[int]:
    """Return the nodes that can be mounted without a long wait."""
    return {*sample.answering} - turn.connection.nodes.evict_slow_images()


def _copy_to(sample: _Sample, nodes: frozenset[int], turn: Operation) -> dict[int, str]:
    """Copy the last version. Return for each of the nodes why it is not in sync, or the empty string."""
    connection = turn.connection
    connection.diagnosis.forget_write_errors()
    connection.nodes.retry(_answering(turn, sample))
    catch_up(turn)
    engine = connection.engine
    causes = {node: "" if engine.is_in_sync(node) else engine.why(node) for node in sorted(nodes)}
    turn.leave()
    await_queues(engine)
    failed = {node: str(queue.problem) for node, queue in engine.queues.items() if queue.has_lost_writes}
    return {node: cause or failed.get(node, "") for node, cause in causes.items()}


def _repair(sample: _Sample, nodes: frozenset[int], turn: Operation) -> dict[int, str]:
    reports = Repair(turn.connection, turn=turn, nodes=_answering(turn, sample)).resync()
    return {node: reports[node].why for node in sorted(nodes)}


def _merge(sample: _Sample, nodes: frozenset[int], turn: Operation) -> dict[int, str]:
    turn.connection.nodes.retry(_answering(turn, sample))
    return dict.fromkeys(nodes, "") | merge_all(turn, nodes, must_follow=True)


def _named(nodes: frozenset[int]) -> str:
    return ", ".join(f"node {node}" for node in sorted(nodes))
