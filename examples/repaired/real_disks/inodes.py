"""Names and files as keys and blocks. Each change becomes visible by one write of the port, and so is atomic.

A name has two keys, for two versions, and the higher version counts. A new one is built at a key that has no name, and
then moved to the free key. Before a move to another name, an inode gets both names, and its key says which one it has.
"""

import struct
from hashlib import blake2b
from typing import NamedTuple, Self

Path = tuple[str, ...]

FIRST_NAMED_KEY = 1 << 63
SCRATCH_KEY = 0
"""The key in the root at which an inode is built."""
MAX_NAME_BYTES = 127

FIELDS = slice(0x0E0, 0x200)
"""The part of an inode that neither the port nor the chain layer reads."""
_FORMAT = struct.Struct("<?15xQQ256s")


def keys_of(name: str) -> tuple[int, int]:
    """Return the keys of a name's two versions."""
    key = int.from_bytes(blake2b(name.encode(), digest_size=8).digest()) | FIRST_NAMED_KEY | 1
    return key - 1, key


def names_in(path: str) -> Path:
    """Split a path such as ``docs/notes.txt``. Raises ValueError."""
    if not isinstance(path, str):
        raise TypeError(f"a path is a str, not {type(path).__name__}")
    names = tuple(name for name in path.split("/") if name)
    for name in names:
        if name in (".", "..") or "\0" in name or len(name.encode()) > MAX_NAME_BYTES:
            raise ValueError(f"{path!r}: a name has at most {MAX_NAME_BYTES} bytes and no NUL, and is not . or ..")
    return names


class Inode(NamedTuple):
    """A file or a directory. A root that is only formatted has zeros, and so is a directory."""

    is_file: bool = False
    version: int = 0
    size: int = 0
    names: tuple[str, ...] = ()

    @classmethod
    def unpack(cls, data: bytes) -> Self:
        """Read the block of an inode."""
        is_file, version, size, names = _FORMAT.unpack(data[FIELDS])
        return cls(is_file, version, size, tuple(names.rstrip(b"\0").decode().split("/")))

    def pack(self) -> bytes:
        """Return the content of FIELDS."""
        return _FORMAT.pack(self.is_file, self.version, self.size, "/".join(self.names).encode())

    def name_at(self, key: int) -> str:
        """Return the name that the inode has at this key."""
        return next(name for name in self.names if key in keys_of(name))
