"""What the nodes of the theorem hold: two directories, the root and one below it, with files of one block.

A file can stand in a few *places*. Its *content* is two bytes, of which the first fills the first 512 bytes of its
block, and the second the rest.
"""

from dataclasses import dataclass
from enum import Enum
from typing import Final, NamedTuple

from hammer2_plain.structures import Chain
from hammer2_spec.vocabulary import INODE_BYTES, KEY_MAX, BrefType

EPOCH: Final = 1 << 32
BLANK: Final = 0
"""The tids of a blank disk."""
ROOT: Final = 0
DIRECTORIES: Final = range(2)
RETIRED_DIRECTORY: Final = 2
"""The number of the chain that stands for each directory from before a remount."""

EMPTY: Final = bytes([0, 0])
FIRST_CONTENT: Final = bytes([1, 1])
JUNK: Final = bytes([255, 254])


class Kind(NamedTuple):
    """The type and the size of the files."""

    type: int
    bytes: int


KINDS: Final = {
    "DATA": Kind(BrefType.DATA, INODE_BYTES),
    "INODE": Kind(BrefType.INODE, INODE_BYTES),
    "LARGE": Kind(BrefType.DATA, 2 * INODE_BYTES),
}


class Place(NamedTuple):
    """A name that a file can have."""

    directory: int
    key: int


PLACES: Final = (Place(0, 0), Place(0, 1), Place(0, KEY_MAX), Place(1, 0), Place(1, 1))
"""In ascending order. At the start, only the first has a file. The proof takes any directories and keys."""


class Entry(NamedTuple):
    """The block of a file or of a directory."""

    content: bytes
    tid: int
    is_modified: bool = False


class Disk(NamedTuple):
    """A node's stored copy of the PFS."""

    tids: tuple[int, ...]
    """Of each directory."""
    entries: tuple[Entry | None, ...]
    """In each place."""
    time: int = 0
    """The step whose flush has first stored this."""

    @property
    def tid(self) -> int:
        """The tid of the root."""
        return self.tids[ROOT]

    def contents(self) -> list[bytes | None]:
        """Return what stands in each place."""
        return [None if entry is None else entry.content for entry in self.entries]


class LateWrite(NamedTuple):
    """What a write that has timed out will store if it lands."""

    disk: Disk
    volume_tid: int


class State(Enum):
    """Where a chain is."""

    ATTACHED = 1
    DETACHED = 2
    DESTROYED = 3
    """It was deleted permanently."""
    RETIRED = 4
    """It is from before a remount."""


@dataclass(eq=False)
class Record:
    """What the chain layer knows of a chain. The port can change a chain, and so the layer keeps its own copy."""

    chain: Chain
    node: int
    is_directory: bool
    place: int
    """The place in which a file has last stood, or the number of a directory."""
    entry: Entry
    state: State
    references: int = 0
    locks: int = 0

    def hold(self, references: int, locks: int) -> None:
        """Add to the counts, and show them in the chain."""
        self.references += references
        self.locks += locks
        self.chain.refs, self.chain.locks = self.references, self.locks
        assert self.references >= self.locks, "a lock must keep its reference"
