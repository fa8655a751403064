"""Resync in the background (L1425-1446): watch the nodes without locking them, and repair those that need it."""

import logging
import threading
from collections.abc import Callable, Hashable
from contextlib import AbstractContextManager
from typing import Final, NamedTuple

from hammer2_cluster.api import notes
from hammer2_cluster.api.errors import ClusterError
from hammer2_cluster.api.gate import Gate, Limit
from hammer2_cluster.api.health import COMMIT_SECONDS, damaged_nodes, observed
from hammer2_cluster.api.media import Media
from hammer2_cluster.api.repair import Repair
from hammer2_cluster.api.sharing import SLICE_SECONDS
from hammer2_cluster.core import host
from hammer2_cluster.device.device import DeviceError
from hammer2_cluster.store.volume_header import BadVolumeError

LOOK_SECONDS: Final = 2.0
"""The pause between two looks at the nodes."""
COPY_PAUSE_SECONDS: Final = 20.0
"""The longest pause between attempts to copy to a node that stays behind, such as a full one."""
REPAIR_PAUSE_SECONDS: Final = 3600.0
"""The same for damage that stays. A repair reads every block."""
_LOG: Final = logging.getLogger(__name__)


class _Look(NamedTuple):
    tids: dict[int, int]
    """Of the nodes that answer."""
    unwritable: frozenset[int]
    unreadable: frozenset[int]


class _Retry:
    """Doubles the pause between attempts for as long as the situation stays the same."""

    def __init__(self, longest: float) -> None:
        self._longest: Final = longest
        self.situation: Hashable = None
        self._pause = self._due = 0.0

    def is_due(self, situation: Hashable) -> bool:
        if situation != self.situation:
            self.situation, self._pause, self._due = situation, LOOK_SECONDS, 0
        return host.now() >= self._due

    def postpone(self) -> None:
        self._due, self._pause = host.now() + self._pause, min(2 * self._pause, self._longest)


class Healer:
    """Heals one store until it is stopped."""

    def __init__(self, media: Media, gate: Callable[[], AbstractContextManager[Gate]], stop: threading.Event) -> None:
        """Watch the media. ``gate`` gives access to the store, and is used only when a node needs work."""
        self._media: Final = media
        self._gate: Final = gate
        self._stop: Final = stop
        self._copies: Final = _Retry(COPY_PAUSE_SECONDS)
        self._repairs: Final = _Retry(REPAIR_PAUSE_SECONDS)
        self._last: _Look | None = None
        self._inspected: _Look | None = None
        """The last look after which the store was searched for damage."""
        self._damaged: frozenset[int] = frozenset()
        self._absent: set[int] = set()

    def run(self, first_pause: float = LOOK_SECONDS) -> None:
        """Look and heal in turn."""
        pause = first_pause
        while not self._stop.wait(pause):
            pause = LOOK_SECONDS
            try:
                self._heal(self._look())
            except (ClusterError, DeviceError, BadVolumeError) as error:
                if not self._stop.is_set():
                    _LOG.warning("cannot resync: %s", error)

    def _look(self) -> _Look:
        with self._media.observe() as members:
            tids = {n: found.newest.mirror_tid for n, found in enumerate(members.found) if found is not None}
            absent = {n: why for n, why in enumerate(members.trouble) if n not in tids}
        for n in sorted(absent.keys() - self._absent):
            _LOG.warning("node %d takes no part: %s", n, absent[n])
        for n in sorted(self._absent - absent.keys()):
            _LOG.info("node %d is back", n)
        self._absent = {*absent}
        return _Look(
            tids, *(frozenset(self._media.notes(it).keys() & tids) for it in (notes.UNWRITABLE, notes.UNREADABLE))
        )

    def _heal(self, look: _Look) -> None:
        before, self._last = self._last or look, look
        # A commit in progress makes nodes differ, so a node lags only if it lacks a version of the previous look.
        newest = min(max(it.tids.values(), default=0) for it in (before, look))
        behind = frozenset(n for n, tid in look.tids.items() if tid < newest)
        try:
            if not (behind or look.unwritable):
                self._copies.situation = None
            elif self._copies.is_due((frozenset(look.tids), behind, look.unwritable)):
                self._copy(look, behind or look.unwritable)
        finally:
            if not self._stop.is_set():
                self._repair_damage(look, is_still=look == before)

    def _copy(self, look: _Look, nodes: frozenset[int]) -> None:
        try:
            with self._gate() as gate:
                # Mounting an image that is still writing its queue would hold up every caller for as long as it hangs.
                if nodes := nodes.difference(gate.connection.busy_images()):
                    self._copy_to(gate, look, nodes)
        finally:
            if nodes:
                self._copies.postpone()

    def _copy_to(self, gate: Gate, look: _Look, nodes: frozenset[int]) -> None:
        _LOG.info("resync of %s", _named(nodes))
        with gate.long_operation(Limit.of(is_cancelled=self._stop.is_set)) as sharing:
            busy = gate.connection.busy_images()
            slow = [n for n, queue in busy.items() if queue.problem or not queue.drain(SLICE_SECONDS)]
            for n in slow:
                busy[n].evict("it is too slow")
            gate.connection.remount(look.tids.keys() - slow)
            sharing.catch_up(rest=SLICE_SECONDS)
            engine = gate.connection.engine
            causes = {n: "" if engine.is_in_sync(n) else engine.why(n) for n in sorted(nodes)}
            sharing.leave()
            sharing.await_queues(engine)
            failed = {n: str(queue.problem) for n, queue in engine.queues.items() if queue.has_lost_writes}
        for n, why in causes.items():
            if why or n in failed:
                _LOG.warning("node %d is not in sync: %s", n, why or failed[n])
            else:
                self._media.note(notes.UNWRITABLE, {}, [n])  # even if its full queue had it evicted afterwards
                _LOG.info("node %d is in sync", n)

    def _repair_damage(self, look: _Look, *, is_still: bool) -> None:
        if is_still and look != self._inspected:
            with observed(self._media, pause=COMMIT_SECONDS) as (store, _):
                self._inspected, self._damaged = look, frozenset(damaged_nodes(store) if store else ())
        if not (damaged := look.unreadable | (self._damaged & look.tids.keys())):
            self._repairs.situation = None
        elif self._repairs.is_due((frozenset(look.tids), look.unwritable, damaged)):
            _LOG.info("checking every block, because of faults on %s", _named(damaged))
            limit, self._inspected = Limit.of(is_cancelled=self._stop.is_set), None
            try:
                with self._gate() as gate, gate.long_operation(limit, repairs=True) as sharing:
                    reports = Repair(gate.connection, sharing=sharing).resync()
            finally:
                self._repairs.postpone()
            self._damaged -= {it.node for it in reports if it.in_step}
            for it in (reports[n] for n in sorted(damaged)):
                if it.in_step:
                    _LOG.info("node %d is repaired", it.node)
                else:
                    _LOG.warning("node %d is not repaired: %s", it.node, it.why)


def _named(nodes: frozenset[int]) -> str:
    return ", ".join(f"node {n}" for n in sorted(nodes))
