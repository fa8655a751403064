"""Make the live tree in the memory of a resync's target equal to that of its sources."""

from dataclasses import dataclass
from functools import partial
from typing import Final

from hammer2_cluster.store.files.catalog import RECORDS
from hammer2_cluster.store.files.replicas import Copies, leading
from hammer2_cluster.store.replication.disks import tree_diff
from hammer2_cluster.store.replication.disks.tree_diff import Found, Path
from hammer2_cluster.store.replication.failure.failures import overlap
from hammer2_cluster.store.replication.resynchronization import checkpoint
from hammer2_cluster.store.replication.resynchronization.moved_blocks import MovedBlocks
from hammer2_cluster.store.replication.resynchronization.node_steps import Interrupted, NodeSteps
from hammer2_cluster.store.replication.resynchronization.sources import Sources
from hammer2_spec.vocabulary import BrefType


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


class TreeCopy:
    """The copy of the live tree in one pass.

    An element gets its source's mirror_tid only after everything below it was copied. So a subtree with that tid can be
    skipped, which makes the copy incremental and lets an interrupted one resume. The exception is a subtree in which
    the target had a read error: there every block is checked.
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
        self._moved = MovedBlocks(steps, {})

    async def copy_below(self, path: Path, inode: Copies) -> None:
        """Make the target's elements below an inode equal to the sources'. Raises Interrupted."""
        root = self._steps.root
        wanted, gaps = await self._sources.replicas(path).children(inode)
        if gaps:
            if not path:
                self._sources.require_no_outage()
                raise Interrupted("a directory block is damaged on every node present; remove the entry that ls names")
            await self._mark_lost(path[:-1], inode)
            return
        if not path and any(RECORDS[0] <= key <= RECORDS[1] for key in wanted):
            self._sources.has_snapshots = True
        if not path:
            self._moved = MovedBlocks(self._steps, wanted)
        present = await self._elements_at(path)
        if present is None:
            await self._start_over(path, inode)
            present = {}
        for key in present.keys() - wanted.keys():
            await self._steps.at_target(partial(tree_diff.remove, root, path, key))
            self._progress.removed += 1
        for copies in wanted.values():
            await self._update(path, copies, present.get(leading(copies).key))

    async def _elements_at(self, path: Path) -> dict[int, Found] | None:
        """Return the target's elements directly below an inode by key, or None if some are unreadable."""
        found: dict[int, Found] = {}
        first = 0
        while True:
            batch = await self._steps.at_target(partial(tree_diff.elements_at, self._steps.root, path, first))
            if batch is None:
                return None
            found |= batch
            if len(batch) < tree_diff.MAX_AT_ONCE:
                return found
            first = max(batch) + 1  # an element that spans this key is found twice, which is harmless

    async def _start_over(self, path: Path, inode: Copies) -> None:
        """Empty an inode whose table the target cannot read. The root stays the node's own."""
        if path:
            await self._steps.at_target(partial(tree_diff.remove, self._steps.root, path[:-1], path[-1]))
            await self._copy_one(path[:-1], inode, None)
        else:
            await self._steps.at_target(partial(tree_diff.empty, self._steps.root))

    async def _update(self, path: Path, copies: Copies, found: Found | None) -> None:
        """Bring one element and everything below it up to date."""
        root = self._steps.root
        entry = leading(copies)
        is_current = found is not None and found.is_as(entry)
        if is_current and not self._is_doubtful((*path, entry.key)):
            self._progress.skipped += 1
            return
        if not is_current and (moved := await self._moved.find(entry)):
            await self._steps.at_target(partial(tree_diff.link, root, path, moved))
            return
        is_intact = is_current and await self._steps.at_target(partial(tree_diff.is_readable, root, path, entry.key))
        if not is_intact and not await self._copy_one(path, copies, found):
            if not is_current:  # a damaged copy is worth more than a placeholder
                await self._mark_lost(path, copies)
            return
        if entry.type == BrefType.INODE:
            await self.copy_below((*path, entry.key), copies)
        await self._steps.at_target(partial(tree_diff.stamp, root, (*path, entry.key), entry.mirror_tid))

    def _is_doubtful(self, path: Path) -> bool:
        """Return whether the target had a read error at, above or below a path."""
        point = self._steps.failures.unreadable.get(self._steps.target)
        return point is not None and overlap(point, path)

    async def _copy_one(self, path: Path, copies: Copies, found: Found | None) -> bool:
        """Copy one element without those below it. Return False if no source has a good copy."""
        entry = leading(copies)
        content = await self._sources.replicas((*path, entry.key)).content(copies)
        if content is None:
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
        self._sources.require_no_outage()
        entry, content = await tree_diff.placeholder(self._sources.replicas(path), copies)
        await self._steps.at_target(partial(tree_diff.put_placeholder, self._steps.root, path, entry, content))
