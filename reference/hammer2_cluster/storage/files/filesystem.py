"""A minimal filesystem on 1 to 8 nodes, built on the cluster operations, like hammer2_vnops and hammer2_inode.

It has one directory, files of any size, names of any bytes, and snapshots. Every method is a coroutine for any runner.
Failure detection and recovery belong to ``replication``: a node that is out of sync at mount time is simply excluded.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable
from contextlib import asynccontextmanager
from typing import Final, NamedTuple

from hammer2_cluster.core.errors import (
    DamagedError,
    ExistsError,
    FilesystemError,
    NoSpaceError,
    NotFoundError,
    QuorumLostError,
)
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.locking import unlock
from hammer2_cluster.original.lookups import lookup, lookup_done, next  # noqa: A004 - the original's name
from hammer2_cluster.original.membership import WRITABLE_TYPES
from hammer2_cluster.original.objects import Cluster, Pfs
from hammer2_cluster.original.runner import Runner, wait_for
from hammer2_cluster.original.topology import delete, rename
from hammer2_cluster.storage.device.device import ReadError, WriteError
from hammer2_cluster.storage.files import catalog, file_data
from hammer2_cluster.storage.files.blocks import Block, Unreadable, super_root_entry
from hammer2_cluster.storage.files.directory import (
    about,
    check,
    check_name,
    create_inode,
    edit_inode,
    find,
    inode_of,
    lock_again,
    must_have_answered,
    next_version_of,
    remove_key,
    shown,
    stand_at,
    with_name,
    wrong_with,
)
from hammer2_cluster.storage.files.pfs import assemble
from hammer2_cluster.storage.files.replicas import Copies, Elements, Incomplete, Replicas, gaps_in, readable_part
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import StoredChains, dirhash, own
from hammer2_cluster.storage.tree.deletion import delete_table
from hammer2_cluster.storage.tree.freemap import MAX_REFERENCES
from hammer2_cluster.storage.tree.inode_data import REGULAR_FILE, InodeData
from hammer2_cluster.storage.tree.lock_order import to_be_flushed
from hammer2_spec.vocabulary import (
    CHAIN_FLUSH_MASK,
    DIRHASH_VISIBLE,
    EMBEDDED_BYTES,
    KEY_MAX,
    BrefFlag,
    BrefType,
    Lookup,
    OpFlag,
    PfsType,
)

MAX_SNAPSHOTS: Final = MAX_REFERENCES - 2
"""A block may also belong to the live tree, and to the checkpoint of a resync."""


class Listed(NamedTuple):
    """A directory entry."""

    name: bytes
    size: int
    """In bytes."""


class Flushed(NamedTuple):
    """The trees on the disks of the members."""

    replicas: Replicas
    live: Copies
    roots: Elements | Incomplete


class _Top(NamedTuple):
    """One member's answer to the question for its flushed version."""

    super_root: Entry
    tid: int
    is_dirty: bool


class Filesystem:
    """A mounted PFS, as returned by ``mount``."""

    _stored = staticmethod(own)
    _find = staticmethod(find)

    def __init__(self, on: Runner, chains: StoredChains, label: bytes, root: Cluster, why: list[str]) -> None:
        """Wrap the root of a PFS."""
        self._on: Final = on
        self._chains: Final = chains
        self.label: Final = label
        self.pmp: Final[Pfs] = deref(root.pmp)
        self._root: Final = root
        """Referenced, not locked."""
        self.left_out: Final = why
        """For each node, why it is excluded; empty if it is not."""
        self.tid = max(volume.highest_tid for volume in chains.volumes if volume is not None)
        """The highest tid used on any node, including rolled-back ones, so that no tid is used twice."""

    # ---- directory

    async def _lock_root(self) -> Cluster:
        return await lock_again(self._on, self._root, 0)

    async def _open(self, cparent: Cluster, name: bytes) -> Cluster:
        cluster, _ = await self._find(self._on, cparent, name)
        if cluster is None:
            raise NotFoundError(f"there is no {shown(name)}")
        return cluster

    async def _opened(self, name: bytes) -> Cluster:
        """Return a file's locked inode, with the directory unlocked. Raises NotFoundError or UnavailableError."""
        cparent = await self._lock_root()
        try:
            return await self._open(cparent, name)
        finally:
            await lookup_done(self._on, cparent)

    async def _opened_to_read(self, name: bytes) -> Cluster:
        """Like ``_opened``, but keep the directory locked during the search, as a *guard*.

        A preempted reader goes on beside the next one. A search can leave the directory for an indirect block and climb
        back, on only some of the nodes. Two readers could then each hold the directory where the other waits for it.
        """
        guard = await self._lock_root()
        try:
            cparent = await lock_again(self._on, guard, 0)
            try:
                return await self._open(cparent, name)
            finally:
                await lookup_done(self._on, cparent)
        finally:
            await lookup_done(self._on, guard)

    async def names(self) -> AsyncIterator[Listed]:
        """Yield all entries in key order. Raises UnavailableError."""
        guard = await self._lock_root()  # as in _opened_to_read
        cparent = await lock_again(self._on, guard, 0)
        cluster, _ = await lookup(self._on, cparent, 0, DIRHASH_VISIBLE, KEY_MAX, Lookup.ALWAYS)
        while cluster is not None:
            inode = inode_of(cluster)
            yield Listed(inode.name, inode.size)
            if not any(cluster.members()):  # all nodes disconnected while the caller held the entry
                raise QuorumLostError(wrong_with(cluster))
            cluster, _ = await next(self._on, cparent, cluster, 0, DIRHASH_VISIBLE, KEY_MAX, Lookup.ALWAYS)
        must_have_answered(cparent)
        await lookup_done(self._on, cparent)
        await lookup_done(self._on, guard)

    async def size_of(self, name: bytes) -> int:
        """Return a file's size in bytes. Raises NotFoundError or UnavailableError."""
        cluster = await self._opened_to_read(name)
        size = inode_of(cluster).size
        await unlock(self._on, cluster)
        return size

    async def remove(self, name: bytes) -> None:
        """Delete a file. Raises NotFoundError or UnavailableError."""
        cparent = await self._lock_root()
        try:
            cluster = await self._open(cparent, name)
            check(await delete(self._on, cparent, cluster, 0), cluster)
            await unlock(self._on, cluster)
        finally:
            await lookup_done(self._on, cparent)

    async def replace_entry(self, key: int, inode: InodeData | None = None, content: bytes = b"") -> None:
        """Remove the entry at a key, even a damaged one, and store ``inode`` there if given, with its content."""
        cparent = await self._lock_root()
        try:
            await remove_key(self._on, cparent, key)
            if inode is not None:
                cluster = await create_inode(self._on, cparent, self.pmp, key, inode)
                if content:
                    await file_data.fill(self._on, cluster, inode, [content])
                await unlock(self._on, cluster)
        finally:
            await lookup_done(self._on, cparent)

    async def remove_lost_table(self, first: int, last: int) -> None:
        """Give up the entries in a range of keys whose directory block no node can read. Raises UnavailableError."""

        async def at_node(slot: int) -> bool:
            root = own(deref(self._root.array[slot].chain))
            async with root.volume.locked(root):
                await self._on.chains.modify(root, 0)
                if not (is_done := await delete_table(root, first, last)):  # its tables are laid out differently
                    self._on.left(root)
                return is_done

        slots = [slot for slot in range(self._root.nchains) if self.pmp.pfs_types[slot] in WRITABLE_TYPES]
        done = [slot async for slot, is_done in self._on.ask(self._root, at_node, slots=slots) if is_done]
        if not self._are_enough(done):
            raise QuorumLostError("too few masters could drop the directory block")

    async def note_loss(self) -> None:
        """Record that this write gives up entries that no node can read. A node that lags may still have them."""
        await self.replace_entry(catalog.GIVEN_UP, InodeData(type=REGULAR_FILE, op_flags=OpFlag.DIRECTDATA))

    async def rename(self, old: bytes, new: bytes) -> None:
        """Rename a file. Raises NotFoundError, ExistsError, NoSpaceError or UnavailableError."""
        check_name(new)
        cparent = await self._lock_root()
        try:
            await self._must_have_room(cparent, 0)
            taken, key = await self._find(self._on, cparent, new)
            if taken is not None:
                await unlock(self._on, taken)
                raise ExistsError(f"there is a {shown(new)}")
        finally:
            await lookup_done(self._on, cparent)
        cparent = await self._lock_root()
        try:
            cluster = await self._open(cparent, old)
            inode = next_version_of(cluster)
            inode.name = new
            await edit_inode(self._on, cluster, inode)
            check(await delete(self._on, cparent, cluster, 0), cluster)
            await stand_at(self._on, cparent, key)
            check(await rename(self._on, cparent, cluster, 0, (key, 0)), cluster)
            await unlock(self._on, cluster)
        finally:
            await lookup_done(self._on, cparent)

    # ---- files

    async def put(self, name: bytes, content: Iterable[bytes], size: int, hole_bytes: int = 0) -> None:
        """Create or replace a file.

        content: pieces of any length that add up to ``size`` bytes. It must be re-iterable if the write may be retried.
        hole_bytes: how many of these bytes are in pieces of the type ``Hole``, which take no space.

        Raises NoSpaceError before changing anything, FilesystemError or UnavailableError. An exception from
        ``content``, or a ValueError for a wrong size, may leave a partial write that must not be flushed.
        """
        check_name(name)
        if size < 0:
            raise ValueError(f"a file has 0 bytes or more, not {size}")
        embedded = b"".join(file_data.exactly(size, content)) if size <= EMBEDDED_BYTES else None
        cparent = await self._lock_root()
        try:
            await self._must_have_room(cparent, size - hole_bytes)
            cluster, key = await self._find(self._on, cparent, name)
            inode = InodeData(type=REGULAR_FILE, size=size, name=name)
            inode.op_flags = OpFlag.DIRECTDATA if size <= EMBEDDED_BYTES else 0
            # An inode is reused if it has no blocks before or after.
            if cluster is not None and not inode_of(cluster).op_flags & inode.op_flags & OpFlag.DIRECTDATA:
                check(await delete(self._on, cparent, cluster, 0), cluster)
                await unlock(self._on, cluster)
                cluster = None
            is_complete = cluster is None and embedded is not None
            if cluster is None:
                cluster = await create_inode(self._on, cparent, self.pmp, key, inode, embedded=embedded)
        finally:
            await lookup_done(self._on, cparent)
        if not is_complete:
            await file_data.fill(self._on, cluster, inode, content if embedded is None else [embedded])
        await unlock(self._on, cluster)

    async def write(self, name: bytes, offset: int, piece: bytes) -> None:
        """Overwrite or extend a file. Raises NotFoundError, NoSpaceError or UnavailableError."""
        cluster = await self._opened(name)
        size = max(inode_of(cluster).size, offset + len(piece))
        try:
            await self._must_have_room(cluster, file_data.space_to_write(offset, len(piece), size))
        except NoSpaceError:
            await unlock(self._on, cluster)
            raise
        await file_data.overwrite(self._on, cluster, offset, piece)
        await unlock(self._on, cluster)

    async def read(self, name: bytes) -> AsyncIterator[bytes]:
        """Yield a file's content block by block. Raises NotFoundError or UnavailableError."""
        cluster = await self._opened_to_read(name)
        async for piece in file_data.content_of(self._on, cluster):
            yield piece
        await unlock(self._on, cluster)

    # ---- space and flushing

    async def _must_have_room(self, locked: Cluster, size: int) -> None:
        """Raise NoSpaceError unless a file of ``size`` bytes fits on a majority of the masters.

        locked: a cluster whose members have answered, which those of the long-lived root may not have. Late members are
        asked only if they decide the result.
        """
        fits: list[int] = []
        refused: list[NoSpaceError] = []

        async def look(slot: int) -> None:
            try:
                file_data.must_fit(self._stored(deref(locked.array[slot].chain)).volume, size)
                fits.append(slot)
            except NoSpaceError as error:
                refused.append(error)

        def is_enough(_answered: Collection[int] = ()) -> bool:
            return self._are_enough(fits)

        for slot, _ in locked.members():
            await look(slot)
        if refused and not is_enough():
            await wait_for(self._on.ask(locked, look, slots=locked.late(), until=is_enough))
            if not is_enough():
                raise refused[0]

    def _are_enough(self, nodes: Iterable[int]) -> bool:
        """Return whether the nodes include a majority of the masters."""
        return sum(self.pmp.pfs_types[slot] == PfsType.MASTER for slot in nodes) > self.pmp.pfs_nmasters // 2

    async def flush(self) -> None:
        """Make all changes durable under one new tid. Raises UnavailableError if too few masters did.

        Each member is flushed and synced independently, so this is atomic only on a single node (C08).
        """
        self.tid += 1
        self._chains.flush_tid = self.tid
        root = self._root

        async def sync_member(slot: int) -> bool:
            chain = own(deref(root.array[slot].chain))
            async with to_be_flushed(chain):
                await self._chains.flush(chain)
            await self._chains.sync(chain)
            return chain.volume.failed is None

        failed: list[int] = []
        async for slot, wrote in self._on.ask(root, sync_member, until=self._on.quorum_of(root, failed)):
            if not wrote:
                failed.append(slot)
        self._must_be_written()

    def _must_be_written(self) -> None:
        """Stop all writing and raise UnavailableError, unless a majority of the masters can write."""
        volumes = {slot: own(chain).volume for slot, chain in self._root.members()}
        wrote = [slot for slot, volume in volumes.items() if volume.failed is None]
        if self._are_enough(wrote):
            return
        failed = "; ".join(with_name(volume.name, volume.failed) for volume in volumes.values() if volume.failed)
        for volume in volumes.values():
            volume.fail(WriteError("too few nodes could be written"))
        raise QuorumLostError(f"perhaps not written: {failed}")

    # ---- snapshots

    async def snapshot(self, label: bytes) -> None:
        """Create a snapshot as a separate PFS. Raises ExistsError, NoSpaceError or UnavailableError."""
        check_name(label)
        async with self._own_write():
            known = await self.read_catalog()
            key = dirhash(label)
            if key in (dirhash(self.label), *known.snapshots, *known.foreign) or known.key_of(label) is not None:
                raise ExistsError(f"the label {shown(label)} is taken; delete that snapshot or choose another label")
            if len(known.snapshots) + len(known.deleted) >= MAX_SNAPSHOTS:
                raise NoSpaceError(f"there are {MAX_SNAPSHOTS} snapshots, the most there can be; delete one")
            await self._must_have_room(self._root, file_data.BLOCK_BYTES)

            async def make_copy(root: StoredChain) -> bytes:
                await catalog.drop_copy(root, key)
                return await catalog.make_copy(root, label, self._on.semantics)

            clid = await self._change_copies(make_copy, f"change the snapshot {shown(label)}")
            await self.replace_entry(key & ~DIRHASH_VISIBLE, known.record(key, label, clid))

    async def remove_snapshot(self, label: bytes, uncataloged_key: int | None = None) -> None:
        """Delete a snapshot. Raises FilesystemError, NotFoundError, UnavailableError.

        One write removes its record, and a later one its copies. So a deletion that fails leaves every copy in place.

        uncataloged_key: its key, if the caller has seen it without a record. The writing nodes may all lack it.
        """
        if label == self.label:
            raise FilesystemError(f"{shown(label)} is not a snapshot")
        async with self._own_write():
            known = await self.read_catalog()
            if (key := known.key_of(label)) is None:
                if uncataloged_key is None or uncataloged_key in known.obsolete:
                    raise NotFoundError(f"there is no snapshot {shown(label)}")
                key = uncataloged_key
                known.uncataloged.add(key)
            await self.replace_entry(key & ~DIRHASH_VISIBLE, known.record(key, label, catalog.DELETED))
        await self._after_deletion({key, *known.deleted})

    async def _after_deletion(self, keys: Collection[int]) -> None:
        await self.drop_deleted_snapshots(keys)

    async def drop_deleted_snapshots(self, keys: Collection[int]) -> None:
        """Drop the copies at these keys, unless the committed version has a snapshot there. Raises UnavailableError."""
        async with self._own_write():
            known = await self.read_catalog()

            async def drop_copies(root: StoredChain) -> bytes:
                for key in sorted({*keys} - known.snapshots.keys()):
                    if not known.is_unknown(key):
                        await catalog.drop_copy(root, key)
                return catalog.DELETED

            await self._change_copies(drop_copies, "free the space of deleted snapshots")

    @asynccontextmanager
    async def _own_write(self) -> AsyncIterator[None]:
        """Commit the enclosed change apart from all others."""
        await self.flush()
        yield
        await self.flush()

    async def read_catalog(self) -> catalog.Catalog:
        """Return the snapshots of the flushed version. Raises UnavailableError."""
        async with self.flushed() as version:
            return await catalog.read_catalog(*version)

    @asynccontextmanager
    async def flushed(self) -> AsyncIterator[Flushed]:
        """Yield the version that a write builds on, before its first change. Raises UnavailableError.

        Unlike the cluster operations, its reader tolerates damage. Its results count only once the block has ended.
        """
        on = self._on
        root = self._root
        tables: dict[tuple[int, Entry], Block] = {}

        async def tops(slot: int) -> _Top:
            chain = self._stored(deref(root.array[slot].chain))
            is_dirty = bool(chain.flags & CHAIN_FLUSH_MASK) and not chain.volume.failed
            return _Top(super_root_entry(chain.volume), chain.bref.mirror_tid, is_dirty)

        async def read(node: int, entry: Entry) -> Block:
            async def at_node(slot: int) -> Block:
                volume = self._stored(deref(root.array[slot].chain)).volume
                return await Replicas.of({slot: volume}).rereading().read(slot, entry)

            if (node, entry) in tables:
                return tables[node, entry]
            blocks = [block async for _, block in on.ask(root, at_node, slots=[node])]
            block = blocks[0] if blocks else Unreadable()
            if isinstance(block, bytes) and (entry.type == BrefType.INDIRECT or entry.flags & BrefFlag.PFSROOT):
                tables[node, entry] = block  # every lookup passes through them
            return block

        answers = {slot: answer async for slot, answer in on.ask(root, tops, until=on.quorum_of(root))}
        if any(top.is_dirty for top in answers.values()):
            raise FilesystemError("a snapshot is created or deleted in a write of its own")
        replicas = Replicas(read)
        roots = await replicas.roots({slot: top.super_root for slot, top in sorted(answers.items())})
        live = sorted(readable_part(roots).get(dirhash(self.label), {}).items(), key=lambda item: -item[1].mirror_tid)
        if not live:
            raise QuorumLostError(wrong_with(root))
        if any(answers[gap.node].tid > live[0][1].mirror_tid for gap in gaps_in(roots)):
            raise DamagedError("no node with the last version can read its super-root")
        yield Flushed(replicas, dict(live), roots)
        if any(root.array[slot].chain is None for slot in answers):
            raise QuorumLostError("a node went away while the last version was read")

    async def _change_copies(self, change: Callable[[StoredChain], Awaitable[bytes]], purpose: str) -> bytes:
        """Create or remove snapshot PFSs on every writable node, and return the cluster id that ``change`` gives."""
        on = self._on
        root = self._root

        async def at_node(slot: int) -> bytes | None:
            chain = own(deref(root.array[slot].chain))
            if chain.volume.failed:
                return None
            async with to_be_flushed(chain):
                await on.chains.modify(chain, 0)  # fences the step, and marks the node as changed by this write
                try:
                    if not chain.error:
                        return await change(chain)
                except FilesystemError as error:
                    chain.volume.fail(chain.volume.refused or ReadError(about(chain.volume.name, error)))
                on.left(chain)
                return None

        slots = [slot for slot in range(root.nchains) if self.pmp.pfs_types[slot] in WRITABLE_TYPES]
        done: dict[int, bytes] = {}
        async for slot, clid in on.ask(root, at_node, slots=slots, until=lambda _: self._are_enough(done)):
            if clid is not None:
                done[slot] = clid  # noqa: PERF403 - `until` watches it grow
        if not self._are_enough(done):
            raise QuorumLostError(f"too few masters could {purpose}")
        return done[min(done)]

    async def unmount(self) -> None:
        """Release the root, discarding unflushed changes."""
        self._on.chains.kfree(self._root)
        for slot, chain in list(self._root.members()):
            self._chains.drop(chain)
            self._root.array[slot].chain = None


async def mount(on: Runner, chains: StoredChains, label: bytes) -> Filesystem:
    """Mount a PFS on the nodes that have it and are in sync. Raises NotFoundError or UnavailableError."""
    return Filesystem(on, chains, label, *await assemble(on, chains, label))
