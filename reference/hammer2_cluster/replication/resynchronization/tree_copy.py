"""Make the live tree in the memory of a resync's target equal to that of its sources."""

from dataclasses import dataclass
from functools import partial
from typing import Final

from hammer2_cluster.core.unknown import UNKNOWN, Unknown
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.disks.tree_diff import Found, Path
from hammer2_cluster.replication.failure.failures import overlap
from hammer2_cluster.replication.resynchronization import checkpoint
from hammer2_cluster.replication.resynchronization.node_steps import Interrupted, NodeSteps
from hammer2_cluster.replication.resynchronization.old_version import OldVersion
from hammer2_cluster.replication.resynchronization.sameness import place_of_data
from hammer2_cluster.replication.resynchronization.sources import Sources
from hammer2_cluster.storage.files.blocks import Gap
from hammer2_cluster.storage.files.catalog import RECORDS
from hammer2_cluster.storage.files.changes import changes_since
from hammer2_cluster.storage.files.replicas import Copies, Elements, gaps_in, leading, readable_part, without_outvoted
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.inode_data import FileId
from hammer2_spec.vocabulary import SET_COUNT, BrefType

_SAMPLE_STEP: Final = 16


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


@dataclass(slots=True)
class CheckpointSchedule:
    """When the next checkpoint is due. The count goes on from one pass to the next."""

    interval: int
    unsaved: int = 0
    """Blocks that were copied since the last checkpoint."""
    is_requested: bool = False

    @property
    def is_due(self) -> bool:
        """Whether to write a checkpoint before the next block."""
        return self.unsaved >= (1 if self.is_requested else self.interval)


def _sample_first(directory: dict[int, Copies]) -> dict[int, Copies]:
    """Put a scattered sample of a directory's entries before the others, which stay in key order.

    A full table is split by the span of the keys that it has so far. Key order alone would give a deep tree, in which
    a change after a snapshot costs several times as much as on the source.
    """
    sample = sorted([*directory][::_SAMPLE_STEP], key=lambda key: f"{key:b}"[::-1])
    return {key: directory[key] for key in sample} | directory


class TreeCopy:
    """The copy of the live tree in one pass.

    An element gets its source's mirror_tid only after everything below it was copied. So a subtree with that tid can be
    skipped, which makes the copy incremental and lets an interrupted one resume. The exception is a subtree in which
    the target had a read error: there every block is checked.

    A part that no node can supply becomes a placeholder, so that it blocks nothing else. The target first keeps its
    old version if that has a file which would be lost.
    """

    def __init__(
        self, steps: NodeSteps, sources: Sources, progress: Progress, schedule: CheckpointSchedule, *, has_space: bool
    ) -> None:
        """Prepare a copy that counts its work in ``progress``. A target without free space gets no checkpoints."""
        self._steps: Final = steps
        self._sources: Final = sources
        self._progress: Final = progress
        self._schedule: Final = schedule
        self._has_space: Final = has_space
        self._old = OldVersion(steps, {})
        self._unchanged: Final[set[Path]] = {()}
        """The root, and the inodes that the target had before the pass. No other file's data can be below those."""

    async def copy(self, directory: Copies) -> bytes:
        """Make all below the target's root equal to the sources', and return their root. Raises Interrupted."""
        steps = self._steps
        replicas = self._sources.replicas()
        files = await replicas.children(directory)
        wanted, gaps = readable_part(files), gaps_in(files)
        if any(RECORDS[0] <= key <= RECORDS[1] for key in wanted):
            self._sources.has_snapshots = True
        self._old = OldVersion(steps, files)
        if isinstance(root := await replicas.content(directory), Unknown):
            raise Interrupted("the root directory is damaged on every node that has its last change")
        if steps.target in steps.failures.soft_types:
            await self._require_space(directory)
            await self._old.keep_if_restored(self._sources, directory)
        for gap in gaps:
            await self._give_up_gap(gap)
        if steps.chains.content is Content.FILES:
            await self._old.keep_given_up_files()
        present = UNKNOWN if gaps else await self._elements_at(())
        if isinstance(present, Unknown):
            await steps.at_target(partial(tree_diff.prune, steps.root, gaps))
            present = await self._elements_at(())
        if isinstance(present, Unknown):
            raise Interrupted(f"node {steps.target} cannot read its directory")
        await self._copy_elements((), None, wanted, present)
        for gap in gaps:
            await steps.at_target(partial(tree_diff.put_lost_table, steps.root, gap))
        return root

    async def _require_space(self, directory: Copies) -> None:
        """End a new copy that cannot fit before it has fetched any data, because a soft member's link may be slow."""
        root = self._steps.root
        if not checkpoint.is_as_mounted(root):
            return
        changes = await changes_since(self._sources.replicas(), directory, root.bref.mirror_tid, reads_data=False)

        async def require() -> None:
            root.volume.must_have_room(changes.sizes.total())

        await self._steps.at_target(require)

    async def _give_up_gap(self, gap: Gap) -> None:
        self._sources.require_all()
        if not await self._old.has_lost(gap):
            await self._old.keep()

    async def _copy_below(self, path: Path, inode: Copies, wanted: Elements) -> bool:
        """Make the target's elements below an inode equal to the sources'. Return False if the inode is lost."""
        present = await self._elements_at(path)
        if isinstance(present, Unknown):
            await self._steps.at_target(partial(tree_diff.remove, self._steps.root, path[:-1], path[-1]))
            if not await self._copy_one(path[:-1], None, inode, None):
                return False
            present = {}
        block = await self._sources.replicas(path).content(inode) if wanted else UNKNOWN
        file = place_of_data(self._steps.chains.content, leading(inode), block)
        await self._copy_elements(path, file, wanted, present)
        return True

    async def _copy_elements(
        self, path: Path, file: FileId | None, wanted: dict[int, Copies], present: dict[int, Found]
    ) -> None:
        if not self._has_space and self._steps.chains.content is Content.ANY_TREE:
            await self._steps.at_target(partial(self._do_without_tables, path, wanted, present))
        for key in present.keys() - wanted.keys():
            await self._steps.at_target(partial(tree_diff.remove, self._steps.root, path, key))
            self._progress.removed += 1
        if not path and self._steps.chains.content is Content.FILES:
            wanted = _sample_first(wanted)
        for key, copies in wanted.items():
            await self._update(path, file, copies, present.get(key))

    async def _do_without_tables(self, path: Path, wanted: dict[int, Copies], present: dict[int, Found]) -> None:
        """Remove the tables that the new version does not need. Runs at the target.

        A full disk has space for one deletion, but its node may have missed any number of them.
        """
        root = self._steps.root
        keys = present.keys() - (wanted.keys() if len(wanted) > SET_COUNT else ())  # the inode itself can hold a few
        for entry in await tree_diff.remove_tables(root, path, keys):
            if entry.key in wanted:
                await tree_diff.link(root, path, entry)

    async def _elements_at(self, path: Path) -> dict[int, Found] | Unknown:
        """Return the target's elements directly below an inode by key."""
        found: dict[int, Found] = {}
        first = 0
        while True:
            batch = await self._steps.at_target(partial(tree_diff.elements_at, self._steps.root, path, first))
            if isinstance(batch, Unknown):
                return batch
            found |= batch
            if len(batch) < tree_diff.MAX_AT_ONCE:
                return found
            first = max(batch) + 1  # an element that spans this key is found twice, which is harmless

    async def _update(self, path: Path, file: FileId | None, copies: Copies, found: Found | None) -> None:
        """Bring one element and everything below it up to date."""
        root = self._steps.root
        entry = leading(copies)
        own_path = (*path, entry.key)
        has_a_place = entry.type != BrefType.DATA or file is not None or path in self._unchanged
        is_current = has_a_place and found is not None and found.is_as(entry)
        if is_current and not self._is_doubtful(own_path):
            self._progress.skipped += 1
            return
        if is_current:
            self._unchanged.add(own_path)  # otherwise a repair would need the space for a second copy of its data
        content = partial(self._sources.replicas(own_path).content, copies, file)
        if not is_current and (own := await self._old.claim(file, entry, content)):
            await self._steps.at_target(partial(tree_diff.link, root, path, own))
            return
        below = await self._sources.replicas(own_path).children(copies) if entry.type == BrefType.INODE else {}
        if isinstance(below, Unknown):
            self._sources.require_no_outage()
        elif (is_current and await self._is_intact(path, copies)) or await self._copy_one(path, file, copies, found):
            if entry.type != BrefType.INODE or await self._copy_below(own_path, copies, below):
                await self._steps.at_target(partial(tree_diff.stamp, root, own_path, entry.mirror_tid))
                return
            is_current = False
        if not is_current:  # the target's own block may be readable later, and a placeholder never is
            await self._mark_lost(path, copies)

    async def _is_intact(self, path: Path, copies: Copies) -> bool:
        """Return whether the target can read its copy of an element, and most nodes have the same data."""
        steps = self._steps
        entry = leading(copies)
        if not await steps.at_target(partial(tree_diff.is_readable, steps.root, path, entry.key)):
            return False
        if entry.type != BrefType.DATA or steps.target not in copies:
            return True
        read = self._sources.replicas((*path, entry.key)).read
        blocks = {node: await read(node, copy) for node, copy in copies.items()}
        return isinstance(without_outvoted(blocks)[steps.target], bytes)

    def _is_doubtful(self, path: Path) -> bool:
        """Return whether the target had a read error at, above or below a path."""
        point = self._steps.failures.unreadable.get(self._steps.target)
        return point is not None and overlap(point, path)

    async def _copy_one(self, path: Path, file: FileId | None, copies: Copies, found: Found | None) -> bool:
        """Copy one element without those below it. Return False if no source has a good copy."""
        entry = leading(copies)
        content = await self._sources.replicas((*path, entry.key)).content(copies, file)
        if isinstance(content, Unknown):
            self._sources.require_no_outage()
            return False
        if self._has_space and self._schedule.is_due:
            # Only before a certain copy: it makes the flush write the ancestors again, then with their final tids.
            await self._save_checkpoint(path)
        await self._steps.at_target(partial(tree_diff.replace, self._steps.root, path, entry, content, found))
        self._progress.copied += 1
        self._schedule.unsaved += 1
        return True

    async def _save_checkpoint(self, path: Path) -> None:
        steps = self._steps
        root = steps.root
        tid = steps.control.now.node(steps.target).copied_tid

        async def save() -> None:
            steps.require_active_pass()
            await checkpoint.save(root, path, tid)

        await steps.at(steps.target, save)
        self._schedule.unsaved = 0
        self._schedule.is_requested = False

    async def _mark_lost(self, path: Path, copies: Copies) -> None:
        """Leave a placeholder for an element beyond repair, so that it does not block the rest."""
        self._sources.require_all()
        await self._old.keep()
        entry, content = await tree_diff.placeholder(self._sources.replicas(path), copies)
        await self._steps.at_target(partial(tree_diff.put_placeholder, self._steps.root, path, entry, content))
