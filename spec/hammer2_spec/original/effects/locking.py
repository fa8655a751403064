"""The effects of lock and resolve."""

from collections.abc import Iterable

from hammer2_spec.original import quorum_rules
from hammer2_spec.original.cluster_rules import ChainView, ClusterView, RunnerView, chains_of, is_locked, members_of
from hammer2_spec.original.effects.entry import Old
from hammer2_spec.vocabulary import BrefType, Resolve


def are_locked_as(chains: Iterable[ChainView], how: int, old: Old) -> bool:
    """Return whether the operation's last lock of each chain had these Resolve flags, with or without NOREF."""
    locks = old.entry.last_calls("lock")
    return all(chain in locks and not (locks[chain].arguments[0] ^ how) & ~Resolve.NOREF for chain in chains)


def only_a_block_table_votes_with_another_tid(on: RunnerView, chain: ChainView, result: int) -> bool:
    """With inode_tids, a table directly below an inode votes with that inode's tid."""
    if not on.semantics.inode_tids or chain.bref.type != BrefType.INDIRECT or chain.parent is None:
        return result == chain.bref.mirror_tid
    return chain.parent.bref.type == BrefType.INDIRECT or result == chain.parent.bref.mirror_tid


def the_verdict_is_the_specified_one(on: RunnerView, cluster: ClusterView) -> bool:
    """The error and all six flags are those of the specification. The focus may be any of several equal members."""
    return quorum_rules.is_resolved(on, cluster)


def each_member_is_locked_in_the_requested_mode(cluster: ClusterView, how: int, result: int, OLD: Old) -> bool:
    """On success, the lock is shared or exclusive, and loads the data or not, as ``how`` says (C30)."""
    return result != 0 or are_locked_as(chains_of(cluster), how, OLD)


def a_locked_cluster_is_resolved(on: RunnerView, cluster: ClusterView, result: int) -> bool:
    """The decision follows the locks, so it sees their errors."""
    return result != 0 or quorum_rules.is_resolved(on, cluster)


def a_lock_fails_only_if_the_members_cannot_serve(on: RunnerView, cluster: ClusterView, result: int, OLD: Old) -> bool:
    """The result is the vote's error. A lock may clear an earlier error, so an untried member counts as sound."""
    if result == 0 or cluster.refs == 0:  # the failed lock of lookup_init has freed its cluster
        return True
    members, tried = members_of(cluster), OLD.entry.last_calls("lock")
    failed = [slot for slot, chain in members.items() if chain.error and chain in tried]
    can_serve = quorum_rules.readable_among(on, cluster, members, failed)
    return not can_serve and result == quorum_rules.specified_verdict(on, cluster).error


def a_lock_with_hard_access_has_a_quorum_at_the_focus(on: RunnerView, cluster: ClusterView, result: int) -> bool:
    """A failed lock has no focus, so the rule of the quorum applies only on success."""
    return result != 0 or quorum_rules.hard_access_has_a_quorum_at_the_focus(on, cluster)


def the_cluster_is_locked_exactly_on_success(cluster: ClusterView, result: int) -> bool:
    """A failed lock must not be unlocked."""
    return is_locked(cluster) == (result == 0)


def only_a_successful_lock_without_noref_adds_a_reference(
    cluster: ClusterView, how: int, result: int, OLD: Old
) -> bool:
    """After a failure, the caller has the references that it had."""
    added = 1 if result == 0 and not how & Resolve.NOREF else 0
    return bool(cluster.refs == OLD.refs + added)
