"""The synchronization thread of one node (L1425-1438): it starts by itself when the node has failed or is behind.

It waits for a disconnected node to come back, mounts the node as of its media, and resynchronizes it. A full one gives
up snapshots; where that does not help, it waits for room. A client of its own does the work, so that several nodes can
be resynchronized at once.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final

from hammer2_cluster.core.retry import Cancelled
from hammer2_cluster.device.device import DeviceError
from hammer2_cluster.filesystem.directory import UnavailableError
from hammer2_cluster.replication.failures import Cause, overlap
from hammer2_cluster.replication.resync import Progress, Resync, is_out_of_step, sessions_by_epoch
from hammer2_cluster.runners.node import TooLate, within
from hammer2_cluster.store.volume_header import BadVolumeError
from hammer2_spec.protocol.state import Phase, majority

ATTEMPTS: Final = 3
"""So many in a row may fail. Then one more is made whenever something has happened elsewhere, or after a rest."""


class SynchronizationThread:
    """That of one node."""

    def __init__(self, resync: Resync, rest: int | None = None) -> None:
        """A thread that begins with ``run``.

        Args:
            resync: what it does, again and again.
            rest: ticks after which it tries a node again that it has given up, whatever happens; None for never.
        """
        self._rest: Final = rest
        self.trouble = ""
        """Why the last attempt failed."""
        self.has_given_up = False
        """Whether it does nothing before something happens elsewhere."""
        self.is_at_work = False
        self._resync: Final = resync
        self._on: Final = resync.on
        self._target: Final = resync.target
        self._control: Final = resync.control
        self._failures: Final = resync.failures

    @property
    def is_idle(self) -> bool:
        """Whether nothing will happen here before something has happened elsewhere."""
        return self.has_given_up or not (self.is_at_work or self._may_go_on())

    @property
    def progress(self) -> Progress:
        """Of the resynchronization that runs, or of the last one."""
        return self._resync.progress

    @property
    def removed_snapshots(self) -> Sequence[bytes]:
        """Labels of the snapshots that the node has given up to make room."""
        return self._resync.removed_snapshots

    async def run(self) -> None:
        """For ever, or until its client is cancelled."""
        try:
            await self._watch()
        except Cancelled:
            return

    async def _watch(self) -> None:
        failed = 0
        while True:
            self.is_at_work = False
            await self._on.wait(self._may_go_on, f"a failure of node {self._target}")
            self.is_at_work = True
            removed = len(self._resync.removed_snapshots)
            try:
                await self._synchronize()
                self.trouble, failed = "", 0
            except (DeviceError, BadVolumeError, UnavailableError, TooLate) as error:
                has_more_room = len(self._resync.removed_snapshots) > removed
                self.trouble, failed = str(error), 0 if has_more_room else failed + 1
                if failed >= ATTEMPTS:
                    before, self.has_given_up, self.is_at_work = self._what_happened(), True, False
                    with self._on.at_most(self._rest):
                        await self._on.wait(partial(self._is_news, before), f"another chance for node {self._target}")
                    self.has_given_up = False

    def _what_happened(self) -> tuple[object, ...]:
        """What changes when there are new writes or sessions, a node is there again, or one is missed."""
        control = self._control
        return control.taken["Acknowledge"], control.taken["Ready"], self._failures.chances

    def _is_news(self, before: tuple[object, ...]) -> bool:
        return self._what_happened() != before

    def _may_go_on(self) -> bool:
        return self._target not in self._failures.away and self._has_work()

    def _has_work(self) -> bool:
        n = self._target
        if not self._failures.is_mounted(n) or is_out_of_step(self._control, n):
            return True
        return n in self._failures.queue and self._enough_without()

    def _enough_without(self) -> bool:
        """Whether the node can be spared: enough others are in step.

        One of two masters never can; it is mended between two writes, if another node can read what it cannot.
        """
        setup, state = self._control.setup, self._control.state
        if any(state.clients[c].phase is Phase.RECOVER for c in sessions_by_epoch(self._control)[:1]):
            return False  # it would be stamped again before any pass, and its flush may be the one that is needed
        others = [n for n in range(len(state.nodes)) if n != self._target]
        in_step = [n for n in others if self._failures.is_mounted(n) and state.nodes[n].eligible]
        if setup.masters > 2:
            return sum(n < setup.masters for n in in_step) >= majority(setup)
        is_calm = all(client.phase is not Phase.WRITE for client in state.clients)
        return is_calm and any(self._can_mend(n) for n in in_step)

    def _can_mend(self, source: int) -> bool:
        """Whether a node can read what this one cannot, as far as anybody knows."""
        mine, theirs = (self._failures.unreadable.get(n) for n in (self._target, source))
        return mine is None or theirs is None or not overlap(mine, theirs)

    async def _synchronize(self) -> None:
        """Mount it if need be, and bring it into step. Raises as mount_again; Interrupted, TooLate."""
        n = self._target
        if self._failures.is_mounted(n) and not is_out_of_step(self._control, n):
            # In step, but for elements that cannot be read (L1388-1393); such nodes go one after the other.
            if not self._failures.disconnected(n, Cause.READ, self._enough_without):
                return
        if not self._failures.is_mounted(n):
            await within(self._on.clock, self._resync.patience, self._failures.mount_again(n))
        await self._resync.run()
