"""The version that a pass replaces on its target. Its blocks are used again, and its files are kept if they must be."""

from collections.abc import Awaitable, Callable, Hashable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.unknown import Unknown, known
from hammer2_cluster.original.objects import Blockref
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.failure.restores import IN_DOUBT, refusal, refusal_as_too_old
from hammer2_cluster.replication.outbox import restores
from hammer2_cluster.replication.outbox.batches import Batch, read_batches
from hammer2_cluster.replication.outbox.marks import Mark, read_marks
from hammer2_cluster.replication.outbox.writing import root_of
from hammer2_cluster.replication.resynchronization.node_steps import Interrupted, NodeSteps
from hammer2_cluster.replication.resynchronization.rebuilding import given_up_table
from hammer2_cluster.replication.resynchronization.sources import Sources
from hammer2_cluster.storage.device.device import DisconnectedError, ReadError
from hammer2_cluster.storage.files import kept
from hammer2_cluster.storage.files.blocks import Block, Gap, Unreadable, below, block_of, identity, super_root_entry
from hammer2_cluster.storage.files.catalog import GIVEN_UP, Snapshot, read_catalog
from hammer2_cluster.storage.files.directory import shown
from hammer2_cluster.storage.files.filesystem import MAX_SNAPSHOTS
from hammer2_cluster.storage.files.replicas import (
    Copies,
    Elements,
    Incomplete,
    Replicas,
    at_key,
    gaps_in,
    leading,
    readable_part,
)
from hammer2_cluster.storage.tree.ancestry import History
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.inode_data import NAME_MAX, FileId
from hammer2_cluster.storage.tree.lineage import read_receipt
from hammer2_cluster.storage.tree.volume_header import ANY_TID
from hammer2_spec.vocabulary import DIRHASH_VISIBLE, INODE_BYTES, KEY_MAX, BrefFlag, BrefType


class _OwnedBlock(NamedTuple):
    """A data block, and the file that has it."""

    file: FileId | None
    entry: Entry


class _Merges(NamedTuple):
    """The records of a soft member's merges. The batches are read only if the marks may differ."""

    batches: Sequence[Batch] | Unknown = ()
    own: Mark | Unknown | None = None
    quorum: Mark | Unknown | None = None


def _covers(gap: Gap, other: Gap) -> bool:
    return gap.first <= other.first and other.last <= gap.last


class OldVersion:
    """The flushed version of the target, for one pass.

    That version stays on the disk until the flush that ends the pass, which counts the new references before it
    releases the old ones.
    """

    def __init__(self, steps: NodeSteps, files: Elements | Incomplete) -> None:
        """Prepare to compare it with the sources' ``files``."""
        self._steps: Final = steps
        self._files: Final = files
        self._replicas: Final = Replicas(self._read).rereading()
        self._unclaimed: dict[Hashable, list[_OwnedBlock]] | None = None
        """The data blocks of the changed files, by identity."""
        self._is_settled = False
        """Whether this pass has kept the version, or has found nothing in it to keep."""

    async def claim(self, file: FileId | None, wanted: Entry, content: Callable[[], Awaitable[Block]]) -> Entry | None:
        """Return the target's intact copy of a data block, so that it is neither copied nor stored twice.

        A block of the same file is the wanted one. Any other must have the same bytes as ``content`` gives, which
        finds the files without an id, and those that a release up to 0.5.0 has renamed. Raises Interrupted.
        """
        if wanted.type != BrefType.DATA or wanted.mirror_tid > self._steps.root.bref.mirror_tid:
            return None
        if self._unclaimed is None:
            self._unclaimed = await self._blocks_of_changed_files()
        candidates = self._unclaimed.get(identity(wanted), [])
        own = [candidate for candidate in candidates if file is not None and candidate.file == file]
        for candidate in own or candidates:
            block = await self._read(self._steps.target, candidate.entry)
            if isinstance(block, bytes) and (own or block == await content()):
                candidates.remove(candidate)  # the freemap counts one reference from each tree
                return wanted._replace(data_off=candidate.entry.data_off)
        return None

    async def _blocks_of_changed_files(self) -> dict[Hashable, list[_OwnedBlock]]:
        blocks: dict[Hashable, list[_OwnedBlock]] = {}

        async def collect(copies: Copies, file: FileId | None) -> None:
            entry = leading(copies)
            if entry.type == BrefType.DATA:
                blocks.setdefault(identity(entry), []).append(_OwnedBlock(file, entry))
                return
            file = await self._replicas.id_of(copies)
            for child in readable_part(await self._replicas.children(copies)).values():
                await collect(child, file)

        for element in readable_part(await self._changed_files()).values():
            await collect(element, None)
        return blocks

    async def _changed_files(self) -> Elements | Incomplete:
        """Return the files that the new version replaces or lacks."""
        root = await self._root()
        if root is None:
            return {}
        if isinstance(root, Unknown):
            return Incomplete({}, [Gap(0, KEY_MAX, self._steps.target, ANY_TID)])
        own = await self._replicas.children(root)
        changed = kept.changed_files(readable_part(own), readable_part(self._files))
        gaps = [gap for gap in gaps_in(own) if not any(_covers(lost, gap) for lost in gaps_in(self._files))]
        return Incomplete(changed, gaps) if gaps and given_up_table(self._steps.root) is None else changed

    async def _may_have_changed_file(self) -> bool:
        changed = await self._changed_files()
        return isinstance(changed, Incomplete) or kept.may_have_file(changed.values())

    async def _roots(self) -> Elements | Incomplete:
        return await self._replicas.roots({self._steps.target: super_root_entry(self._steps.root.volume)})

    async def _all_roots(self) -> Elements:
        return known(await self._roots(), f"node {self._steps.target}: its super-root")

    async def _root(self) -> Copies | Unknown | None:
        return at_key(await self._roots(), self._steps.root.bref.key)

    async def has_lost(self, gap: Gap) -> bool:
        """Return whether this version cannot read its copy of a table that the sources have lost."""
        if not isinstance(root := await self._root(), dict):
            return False
        own_gaps = (await below(self._read, self._steps.target, leading(root), gap.first, gap.last)).gaps
        return any(_covers(own, gap) and own.tid >= gap.tid for own in own_gaps)

    async def keep(self) -> None:
        """Keep this version as a snapshot, if the pass may destroy a file. Raises UnavailableError.

        Call it before a part of the new version is given up. Any changed file may be an earlier state of that part,
        and the last that can be read. The snapshot becomes durable with the next checkpoint or with the new version.
        """
        if not self._is_settled and await self._may_have_changed_file():
            await self._add_snapshots()
        self._is_settled = True

    async def keep_given_up_files(self) -> None:
        """Keep this version if it may have files that were removed because no node could read them."""
        if kept.may_have_given_up_entries(self._files, self._steps.root.bref.mirror_tid):
            changed = await self._changed_files()
            removed = (file for key, file in readable_part(changed).items() if key not in readable_part(self._files))
            if isinstance(changed, Incomplete) or kept.may_have_file(removed):
                await self.keep()

    async def may_have_to_be_kept(self, sources: Sources, live: Copies) -> bool:
        """Return whether a pass might keep this version, or refuse to replace it. Raises Interrupted."""
        steps = self._steps
        if steps.chains.content is Content.FILES:
            record = await sources.replicas().children(live, GIVEN_UP, GIVEN_UP)
            if kept.may_have_given_up_entries(record, steps.root.bref.mirror_tid):
                return True
        if steps.target not in steps.failures.soft_types:
            return False
        new, held = await self._histories(sources, live)
        return new.cannot_tell(steps.target, held.at_worst()) or await self.may_be_stray(sources, live)

    async def may_be_stray(self, sources: Sources, live: Copies) -> bool:
        """Return whether a soft member may have writes that the sources have forgotten. Raises Interrupted."""
        new, held = await self._histories(sources, live)
        if new.lacks_by_ancestry(self._steps.target, held.at_worst()):
            return True
        return self._is_stray(await self._merges(sources, live), new, held) is not False

    def _is_stray(self, merges: _Merges, new: History, held: History) -> bool | Unknown:
        """Ask the marks, and if they cannot tell, the ancestry. Only a store has backups."""
        result = restores.is_stray(*merges)
        if isinstance(result, Unknown):
            steps = self._steps
            if steps.chains.content is Content.ANY_TREE or new.is_known_to_contain(steps.target, held):
                return False
        return result

    async def _histories(self, sources: Sources, live: Copies) -> tuple[History, History]:
        """Return the history of the new version, and that of this one."""
        root = self._steps.root
        receipt = await self._steps.at_target(partial(read_receipt, root.volume))
        new = History(leading(live).mirror_tid, False, sources.lineage, None, sources.ancestry)
        return new, History.of(root.volume.header, root.bref.mirror_tid, receipt)

    async def _merges(self, sources: Sources, live: Copies) -> _Merges:
        steps = self._steps
        root = await self._root()
        if root is None:
            return _Merges()
        if isinstance(root, Unknown):
            return _Merges(root, root, root)
        own, mark = await read_marks((self._replicas, root), (sources.replicas(), live), steps.target)
        if (
            own is None
            or mark is None
            or (isinstance(own, Mark) and isinstance(mark, Mark) and own.batch_id == mark.batch_id)
        ):
            return _Merges()
        return _Merges(await read_batches(self._replicas, steps.root.volume), own, mark)

    async def keep_if_restored(self, sources: Sources, live: Copies) -> None:
        """Keep a soft master's files and snapshots if the sources' mark does not fit its own.

        Raises Interrupted, or DivergedError if the pass would erase a part of another history.
        """
        steps = self._steps
        batches, own, mark = merges = await self._merges(sources, live)
        new, held = await self._histories(sources, live)
        has_diverged = new.lacks_by_ancestry(steps.target, held)
        is_stray = self._is_stray(merges, new, held)
        if isinstance(is_stray, Unknown):
            raise Interrupted("its last merge cannot be compared with the masters', because a block cannot be read")
        if is_stray:
            forgotten = await self._forgotten_snapshots(sources, live)
            if has_diverged or forgotten or await self._may_have_changed_file():
                labels = ", ".join(map(shown, await self._add_snapshots(forgotten)))
                restores.RESTORE_LOG.warning(
                    "node %d: %s; these snapshots keep its files, on that node alone: %s",
                    steps.target,
                    restores.RESTORED,
                    labels,
                )
        elif new.cannot_tell(steps.target, held):
            raise refusal_as_too_old(steps.target)
        elif has_diverged:
            raise refusal(steps.target, f"are not in the history of node {sources.primary}")
        elif steps.chains.content is Content.FILES and new.lacks_by_ancestry(steps.target, held.at_worst()):
            raise Interrupted(IN_DOUBT)
        if isinstance(batches, Sequence) and isinstance(own, Mark) and isinstance(mark, Mark):
            await self._keep_parent(batches, own, mark)

    async def _keep_parent(self, batches: Sequence[Batch], own: Mark, quorum: Mark) -> None:
        """A batch of 0.6.0 has no parent. The own mark stands in for that, and this pass replaces it."""
        steps = self._steps
        for batch in batches[:1] if restores.is_restored(batches, own, quorum) is True else ():
            if (
                batch.parent is None
                and not batch.is_lost
                and isinstance(await self._replicas.content(batch.root), bytes)
            ):
                inode = root_of(batch._replace(parent=own.batch_id))
                await steps.at(steps.target, partial(tree_diff.edit_root, steps.root.volume, batch.key, inode))

    async def _forgotten_snapshots(self, sources: Sources, live: Copies) -> list[Snapshot]:
        """Return the target's snapshots that the new version lacks. Raises DivergedError if one cannot be kept."""
        target = self._steps.target
        roots = await self._all_roots()
        own = await read_catalog(self._replicas, roots[self._steps.root.bref.key], roots)
        held = {key: snapshot for key, snapshot in own.snapshots.items() if key in roots}
        if not held:
            return []
        new = await read_catalog(sources.replicas(), live, await sources.pin_all())
        if new.unknown:
            raise Interrupted("the list of the masters' snapshots cannot be read")
        forgotten = []
        for key, snapshot in held.items():
            was_kept = key in own.uncataloged and snapshot.label.startswith(kept.PREFIX)  # only a deletion ends it
            if target in new.obsolete.get(key, {}) and not was_kept:
                if not snapshot.copies:
                    raise refusal(
                        target, f"it cannot keep, because it cannot read the snapshot {shown(snapshot.label)}"
                    )
                forgotten.append(snapshot)
        return forgotten

    def _free_label(self, tids: Mapping[int, int], root: Entry, suffix: bytes) -> bytes:
        """Return a label that no other snapshot has, and that was never deleted. ``tids``: of the roots, by key."""
        wanted = b"%s%d%s" % (kept.PREFIX, self._steps.root.bref.mirror_tid, suffix)
        ending = b""
        while True:
            label = wanted[: NAME_MAX - len(ending)] + ending
            key = dirhash(label)
            if (
                key & ~DIRHASH_VISIBLE not in readable_part(self._files)
                and tids.get(key, root.mirror_tid) == root.mirror_tid
            ):
                return label
            ending += b"+"

    async def _add_snapshots(self, forgotten: Sequence[Snapshot] = ()) -> list[bytes]:
        """Keep the live tree and these snapshots under new labels, and return those."""
        roots = await self._all_roots()
        tids = {key: leading(root).mirror_tid for key, root in roots.items()}
        by_suffix = {b"": roots[self._steps.root.bref.key]} | {b"-" + label: root for label, root in forgotten}
        by_label = {}
        for suffix, root in by_suffix.items():
            label = self._free_label(tids, leading(root), suffix)
            tids[dirhash(label)] = leading(root).mirror_tid
            by_label[label] = root
        if len(tids) - 1 > MAX_SNAPSHOTS:
            if forgotten:
                raise refusal(self._steps.target, "it cannot keep, because it would have too many snapshots")
            raise Interrupted("it must keep its files in a snapshot, because some are lost; delete another snapshot")
        for label, root in by_label.items():
            await self._add_root(label, root)
        return [*by_label]

    async def _add_root(self, label: bytes, root: Copies) -> None:
        steps = self._steps
        tid = leading(root).mirror_tid
        content = kept.as_snapshot(await self._replicas.inode(root), label)
        bref = Blockref(BrefType.INODE, key=dirhash(label))

        async def add() -> None:
            steps.require_active_pass()
            volume = steps.root.volume
            async with tree_diff.inode_at(deref(volume.super_root), ()) as item:
                if (chain := await tree_diff.below(item, bref.key)) is None:
                    chain = await tree_diff.new_element(item, None, bref, INODE_BYTES)
                    deref(chain.data)[:] = content
                    chain.bref.mirror_tid = tid
                    chain.bref.flags |= BrefFlag.PFSROOT
                volume.unlock(chain)

        await steps.at(steps.target, add)

    async def _read(self, _node: int, entry: Entry) -> Block:
        return await self._steps.at_target(partial(self._read_at_target, entry))

    async def _read_at_target(self, entry: Entry) -> Block:
        """Damage needs no note and no repair, because the pass replaces the old version."""
        try:
            data, error = await self._steps.root.volume.read(entry)
        except DisconnectedError:
            raise
        except ReadError:
            return Unreadable()
        return block_of(data, error)
