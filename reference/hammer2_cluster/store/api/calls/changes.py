"""Plan and commit changes, in an operation's turn."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial

from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.errors import QuorumLostError
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.errors import (
    ClusterError,
    DamagedError,
    NoSpaceError,
    NotFoundError,
    UnknownOutcomeError,
)
from hammer2_cluster.storage.files import kept
from hammer2_cluster.storage.files.blocks import Unreadable
from hammer2_cluster.storage.files.directory import shown
from hammer2_cluster.storage.files.file_data import (
    BLOCK_BYTES,
    TABLE_RESERVE_BYTES,
    must_fit,
    room_for_tables,
    space_to_write,
)
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.files.replicas import Copies, leading
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.storage.tree.layout import MAX_VOLUME_BYTES
from hammer2_cluster.store.api.arguments import within_memory
from hammer2_cluster.store.api.client.connection import Change, Connection
from hammer2_cluster.store.api.client.fair_lock import FairLock, Outcome, Ticket
from hammer2_cluster.store.api.client.space import (
    compact_nodes,
    drop_deleted_snapshots,
    has_fragmented_node,
    with_all_space,
)
from hammer2_cluster.store.api.content import File
from hammer2_models.replication.protocol.state import majority


def commit_planned(connection: Connection, plan: Callable[[View], Change]) -> None:
    """Commit the change that ``plan`` derives from a version, deriving it again if it is to build on another.

    A commit may first recover a newer version than the one that was viewed. Keys and blocks that were read from the
    viewed version would then be stale.
    """
    with_all_space(connection, lambda: _plan_and_commit(connection, plan))


def _plan_and_commit(connection: Connection, plan: Callable[[View], Change]) -> None:
    view = connection.view()
    planned: Change | None
    try:
        planned = plan(view)
    except NoSpaceError:
        if not has_fragmented_node(connection):
            raise
        planned = None  # refused within the write, it makes the engine compact the nodes

    async def change(filesystem: Filesystem) -> None:
        tid = connection.base()
        if planned is not None and tid == view.tid:
            await planned(filesystem)
        else:
            await plan(View(connection.volumes(tid), tid, check_deadline))(filesystem)

    connection.write(change)


def commit_group(connection: Connection, lock: FairLock, leader: Ticket) -> Sequence[File]:
    """Commit the holder's files and those of waiting puts as one version, and return the files."""
    lock.gather(leader)
    try:
        files = _commit_files(connection, leader)
    except NoSpaceError, DamagedError:
        if not leader.followers:
            raise
        lock.disband(leader)
        connection.nodes.unmount()
        files = _commit_files(connection, leader)
    lock.settle(leader)
    return files


def _commit_files(connection: Connection, leader: Ticket) -> list[File]:
    """Commit a group's files. At every moment, the leader's outcome says what an interruption would leave."""
    files = [file for ticket in (leader, *leader.followers) for file in ticket.files]

    def plan(view: View) -> Change:
        damaged = _damaged_keys(view, files)
        _require_space(connection, sum(file.size - file.hole_bytes for file in files))

        async def change(filesystem: Filesystem) -> None:
            for key in damaged:  # a put would have to read the inode to find it
                await filesystem.replace_entry(key)
            for count, file in enumerate(files):
                try:
                    await filesystem.put(file.name, file.pieces(), file.size, file.hole_bytes)
                except NoSpaceError as error:
                    if count == 0:
                        raise
                    # That error gives the free space in the middle of the batch, which no caller ever sees.
                    raise NoSpaceError(f"no room for {len(files)} files; only the first {count} would fit") from error
            leader.outcome = Outcome.UNKNOWN

        return change

    try:
        commit_planned(connection, plan)
    except ClusterError as error:
        leader.outcome = Outcome.UNKNOWN if isinstance(error, UnknownOutcomeError) else Outcome.NO_EFFECT
        raise
    leader.outcome = Outcome.COMMITTED
    return files


def _damaged_keys(view: View, files: Sequence[File]) -> list[int]:
    """Return the keys of the files to be replaced whose inode is damaged on some node."""
    keys = []
    for file in files:
        with suppress(NotFoundError):
            if not view.is_intact(old := view.find(file.name)):
                keys.append(leading(old).key)
    return keys


def _require_space(connection: Connection, size: int) -> None:
    """Refuse files that are too large before any image is written."""
    setup = connection.engine.control.setup
    refusals = []
    for volume in filter(None, connection.engine.chains.volumes[: setup.masters]):
        try:
            must_fit(volume, size)
        except NoSpaceError as error:
            refusals.append(error)
    if setup.masters - len(refusals) < majority(setup):
        raise refusals[0]


async def _no_change(_: Filesystem) -> None:
    """Change nothing. The commit still runs, because an acknowledged call must settle earlier unknown outcomes."""


def commit_rename(old: bytes, new: bytes, connection: Connection) -> None:
    """Rename a file, and remove any file that has the new name. Raises NotFoundError, DamagedError, NoSpaceError."""

    def plan(view: View) -> Change:
        file = view.find(old)
        if old == new:
            return _no_change
        view.size_of(file)  # a lost inode is the file's damage, and must not look like a lost quorum
        try:
            replaced_key = leading(view.find(new)).key
        except NotFoundError:
            replaced_key = None
        try:
            _require_space(connection, 0)
        except NoSpaceError as error:
            raise NoSpaceError("no room for the rename; remove a file or a snapshot") from error

        async def change(filesystem: Filesystem) -> None:
            if replaced_key is not None:
                await filesystem.replace_entry(replaced_key)
            await filesystem.rename(old, new)

        return change

    commit_planned(connection, plan)


def commit_write(name: bytes, offset: int, data: bytes, connection: Connection) -> None:
    """Overwrite or extend a file. Raises NotFoundError, DamagedError, NoSpaceError."""

    def plan(view: View) -> Change:
        file = view.find(name)
        if not data:
            return _no_change
        end = offset + len(data)
        if end > MAX_VOLUME_BYTES:
            raise NoSpaceError(f"a file has at most {MAX_VOLUME_BYTES} bytes, and the data would end beyond that")
        size = max(view.size_of(file), end)
        _require_space(connection, space_to_write(offset, len(data), size))
        start, blocks = _as_whole_blocks(view, file, size, offset, data)
        return lambda filesystem: filesystem.write(name, start, blocks)

    commit_planned(connection, plan)


def _as_whole_blocks(view: View, file: Copies, size: int, offset: int, data: bytes) -> tuple[int, bytes]:
    """Return the offset and the new content of the blocks that a write touches. ``size`` is the file's new size.

    The bytes that stay come from any good copy. The commit then reads no block, so a damaged copy costs it no node.
    """
    end = offset + len(data)
    start_of_blocks = offset - offset % BLOCK_BYTES
    end_of_blocks = min(size, end + -end % BLOCK_BYTES)
    before = view.part_of(file, start_of_blocks, offset)
    after = view.part_of(file, end, end_of_blocks)
    return start_of_blocks, within_memory(lambda: before + data + after, "a copy of the data", "write it in parts")


def commit_snapshot(label: bytes, connection: Connection) -> None:
    """Create a snapshot."""
    with_all_space(connection, lambda: connection.write(lambda filesystem: filesystem.snapshot(label)))


def commit_deletion(label: bytes, connection: Connection) -> None:
    """Delete a snapshot, and then free its space."""

    def plan(view: View) -> Change:
        key = view.catalog.key_of(label)
        return lambda filesystem: filesystem.remove_snapshot(label, key if key in view.catalog.uncataloged else None)

    if _is_short_of_tables(connection):
        compact_nodes(connection)
    if label.startswith(kept.PREFIX):  # a single node makes such a snapshot, and may take no part in writes
        _plan_and_commit(connection, plan)
    else:
        connection.write(lambda filesystem: filesystem.remove_snapshot(label))
    drop_deleted_snapshots(connection)


def commit_removal(name: bytes, connection: Connection) -> None:
    """Remove a file. If a snapshot holds it, that takes space, and must leave enough to delete the snapshot."""

    def plan(view: View) -> Change:
        change = plan_removal(name, view)
        if _is_short_of_tables(connection) and view.lost_range(name) is None and view.lost_mark(name) is None:
            written_tid = leading(view.find(name)).mirror_tid
            for label, copies in view.catalog.snapshots.values():
                if copies.keys() - connection.engine.soft_types.keys() and leading(copies).mirror_tid >= written_tid:
                    raise NoSpaceError(f"no room to remove a file that the snapshot {shown(label)} keeps; delete that")
        return change

    if _is_short_of_tables(connection):
        drop_deleted_snapshots(connection)
        compact_nodes(connection)
    commit_planned(connection, plan)


def _is_short_of_tables(connection: Connection) -> bool:
    """Return whether a master that a quorum needs has used half of its reserve for block tables."""
    try:
        engine = connection.engine
    except QuorumLostError:  # the commit recovers from that, or explains it
        return False
    setup = engine.control.setup
    volumes = [*filter(None, engine.chains.volumes[: setup.masters])]
    short = sum(room_for_tables(volume) < TABLE_RESERVE_BYTES // 2 for volume in volumes)
    return short > 0 and len(volumes) - short < majority(setup)


def plan_removal(name: bytes, view: View) -> Change:
    """Return the change that removes a file, even a damaged one."""
    if (lost := view.lost_range(name)) is not None:
        return _noting_loss(lambda filesystem: filesystem.remove_lost_table(*lost))
    if (mark_key := view.lost_mark(name)) is not None:
        return partial(Filesystem.replace_entry, key=mark_key)
    file = view.find(name)
    removal: Change = partial(Filesystem.replace_entry, key=leading(file).key)
    return _noting_loss(removal) if isinstance(at_once(view.replicas.content(file)), Unreadable) else removal


def _noting_loss(removal: Change) -> Change:
    async def change(filesystem: Filesystem) -> None:
        await removal(filesystem)
        await filesystem.note_loss()

    return change
