"""The mark of a soft member: a hidden inode in the live tree, which is committed and resynchronized like a file.

Releases up to 0.5.0 take it for the tombstone of a snapshot, and leave it alone.
"""

from dataclasses import dataclass
from typing import Final, NamedTuple

from hammer2_cluster.core.errors import DamagedError
from hammer2_cluster.core.unknown import Unknown
from hammer2_cluster.storage.files.catalog import MARKS
from hammer2_cluster.storage.files.directory import shown
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.files.replicas import UNNAMED, Copies, Replicas, leading
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chains import UUID_BYTES
from hammer2_cluster.storage.tree.inode_data import REGULAR_FILE, InodeData
from hammer2_spec.vocabulary import EMBEDDED_BYTES, OpFlag

NO_BATCH: Final = bytes(UUID_BYTES)
"""The id in the mark of a member that has never merged."""


class Conflict(NamedTuple):
    """A soft write that a merge did not apply, because the quorum had changed the file too."""

    name: bytes
    """The file that keeps the quorum's content."""
    copy: bytes | None
    """The new file with the soft content. None if the soft write was a removal."""

    def __str__(self) -> str:
        if self.copy is None:
            return f"{shown(self.name)} was not removed, because the soft writer had not read the masters' version"
        cause = "was changed on both sides, or not read first"
        return f"{shown(self.name)} {cause}; the soft master's version is {shown(self.copy)}"


class Unread(NamedTuple):
    """A range of keys in a batch, whose writes a merge could not read, or has left out together with such writes."""

    batch_key: int
    first: int
    last: int


class Mark(NamedTuple):
    """The quorum's record of a soft member."""

    pfs_type: int
    """It outlives the member's disk, so that a new disk gets the same type."""
    batch_id: bytes = NO_BATCH
    """The last batch that was merged."""
    conflicts: tuple[Conflict, ...] = ()
    """Those of that merge, after any earlier ones that no caller had been given."""
    unread: tuple[Unread, ...] = ()
    """The writes that stay pending, although the mark covers their batches."""
    stray_id: bytes = NO_BATCH
    """The id in the member's own mark, when a merge last found that it did not fit. That tree must be kept."""


@dataclass(frozen=True, slots=True)
class LostMark(Unknown):
    """A mark that could not be read."""

    entry: Entry | None = None
    """None if the directory block that would list it could not be read."""

    def error(self, node: int) -> DamagedError:
        """Return the refusal of a merge, if this is the quorum's mark."""
        entry = "that ls names" if self.entry is None else shown(UNNAMED + b"%x" % self.entry.key)
        return DamagedError(
            f"node {node}: the masters cannot read which of its writes they have merged; run resync, and if that "
            f"does not help, remove the entry {entry} from the masters; the writes then replace no file"
        )


def _name_of(node: int) -> bytes:
    return b"soft member %d" % node


def is_mark(key: int, inode: bytes | bytearray) -> bool:
    """Return whether an inode of the root is a mark. The operations can also put other elements at those keys."""
    return key in MARKS and InodeData.read(inode).name == _name_of(MARKS.index(key))


async def read_marks(
    own: tuple[Replicas, Copies], quorum: tuple[Replicas, Copies], node: int
) -> tuple[Mark | LostMark | None, Mark | LostMark | None]:
    """Return a node's mark in its own live tree and in the quorum's. If they are one block, either copy will do."""
    marks = await read_mark(*own, node), await read_mark(*quorum, node)
    for lost, other, (replicas, live) in ((*marks, quorum), (*marks[::-1], own)):
        if isinstance(lost, LostMark) and lost.entry is not None and isinstance(other, Mark):
            file = await replicas.element(live, MARKS[node])
            if isinstance(file, dict) and leading(file)._replace(data_off=lost.entry.data_off) == lost.entry:
                return other, other
    return marks


async def read_mark(replicas: Replicas, live: Copies, node: int) -> Mark | LostMark | None:
    """Return a node's mark in a live tree, or None if it has none."""
    key = MARKS[node]
    file = await replicas.element(live, key)
    if isinstance(file, Unknown):
        return LostMark()
    if file is None:
        return None
    try:
        block = await replicas.inode(file)
        if not is_mark(key, block):
            return None
        inode = InodeData.read(block)
        names = b"".join([piece async for piece in replicas.pieces(file)]).split(b"\0")[:-1]
    except DamagedError:
        return LostMark(leading(file))
    pairs = [*zip(names[::2], names[1::2], strict=True)]
    conflicts = tuple(Conflict(name, copy or None) for name, copy in pairs if name)
    unread = tuple(Unread(*map(int, numbers.split())) for name, numbers in pairs if not name)
    return Mark(inode.pfs_type, inode.pfs_fsid, conflicts, unread, inode.pfs_clid)


async def write_mark(filesystem: Filesystem, node: int, mark: Mark) -> None:
    """Store a node's mark. Raises NoSpaceError, UnavailableError."""
    content = b"".join(b"%s\0%s\0" % (name, copy or b"") for name, copy in mark.conflicts)
    content += b"".join(b"\0%d %d %d\0" % part for part in mark.unread)
    inode = InodeData(
        type=REGULAR_FILE,
        op_flags=OpFlag.DIRECTDATA if len(content) <= EMBEDDED_BYTES else 0,
        size=len(content),
        pfs_type=mark.pfs_type,
        pfs_clid=mark.stray_id,
        pfs_fsid=mark.batch_id,
        name=_name_of(node),
    )
    await filesystem.replace_entry(MARKS[node], inode, content)
