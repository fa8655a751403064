"""The snapshot catalog: hidden inodes in the live tree that say which snapshots exist.

A record is written, committed and resynchronized like a file, which orders snapshots with all other writes. The PFS
that holds a snapshot's content on a node counts only while a record names it.

Snapshots from before the catalog have no record. They exist until a tombstone says otherwise, so nothing is migrated.
"""

from collections.abc import Sequence
from dataclasses import replace
from hashlib import blake2b
from typing import Final, NamedTuple

from hammer2_cluster.core.errors import DamagedError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.unknown import Unknown
from hammer2_cluster.original.life_cycle import from_chain
from hammer2_cluster.original.locking import resolve, unlock
from hammer2_cluster.original.objects import Pfs
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.original.snapshot import snapshot
from hammer2_cluster.storage.files.blocks import Gap, common_gaps, remains_of
from hammer2_cluster.storage.files.directory import check, edit_inode, find, inode_of, remove_key, shown
from hammer2_cluster.storage.files.pfs import super_root
from hammer2_cluster.storage.files.replicas import (
    UNNAMED,
    Copies,
    Elements,
    Incomplete,
    Range,
    Replicas,
    at_key,
    gaps_in,
    leading,
    readable_part,
)
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import UUID_BYTES, StoredChains, dirhash
from hammer2_cluster.storage.tree.check_codes import matches
from hammer2_cluster.storage.tree.inode_data import REGULAR_FILE, InodeData
from hammer2_spec.semantics import REPAIRED, Semantics
from hammer2_spec.vocabulary import DIRHASH_VISIBLE, KEY_MAX, MAXCLUSTER, OpFlag, PfsSubtype, PfsType, Resolve

GIVEN_UP: Final = MAXCLUSTER
"""The key of the hidden inode that is rewritten whenever a lost inode or directory block is removed."""
MARKS: Final = range(GIVEN_UP + 1, GIVEN_UP + 1 + MAXCLUSTER)
"""The keys of the hidden inodes that record the soft members, by node."""
RECORDS: Final = (MARKS.stop, DIRHASH_VISIBLE - 1)
"""The keys of records: that of the snapshot's PFS, without the visible bit."""
DELETED: Final = bytes(UUID_BYTES)
"""The cluster id in a tombstone."""
_CATALOGED: Final = 1
"""The size field of a snapshot's root if it needs a record, and of a record that must leave a tombstone."""


class Snapshot(NamedTuple):
    """A snapshot that exists."""

    label: bytes
    copies: Copies
    """Its readable roots, the newest first. There may be none on the nodes present."""


class Catalog(NamedTuple):
    """The snapshots of one version, by the key of their PFS."""

    snapshots: dict[int, Snapshot]
    obsolete: dict[int, Copies]
    """Roots of snapshots that were deleted or never committed."""
    uncataloged: set[int]
    """Keys at which a node may hold a snapshot from before the catalog."""

    foreign: set[int]
    """Keys of other PFSs that are not snapshots."""
    unknown: Sequence[Range] = ()
    """Keys at which a snapshot may be missing from ``snapshots``, or may be listed there after its deletion."""

    @property
    def deleted(self) -> dict[int, Copies]:
        """The obsolete roots whose key no snapshot has taken since."""
        return {key: copies for key, copies in self.obsolete.items() if copies and key not in self.snapshots}

    @property
    def nameless(self) -> set[int]:
        """The keys of the snapshots whose labels are unknown, and made up."""
        return {key for key, (label, copies) in self.snapshots.items() if not copies and label.startswith(UNNAMED)}

    def key_of(self, label: bytes) -> int | None:
        """Return the key of a snapshot, or None if it does not exist. Raises DamagedError if that is unknown."""
        key = next((key for key, snapshot in self.snapshots.items() if snapshot.label == label), None)
        if key is None and dirhash(label) in self.nameless:
            return dirhash(label)
        if key is None and self.is_unknown(dirhash(label)):
            raise DamagedError(f"the block that lists the snapshot {shown(label)} cannot be read on any node present")
        return key

    def is_unknown(self, key: int) -> bool:
        """Return whether the lack of a snapshot at a key proves nothing."""
        return any(first <= key <= last for first, last in self.unknown)

    def record(self, key: int, label: bytes, clid: bytes) -> InodeData | None:
        """Return the record to store for a snapshot, or None if a deletion needs no tombstone."""
        if clid == DELETED and key not in self.uncataloged:
            return None
        size = _CATALOGED if key in self.uncataloged else 0
        return InodeData(type=REGULAR_FILE, op_flags=OpFlag.DIRECTDATA, size=size, pfs_clid=clid, name=label)


async def soft_members(replicas: Replicas, live: Copies) -> set[int] | Unknown:
    """Return the nodes that have a mark in a live tree."""
    marks = await replicas.children(live, MARKS[0], MARKS[-1])
    return marks if isinstance(marks, Incomplete) else {MARKS.index(key) for key in marks}


async def read_catalog(replicas: Replicas, live: Copies, roots: Elements | Incomplete) -> Catalog:
    """Match the records of a live tree with the nodes' PFS roots. An unreadable record deletes nothing.

    For each key, one inode decides whether the snapshot exists, and with which cluster id:

    - If the record is readable, it decides.
    - If a record may exist but is unreadable, or no root is readable, the newest root or a stand-in decides.
    - If there is no record, only a root from before the catalog keeps the snapshot.

    An empty ``InodeData`` has the cluster id DELETED. Roots with another id than the deciding one are obsolete.
    """
    records = await replicas.children(live, *RECORDS)
    catalog = Catalog({}, {}, set(), set(), _unknown_keys(live, records, roots))
    current_nodes = {node for node, root in live.items() if root.mirror_tid == leading(live).mirror_tid}
    keys = {*readable_part(roots), *(key | DIRHASH_VISIBLE for key in readable_part(records))}
    for key in sorted(keys - {leading(live).key}):
        record = at_key(records, key & ~DIRHASH_VISIBLE)
        held_roots = readable_part(roots).get(key, {})
        inodes = await _inodes(replicas, held_roots)
        if any(inode.pfs_subtype != PfsSubtype.SNAPSHOT for inode in inodes.values()):
            catalog.foreign.add(key)
            continue
        uncataloged_inodes = [inode for inode in inodes.values() if inode.size != _CATALOGED]
        content = await replicas.content(record) if isinstance(record, dict) else record
        if isinstance(content, bytes):
            deciding = InodeData.read(content)
        elif content is not None or not inodes:
            name = await replicas.name(record if isinstance(record, dict) else held_roots)
            deciding = next(iter(inodes.values()), InodeData(name=name, pfs_clid=b"unknown"))
            if record is None:
                damaged_roots = [remains_of(await replicas.read(node, root)) for node, root in held_roots.items()]
                needs_record = any(map(_needs_record, held_roots.values(), damaged_roots, strict=True))
                if needs_record or await _has_had_a_record(replicas, live, held_roots):
                    deciding = InodeData()
                elif not any(damaged_roots) and current_nodes - held_roots.keys():
                    # Its holders fail, and so count as absent.
                    catalog.uncataloged.add(key)
                    continue
        else:
            deciding = uncataloged_inodes[0] if uncataloged_inodes else InodeData()
        if uncataloged_inodes or deciding.size == _CATALOGED or not inodes:
            catalog.uncataloged.add(key)
        if deciding.pfs_clid == DELETED:
            catalog.obsolete[key] = held_roots
        else:
            copies = {node: held_roots[node] for node, inode in inodes.items() if inode.pfs_clid == deciding.pfs_clid}
            catalog.snapshots[key] = Snapshot(deciding.name, copies)
            catalog.obsolete[key] = {node: held_roots[node] for node in inodes if node not in copies}
    return catalog


def _unknown_keys(live: Copies, records: Elements | Incomplete, roots: Elements | Incomplete) -> list[Range]:
    """Return the keys of the snapshots whose record could not be looked up, or whose root on no node."""
    unread = [Gap(DIRHASH_VISIBLE, KEY_MAX, 0, 0)]
    for node in live:
        unread = common_gaps(unread, [gap for gap in gaps_in(roots) if gap.node == node])
    unrecorded = [(gap.first | DIRHASH_VISIBLE, gap.last | DIRHASH_VISIBLE) for gap in gaps_in(records)]
    return unrecorded + [(gap.first, gap.last) for gap in unread]


async def _inodes(replicas: Replicas, held: Copies) -> dict[int, InodeData]:
    newest_first = sorted(held.items(), key=lambda item: -item[1].mirror_tid)
    blocks = {node: await replicas.read(node, entry) for node, entry in newest_first}
    return {node: InodeData.read(block) for node, block in blocks.items() if isinstance(block, bytes)}


async def _has_had_a_record(replicas: Replicas, live: Copies, held: Copies) -> bool:
    """Return whether a lagging holder of a root still has its record. Then the last version has deleted that."""
    for node, root in held.items():
        if node in live and isinstance(await replicas.element({node: live[node]}, root.key & ~DIRHASH_VISIBLE), dict):
            return True
    return False


def _needs_record(root: Entry, remains: bytes) -> bool:
    """Return whether a damaged root is that of a cataloged snapshot, and its damage is not what makes it look so."""
    if not remains or (inode := InodeData.read(remains)).size != _CATALOGED:
        return False
    uncataloged = bytearray(remains)
    replace(inode, size=0).write(uncataloged)
    return not matches(root.methods, root.check, uncataloged)


async def drop_copy(root: StoredChain, key: int) -> None:
    """Remove a snapshot's PFS from the node of a live root, in memory. Raises FilesystemError."""
    chains = StoredChains([])
    on = Sequential(chains, REPAIRED)
    cparent = await super_root(on, chains, root.volume)
    try:
        await remove_key(on, cparent, key)
    finally:
        await unlock(on, cparent)


async def make_copy(root: StoredChain, label: bytes, semantics: Semantics) -> bytes:
    """Snapshot a flushed root on its node, in memory, and return the snapshot's cluster id. Raises FilesystemError."""
    volume = root.volume

    def derived_id(_hmp: int, field: int) -> bytes:
        """Give all nodes the same id without a message between them."""
        origin = volume.header.clid, root.bref.mirror_tid, label, field
        return blake2b(repr(origin).encode(), digest_size=UUID_BYTES).digest()

    chains = StoredChains([*[None] * volume.hmp, volume], uuids=derived_id)
    on = Sequential(chains, semantics)
    await chains.lock(root, Resolve.ALWAYS)
    alone = from_chain(on, root)
    alone.pmp = Pfs(0, [PfsType.MASTER, *[PfsType.NONE] * (MAXCLUSTER - 1)], 1)
    resolve(on, alone)
    check(await snapshot(on, alone, label.decode("utf-8", "surrogateescape")), alone)
    await unlock(on, alone)
    cparent = await super_root(on, chains, volume)
    made = deref((await find(on, cparent, label))[0])
    inode = inode_of(made)
    inode.pfs_nmasters = deref(root.pmp).pfs_nmasters
    inode.size = _CATALOGED
    await edit_inode(on, made, inode)
    await unlock(on, made)
    await unlock(on, cparent)
    return inode.pfs_clid
