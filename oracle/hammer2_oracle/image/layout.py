"""The on-disk structures of HAMMER2, versions 1 and 2. Field names are those of DragonFly BSD.

This is the real filesystem's format, which the command ``image`` reads; the store has its own. Each ``Struct`` lists
fields in the order of the matching NamedTuple, and skips unused bytes with ``x``. In ``data_off``, the low six bits are
the base-2 logarithm of a block's size, and the rest is its offset.
"""

import re
from enum import IntEnum
from struct import Struct
from typing import Final, NamedTuple

from fastcrc import crc32

MAGIC: Final = 0x48414D3205172011
ZONE_BYTES: Final = 2**31
HEADER_COPIES: Final = 4
BLOCK_BYTES: Final = 2**16
"""The size of a volume header, and the largest size of any block."""
INODE_BYTES: Final = 1024
EMBEDDED_BYTES: Final = 512
SHORT_NAME: Final = 64
LONGEST_NAME: Final = 255
NAME_KEYS: Final = 2**63
"""Keys from here on are name hashes. Under a PFS root, smaller ones are inode numbers."""
FIRST_INODE: Final = 1024
"""The lowest number that a mount gives to a new inode."""
PFS_INUM: Final = slice(0x88, 0x90)
"""The place of the inode counter in a PFS root."""
KEY_END: Final = 2**64
XXHASH_SEED: Final = 0x4D617474446C6C6E

HASH_COLLISIONS: Final = 0x8000
"""The number of keys that share a name hash."""

DIRECTORY: Final = 1
SYMLINK: Final = 7
OBJECT_TYPES: Final = {
    1: "directory",
    2: "file",
    4: "fifo",
    5: "chardev",
    6: "blockdev",
    7: "symlink",
    9: "socket",
    10: "whiteout",
}
PFS_TYPES: Final = {
    0: "NONE",
    1: "CACHE",
    3: "SLAVE",
    4: "SOFT_SLAVE",
    5: "SOFT_MASTER",
    6: "MASTER",
    8: "SUPROOT",
    9: "DUMMY",
}
SNAPSHOT_SUBTYPES: Final = (1, 2)

BLOCKREF: Final = Struct("<BBxB4xQQQQ8xQHB5x64s")
INODE: Final = Struct("<3xBIIIQQQQ16s16sBB2xIQQQQ8xH4xBB8x16s16s80x256s512s")
HEADER: Final = Struct("<Q32xQI7xBB3x16s40xQ16xQ")
VOLUME_SET: Final = Struct("<192xQ3384x64Q")
HEADER_SUMS: Final = {"sect0": (0, 0x1FC, 0x1FC), "sect1": (0x200, 0x400, 0x1F8), "volheader": (0, 0xFFFC, 0xFFFC)}
"""For each sum, the start and end of the bytes that it covers, and its own offset."""


class BlockType(IntEnum):
    """The type of a used blockref."""

    INODE = 1
    INDIRECT = 2
    DATA = 3
    DIRENT = 4
    FREEMAP_NODE = 5
    FREEMAP_LEAF = 6


class Blockref(NamedTuple):
    """A reference to a block. ``inum``, ``name_len`` and ``objtype`` apply to directory entries only."""

    type: int
    methods: int
    keybits: int
    key: int
    mirror_tid: int
    modify_tid: int
    data_off: int
    inum: int
    name_len: int
    objtype: int
    check: bytes

    @property
    def offset(self) -> int:
        """The position of the block in the image."""
        return self.data_off & ~63

    @property
    def size(self) -> int:
        """The bytes on media, or 0 if there is no block."""
        return 1 << (self.data_off & 63) if self.data_off else 0

    @property
    def keys(self) -> range:
        """The keys that the block covers."""
        return range(self.key, self.key + (1 << self.keybits))

    @property
    def type_name(self) -> str:
        """The name of the type."""
        return next((block_type.name for block_type in BlockType if block_type == self.type), f"type {self.type}")


class Inode(NamedTuple):
    """An inode. Times are in microseconds. ``body`` is a block table or embedded data."""

    pfs_subtype: int
    uflags: int
    rmajor: int
    rminor: int
    ctime: int
    mtime: int
    atime: int
    btime: int
    uid: bytes
    gid: bytes
    objtype: int
    op_flags: int
    mode: int
    inum: int
    size: int
    nlinks: int
    iparent: int
    name_len: int
    pfs_nmasters: int
    pfs_type: int
    pfs_clid: bytes
    pfs_fsid: bytes
    filename: bytes
    body: bytes

    @property
    def embedded(self) -> bool:
        """Whether the content is stored in the inode."""
        return bool(self.op_flags & 1)

    @property
    def kind(self) -> str:
        """The name of the object type."""
        return OBJECT_TYPES.get(self.objtype, f"type {self.objtype}")

    @property
    def name(self) -> str:
        """The name, which matters for PFS roots only."""
        return decode_name(self.filename[: self.name_len])


class VolumeHeader(NamedTuple):
    """One copy of the volume header."""

    copy: int
    sums: dict[str, bool]
    sroot: bytes
    freemap: bytes
    magic: int
    volu_size: int
    version: int
    volu_id: int
    nvolumes: int
    fsid: bytes
    mirror_tid: int
    freemap_tid: int
    total_size: int = 0
    volu_loff: tuple[int, ...] = ()
    """The start of each volume of a set."""

    @classmethod
    def parse(cls, copy: int, data: bytes) -> "VolumeHeader":
        """Decode a header and verify its sums."""
        sums = {name: crc32c(data[start:end]) == data[at : at + 4] for name, (start, end, at) in HEADER_SUMS.items()}
        total_size, *starts = VOLUME_SET.unpack_from(data)
        fields = copy, sums, data[0x200:0x400], data[0x800:0xA00], *HEADER.unpack_from(data)
        return cls._make((*fields, total_size, tuple(starts)))

    @property
    def problem(self) -> str | None:
        """Why the copy is invalid, if it is."""
        if self.magic != MAGIC:
            return "the magic number is missing"
        failed = [name for name, holds in self.sums.items() if not holds]
        return f"check code mismatch ({', '.join(failed)})" if failed else None


def crc32c(data: bytes) -> bytes:
    """Return the iSCSI CRC as it is stored."""
    return crc32.iscsi(data).to_bytes(4, "little")


def name_hash(name: bytes) -> int:
    """Return the first key that a directory entry of this name can have."""
    pieces = sum(crc32.iscsi(part) for part in re.split(rb"[-._~]", name) if part)
    whole = crc32.iscsi(name)
    return (pieces & 0xFFFFFFFF | 1 << 31) << 32 | (whole ^ whole << 16) & 0xFFFF0000 | HASH_COLLISIONS


def decode_name(name: bytes) -> str:
    """Decode UTF-8 without losing other bytes."""
    return name.decode(errors="surrogateescape")
