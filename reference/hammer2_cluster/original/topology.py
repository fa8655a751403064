"""Creating, renaming and deleting elements (L972-1093)."""

from collections.abc import Sequence
from dataclasses import replace

from hammer2_cluster.core.contracts import ensure, require, snapshot
from hammer2_cluster.core.outcomes import deref, kkassert
from hammer2_cluster.original.contracts import (
    IDEAL,
    MARKS,
    ONE_CALL,
    ensure_ideally,
    insertion_contracts,
    operation,
    parent_contracts,
    withholding_contracts,
    write_contracts,
    write_mark_contracts,
)
from hammer2_cluster.original.locking import resolve, unlock
from hammer2_cluster.original.marks import Effect, Progress, note_damage
from hammer2_cluster.original.membership import follow, recheck, refusal, takes_writes, writable
from hammer2_cluster.original.modifying import modify
from hammer2_cluster.original.objects import Cluster, Pfs
from hammer2_cluster.original.runner import Runner, wait_for
from hammer2_cluster.original.writes import (
    Write,
    begin_creation,
    begin_write,
    begin_write_under,
    end_write,
    insert_members,
    mark_nodes,
    without_access,
    write_members,
)
from hammer2_spec import cluster_rules as rules
from hammer2_spec.effects import marks, reference, writing
from hammer2_spec.effects import topology as effects
from hammer2_spec.quorum_rules import ACCEPTANCE, MAJORITY, QUORUM
from hammer2_spec.vocabulary import BrefType, ClusterFlag, Delete, Error


def _cluster_to_create(
    on: Runner, pmp: Pfs | None, cparent: Cluster | None, supplied: Cluster | None, type: int
) -> Cluster:
    """Return the supplied cluster, or a new locked one without chains (L988-995)."""
    cluster = supplied
    if cluster is None:
        cluster = on.chains.kmalloc()
        cluster.pmp = deref(cparent).pmp if on.semantics.parents_pfs else pmp
        cluster.refs = 1
        cluster.flags = ClusterFlag.LOCKED
        if on.semantics.known_ddflag:
            cluster.ddflag = int(type == BrefType.INODE)
    cluster.focus = None
    return cluster


@require(lambda cparent: rules.is_locked(cparent), "a locked parent")
@snapshot(writing.rejected_children, name="rejected")
@snapshot(effects.writable_parents, name="able", needs=IDEAL, costly=True)
@write_mark_contracts(marks.exactly_the_nodes_that_differ_after_a_creation_are_marked)
@ensure_ideally(
    effects.a_created_element_is_resolved,
    effects.a_created_element_follows_the_focus_of_the_parent,
    reference.a_cluster_with_an_error_has_the_verdict_of_a_vote,
)
@parent_contracts()
@ensure(effects.each_writable_member_is_under_the_parent_at_the_key, needs=ONE_CALL, costly=True)
@ensure(effects.each_writable_member_is_created_as_requested, needs=ONE_CALL, costly=True)
@ensure(effects.a_new_element_is_locked_and_belongs_to_the_pfs_of_the_parent, needs=ONE_CALL, costly=True)
@ensure(effects.only_success_returns_a_new_cluster, needs=ONE_CALL, costly=True)
@ensure(effects.a_supplied_cluster_is_returned, needs=ONE_CALL, costly=True)
@insertion_contracts()
@ensure_ideally(
    effects.every_writable_parent_is_tried,
    effects.a_failed_creation_is_undone,
    effects.a_creation_fails_only_if_too_few_members_take_it,
    effects.a_parent_that_has_not_failed_stays,
    effects.a_parent_that_has_failed_loses_its_vote,
)
@ensure(reference.a_result_with_hard_access_has_a_quorum_at_its_focus, needs=QUORUM)
@ensure(reference.a_result_with_a_sound_majority_is_served, needs=MAJORITY)
@ensure(effects.only_accepted_members_get_the_element, needs=ACCEPTANCE)
@ensure(reference.success_marks_every_node_without_the_element, needs=MARKS)
@ensure(effects.success_gives_a_writable_element, needs=["reported_create"])
@operation
async def create(
    on: Runner,
    pmp: Pfs | None,
    cparent: Cluster | None,
    supplied: Cluster | None,
    key: int,
    keybits: int,
    type: int,
    bytes: int,
    flags: int,
) -> tuple[int | None, Cluster | None]:
    """Create an element under each parent, or attach the supplied cluster's chains there (L972-1021).

    Empty slots of a supplied cluster are skipped. Returns an Error and the cluster. The original returns the Error of
    the last creation (None if it never set that variable), and raises KernelAssert L1010 if a node fails.

    When repaired, a failing node is removed from both clusters. If too few remain, the creation is undone and an Error
    is returned; a new cluster is then released and returned as None.

    With modified_parents, it first modifies the parent, and so does rename.

    Implements hammer2_cluster_create.

    Args:
        on: the runner.
        pmp: the PFS of the new chains. When repaired, the parent's is used.
        cparent: the locked parent, after a lookup of the key.
        supplied: a detached cluster to attach, or None for a new element.
        key: the element's first key.
        keybits: the element covers 2^keybits keys.
        type: its BrefType.
        bytes: the size of its block.
        flags: Insert bits.
    """
    reported = on.semantics.reported_create
    has_lost_the_parent = await _modify_the_parent(on, cparent, supplied)
    cluster = _cluster_to_create(on, pmp, cparent, supplied, type)
    cparent = deref(cparent)
    owner = cparent.pmp if on.semantics.parents_pfs else pmp
    write = await begin_creation(on, cparent, cluster, supplied)
    if has_lost_the_parent:
        write = without_access(write)
    focus_slot = cparent.slot_of(cparent.focus)

    async def create_member(i: int) -> int:
        return await on.chains.create(cparent.array[i], cluster.array[i], owner, key, keybits, type, bytes, flags)

    error = None
    try:
        async for i, error in insert_members(on, write, cparent, create_member, checks_parent=reported):
            if not reported:
                kkassert(error == 0, "L1010")
                if cluster.focus is None or cparent.focus is cparent.array[i].chain:
                    cluster.focus = cluster.array[i].chain
        cluster.nchains = max(cluster.nchains, cparent.nchains) if on.semantics.uneven_clusters else cparent.nchains
        refused = await end_write(on, write, cparent) if reported else 0
    except BaseException:  # a cancelled creation is not undone
        await mark_nodes(write)
        raise
    if not refused:
        await mark_nodes(write)
    if reported:
        return await _keep_or_undo(on, write, refused, cparent, supplied, focus_slot)
    resolve(on, cluster)
    follow(on, cluster, focus_slot)
    return error, cluster


@require(lambda cparent: rules.is_locked(cparent), "a locked parent")
@require(rules.is_locked, "a locked cluster")
@snapshot(effects.keys, name="keys", needs=ONE_CALL, costly=True)
@snapshot(writing.writable_members, name="able", needs=IDEAL, costly=True)
@write_mark_contracts(marks.exactly_the_nodes_that_lack_the_write_are_marked)
@ensure_ideally(writing.every_writable_member_is_tried, writing.a_write_fails_exactly_if_too_few_members_take_it)
@insertion_contracts()
@ensure(effects.each_writable_member_is_under_the_parent_at_the_new_key, needs=ONE_CALL, costly=True)
@ensure(effects.a_member_that_fails_leaves_the_parent_too, needs=IDEAL, costly=True)
@parent_contracts()
@write_contracts("reported_rename")
@operation
async def rename(
    on: Runner, cparent: Cluster | None, cluster: Cluster | None, flags: int, key: tuple[int, int] | None
) -> int:
    """Attach each chain under its new parent (L1023-1061).

    Returns 0 or, when repaired, an Error if too few members were moved.

    Implements hammer2_cluster_rename.

    Args:
        on: the runner.
        cparent: the new parent, locked.
        cluster: a locked cluster that was deleted from its old parent.
        flags: Insert bits.
        key: the new (key, keybits), the only fields that the C reads from its bref argument; None for NULL.

    Raises:
        KernelAssert: L1058 if a slot changes.
    """
    has_lost_the_parent = await _modify_the_parent(on, cparent, deref(cluster))
    if not on.semantics.kept_focus:
        deref(cluster).focus = None
        deref(cparent).focus = None
    cparent, cluster = deref(cparent), deref(cluster)

    async def rename_member(i: int) -> int:
        chain = deref(cluster.array[i].chain)
        bref = None if key is None else replace(chain.bref, key=key[0], keybits=key[1])
        await on.chains.rename(cparent.array[i], chain, bref, flags)
        kkassert(cluster.array[i].chain is chain, "L1058")
        return 0 if chain.parent is cparent.array[i].chain else Error.IO

    write = await begin_write_under(on, cparent, cluster)
    if has_lost_the_parent:
        write = without_access(write)
    try:
        await wait_for(insert_members(on, write, cparent, rename_member, checks_parent=on.semantics.believed_writes))
    finally:
        await mark_nodes(write)
    return await end_write(on, write, cparent) if on.semantics.reported_rename else 0


@require(rules.is_locked, "a locked cluster")
@snapshot(writing.writable_children, name="able", needs=IDEAL, costly=True)
@write_mark_contracts(marks.exactly_the_nodes_that_lack_the_write_are_marked)
@ensure_ideally(writing.every_writable_member_is_tried, writing.a_write_fails_exactly_if_too_few_members_take_it)
@withholding_contracts()
@ensure(effects.each_writable_member_is_deleted, needs=ONE_CALL, costly=True)
@ensure(effects.only_writable_children_of_the_parent_are_deleted, needs=IDEAL, costly=True)
@parent_contracts()
@write_contracts("reported_delete")
@operation
async def delete(on: Runner, cparent: Cluster | None, cluster: Cluster | None, flags: int) -> int:
    """Delete each chain whose parent is the given one, and log mismatches (L1063-1093).

    Returns 0 or, when repaired, an Error if too few members were deleted.

    Implements hammer2_cluster_delete.

    Args:
        on: the runner.
        cparent: the locked parent.
        cluster: a locked cluster.
        flags: Delete bits.
    """
    reported = on.semantics.reported_delete
    if cparent is None:
        on.chains.kprintf_cparent_null()
        return Error.INCOMPLETE if reported else 0
    cluster = deref(cluster)
    write = await begin_write(on, cluster, cparent)
    withholds = on.semantics.withheld_writes
    writable_parents = writable(on, cluster, under=cparent) if withholds else writable(on, cparent)

    async def delete_member(i: int) -> bool:
        chain = deref(cluster.array[i].chain)
        parent = cparent.array[i].chain if on.semantics.uneven_clusters or i < cparent.nchains else None
        if chain.parent is not parent:  # two NULLs match: a chain that another client detached, under an empty slot
            on.chains.kprintf_parent_mismatch(chain, parent)
            return False
        if reported and (i not in writable_parents or not takes_writes(parent)):
            return False
        await on.chains.delete(parent, chain, flags)
        note_damage(on, cluster, i, parent)
        return chain.parent is None and takes_writes(parent)

    await write_members(on, write, delete_member, changes=cparent)
    if not reported:
        return 0
    error = await end_write(on, write)
    await recheck(on, cparent)  # a member that could not remove its entry has an error now
    return error


# ---- the repair modified_parents


async def _modify_the_parent(on: Runner, cparent: Cluster | None, element: Cluster | None) -> bool:
    """Modify the parent if any node could take an insertion. Return whether that has cost it its write access.

    Otherwise only the nodes that need an indirect block would give the directory a new tid.
    """
    if not on.semantics.modified_parents or cparent is None:
        return False
    await on.known(*([cparent] if element is None else [element, cparent]))
    return bool(writable(on, cparent, under=element)) and await modify(on, cparent, 0) != 0


# ---- the repair reported_create


async def _keep_or_undo(
    on: Runner, write: Write, error: int, cparent: Cluster, supplied: Cluster | None, focus_slot: int | None
) -> tuple[int, Cluster | None]:
    """Keep an element that a quorum has taken. Otherwise destroy a new one, or detach the supplied one again."""
    if write.progress and not error:  # the first vote came before the marks
        await recheck(on, write.cluster, cparent)
        error = refusal(write.cluster, write.granted)
    if not error:
        follow(on, write.cluster, focus_slot)
        return 0, write.cluster
    await detach(on, write.cluster, write.slots, Delete.PERMANENT if supplied is None else 0, cparent, write.progress)
    if write.progress:
        await write.progress.mark_after_undoing(write.slots)
        await recheck(on, write.cluster)
    await recheck(on, cparent)  # a member that could not undo the creation has an error now
    if supplied is None:
        await unlock(on, write.cluster)
    return cparent.error or error, supplied  # prefer the directory's error: the new element may not exist


async def detach(
    on: Runner,
    cluster: Cluster,
    slots: Sequence[int],
    flags: int,
    cparent: Cluster | None = None,
    progress: Progress | None = None,
) -> None:
    """Delete each attached chain, including late ones, from its parent, which must be locked.

    flags: Delete bits. cparent: the parents' cluster, if its vote must count the errors of the deletion.
    progress: that of the write which this takes back.
    """

    async def detach_member(i: int) -> None:
        chain = deref(cluster.array[i].chain)
        above = chain.parent
        if above is not None:
            await on.chains.delete(above, chain, flags)
            note_damage(on, cluster, i, above)
            if progress and chain.parent is None and not above.error:
                progress.effects[i] = Effect.UNCHANGED

    await on.tell(cluster, detach_member, slots=slots, fills=cparent)
