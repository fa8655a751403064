"""Resync (L1421-1447): one task for each node copies a virtual snapshot of the good nodes to it.

A pass pins a source's version (``sources``), copies its tree into the target's memory (``tree_copy``), and stages the
snapshots (``snapshot_staging``). Both skip the elements that the target has (``sameness``). A full target frees space
before the next pass (``reclaim``), and as the last resort gives up its old version (``rebuilding``).
"""

from collections.abc import Callable, Iterator
from functools import lru_cache, partial
from typing import Final

from hammer2_cluster.core import contracts
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Pfs
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.failure.failures import ROOT, Cause, Failures, Point
from hammer2_cluster.replication.outbox.writing import detach_live_tree_writes
from hammer2_cluster.replication.resynchronization import checkpoint
from hammer2_cluster.replication.resynchronization.node_steps import (
    Interrupted,
    MustGiveUp,
    MustRemount,
    NodeSteps,
    Restart,
    RestartPass,
)
from hammer2_cluster.replication.resynchronization.old_version import OldVersion
from hammer2_cluster.replication.resynchronization.rebuilding import ExactCopy, given_up_table
from hammer2_cluster.replication.resynchronization.reclaim import Reclaimer
from hammer2_cluster.replication.resynchronization.snapshot_copy import SnapshotCopy
from hammer2_cluster.replication.resynchronization.snapshot_staging import renew_tables, stage_snapshots
from hammer2_cluster.replication.resynchronization.sources import Sources
from hammer2_cluster.replication.resynchronization.tree_copy import CheckpointSchedule, Progress, TreeCopy
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.replication.state.contracts import is_confirmed
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.replication.state.writer_queue import Copying
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.storage.device.device import DeviceError, FullError, ReadError
from hammer2_cluster.storage.files.catalog import read_catalog
from hammer2_cluster.storage.files.changes import changes_since
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.files.replicas import Copies, leading, readable_part, with_lenders
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import StoredChains, dirhash
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.lineage import last_write, write_receipt
from hammer2_cluster.storage.tree.lock_order import to_be_flushed
from hammer2_cluster.storage.tree.promises import SOFT_WRITE
from hammer2_models.replication.protocol.resynchronization import needs_sync
from hammer2_models.replication.protocol.state import Client, Phase, State
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK, BrefType, ChainFlag

CHECKPOINT_EVERY: Final = 1000
"""Blocks copied between two checkpoints, which is the most work that a crash of the target loses."""


def sessions_by_epoch(control: Control) -> list[int]:
    """Return the clients that serve or recover, the latest session first."""
    return [*_by_epoch(control.state.clients)]


@lru_cache(maxsize=1)  # every resync worker calls this after every step
def _by_epoch(clients: tuple[Client, ...]) -> tuple[int, ...]:
    active = [number for number, client in enumerate(clients) if client.phase not in (Phase.IDLE, Phase.ELECT)]
    return tuple(sorted(active, key=lambda number: -clients[number].epoch))


def is_out_of_sync(control: Control, n: int) -> bool:
    """Return whether a node needs a resync: it is ineligible, or has missed writes of the latest session."""
    state = control.state
    node = state.nodes[n]
    sessions = _by_epoch(state.clients)
    return needs_sync(state.clients[sessions[0]], node) if sessions else not node.eligible


def _is_outdated(state: State, tid: int) -> bool:
    """Return whether a write or a restamp follows a version. No step would bring it to a node that is admitted now."""
    sessions = (state.clients[number] for number in _by_epoch(state.clients))
    return any(tid == session.prior_tid != session.tid for session in sessions)


class Resync:
    """The resync task of one node.

    The target's disk keeps its old version until the last flush of a pass switches to the new one atomically, and the
    target takes no writes until then. So a pass can be abandoned at any point, and the answer to every conflict with a
    write or a session is to start another pass. A version that was given up is only one that cannot be read.
    """

    def __init__(
        self,
        on: FrontEnd,
        target: int,
        pmp: Pfs,
        chains: StoredChains,
        control: Control,
        failures: Failures,
        patience: int,
        checkpoint_every: int | None = None,
    ) -> None:
        """Create an idle task.

        Args:
            on: a client of its own, which holds its locks.
            target: the node.
            pmp: the PFS.
            chains: all nodes' volumes.
            control: the cluster's control state.
            failures: provides the nodes' roots, and receives failures.
            patience: ticks after which a node whose device is inactive is evicted.
            checkpoint_every: blocks copied between two checkpoints, at least 1; by default CHECKPOINT_EVERY.
        """
        self.on: Final = on
        self.target: Final = target
        self.control: Final = control
        self.failures: Final = failures
        self.patience: Final = patience
        on.longest_step = patience
        self.progress = Progress()
        """The progress of the present or the last run."""
        self._steps: Final = NodeSteps(on, target, pmp, chains, control, failures)
        self.reclaimer: Final = Reclaimer(self._steps)
        self.removed_snapshots: Final = self.reclaimer.removed_snapshots
        """The labels of the snapshots that the target has dropped to free space."""
        self.checkpoints: Final = CheckpointSchedule(checkpoint_every or CHECKPOINT_EVERY)
        self.unfit_write: int | None = None
        """The last write of the version for which the present or the last run has found no free blocks."""
        self._turn: Final = Copying(target)
        self._sources: Sources | None = None
        """The sources of the pass that is under way."""
        self._lacks_a_version = False
        """Whether the pass has found that the target has given up its version."""
        self._has_met_damage = False
        """Whether this run reads from all nodes, because a source could not read a block."""
        self._failed_sources: Final[dict[int, str]] = {}
        """The nodes that this run does without, and why. A full one fails again and again, and would end every pass."""

    @contracts.require(lambda self: self._sources is None, "one pass at a time")
    @contracts.ensure(lambda self: self._sources is None and not self._has_turn(), "writers no longer wait for it")
    async def run(self) -> Progress:
        """Run passes within the present session until the node is in sync. Raises Interrupted."""
        self.progress = Progress()
        self.unfit_write = None
        self._has_met_damage = False
        self._failed_sources.clear()
        if self.control.state.nodes[self.target].full:
            await self.reclaimer.free_space()
        try:
            repaired = await self._run_passes()
        finally:
            self.control.queue.leave(self._turn)
        self.control.queue.completed(self._turn)
        self.reclaimer.note_space()
        self.reclaimer.has_given_up_version = False
        self.failures.mark_in_sync(self.target, repaired)
        return self.progress

    async def _run_passes(self) -> Point | None:
        """Run passes, and return the point below which every block was checked, if any. Raises Interrupted."""
        repaired = None
        while is_out_of_sync(self.control, self.target):
            doubtful = self.failures.unreadable.get(self.target)
            before = self.control.state  # taken before the pass, so that no change during it is missed
            try:
                await self._run_pass()
                repaired = doubtful
            except RestartPass as restart:
                if restart.reason is Restart.UNREADABLE:
                    self._has_met_damage = True
                elif restart.reason is Restart.REFUSED:
                    self.control.queue.leave(self._turn)
                    await self.on.wait(partial(self._may_try_again, before), "another session")
        return repaired

    def _may_try_again(self, before: State) -> bool:
        return self.control.state is not before or not is_out_of_sync(self.control, self.target)

    async def _run_pass(self) -> None:
        """Copy one virtual snapshot. Raises Interrupted."""
        steps = self._steps
        self.progress.passes += 1
        client, primary = await self._wait_for_source()
        sources = self._sources = Sources(steps, primary, self._failed_sources)
        try:
            top = await steps.at(primary, partial(self._begin, client, sources))
            await self._require_room(sources, {primary: top})
            await steps.at_target(self._resume)
            snapshots = await self._copy(client, sources, {primary: top})
            await steps.at(self.target, partial(self._switch, steps.root, sources, snapshots))
        except BaseException as error:
            if steps.root.volume.refused:
                self.unfit_write = last_write(sources.lineage)
                self.reclaimer.is_exhausted = not self.reclaimer.has_space
            self._abandon_pass(error)
            raise
        finally:
            self._sources = None
            sources.release()
            self.reclaimer.stop_counting()

    def _abandon_pass(self, error: BaseException) -> None:
        failure = self._steps.root.volume.failed
        is_full = isinstance(failure or error.__cause__, FullError)
        if is_full:
            self.control.attempt(Action.NO_SPACE_FOR_COPY, self.target)
        self.control.take_first((Action.SYNC_REFUSED, self.target), (Action.SYNC_INTERRUPT, self.target))
        if isinstance(failure, ReadError) and self._steps.root.volume.has_leak:  # the next pass must repair that block
            self.failures.cannot_be_read(self.target, ROOT)
        if is_full or failure:  # its memory can no longer be flushed
            self.failures.disconnected(self.target, Cause.FULL if is_full else Cause.WRITE)

    # ---- choosing a source

    async def _wait_for_source(self) -> tuple[int, int]:
        """Return a client with a session, and a node that holds exactly its version. Raises Interrupted."""
        while not self._is_wait_over():
            if not self._wants_turn():
                self.control.queue.leave(self._turn)
            elif not self._has_turn():
                self.control.queue.join(self._turn)
            await self.on.wait(
                lambda: self._is_wait_over() or self._wants_turn() != self._has_turn(), "a node to copy from"
            )
        if not self.failures.is_mounted(self.target):
            raise Interrupted(f"node {self.target} is gone")
        if not is_out_of_sync(self.control, self.target):
            raise RestartPass(Restart.OVERTAKEN)  # a session has restamped it
        if (found := next(self._candidates(), None)) is None:
            raise Interrupted("there is no node to copy from")
        return found

    def _candidates(self) -> Iterator[tuple[int, int]]:
        """Yield each client with the nodes that hold exactly its version, the latest session first."""
        state = self.control.state
        for number in _by_epoch(state.clients):
            client = state.clients[number]
            if client.phase is Phase.WRITE or _is_outdated(state, client.tid):
                continue
            for source, node in enumerate(state.nodes):
                has_version = node.durable_tid == node.volatile_tid == client.tid
                is_reachable = node.connected and source not in self.failures.away  # it is disconnected only later
                if has_version and is_reachable and node.eligible and source != self.target:
                    yield number, source

    def _is_wait_over(self) -> bool:
        """Return whether there is a source, or none is needed any more."""
        needs_source = self.failures.is_mounted(self.target) and is_out_of_sync(self.control, self.target)
        return not needs_source or any(self._candidates())

    def _has_turn(self) -> bool:
        return self._turn in self.control.queue

    def _wants_turn(self) -> bool:
        """Return whether writers should wait for this resync, which they could otherwise starve (P16).

        It asks for a turn when a write leaves it without a source, and keeps that while there is a session to copy for.
        """
        clients = self.control.state.clients
        sessions = _by_epoch(clients)
        return bool(sessions) and (self._has_turn() or clients[sessions[0]].phase is Phase.WRITE)

    # ---- the steps of a pass

    async def _begin(self, client: int, sources: Sources) -> Entry:
        """Pin the primary source's flushed version, and return its root (L1440-1443). Runs at that source."""

        def is_eligible() -> bool:
            return self.control.state.nodes[self.target].eligible

        root = self.failures.root(sources.primary)
        async with to_be_flushed(root):
            if sources.is_released:
                raise Interrupted("the pass is over")
            if (client, sources.primary) not in self._candidates() or root.flags & ChainFlag.MODIFIED:
                raise RestartPass(Restart.OVERTAKEN)
            took_writes = is_eligible()
            if not self.control.attempt(
                Action.SYNC_BEGIN, client, self.target, when=lambda: is_eligible() == took_writes
            ):
                raise RestartPass(Restart.REFUSED)
            if took_writes:
                self._steps.root.volume.is_copied_to = False
            sources.pin(root.volume)
            sources.lineage = root.volume.header.lineage
            sources.ancestry = root.volume.header.ancestry
            sources.has_snapshots = self._may_have_snapshots(root)
            return root.entry()

    def _may_have_snapshots(self, root: StoredChain) -> bool:
        above = deref(root.volume.super_root)
        return bool(above.error) or any(self._may_be_a_snapshot(entry, root) for entry in above.table())

    def _may_be_a_snapshot(self, entry: Entry, root: StoredChain) -> bool:
        return entry.type == BrefType.INDIRECT or (self._steps.copies(entry.key) and entry.key != root.bref.key)

    async def _require_room(self, sources: Sources, live: Copies) -> None:
        if self.reclaimer.is_exhausted and await self.reclaimer.may_give_up_version(sources, live):
            raise MustGiveUp(Cause.FULL.value)

    async def _resume(self) -> None:
        """Resume from the last pass or checkpoint. Runs at the target.

        Raises Interrupted if a write has left changes in memory: they carry the old tids, so a pass would skip them.
        """
        root = self._steps.root
        if root.error:
            raise Interrupted(f"node {self.target}: its root cannot be read")
        self._lacks_a_version = given_up_table(root) is not None
        if not root.volume.is_copied_to:
            if root.flags & CHAIN_FLUSH_MASK and not checkpoint.is_as_mounted(root):
                self.failures.disconnected(self.target, Cause.STALL)
                raise Interrupted(f"node {self.target} holds part of an abandoned write")
            root.volume.is_copied_to = True
        if self._sources is not None:
            self._sources.has_snapshots |= self._may_have_snapshots(root)
        if root.bref.mirror_tid & SOFT_WRITE:
            await detach_live_tree_writes(root.volume)
        await checkpoint.take_up(root)

    async def _copy(self, client: int, sources: Sources, live: Copies) -> SnapshotCopy | None:
        """Copy the live tree, and stage the snapshots if there are any."""
        sources.committed_tid = await self._committed_tid(client, sources, leading(live).mirror_tid)
        if self._needs_exact_copy():
            exact = ExactCopy(self._steps, sources.replicas(), sources.primary)
            await exact.stage_all(sources.super_root)
            self.progress.copied += exact.copied
            return exact
        has_space = self.reclaimer.has_space
        if self._has_met_damage or self.target in self.failures.unreadable:
            await sources.add_unwritable()
            live = with_lenders(live, readable_part(await sources.pin_all()).get(leading(live).key, {}))
        if not has_space and self.reclaimer.may_drop_snapshots and sources.has_snapshots:
            if sources.committed_tid:
                await self._drop_deleted(sources, live)
            changes = await changes_since(sources.replicas(), live, self._steps.root.bref.mirror_tid, reads_data=False)
            self.reclaimer.needed_bytes = changes.sizes.total()
        tree = TreeCopy(self._steps, sources, self.progress, self.checkpoints, has_space=has_space)
        sources.root = leading(live), await tree.copy(live)
        if not (sources.has_snapshots or sources.are_all):
            return None
        snapshots = await stage_snapshots(self._steps, sources, self.reclaimer, live)
        self.progress.copied += snapshots.copied
        return snapshots

    def _needs_exact_copy(self) -> bool:
        """Only the store's filesystem keeps enough space free for a copy whose tables differ from the source's."""
        root = self._steps.root
        if self._steps.chains.content is Content.FILES or self._has_met_damage or root.flags & CHAIN_FLUSH_MASK:
            return False
        return self._lacks_a_version or self.reclaimer.is_exhausted

    async def _drop_deleted(self, sources: Sources, live: Copies) -> None:
        """Free the space of deleted snapshots, unless the sources may only have forgotten them."""
        if self.target in self.failures.soft_types and await OldVersion(self._steps, {}).may_be_stray(sources, live):
            return
        await self.reclaimer.drop_deleted(await read_catalog(sources.replicas(), live, await sources.pin_all()))

    async def _committed_tid(self, client: int, sources: Sources, tid: int) -> int:
        """Return the tid of a committed version with the same content as the copied one, or 0 if none is known."""
        session = self.control.now.client(client)
        if session.phase is Phase.READY and session.tid == tid:
            return tid
        on_receipt = max(self.failures.evidence.committed, await sources.receipt_of(sources.primary))
        return on_receipt if 0 < last_write(sources.lineage) <= on_receipt <= tid else 0

    async def _switch(self, root: StoredChain, sources: Sources, snapshots: SnapshotCopy | None) -> None:
        """Switch to the copied version, atomically and durably, unless the pass was overtaken. Runs at the target."""
        volume = root.volume
        tid = self.control.now.node(self.target).copied_tid
        if not self.control.may(Action.SYNC_FINISH, self.target) or self._is_overtaken():
            raise RestartPass(Restart.OVERTAKEN)
        is_exact = isinstance(snapshots, ExactCopy)
        if not is_exact:
            await checkpoint.remove(root)
        async with to_be_flushed(root):
            self._steps.require_active_pass()
            if not is_exact:
                await tree_diff.replace_root(root, *deref(sources.root))
                if snapshots is None or not snapshots.has_renewed_tables:
                    await renew_tables(root, sources, tid)
            volume.pins.pop(self._steps, None)
            volume.header.lineage = sources.lineage
            volume.header.ancestry = sources.ancestry
            try:
                if snapshots is not None:
                    await snapshots.install()
            except DeviceError as error:
                volume.fail(error)
            await flush.flush(root, tid)
        async with volume.settling():
            await flush.sync(volume, tid)
            if volume.failed is not None:
                raise volume.failed
            if sources.committed_tid and root.bref.key == dirhash(LABEL):
                await write_receipt(volume, tid, sources.committed_tid)
            if not self._admit(root, tid, lambda: not self._is_overtaken()):
                self.failures.disconnected(self.target, Cause.STALL)  # the remount undoes this flush
                raise RestartPass(Restart.OVERTAKEN)
        if is_exact:
            self.reclaimer.note_space()
            self.reclaimer.has_given_up_version = False  # a session may admit it before the next run ends
            self.failures.disconnected(self.target, Cause.COMPACTION)
            raise MustRemount(Cause.COMPACTION.value)

    def _is_overtaken(self) -> bool:
        """Return whether the pinned version has become outdated."""
        state = self.control.state
        return _is_outdated(state, state.nodes[self.target].snapshot_tid)

    @contracts.require(lambda root, tid: root.bref.mirror_tid == tid, "the whole tree was flushed as that version")
    @contracts.require(lambda root, tid: is_confirmed(root.volume, tid), "the copy is durable")
    @contracts.ensure(lambda self, root: self._steps not in root.volume.pins, "the old version is released")
    def _admit(self, root: StoredChain, tid: int, when: Callable[[], bool]) -> bool:  # noqa: ARG002 - for the contracts
        """Let the target vote again, unless the pass was overtaken."""
        return self.control.attempt(Action.SYNC_FINISH, self.target, when=when)
