"""One node: its device, volume header and freemap, and its chains in memory."""

from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import cached_property
from typing import Final

from hammer2_cluster.core.waiting import NeverWaits, Waiting
from hammer2_cluster.original.objects import Blockref, Pfs
from hammer2_cluster.storage.device.device import (
    MAX_BLOCK_BYTES,
    Device,
    DeviceError,
    DisconnectedError,
    FullError,
    ReadError,
    WriteError,
)
from hammer2_cluster.storage.tree.block_table import BlockTable
from hammer2_cluster.storage.tree.blockref import GIVEN_UP_CHECK, Entry, bref_of, size_of
from hammer2_cluster.storage.tree.chain import StoredChain, table_in
from hammer2_cluster.storage.tree.check_codes import check_code, matches
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.freemap import Freemap, is_an_extent
from hammer2_cluster.storage.tree.inode_data import is_direct
from hammer2_cluster.storage.tree.locks import ChainLock
from hammer2_cluster.storage.tree.volume_header import VolumeHeader
from hammer2_spec.vocabulary import (
    OFF_MASK,
    BrefFlag,
    BrefType,
    ChainFlag,
    Error,
    Resolve,
    enc_check,
)

WRITE_BEHIND_BYTES: Final = 2 << 20
"""The file data that may wait in memory. A flush sends it at once, so it must be a small part of a node's queue."""


class Volume:
    """A node's storage, as returned by ``open_volume``.

    A chain stays in memory while it has references or children, and an unflushed change holds a reference. A change
    also reserves space for the copies of its ancestors (``promised``), so that later allocations cannot use up the
    bytes that the flush needs.
    """

    def __init__(
        self, device: Device, header: VolumeHeader, hmp: int = 0, name: str = "", waiting: Waiting | None = None
    ) -> None:
        self.device: Final = device
        self.header: Final = header
        self.hmp: Final = hmp
        """The device's number in the cluster."""
        self.name: Final = name or f"node {hmp}"
        self.waiting: Final[Waiting] = waiting or NeverWaits()
        self.failed: DeviceError | None = None
        """The error that stopped all writing (L1395-1401): the changes in memory can no longer all be stored."""
        self.unreadable = ""
        """The first unreadable or damaged block, and its error."""
        self.has_bad_check_code = False
        """Whether a block was read, and was not what was written. Another node's copy can repair that."""
        self.has_leak = False
        """Whether a freed table could not be read, so that the blocks below it are still counted."""
        self.frees_leaks = False
        """Whether a flush then counts the whole tree anew. The store leaves that to its resync, as it may take long."""
        self.pfs: Final[dict[int, Pfs]] = {}
        """The mounted PFSs, by the key of their root under the super-root."""
        self.content = Content.FILES
        """The writer of their trees."""
        self.detached: Final[set[StoredChain]] = set()
        """Deleted chains that are still in memory, and may be attached elsewhere until the next sync."""
        self.tables: Final[dict[int, bytes]] = {}
        """The contents of table blocks replaced since the last sync, by media offset."""
        self.holding: Final[set[int]] = set()
        """The data_off of each block written since the last sync, whose entries have been counted."""
        self.dying: Final[list[Entry]] = []
        """Blocks in ``holding`` that were replaced or deleted before any table referred to them."""
        self.buffered: Final[dict[int, StoredChain]] = {}
        """Data chains with unwritten buffers, by id, oldest first."""
        self._promising: Final = ChainLock()
        self._settling: Final = ChainLock()
        self.promised = 0
        """Bytes that the next flush will allocate for the copies it makes on the way to the root."""
        self.refused: FullError | None = None
        """The last allocation failure since the last durable flush."""
        self.pins: Final[dict[object, bytes]] = {}
        """For each reader of a virtual snapshot (L1440-1443), the map of units that must not be reused."""
        self.staged: Final[dict[object, Entry]] = {}
        """Blocks that a resync has written for snapshots, and that no table refers to yet."""
        self.is_settled = True
        """False if the volume was opened read-only with headers that allow no further generation."""
        self.doubt = ""
        """Why a newer generation may have been lost; empty if none can have been."""
        self.is_copied_to = False
        """Whether all unwritten changes in memory come from a resynchronization."""
        self.prepared: bytes | None = None
        """The header of a generation that is durable but not yet confirmed."""
        self.opened_tid: Final = header.mirror_tid
        """The header's tid when the volume was opened. It is later than the PFS root's if a snapshot came last."""
        self.flushed_tid = 0
        """The tid of the last PFS flush, which the next sync by any client makes durable."""
        self.highest_tid = header.mirror_tid
        """The highest tid of any generation on the device, including rejected ones."""
        self.super_root: StoredChain | None = None
        """The super-root inode, once the volume is open."""
        self._next_id = 0
        bref = Blockref(BrefType.VOLUME, enc_check(header.check), keybits=64)
        table = bytearray(header.sroot)
        self.vchain: Final = StoredChain(self.new_id(), bref, volume=self, hmp=hmp, refs=1, data=table)

    @cached_property
    def freemap(self) -> Freemap:
        """The allocated space. It is large, and a volume that is only read never needs it."""
        return Freemap(self.header.size)

    def discard(self) -> None:
        """Stop all writing, and free the freemap now. The chains form cycles, which the collector finds late."""
        self.fail(WriteError("it is no longer mounted"))
        del self.freemap

    def new_id(self) -> int:
        """Return a chain id that is unique on this volume."""
        self._next_id += 1
        return self._next_id

    def pin(self, reader: object) -> None:
        """Keep the blocks now on the device from being reused until ``reader`` is removed from ``pins``."""
        self.pins[reader] = self.freemap.snapshot()

    def promising(self) -> AbstractAsyncContextManager[None]:
        """Serialize the writing of promises."""
        return self._promising.exclusively(self.waiting, "another promise")

    def settling(self) -> AbstractAsyncContextManager[None]:
        """Serialize the commits of flushes with each other and with another session's stamp.

        Otherwise two generations could follow the last known one, and only one can be undone.
        """
        return self._settling.exclusively(self.waiting, "the end of another flush")

    # ---- chains in memory

    def child_of(self, parent: StoredChain, entry: Entry) -> StoredChain:
        """Return the unreferenced in-memory chain for an entry of the parent's table, creating it if needed."""
        child = parent.children.get(entry.key)
        if child is None:
            child = StoredChain(
                self.new_id(),
                bref_of(entry),
                entry.length,
                ChainFlag.BMAPPED | ChainFlag.ALLOCATED,
                parent=parent,
                hmp=self.hmp,
                pmp=parent.pmp,
                volume=self,
                check=entry.check,
            )
            self._join_pfs(child)
            self.put_below(parent, child)
        return child

    def _join_pfs(self, chain: StoredChain) -> None:
        """Associate a PFS root with its PFS, if that is mounted."""
        if chain.bref.flags & BrefFlag.PFSROOT and (pmp := self.pfs.get(chain.bref.key)) and len(chain.path()) == 1:
            chain.pmp = pmp
            chain.flags |= ChainFlag.PFSBOUNDARY

    def put_below(self, parent: StoredChain, child: StoredChain) -> None:
        """Link a child to its parent in memory."""
        parent.children.add(child)
        child.parent = parent
        child.flags |= ChainFlag.ONRBTREE

    def take_out(self, chain: StoredChain) -> None:
        """Unlink a chain from its parent, and free the parent if it is now unused."""
        parent = chain.parent
        if parent is not None:
            parent.children.remove(chain)
            chain.parent = None
            chain.flags &= ~ChainFlag.ONRBTREE
            self._free_if_unused(parent)

    def ref(self, chain: StoredChain) -> None:
        """Add a reference."""
        chain.refs += 1

    def drop(self, chain: StoredChain) -> None:
        """Drop a reference. Raises RuntimeError if there is none."""
        if chain.refs <= 0:
            raise RuntimeError(f"{chain.name} has no reference to drop")
        chain.refs -= 1
        if not chain.refs:
            self._free_if_unused(chain)

    def _free_if_unused(self, chain: StoredChain) -> None:
        """Free a chain that has no references and no children, and then its parent if that is unused too."""
        if chain.refs == 0 and not len(chain.children):
            self.unpromise(chain)
            if chain in self.detached:
                self.detached.remove(chain)
                self.abandon(chain)
            self.take_out(chain)

    # ---- locks and data

    async def lock(self, chain: StoredChain, how: int) -> None:
        """Lock a chain, as ChainLayer.lock specifies."""
        if not how & Resolve.NOREF:
            self.ref(chain)
        shared = bool(how & Resolve.SHARED)
        if not chain.lock.try_acquire(self.waiting, shared):  # fast path: formatting the name costs more than locking
            await chain.lock.acquire(self.waiting, shared, f"the lock of {chain.name}")
        chain.locks += 1
        wanted = how & Resolve.MASK
        if wanted == Resolve.NEVER:
            return
        if wanted == Resolve.MAYBE and (chain.flags & ChainFlag.INITIAL or chain.bref.type == BrefType.DATA):
            return
        await self.load(chain)

    @asynccontextmanager
    async def locked(self, chain: StoredChain) -> AsyncIterator[None]:
        """Hold a chain locked, with its data loaded, for the duration of the block."""
        await self.lock(chain, Resolve.ALWAYS)
        try:
            yield
        finally:
            self.unlock(chain)

    def unlock(self, chain: StoredChain) -> None:
        """Unlock a chain, as ChainLayer.unlock specifies."""
        chain.lock.release(self.waiting)
        chain.locks -= 1
        if chain.locks == 0 and chain is not self.vchain:
            if chain.flags & ChainFlag.MODIFIED and chain.data is not None and not chain.written:
                chain.buffer = chain.data
                if chain.bref.type == BrefType.DATA:
                    self.buffered[chain.id] = chain
            chain.data = None
            if chain.error == Error.INCOMPLETE:  # the fence has refused an edit under this lock, which is no damage
                chain.error = Error.NONE
        self.drop(chain)

    async def load(self, chain: StoredChain) -> None:
        """Load a chain's content, and set ``chain.error`` to the result."""
        if chain.data is not None:
            return
        if chain.buffer is not None:
            chain.data = chain.buffer
            chain.buffer = None
            chain.error = Error.NONE
            self.buffered.pop(chain.id, None)
            return
        try:
            data, error = await self.read(chain.entry())
        except ReadError as failure:
            chain.error = Error.IO
            self.note_unreadable(chain.place, failure)
            return
        if error and chain.check != GIVEN_UP_CHECK:
            self.note_unreadable(chain.place)
        if chain.data is None:  # another holder of a shared lock may have loaded it first
            chain.data = data
            chain.error = error

    def note_unreadable(self, place: str, failure: ReadError | None = None) -> None:
        """Note a read error, or else a wrong check code. A lost connection, lock or view is no damage."""
        if not (self.unreadable or isinstance(failure, DisconnectedError)):
            self.unreadable = f"{place}: {failure or 'check code is wrong'}"

    async def read(self, entry: Entry) -> tuple[bytearray, Error]:
        """Return a block's content, and CHECK if it does not match its check code. Raises ReadError."""
        if not is_an_extent(entry.data_off, self.header.size):
            raise ReadError(f"an entry says block {entry.data_off:#x}, which is none")
        if entry.check == GIVEN_UP_CHECK:  # it has no content, which is no fault of the disk
            return bytearray(entry.length), Error.CHECK
        data = bytearray(await self.device.read(entry.offset, entry.length))
        good = matches(entry.methods, entry.check, data)
        self.has_bad_check_code |= not good
        return data, Error.NONE if good else Error.CHECK

    async def write_behind(self) -> None:
        """Write unlocked data chains early when too many are buffered. This is safe because they have new storage.

        The chains stay MODIFIED. After an error nothing more is written.
        """
        while len(self.buffered) * MAX_BLOCK_BYTES > WRITE_BEHIND_BYTES and self.failed is None:
            chain = next(iter(self.buffered.values()))
            del self.buffered[chain.id]
            if chain.buffer is not None:
                content = chain.buffer
                chain.buffer = None
                chain.written = True
                chain.check = check_code(chain.bref.methods, content)
                try:
                    await self.device.write(chain.entry().offset, content)
                except WriteError as error:
                    self.fail(error)

    # ---- space

    def fail(self, error: DeviceError) -> None:
        """Stop all writing. The first error is kept."""
        self.failed = self.failed or error

    def must_have_room(self, size: int) -> None:
        """Raise FullError unless ``size`` bytes are free beyond those reserved for the flush."""
        if self.freemap.keeps_freed_space and not self.pins:  # their readers have left since the last commit
            self.freemap.free_kept(())
        if self.freemap.free_bytes - self.promised < size:
            raise self.refuse(f"no room for {size} bytes")

    def allocate(self, radix: int) -> int:
        """Allocate an extent of 2^radix bytes. Raises FullError."""
        self.must_have_room(1 << radix)
        data_off = self.freemap.allocate(radix)
        if data_off is None:
            raise self.refuse(f"no room for {1 << radix} bytes")
        return data_off

    def refuse(self, cause: str) -> FullError:
        """Note a lack of space, and return its error."""
        self.refused = FullError(f"{self.name}: {cause}")
        return self.refused

    def promise(self, chain: StoredChain) -> None:
        """Reserve space for the copy of the chain that the next flush will make."""
        if not chain.promised and not chain.flags & ChainFlag.MODIFIED:
            chain.promised = chain.bytes
            self.promised += chain.promised

    def unpromise(self, chain: StoredChain) -> None:
        """Release a chain's reservation."""
        self.promised -= chain.promised
        chain.promised = 0

    def cost_of_path(self, chain: StoredChain | None) -> int:
        """Return the unreserved bytes that the next flush must allocate for a change below this chain."""
        cost = 0
        while chain is not None:
            if not chain.promised and not chain.flags & ChainFlag.MODIFIED:
                cost += chain.bytes
            chain = chain.parent
        return cost

    def abandon(self, chain: StoredChain) -> None:
        """Give up a chain's current block. If a table still refers to it, it is freed with that table."""
        data_off = chain.bref.data_off
        if not size_of(data_off) or self.freemap.count(data_off):
            return
        if data_off in self.holding:
            self.dying.append(chain.entry())
        else:
            self.tables.pop(data_off & OFF_MASK, None)
            self.freemap.give_back_unwritten(data_off)


async def content_of(volume: Volume, entry: Entry) -> bytes:
    """Read a block. Raises ReadError, also for a wrong check code."""
    data, error = await volume.read(entry)
    if error is not Error.NONE:
        raise ReadError(f"{volume.name}: block {entry.data_off:#x}: check code is wrong")
    return bytes(data)


async def references_in(volume: Volume, entries: Iterable[Entry], poll: Callable[[], None] = lambda: None) -> list[int]:
    """Return the data_off in these entries, and in each table below them. Raises ReadError."""
    found = [*iter(entries)]
    seen = set()
    for entry in found:  # the list grows during the loop
        if entry.type != BrefType.DATA and entry.check != GIVEN_UP_CHECK and entry.data_off not in seen:
            poll()
            seen.add(entry.data_off)
            found += entries_in(entry.type, await content_of(volume, entry))
    return [entry.data_off for entry in found]


def parent_of(chain: StoredChain) -> StoredChain | None:
    """Return a chain's parent."""
    return chain.parent


def table_of(kind: int, content: bytes | bytearray) -> BlockTable:
    """Return a block's table, which is empty for data and for an inode with embedded data."""
    if kind not in (BrefType.INODE, BrefType.INDIRECT) or (kind == BrefType.INODE and is_direct(content)):
        return BlockTable(b"", 0, 0)
    return table_in(kind, content)


def entries_in(kind: int, content: bytes | bytearray) -> list[Entry]:
    """Return the entries of a block's table, if it has one."""
    return [*iter(table_of(kind, content))]  # asking for its length would swallow a signal handler's TypeError
