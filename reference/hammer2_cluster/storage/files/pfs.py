"""Creating, finding and deleting PFSs under the super-roots, and assembling their roots into a cluster."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from hammer2_cluster.core.errors import ExistsError, FilesystemError, NotFoundError, UnavailableError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import membership
from hammer2_cluster.original.data import rdata
from hammer2_cluster.original.life_cycle import from_chain
from hammer2_cluster.original.locking import lock, resolve, slots_of, unlock
from hammer2_cluster.original.lookups import lookup, next  # noqa: A004 - the original's name
from hammer2_cluster.original.objects import Cluster, Pfs
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.topology import delete
from hammer2_cluster.storage.files.directory import (
    about,
    check,
    check_name,
    create_inode,
    find,
    inode_of,
    must_have_answered,
    shown,
    trusted,
    wrong_with,
)
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import StoredChains, own
from hammer2_cluster.storage.tree.inode_data import DIRECTORY, InodeData
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_spec.vocabulary import (
    DIRHASH_VISIBLE,
    KEY_MAX,
    MAXCLUSTER,
    Error,
    Insert,
    Lookup,
    OpFlag,
    PfsType,
    Resolve,
)
from hammer2_spec.vote.resolve import majority

LABEL: Final = b"ROOT"
"""The label of the live PFS of a store."""


class Root(NamedTuple):
    """A PFS's entry in one node's super-root."""

    key: int
    inode: InodeData
    mirror_tid: int


def _root_in(cluster: Cluster) -> Root:
    """Describe the PFS root in a locked cluster. Raises UnavailableError."""
    focus = deref(trusted(cluster).focus)
    return Root(focus.bref.key, inode_of(cluster), focus.bref.mirror_tid)


async def super_root(on: Runner, chains: StoredChains, volume: Volume) -> Cluster:
    """Return one node's locked super-root."""
    root = deref(volume.super_root)
    await chains.lock(root, Resolve.ALWAYS)
    cluster = from_chain(on, root)
    resolve(on, cluster)
    return cluster


async def find_root(on: Runner, chains: StoredChains, volume: Volume, label: bytes) -> Root | None:
    """Find a node's PFS by label. Raises UnavailableError."""
    cparent = await super_root(on, chains, volume)
    try:
        cluster, _ = await find(on, cparent, label)
        if cluster is None:
            return None
        root = _root_in(cluster)
        await unlock(on, cluster)
        return root
    finally:
        await unlock(on, cparent)


async def roots_of(on: Runner, chains: StoredChains, volume: Volume) -> list[Root]:
    """Return all PFSs of a node. Raises UnavailableError."""
    cparent = await super_root(on, chains, volume)
    roots = []
    try:
        cluster, _ = await lookup(on, cparent, 0, DIRHASH_VISIBLE, KEY_MAX, Lookup.ALWAYS)
        while cluster is not None:
            roots.append(_root_in(cluster))
            cluster, _ = await next(on, cparent, cluster, 0, DIRHASH_VISIBLE, KEY_MAX, Lookup.ALWAYS)
        must_have_answered(cparent)
    finally:
        await unlock(on, cparent)
    return roots


async def create_pfs(on: Runner, chains: StoredChains, label: bytes, types: Sequence[int], clid: bytes) -> None:
    """Durably create an empty PFS in which node i has type types[i] (MASTER, SLAVE, ...).

    Raises ExistsError or FilesystemError.
    """
    check_name(label)
    nmasters = sum(kind == PfsType.MASTER for kind in types)
    for volume, kind in zip(chains.volumes, types, strict=True):
        if volume is None:
            continue
        inode = InodeData(
            type=DIRECTORY,
            op_flags=OpFlag.PFSROOT,
            pfs_type=kind,
            pfs_nmasters=nmasters,
            pfs_clid=clid,
            pfs_fsid=chains.uuids(volume.hmp, 0xA0),
            name=label,
        )
        await make_root(on, chains, volume, inode)
        await chains.sync(deref(volume.super_root))
        if volume.failed:
            raise FilesystemError(str(volume.failed))


async def make_root(on: Runner, chains: StoredChains, volume: Volume, inode: InodeData) -> None:
    """Create a PFS root on one node, in memory. Raises ExistsError, UnavailableError or NoSpaceError."""
    cparent = await super_root(on, chains, volume)
    cluster, key = await find(on, cparent, inode.name)
    if cluster is not None:
        raise ExistsError(f"{volume.name} has a PFS {shown(inode.name)}")
    await unlock(on, await create_inode(on, cparent, None, key, inode, Insert.PFSROOT))
    await unlock(on, cparent)


async def remove_pfs(on: Runner, chains: StoredChains, volume: Volume, label: bytes) -> bool:
    """Delete a node's PFS in memory, and return whether it existed. Raises UnavailableError."""
    cparent = await super_root(on, chains, volume)
    try:
        cluster, _ = await find(on, cparent, label)
        if cluster is None:
            return False
        check(await delete(on, cparent, cluster, 0), cluster)
        await unlock(on, cluster)
    finally:
        await unlock(on, cparent)
    return True


async def assemble(on: Runner, chains: StoredChains, label: bytes) -> tuple[Cluster, list[str]]:
    """Return a referenced cluster of a PFS's in-sync roots, and the reason why each other node is excluded.

    Raises NotFoundError or UnavailableError.
    """
    roots: list[Root | None] = []
    left_out = [""] * len(chains.volumes)
    unreadable = False
    for slot, volume in enumerate(chains.volumes):
        try:
            roots.append(None if volume is None else await find_root(on, chains, volume, label))
            if roots[-1] is None:
                left_out[slot] = "not there" if volume is None else f"has no {shown(label)}"
        except UnavailableError as error:
            roots.append(None)
            left_out[slot] = str(error) if volume is None else about(volume.name, error)
            unreadable = True
    known = [root for root in roots if root is not None]
    if not known:
        kind = UnavailableError if unreadable else NotFoundError
        raise kind(f"no node has a PFS {shown(label)}: {'; '.join(filter(None, left_out))}")
    newest = max(known, key=lambda root: root.mirror_tid).inode
    for slot, root in enumerate(roots):
        if root is not None and root.inode.pfs_clid != newest.pfs_clid:  # left from a deleted snapshot
            roots[slot] = None
            left_out[slot] = f"has an older {shown(label)}"
    types = [PfsType.NONE if root is None else root.inode.pfs_type for root in roots]
    if label == LABEL and newest.pfs_nmasters:  # a soft master would take the writes alone, which no commit stores
        types = [PfsType.SLAVE if pfs_type in membership.SOFT_TYPES else pfs_type for pfs_type in types]
    pmp = Pfs(0, types + [0] * (MAXCLUSTER - len(types)), newest.pfs_nmasters)
    cluster = chains.kmalloc()
    cluster.pmp = pmp
    cluster.refs = 1
    cluster.nchains = len(roots)
    for slot, (volume, root) in enumerate(zip(chains.volumes, roots, strict=True)):
        if volume is not None and root is not None:
            try:
                cluster.array[slot].chain = await root_chain(chains, volume, root, pmp)
            except UnavailableError as error:
                left_out[slot] = str(error)
    await _leave_out(on, chains, cluster, left_out)
    return cluster, left_out


async def root_chain(chains: StoredChains, volume: Volume, root: Root, pmp: Pfs) -> StoredChain:
    """Return a referenced PFS root on one node. Raises UnavailableError if it cannot be read."""
    volume.pfs[root.key] = pmp
    volume.content = chains.content
    sroot = deref(volume.super_root)
    await chains.lock(sroot, Resolve.ALWAYS)
    item = chains.kmalloc().array[0]
    item.chain = sroot
    chain, _ = await chains.lookup(item, 0, root.key, root.key, Lookup.NOLOCK)
    chains.unlock(deref(item.chain))
    if chain is None:  # it has become unreadable since it was found
        raise UnavailableError(f"{volume.name}: the root of the PFS cannot be read")
    return own(chain)


async def _leave_out(on: Runner, chains: StoredChains, cluster: Cluster, left_out: list[str]) -> None:
    """Keep the members that agree with the quorum. Raises UnavailableError without one."""
    if await lock(on, cluster, Resolve.ALWAYS):
        tids = {slot: f"at tid {chain.bref.mirror_tid}" for slot, chain in cluster.members() if not chain.error}
        present = [
            (slot, tids.get(slot, left_out[slot])) for slot, volume in enumerate(chains.volumes) if volume is not None
        ]
        causes = [wrong_with(cluster), *(f"node {slot}: {cause}" for slot, cause in present if cause)]
        pmp = deref(cluster.pmp)
        if sum(pmp.pfs_types[slot] == PfsType.MASTER for slot in tids) >= majority(pmp.pfs_nmasters):
            causes.append("a resynchronization settles which version counts")
        raise UnavailableError("; ".join(causes))
    tid = rdata(trusted(cluster)).bref.mirror_tid
    members = list(cluster.members())
    slots = slots_of(on, cluster)
    good = membership.believed(on, cluster)
    await unlock(on, cluster)
    for slot, chain in members:
        if slot not in good:
            behind = f"at tid {slots[slot].tid}, not {tid}"
            error = Error(slots[slot].error)
            left_out[slot] = f"{own(chain).place}: {error.name} error" if error else behind
            cluster.array[slot].chain = None
            chains.drop(chain)
