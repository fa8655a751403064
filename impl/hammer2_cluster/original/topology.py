"""Creating, renaming and deleting elements (L972-1093)."""

from collections.abc import Sequence
from dataclasses import replace

from hammer2_cluster.core.outcomes import deref, kkassert
from hammer2_cluster.original.contracts import ensure, is_void_in_the_original, require, snapshot
from hammer2_cluster.original.locking import resolve, unlock
from hammer2_cluster.original.membership import (
    carry,
    decide_anew,
    follow,
    follow_moved_parent,
    settle_write,
    takes_writes,
    writable,
    write_access,
)
from hammer2_cluster.original.objects import Chain, Cluster, Pfs
from hammer2_cluster.original.runner import Runner
from hammer2_spec.original import cluster_rules as rules
from hammer2_spec.original.quorum_rules import (
    MAJORITY,
    QUORUM,
    a_sound_majority_is_served,
    hard_access_has_a_quorum_at_the_focus,
    rejected_children,
    rejected_members,
    rejected_members_are_unchanged,
)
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
@snapshot(rejected_children, name="rejected")
@ensure(
    lambda on, result: result[0] != 0 or hard_access_has_a_quorum_at_the_focus(on, result[1]),
    "hard access has a quorum at the focus's tid",
    needs=QUORUM,
)
@ensure(
    lambda on, result: result[0] != 0 or a_sound_majority_is_served(on, result[1]),
    "a sound majority is not refused",
    needs=MAJORITY,
)
@ensure(
    lambda result, OLD: result[1] is None or rejected_members_are_unchanged(result[1], OLD),
    "only accepted members are written",
    needs=["sound_votes", "believed_writes"],
)
@ensure(
    lambda result: result[0] != 0 or rules.can_be_written(result[1]),
    "on success, the element can be written",
    needs=["reported_create"],
)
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

    The port of hammer2_cluster_create.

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
    cluster = _cluster_to_create(on, pmp, cparent, supplied, type)
    parent = deref(cparent)
    await on.known(parent)
    items = cluster.array
    repaired = on.semantics.reported_create
    focus_slot = parent.slot_of(parent.focus)
    refs = parent.refs
    owner = parent.pmp if on.semantics.parents_pfs else pmp

    async def create_member(i: int) -> tuple[Chain | None, int | None]:
        above = parent.array[i].chain
        if repaired and not takes_writes(above):
            return above, None
        error = await on.chains.create(parent.array[i], items[i], owner, key, keybits, type, bytes, flags)
        carry(on, above, parent.array[i].chain, refs)
        return above, error

    last_error: int | None = None
    granted = write_access(parent, supplied)
    slots = writable(on, parent, under=supplied)
    failed = [] if supplied is None else [i for i in writable(on, supplied) if i not in slots]
    until = on.quorum_of(cluster, failed)
    async for i, (above, answer) in on.ask(
        cluster, create_member, slots=slots, even_empty=supplied is None, fills=parent, until=until
    ):
        follow_moved_parent(on, parent, above, i)
        if repaired:
            if answer != 0:
                failed.append(i)
            continue
        last_error = answer
        kkassert(last_error == 0, "L1010")
        if cluster.focus is None or parent.focus is parent.array[i].chain:
            cluster.focus = items[i].chain
    cluster.nchains = max(cluster.nchains, parent.nchains) if on.semantics.uneven_clusters else parent.nchains
    if repaired:
        error = await settle_write(on, failed, granted, cluster, parent)
        if error:
            await detach(on, cluster, slots, Delete.PERMANENT if supplied is None else 0)
            decide_anew(on, parent)  # a member that could not undo the creation has an error now
            error = parent.error or error  # prefer the directory's error: the new element may not exist
            if supplied is None:
                await unlock(on, cluster)
            return error, supplied
    else:
        resolve(on, cluster)
    follow(on, cluster, focus_slot)
    return 0 if repaired else last_error, cluster


async def detach(on: Runner, cluster: Cluster, slots: Sequence[int], flags: int) -> None:
    """Delete each attached chain, including late ones, from its parent, which must be locked. flags: Delete bits."""

    async def detach_member(i: int) -> None:
        chain = deref(cluster.array[i].chain)
        if chain.parent is not None:
            await on.chains.delete(chain.parent, chain, flags)

    await on.tell(cluster, detach_member, slots=slots)


@require(lambda cparent: rules.is_locked(cparent), "a locked parent")
@require(rules.is_locked, "a locked cluster")
@snapshot(rejected_members, name="rejected")
@ensure(
    hard_access_has_a_quorum_at_the_focus,
    "hard access has a quorum at the focus's tid",
    needs=[*QUORUM, "reported_rename"],
)
@ensure(a_sound_majority_is_served, "a sound majority is not refused", needs=[*MAJORITY, "reported_rename"])
@ensure(rejected_members_are_unchanged, "only accepted members are written", needs=["sound_votes", "believed_writes"])
@ensure(
    lambda cluster, result: result != 0 or rules.can_be_written(cluster),
    "on success, the cluster can be written",
    needs=["reported_rename"],
)
@ensure(is_void_in_the_original, "the result is 0 without repairs")
async def rename(
    on: Runner, cparent: Cluster | None, cluster: Cluster | None, flags: int, key: tuple[int, int] | None
) -> int:
    """Attach each chain under its new parent (L1023-1061).

    Returns 0 or, when repaired, an Error if too few members were moved.

    The port of hammer2_cluster_rename.

    Args:
        on: the runner.
        cparent: the new parent, locked.
        cluster: a locked cluster that was deleted from its old parent.
        flags: Insert bits.
        key: the new (key, keybits), the only fields that the C reads from its bref argument; None for NULL.

    Raises:
        KernelAssert: L1058 if a slot changes.
    """
    cluster = deref(cluster)
    items = cluster.array
    kept = on.semantics.kept_focus
    if not kept:
        cluster.focus = None
    parent = deref(cparent)
    if not kept:
        parent.focus = None

    async def rename_member(i: int) -> tuple[Chain | None, bool]:
        above, chain = parent.array[i].chain, deref(items[i].chain)
        if on.semantics.believed_writes and not takes_writes(above):
            return above, False
        bref = None if key is None else replace(chain.bref, key=key[0], keybits=key[1])
        await on.chains.rename(parent.array[i], chain, bref, flags)
        carry(on, above, parent.array[i].chain, refs)
        kkassert(items[i].chain is chain, "L1058")
        return above, chain.parent is parent.array[i].chain

    await on.known(cluster, parent)
    refs = parent.refs
    granted = write_access(cluster, parent)
    slots = writable(on, cluster, under=parent)
    failed = [i for i in writable(on, cluster) if i not in slots]
    until = on.quorum_of(cluster, failed)
    async for i, (above, attached) in on.ask(cluster, rename_member, slots=slots, fills=parent, until=until):
        follow_moved_parent(on, parent, above, i)
        if not attached:
            failed.append(i)
    return await settle_write(on, failed, granted, cluster, parent) if on.semantics.reported_rename else 0


@require(rules.is_locked, "a locked cluster")
@snapshot(rejected_members, name="rejected")
@ensure(
    hard_access_has_a_quorum_at_the_focus,
    "hard access has a quorum at the focus's tid",
    needs=[*QUORUM, "reported_delete"],
)
@ensure(a_sound_majority_is_served, "a sound majority is not refused", needs=[*MAJORITY, "reported_delete"])
@ensure(rejected_members_are_unchanged, "only accepted members are written", needs=["sound_votes", "believed_writes"])
@ensure(
    lambda cluster, result: result != 0 or rules.can_be_written(cluster),
    "on success, the cluster can be written",
    needs=["reported_delete"],
)
@ensure(is_void_in_the_original, "the result is 0 without repairs")
async def delete(on: Runner, cparent: Cluster | None, cluster: Cluster | None, flags: int) -> int:
    """Delete each chain whose parent is the given one, and log mismatches (L1063-1093).

    Returns 0 or, when repaired, an Error if too few members were deleted.

    The port of hammer2_cluster_delete.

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
    parents = cparent
    cluster = deref(cluster)
    items = cluster.array

    async def delete_member(i: int) -> bool:
        chain = deref(items[i].chain)
        # When repaired, there is no chain beyond nchains.
        parent = parents.array[i].chain if on.semantics.uneven_clusters or i < parents.nchains else None
        if chain.parent is not parent:
            on.chains.kprintf_parent_mismatch(chain, parent)
            return False
        # The original treats two NULLs as a match: a chain that another client detached, under an empty slot.
        if reported and (i not in writable_parents or not takes_writes(parent)):
            return False
        await on.chains.delete(parent, chain, flags)
        return chain.parent is None and takes_writes(parent)

    await on.known(cluster)
    failed: list[int] = []
    granted = write_access(cluster)
    slots = writable(on, cluster)
    writable_parents = writable(on, parents)
    until = on.quorum_of(cluster, failed)
    async for i, deleted in on.ask(cluster, delete_member, slots=slots, fills=parents, until=until):
        if not deleted:
            failed.append(i)
    if not reported:
        return 0
    await on.known(parents)
    decide_anew(on, parents)  # a member that could not remove its entry has an error now
    return await settle_write(on, failed, granted, cluster)
