"""Locking, resolving and unlocking a cluster (L327-554, L586-618)."""

from hammer2_cluster.core import slow_contracts
from hammer2_cluster.core.outcomes import KernelAssert, deref, kkassert
from hammer2_cluster.original.contracts import ensure, is_void_in_the_original, require, snapshot
from hammer2_cluster.original.life_cycle import ref
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.resolve import resolve as decide
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.sequential import Sequential
from hammer2_spec.original import cluster_rules as rules
from hammer2_spec.original.decision.configuration import ABSENT, FOREIGN, Outcome, Slot
from hammer2_spec.original.quorum_rules import (
    MAJORITY,
    QUORUM,
    a_sound_majority_is_served,
    access_follows_the_focus,
    hard_access_has_a_majority,
    hard_access_has_a_quorum_at_the_focus,
    the_focus_is_at_the_quorum,
)
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, BrefType, ClusterFlag, PfsType, Resolve

KEY_BITS = 64
"""Bits in a key, and therefore the maximum nesting depth of block tables."""


def inode_of(chain: Chain) -> Chain:
    """Return the inode above a block table, or the chain itself if it is not a block table."""
    for _ in range(KEY_BITS):  # bounded, because a recorded trace may contain a cycle of parents
        if chain.bref.type != BrefType.INDIRECT or chain.parent is None:
            break
        chain = chain.parent
    return chain


@slow_contracts.ensure(
    lambda on, chain, result: result == chain.bref.mirror_tid or on.semantics.inode_tids, "its own tid without repairs"
)
@slow_contracts.ensure(
    lambda chain, result: result == chain.bref.mirror_tid or chain.bref.type == BrefType.INDIRECT,
    "the chain's own, unless it is a block table",
)
@slow_contracts.ensure(
    lambda on, chain, result: (
        not on.semantics.inode_tids
        or chain.bref.type != BrefType.INDIRECT
        or chain.parent is None
        or chain.parent.bref.type == BrefType.INDIRECT
        or result == chain.parent.bref.mirror_tid
    ),
    "a block table has the tid of the inode above it",
)
def tid_of(on: Runner, chain: Chain) -> int:
    """Return the tid that a member votes with. Block tables differ between nodes, so they use their inode's."""
    return (inode_of(chain) if on.semantics.inode_tids else chain).bref.mirror_tid


def type_of(cluster: Cluster, i: int) -> int:
    """Return the PfsType of member i."""
    return PfsType.SUPROOT if cluster.pmp is None else cluster.pmp.pfs_types[i]


def nmasters_of(on: Runner, cluster: Cluster) -> int | None:
    """Return the number of masters that a quorum is a majority of, or None without a PFS."""
    if cluster.pmp is None:
        return None
    if on.semantics.counted_masters:  # the PFS also knows the masters that this cluster has no chain or slot for
        return max(cluster.pmp.pfs_nmasters, cluster.pmp.pfs_types.count(PfsType.MASTER))
    return cluster.pmp.pfs_nmasters


def slots_of(on: Runner, cluster: Cluster) -> list[Slot]:
    """Convert the cluster to the input of the decision."""
    return [
        Slot(True, type_of(cluster, i), tid_of(on, item.chain), item.chain.error)
        if item.chain is not None and not item.owes
        else ABSENT
        for i, item in enumerate(cluster.array[: cluster.nchains])
    ]


@ensure(
    rules.without_an_error_there_is_a_focus_without_error,
    "there is an error or a sound focus",
    needs=["fresh_focus", "no_focus_error"],
)
@ensure(rules.the_focus_is_none_or_a_member, "the focus is none or a member", needs=["fresh_focus"])
@ensure(a_sound_majority_is_served, "a sound majority is not refused", needs=MAJORITY)
@ensure(access_follows_the_focus, "the access flags are those of a sound focus", needs=["fresh_focus", "honest_access"])
@ensure(the_focus_is_at_the_quorum, "the focus is at the quorum's tid", needs=["fresh_focus", "sound_votes"])
@ensure(hard_access_has_a_majority, "hard access has a sound majority, or a super-root", needs=["sound_votes"])
def resolve(on: Runner, cluster: Cluster | None) -> None:
    """Decide which members to trust, and set the focus, the error and the six ZFLAGS (L379-554).

    The port of hammer2_cluster_resolve.

    Args:
        on: the runner.
        cluster: the cluster.

    Raises:
        KernelAssert: L408, L510 or L520. The cluster is then partly updated.
        NullDereference: the cluster is NULL.
    """
    cluster = deref(cluster)
    kept, prior = (None, None) if on.semantics.fresh_focus or cluster.focus is None else (cluster.focus, FOREIGN)
    verdict = decide(slots_of(on, cluster), nmasters_of(on, cluster), prior, cluster.flags, on.semantics)
    cluster.focus = kept if verdict.focus == prior else cluster.array[deref(verdict.focus)].chain
    cluster.error = verdict.error
    cluster.flags = verdict.flags
    if verdict.outcome is not Outcome.OK:
        raise KernelAssert(f"L{verdict.outcome.value}")
    on.decided(cluster)


@require(rules.is_a_copy, "a cluster that is not an inode's own")
@require(rules.is_not_locked, "an unlocked cluster")
@ensure(
    lambda on, cluster, result: result != 0 or hard_access_has_a_quorum_at_the_focus(on, cluster),
    "hard access has a quorum at the focus's tid",
    needs=QUORUM,
)
@ensure(a_sound_majority_is_served, "a sound majority is not refused", needs=MAJORITY, runner=Sequential)
@ensure(lambda cluster, result: result == cluster.error, "the result is the vote's error", needs=["failed_lock"])
@ensure(lambda cluster, result: rules.is_locked(cluster) == (result == 0), "the cluster is locked exactly on success")
@ensure(rules.what_is_locked_holds_its_chains_locked, "on success, its chains are locked")
@ensure(rules.an_unlocked_cluster_has_no_focus, "on failure, there is no focus")
@ensure(
    rules.without_an_error_there_is_a_focus_without_error,
    "there is an error or a sound focus",
    needs=["fresh_focus", "no_focus_error"],
)
@ensure(is_void_in_the_original, "the result is 0 without repairs")
async def lock(on: Runner, cluster: Cluster | None, how: int) -> int:
    """Lock and reference the cluster and its chains, then resolve it (L327-377).

    Returns 0. When repaired, returns the cluster's error, if any, and then leaves it unlocked with no new reference.

    The port of hammer2_cluster_lock.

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

    async for _ in on.ask(cluster, lock_member, until=on.quorum_of(cluster)):
        pass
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
@snapshot(lambda cluster: cluster.refs, name="refs")
@ensure(rules.is_not_locked, "the cluster is unlocked")
@ensure(lambda cluster: cluster.focus is None, "there is no focus")
@ensure(rules.access_needs_a_focus, "no access is left", needs=["cleared_access"])
@ensure(lambda cluster, OLD: cluster.refs == OLD.refs - 1, "one reference is released")
async def unlock(on: Runner, cluster: Cluster | None) -> None:
    """Unlock and dereference the cluster and its chains; the focus is cleared, the last reference frees (L586-618).

    The port of hammer2_cluster_unlock.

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
    cluster.focus = None
    if on.semantics.cleared_access:
        cluster.flags &= ~CLUSTER_ZFLAGS
