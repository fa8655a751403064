"""Resynchronization (L1421-1447): one task per node copies a virtual snapshot of the good nodes to it.

A pass is incremental: what has the mirror_tid of the source is as it is there, with all below it, and is not visited.
An element gets the source's mirror_tid when everything below it has been copied, and not before, and has none until
then; so a pass that is interrupted is taken up where it was, as long as the target keeps its memory. On the media the
old version stays until the last flush makes the new one out of it as a whole.

A target that is full gives up a snapshot, the oldest that it need not keep, before the next pass begins.
"""

from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from functools import lru_cache, partial
from typing import Final, TypeVar

from hammer2_cluster.core.objects import Pfs
from hammer2_cluster.device.device import DeviceError, DisconnectedError, FullError, ReadError
from hammer2_cluster.filesystem.directory import UnavailableError, with_name
from hammer2_cluster.filesystem.pfs import Root
from hammer2_cluster.replication import checkpoint, reclaim, tree_diff
from hammer2_cluster.replication.control import Control, Copying
from hammer2_cluster.replication.failures import Cause, Failures, Point, overlap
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
from hammer2_spec.protocol.state import Client, Phase, State, syncing
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK, BrefType, ChainFlag

Result = TypeVar("Result")

CHECKPOINT_EVERY: Final = 1000
"""So many blocks may be copied before they are made durable: what a crash of the target costs at most."""


@dataclass(slots=True)
class Progress:
    """What a resynchronization has done so far."""

    passes: int = 0
    copied: int = 0
    """Blocks."""
    removed: int = 0
    """Elements that the good nodes do not have."""
    skipped: int = 0
    """Elements that were not visited, because they have the source's mirror_tid."""


def sessions_by_epoch(control: Control) -> list[int]:
    """The clients that serve or recover, the latest session first."""
    return [*_by_epoch(control.state.clients)]


@lru_cache(maxsize=1)  # every synchronization thread asks after every step
def _by_epoch(clients: tuple[Client, ...]) -> tuple[int, ...]:
    active = [c for c, client in enumerate(clients) if client.phase not in (Phase.IDLE, Phase.ELECT)]
    return tuple(sorted(active, key=lambda c: -clients[c].epoch))


def is_out_of_step(control: Control, n: int) -> bool:
    """Whether a node has to be resynchronized: it takes no writes, or has missed some of the latest session."""
    state = control.state
    node, sessions = state.nodes[n], _by_epoch(state.clients)
    return needs_sync(state.clients[sessions[0]], node) if sessions else not node.eligible


class Interrupted(UnavailableError):
    """A pass ended before its end: its source, its target or its session is gone. It can be begun again."""


class _Overtaken(Interrupted):
    """The session wrote on, and what was copied is not what is wanted; the next pass has less to do."""


class _Refused(Interrupted):
    """The node has promised to a session that is yet to come, or waits for that one's stamp."""


class _Unreadable(Interrupted):
    """The source cannot read something. Another one may: the next pass begins there, and has less to do."""

    def __init__(self, source: int, path: Path, why: Interrupted) -> None:
        super().__init__(str(why))
        self.where: Final = source, path


class Resync:
    """The task of one node."""

    def __init__(
        self,
        on: FrontEnd,
        target: int,
        pmp: Pfs,
        chains: StoredChains,
        control: Control,
        failures: Failures,
        patience: int,
        checkpoint_every: int = CHECKPOINT_EVERY,
    ) -> None:
        """A task that has not begun.

        Args:
            on: a client of its own, which takes its locks.
            target: the node.
            pmp: the PFS.
            chains: all nodes' volumes.
            control: the cluster's control state.
            failures: who knows the roots, and is told.
            patience: the ticks after which a node is given up that has to do something, and whose device does nothing.
            checkpoint_every: so many blocks copied, at least 1, what is there of the copy is made durable.
        """
        self.progress = Progress()
        """Of the run that goes on, or of the last one."""
        self.removed_snapshots: Final[list[bytes]] = []
        """Labels of those that the target has given up to make room."""
        self._begun: object = None
        """The pass that is under way."""
        self._has_room = True
        """For checkpoints; not after the target was full, before it is in step."""
        self._unsaved = 0
        """Blocks that were copied since the last checkpoint."""
        self._unreadable: Final[set[tuple[int, Path]]] = set()
        """What sources could not read in this run."""
        self.on: Final = on
        self.target: Final = target
        self._turn: Final = Copying(target)
        self._pmp: Final = pmp
        self._chains: Final = chains
        self.control: Final = control
        self.failures: Final = failures
        self.patience: Final = patience
        on.longest_step = patience
        self._checkpoint_every: Final = checkpoint_every

    async def run(self) -> Progress:
        """Passes, as part of whatever session there is, until the node is in step. Raises Interrupted."""
        self.progress = Progress()
        self._unreadable.clear()
        if self.control.state.nodes[self.target].full:
            await self._make_room()
        try:
            mended = await self._passes()
        finally:
            self.control.leave(self._turn)
        del self.control.cut_off[self._turn]
        self._has_room = True
        self.failures.in_step(self.target, mended)
        return self.progress

    async def _passes(self) -> Point | None:
        """Until the node is in step. Returns below which point everything was looked at. Raises Interrupted."""
        mended = None
        while is_out_of_step(self.control, self.target):
            doubtful = self.failures.unreadable.get(self.target)
            before = self.control.state  # what happens while a pass is refused may be what it would wait for
            try:
                await self._pass()
                mended = doubtful
            except _Overtaken:
                pass
            except _Unreadable as error:
                if error.where in self._unreadable:  # nor can any other source
                    raise
                self._unreadable.add(error.where)
            except _Refused:
                self.control.leave(self._turn)
                await self.on.wait(partial(self._may_try_again, before), "another session")
        return mended

    def _may_try_again(self, before: State) -> bool:
        return self.control.state is not before or not is_out_of_step(self.control, self.target)

    async def _at(self, n: int, step: Callable[[], Awaitable[Result]]) -> Result:
        """Something that happens at a node. Raises Interrupted if the node goes away meanwhile, and what the step does.

        It may take long, as to free the blocks of many files does, while the device is at work.
        """
        await self.on.wait(lambda: not self.on.has_news_of(n), f"news of node {n}")
        handle = self.on.chains.kmalloc()
        handle.pmp = self._pmp

        async def perform(_: int) -> Result | DeviceError | UnavailableError:
            try:
                return await step()
            except (DeviceError, UnavailableError) as error:  # an answer, which nobody hears if it is late
                return error

        async for _, answer in self.on.ask(handle, perform, slots=[n], even_empty=True):
            if isinstance(answer, DeviceError):
                raise Interrupted(with_name(f"node {n}", answer)) from answer
            if isinstance(answer, UnavailableError):
                raise answer
            return answer
        raise Interrupted(f"node {n} does not answer")

    async def _at_target(self, step: Callable[[], Awaitable[Result]]) -> Result:
        """A step of a pass at the target. Raises _Overtaken if the pass is over: a later session may have stamped it.

        Whoever stamps a node holds the same lock, and leaves alone what is dirty: so one of the two comes too late.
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
        """Sessions, and nodes whose media have their version, with nothing newer in memory; the best first."""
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
            yield from ((c, n) for n in sorted(good, key=self._failures_of) if n != self.target)

    def _failures_of(self, source: int) -> int:
        """How much it could not read in this run."""
        return sum(n == source for n, _ in tuple(self._unreadable))

    def _somebody_writes(self) -> bool:
        """Whether there would be a node to copy from, if the latest session wrote no more."""
        clients = self.control.state.clients
        return any(clients[c].phase is Phase.WRITE for c in sessions_by_epoch(self.control)[:1])

    def _knows_of_a_source(self) -> bool:
        """Or needs none any more."""
        needs_one = self.failures.is_mounted(self.target) and is_out_of_step(self.control, self.target)
        return not needs_one or any(self._sources())

    def _has_turn(self) -> bool:
        return self._turn in self.control.writers

    def _wants_turn(self) -> bool:
        """Whether those who write should wait, if not for ever: who is always overtaken is never in step (P16).

        Not when the session has ended, for there will be nothing to copy before somebody has another one.
        """
        return bool(sessions_by_epoch(self.control)) if self._has_turn() else self._somebody_writes()

    async def _pass(self) -> None:
        """Copy one snapshot. Raises Interrupted."""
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
        if not is_out_of_step(self.control, self.target):
            raise _Overtaken  # a session has stamped it
        if (found := next(self._sources(), None)) is None:
            raise Interrupted("there is no node to copy from")
        c, source = found
        volume = self.failures.root(source).volume
        begun = self._begun = object()
        try:
            top = await self._at(source, partial(self._snapshot, c, source, begun))
            await self._at_target(self._take_up)
            await self._copy_below(source, (), top)
            await self._finish(c)
        except BaseException as error:
            if is_full := self._is_full(error):
                self.control.attempt("NoSpaceForCopy", self.target)
            self.control.take_first(("SyncRefused", self.target), ("SyncInterrupt", self.target))
            if is_full or self._root().volume.failed:  # what it has in memory cannot become durable any more
                self.failures.disconnected(self.target, Cause.FULL if is_full else Cause.WRITE)
            raise
        finally:
            self._begun = None
            volume.pins.pop(self, None)

    async def _take_up(self) -> None:
        """At the target: go on where the last pass was. Raises Interrupted if a write has left something in memory.

        Its tids would be those of the old version, so nobody would look there: it has to be mounted anew.
        """
        root = self._root()
        if not root.volume.is_copied_to:
            if root.flags & CHAIN_FLUSH_MASK and not checkpoint.is_as_mounted(root):
                self.failures.disconnected(self.target, Cause.STALL)
                raise Interrupted(f"node {self.target} has some of a write that is over")
            root.volume.is_copied_to = True
        await checkpoint.take_up(root)

    def _is_full(self, error: BaseException) -> bool:
        """Whether an error, or what the target had before, is that it has no space left."""
        return isinstance(self._root().volume.failed or error.__cause__, FullError)

    async def _make_room(self) -> None:
        """Let the target give up its checkpoint, or else a snapshot if it can (L1431-1438).

        What has become free elsewhere will be seen. Raises Interrupted, UnavailableError.
        """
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
        """Let the target remove the oldest one that it need not keep, if there is one.

        One node after the other: two that did so at once would each count on the other's copy.
        """
        waiting = self.failures.making_room
        waiting.append(self.target)
        try:
            await self.on.wait(lambda: waiting[:1] == [self.target], "other nodes to make room")
            await self._give_up_oldest(volume)
        finally:
            waiting.remove(self.target)
            self.control.changed()

    async def _give_up_oldest(self, volume: Volume) -> None:
        mine = await self._at(self.target, partial(reclaim.snapshots_on, self._chains, volume))
        elsewhere = [await self._snapshots_on(n) for n in range(len(self._chains.volumes)) if n != self.target]
        if (spare := reclaim.oldest_to_spare(mine, elsewhere)) is not None:
            await self._at(self.target, partial(reclaim.remove_snapshot, self._chains, volume, spare))
            self.removed_snapshots.append(spare.inode.name)

    async def _snapshots_on(self, n: int) -> list[Root]:
        """Those of another node; none if they cannot be known."""

        async def look() -> list[Root]:
            volume = self.failures.root(n).volume  # it may have a new medium by now
            return await reclaim.snapshots_on(self._chains, volume)

        try:
            return await self._at(n, look)
        except UnavailableError:
            return []

    async def _snapshot(self, c: int, source: int, begun: object) -> Entry:
        """At the source: the version on its media, which stays readable (L1440-1443). begun: for which pass."""
        root = self.failures.root(source)
        async with root.volume.locked(root):
            if begun is not self._begun:
                raise Interrupted("the pass is over")
            if (c, source) not in self._sources() or root.flags & ChainFlag.MODIFIED:
                raise _Overtaken  # a write came first
            took_writes = self._takes_writes()
            if not self.control.attempt("SyncBegin", c, self.target, when=lambda: self._takes_writes() == took_writes):
                raise _Refused
            if took_writes:
                self._root().volume.is_copied_to = False
            root.volume.pin(self)
            if begun is not self._begun:  # whoever gives up the pass does so first, and then takes the pin away
                root.volume.pins.pop(self, None)
            return root.entry()

    def _takes_writes(self) -> bool:
        return self.control.state.nodes[self.target].eligible

    async def _read(self, source: int, path: Path, read: Callable[[], Awaitable[Result]]) -> Result:
        """What the snapshot has at a path. If that cannot be read, the source needs it from the others (L1388-1393)."""
        volume = self.failures.root(source).volume

        async def read_snapshot() -> Result:
            if self not in volume.pins:  # what the source had in memory is gone, and nobody has kept the snapshot since
                raise Interrupted(f"node {source} was mounted anew")
            return await read()

        try:
            return await self._at(source, read_snapshot)
        except Interrupted as error:
            if not isinstance(error.__cause__, ReadError) or isinstance(error.__cause__, DisconnectedError):
                raise
            self.failures.cannot_be_read(source, path[:-1])
            raise _Unreadable(source, path, error) from error

    async def _copy_below(self, source: int, path: Path, entry: Entry) -> None:
        """Let the target have what the source has below an inode."""
        volume, root = self.failures.root(source).volume, self._root()

        async def read(block: Entry) -> bytes:
            return await self._read(source, path, partial(tree_diff.content_of, volume, block))

        target = self._at_target
        theirs = await tree_diff.entries_below(read, entry.type, await read(entry))
        mine = await self._elements_at(path)
        if mine is None:  # made anew, with all below it; but the root stays the node's own
            if path:
                *above, key = path
                await target(partial(tree_diff.remove, root, tuple(above), key))
                await self._copy_one(source, tuple(above), entry, None)
            else:
                await target(partial(tree_diff.empty, root))
            mine = {}
        for key in mine.keys() - {one.key for one in theirs}:
            await target(partial(tree_diff.remove, root, path, key))
            self.progress.removed += 1
        for one in theirs:
            found = mine.get(one.key)
            is_as_there = found is not None and found.is_as(one)
            if is_as_there and not self._is_doubtful((*path, one.key)):
                self.progress.skipped += 1
                continue
            if not (is_as_there and await target(partial(tree_diff.is_readable, root, path, one.key))):
                await self._copy_one(source, path, one, found)
            if one.type == BrefType.INODE:
                await self._copy_below(source, (*path, one.key), one)
            await target(partial(tree_diff.stamp, root, (*path, one.key), one.mirror_tid))

    async def _elements_at(self, path: Path) -> dict[int, Found] | None:
        """All that the target has right below an inode, by key; None if not all of it can be read."""
        found: dict[int, Found] = {}
        first = 0
        while True:
            some = await self._at_target(partial(tree_diff.elements_at, self._root(), path, first))
            if some is None:
                return None
            found |= some
            if len(some) < tree_diff.MOST_AT_ONCE:
                return found
            first = max(some) + 1  # an element that covers this key too is met again

    async def _copy_one(self, source: int, path: Path, entry: Entry, found: Found | None) -> None:
        """Let the target have one element of the source, without what is below it."""
        if self._has_room and self._unsaved >= self._checkpoint_every:
            # Before a copy: so all that is above it is written once more, when it is complete and has its tid.
            state, _, tids = self.control.now
            root, tid = self._root(), tids[state.nodes[self.target].snapshot_tid]

            async def save() -> None:
                self._must_last()
                await checkpoint.save(root, path, tid)

            await self._at(self.target, save)
            self._unsaved = 0
        volume = self.failures.root(source).volume
        content = await self._read(source, (*path, entry.key), partial(tree_diff.content_of, volume, entry))
        await self._at_target(partial(tree_diff.replace, self._root(), path, entry, content, found))
        self.progress.copied += 1
        self._unsaved += 1

    def _is_doubtful(self, path: Path) -> bool:
        """Whether something at a path, or above or below it, could not be read at the target, whatever its tid says."""
        point = self.failures.unreadable.get(self.target)
        return point is not None and overlap(point, path)

    def _root(self) -> StoredChain:
        return self.failures.root(self.target)

    async def _finish(self, c: int) -> None:
        """At the target: the copy becomes its version, durably and at once, if nobody minds."""
        root = self._root()
        control, n = self.control, self.target

        def is_overtaken() -> bool:
            """Whether a write came in between, and the node would have to take it."""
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
                await flush.flush(root, tid)
            async with root.volume.settling():
                await flush.sync(root.volume, tid)
                if root.volume.failed is not None:
                    raise root.volume.failed
                if not control.attempt("SyncFinish", n, when=lambda: not is_overtaken()):
                    self.failures.disconnected(n, Cause.STALL)  # what was flushed is undone when it is mounted
                    raise _Overtaken

        await self._at(n, flush_all)
