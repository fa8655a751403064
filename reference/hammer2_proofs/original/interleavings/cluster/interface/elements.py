"""Find, make and edit single elements with the operations. The end of the lock releases the clusters."""

from collections.abc import Callable, Mapping
from itertools import count
from typing import Any, Final, NamedTuple, Protocol, cast

from hammer2_cluster.reference import FILE_NAME
from hammer2_cluster.reference import operations as op
from hammer2_cluster.storage.tree.freemap import Freemap
from hammer2_cluster.storage.tree.inode_data import DIRECTORY, REGULAR_FILE, TABLE_AT, InodeData
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import expect
from hammer2_spec.vocabulary import SET_COUNT, OpFlag

FILE: Final = op.dirhash(FILE_NAME)
FREE_KEY: Final = 5
LARGEST_BLOCK: Final = 1 << 16
TEXT: Final = slice(TABLE_AT, TABLE_AT + 3)
"""The first embedded bytes of an inode."""
TIME_AT: Final = 16
"""A field of an inode that the cluster does not interpret."""
_SECOND_TIME: Final = slice(TIME_AT + 8, TIME_AT + 11)


class Caller(Protocol):
    """The part of a lock that these functions use."""

    @property
    def cluster(self) -> op.Cluster:
        """The locked inode."""

    def call(self, operation: Callable[..., Any], /, *arguments: object) -> Any:  # noqa: ANN401 - the operation's result
        """Run an operation."""


def find(lock: Caller, above: op.Cluster, key: int, flags: int = op.Lookup.ALWAYS) -> tuple[op.Cluster, Any]:
    """Return the parent after a lookup, and the element or None."""
    parent = lock.call(op.lookup_init, above, flags & op.Lookup.SHARED)
    return parent, lock.call(op.lookup, parent, 0, key, key, flags)[0]


def file_in(directory: Caller, flags: int = op.Lookup.ALWAYS) -> op.Cluster:
    """Return the file in the locked directory."""
    file: op.Cluster = find(directory, directory.cluster, FILE, flags)[1]
    return file


def super_root(directory: Caller) -> op.Cluster:
    """Return the parent of the locked directory."""
    parent: op.Cluster = directory.call(op.parent, directory.cluster)
    return parent


def writable(lock: Caller, cluster: op.Cluster) -> bytearray:
    """Modify an element, and return its data."""
    expect(lock.call(op.modify, cluster, 0), 0)
    data: bytearray = lock.call(op.wdata, cluster).data
    return data


def edit(lock: Caller, cluster: op.Cluster, offset: int, data: bytes | bytearray) -> None:
    """Replace bytes between ``modify`` and ``modsync``."""
    writable(lock, cluster)[offset : offset + len(data)] = data
    expect(lock.call(op.modsync, cluster), 0)


def make_block(
    lock: Caller, above: op.Cluster, key: int, keybits: int = 16, size: int = 1024, block_type: int = op.BrefType.DATA
) -> op.Cluster:
    """Create an element of zeros."""
    error, new = lock.call(op.create, None, find(lock, above, key)[0], None, key, keybits, block_type, size, 0)
    expect(error, 0)
    return cast("op.Cluster", new)


def make_inode(lock: Caller, above: op.Cluster, key: int, **fields: Any) -> op.Cluster:  # noqa: ANN401 - passed on to InodeData
    """Create an inode, which is a directory by default."""
    new = make_block(lock, above, key, 0, block_type=op.BrefType.INODE)
    data = bytearray(TABLE_AT)
    fields.setdefault("type", DIRECTORY)
    InodeData(**fields).write(data)
    edit(lock, new, 0, data)
    return new


def fill(lock: Caller, above: op.Cluster, freemap: Freemap, free_bytes: int) -> None:
    """Create blocks of falling sizes, for as long as they leave so many bytes free."""
    keys = count(SET_COUNT * LARGEST_BLOCK, LARGEST_BLOCK)
    for radix in (16, 15, 14, 13, 12, 10):
        while freemap.has_extents(radix, 1) and freemap.free_bytes - (1 << radix) >= free_bytes:
            make_block(lock, above, next(keys), size=1 << radix)


class Element(NamedTuple):
    """The element of a form, in the directory."""

    key: int
    keybits: int
    text: slice
    """Three bytes that can be edited."""
    has_children: bool = False
    """Its first child has the key 0, and a text at ``TEXT``."""

    def found_in(self, directory: Caller, flags: int = op.Lookup.ALWAYS) -> op.Cluster:
        """Return the element in the locked directory."""
        element: op.Cluster = find(directory, directory.cluster, self.key, flags)[1]
        return element

    def set_text(self, directory: Caller, text: bytes) -> None:
        """Edit the element, and its first child."""
        element = self.found_in(directory)
        edit(directory, element, self.text.start, text)
        if self.has_children:
            edit(directory, find(directory, element, 0)[1], TEXT.start, text)


ELEMENTS: Final[Mapping[str, Element]] = {
    "file": Element(FILE, 0, TEXT),
    "directory": Element(1 << 40, 0, _SECOND_TIME, has_children=True),
    "data block": Element(2 << 40, 16, TEXT),
    "block table": Element(3 << 40, 0, _SECOND_TIME, has_children=True),
}
"""The file has embedded data. The last one is a file with so many data blocks that it needs an indirect block."""


def make_element(directory: Caller, name: str) -> None:
    """Create one of the elements other than the file."""
    key = ELEMENTS[name].key
    if name == "data block":
        make_block(directory, directory.cluster, key)
    elif name == "directory":
        inode = make_inode(directory, directory.cluster, key)
        make_inode(directory, inode, 0, type=REGULAR_FILE, op_flags=OpFlag.DIRECTDATA)
    else:
        inode = make_inode(directory, directory.cluster, key, type=REGULAR_FILE)
        for number in range(SET_COUNT + 1):
            make_block(directory, inode, number * LARGEST_BLOCK)


def element_of(cluster: op.Cluster) -> Element:
    """Return the one of the elements that a cluster holds."""
    keys = {chain.bref.key for _, chain in cluster.members()}
    return next(element for element in ELEMENTS.values() if element.key in keys)
