"""Creating a snapshot of a PFS (L1095-1203)."""

from typing import NamedTuple

from hammer2_cluster.core.contracts import ensure, require
from hammer2_cluster.core.outcomes import deref, kkassert
from hammer2_cluster.original.contracts import ALL_REPAIRS, IDEAL, SEQUENTIAL, operation
from hammer2_cluster.original.data import rdata
from hammer2_cluster.original.locking import unlock
from hammer2_cluster.original.lookups import parent
from hammer2_cluster.original.membership import believed, write_access
from hammer2_cluster.original.modifying import (
    INODE_OP_FLAGS,
    INODE_PFS_CLID,
    INODE_PFS_FSID,
    INODE_PFS_SUBTYPE,
    INODE_PFS_TYPE,
    TABLE,
    modify_ip,
    modsync,
)
from hammer2_cluster.original.objects import Chain, Cluster, Inode
from hammer2_cluster.original.runner import Runner, wait_for
from hammer2_cluster.original.topology import detach
from hammer2_cluster.original.writes import Write, begin_snapshot, end_write
from hammer2_spec.original import cluster_rules as rules
from hammer2_spec.original.effects import snapshot as effects
from hammer2_spec.original.quorum_rules import MAJORITY, QUORUM
from hammer2_spec.vocabulary import BrefFlag, Delete, Error, Insert, OpFlag, PfsSubtype, PfsType

UUID_BYTES = 16
FSID = slice(INODE_PFS_FSID, INODE_PFS_FSID + UUID_BYTES)
CLID = slice(INODE_PFS_CLID, INODE_PFS_CLID + UUID_BYTES)


class Made(NamedTuple):
    """A locked directory returned by inode_create."""

    ip: Inode
    cluster: Cluster


class Ids(NamedTuple):
    """A snapshot's own filesystem id and cluster id."""

    fsid: bytes
    clid: bytes


@require(lambda ocluster: rules.is_locked(ocluster), "a locked cluster")
@ensure(effects.each_snapshot_has_the_content_and_tid_of_its_own_node, needs=ALL_REPAIRS, costly=True)
@ensure(effects.each_snapshot_is_the_root_of_a_master_pfs_of_that_name, needs=ALL_REPAIRS, costly=True)
@ensure(effects.all_snapshots_share_two_new_ids, needs=ALL_REPAIRS, costly=True)
@ensure(effects.exactly_the_writable_members_have_a_flushed_snapshot, needs=IDEAL, costly=True)
@ensure(effects.a_failed_snapshot_is_destroyed, needs=IDEAL, costly=True)
@ensure(effects.a_snapshot_fails_exactly_if_it_loses_its_access, needs=IDEAL, costly=True)
@ensure(effects.hard_access_has_a_quorum_at_the_focus, needs=[*QUORUM, *SEQUENTIAL, "whole_snapshot"])
@ensure(effects.a_sound_majority_is_served, needs=[*MAJORITY, *SEQUENTIAL, "whole_snapshot"])
@ensure(effects.success_leaves_write_access, needs=["whole_snapshot"])
@operation
async def snapshot(on: Runner, ocluster: Cluster | None, name: str) -> int:
    """Create a PFS under the super-root with the cluster's flushed contents (L1095-1203). Return an Error.

    Assumes that the filesystem was synced and that the source inode is locked exclusively. The original works only on
    the focus's device. When repaired, it works on every writable node, each with its own block table, and a failure
    leaves nothing behind.

    Implements hammer2_cluster_snapshot.

    Args:
        on: the runner.
        ocluster: the locked root of the source.
        name: the snapshot's label.

    Raises:
        KernelAssert: L1192 in the original, unless the cluster has one member.
        NullDereference: there is no focus, device or data.
    """
    on.chains.kprintf_snapshot(name)
    on.chains.dirhash(name)  # the C does not use the key either
    ocluster = deref(ocluster)
    granted = write_access(ocluster)
    super_root = await parent(on, ocluster) if on.semantics.locked_superroot else None  # parents are locked first
    if on.semantics.whole_snapshot:
        error = await _snapshot_on_every_node(on, begin_snapshot(on, super_root, ocluster, granted), name)
    else:
        error, made = await _snapshot_at(on, ocluster, rdata(ocluster), name)
        if made is not None:
            await _release(on, made)
    if on.semantics.locked_superroot:
        await unlock(on, super_root)
    return error


async def _snapshot_at(
    on: Runner, ocluster: Cluster, ochain: Chain, name: str, ids: Ids | None = None
) -> tuple[int, Made | None]:
    """Create the snapshot on one chain's node (L1130-1199). Return an Error, and any new directory to release."""
    whole = on.semantics.whole_snapshot
    ripdata = ochain.data
    if whole and ripdata is None:
        return Error.IO, None
    nip, ncluster, error = await on.chains.inode_create(deref(ochain.hmp), name, Insert.PFSROOT)
    if nip is None:
        return error, None
    root = await modify_ip(on, nip, ncluster, 0)
    ncluster = deref(ncluster)
    if whole and root is None:
        return ncluster.error, Made(nip, ncluster)

    root = deref(root)
    wipdata = deref(root.data)
    wipdata[INODE_PFS_TYPE] = PfsType.MASTER
    wipdata[INODE_PFS_SUBTYPE] = PfsSubtype.SNAPSHOT
    wipdata[INODE_OP_FLAGS] |= OpFlag.PFSROOT
    if ids is None:
        on.chains.uuidgen(root, INODE_PFS_FSID)
        on.chains.uuidgen(root, INODE_PFS_CLID)  # a private cluster, which is never synchronized with the original
    else:
        wipdata[FSID], wipdata[CLID] = ids
    for _, nchain in ncluster.members():
        nchain.bref.flags |= BrefFlag.PFSROOT
        if on.semantics.dated_snapshot:  # it is not in a PFS yet, so no flush assigns its tid (L1182-1185)
            nchain.bref.mirror_tid = ochain.bref.mirror_tid

    kkassert(whole or ocluster.nchains == 1, "L1192")
    wipdata[TABLE] = deref(ripdata)[TABLE]
    await modsync(on, ncluster)  # it cannot fail, because the new directory has one member

    async def flush_member(i: int) -> None:
        await on.chains.flush(deref(ncluster.array[i].chain))

    await wait_for(on.ask(ncluster, flush_member))
    return error, Made(nip, ncluster)


async def _release(on: Runner, made: Made) -> None:
    """Unlock the new directory (L1200)."""
    on.chains.inode_unlock_ex(made.ip, made.cluster)
    await unlock(on, made.cluster)


# ---- the repair whole_snapshot


async def _snapshot_on_every_node(on: Runner, write: Write, name: str) -> int:
    """Create the snapshot on one node after the other, with the ids of the first. Without a quorum, take all back."""
    ids: Ids | None = None
    directories: dict[int, Made] = {}
    for i in write.slots:
        error, made = await _snapshot_at(on, write.cluster, deref(write.cluster.array[i].chain), name, ids)
        if made is not None:
            directories[i] = made
        if error:
            write.failed.append(i)
        else:
            ripdata = deref(rdata(deref(made).cluster).data)
            ids = Ids(bytes(ripdata[FSID]), bytes(ripdata[CLID]))
    error = await end_write(on, write)
    for i, made in directories.items():
        if error or i in write.failed:
            await _take_back(on, made)
        await _release(on, made)
    return error


async def _take_back(on: Runner, made: Made) -> None:
    """Delete the directory of a failed snapshot."""
    above = await parent(on, made.cluster)
    await detach(on, made.cluster, believed(on, above), Delete.PERMANENT)
    await unlock(on, above)
