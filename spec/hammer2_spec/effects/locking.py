"""The effects of lock, unlock and resolve."""

from collections.abc import Iterable

from hammer2_spec import quorum_rules
from hammer2_spec.breach import (
    Breach,
    Holds,
    Stage,
    chain_text,
    equal,
    error_text,
    flags_text,
    mode_text,
    set_text,
    slot_text,
)
from hammer2_spec.cluster_rules import ChainView, ClusterView, RunnerView, chains_of, is_locked, members_of
from hammer2_spec.effects.entry import Old
from hammer2_spec.effects.life_cycle import is_locked_if
from hammer2_spec.effects.verdicts import focus_text, has_a_permitted_focus, has_the_flags_of_a_vote
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, BrefType, Resolve


def are_locked_as(chains: Iterable[ChainView], how: int, old: Old) -> Holds:
    """Require that the operation's last lock of each chain had these Resolve flags, with or without NOREF."""
    locks = old.entry.last_calls("lock")
    for chain in chains:
        if chain not in locks or (locks[chain].arguments[0] ^ how) & ~Resolve.NOREF:
            found = mode_text(locks[chain].arguments[0]) if chain in locks else "missing"
            allowed = f"{mode_text(how & ~Resolve.NOREF)}, with or without NOREF"
            return Breach(Stage.CALLS, f"the last chain_lock of {chain_text(chain)}", found, allowed)
    return True


def cannot_serve(on: RunnerView, subject: str, error: int, cluster: ClusterView, old: Old) -> Holds:
    """Require that a lock with this error had no readable member. One that it has not tried counts as error-free."""
    members, tried = members_of(cluster), old.entry.last_calls("lock")
    failed = [slot for slot, chain in members.items() if chain.error and chain in tried]
    readable = quorum_rules.readable_among(on, cluster, members, failed)
    return not readable or Breach(
        Stage.DECISION, subject, error_text(error), f"0, because the slots {set_text(readable)} can serve"
    )


def only_a_block_table_votes_with_another_tid(on: RunnerView, chain: ChainView, result: int) -> bool:
    """With inode_tids, a table directly below an inode votes with that inode's tid."""
    if not on.semantics.inode_tids or chain.bref.type != BrefType.INDIRECT or chain.parent is None:
        return result == chain.bref.mirror_tid
    return chain.parent.bref.type == BrefType.INDIRECT or result == chain.parent.bref.mirror_tid


def the_verdict_is_the_specified_one(on: RunnerView, cluster: ClusterView) -> Holds:
    """The error and all six flags are those of a vote. The focus may be any of several equal members."""
    if quorum_rules.is_resolved(on, cluster):
        return True
    error = quorum_rules.specified_verdict(on, cluster).error
    if cluster.error != error:
        return Breach(Stage.VERDICT, "cluster.error", error_text(cluster.error), error_text(error))
    flags = quorum_rules.specified_verdict(on, cluster).flags
    foci = slot_text(*quorum_rules.permitted_foci(on, cluster, None))
    has_the_flags = equal(
        Stage.VERDICT, "the verdict in cluster.flags", cluster.flags & CLUSTER_ZFLAGS, flags, flags_text
    )
    return has_the_flags and Breach(Stage.VERDICT, "cluster.focus", focus_text(cluster), foci)


def each_member_is_locked_in_the_requested_mode(cluster: ClusterView, how: int, result: int, OLD: Old) -> Holds:
    """On success, the lock is shared or exclusive, and loads the data or not, as `how` says (C30)."""
    return result != 0 or are_locked_as(chains_of(cluster), how, OLD)


def a_locked_cluster_is_resolved(on: RunnerView, cluster: ClusterView, result: int) -> Holds:
    """On success, it has the verdict of a vote that follows the locks, and so sees their errors."""
    if result != 0:
        return True
    return has_the_flags_of_a_vote(on, "cluster", cluster) and has_a_permitted_focus(on, "cluster", cluster)


def a_lock_fails_only_if_the_members_cannot_serve(on: RunnerView, cluster: ClusterView, result: int, OLD: Old) -> Holds:
    """A lock may clear an earlier error, so a member that was not tried counts as error-free."""
    if result == 0 or cluster.refs == 0:  # the failed lock of lookup_init has freed its cluster
        return True
    return cannot_serve(on, "the returned error", result, cluster, OLD)


def a_lock_fails_exactly_if_the_cluster_has_an_error(cluster: ClusterView, result: int) -> Holds:
    """The two errors may differ."""
    if result == 0:
        return cluster.error == 0 or Breach(Stage.DECISION, "the returned error", 0, "an error, as in cluster.error")
    return cluster.error != 0 or Breach(Stage.VERDICT, "cluster.error", 0, "an error, because the lock has failed")


def the_cluster_is_locked_exactly_on_success(cluster: ClusterView, result: int) -> Holds:
    """A failed lock unlocks the members again, and the caller does not unlock it."""
    return is_locked_if("cluster", cluster, must_be_locked=result == 0)


def only_a_successful_lock_without_noref_adds_a_reference(
    cluster: ClusterView, how: int, result: int, OLD: Old
) -> Holds:
    """After a failure, the caller has the references that it had."""
    added = 1 if result == 0 and not how & Resolve.NOREF else 0
    return equal(Stage.RESULT, "cluster.refs", cluster.refs, OLD.refs + added)


def the_cluster_is_unlocked(cluster: ClusterView) -> Holds:
    """It loses LOCKED."""
    return is_locked_if("cluster", cluster, must_be_locked=False)


def an_unlocked_cluster_has_no_focus(cluster: ClusterView) -> Holds:
    """This also holds after a failed lock (C25, C30)."""
    return is_locked(cluster) or equal(Stage.VERDICT, "cluster.focus", cluster.focus, None, chain_text)
