"""The calls of a soft member. Each front end supplies the access to the member's disk and to the quorum."""

from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import replace
from enum import Enum, auto
from typing import Final, TypeVar

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.errors import DamagedError, FilesystemError, NoSpaceError, QuorumLostError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.store.device.device import Device, DeviceError, FullError
from hammer2_cluster.store.files.directory import check_name, with_name
from hammer2_cluster.store.files.file_data import is_fragmented
from hammer2_cluster.store.files.filesystem import Filesystem
from hammer2_cluster.store.files.pfs import LABEL
from hammer2_cluster.store.replication.disks.compaction import compact
from hammer2_cluster.store.replication.outbox import writing
from hammer2_cluster.store.replication.outbox.batches import BlankError, MemberError, SoftView
from hammer2_cluster.store.replication.outbox.direct import DirectMount
from hammer2_cluster.store.replication.outbox.marks import Conflict, Mark, write_mark
from hammer2_cluster.store.replication.outbox.merging import Merged, merge_into
from hammer2_cluster.store.replication.outbox.writing import NewFile
from hammer2_cluster.store.replication.session.sessions import Unwritten
from hammer2_cluster.store.tree import flush
from hammer2_cluster.store.tree.chains import dirhash
from hammer2_cluster.store.tree.images import unique_id
from hammer2_cluster.store.tree.making import find_super_root, open_volume
from hammer2_cluster.store.tree.volume import Volume
from hammer2_cluster.store.tree.volume_header import BadVolumeError, confirmed_tid, generations
from hammer2_spec.store.merging import covered, droppable
from hammer2_spec.vocabulary import ClusterFlag, PfsType

Result = TypeVar("Result")
Mount = Callable[[], Awaitable[Volume]]
"""Opens a member's volume for writing."""
Merge = Callable[[Volume, Filesystem], Awaitable[None]]
"""Reads the member's volume, and changes the quorum's files."""


class Purpose(Enum):
    """The reasons for a merge."""

    REQUESTED = auto()
    """The caller is given the conflicts."""
    AUTOMATIC = auto()
    """The caller is given the new conflicts, and they are kept for the next requested merge too."""
    LAST = auto()
    """The disk is about to be replaced, so it need not take writes any more."""


async def flushed_volume(device: Device, node: int) -> Volume:
    """Return a volume that is only for reading, at the generation that its next mount adopts. Raises BadVolumeError."""
    found = await generations(device)
    volume = Volume(device, found.current(confirmed_tid([found])), node)
    await find_super_root(volume)
    return volume


def mount_directly(volume: Volume, view: SoftView, access: ClusterFlag) -> DirectMount:
    """Mount a member's live tree with its own type. Raises StoreError unless ``resolve`` grants this access."""
    if (root := view.inode_of(view.live)) is None:
        raise DamagedError(f"node {view.node}: its root directory is damaged; replace the node")
    files = at_once(DirectMount.of(volume, dirhash(LABEL), root))
    at_once(files.require(access))
    return files


async def record_types(device: Device, node: int, types: Sequence[int]) -> None:
    """Give a node of a new store its type, and the marks of all soft members. Raises DeviceError, FilesystemError."""
    volume = await open_volume(device, node)
    view = SoftView(volume)
    root = deref(view.inode_of(view.live))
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
    def _look(self, work: Callable[[Volume], Result]) -> Result:
        """Call a function with ``flushed_volume``, while nothing writes to the disk."""

    @abstractmethod
    def _alone(self) -> AbstractContextManager[Mount]:
        """Keep the replication away from the disk, which it then mounts anew."""

    @abstractmethod
    def _require_quorum(self) -> None:
        """Raise UnavailableError unless a commit can be expected to succeed."""

    @abstractmethod
    def _commit(self, merge: Merge) -> None:
        """Commit an ordinary write. The blocks of the member's batches must stay in place during each attempt."""

    @abstractmethod
    def _follow(self) -> None:
        """Let the node catch up if it can."""

    def _new_id(self) -> bytes:
        """Return 16 bytes that no batch of this member has had."""
        return unique_id()

    # ---- without a quorum

    def read(self, look: Callable[[SoftView], Result]) -> Result:
        """Call a function with the member's files, which may be stale."""

        def work(volume: Volume) -> Result:
            view = SoftView(volume)
            mount_directly(volume, view, ClusterFlag.RDSOFT)
            return look(view)

        with self._disk_errors():
            return self._look(work)

    def write(self, name: bytes, file: NewFile | None) -> int:
        """Store a file on this node alone, or with None remove it. Return the tid of the write.

        Raises NotFoundError, NoSpaceError, or Unwritten if the outcome is unknown.
        """
        with self._disk_errors(), self._alone() as mount:
            volume, view = self._open(mount)
            mount_directly(volume, view, ClusterFlag.WRSOFT)
            if file is None:
                view.find(name)
            else:
                check_name(name)
                if is_fragmented(volume):
                    at_once(compact(mount, check_deadline))
                    volume, view = self._open(mount)
            return writing.write(volume, view, name, file, self._new_id())

    def _open(self, mount: Mount) -> tuple[Volume, SoftView]:
        async def open_with_own_roots() -> Volume:
            volume = await mount()
            if not await writing.keep_released_writes(volume):
                return volume
            await flush.sync_beside(volume)
            return await mount()

        volume = at_once(open_with_own_roots())
        return volume, SoftView(volume)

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
        """Commit the pending writes, and return the conflicts that no requested merge has returned yet.

        It can be repeated after any error. Raises the errors of a commit, or DamagedError for a damaged soft write.
        """
        with self._disk_errors():
            pfs_type = self._look(lambda volume: _type_to_merge(volume, purpose))
        if pfs_type is None:
            return []
        self._require_quorum()  # first, or each attempt without one would end a batch
        last_id = self._seal(purpose)
        attempts: list[Merged] = []

        async def change(volume: Volume, filesystem: Filesystem) -> None:
            attempts.append(await merge_into(filesystem, SoftView(volume), last_id, pfs_type))

        self._commit(change)
        mark, new_conflicts = attempts[-1]  # the earlier ones had no effect
        if purpose is not Purpose.LAST:
            with suppress(FilesystemError):  # the node may be able to follow without that space
                self._make_space_to_follow(mark)
            with suppress(FilesystemError):  # the merge is committed, and the next one drops what is left
                self._follow()
                self._drop_merged(mark, purpose)
        if last_id is None:
            return []
        return [*(new_conflicts if purpose is Purpose.AUTOMATIC else mark.conflicts)]

    def _seal(self, purpose: Purpose) -> bytes | None:
        """End the open batch, and return the id of the last batch, if any."""
        try:
            with self._disk_errors(), self._alone() as mount:
                volume, view = self._open(mount)
                if view.batches and not view.batches[-1].is_sealed:
                    at_once(writing.seal(volume, view.batches[-1]))
                ids = view.ids
        except (MemberError, NoSpaceError, Unwritten) as error:
            if purpose is not Purpose.LAST:
                raise MemberError(str(error)) from None
            with self._disk_errors():
                ids = self._look(lambda volume: SoftView(volume).ids)
        return ids[-1] if ids else None

    def _make_space_to_follow(self, committed: Mark) -> None:
        """Free the writes that a failed merge has sealed, and that were replaced or removed afterwards."""
        with self._disk_errors():
            merged = covered(self._look(lambda volume: SoftView(volume).ids), committed.batch_id)
            if merged > 1:
                with self._alone() as mount:
                    volume, view = self._open(mount)
                    at_once(writing.drop_replaced_writes(volume, view, view.batches[:merged]))

    def _drop_merged(self, committed: Mark, purpose: Purpose) -> None:
        """Drop the batches that the node has followed."""
        with self._disk_errors(), self._alone() as mount:
            volume, view = self._open(mount)
            batches = view.batches[: droppable(view.ids, committed.batch_id, view.mark and view.mark.batch_id)]
            if not batches:
                return
            is_untold = purpose is Purpose.AUTOMATIC and bool(committed.conflicts)
            is_last = len(batches) == covered(view.ids, committed.batch_id)
            at_once(writing.drop(volume, batches, leaves_id=is_untold and is_last))


def _type_to_merge(volume: Volume, purpose: Purpose) -> int | None:
    """Return the member's type, or None if a merge has nothing to do. The stores of older releases have no marks."""
    try:
        view = SoftView(volume)
    except BlankError:
        return None
    if view.has_writes or (view.batches and purpose is not Purpose.AUTOMATIC):
        return PfsType.SOFT_MASTER
    root = view.inode_of(view.live)
    return None if root is None or view.mark is not None else root.pfs_type
