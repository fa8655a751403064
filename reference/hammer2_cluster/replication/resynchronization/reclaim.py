"""Free space on a full node: its old snapshots (L1436-1438), and at last its version, if a majority can spare them."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from typing import Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.replication.resynchronization import checkpoint
from hammer2_cluster.replication.resynchronization.node_steps import NodeSteps, Restart, RestartPass
from hammer2_cluster.replication.resynchronization.old_version import OldVersion
from hammer2_cluster.replication.resynchronization.rebuilding import give_up_version, roots_on, tid_if_unmountable
from hammer2_cluster.replication.resynchronization.sources import Sources
from hammer2_cluster.replication.resynchronization.whole_copies import durable_roots
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.replication.state.writer_queue import Copying
from hammer2_cluster.storage.files.catalog import Catalog, Snapshot
from hammer2_cluster.storage.files.pfs import Root, remove_pfs, roots_of
from hammer2_cluster.storage.files.replicas import Copies, leading
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.blockref import Entry, size_of
from hammer2_cluster.storage.tree.chains import StoredChains, dirhash
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.volume import Volume, references_in
from hammer2_cluster.storage.tree.volume_header import ANY_TID
from hammer2_models.replication.participation import Member, may_go_on_without
from hammer2_models.replication.protocol.state import Phase
from hammer2_models.replication.snapshots import counts_as_holder, may_do_without
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import PfsSubtype


async def snapshots_on(chains: StoredChains, volume: Volume) -> list[Root]:
    """Return a node's unmounted snapshots, the oldest first. Raises UnavailableError."""
    roots = await roots_of(Sequential(chains, REPAIRED), chains, volume)
    unlocked = [root for root in roots if root.key not in volume.pfs]
    snapshots = [root for root in unlocked if root.inode.pfs_subtype == PfsSubtype.SNAPSHOT]
    return sorted(snapshots, key=lambda root: root.mirror_tid)


def dispensable(mine: Iterable[Root], elsewhere: Sequence[Sequence[Root]]) -> list[Root]:
    """Return the snapshots that a majority holds ``elsewhere``, which lists each other master's."""
    holders = Counter(version for roots in elsewhere for version in {*map(_version_of, roots)})
    return [root for root in mine if may_do_without(holders[_version_of(root)], root.inode.pfs_nmasters)]


def _version_of(root: Root) -> tuple[bytes, int]:
    return root.inode.pfs_clid, root.mirror_tid


async def remove_snapshot(chains: StoredChains, volume: Volume, root: Root) -> None:
    """Remove a snapshot from a node durably, leaving its version unchanged. Raises DeviceError, UnavailableError."""
    await remove_pfs(Sequential(chains, REPAIRED), chains, volume, root.inode.name)
    await flush.sync_beside(volume)


class Reclaimer:
    """Frees space on the target of a resync.

    The target does without a snapshot only after it has read whole copies on a majority of the masters, itself
    excluded. Nodes count and drop one at a time, or two could each rely on the other's copy. The rule and its theorem
    are in ``hammer2_models.replication.snapshots``.
    """

    def __init__(self, steps: NodeSteps) -> None:
        self._steps: Final = steps
        self.has_space = True
        """False from the time the target is full until it is in sync."""
        self.is_exhausted = False
        """Whether a copy has not fitted although the target has nothing left to drop, except for its version."""
        self.has_given_up_version = False
        """Whether it has done that since it was last in sync. A second time would free nothing."""
        self.may_drop_snapshots: Final = steps.chains.content is Content.FILES
        """Without the store's catalog, the snapshots on a node are a part of its version."""
        self.removed_snapshots: Final[list[bytes]] = []
        """The labels of the snapshots that the target has dropped."""
        self.needed_bytes = 0
        """The free space without which the last copy cannot fit, if it has tried to on a full target."""
        self.checked_bytes = 0
        """How much it has read from the other nodes to count their copies."""
        self.drops = 0
        """The number of dropped snapshots, including those that the others had deleted."""

    async def free_space(self) -> None:
        """Drop the target's checkpoint, or else snapshots (L1431-1438). Raises UnavailableError."""
        steps = self._steps
        volume = steps.root.volume
        self.has_space = False
        drops = self.drops
        try:
            had_a_checkpoint = await steps.at(steps.target, partial(checkpoint.give_up, steps.root))
            if self.may_drop_snapshots and not had_a_checkpoint:
                await self.drop_oldest_snapshots(volume)
        except BaseException:
            if volume.failed:
                steps.failures.disconnected(steps.target, Cause.FULL)
            raise
        if had_a_checkpoint or self.drops > drops:
            self.is_exhausted = False
        steps.control.attempt(Action.FREE_SPACE, steps.target)

    def note_space(self) -> None:
        """Note that the target has space again."""
        self.has_space = True
        self.is_exhausted = False
        self.needed_bytes = 0

    async def may_give_up_version(self, sources: Sources, live: Copies) -> bool:
        """Return whether the copy would fit in place of the target's version, and that is needed by nobody.

        The other masters must be able to go on without the target, with a newer version of which they can read every
        block. Every majority then includes one of them, so no session or read can choose the target's version again.
        """
        steps = self._steps
        if self.has_given_up_version or await OldVersion(steps, {}).may_have_to_be_kept(sources, live):
            return False
        if sources.used_bytes + await steps.at_target(self._own_bytes) > steps.root.volume.header.size:
            return False
        steps.control.queue.leave(Copying(steps.target))  # no write needs to wait for the check
        return await self._is_superseded(steps.root.bref.mirror_tid, leading(live).mirror_tid)

    async def _is_superseded(self, own_tid: int, wanted_tid: int = 0) -> bool:
        """Return whether the others can go on without the target, with a whole version that is newer than its own."""
        steps = self._steps
        newer = Member(takes_writes=True, tid=own_tid + 1)
        members = [Member(takes_writes=False, tid=own_tid)] * len(steps.chains.volumes)
        try:
            copies = await self._count_copies({dirhash(steps.failures.label)})
        finally:
            self.stop_counting()
        for node, roots in zip(self._holders(), copies, strict=True):
            if any(root.mirror_tid >= max(wanted_tid, newer.tid) for root in roots):
                members[node] = newer
        return may_go_on_without(tuple(members), steps.control.setup.masters, steps.target)

    async def needless_unreadable_tid(self) -> int | None:
        """Return the target's tid if it cannot read its roots, and nobody needs what they lead to.

        A store's node may hold more than its version, so there only ``replace`` ends this. Raises as a mount does.
        """
        if self._steps.chains.content is Content.FILES:
            return None
        own_tid = await tid_if_unmountable(self._steps)
        if own_tid is None or not await self._is_superseded(own_tid):
            return None
        clients = self._steps.control.now.clients()
        is_adopted = any(client.phase is Phase.RECOVER and client.prior_tid == own_tid for client in clients)
        return None if is_adopted else own_tid  # that session would restamp the empty disk, and count it

    async def _own_bytes(self) -> int:
        """Return the space of the target's soft writes. Runs at the target."""
        volume = self._steps.root.volume
        own = [root for root in await roots_on(volume) if not self._steps.copies(root.key)]
        return sum(map(size_of, {*await references_in(volume, own)}))

    async def give_up_version(self, poll: Callable[[], None], latest_tid: int = ANY_TID) -> None:
        """Free the version of the target, which must be out of service. ``poll`` is called before each block."""
        await give_up_version(self._steps, poll, latest_tid)
        self.has_given_up_version = True
        self.note_space()

    async def drop_oldest_snapshots(self, volume: Volume) -> None:
        """Drop the oldest dispensable snapshot, and then more of them for as long as the copy cannot fit."""
        steps = self._steps
        try:
            present = await steps.at(steps.target, partial(snapshots_on, steps.chains, volume))
            for redundant in dispensable(present, await self._count_copies({root.key for root in present})):
                await steps.at(steps.target, partial(remove_snapshot, steps.chains, volume, redundant))
                self.removed_snapshots.append(redundant.inode.name)
                self.drops += 1
                if volume.freemap.free_bytes >= self.needed_bytes:
                    break
        finally:
            self.stop_counting()

    async def drop_deleted(self, catalog: Catalog) -> None:
        """During a pass, drop the snapshots whose deletion is committed. Raises RestartPass if there were any."""
        steps = self._steps
        volume = steps.root.volume

        async def drop(key: int) -> None:
            steps.require_active_pass()
            volume.pins.pop(steps, None)
            await tree_diff.remove(deref(volume.super_root), (), key)
            await flush.sync_beside(volume)

        keys = [key for key, copies in catalog.obsolete.items() if steps.target in copies]
        for key in keys:
            await steps.at(steps.target, partial(drop, key))
            self.drops += 1
        if keys:
            self.note_space()
            raise RestartPass(Restart.SPACE_FREED)

    async def indispensable(self, snapshots: Collection[Snapshot]) -> list[Snapshot]:
        """Return those snapshots that even a full target must copy. The answer holds until ``stop_counting``."""
        elsewhere = await self._count_copies({leading(snapshot.copies).key for snapshot in snapshots})
        holders = Counter((root.key, root.mirror_tid) for roots in elsewhere for root in roots)

        def is_spare(root: Entry) -> bool:
            return may_do_without(holders[root.key, root.mirror_tid], self._steps.control.setup.masters)

        target = self._steps.target
        return [
            snapshot for snapshot in snapshots if target in snapshot.copies or not is_spare(leading(snapshot.copies))
        ]

    async def _count_copies(self, keys: Collection[int]) -> list[list[Root]]:
        """Return the snapshots of each node on which the target may rely. None is dropped until ``stop_counting``."""
        steps = self._steps
        steps.failures.line_up_for_room(steps.target)
        await steps.on.wait(partial(steps.failures.may_make_room, steps.target), "other nodes to make room")
        return [await durable_roots(steps, node, keys, self._count_bytes) for node in self._holders()]

    def _count_bytes(self, size: int) -> None:
        self.checked_bytes += size

    def _holders(self) -> list[int]:
        steps = self._steps
        masters = steps.control.setup.masters
        return [node for node in range(len(steps.chains.volumes)) if counts_as_holder(node, steps.target, masters)]

    def stop_counting(self) -> None:
        """Let the next full node count copies."""
        self._steps.failures.stop_making_room(self._steps.target)
