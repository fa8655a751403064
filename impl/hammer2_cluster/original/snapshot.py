"""Creating a snapshot of a PFS (L1095-1203)."""

from typing import NamedTuple

from hammer2_cluster.core.outcomes import deref, kkassert
from hammer2_cluster.original.contracts import ensure, require
from hammer2_cluster.original.data import rdata
from hammer2_cluster.original.locking import unlock
from hammer2_cluster.original.lookups import parent
from hammer2_cluster.original.membership import believed, settle_write, writable, write_access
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
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.original.topology import detach
from hammer2_spec.original import cluster_rules as rules
from hammer2_spec.original.quorum_rules import (
    MAJORITY,
    QUORUM,
    a_sound_majority_is_served,
    hard_access_has_a_quorum_at_the_focus,
)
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


def _name_the_snapshot(on: Runner, chain: Chain, ids: Ids | None) -> None:
    """Turn a new directory into a PFS root (L1158-1174), with the given ids or else new ones."""
    wipdata = deref(chain.data)
    wipdata[INODE_PFS_TYPE] = PfsType.MASTER
    wipdata[INODE_PFS_SUBTYPE] = PfsSubtype.SNAPSHOT
    wipdata[INODE_OP_FLAGS] |= OpFlag.PFSROOT
    if ids is None:
        on.chains.uuidgen(chain, INODE_PFS_FSID)
        on.chains.uuidgen(chain, INODE_PFS_CLID)  # a private cluster, which is never synchronized with the original
    else:
        wipdata[FSID], wipdata[CLID] = ids


async def _snapshot_at(
    on: Runner, ocluster: Cluster, ochain: Chain, name: str, ids: Ids | None = None
) -> tuple[int, Made | None]:
    """Create the snapshot on one chain's node. Return an Error and the new directory, still locked."""
    whole = on.semantics.whole_snapshot
    source, hmp = ochain.data, ochain.hmp
    if whole and source is None:
        return Error.IO, None
    nip, ncluster, error = await on.chains.inode_create(deref(hmp), name, Insert.PFSROOT)
    if nip is None:
        return error, None
    chain = await modify_ip(on, nip, ncluster, 0)
    ncluster = deref(ncluster)
    if whole and chain is None:
        return ncluster.error, Made(nip, ncluster)
    _name_the_snapshot(on, deref(chain), ids)
    for _, nchain in ncluster.members():
        nchain.bref.flags |= BrefFlag.PFSROOT
        if on.semantics.dated_snapshot:  # it is not in a PFS yet, so no flush assigns its tid (L1182-1185)
            nchain.bref.mirror_tid = ochain.bref.mirror_tid
    kkassert(whole or ocluster.nchains == 1, "L1192")
    deref(deref(chain).data)[TABLE] = deref(source)[TABLE]
    await modsync(on, ncluster)
    items = ncluster.array

    async def flush_member(i: int) -> None:
        await on.chains.flush(deref(items[i].chain))

    async for _ in on.ask(ncluster, flush_member):
        pass
    return error, Made(nip, ncluster)


async def _take_back(on: Runner, made: Made) -> None:
    """Delete the directory of a failed snapshot."""
    above = await parent(on, made.cluster)
    await detach(on, made.cluster, believed(on, above), Delete.PERMANENT)
    await unlock(on, above)


async def _release(on: Runner, made: Made) -> None:
    """Unlock a directory."""
    on.chains.inode_unlock_ex(made.ip, made.cluster)
    await unlock(on, made.cluster)


@require(lambda ocluster: rules.is_locked(ocluster), "a locked cluster")
@ensure(
    lambda on, ocluster: hard_access_has_a_quorum_at_the_focus(on, ocluster),
    "hard access has a quorum at the focus's tid",
    needs=[*QUORUM, "whole_snapshot"],
    runner=Sequential,
)
@ensure(
    lambda on, ocluster: a_sound_majority_is_served(on, ocluster),
    "a sound majority is not refused",
    needs=[*MAJORITY, "whole_snapshot"],
    runner=Sequential,
)
@ensure(
    lambda ocluster, result: result != 0 or rules.can_be_written(ocluster),
    "on success, the members that have the snapshot can be written",
    needs=["whole_snapshot"],
)
async def snapshot(on: Runner, ocluster: Cluster | None, name: str) -> int:
    """Create a PFS under the super-root with the cluster's flushed contents (L1095-1203). Return an Error.

    Assumes that the filesystem was synced and that the source inode is locked exclusively. The original works only on
    the focus's device. When repaired, it works on every writable node, each with its own block table, and a failure
    leaves nothing behind.

    The port of hammer2_cluster_snapshot.

    Args:
        on: the runner.
        ocluster: the locked root of the source.
        name: the snapshot's label.

    Raises:
        KernelAssert: L1192 in the original, unless the cluster has one member.
        NullDereference: there is no focus, device or data.
    """
    on.chains.kprintf_snapshot(name)
    on.chains.dirhash(name)
    cluster = deref(ocluster)
    granted = write_access(cluster)
    above = await parent(on, cluster) if on.semantics.locked_superroot else None  # parents are locked first
    error = await _snapshot_under(on, above, cluster, name, granted)
    if above is not None:
        await unlock(on, above)
    return error


async def _snapshot_under(on: Runner, above: Cluster | None, cluster: Cluster, name: str, granted: int) -> int:
    """Create the snapshot on the focus's node or, when repaired, on all nodes with a writable chain and super-root."""
    if not on.semantics.whole_snapshot:
        error, made = await _snapshot_at(on, cluster, rdata(cluster), name)
        if made is not None:
            await _release(on, made)
        return error
    ids: Ids | None = None
    results: list[tuple[int, int, Made | None]] = []
    # parent() waited for every member, so one that is late now failed its read and is about to leave.
    leaving = [] if above is None else [*above.late(), *cluster.late()]
    slots = [i for i in writable(on, cluster, under=above) if i not in leaving]
    failed = [i for i in writable(on, cluster) if i not in slots]
    for i in slots:
        error, made = await _snapshot_at(on, cluster, deref(cluster.array[i].chain), name, ids)
        if not error:
            ripdata = deref(rdata(deref(made).cluster).data)
            ids = Ids(bytes(ripdata[FSID]), bytes(ripdata[CLID]))
        results.append((i, error, made))
    failed += [i for i, error, _ in results if error]
    quorum_error = await settle_write(on, failed, granted, cluster)
    for _, error, made in results:
        if made is not None:
            if quorum_error or error:
                await _take_back(on, made)
            await _release(on, made)
    return quorum_error
