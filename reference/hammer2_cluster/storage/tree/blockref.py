"""The 64-byte block table entry, with the fields of hammer2_blockref."""

import struct
from collections.abc import Iterator
from typing import Final, NamedTuple

from hammer2_cluster.core import contracts
from hammer2_cluster.original.objects import Blockref
from hammer2_spec.vocabulary import BLOCKREF_BYTES, OFF_MASK_RADIX

_FIELDS: Final = struct.Struct("<6B2x4Q24s")
assert _FIELDS.size == BLOCKREF_BYTES  # noqa: S101 - the format must match the constant

_DATA_OFF: Final = struct.Struct("<32xQ24x")

KEYBITS_AT: Final = 3
KEY_AT: Final = 8

NO_CHECK: Final = bytes(24)
GIVEN_UP_CHECK: Final = b"the version was given up"
"""The check code of the only table of a root whose node has made room for a copy. No block has this code."""


class Entry(NamedTuple):
    """A block table entry."""

    type: int
    methods: int
    copyid: int
    keybits: int
    vradix: int
    flags: int
    key: int
    mirror_tid: int
    modify_tid: int
    data_off: int
    check: bytes

    @property
    def last(self) -> int:
        """The last key that it covers."""
        return last_key(self.key, self.keybits)

    @property
    def offset(self) -> int:
        """The block's byte offset."""
        return offset_of(self.data_off)

    @property
    def length(self) -> int:
        """The size of the block in bytes."""
        return size_of(self.data_off)


@contracts.require(lambda key, keybits: key >= 0 and 0 <= keybits <= 64, costly=True)
@contracts.ensure(lambda key, keybits, result: result >= key and result - key + 1 == 2**keybits, costly=True)
def last_key(key: int, keybits: int) -> int:
    """Return the last of the 2^keybits keys that start at ``key``."""
    return key + (1 << keybits) - 1


@contracts.require(lambda data_off: data_off >= 0, costly=True)
@contracts.ensure(lambda data_off, result: result == (2 ** (data_off % 64) if data_off % 64 else 0), costly=True)
def size_of(data_off: int) -> int:
    """Return the size in bytes that a media offset's radix encodes, or 0 for no block."""
    radix = data_off & OFF_MASK_RADIX
    return 1 << radix if radix else 0


@contracts.require(lambda data_off: data_off >= 0, costly=True)
@contracts.ensure(lambda data_off, result: result % 64 == 0 and 0 <= data_off - result < 64, costly=True)
def offset_of(data_off: int) -> int:
    """Return a media offset without its radix bits."""
    return data_off - (data_off & OFF_MASK_RADIX)


def entry_of(bref: Blockref, check: bytes) -> Entry:
    """Convert a blockref and check code to a table entry."""
    return Entry(
        bref.type,
        bref.methods,
        bref.copyid,
        bref.keybits,
        bref.vradix,
        bref.flags,
        bref.key,
        bref.mirror_tid,
        bref.modify_tid,
        bref.data_off,
        check,
    )


def bref_of(entry: Entry) -> Blockref:
    """Convert a table entry to a blockref."""
    return Blockref(*entry[:-1])


def pack(entry: Entry) -> bytes:
    """Serialize an entry."""
    return _FIELDS.pack(*entry)


def unpack(table: bytes | bytearray, offset: int) -> Entry:
    """Parse the entry at an offset."""
    return Entry(*_FIELDS.unpack_from(table, offset))


def unpack_all(entries: bytes | bytearray) -> Iterator[Entry]:
    """Parse consecutive entries."""
    return map(Entry._make, _FIELDS.iter_unpack(entries))


def data_offs(entries: bytes | bytearray) -> list[int]:
    """Return the media offsets in consecutive entries."""
    return [data_off for (data_off,) in _DATA_OFF.iter_unpack(entries)]
