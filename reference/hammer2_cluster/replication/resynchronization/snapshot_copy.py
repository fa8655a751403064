"""Copy snapshots to the target of a resync, sharing every block that the target already has.

Blocks are staged: allocated and written, but not counted in the freemap. A crash forgets them. The flush that ends the
pass installs them together with the live tree, so a node is never readmitted with half of a snapshot.
"""

from collections.abc import Awaitable, Callable, Hashable, Iterable
from functools import partial
from itertools import groupby
from typing import Any, Final

from hammer2_cluster.core.errors import DamagedError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.unknown import Unknown
from hammer2_cluster.original.modifying import INODE_PFS_TYPE
from hammer2_cluster.original.objects import Blockref
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.resynchronization.sameness import Names, place_of_data
from hammer2_cluster.storage.files.blocks import identity
from hammer2_cluster.storage.files.replicas import (
    Copies,
    Replicas,
    leading,
)
from hammer2_cluster.storage.tree.blockref import Entry, pack
from hammer2_cluster.storage.tree.check_codes import check_code
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.inode_data import TABLE_AT, FileId, is_direct
from hammer2_cluster.storage.tree.layout import INDIRECT_RADIX, UNIT_BYTES
from hammer2_cluster.storage.tree.volume import Volume, entries_in
from hammer2_spec.vocabulary import BLOCKREF_BYTES, INODE_BYTES, SET_COUNT, BrefType

_INDIRECT_ENTRIES: Final = (1 << INDIRECT_RADIX) // BLOCKREF_BYTES
AtTarget = Callable[[Callable[[], Awaitable[Any]]], Awaitable[Any]]


class SnapshotCopy:
    """The snapshot changes that one pass makes on its target."""

    def __init__(
        self, replicas: Replicas, volume: Volume, at_target: AtTarget, content: Content = Content.FILES
    ) -> None:
        """Prepare to copy from ``replicas`` to ``volume``, on which ``at_target`` runs a step."""
        self._replicas: Final = replicas
        self._volume: Final = volume
        self._at_target: Final = at_target
        self._content: Final = content
        self._names: Final = Names(replicas, content)
        self._shared: Final[dict[Hashable, list[Entry]]] = {}
        """Intact elements on the target, by name."""
        self._data: Final[dict[Hashable, Entry]] = {}
        """The data blocks among them by their identity alone. Renames by releases up to 0.5.0 changed a file's id."""
        self._elements_in: Final[dict[int, tuple[Entry, ...]]] = {}
        """The elements that each intact indirect block leads to, by its offset."""
        self._tables: Final[dict[Entry, list[Entry]]] = {}
        """The indirect blocks to share, by their first element."""
        self._in_snapshot: Final[set[int]] = set()
        """The offsets of the blocks that the snapshot being staged has been given. Equal elements get one each."""
        self._intact: Final[dict[int, bool]] = {}
        self._below: Final[dict[int, list[Entry]]] = {}
        """The entries in each staged block, by its offset."""
        self._roots: Final[list[tuple[Entry, bytes]]] = []
        self._unread: Final[list[Entry]] = []
        """The snapshots that are offered, and were not needed so far."""
        self._unread_tid = 0
        """The newest tid that an element of those can have."""
        self.obsolete: Final[list[int]] = []
        """The keys of PFSs to remove."""
        self.losses = 0
        """The number of blocks that had no good copy."""
        self.has_renewed_tables = False
        """Whether the live tables have their final tids. The pass must then not replace them: they may be shared."""
        self.copied = 0
        """Blocks written."""

    async def share(self, entry: Entry, file: FileId | None = None) -> bool:
        """Offer the intact parts of a subtree on the target for sharing, and return whether all of it is intact."""
        if entry.data_off not in self._intact:
            data = await self._replicas.read(self._volume.hmp, entry)
            is_intact = isinstance(data, bytes)
            name = await self._names.of({self._volume.hmp: entry}, file)
            if entry.type == BrefType.INODE:
                file = place_of_data(self._content, entry, data)
            children = entries_in(entry.type, data) if isinstance(data, bytes) else []
            for child in children:
                is_intact &= await self.share(child, file)
            self._intact[entry.data_off] = is_intact
            if is_intact:
                self._shared.setdefault(name, []).append(entry)
                if entry.type == BrefType.DATA:
                    self._data.setdefault(identity(entry), entry)
                elif entry.type == BrefType.INDIRECT:
                    self._share_table(entry, children)
        return self._intact[entry.data_off]

    def share_on_demand(self, roots: Iterable[Entry], tid: int) -> None:
        """Offer snapshots of the version ``tid``. They are read only if no other tree has an element of that age."""
        self._unread.extend(roots)
        self._unread_tid = tid

    def _share_table(self, table: Entry, children: list[Entry]) -> None:
        elements = tuple(element for child in children for element in self._elements_in.get(child.data_off, (child,)))
        self._elements_in[table.data_off] = elements
        if len(elements) > 1:
            self._tables.setdefault(elements[0], []).append(table)

    async def stage(self, root: Copies, pfs_type: int | None = None, *, is_held: bool = False) -> None:
        """Write the blocks of a snapshot that the target lacks. Raises DamagedError if its directory is lost.

        pfs_type: the type of the target's copy, if it is not that of the source's.
        is_held: whether the target has the snapshot, so that the copy only repairs it.
        """
        self._in_snapshot.clear()
        losses = self.losses
        if isinstance(content := await self._block(root, None), Unknown):
            self.losses += 1
            raise DamagedError("a snapshot's directory is damaged on every node present")
        if is_held and self.losses > losses:
            return  # the target's own blocks may be readable later, and a placeholder never is
        data = bytearray(content)
        if pfs_type is not None:
            data[INODE_PFS_TYPE] = pfs_type
        self._roots.append((leading(root), bytes(data)))

    async def _block(self, copies: Copies, file: FileId | None) -> bytes | Unknown:
        """Stage everything below an element, and return its block with the target's table."""
        content = await self._replicas.content(copies, file)
        if isinstance(content, Unknown) or leading(copies).type != BrefType.INODE or is_direct(content):
            return content
        if isinstance(children := await self._replicas.children(copies), Unknown):
            return children
        file = place_of_data(self._content, leading(copies), content)
        entries = [await self._element(child, file) for child in children.values()]
        table = await self._table(self._in_shared_tables(entries), SET_COUNT)
        return (content[:TABLE_AT] + table).ljust(INODE_BYTES, b"\0") + content[INODE_BYTES:]

    async def _element(self, copies: Copies, file: FileId | None) -> Entry:
        """Return the target's entry for an element: a block that it can share, a new copy, or a placeholder."""
        entry = leading(copies)
        name = await self._names.of(copies, file)
        equals = self._shared.setdefault(name, [])
        while self._unread and not equals and entry.mirror_tid <= self._unread_tid:
            await self.share(self._unread.pop())
        own = next((equal for equal in equals if equal.data_off not in self._in_snapshot), None)
        if own is None:
            own = await self._new_element((name, *equals), copies, file)
            equals.append(own)
        if entry.type == BrefType.DATA:
            self._data.setdefault(identity(entry), own)
        self._in_snapshot.add(own.data_off)
        return own

    async def _new_element(self, name: Hashable, copies: Copies, file: FileId | None) -> Entry:
        entry = leading(copies)
        content = await self._block(copies, file)
        if isinstance(content, Unknown):
            self.losses += 1
            return await self._write((name, None), *await tree_diff.placeholder(self._replicas, copies))
        if moved := await self._under_another_name(entry, content):
            return moved
        entry = entry._replace(check=check_code(entry.methods, content))
        return await self._write((name, entry.type == BrefType.INODE and content), entry, content)

    async def _under_another_name(self, entry: Entry, content: bytes) -> Entry | None:
        """Return the target's copy of a data block in another file, if it has one.

        Files of one commit can have blocks with one identity. So the bytes are compared, and a snapshot gets each block
        only once, because the freemap cannot count more references than there can be snapshots.
        """
        candidate = self._data.get(identity(entry))
        if candidate is None or candidate.data_off in self._in_snapshot:
            return None
        block = await self._replicas.read(self._volume.hmp, candidate)
        return entry._replace(data_off=candidate.data_off) if block == content else None

    def _in_shared_tables(self, elements: list[Entry]) -> list[Entry]:
        """Replace runs of sorted elements by the target's largest tables that have exactly those in their ranges."""
        entries: list[Entry] = []
        start = 0
        while start < len(elements):
            best, best_end = elements[start], start + 1
            for table in self._tables.get(best, ()):
                run = self._elements_in[table.data_off]
                end = start + len(run)
                is_first = start == 0 or elements[start - 1].last < table.key
                is_last = end >= len(elements) or table.last < elements[end].key
                # Of equal tables, a snapshot's comes last. It stays anyway, while the live one may be freed.
                if end >= best_end and is_first and is_last and tuple(elements[start:end]) == run:
                    best, best_end = table, end
            entries.append(best)
            start = best_end
        return entries

    async def _table(self, entries: list[Entry], capacity: int) -> bytes:
        """Pack sorted entries into a table, with indirect blocks if they are too many."""
        if len(entries) > capacity:
            entries = [await self._indirect(group) for group in _groups(entries, capacity)]
        return b"".join(map(pack, entries))

    async def _indirect(self, entries: list[Entry]) -> Entry:
        if len(entries) == 1:
            return entries[0]
        table = await self._table(entries, _INDIRECT_ENTRIES)
        content = table.ljust(max(UNIT_BYTES, 1 << (len(table) - 1).bit_length()), b"\0")
        bits = _span(entries)
        methods = entries[0].methods
        key = entries[0].key >> bits << bits
        tid = max(entry.mirror_tid for entry in entries)
        entry = Entry(BrefType.INDIRECT, methods, 0, bits, 0, 0, key, tid, 0, 0, check_code(methods, content))
        return await self._write(content, entry, content)

    async def _write(self, name: Hashable, entry: Entry, content: bytes) -> Entry:
        """Stage a block, unless this pass or an interrupted one has."""
        staged: Entry = await self._at_target(partial(self._write_at_target, name, entry, content))
        self._below[staged.data_off] = entries_in(entry.type, content)
        return staged

    async def _write_at_target(self, name: Hashable, entry: Entry, content: bytes) -> Entry:
        volume = self._volume
        if name not in volume.staged:
            entry = entry._replace(data_off=self._allocate(len(content)))
            await tree_diff.write_block(volume, entry, content)
            volume.staged[name] = entry
            self.copied += 1
        return volume.staged[name]

    def _allocate(self, size: int) -> int:
        return self._volume.allocate(size.bit_length() - 1)

    async def install(self) -> None:
        """Apply the changes to the target's super-root, in memory. Raises DeviceError."""
        volume = self._volume
        self._count_references()
        if self.obsolete and self._content is Content.ANY_TREE:  # a full node cannot drop them before the copy
            await tree_diff.remove_tables(deref(volume.super_root), (), self.obsolete)
        async with tree_diff.inode_at(deref(volume.super_root), ()) as item:
            for key in (*self.obsolete, *(root.key for root, _ in self._roots)):
                await tree_diff.remove_at(item, key)
            for root, content in self._roots:
                await tree_diff.below(item, root.key)  # moves the slot to the table for this key
                bref = Blockref(root.type, key=root.key, keybits=root.keybits)
                chain = await tree_diff.new_element(item, None, bref, root.length)
                deref(chain.data)[:] = content
                chain.bref.mirror_tid = chain.stamp = root.mirror_tid
                tree_diff.take_attributes(chain, root)
                volume.unlock(chain)

    def _count_references(self) -> None:
        """Count the entries of the staged blocks in use, and free the others. The flush counts those of the roots."""
        volume = self._volume
        unused = {entry.data_off for entry in volume.staged.values()}
        waiting = [entry for root, content in self._roots for entry in entries_in(root.type, content)]
        while waiting:
            if (offset := waiting.pop().data_off) in unused:
                unused.remove(offset)
                waiting += self._below[offset]
                for entry in self._below[offset]:
                    volume.freemap.hold(entry.data_off)
        for offset in unused:
            volume.freemap.give_back_unwritten(offset)
        volume.staged.clear()


def _span(entries: list[Entry]) -> int:
    """Return the keybits of the smallest aligned range that covers sorted entries."""
    return (entries[0].key ^ entries[-1].last).bit_length()


def _groups(entries: list[Entry], capacity: int) -> list[list[Entry]]:
    """Split sorted entries into at most ``capacity`` aligned ranges, by halving the fullest."""
    groups = [entries]
    while len(groups) < capacity and (len(groups) == 1 or max(map(len, groups)) > _INDIRECT_ENTRIES):
        fullest = groups.index(max(groups, key=len))
        groups[fullest : fullest + 1] = _halves(groups[fullest])
    return groups


def _halves(entries: list[Entry]) -> list[list[Entry]]:
    bits = _span(entries) - 1
    return [[*half] for _, half in groupby(entries, lambda entry: entry.key >> bits)]
