"""A blockref in memory, with the children, lock and data of hammer2_chain_core."""

from bisect import bisect_left, insort
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from hammer2_cluster.original.objects import Chain
from hammer2_cluster.storage.tree.block_table import BlockTable
from hammer2_cluster.storage.tree.blockref import NO_CHECK, Entry, entry_of, last_key
from hammer2_cluster.storage.tree.inode_data import TABLE_AT, is_direct
from hammer2_cluster.storage.tree.locks import ChainLock
from hammer2_spec.vocabulary import BLOCKREF_BYTES, SET_COUNT, BrefType, ChainFlag

if TYPE_CHECKING:
    from hammer2_cluster.storage.tree.volume import Volume

INODE_CAPACITY: Final = SET_COUNT
HAS_TABLE: Final = frozenset({BrefType.INODE, BrefType.INDIRECT, BrefType.VOLUME})


class Children:
    """The in-memory children of one chain, by key. Their ranges never overlap."""

    __slots__ = ("_by_key", "_keys")

    def __init__(self) -> None:
        self._by_key: dict[int, StoredChain] = {}
        self._keys: list[int] = []

    def __len__(self) -> int:
        return len(self._keys)

    def all(self) -> "list[StoredChain]":
        """Return a new list of the children in key order."""
        return [self._by_key[key] for key in self._keys]

    def unmapped(self) -> int:
        """Count the children that have no entry in the table yet."""
        mapped = ChainFlag.BMAPPED
        return sum([not child.flags & mapped for child in self._by_key.values()])

    def get(self, key: int) -> "StoredChain | None":
        """Return the child that starts at exactly this key."""
        return self._by_key.get(key)

    def first_from(self, key: int) -> "StoredChain | None":
        """Return the first child that ends at or after ``key``."""
        index = bisect_left(self._keys, key)
        if index and self._by_key[self._keys[index - 1]].last >= key:
            index -= 1
        return self._by_key[self._keys[index]] if index < len(self._keys) else None

    def add(self, child: "StoredChain") -> None:
        """Add a child. Raises ValueError if it overlaps another."""
        key = child.bref.key
        neighbor = self.first_from(key)
        if neighbor is not None and neighbor.bref.key <= child.last:
            raise ValueError(f"a chain at {key:#x} overlaps one at {neighbor.bref.key:#x}")
        self._by_key[key] = child
        insort(self._keys, key)

    def remove(self, child: "StoredChain") -> None:
        """Remove a child."""
        del self._by_key[child.bref.key]
        del self._keys[bisect_left(self._keys, child.bref.key)]


@dataclass(slots=True, eq=False)
class StoredChain(Chain):
    """A chain of a volume."""

    if TYPE_CHECKING:
        parent: "StoredChain | None" = None
    volume: "Volume" = field(kw_only=True, repr=False)
    check: bytes = NO_CHECK
    """The block's check code, from its parent's table."""
    children: Children = field(default_factory=Children, repr=False)
    lock: ChainLock = field(default_factory=ChainLock, repr=False)
    buffer: bytearray | None = field(default=None, repr=False)
    """Unwritten content, kept here while the chain is unlocked."""
    written: bool = False
    """Whether write-behind has already written this MODIFIED chain."""
    stamp: int | None = None
    """The mirror_tid to keep at the next flush, because the chain was copied from another node."""
    promised: int = 0
    """Bytes reserved for the copy that the next flush makes of this chain."""
    flushed_off: int = 0
    """While it is MODIFIED: the data_off of its last flushed version, or 0 if it has none."""

    def __repr__(self) -> str:
        return f"<Chain {self.id} on node {self.hmp}: key={self.bref.key:#x}, bytes={self.bytes}, error={self.error}>"

    def subtree(self) -> "list[StoredChain]":
        """Return this chain and its in-memory descendants, parents first."""
        found = [self]
        for chain in found:  # the list grows during the loop
            found.extend(chain.children.all())
        return found

    @property
    def last(self) -> int:
        """The last key that it covers."""
        return last_key(self.bref.key, self.bref.keybits)

    @property
    def content(self) -> bytearray | None:
        """The content in memory, locked or not."""
        return self.buffer if self.data is None else self.data

    def has_table(self) -> bool:
        """Return whether the chain has a block table. An inode's content must be in memory."""
        if self.bref.type == BrefType.INODE:
            content = self.content
            return content is not None and not is_direct(content)
        return self.bref.type in HAS_TABLE

    def hidden_children(self) -> "list[StoredChain]":
        """Return the children that are still in memory although embedded data has replaced their table."""
        if not len(self.children) or self.content is None or len(self.content) != self.bytes or self.has_table():
            return []
        return self.children.all()

    def table(self) -> BlockTable:
        """Return the chain's block table. Its content must be in memory."""
        content = self.content
        if content is None:
            raise RuntimeError(f"{self.name} has no content in memory")
        return table_in(self.bref.type, content)

    def entry(self) -> Entry:
        """Return the chain's entry for its parent's table."""
        return entry_of(self.bref, self.check)

    @property
    def name(self) -> str:
        """The chain's node and location, for messages."""
        return f"{self.volume.name}: {self.place}"

    @property
    def place(self) -> str:
        """The chain's location, for messages."""
        kind = BrefType(self.bref.type).name.lower().replace("_", " ")
        return f"{kind} {self.bref.key:#x} at block {self.bref.data_off & ~0x3F:#x}"

    def top(self) -> "StoredChain":
        """Return the volume's chain, or the deleted chain at or above this one."""
        top = self
        while top.parent is not None:
            top = top.parent
        return top

    def path(self) -> tuple[int, ...]:
        """Return the keys of the inodes above it and its own, without the super-root and the indirect blocks."""
        keys = []
        chain: StoredChain | None = self
        while chain is not None and chain is not self.volume.super_root:
            if chain.bref.type in (BrefType.INODE, BrefType.DATA):
                keys.append(chain.bref.key)
            chain = chain.parent
        return tuple(reversed(keys))

    def is_boundary(self) -> bool:
        """Return whether this is the root of a mounted PFS, where a flush from above stops."""
        return bool(self.flags & ChainFlag.PFSBOUNDARY) and self.pmp is not None


def table_in(kind: int, content: bytes | bytearray) -> BlockTable:
    """Return the block table inside a block of this type."""
    if kind == BrefType.INODE:
        return BlockTable(content, TABLE_AT, INODE_CAPACITY)
    if kind == BrefType.VOLUME:
        return BlockTable(content, 0, SET_COUNT)
    return BlockTable(content, 0, len(content) // BLOCKREF_BYTES)
