"""Other versions of a file or directory, which lend the parts that no copy of the wanted version can read."""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Final, NamedTuple

from hammer2_cluster.storage.files.blocks import (
    Block,
    Gap,
    Read,
    Unreadable,
    below,
    common_gaps,
    file_id,
    identity,
    super_root_entry,
)
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.inode_data import FileId
from hammer2_cluster.storage.tree.lineage import Version, last_write, shared_tid
from hammer2_cluster.storage.tree.volume import Volume, entries_in
from hammer2_spec.vocabulary import BrefFlag, BrefType

_LIVE_KEY: Final = dirhash(LABEL)


class Disk(NamedTuple):
    """The flushed trees of one node."""

    super_root: Entry
    lineage: bytes

    @classmethod
    def of(cls, volume: Volume) -> "Disk":
        """Return the trees as of a volume's header."""
        return cls(super_root_entry(volume), volume.header.lineage)


class Loan(NamedTuple):
    """The elements that were found for a gap, each with its node, and the rest of the gap."""

    elements: list[tuple[int, Entry]]
    gaps: list[Gap]


class Lenders:
    """The last resort for a damaged block. The first search for a file reads all inodes."""

    def __init__(
        self,
        read: Read,
        disks: Callable[[], Mapping[int, Disk]],
        receipt_of: Callable[[int], Awaitable[int]],
        content: Content = Content.FILES,
    ) -> None:
        """Search the disks that a function returns. ``receipt_of`` gives the tid on a node's receipt, or 0.

        Only the store's filesystem gives files ids. With any other ``content``, only the live directory has lenders.
        """
        self._read: Final = read
        self._disks: Final = disks
        self._receipt_of: Final = receipt_of
        self._inodes: dict[FileId | None, list[tuple[int, Entry]]] | None = None if content is Content.FILES else {}

    async def block(self, file: FileId, wanted: Entry) -> Block:
        """Return a good copy of a data block from any version of its file, in any tree of any node."""
        for node, inode in await self._versions_of(file):
            for entry in (await below(self._read, node, inode, wanted.key, wanted.key)).elements:
                if identity(entry) == identity(wanted) and isinstance(block := await self._read(node, entry), bytes):
                    return block
        return Unreadable()

    async def _versions_of(self, file: FileId) -> list[tuple[int, Entry]]:
        if self._inodes is None:
            inodes: dict[FileId | None, list[tuple[int, Entry]]] = {}
            for node, disk in self._disks().items():
                for found, inode in await self._inodes_below(node, disk.super_root):
                    inodes.setdefault(found, []).append((node, inode))
            self._inodes = inodes
        return self._inodes.get(file, [])

    async def _inodes_below(self, node: int, top: Entry) -> list[tuple[FileId | None, Entry]]:
        """Return once each inode that readable tables lead to."""
        found = []
        visited: set[int] = set()
        waiting = [top]
        while waiting:
            entry = waiting.pop()
            if entry.type == BrefType.DATA or entry.data_off in visited:
                continue
            visited.add(entry.data_off)
            if isinstance(block := await self._read(node, entry), bytes):
                waiting.extend(entries_in(entry.type, block))
                if entry.type == BrefType.INODE:
                    found.append((file_id(entry.key, entry.mirror_tid, block), entry))
        return found

    async def fill(self, inode: Entry, file: FileId | None, gap: Gap) -> Loan:
        """Return the elements in a gap of the live directory or of a file, from the live trees of the other nodes.

        A lender has the same elements there if neither side has changed the range since the last version that both
        are known to descend from. The gap's table gives the time of its last change, even though it cannot be read.
        """
        roots = await self._live_roots()
        loan = Loan([], [gap])
        if gap.node not in roots:
            return loan
        disks = self._disks()
        receipts = [await self._receipt_of(node) for node in roots]
        owner = Version(roots[gap.node].mirror_tid, disks[gap.node].lineage)
        for node, top in await self._counterparts(inode, file, roots):
            shared = shared_tid(owner, Version(roots[node].mirror_tid, disks[node].lineage), receipts)
            if node == gap.node or gap.tid > shared:
                continue
            part = await below(self._read, node, top, gap.first, gap.last)
            changed_at = min(part.changed_at, last_write(disks[node].lineage) or part.changed_at)
            if changed_at <= min(shared, inode.mirror_tid):
                # A later element has come and gone while the gap's node was away.
                elements = [(node, entry) for entry in part.elements if entry.mirror_tid <= gap.tid]
                rest = [unread._replace(node=gap.node, tid=gap.tid) for unread in part.gaps]
                loan = Loan(loan.elements + elements, common_gaps(loan.gaps, rest))
        return loan

    async def _live_roots(self) -> dict[int, Entry]:
        roots = {}
        for node, disk in self._disks().items():
            for root in (await below(self._read, node, disk.super_root, _LIVE_KEY, _LIVE_KEY)).elements:
                roots[node] = root
        return roots

    async def _counterparts(
        self, inode: Entry, file: FileId | None, roots: Mapping[int, Entry]
    ) -> Iterable[tuple[int, Entry]]:
        """Return the versions of an inode in the live trees."""
        if inode.flags & BrefFlag.PFSROOT:
            return roots.items() if inode.key == _LIVE_KEY else ()
        live = []
        for node, version in await self._versions_of(file) if file else ():
            if node in roots:
                entries = (await below(self._read, node, roots[node], version.key, version.key)).elements
                if version in entries:
                    live.append((node, version))
        return live
