"""The calls of a soft member. Each front end supplies the access to the member's disk and to the quorum."""

import logging
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from dataclasses import replace
from enum import Enum, auto
from typing import Final

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.errors import DamagedError, FilesystemError, NoSpaceError, QuorumLostError
from hammer2_cluster.core.unknown import Unknown, known
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.disks.compaction import compact
from hammer2_cluster.replication.outbox import writing
from hammer2_cluster.replication.outbox.batches import LOST_ID, BlankError, MemberError, SoftView
from hammer2_cluster.replication.outbox.direct import DirectMount
from hammer2_cluster.replication.outbox.marks import Conflict, Mark, write_mark
from hammer2_cluster.replication.outbox.memory import Seen
from hammer2_cluster.replication.outbox.merging import Merged, merge_into
from hammer2_cluster.replication.outbox.restores import RESTORE_LOG, RESTORED, is_stray
from hammer2_cluster.replication.outbox.writing import NewFile
from hammer2_cluster.replication.session.sessions import Unwritten
from hammer2_cluster.storage.device.device import Device, DeviceError, FullError
from hammer2_cluster.storage.files.directory import check_name, with_name
from hammer2_cluster.storage.files.file_data import is_fragmented
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.images import unique_id
from hammer2_cluster.storage.tree.making import find_super_root, open_volume
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, confirmed_tid, generations
from hammer2_models.replication.merging import covered, droppable
from hammer2_spec.vocabulary import ClusterFlag, PfsType

Mount = Callable[[], Awaitable[Volume]]
"""Opens a member's volume for writing."""
Merge = Callable[[Volume, Filesystem], Awaitable[None]]
"""Reads the member's volume, and changes the quorum's files."""
CONFLICT_LOG: Final = logging.getLogger("hammer2_cluster.soft")
"""Each record has the attribute ``conflict``: the node, and the conflict."""


class Purpose(Enum):
    """The reasons for a merge."""

    REQUESTED = auto()
    """The caller is given the conflicts."""
    AUTOMATIC = auto()
    """The new conflicts are logged, and are kept for the next requested merge too."""
    LAST = auto()
    """The disk is about to be replaced, so it need not take writes any more."""


async def flushed_volume(device: Device, node: int) -> Volume:
    """Return a volume that is only for reading, at the generation that its next mount adopts. Raises BadVolumeError."""
    found = await generations(device)
    volume = Volume(device, found.current(confirmed_tid([found])), node)
    volume.doubt = found.doubt
    await find_super_root(volume)
    return volume


def mount_directly(volume: Volume, view: SoftView, access: ClusterFlag) -> DirectMount:
    """Mount a member's live tree with its own type. Raises StoreError unless ``resolve`` grants this access."""
    if isinstance(root := view.inode_of(view.live), Unknown):
        raise DamagedError(f"node {view.node}: its root directory is damaged; replace the node")
    files = at_once(DirectMount.of(volume, dirhash(LABEL), root))
    at_once(files.require(access))
    return files


async def record_types(device: Device, node: int, types: Sequence[int]) -> None:
    """Give a node of a new store its type, and the marks of all soft members. Raises DeviceError, FilesystemError."""
    volume = await open_volume(device, node)
    view = SoftView(volume)
    root = known(view.inode_of(view.live), "the root directory")
    files = await DirectMount.of(volume, dirhash(LABEL), replace(root, pfs_type=PfsType.SOFT_MASTER))
    await files.set_root(replace(root, pfs_type=types[node]))
    for member, pfs_type in enumerate(types):
        if pfs_type in (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE):
            await write_mark(files, member, Mark(pfs_type))
    await files.write_blocks(view.tid)
    await flush.sync_beside(volume)


class Member(ABC):
    """A soft master or soft slave. Only ``merge`` needs a quorum.

    Every call can raise MemberError if the disk is unusable, and StoreError if the node's type does not allow the call.
    """

    def __init__(self, node: int) -> None:
        self.node: Final = node

    # ---- what a front end supplies

    @abstractmethod
    def _look[Result](self, work: Callable[[Volume], Result]) -> Result:
        """Call a function with ``flushed_volume``, while nothing writes to the disk."""

    @abstractmethod
    def _alone(self) -> AbstractContextManager[Mount]:
        """Keep the replication away from the disk, which it then mounts anew."""

    @abstractmethod
    def _require_quorum(self) -> None:
        """Raise UnavailableError unless a commit can be expected to succeed, and MemberError if the disk is too old."""

    @abstractmethod
    def _commit(self, merge: Merge) -> None:
        """Commit an ordinary write. The blocks of the member's batches must stay in place during each attempt."""

    @abstractmethod
    def _follow(self) -> None:
        """Let the node catch up if it can."""

    def _committed_mark(self) -> Mark | Unknown | None:
        """Return the member's mark in the last committed version, if the front end can read it without a commit."""
        return None

    def _new_id(self) -> bytes:
        """Return 16 bytes that no batch of this member has had."""
        return unique_id()

    # ---- without a quorum

    def read[Result](self, look: Callable[[SoftView], Result]) -> Result:
        """Call a function with the member's files, which may be stale."""

        def work(volume: Volume) -> Result:
            view = SoftView(volume)
            mount_directly(volume, view, ClusterFlag.RDSOFT)
            if volume.doubt:
                raise DamagedError(f"node {self.node}: {view.remedy}")
            return look(view)

        with self._disk_errors():
            return self._look(work)

    def write(self, name: bytes, file: NewFile | None, seen: Seen) -> int:
        """Store a file on this node alone, or with None remove it. Update ``seen``, and return the tid of the write.

        Raises NotFoundError, NoSpaceError, or Unwritten if the outcome is unknown.
        """
        with self._mounting() as mount:
            volume, view = self._open(mount)
            mount_directly(volume, view, ClusterFlag.WRSOFT)
            if file is None:
                if writing.give_up(volume, view, name, self._new_id):
                    return view.tid
                with suppress(DamagedError):
                    view.find(name)
            else:
                check_name(name)
                if is_fragmented(volume):
                    at_once(compact(mount, check_deadline))
                    volume, view = self._open(mount)
            return writing.write(volume, view, name, file, self._new_id(), seen)

    @contextmanager
    def _mounting(self) -> Iterator[Mount]:
        """Have the disk alone. Each volume is discarded at the next mount, or at the end."""
        with self._disk_errors(), self._alone() as mount, ExitStack() as mounted:

            async def mount_anew() -> Volume:
                mounted.close()
                volume = await mount()
                mounted.callback(volume.discard)
                return volume

            yield mount_anew

    def _open(self, mount: Mount) -> tuple[Volume, SoftView]:
        async def open_with_own_roots() -> Volume:
            volume = await mount()
            if not await writing.detach_live_tree_writes(volume):
                return volume
            await flush.sync_beside(volume)
            return await mount()

        volume = at_once(open_with_own_roots())
        view = SoftView(volume)
        if view.doubt:
            raise DamagedError(f"node {self.node}: {view.remedy}")
        at_once(writing.rewrite_corrected_roots(volume, view))
        return volume, view

    @contextmanager
    def _disk_errors(self) -> Iterator[None]:
        """Keep the errors of this one disk from looking like a lost quorum."""
        name = f"node {self.node}"
        try:
            yield
        except FullError as error:
            raise NoSpaceError(with_name(name, error)) from None
        except (BadVolumeError, DeviceError, QuorumLostError) as error:
            raise MemberError(with_name(name, error)) from None

    # ---- merging

    def merge(self, purpose: Purpose = Purpose.REQUESTED) -> list[Conflict]:
        """Commit the pending writes, let the node follow, and return the conflicts that no requested merge has yet.

        It can be repeated after any error. Raises the errors of a commit, or at the end DamagedError if some writes
        cannot be read.
        """
        with self._disk_errors():
            pfs_type = self._look(lambda volume: _type_to_merge(volume, purpose))
        if pfs_type is None and purpose is Purpose.LAST:
            return []
        self._require_quorum()  # first, or each attempt without one would end a batch
        if pfs_type is None:
            if purpose is Purpose.REQUESTED:
                self._follow()
            return []
        merged = self._commit_batches(purpose, pfs_type)
        if merged.is_restored:
            RESTORE_LOG.warning("node %d: %s; its writes have replaced no file", self.node, RESTORED)
        for conflict in merged.conflicts if purpose is Purpose.LAST else merged.new_conflicts:
            if purpose is not Purpose.REQUESTED or merged.damage:
                CONFLICT_LOG.warning(
                    "node %d: conflict: %s", self.node, conflict, extra={"conflict": (self.node, conflict)}
                )
        if purpose is not Purpose.LAST:
            with suppress(FilesystemError):  # the merge is committed, and the next one drops what is left
                self._follow()
                is_told = purpose is Purpose.REQUESTED and not merged.damage
                self._drop_merged(merged.mark, is_untold=bool(merged.conflicts) and not is_told)
        if merged.damage:
            raise DamagedError(merged.damage)
        return [*merged.conflicts]

    def is_stray(self) -> bool:
        """Return whether the node's own tree may hold merged writes that the quorum has forgotten."""
        committed = self._committed_mark()
        with suppress(BlankError), self._disk_errors():
            return (
                self._look(lambda volume: is_stray((view := SoftView(volume)).batches, view.mark, committed))
                is not False
            )
        return False

    def _commit_batches(self, purpose: Purpose, pfs_type: int) -> Merged:
        committed = self._committed_mark()
        ids, was_open = self._seal(purpose)
        if isinstance(committed, Mark) and ids[-1:] == [committed.batch_id] and not committed.unread:
            return Merged(committed, committed.conflicts, committed.conflicts)
        if isinstance(committed, Mark) and purpose is Purpose.AUTOMATIC and committed.batch_id in ids[:-1]:
            with suppress(FilesystemError):  # already now, because soft writes may cut every merge short
                self._drop_merged(committed, is_untold=bool(committed.conflicts))
        last_id = next((batch_id for batch_id in reversed(ids) if batch_id != LOST_ID), None)
        attempts: list[Merged] = []

        async def change(volume: Volume, filesystem: Filesystem) -> None:
            attempts.append(await merge_into(filesystem, SoftView(volume), last_id, pfs_type))

        try:
            self._commit(change)
        except NoSpaceError:
            if was_open:  # no mark has its id, and full masters would otherwise cost a batch for each attempt
                with suppress(FilesystemError), self._mounting() as mount:
                    volume, view = self._open(mount)
                    if view.ids[-1:] == ids[-1:]:
                        at_once(writing.seal(volume, view.batches[-1], is_sealed=False))
            raise
        merged = attempts[-1]  # the earlier ones had no effect
        if ids[-1:] == [LOST_ID] and not merged.damage:  # it has become readable, but too late to be sealed
            return merged._replace(damage=f"node {self.node}: its newest writes could not be read; merge again")
        return merged

    def _seal(self, purpose: Purpose) -> tuple[list[bytes], bool]:
        """End the open batch. Return the ids of all batches, and whether one was open."""
        try:
            with self._mounting() as mount:
                volume, view = self._open(mount)
                batch = view.open_batch
                writing.free_writes_of_parentless_batches(volume, view)
                if batch is not None:
                    at_once(writing.seal(volume, batch))
                return view.ids, batch is not None
        except (MemberError, NoSpaceError, Unwritten) as error:
            if purpose is not Purpose.LAST:
                raise MemberError(str(error)) from None
            with self._disk_errors():
                return self._look(lambda volume: SoftView(volume).ids), False

    def _drop_merged(self, committed: Mark, *, is_untold: bool) -> None:
        """Drop the batches that the node has followed. The last id stays while its conflicts or older batches do."""
        with self._mounting() as mount:
            volume, view = self._open(mount)
            own = known(view.mark, f"the mark of node {self.node}")
            followed = view.batches[: droppable(view.ids, committed.batch_id, own and own.batch_id)]
            unread = {part.batch_key for part in (*committed.unread, *(own.unread if own else ()))}
            if batches := [batch for batch in followed if batch.key not in unread]:
                is_last = len(followed) == covered(view.ids, committed.batch_id)
                at_once(writing.drop(volume, batches, leaves_id=(is_untold and is_last) or batches != followed))


def _type_to_merge(volume: Volume, purpose: Purpose) -> int | None:
    """Return the member's type, or None if a merge has nothing to do. The stores of older releases have no marks."""
    try:
        view = SoftView(volume)
    except BlankError:
        return None
    if view.doubt and view.has_writes and purpose is not Purpose.LAST:
        raise DamagedError(f"node {view.node}: all its writes stay pending: {view.remedy}")
    mark = view.mark  # also beside batches, so that damage is noticed before the node follows
    if view.has_writes or (view.batches and purpose is not Purpose.AUTOMATIC):
        return PfsType.SOFT_MASTER
    return known(view.pfs_type, f"node {view.node}: its root directory") if mark is None else None
