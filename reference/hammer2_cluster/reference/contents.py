"""The directory of a reference cluster: its first version, and the version that a disk holds."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache, lru_cache
from itertools import count
from typing import Final, NamedTuple

from hammer2_cluster.core.errors import DamagedError
from hammer2_cluster.core.unknown import known
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.membership import SOFT_TYPES
from hammer2_cluster.original.modifying import TABLE
from hammer2_cluster.original.objects import Blockref
from hammer2_cluster.reference.disk import Disk, Image
from hammer2_cluster.replication.local import Store
from hammer2_cluster.replication.outbox.batches import SoftView
from hammer2_cluster.replication.outbox.marks import is_mark
from hammer2_cluster.replication.outbox.member import flushed_volume, record_types
from hammer2_cluster.storage.files.blocks import Block, Unreadable
from hammer2_cluster.storage.files.catalog import MARKS
from hammer2_cluster.storage.files.filesystem import Filesystem, mount
from hammer2_cluster.storage.files.fsck import Kind, problems_of
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.files.replicas import Copies, Incomplete, Replicas
from hammer2_cluster.storage.tree.blockref import GIVEN_UP_CHECK, Entry
from hammer2_cluster.storage.tree.chain import table_in
from hammer2_cluster.storage.tree.chains import UUID_BYTES, dirhash
from hammer2_cluster.storage.tree.check_codes import matches
from hammer2_cluster.storage.tree.inode_data import TABLE_AT, InodeData, is_direct
from hammer2_cluster.storage.tree.volume import entries_in
from hammer2_cluster.storage.tree.volume_header import confirmed_tid, generations
from hammer2_spec.effects.modifying import PFS_FSID, PFS_TYPE
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import DIRHASH_LOMASK, EMBEDDED_BYTES, MAXCLUSTER, BrefType, PfsType

FILE_NAME: Final = b"file"
"""The entry that ``ReferenceCluster.lock`` locks."""
MAX_DATA_BYTES: Final = EMBEDDED_BYTES
"""The most data in one entry, which is the size that fits into its inode."""
OF_A_LIVE_ROOT: Final = (PFS_TYPE, PFS_FSID)
"""The fields of the live root that belong to one node."""


class Version(NamedTuple):
    """One node's copy of a locked inode."""

    tid: int
    data: bytes | None
    """None for the directory."""


class Contents(NamedTuple):
    """The directory on one disk."""

    tid: int
    entries: Mapping[bytes, bytes]


class Element(NamedTuple):
    """All that the operations show of a block, except the fields that belong to one node.

    Those are its address, its check code, its block table, and the ``pfs_type`` and ``pfs_fsid`` of the live root.
    """

    key: int
    keybits: int
    type: int
    flags: int
    tid: int
    methods: int
    content: bytes | None
    """With zeros for the fields of one node. None if it is damaged."""
    below: tuple["Element", ...] | None = ()
    """None if a table is damaged."""

    @classmethod
    def of(cls, bref: Entry | Blockref, content: bytes | None, *, is_live_root: bool = False) -> "Element":
        """Return a block without the elements below it."""
        if content is not None and bref.type == BrefType.INODE and not is_direct(content):
            content = with_zeros(content, (TABLE, *OF_A_LIVE_ROOT) if is_live_root else (TABLE,))
        return cls(bref.key, bref.keybits, bref.type, bref.flags, bref.mirror_tid, bref.methods, content)


def with_zeros(inode: bytes, fields: Iterable[slice]) -> bytes:
    """Return an inode with zeros in some fields."""
    zeroed = bytearray(inode)
    for field in fields:
        zeroed[field] = bytes(len(zeroed[field]))
    return bytes(zeroed)


def new_disks(types: Sequence[int]) -> list[Disk]:
    """Return a formatted disk for each node, with an empty file on all of them."""
    stored_types = tuple(PfsType.SLAVE if pfs_type == PfsType.CACHE else pfs_type for pfs_type in types)
    return [Disk(formatted.durable) for formatted in _formatted(stored_types)]


@cache
def _formatted(types: tuple[int, ...]) -> list[Disk]:
    disks = [Disk() for _ in types]
    with filling(disks, types) as (store, filesystem):
        store.run(filesystem.put(FILE_NAME, [], 0))
        store.run(filesystem.flush())
    return disks


@contextmanager
def filling(disks: Sequence[Disk], types: Sequence[int]) -> Iterator[tuple[Store, Filesystem]]:
    """Format the disks, and yield a filesystem that writes to all of them, whatever their types."""
    ids = count(1)
    writes_to_all_types = REPAIRED._replace(believed_writes=False)
    # A soft member would take the focus of these writes, so it gets its type afterwards.
    hard_types = [PfsType.SLAVE if pfs_type in SOFT_TYPES else pfs_type for pfs_type in types]
    store = Store.make(disks, hard_types, lambda: next(ids).to_bytes(UUID_BYTES), semantics=writes_to_all_types)
    yield store, store.run(mount(store.on, store.chains, LABEL))
    for node, disk in enumerate(disks) if SOFT_TYPES.intersection(types) else ():
        at_once(record_types(disk, node, types))


def data_in(inode: bytes | bytearray) -> bytes:
    """Return the data that is embedded in an inode. An inode with a block table has none."""
    if not is_direct(inode):
        return b""
    return bytes(inode[TABLE_AT : TABLE_AT + InodeData.read(inode).size])


def listed_name(key: int, inode: bytes | bytearray) -> bytes:
    """Return an inode's name, or its key in hexadecimal if a lookup of that name would not find it."""
    name = InodeData.read(inode).name
    if dirhash(name) <= key <= dirhash(name) | DIRHASH_LOMASK:
        return name
    return b"%#x" % key


@lru_cache(maxsize=2 * MAXCLUSTER)
def contents_of(image: Image) -> Contents:
    """Return the last version that is confirmed in an image. Raises DamagedError if that is unreadable."""
    _, roots = _mounted(image)
    return Contents(roots[dirhash(LABEL)][0].mirror_tid, _entries_in(image, dirhash(LABEL)))


@lru_cache(maxsize=2 * MAXCLUSTER)
def snapshots_in(image: Image) -> Mapping[bytes, Mapping[bytes, bytes]]:
    """Return the entries of each snapshot in the same version, by label. Raises DamagedError if one is unreadable."""
    tree, roots = _mounted(image)
    snapshots: dict[bytes, Mapping[bytes, bytes]] = {}
    for key in sorted(roots.keys() - {dirhash(LABEL)}):
        if roots[key][0].type != BrefType.INODE:
            continue
        label = listed_name(key, at_once(tree.inode(roots[key])))
        snapshots[b"%#x" % key if label in snapshots else label] = _entries_in(image, key)
    return snapshots


@lru_cache(maxsize=2 * MAXCLUSTER)
def elements_in(image: Image) -> Mapping[int, Element]:
    """Return the directory and each snapshot in the same version, by key."""
    tree, roots = _mounted(image)
    return {key: at_once(_read_element(tree, root, is_live_root=key == dirhash(LABEL))) for key, root in roots.items()}


@lru_cache(maxsize=2 * MAXCLUSTER)
def damage_in(image: Image) -> tuple[int, ...]:
    """Return the offsets of the blocks with a wrong check code in the tree of the newest header, confirmed or not."""
    disk = Disk(image)
    damaged = []
    waiting = list(table_in(BrefType.VOLUME, bytes(at_once(generations(disk)).newest.sroot)))
    while waiting:
        entry = waiting.pop()
        if entry.check == GIVEN_UP_CHECK:
            continue
        data = at_once(disk.read(entry.offset, entry.length))
        if matches(entry.methods, entry.check, data):
            waiting += entries_in(entry.type, data)
        else:
            damaged.append(entry.offset)
    return tuple(damaged)


@lru_cache(maxsize=2 * MAXCLUSTER)
def miscounts_in(image: Image) -> tuple[str, ...]:
    """Describe the blocks whose count in the freemap is not the number of references to them."""
    problems = at_once(problems_of(Disk(image)))
    return tuple(str(problem) for problem in problems if problem.kind in (Kind.DOUBLE_USE, Kind.LEAK, Kind.COUNT))


@lru_cache(maxsize=2 * MAXCLUSTER)
def pending_in(image: Image, node: int) -> Mapping[bytes, bytes]:
    """Return the pending soft writes in an image, by name."""
    view = SoftView(at_once(flushed_volume(Disk(image), node)))
    return {name: data_in(at_once(view.replicas.inode(view.find(name)))) for name in view.pending_names()}


@lru_cache(maxsize=2 * MAXCLUSTER)
def _mounted(image: Image) -> tuple[Replicas, Mapping[int, Copies]]:
    """Return a reader of the last confirmed version, and the root of each PFS in it."""
    disk = Disk(image)

    async def read(_node: int, entry: Entry) -> Block:
        if entry.check == GIVEN_UP_CHECK:  # such a disk has no entries
            return bytes(entry.length)
        data = await disk.read(entry.offset, entry.length)
        return data if matches(entry.methods, entry.check, data) else Unreadable(data)

    headers = at_once(generations(disk))
    header = headers.current(confirmed_tid([headers]))
    tree = Replicas(read)
    return tree, known(at_once(tree.roots({0: table_in(BrefType.VOLUME, bytes(header.sroot))[0]})), "the super-root")


async def _read_element(tree: Replicas, copies: Copies, *, is_live_root: bool = False) -> Element:
    block = await tree.content(copies)
    element = Element.of(copies[0], block if isinstance(block, bytes) else None, is_live_root=is_live_root)
    if element.type != BrefType.INODE or (element.content is not None and is_direct(element.content)):
        return element
    children = await tree.children(copies)
    if isinstance(children, Incomplete):
        return element._replace(below=None)
    return element._replace(below=tuple([await _read_element(tree, child) for child in children.values()]))


def _entries_in(image: Image, root_key: int) -> dict[bytes, bytes]:
    elements = elements_in(image)[root_key].below
    if elements is None:
        raise DamagedError("a block of the directory is damaged")
    entries = {}
    for element in elements:
        if element.type != BrefType.INODE or (element.content is None and element.key in MARKS):
            continue
        if element.content is None:
            raise DamagedError(f"the inode at key {element.key:#x} is damaged")
        if not is_mark(element.key, element.content):
            entries[listed_name(element.key, element.content)] = data_in(element.content)
    return entries
