"""Take a snapshot: a new PFS under each node's super-root, which shares the flushed blocks of its source."""

from ascent import parent
from locking import remove_members, unlock
from structures import BLOCK_TABLE, OP_FLAGS, PFS_CLID, PFS_FSID, PFS_SUBTYPE, PFS_TYPE, Below, Chain, Cluster, Inode
from vote import trusted
from writes import end_write, modify_ip, writable_under

from hammer2_spec.vocabulary import CLUSTER_WROK, BrefFlag, Delete, Insert, OpFlag, PfsSubtype, PfsType


def snapshot(below: Below, cluster: Cluster, name: str) -> int:
    """Take a snapshot of a flushed root that is locked exclusively. Return an error or 0."""
    below.kprintf("snapshot")
    below.dirhash(name)
    granted = cluster.flags & CLUSTER_WROK
    super_roots = parent(below, cluster)  # F41: they are above the source, so they are locked in that order
    granted &= cluster.flags
    slots, failed = writable_under(super_roots, cluster)

    roots: dict[int, tuple[Inode, Cluster]] = {}
    first = None
    for slot in slots:  # F28: every writable node takes its own snapshot
        source = cluster.member(slot)
        if source.data is None:
            failed.append(slot)
            continue
        created = below.inode_create(source.hmp, name, Insert.PFSROOT)
        if created is None:
            failed.append(slot)
            continue
        roots[slot] = created
        ip, root = created
        data = modify_ip(below, ip, root, 0)
        if data is None:
            failed.append(slot)
            continue
        chain = root.member(root.focus)
        mark_as_snapshot(below, chain, data, first)
        if first is None:
            first = bytes(data)
        data[BLOCK_TABLE] = source.data[BLOCK_TABLE]
        chain.bref.mirror_tid = source.bref.mirror_tid  # F42: with tid 0, it would look like an empty PFS
        below.flush(chain)

    remove_members(below, cluster, failed)
    error = end_write(cluster, granted)
    for slot, (ip, root) in roots.items():
        if error or slot in failed:
            destroy(below, root)
        below.inode_unlock_ex(ip, root)
    unlock(below, super_roots)
    return error


def mark_as_snapshot(below: Below, chain: Chain, data: bytearray, first: bytes | None) -> None:
    """Turn a new directory into the root of a PFS. All nodes use the ids in the inode of the first."""
    chain.bref.bflags |= BrefFlag.PFSROOT
    data[OP_FLAGS] |= OpFlag.PFSROOT
    data[PFS_TYPE] = PfsType.MASTER
    data[PFS_SUBTYPE] = PfsSubtype.SNAPSHOT
    if first is None:
        below.uuidgen(chain, PFS_FSID.start)
        below.uuidgen(chain, PFS_CLID.start)
    else:
        data[PFS_FSID] = first[PFS_FSID]
        data[PFS_CLID] = first[PFS_CLID]


def destroy(below: Below, root: Cluster) -> None:
    """Delete one node's root of a failed snapshot, unless its super-root cannot be read."""
    above = parent(below, root)
    for slot in trusted(above):
        below.chain_delete(above.member(slot), root.member(slot), Delete.PERMANENT)
    unlock(below, above)
