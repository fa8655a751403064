"""Locking, resolving and unlocking a cluster (L327-554, L586-618)."""

from hammer2_cluster.core.contracts import ensure, require, snapshot
from hammer2_cluster.core.outcomes import KernelAssert, deref, kkassert
from hammer2_cluster.original.contracts import (
    IDEAL,
    SEQUENTIAL,
    ensure_ideally,
    mark_contracts,
    operation,
)
from hammer2_cluster.original.elements import inode_of, own_error
from hammer2_cluster.original.life_cycle import ref
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.resolve import resolve as decide
from hammer2_cluster.original.runner import Runner, wait_for
from hammer2_spec import cluster_rules as rules
from hammer2_spec import quorum_rules
from hammer2_spec.effects import life_cycle, lock_order, reference, verdicts
from hammer2_spec.effects import locking as effects
from hammer2_spec.quorum_rules import MAJORITY, QUORUM
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, BrefType, ClusterFlag, Error, PfsType, Resolve
from hammer2_spec.vote.configuration import ABSENT, FOREIGN, Outcome, Slot


@ensure(effects.only_a_block_table_votes_with_another_tid, costly=True)
def tid_of(on: Runner, chain: Chain) -> int:
    """Return the tid that a member votes with. Block tables differ between nodes, so they use their inode's."""
    if on.semantics.inode_tids and chain.bref.type == BrefType.INDIRECT:
        chain = inode_of(chain)
    return chain.bref.mirror_tid


def type_of(cluster: Cluster, i: int) -> int:
    """Return the PfsType of member i."""
    return PfsType.SUPROOT if cluster.pmp is None else cluster.pmp.pfs_types[i]


def focus_of(cluster: Cluster | None) -> Chain:
    """Return the chain that the client reads and edits. Raises NullDereference if the last vote has chosen none."""
    cluster = deref(cluster)
    return deref(cluster.focus or cluster.lost_focus)


def nmasters_of(on: Runner, cluster: Cluster) -> int | None:
    """Return the number of masters that a quorum is a majority of, or None without a PFS."""
    if cluster.pmp is None:
        return None
    if on.semantics.counted_masters:  # the PFS also knows the masters that this cluster has no chain or slot for
        return max(cluster.pmp.pfs_nmasters, cluster.pmp.pfs_types.count(PfsType.MASTER))
    return cluster.pmp.pfs_nmasters


def is_marked(semantics: Semantics, cluster: Cluster, i: int) -> bool:
    """Return whether the node of member i has a mark, which only marked_nodes heeds."""
    return semantics.marked_nodes and cluster.pmp is not None and i in cluster.pmp.behind


def error_of(semantics: Semantics, cluster: Cluster, i: int, chain: Chain) -> int:
    """Return the error of a chain on the node of member i. With marked_nodes, the node's mark counts as one."""
    if not chain.error and is_marked(semantics, cluster, i):
        return Error.INCOMPLETE
    return own_error(semantics, chain)


def slot_for(on: Runner, cluster: Cluster, i: int, chain: Chain) -> Slot:
    """Convert a chain on the node of member i to the input of the decisions."""
    return Slot(True, type_of(cluster, i), tid_of(on, chain), error_of(on.semantics, cluster, i, chain))


def slots_of(on: Runner, cluster: Cluster, count: int | None = None) -> tuple[Slot, ...]:
    """Convert the cluster to the input of the decisions. count: the number of slots, if not ``nchains``."""
    slots = [
        slot_for(on, cluster, i, item.chain) if item.chain is not None and not item.owes else ABSENT
        for i, item in enumerate(cluster.array[: cluster.nchains if count is None else count])
    ]
    return tuple(slots)


@ensure(effects.the_verdict_is_the_specified_one, needs=IDEAL, costly=True)
@ensure(rules.without_an_error_there_is_a_focus_without_error, needs=["fresh_focus", "no_focus_error"])
@ensure(rules.the_focus_is_none_or_a_member, needs=["fresh_focus"])
@ensure(quorum_rules.a_sound_majority_is_served, needs=MAJORITY)
@ensure(quorum_rules.access_follows_the_focus, needs=["fresh_focus", "honest_access"])
@ensure(quorum_rules.the_focus_is_at_the_quorum, needs=["fresh_focus", "sound_votes"])
@ensure(quorum_rules.hard_access_has_a_majority, needs=["sound_votes"])
@operation
def resolve(on: Runner, cluster: Cluster | None) -> None:
    """Decide which members to trust, and set the focus, the error and the six ZFLAGS (L379-554).

    Implements hammer2_cluster_resolve.

    Args:
        on: the runner.
        cluster: the cluster.

    Raises:
        KernelAssert: L408, L510 or L520. The cluster is then partly updated.
        NullDereference: the cluster is NULL.
    """
    cluster = deref(cluster)
    cluster.lost_focus = None
    if on.semantics.fresh_focus:
        cluster.focus = None
    prior = None if cluster.focus is None else FOREIGN  # the decision needs to know only that there is a focus
    verdict = decide(slots_of(on, cluster), nmasters_of(on, cluster), prior, cluster.flags, on.semantics)
    if verdict.focus != prior:
        cluster.focus = cluster.array[deref(verdict.focus)].chain
    cluster.error = verdict.error
    cluster.flags = verdict.flags
    if verdict.outcome is not Outcome.OK:
        raise KernelAssert(f"L{verdict.outcome.value}")
    on.decided(cluster)


@require(rules.is_a_copy, "a cluster that is not an inode's own")
@require(rules.is_not_locked, "an unlocked cluster")
@snapshot(life_cycle.refs, name="refs")
@mark_contracts(reference.no_node_gains_or_loses_a_mark)
@ensure(lock_order.the_copies_of_an_element_are_locked_in_slot_order, needs=IDEAL, costly=True)
@ensure_ideally(
    effects.a_lock_fails_only_if_the_members_cannot_serve,
    effects.a_lock_fails_exactly_if_the_cluster_has_an_error,
    verdicts.an_error_has_a_cause,
    reference.a_failed_lock_has_the_error_of_a_vote,
)
@ensure(effects.each_member_is_locked_in_the_requested_mode, costly=True)
@ensure(effects.only_a_successful_lock_without_noref_adds_a_reference)
@ensure(effects.a_locked_cluster_is_resolved, needs=IDEAL, costly=True)
@ensure(reference.a_lock_with_hard_access_has_a_quorum_at_the_focus, needs=QUORUM)
@ensure(quorum_rules.a_sound_majority_is_served, needs=MAJORITY + SEQUENTIAL)
@ensure(lambda cluster, result: result == cluster.error, "the result is the vote's error", needs=["failed_lock"])
@ensure(effects.the_cluster_is_locked_exactly_on_success)
@ensure(rules.what_is_locked_holds_its_chains_locked, "on success, its chains are locked")
@ensure(effects.an_unlocked_cluster_has_no_focus)
@ensure(rules.without_an_error_there_is_a_focus_without_error, needs=["fresh_focus", "no_focus_error"])
@ensure(reference.the_result_is_0_without_repairs)
@operation
async def lock(on: Runner, cluster: Cluster | None, how: int) -> int:
    """Lock and reference the cluster and its chains, then resolve it (L327-377).

    Returns 0. When repaired, returns the cluster's error, if any, and then leaves it unlocked with no new reference.

    Implements hammer2_cluster_lock.

    Args:
        on: the runner.
        cluster: an unlocked cluster.
        how: Resolve flags. NOREF uses the caller's reference instead of adding one.

    Raises:
        KernelAssert: L354 for an inode's own cluster, L359 for an unlocked cluster with a focus, and those of resolve.
    """
    cluster = deref(cluster)
    items = cluster.array
    kkassert(not cluster.flags & ClusterFlag.INODE, "L354")
    if cluster.flags & ClusterFlag.LOCKED:
        on.chains.kprintf_already_locked(cluster)
    else:  # when repaired, the focused result of a NOLOCK lookup may be locked
        kkassert(on.semantics.relocked_lookup or cluster.focus is None, "L359")
    cluster.flags |= ClusterFlag.LOCKED
    if not how & Resolve.NOREF:
        cluster.refs += 1

    async def lock_member(i: int) -> None:
        await on.chains.lock(deref(items[i].chain), how)

    await wait_for(on.ask(cluster, lock_member, until=on.quorum_of(cluster)))
    resolve(on, cluster)
    if not on.semantics.failed_lock or not cluster.error:
        return 0
    error = cluster.error
    if how & Resolve.NOREF:  # the caller keeps its reference
        await ref(on, cluster)
    await unlock(on, cluster)
    return error


@require(rules.is_locked, "a locked cluster")
@require(rules.is_referenced, "a referenced cluster")
@snapshot(life_cycle.refs, name="refs")
@ensure(effects.the_cluster_is_unlocked)
@ensure(effects.an_unlocked_cluster_has_no_focus)
@ensure(rules.access_needs_a_focus, "no access is left", needs=["cleared_access"])
@ensure(life_cycle.one_reference_is_released)
@operation
async def unlock(on: Runner, cluster: Cluster | None) -> None:
    """Unlock and dereference the cluster and its chains; the focus is cleared, the last reference frees (L586-618).

    Implements hammer2_cluster_unlock.

    Args:
        on: the runner.
        cluster: a locked cluster.

    Raises:
        KernelAssert: L601 if there is no reference.
    """
    cluster = deref(cluster)
    items = cluster.array
    if not cluster.flags & ClusterFlag.LOCKED:
        on.chains.kprintf_not_locked(cluster)
    kkassert(cluster.refs > 0, "L601")
    cluster.flags &= ~ClusterFlag.LOCKED
    last = cluster.refs == 1

    async def unlock_member(i: int) -> None:
        on.chains.unlock(deref(items[i].chain))
        if last:
            items[i].chain = None

    await on.tell(cluster, unlock_member)
    forget_decision(on, cluster)
    cluster.refs -= 1
    if last:
        on.chains.kfree(cluster)


def forget_decision(on: Runner, cluster: Cluster) -> None:
    """Clear the focus of a cluster that is being unlocked and, with cleared_access, the flags of the decision."""
    cluster.focus = cluster.lost_focus = None
    if on.semantics.cleared_access:
        cluster.flags &= ~CLUSTER_ZFLAGS
