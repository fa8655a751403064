"""The block table of an inode, indirect block or volume: entries in key order, followed by empty ones.

A table is a view that reads and writes the bytes of its block directly.
"""

import struct
from collections.abc import Iterator
from itertools import takewhile

from hammer2_cluster.storage.tree.blockref import (
    KEY_AT,
    KEYBITS_AT,
    Entry,
    data_offs,
    last_key,
    pack,
    unpack,
    unpack_all,
)
from hammer2_spec.vocabulary import BLOCKREF_BYTES

_RANGE = struct.Struct(f"<{KEYBITS_AT}xB{KEY_AT - KEYBITS_AT - 1}xQ")
"""An entry's keybits and key."""


class BlockTable:
    """The entries at ``data[start:start + 64 * capacity]``. Their key ranges never overlap."""

    __slots__ = ("_data", "_start", "_types", "capacity")

    def __init__(self, data: bytes | bytearray, start: int, capacity: int) -> None:
        self._data = data
        self._start = start
        self._types = slice(start, start + capacity * BLOCKREF_BYTES, BLOCKREF_BYTES)
        """The type byte of each entry."""
        self.capacity = capacity

    def _at(self, index: int) -> int:
        return self._start + index * BLOCKREF_BYTES

    def __len__(self) -> int:
        """Count the non-empty entries."""
        first_empty = self._data[self._types].find(0)
        return self.capacity if first_empty < 0 else first_empty

    def __getitem__(self, index: int) -> Entry:
        return unpack(self._data, self._at(index))

    def __iter__(self) -> Iterator[Entry]:
        return unpack_all(self._data[self._start : self._at(len(self))])

    def references(self) -> list[int]:
        """Return the media offset of each entry."""
        return data_offs(self._data[self._start : self._at(len(self))])

    def between(self, first: int, last: int) -> Iterator[Entry]:
        """Yield the entries that overlap a range of keys."""
        rest = unpack_all(self._data[self._at(self.first_from(first)) : self._at(len(self))])
        return takewhile(lambda entry: entry.key <= last, rest)

    def first_from(self, key: int) -> int:
        """Return the index of the first entry that ends at or after ``key``, or len(self)."""
        low = 0
        high = len(self)
        while low < high:
            middle = (low + high) // 2
            keybits, begin = _RANGE.unpack_from(self._data, self._start + middle * BLOCKREF_BYTES)
            if begin + (1 << keybits) <= key:
                low = middle + 1
            else:
                high = middle
        return low

    def find(self, key: int) -> int | None:
        """Return the index of the entry that starts at exactly this key."""
        index = self.first_from(key)
        return index if index < len(self) and self[index].key == key else None

    def _writable(self) -> bytearray:
        if not isinstance(self._data, bytearray):
            raise TypeError("this table is read-only")
        return self._data

    def insert(self, entry: Entry) -> None:
        """Insert an entry in key order. Raises ValueError if the table is full or the entry overlaps another."""
        count = len(self)
        index = self.first_from(entry.key)
        if count == self.capacity:
            raise ValueError(f"a block table of {count} entries is full")
        if index < count and self[index].key <= entry.last:
            raise ValueError(
                f"keys {entry.key:#x}..{entry.last:#x} overlap {self[index].key:#x}..{self[index].last:#x}"
            )
        data = self._writable()
        offset = self._at(index)
        end = self._at(count)
        data[offset : end + BLOCKREF_BYTES] = pack(entry) + data[offset:end]

    def update(self, entry: Entry) -> bool:
        """Replace the entry that covers exactly the same keys, and return whether there is one."""
        index = self.first_from(entry.key)
        offset = self._at(index)
        if index == len(self) or _RANGE.unpack_from(self._data, offset) != (entry.keybits, entry.key):
            return False
        self._writable()[offset : offset + BLOCKREF_BYTES] = pack(entry)
        return True

    def remove(self, index: int) -> Entry:
        """Remove and return an entry."""
        entry = self[index]
        data = self._writable()
        offset = self._at(index)
        end = self._at(len(self))
        data[offset:end] = data[offset + BLOCKREF_BYTES : end] + bytes(BLOCKREF_BYTES)
        return entry


def is_valid(table: BlockTable, key: int, keybits: int) -> bool:
    """Return whether the entries are aligned, ascending, disjoint, within the block's range and without gaps."""
    previous = key - 1
    for entry in table:
        if entry.key <= previous or entry.key & ((1 << entry.keybits) - 1):
            return False
        previous = entry.last
    empty = range(len(table), table.capacity)
    return previous <= last_key(key, keybits) and not any(table[index].type for index in empty)
