"""Resync (L1421-1447): one task for each node copies a virtual snapshot of the good nodes to it.

A pass is incremental: it skips every subtree that has the source's mirror_tid. An element gets that tid only after
everything below it was copied, so an interrupted pass can resume. The medium keeps the old version until the last flush
switches to the new one atomically.

A full target drops its oldest dispensable snapshot before the next pass.
"""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache, partial
from typing import Final, TypeVar

import icontract

from hammer2_cluster.core.objects import Pfs
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.device.device import DeviceError, DisconnectedError, FullError, ReadError
from hammer2_cluster.filesystem.catalog import RECORDS, Catalog, Snapshot, read_catalog
from hammer2_cluster.filesystem.directory import DamagedError, UnavailableError, shown, with_name
from hammer2_cluster.filesystem.pfs import Root
from hammer2_cluster.filesystem.replicas import Block, Copies, Replicas, leading, super_root_entry, with_lenders
from hammer2_cluster.replication import checkpoint, reclaim, tree_diff
from hammer2_cluster.replication.contracts import is_confirmed
from hammer2_cluster.replication.control import Control, Copying
from hammer2_cluster.replication.failures import Cause, Failures, Point, overlap
from hammer2_cluster.replication.snapshot_copy import SnapshotCopy
from hammer2_cluster.replication.tree_diff import Found, Path
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.store import flush
from hammer2_cluster.store.blockref import Entry
from hammer2_cluster.store.chain import StoredChain
from hammer2_cluster.store.chains import StoredChains
from hammer2_cluster.store.lock_order import to_be_flushed
from hammer2_cluster.store.modification import modify
from hammer2_cluster.store.volume import Volume
from hammer2_spec.protocol.resynchronization import needs_sync
from hammer2_spec.protocol.state import Client, Phase, State, majority, syncing
from hammer2_spec.snapshots import counts_as_holder, may_do_without
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK, DIRHASH_VISIBLE, BrefType, ChainFlag

Result = TypeVar("Result")

CHECKPOINT_EVERY: Final = 1000
"""Blocks copied between two checkpoints, which is the most work that a crash of the target loses."""


@dataclass(slots=True)
class Progress:
    """The work of a resync so far."""

    passes: int = 0
    copied: int = 0
    """Blocks."""
    removed: int = 0
    """Elements that the good nodes do not have."""
    skipped: int = 0
    """Elements that were not visited, because they have the source's mirror_tid."""


def sessions_by_epoch(control: Control) -> list[int]:
    """Return the clients that serve or recover, the latest session first."""
    return [*_by_epoch(control.state.clients)]


@lru_cache(maxsize=1)  # every resync worker calls this after every step
def _by_epoch(clients: tuple[Client, ...]) -> tuple[int, ...]:
    active = [c for c, client in enumerate(clients) if client.phase not in (Phase.IDLE, Phase.ELECT)]
    return tuple(sorted(active, key=lambda c: -clients[c].epoch))


def is_out_of_sync(control: Control, n: int) -> bool:
    """Return whether a node needs a resync: it is ineligible, or has missed writes of the latest session."""
    state = control.state
    node, sessions = state.nodes[n], _by_epoch(state.clients)
    return needs_sync(state.clients[sessions[0]], node) if sessions else not node.eligible


def _may_be_a_snapshot(entry: Entry, root: StoredChain) -> bool:
    return entry.type == BrefType.INDIRECT or (entry.key >= DIRHASH_VISIBLE and entry.key != root.bref.key)


class Interrupted(UnavailableError):
    """Raised when a pass loses its source, its target or its session. It can be started again."""


class _Overtaken(Interrupted):
    """Raised when a write has outdated the copy. The next pass copies only the difference."""


class _Refused(Interrupted):
    """Raised when the target has promised a later epoch, or waits for that session's restamp."""


class _Unreadable(Interrupted):
    """Raised when the source cannot read a block. The next pass reads from all nodes."""


@dataclass(slots=True)
class _Sources:
    """The nodes whose flushed trees a pass has pinned."""

    source: int
    """The node whose version is copied. The others only lend blocks."""
    volumes: dict[int, Volume] = field(default_factory=dict)
    super_roots: dict[int, Entry] = field(default_factory=dict)
    lineage: bytes = b""
    """The lineage of the copied version."""
    are_all: bool = False
    """Whether every mounted node was asked, so that a block without a good copy is lost."""
    has_snapshots: bool = False
    outage: str = ""
    """The last I/O error. Unlike a wrong check code it may pass, so it is no reason to give up a block."""


class Resync:
    """The resync task of one node."""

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
        self.progress = Progress()
        """The progress of the present or the last run."""
        self.removed_snapshots: Final[list[bytes]] = []
        """The labels of the snapshots that the target has dropped to free space."""
        self._begun: _Sources | None = None
        """The pass that is under way."""
        self._has_room = True
        """False from the time the target is full until it is in sync. No checkpoints are written then."""
        self._unsaved = 0
        """Blocks that were copied since the last checkpoint."""
        self.owes_checkpoint = False
        """Set to ask for a checkpoint before the next block. It is cleared once the copy so far is durable."""
        self._reads_all = False
        """Whether this run has met damage, and reads from all nodes."""
        self._failed_lenders: Final[dict[int, str]] = {}
        """The nodes that this run does without, and why. A full one fails again and again, and would end every pass."""
        self.on: Final = on
        self.target: Final = target
        self._turn: Final = Copying(target)
        self._pmp: Final = pmp
        self._chains: Final = chains
        self.control: Final = control
        self.failures: Final = failures
        self.patience: Final = patience
        on.longest_step = patience
        self._checkpoint_every: Final = checkpoint_every or CHECKPOINT_EVERY

    @icontract.require(lambda self: self._begun is None, "one pass at a time")
    @icontract.ensure(lambda self: self._begun is None and not self._has_turn(), "writers no longer wait for it")
    async def run(self) -> Progress:
        """Run passes within the present session until the node is in sync. Raises Interrupted."""
        self.progress = Progress()
        self._reads_all = False
        self._failed_lenders.clear()
        if self.control.state.nodes[self.target].full:
            await self._make_room()
        try:
            repaired = await self._passes()
        finally:
            self.control.leave(self._turn)
        del self.control.cut_off[self._turn]
        self._has_room = True
        self.failures.mark_in_sync(self.target, repaired)
        return self.progress

    async def _passes(self) -> Point | None:
        """Run passes, and return the point below which every block was checked, if any. Raises Interrupted."""
        repaired = None
        while is_out_of_sync(self.control, self.target):
            doubtful = self.failures.unreadable.get(self.target)
            before = self.control.state  # taken before the pass, so that no change during it is missed
            try:
                await self._pass()
                repaired = doubtful
            except _Overtaken:
                pass
            except _Unreadable:
                self._reads_all = True
            except _Refused:
                self.control.leave(self._turn)
                await self.on.wait(partial(self._may_try_again, before), "another session")
        return repaired

    def _may_try_again(self, before: State) -> bool:
        return self.control.state is not before or not is_out_of_sync(self.control, self.target)

    async def _at(self, n: int, step: Callable[[], Awaitable[Result]]) -> Result:
        """Run a step at a node, for as long as its device is active. Raises Interrupted, or the step's error."""
        await self.on.wait(lambda: not self.on.has_news_of(n), f"news of node {n}")
        handle = self.on.chains.kmalloc()
        handle.pmp = self._pmp

        async def perform(_: int) -> Result | DeviceError | UnavailableError:
            try:
                return await step()
            except (DeviceError, UnavailableError) as error:  # returned, so that a late one is dropped
                return error

        async for _, answer in self.on.ask(handle, perform, slots=[n], even_empty=True):
            if isinstance(answer, DeviceError):
                raise Interrupted(with_name(f"node {n}", answer)) from answer
            if isinstance(answer, UnavailableError):
                raise answer
            return answer
        raise Interrupted(f"node {n} does not answer")

    async def _at_target(self, step: Callable[[], Awaitable[Result]]) -> Result:
        """Run a step at the target. Raises _Overtaken if the pass is over.

        A later session restamps under the same lock and skips dirty nodes, so only one of the two succeeds.
        """

        async def while_it_lasts() -> Result:
            async with to_be_flushed(self._root()):
                self._must_last()
                return await step()

        return await self._at(self.target, while_it_lasts)

    def _must_last(self) -> None:
        if not syncing(self.control.state.nodes[self.target]):
            raise _Overtaken

    def _sources(self) -> Iterator[tuple[int, int]]:
        """Yield each session with the nodes that hold exactly its version, the latest session first."""
        state = self.control.state
        for c in sessions_by_epoch(self.control):
            client = state.clients[c]
            if client.phase is Phase.WRITE:
                continue
            good = [
                n
                for n, node in enumerate(state.nodes)
                if node.durable_tid == node.volatile_tid == client.tid and node.connected and node.eligible
            ]
            yield from ((c, n) for n in good if n != self.target)

    def _is_writing(self) -> bool:
        """Return whether the latest session is writing, which leaves no source for the moment."""
        clients = self.control.state.clients
        return any(clients[c].phase is Phase.WRITE for c in sessions_by_epoch(self.control)[:1])

    def _knows_of_a_source(self) -> bool:
        """Return whether there is a source, or none is needed any more."""
        needs_one = self.failures.is_mounted(self.target) and is_out_of_sync(self.control, self.target)
        return not needs_one or any(self._sources())

    def _has_turn(self) -> bool:
        return self._turn in self.control.writers

    def _wants_turn(self) -> bool:
        """Return whether writers should wait for this resync, which they could otherwise starve (P16).

        Without a session there is nothing to copy, so no turn is held then.
        """
        return bool(sessions_by_epoch(self.control)) if self._has_turn() else self._is_writing()

    async def _pass(self) -> None:
        """Copy one virtual snapshot. Raises Interrupted."""
        self.progress.passes += 1
        while not self._knows_of_a_source():
            if not self._wants_turn():
                self.control.leave(self._turn)
            elif not self._has_turn():
                self.control.writers.append(self._turn)
            await self.on.wait(
                lambda: self._knows_of_a_source() or self._wants_turn() != self._has_turn(), "a node to copy from"
            )
        if not self.failures.is_mounted(self.target):
            raise Interrupted(f"node {self.target} is gone")
        if not is_out_of_sync(self.control, self.target):
            raise _Overtaken  # a session has restamped it
        if (found := next(self._sources(), None)) is None:
            raise Interrupted("there is no node to copy from")
        c, source = found
        begun = self._begun = _Sources(source)
        try:
            top = await self._at(source, partial(self._snapshot, c, source, begun))
            await self._at_target(self._take_up)
            await self._finish(c, begun.lineage, await self._copy(c, begun, {source: top}))
        except BaseException as error:
            if is_full := self._is_full(error):
                self.control.attempt("NoSpaceForCopy", self.target)
            self.control.take_first(("SyncRefused", self.target), ("SyncInterrupt", self.target))
            if is_full or self._root().volume.failed:  # its memory can no longer be flushed
                self.failures.disconnected(self.target, Cause.FULL if is_full else Cause.WRITE)
            raise
        finally:
            self._begun = None
            self._stop_counting()
            for volume in [*begun.volumes.values()]:
                volume.pins.pop(self, None)

    async def _take_up(self) -> None:
        """Resume from the last pass or checkpoint. Runs at the target.

        Raises Interrupted if a write has left changes in memory: they carry the old tids, so a pass would skip them.
        """
        root = self._root()
        if not root.volume.is_copied_to:
            if root.flags & CHAIN_FLUSH_MASK and not checkpoint.is_as_mounted(root):
                self.failures.disconnected(self.target, Cause.STALL)
                raise Interrupted(f"node {self.target} holds part of an abandoned write")
            root.volume.is_copied_to = True
        if self._begun is not None and (above := deref(root.volume.super_root)).data is not None:
            self._begun.has_snapshots |= any(_may_be_a_snapshot(entry, root) for entry in above.table())
        await checkpoint.take_up(root)

    def _is_full(self, error: BaseException) -> bool:
        """Return whether an error, or an earlier failure of the target, is a lack of space."""
        return isinstance(self._root().volume.failed or error.__cause__, FullError)

    async def _make_room(self) -> None:
        """Free space on the target: drop its checkpoint, or else a snapshot (L1431-1438). Raises UnavailableError."""
        volume, self._has_room = self._root().volume, False
        try:
            if not await self._at(self.target, partial(checkpoint.give_up, self._root())):
                await self._give_up_snapshot(volume)
        except BaseException:
            if volume.failed:
                self.failures.disconnected(self.target, Cause.FULL)
            raise
        self.control.attempt("FreeSpace", self.target)

    async def _give_up_snapshot(self, volume: Volume) -> None:
        """Drop the target's oldest dispensable snapshot, if there is one."""
        try:
            elsewhere = await self._count_copies()
            mine = await self._at(self.target, partial(reclaim.snapshots_on, self._chains, volume))
            if (spare := reclaim.oldest_to_spare(mine, elsewhere)) is not None:
                await self._at(self.target, partial(reclaim.remove_snapshot, self._chains, volume, spare))
                self.removed_snapshots.append(spare.inode.name)
        finally:
            self._stop_counting()

    async def _count_copies(self) -> list[list[Root]]:
        """Return the snapshots of each node on which the target may rely. None is dropped until ``_stop_counting``.

        Nodes do this one at a time, or two could each rely on the other's copy.
        """
        waiting, masters = self.failures.making_room, self.control.setup.masters
        waiting.append(self.target)
        await self.on.wait(lambda: waiting[:1] == [self.target], "other nodes to make room")
        nodes = range(len(self._chains.volumes))
        return [await self._snapshots_on(n) for n in nodes if counts_as_holder(n, self.target, masters)]

    def _stop_counting(self) -> None:
        if self.target in self.failures.making_room:
            self.failures.making_room.remove(self.target)
            self.control.changed()

    async def _snapshots_on(self, n: int) -> list[Root]:
        """Return another node's durable snapshots, or none if they cannot be read."""

        async def look() -> list[Root]:
            return await reclaim.durable_roots(self.failures.root(n).volume)  # it may have a new medium by now

        try:
            return await self._at(n, look)
        except UnavailableError:
            return []

    async def _snapshot(self, c: int, source: int, begun: _Sources) -> Entry:
        """Pin the source's flushed version for a pass, and return its root (L1440-1443). Runs at the source."""
        root = self.failures.root(source)
        async with to_be_flushed(root):
            if begun is not self._begun:
                raise Interrupted("the pass is over")
            if (c, source) not in self._sources() or root.flags & ChainFlag.MODIFIED:
                raise _Overtaken  # a write came first
            took_writes = self._takes_writes()
            if not self.control.attempt("SyncBegin", c, self.target, when=lambda: self._takes_writes() == took_writes):
                raise _Refused
            if took_writes:
                self._root().volume.is_copied_to = False
            self._pin(root.volume, begun)
            above = deref(root.volume.super_root)
            begun.lineage = root.volume.header.lineage
            begun.has_snapshots = bool(above.error) or any(_may_be_a_snapshot(entry, root) for entry in above.table())
            return root.entry()

    def _pin(self, volume: Volume, begun: _Sources) -> None:
        """Keep a node's flushed trees readable until the pass ends. Runs at the node."""
        if begun is self._begun:
            begun.volumes[volume.hmp], begun.super_roots[volume.hmp] = volume, super_root_entry(volume)
            volume.pin(self)
            if begun is not self._begun:  # another thread has ended the pass, and may have missed this pin
                volume.pins.pop(self, None)

    def _takes_writes(self) -> bool:
        return self.control.state.nodes[self.target].eligible

    async def _pin_all(self, begun: _Sources) -> dict[int, Copies]:
        """Add every mounted node to the sources, the target included, and return their PFS roots."""

        async def pin(n: int) -> None:
            volume = self.failures.root(n).volume
            async with volume.settling():
                self._pin(volume, begun)

        for n in range(len(self._chains.volumes)):
            if n in self._failed_lenders and n != begun.source:
                begun.outage = self._failed_lenders[n]
            elif n not in begun.volumes and self.failures.is_mounted(n):
                await self._at_lender(n, partial(pin, n))
        begun.are_all = True
        return await self._replicas(()).roots(dict(begun.super_roots))

    async def _at_lender(self, n: int, step: Callable[[], Awaitable[Result]]) -> Result:
        """Run a step at a node that is read. If a node that only lends blocks fails, the next pass leaves it out."""
        try:
            return await self._at(n, step)
        except Interrupted as error:
            if n in (deref(self._begun).source, self.target):
                raise
            self._failed_lenders[n] = str(error)
            raise _Overtaken from error

    def _replicas(self, path: Path) -> Replicas:
        return Replicas(partial(self._read, path))

    async def _read(self, path: Path, n: int, entry: Entry) -> Block:
        """Read a block of the element at a path. A source that cannot is queued for repair (L1388-1393)."""
        begun = deref(self._begun)
        volume = begun.volumes[n]

        async def read() -> Block:
            if self.failures.root(n).volume is not volume:  # the pin went with the node's memory
                raise Interrupted(f"node {n} was remounted")
            try:
                data, error = await volume.read(entry)
            except DisconnectedError:
                raise
            except ReadError as failure:
                begun.outage = with_name(volume.name, failure)
                return Block(b"", False)
            return Block(bytes(data), not error)

        block = await self._at_lender(n, read)
        if not block.is_good:
            # A repair queues no other: two nodes that have lost the same block would take turns for ever.
            if n != self.target and self.target not in self.failures.unreadable:
                self.failures.cannot_be_read(n, path[:-1])
            if not begun.are_all:
                raise _Unreadable
        return block

    async def _copy(self, c: int, begun: _Sources, live: Copies) -> SnapshotCopy | None:
        """Copy the live tree, and stage the snapshots if there are any."""
        if self._reads_all or self.target in self.failures.unreadable:
            live = with_lenders(live, (await self._pin_all(begun)).get(leading(live).key, {}))
        if not self._has_room and begun.has_snapshots and self.control.state.clients[c].phase is Phase.READY:
            await self._drop_deleted(await read_catalog(self._replicas(()), live, await self._pin_all(begun)))
        await self._copy_below((), live)
        if not (begun.has_snapshots or begun.are_all):
            return None
        begun.outage = ""
        roots = await self._pin_all(begun)
        return await self._stage(with_lenders(live, roots.get(leading(live).key, {})), roots)

    async def _drop_deleted(self, catalog: Catalog) -> None:
        """Free the space of snapshots whose deletion is committed, ahead of the copy."""
        volume = self._root().volume

        async def drop(key: int) -> None:
            self._must_last()
            volume.pins.pop(self, None)
            await tree_diff.remove(deref(volume.super_root), (), key)
            await flush.sync_beside(volume)

        keys = [key for key, copies in catalog.obsolete.items() if self.target in copies]
        for key in keys:
            await self._at(self.target, partial(drop, key))
        if keys:
            self._has_room = True
            raise _Overtaken  # the trees that this pass has pinned on the target are gone

    async def _stage(self, live: Copies, roots: dict[int, Copies]) -> SnapshotCopy:
        """Stage the snapshots that the target lacks or holds damaged."""
        n, replicas = self.target, self._replicas(())
        catalog = await read_catalog(replicas, live, roots)
        copy = SnapshotCopy(replicas, self._root().volume, self._at_target)
        copy.obsolete.extend(key for key, copies in catalog.obsolete.items() if n in copies)
        wanted = [it for it in catalog.snapshots.values() if await self._needs(it, copy)]
        if wanted and not self._has_room:  # a full node does without those that a majority holds (L1436-1438)
            elsewhere = await self._count_copies()
            wanted = [it for it in wanted if n in it.copies or not self._is_spare(it, elsewhere)]
        if wanted:
            flushed = await self._at_target(partial(self._flush_below, leading(live).mirror_tid))
            for entry in (*flushed, *(copies[n] for copies in roots.values() if n in copies)):
                await copy.share(entry)
        for snapshot in wanted:
            with suppress(DamagedError):  # the loss stays local: the catalog goes on naming the snapshot
                await copy.stage(with_lenders(snapshot.copies, live), self._pmp.pfs_types[n])
        missing = [it for it in catalog.snapshots.values() if not it.copies]
        if copy.is_incomplete or missing:
            self._must_have_heard_all()
        if missing and self.control.state.nodes[n].blank and not self._has_heard_a_majority():
            raise Interrupted(f"no node present has the snapshot {shown(missing[0].label)}; reconnect the masters")
        self.progress.copied += copy.copied
        return copy

    async def _needs(self, snapshot: Snapshot, copy: SnapshotCopy) -> bool:
        """Return whether the target lacks a snapshot that a source has, or holds it damaged."""
        mine = snapshot.copies.get(self.target)
        if mine is not None and mine.mirror_tid == leading(snapshot.copies).mirror_tid:
            return self.target in self.failures.unreadable and not await copy.share(mine)
        return bool(snapshot.copies)

    def _is_spare(self, snapshot: Snapshot, elsewhere: list[list[Root]]) -> bool:
        entry = leading(snapshot.copies)
        copies = [{(root.key, root.mirror_tid) for root in roots} for roots in elsewhere]
        return may_do_without(sum((entry.key, entry.mirror_tid) in it for it in copies), self.control.setup.masters)

    def _has_heard_a_majority(self) -> bool:
        """Return whether the sources include a majority of filled masters. Only damage leaves them without a copy."""
        setup, nodes = self.control.setup, self.control.state.nodes
        return sum(n < setup.masters and not nodes[n].blank for n in deref(self._begun).volumes) >= majority(setup)

    async def _flush_below(self, tid: int) -> list[Entry]:
        """Write the copied tree except for its root, and return the root's table. Runs at the target."""
        root = self._root()
        await flush.flush(root, tid, only_below=True)
        if root.volume.failed is not None or root.error:
            raise root.volume.failed or ReadError("its root cannot be read")
        return [*root.table()]

    def _must_have_heard_all(self) -> None:
        if outage := deref(self._begun).outage:
            raise Interrupted(outage)

    async def _copy_below(self, path: Path, inode: Copies) -> None:
        """Make the target's elements below an inode equal to the sources'."""
        root, target = self._root(), self._at_target
        theirs, gaps = await self._replicas(path).children(inode)
        if gaps:
            if not path:
                self._must_have_heard_all()
                raise Interrupted("a directory block is damaged on every node present; remove the entry that ls names")
            await self._mark_lost(path[:-1], inode)
            return
        if not path and any(RECORDS[0] <= key <= RECORDS[1] for key in theirs):
            deref(self._begun).has_snapshots = True
        mine = await self._elements_at(path)
        if mine is None:
            await self._start_over(path, inode)
            mine = {}
        for key in mine.keys() - theirs.keys():
            await target(partial(tree_diff.remove, root, path, key))
            self.progress.removed += 1
        for copies in theirs.values():
            await self._update(path, copies, mine.get(leading(copies).key))

    async def _start_over(self, path: Path, inode: Copies) -> None:
        """Empty an inode whose table the target cannot read. The root stays the node's own."""
        if path:
            await self._at_target(partial(tree_diff.remove, self._root(), path[:-1], path[-1]))
            await self._copy_one(path[:-1], inode, None)
        else:
            await self._at_target(partial(tree_diff.empty, self._root()))

    async def _update(self, path: Path, copies: Copies, found: Found | None) -> None:
        """Bring one element and everything below it up to date."""
        root, target, one = self._root(), self._at_target, leading(copies)
        is_current = found is not None and found.is_as(one)
        if is_current and not self._is_doubtful((*path, one.key)):
            self.progress.skipped += 1
            return
        is_intact = is_current and await target(partial(tree_diff.is_readable, root, path, one.key))
        if not is_intact and not await self._copy_one(path, copies, found):
            if not is_current:  # a damaged copy is worth more than a placeholder
                await self._mark_lost(path, copies)
            return
        if one.type == BrefType.INODE:
            await self._copy_below((*path, one.key), copies)
        await target(partial(tree_diff.stamp, root, (*path, one.key), one.mirror_tid))

    async def _mark_lost(self, path: Path, copies: Copies) -> None:
        """Leave a placeholder for an element beyond repair, so that it does not block the rest."""
        self._must_have_heard_all()
        entry, content = await tree_diff.placeholder(self._replicas(path), copies)
        await self._at_target(partial(tree_diff.put_placeholder, self._root(), path, entry, content))

    async def _elements_at(self, path: Path) -> dict[int, Found] | None:
        """Return the target's elements directly below an inode by key, or None if some are unreadable."""
        found: dict[int, Found] = {}
        first = 0
        while True:
            some = await self._at_target(partial(tree_diff.elements_at, self._root(), path, first))
            if some is None:
                return None
            found |= some
            if len(some) < tree_diff.MOST_AT_ONCE:
                return found
            first = max(some) + 1  # an element that spans this key is found twice, which is harmless

    async def _copy_one(self, path: Path, copies: Copies, found: Found | None) -> bool:
        """Copy one element without those below it. Return False if no source has a good copy."""
        if self._has_room and self._unsaved >= (1 if self.owes_checkpoint else self._checkpoint_every):
            # Before a copy, so that its ancestors are written again once they are complete and have their tids.
            state, _, tids = self.control.now
            root, tid = self._root(), tids[state.nodes[self.target].snapshot_tid]

            async def save() -> None:
                self._must_last()
                await checkpoint.save(root, path, tid)

            await self._at(self.target, save)
            self._unsaved, self.owes_checkpoint = 0, False
        entry = leading(copies)
        if (content := await self._replicas((*path, entry.key)).content(copies)) is None:
            self._must_have_heard_all()
            return False
        await self._at_target(partial(tree_diff.replace, self._root(), path, entry, content, found))
        self.progress.copied += 1
        self._unsaved += 1
        return True

    def _is_doubtful(self, path: Path) -> bool:
        """Return whether the target had a read error at, above or below a path."""
        point = self.failures.unreadable.get(self.target)
        return point is not None and overlap(point, path)

    def _root(self) -> StoredChain:
        return self.failures.root(self.target)

    async def _finish(self, c: int, lineage: bytes, snapshots: SnapshotCopy | None) -> None:
        """Switch the target to the copied version, atomically and durably, unless the pass was overtaken."""
        root = self._root()
        control, n = self.control, self.target

        def is_overtaken() -> bool:
            """Return whether a write has begun since the version was pinned."""
            client = control.state.clients[c]
            return control.state.nodes[n].snapshot_tid == client.prior_tid != client.tid

        async def flush_all() -> None:
            state, _, tids = control.now
            if not control.may("SyncFinish", n) or is_overtaken():
                raise _Overtaken
            tid = tids[state.nodes[n].snapshot_tid]
            await checkpoint.remove(root)
            async with to_be_flushed(root):
                self._must_last()
                await modify(root)
                root.volume.pins.pop(self, None)
                root.volume.header.lineage = lineage
                try:
                    if snapshots is not None:
                        await snapshots.install()
                except DeviceError as error:
                    root.volume.fail(error)
                await flush.flush(root, tid)
            async with root.volume.settling():
                await flush.sync(root.volume, tid)
                if root.volume.failed is not None:
                    raise root.volume.failed
                if not self._admit(root, tid, lambda: not is_overtaken()):
                    self.failures.disconnected(n, Cause.STALL)  # the remount undoes this flush
                    raise _Overtaken

        await self._at(n, flush_all)

    @icontract.require(lambda root, tid: root.bref.mirror_tid == tid, "the whole tree was flushed as that version")
    @icontract.require(lambda root, tid: is_confirmed(root.volume, tid), "the copy is durable")
    @icontract.ensure(lambda self, root: self not in root.volume.pins, "the old version is released")
    def _admit(self, root: StoredChain, tid: int, when: Callable[[], bool]) -> bool:  # noqa: ARG002 - for the contracts
        """Let the target vote again, unless the pass was overtaken."""
        return self.control.attempt("SyncFinish", self.target, when=when)


# Released name.
is_out_of_step = is_out_of_sync
