"""Creating a snapshot of a PFS (L1095-1203)."""

from typing import NamedTuple, cast

from hammer2_cluster.core.contracts import ensure, require
from hammer2_cluster.core.contracts import snapshot as capture
from hammer2_cluster.core.outcomes import deref, kkassert
from hammer2_cluster.original.contracts import (
    IDEAL,
    ONE_CALL,
    SEQUENTIAL,
    ensure_ideally,
    error_contracts,
    lock_order_contracts,
    mark_contracts,
    operation,
    within_a_step,
)
from hammer2_cluster.original.data import rdata
from hammer2_cluster.original.locking import error_of, unlock
from hammer2_cluster.original.lookups import parent
from hammer2_cluster.original.membership import believed, takes_writes, write_access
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
from hammer2_cluster.original.writes import begin_snapshot, end_write, write_members
from hammer2_spec import cluster_rules as rules
from hammer2_spec.effects import marks, reference
from hammer2_spec.effects import snapshot as effects
from hammer2_spec.effects.searches import deciding_foci
from hammer2_spec.quorum_rules import MAJORITY, QUORUM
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
@capture(effects.writable_roots, name="able", needs=IDEAL, costly=True)
@capture(lambda on, ocluster: deciding_foci(on, ocluster), name="focus_slots", needs=IDEAL, costly=True)
@lock_order_contracts()
@mark_contracts(reference.no_node_gains_or_loses_a_mark, marks.a_super_root_that_an_undo_damages_is_flagged)
@error_contracts()
@ensure_ideally(
    effects.each_snapshot_is_modified,
    effects.each_snapshot_keeps_its_other_flags,
    effects.each_new_inode_is_unlocked,
    effects.the_source_is_resolved,
    effects.the_source_keeps_its_focus,
    reference.a_cluster_with_an_error_has_the_verdict_of_a_vote,
)
@ensure(effects.each_snapshot_has_the_content_and_tid_of_its_own_node, needs=ONE_CALL, costly=True)
@ensure(effects.each_snapshot_is_the_root_of_a_master_pfs, needs=ONE_CALL, costly=True)
@ensure(effects.each_inode_is_created_as_a_root_of_that_name, needs=ONE_CALL, costly=True)
@ensure(effects.all_snapshots_share_two_new_ids, needs=ONE_CALL, costly=True)
@ensure_ideally(
    effects.a_snapshot_fails_only_if_too_few_members_take_it,
    effects.a_snapshot_succeeds_only_if_enough_members_take_it,
    effects.every_writable_member_has_a_flushed_snapshot,
    effects.only_writable_members_have_a_snapshot,
    effects.a_failed_snapshot_is_destroyed,
)
@ensure(reference.a_source_with_hard_access_has_a_quorum_at_its_focus, needs=[*QUORUM, *SEQUENTIAL, "whole_snapshot"])
@ensure(reference.a_source_with_a_sound_majority_is_served, needs=[*MAJORITY, *SEQUENTIAL, "whole_snapshot"])
@ensure(reference.success_leaves_the_source_writable, needs=["whole_snapshot"])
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
    super_root = await _lock_above(on, ocluster) if on.semantics.locked_superroot else None
    if on.semantics.whole_snapshot:
        error = await snapshot_on_every_node(on, super_root, ocluster, granted, name)
    else:
        made: list[Made] = []
        error = await _snapshot_at(on, ocluster, rdata(ocluster), name, made, [])
        for directory in made:
            await _release(on, directory)
    if on.semantics.locked_superroot:
        await unlock(on, super_root)
    return error


async def _lock_above(on: Runner, source: Cluster) -> Cluster:
    """Lock the source's parent, because parents are locked first.

    Outside a PFS the focus decides alone, so the vote fails if its node disconnects. Vote again with the new focus, or
    all other nodes would count as having missed the write.
    """
    while True:
        focus = source.focus or source.lost_focus
        above = await parent(on, source)
        has_disconnected = source.backlog is not None and focus is not None and source.slot_of(focus) is None
        must_vote_again = above.error and source.pmp is None and has_disconnected
        if not must_vote_again:
            return above
        await unlock(on, above)


async def _snapshot_at(
    on: Runner, ocluster: Cluster, ochain: Chain, name: str, made: list[Made], ids: list[Ids]
) -> int:
    """Create the snapshot on one chain's node (L1130-1199). Return an Error.

    made: gets the new directory, which the caller must release even after an error.
    ids: the ids that the nodes have drawn. All use the first.
    """
    whole = on.semantics.whole_snapshot
    ripdata = ochain.data
    if whole and ripdata is None:
        return Error.IO
    nip, ncluster, error = await on.chains.inode_create(deref(ochain.hmp), name, Insert.PFSROOT)
    if nip is None:
        return error
    made.append(Made(nip, cast("Cluster", ncluster)))
    root = await modify_ip(on, nip, ncluster, 0)
    ncluster = deref(ncluster)
    if whole and root is None:
        return ncluster.error

    root = deref(root)
    wipdata = deref(root.data)
    wipdata[INODE_PFS_TYPE] = PfsType.MASTER
    wipdata[INODE_PFS_SUBTYPE] = PfsSubtype.SNAPSHOT
    wipdata[INODE_OP_FLAGS] |= OpFlag.PFSROOT
    if not (whole and ids):
        on.chains.uuidgen(root, INODE_PFS_FSID)
        on.chains.uuidgen(root, INODE_PFS_CLID)  # a private cluster, which is never synchronized with the original
    if whole:
        ids.append(Ids(bytes(wipdata[FSID]), bytes(wipdata[CLID])))
        wipdata[FSID], wipdata[CLID] = ids[0]  # another node may have drawn its own at the same time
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
    return error


async def _release(on: Runner, made: Made) -> None:
    """Unlock the new directory (L1200)."""
    on.chains.inode_unlock_ex(made.ip, made.cluster)
    await unlock(on, made.cluster)


# ---- the repair whole_snapshot


async def snapshot_on_every_node(
    on: Runner, super_root: Cluster | None, cluster: Cluster, granted: int, name: str
) -> int:
    """Create the snapshot on each writable node, with the ids of the first. Without a quorum, take all back."""
    write = await begin_snapshot(on, super_root, cluster, granted)
    on_its_node = within_a_step(on)
    ids: list[Ids] = []
    made: dict[int, list[Made]] = {i: [] for i in write.slots}
    asked = Cluster(~cluster.id, cluster.pmp)  # it keeps the nodes that leave the cluster, which must clean up too

    async def snapshot_member(i: int) -> bool:
        ochain = asked.array[i].chain = deref(cluster.array[i].chain)
        if on.semantics.marked_nodes and error_of(on.semantics, cluster, i, ochain):  # it has failed while late
            return False
        if on.semantics.locked_superroot and not takes_writes(deref(super_root).array[i].chain):
            return False
        return not await _snapshot_at(on_its_node, cluster, ochain, name, made[i], ids)

    async def finish_member(i: int) -> None:
        for directory in made[i]:
            if error or i in write.failed:
                await _take_back(on_its_node, directory)
            await _release(on_its_node, directory)

    error: int = Error.INCOMPLETE
    try:
        await write_members(on, write, snapshot_member, changes=asked)
        error = await end_write(on, write)
    except Exception:
        if asked.backlog is not None:  # the nodes go on after a cancelled call; the C ends where it has failed
            await on.tell(asked, finish_member, slots=write.slots)
        raise
    await on.tell(asked, finish_member, slots=write.slots)
    return error


async def _take_back(on: Runner, made: Made) -> None:
    """Delete the directory of a failed snapshot."""
    above = await parent(on, made.cluster)
    await detach(on, made.cluster, believed(on, above), Delete.PERMANENT)
    await unlock(on, above)
