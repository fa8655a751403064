"""The fields of hammer2_inode_data (1024 bytes) that this store uses.

Fields whose offsets are known from the original's cluster layer have the same offsets here.
"""

import struct
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from hammer2_spec.vocabulary import EMBEDDED_BYTES, INODE_BYTES, OpFlag

VERSION: Final = 1
NAME_MAX: Final = 255

OP_FLAGS_AT: Final = 0x051
TABLE_AT: Final = 0x200
"""The block table, or embedded data: the union u."""

DIRECTORY: Final = 1
REGULAR_FILE: Final = 2
WHITEOUT: Final = 10
"""The type of a soft master's record that it has removed a file."""
SUPERSEDED: Final = 11
"""The type of a soft write that a later one has replaced. It keeps its digests, and no content."""

_FIELDS: Final = struct.Struct(
    "<H"  # 0x000 version
    "x"
    "B"  # 0x003 pfs_subtype
    "76x"
    "B"  # 0x050 type
    "B"  # 0x051 op_flags
    "14x"
    "Q"  # 0x060 size
    "Q"  # 0x068 the key of the origin
    "Q"  # 0x070 its tid
    "8x"
    "H"  # 0x080 name_len
    "4x"
    "B"  # 0x086 pfs_nmasters
    "B"  # 0x087 pfs_type
    "8x"
    "16s"  # 0x090 pfs_clid
    "16s"  # 0x0A0 pfs_fsid
    "80x"
    "256s"  # 0x100 filename
)
_UNUSED: Final = (
    (0x002, 0x003),
    (0x004, 0x050),
    (0x052, 0x060),
    (0x078, 0x080),
    (0x082, 0x086),
    (0x088, 0x090),
    (0x0B0, 0x100),
)
assert _FIELDS.size == TABLE_AT == INODE_BYTES - EMBEDDED_BYTES  # noqa: S101 - the format must match the constants


class FileId(NamedTuple):
    """The key and the mirror_tid of a file's first inode. All versions of the file share it, and no other file does."""

    key: int
    tid: int


NO_ORIGIN: Final = FileId(0, 0)


@dataclass(slots=True)
class InodeData:
    """The fields before the union."""

    pfs_subtype: int = 0
    type: int = 0
    """DIRECTORY or REGULAR_FILE."""
    op_flags: int = 0
    size: int = 0
    """A file's size in bytes."""
    pfs_nmasters: int = 0
    pfs_type: int = 0
    pfs_clid: bytes = bytes(16)
    """The cluster that the PFS belongs to."""
    pfs_fsid: bytes = bytes(16)
    """The filesystem, unique to this PFS on this node."""
    name: bytes = b""
    """The file name, or the label of a PFS root."""
    origin: FileId = NO_ORIGIN
    """The file's id, from its first rename or partial write on."""
    block: bytes = field(default=b"", compare=False, repr=False)
    """The bytes that were read. ``write`` keeps those that belong to no field here."""

    @classmethod
    def read(cls, data: bytes | bytearray) -> "InodeData":
        """Parse an inode's block."""
        fields = _FIELDS.unpack_from(data)
        _, subtype, kind, flags, size, key, tid, name_len, nmasters, pfs_type, clid, fsid, name = fields
        origin = FileId(key, tid)
        block = bytes(data[:TABLE_AT])
        return cls(subtype, kind, flags, size, nmasters, pfs_type, clid, fsid, name[:name_len], origin, block)

    def write(self, data: bytearray) -> None:
        """Store the fields in an inode's block, leaving the union unchanged."""
        _FIELDS.pack_into(
            data,
            0,
            VERSION,
            self.pfs_subtype,
            self.type,
            self.op_flags,
            self.size,
            *self.origin,
            len(self.name),
            self.pfs_nmasters,
            self.pfs_type,
            self.pfs_clid,
            self.pfs_fsid,
            self.name,
        )
        for first, end in _UNUSED if self.block else ():
            data[first:end] = self.block[first:end]


def is_direct(data: bytes | bytearray) -> bool:
    """Return whether the union holds the file's data instead of a block table."""
    return bool(data[OP_FLAGS_AT] & OpFlag.DIRECTDATA)
