"""The resync worker of one node (L1425-1438), which starts when the node has failed or lags.

It waits for the node to be reachable, compacts it if a client has asked for that, remounts it, and resynchronizes it.
Each worker is a client of its own, so several nodes can be resynchronized at once.
"""

from collections import Counter
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.errors import UnavailableError
from hammer2_cluster.core.retry import Cancelled
from hammer2_cluster.replication.disks.compaction import compact
from hammer2_cluster.replication.failure.failures import Cause, overlap
from hammer2_cluster.replication.resynchronization.node_steps import MustGiveUp, MustRemount
from hammer2_cluster.replication.resynchronization.resync import Resync, is_out_of_sync, sessions_by_epoch
from hammer2_cluster.replication.resynchronization.tree_copy import Progress
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.runners.node import TooLate, within
from hammer2_cluster.storage.device.device import DeviceError, FullError
from hammer2_cluster.storage.tree.volume_header import BadVolumeError
from hammer2_models.replication.participation import Member, may_go_on_without
from hammer2_models.replication.protocol.state import Phase, syncing

ATTEMPTS: Final = 3
"""Failures in a row after which a worker retries only on new activity, or after a pause."""
_MakeRoom = Callable[[Callable[[], None]], Coroutine[Any, None, None]]


class _Unwanted(Exception):
    """Ends a compaction for which no client waits any longer."""


class SynchronizationThread:
    """The resync worker of one node.

    After ATTEMPTS failures in a row it waits for new activity. Otherwise a node that always fails would keep the worker
    busy, and a runner that waits until all workers are idle would never return. The count begins anew if a node
    goes away during an attempt, because that failure says nothing about the next attempt.
    """

    def __init__(self, resync: Resync, rest: int | None = None) -> None:
        """Create a worker, which ``run`` starts.

        Args:
            resync: the task to repeat.
            rest: ticks after which a failed node is retried without new activity, or None for never.
        """
        self._rest: Final = rest
        self.trouble = ""
        """Why the last attempt failed."""
        self.failures_in_a_row: Final = Counter[type[Exception]]()
        """A lack of space counts by itself, because it takes a full node two attempts to learn what it must drop."""
        self.has_given_up = False
        """Whether it waits for new activity before it retries."""
        self._activity_at_failure: tuple[object, ...] = ()
        self._activity_at_new_roots: tuple[object, ...] = ()
        self.is_at_work = False
        self.is_remounting = False
        """Whether it uses the disk itself, and not through steps at the node."""
        self._resync: Final = resync
        self._on: Final = resync.on
        self._target: Final = resync.target
        self._control: Final = resync.control
        self._failures: Final = resync.failures

    @property
    def is_idle(self) -> bool:
        """Whether it will do nothing until there is new activity."""
        if self.has_given_up:
            return not self._has_news()
        return not (self.is_at_work or self._may_go_on())

    def ask_for_checkpoint(self, is_wanted: bool) -> None:
        """Let the copy save its progress soon, so that another client can continue it."""
        self._resync.checkpoints.is_requested = is_wanted

    @property
    def has_unsaved_work(self) -> bool:
        """Whether it is at work, and has not yet written the checkpoint that was asked for."""
        return self.is_at_work and self._resync.checkpoints.is_requested

    @property
    def progress(self) -> Progress:
        """The progress of the present or the last resync."""
        return self._resync.progress

    @property
    def checked_bytes(self) -> int:
        """How much it has read to find out what its node can do without."""
        return self._resync.reclaimer.checked_bytes

    @property
    def removed_snapshots(self) -> Sequence[bytes]:
        """The labels of the snapshots that the node has dropped to free space."""
        return self._resync.removed_snapshots

    async def run(self) -> None:
        """Work until the client is cancelled."""
        try:
            await self._watch()
        except Cancelled:
            return

    async def _watch(self) -> None:
        while True:
            self._stop_work()
            await self._on.wait(self._may_go_on, f"a failure of node {self._target}")
            self.is_at_work = True
            drops = self._resync.reclaimer.drops
            departures = self._failures.departures
            try:
                await self._synchronize()
                self.trouble = ""
                self.failures_in_a_row.clear()
            except (DeviceError, BadVolumeError, UnavailableError, TooLate) as error:
                if self._target in self._failures.lent:
                    continue  # a soft write has taken the node, which has not failed
                self.trouble = str(error)
                self.failures_in_a_row[DeviceError if self._resync.unfit_write is None else FullError] += 1
                if self._resync.reclaimer.drops > drops or self._failures.departures > departures:
                    self.failures_in_a_row.clear()
                if self._has_no_attempt_left():
                    has_new_roots = await self._give_up_unreadable_version()
                    if has_new_roots or self._failures.departures > departures:
                        self.failures_in_a_row.clear()
                if self._has_no_attempt_left():
                    if self._resync.unfit_write is not None:
                        self._failures.copy_does_not_fit(self._target, self._resync.unfit_write)
                    self._activity_at_failure = self._activity()
                    self.has_given_up = True
                    self._stop_work()
                    with self._on.at_most(self._rest):
                        await self._on.wait(self._has_news, f"another chance for node {self._target}")
                    self.has_given_up = False

    def _has_no_attempt_left(self) -> bool:
        return max(self.failures_in_a_row.values(), default=0) >= ATTEMPTS

    async def _give_up_unreadable_version(self) -> bool:
        """Give the node new roots if it cannot read its own, and the others can do without. Return whether it has."""
        if self._activity_at_new_roots == self._activity():  # those are unreadable too, so a second try would never end
            return False
        reclaimer = self._resync.reclaimer
        with suppress(DeviceError, BadVolumeError, UnavailableError):
            if (tid := await reclaimer.needless_unreadable_tid()) is not None and self._may_go_on():
                self._failures.disconnected(self._target, Cause.READ)
                await reclaimer.give_up_version(check_deadline, tid)
                self._activity_at_new_roots = self._activity()
                return True
        return False

    def _stop_work(self) -> None:
        self.is_at_work = False
        self._control.changed()  # a client may wait for this

    def _activity(self) -> tuple[object, ...]:
        """Return a value that changes with each write, session, and request to retry."""
        control = self._control
        return control.taken[Action.ACKNOWLEDGE], control.taken[Action.READY], self._failures.chances

    def _has_news(self) -> bool:
        return self._activity() != self._activity_at_failure

    def _may_go_on(self) -> bool:
        is_free = self._target not in self._failures.away and self._target not in self._failures.lent
        return is_free and self._has_work()

    def _has_work(self) -> bool:
        n = self._target
        if not self._failures.is_mounted(n) or is_out_of_sync(self._control, n):
            return True
        return n in self._failures.queue and self._enough_without()

    def _enough_without(self) -> bool:
        """Return whether the node can leave service for a repair, because enough others are in sync.

        One of two masters is always needed. It is repaired between two writes, if another node can read its bad blocks.
        """
        setup = self._control.setup
        state = self._control.state
        if any(state.clients[number].phase is Phase.RECOVER for number in sessions_by_epoch(self._control)[:1]):
            return False  # the recovery would restamp it again, and may need its flush
        others = [n for n in range(len(state.nodes)) if n != self._target]
        if any(syncing(state.nodes[n]) for n in others):
            return False  # that pass may read from this node, and a remount would end it
        in_sync = [n for n in others if self._failures.is_mounted(n) and state.nodes[n].eligible]
        if setup.masters > 2:
            members = tuple(Member(takes_writes=n in in_sync) for n in range(len(state.nodes)))
            return may_go_on_without(members, setup.masters, self._target)
        is_between_writes = all(client.phase is not Phase.WRITE for client in state.clients)
        # An eligible node can still lag. It could not catch up once the only source has left for its repair.
        sources = [n for n in in_sync if state.nodes[n].durable_tid >= state.nodes[self._target].durable_tid]
        return is_between_writes and any(map(self._can_repair_from, sources))

    def _can_repair_from(self, source: int) -> bool:
        """Return whether a source has no known read errors where this node has."""
        mine, theirs = (self._failures.unreadable.get(n) for n in (self._target, source))
        return mine is None or theirs is None or not overlap(mine, theirs)

    async def _synchronize(self) -> None:
        """Remount the node if necessary, and resync it. Raises as ``mount_again`` does, Interrupted, TooLate."""
        n = self._target
        self._resync.unfit_write = None  # this attempt may fail before its copy
        if self._failures.is_mounted(n) and not is_out_of_sync(self._control, n):
            # The node is in sync apart from read errors (L1388-1393). Such nodes are repaired one at a time.
            if not self._failures.disconnected(n, Cause.READ, self._enough_without):
                return
        if not self._failures.is_mounted(n):
            await self._remount()
        try:
            await self._resync.run()
        except MustGiveUp:
            self._failures.take_out_for_compaction(n)
            await self._remount(self._resync.reclaimer.give_up_version)
        except MustRemount:
            await self._remount()

    async def _remount(self, make_room: _MakeRoom | None = None) -> None:
        """Mount the node again. make_room: what to do in place of a compaction."""
        n = self._target
        is_compacting = self._failures.is_compacting(n)
        self.is_remounting = True  # before the check, because a borrower marks the node and then reads this
        try:
            if n in self._failures.lent:
                raise UnavailableError(f"node {n}: {Cause.SOFT_ACCESS.value}")
            if is_compacting:
                await self._compact(make_room)
            await within(self._on.clock, self._resync.patience, self._failures.mount_again(n))
        finally:
            self.is_remounting = False
            if is_compacting:
                self._failures.end_compaction(n)

    async def _compact(self, make_room: _MakeRoom | None) -> None:
        """Compact the node for as long as that is wanted. After an error it keeps its tree."""
        n = self._target
        failures = self._failures

        def poll() -> None:
            check_deadline()
            if not failures.is_compacting(n):
                raise _Unwanted
            failures.count_compaction_step(n)

        with suppress(_Unwanted, *(() if make_room else (BadVolumeError, DeviceError))):
            work = make_room(poll) if make_room else compact(partial(failures.open_again, n), poll)
            await within(self._on.clock, self._resync.patience, work, lambda: failures.compaction_steps[n])
