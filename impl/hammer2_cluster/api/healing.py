"""Resync in the background (L1425-1446): watch the nodes without locking them, and repair those that need it."""

import logging
from collections.abc import Callable, Hashable
from contextlib import AbstractContextManager, suppress
from typing import Final, NamedTuple

from hammer2_cluster.api import notes
from hammer2_cluster.api.errors import ClusterError, StoreError
from hammer2_cluster.api.health import damaged_nodes, observed
from hammer2_cluster.api.long_work import await_queues, catch_up
from hammer2_cluster.api.media import Media
from hammer2_cluster.api.nodes import Mode
from hammer2_cluster.api.operation import Operation, SharedConnection
from hammer2_cluster.api.repair import NodeReport, Repair
from hammer2_cluster.core import host, timing
from hammer2_cluster.core.deadline import Deadline
from hammer2_cluster.device.device import DeviceError
from hammer2_cluster.store.volume_header import NOTHING_CONFIRMED, BadVolumeError

_PASSING: Final = (ClusterError, DeviceError, BadVolumeError, OSError, MemoryError, RuntimeError)
"""The errors of a failing store, and of a process that is short of descriptors, memory or threads."""
_LOG: Final = logging.getLogger(__name__)


class _Sample(NamedTuple):
    """The health of the nodes at one look."""

    tids: dict[int, int]
    """Of the nodes that answer."""
    unwritable: frozenset[int]
    unreadable: frozenset[int]


class _Retry:
    """Doubles the pause between attempts for as long as the situation stays the same."""

    def __init__(self, longest: float) -> None:
        self._longest: Final = longest
        self._situation: Hashable = None
        self._pause = 0.0
        self._due = 0.0

    def reset(self, situation: Hashable = None) -> None:
        self._situation = situation
        self._pause = timing.LOOK_SECONDS
        self._due = 0

    def is_due(self, situation: Hashable) -> bool:
        if situation != self._situation:
            self.reset(situation)
        return host.now() >= self._due

    def postpone(self) -> None:
        self._due = host.now() + self._pause
        self._pause = min(2 * self._pause, self._longest)


class Healer:
    """Heals one store until it is stopped. It waits for no node that a majority can do without."""

    def __init__(
        self, media: Media, connect: Callable[[], AbstractContextManager[SharedConnection]], stop: host.Event
    ) -> None:
        """Watch the media. ``connect`` gives access to the store, and is used only when a node needs work."""
        self._media: Final = media
        self._connect: Final = connect
        self._stop: Final = stop
        self._copies: Final = _Retry(timing.COPY_PAUSE_SECONDS)
        self._repairs: Final = _Retry(timing.REPAIR_PAUSE_SECONDS)
        self._last: _Sample | None = None
        self._inspected: _Sample | None = None
        """The last sample after which the store was searched for damage."""
        self._damaged: frozenset[int] = frozenset()
        self._absent: set[int] = set()

    def start(self) -> None:
        """Run in a thread, beginning with a pause. Raises StoreError."""
        try:
            host.current().start_thread(lambda: self.run(timing.LOOK_SECONDS), "resync")
        except RuntimeError as error:
            raise StoreError(f"cannot start the background resync: {error}") from None

    def run(self, first_pause: float) -> None:
        """Look and heal in turn. Every failure is logged."""
        pause = first_pause
        while not self._stop.wait(pause):
            pause = timing.LOOK_SECONDS
            try:
                Deadline(is_cancelled=self._stop.is_set).run(lambda: self._heal(self._look()))
            except _PASSING as error:
                if not self._stop.is_set():
                    with suppress(MemoryError):
                        _LOG.warning("cannot resync: %s", str(error) or type(error).__name__)
            except Exception as error:
                _LOG.critical("resync has ended with an internal error, please report it: %r", error)
                raise

    def _look(self) -> _Sample:
        with self._media.observe() as members:
            # A node lags until it has confirmed a version, as in ``status``.
            tids = {n: found.current(NOTHING_CONFIRMED).mirror_tid for n, found in enumerate(members.found) if found}
            absent = {n: why for n, why in enumerate(members.trouble) if n not in tids}
        for n in sorted(absent.keys() - self._absent):
            _LOG.warning("node %d takes no part: %s", n, absent[n])
        for n in sorted(self._absent - absent.keys()):
            _LOG.info("node %d is back", n)
        self._absent = {*absent}
        unwritable = frozenset(self._media.notes(notes.UNWRITABLE).keys() & tids)
        unreadable = frozenset(self._media.notes(notes.UNREADABLE).keys() & tids)
        return _Sample(tids, unwritable, unreadable)

    def _heal(self, sample: _Sample) -> None:
        before = self._last or sample
        self._last = sample
        # A commit in progress makes nodes differ, so a node lags only if it lacks a version of the previous look.
        newest = min(max(before.tids.values(), default=0), max(sample.tids.values(), default=0))
        behind = frozenset(n for n, tid in sample.tids.items() if tid < newest)
        try:
            if not (behind or sample.unwritable):
                self._copies.reset()
            elif self._copies.is_due((frozenset(sample.tids), behind, sample.unwritable)):
                self._copy(sample, behind or sample.unwritable)
        finally:
            if not self._stop.is_set():
                self._repair_damage(sample, is_still=sample == before)

    def _copy(self, sample: _Sample, nodes: frozenset[int]) -> None:
        try:
            with self._connect() as shared:
                if nodes := nodes.difference(shared.connection.nodes.busy_images()):
                    _LOG.info("resync of %s", _named(nodes))
                    causes = Operation(shared, Mode.HEALING).write(lambda turn: _copy_to(turn, sample, nodes))
                    self._report_copy(causes)
        finally:
            if nodes:
                self._copies.postpone()

    def _report_copy(self, causes: dict[int, str]) -> None:
        for n, why in causes.items():
            if why:
                _LOG.warning("node %d is not in sync: %s", n, why)
            else:
                self._media.note(notes.UNWRITABLE, {}, [n])  # even if its full queue had it evicted afterwards
                _LOG.info("node %d is in sync", n)

    def _repair_damage(self, sample: _Sample, *, is_still: bool) -> None:
        if is_still and sample != self._inspected:
            with observed(self._media, pause=timing.COMMIT_SECONDS) as (store, _):
                self._damaged = frozenset(damaged_nodes(store) if store else ())
                self._inspected = sample
        if not (damaged := sample.unreadable | (self._damaged & sample.tids.keys())):
            self._repairs.reset()
        elif self._repairs.is_due((frozenset(sample.tids), sample.unwritable, damaged)):
            _LOG.info("checking every block, because of faults on %s", _named(damaged))
            self._inspected = None
            try:
                with self._connect() as shared:
                    reports = Operation(shared, Mode.HEALING).write(lambda turn: _repair(turn, sample))
            finally:
                self._repairs.postpone()
            self._damaged -= {report.node for report in reports if report.in_step}
            for n in sorted(damaged):
                if reports[n].in_step:
                    _LOG.info("node %d is repaired", n)
                else:
                    _LOG.warning("node %d is not repaired: %s", n, reports[n].why)


def _answering(turn: Operation, sample: _Sample) -> set[int]:
    """Return the nodes that can be mounted without a long wait."""
    return sample.tids.keys() - turn.connection.nodes.evict_slow_images()


def _copy_to(turn: Operation, sample: _Sample, nodes: frozenset[int]) -> dict[int, str]:
    """Copy the last version. Return for each of the nodes why it is not in sync, or the empty string."""
    connection = turn.connection
    connection.diagnosis.forget_write_errors()
    connection.nodes.retry(_answering(turn, sample))
    catch_up(turn)
    engine = connection.engine
    causes = {n: "" if engine.is_in_sync(n) else engine.why(n) for n in sorted(nodes)}
    turn.leave()
    await_queues(engine)
    failed = {n: str(queue.problem) for n, queue in engine.queues.items() if queue.has_lost_writes}
    return {n: why or failed.get(n, "") for n, why in causes.items()}


def _repair(turn: Operation, sample: _Sample) -> list[NodeReport]:
    return Repair(turn.connection, turn=turn, nodes=_answering(turn, sample)).resync()


def _named(nodes: frozenset[int]) -> str:
    return ", ".join(f"node {n}" for n in sorted(nodes))
