"""The effects of parent. Its argument ``cluster`` is the child, and its result the parent."""

from collections.abc import Collection, Hashable, Iterator, Mapping
from typing import NamedTuple

from hammer2_spec import cluster_rules as rules
from hammer2_spec.breach import Breach, Holds, Stage, chain_text, equal, same_slots
from hammer2_spec.cluster_rules import ChainView, ClusterView, RunnerView, chains_of, is_same_pfs, members_of
from hammer2_spec.effects.entry import Old
from hammer2_spec.effects.life_cycle import has_its_ddflag
from hammer2_spec.effects.locking import are_locked_as
from hammer2_spec.effects.searches import element_of, votes_text, winning_slots
from hammer2_spec.effects.verdicts import has_a_permitted_focus, has_the_flags_of_a_vote, is_refused
from hammer2_spec.quorum_rules import foci_among, type_in
from hammer2_spec.vocabulary import BrefFlag, PfsType, Resolve

# ---- the locks


def no_child_is_held_while_the_first_parent_is_locked(cluster: ClusterView, OLD: Old) -> Holds:
    """All members that have a parent are unlocked first, on all nodes together. Otherwise two clients can deadlock.

    Then lock parent and child node by node. A child may be a block table, which counts as a copy of another's parent.
    """
    held = {chain for chain in chains_of(cluster) if chain.parent is not None}
    for chain, _, locks in OLD.entry.gains():
        if locks > 0:
            break
        if locks < 0:
            held.discard(chain)
    if not held:
        return True
    first = min(held, key=lambda chain: chain.id)
    return Breach(Stage.CALLS, chain_text(first), "still locked at the first chain_lock", "unlocked before it")


def parent_and_child_are_loaded_and_locked_exclusively(cluster: ClusterView, result: ClusterView, OLD: Old) -> Holds:
    """Both are locked with ALWAYS. A member without a parent keeps the lock that it had."""
    parents = members_of(result)
    children = [chain for slot, chain in members_of(cluster).items() if slot in parents]
    return are_locked_as([*children, *parents.values()], Resolve.ALWAYS, OLD)


def each_slot_holds_the_parent_of_its_member(cluster: ClusterView, result: ClusterView) -> Holds:
    """This holds after the locks are granted, even if another client has moved the member meanwhile (L1235)."""
    children = members_of(cluster)
    for slot, above in members_of(result).items():
        if slot in children and above is not children[slot].parent:
            allowed = f"{chain_text(children[slot].parent)}, the present parent of {chain_text(children[slot])}"
            return Breach(Stage.CALLS, f"slot {slot} of result", chain_text(above), allowed)
    return True


# ---- the vote on the directory


def _directory_of(above: ChainView) -> Hashable:
    above = rules.owner_of(above)
    is_a_root = above.bref.flags & BrefFlag.PFSROOT  # its key differs between nodes
    return "the root of a PFS, with bflags PFSROOT" if is_a_root else element_of(above)


def votes_on_the_directory(
    on: RunnerView, cluster: ClusterView, members: Mapping[int, ChainView]
) -> dict[int, Hashable]:
    """Return the directory of each unmarked member that has a readable parent."""
    marked = rules.marked_slots(on.semantics, cluster)
    parents = {slot: chain.parent for slot, chain in members.items() if chain.parent is not None and slot not in marked}
    return {slot: _directory_of(above) for slot, above in parents.items() if not rules.own_error(on.semantics, above)}


class _Ballot(NamedTuple):
    votes: dict[int, Hashable]
    foci: list[int | None]
    """The foci of the child under which the vote ends in this way."""
    is_agreed: bool
    outvoted: set[int]

    def reason(self, on: RunnerView, cluster: ClusterView) -> str:
        return f"because {votes_text(on, cluster, self.foci[0], self.votes)}"


def _deciding_foci(on: RunnerView, cluster: ClusterView, voters: Collection[int], old: Old) -> Iterator[int | None]:
    """Yield the foci under which the votes may count. One without a vote may give way, and must to a soft master."""
    members = old.entry.before[cluster].members
    failed = [slot for slot, chain in members.items() if chain.error]
    soft = [slot for slot in voters if type_in(cluster, slot) == PfsType.SOFT_MASTER and slot not in failed]
    for focus in old.focus_slots:
        is_replaced = on.semantics.replaced_focus and focus not in voters
        if not (is_replaced and soft):
            yield focus
        if is_replaced:
            for preferred in (*soft,) or (None,):
                yield from foci_among(on, cluster, members, failed, preferred)


def _ballot(on: RunnerView, cluster: ClusterView, result: ClusterView, old: Old) -> _Ballot:
    """Several foci may be permitted, and may decide differently. Take the outcome that the call has had, if any."""
    members = old.entry.before[cluster].members
    votes = votes_on_the_directory(on, cluster, members)
    ballots: dict[tuple[int, ...], _Ballot] = {}
    for focus in dict.fromkeys(_deciding_foci(on, cluster, votes.keys(), old)):
        winners = winning_slots(on, cluster, focus, votes)
        outvoted = votes.keys() - winners if winners else set()
        ballots.setdefault(tuple(winners), _Ballot(votes, [], bool(winners), outvoted)).foci.append(focus)
    departed = members.keys() - members_of(cluster).keys()
    return max(ballots.values(), key=lambda each: (each.outvoted == departed, each.is_agreed == (not result.error)))


def a_parent_without_an_agreed_directory_is_refused(
    on: RunnerView, cluster: ClusterView, result: ClusterView, OLD: Old
) -> Holds:
    """Every unmarked member whose parent is error-free votes, whatever its own tid, error or role is.

    The answer is the type, key, keybits and size of the parent or, for a block table, of its inode. If that has PFSROOT
    in `bflags`, the answer is only "a root", which equals no other directory. An answer wins with a majority of all
    masters or, if the child's focus decides alone, with that focus. If the focus has no vote, the child is first
    resolved again, and prefers a soft master that has one (F51).
    """
    ballot = _ballot(on, cluster, result, OLD)
    return ballot.is_agreed or is_refused("result", result, ballot.reason(on, cluster))


def exactly_the_members_in_another_directory_leave_the_child(
    on: RunnerView, cluster: ClusterView, result: ClusterView, OLD: Old
) -> Holds:
    """A member that has not voted stays. If no directory wins, all stay."""
    ballot = _ballot(on, cluster, result, OLD)
    staying = OLD.entry.before[cluster].members.keys() - ballot.outvoted
    return same_slots("cluster", members_of(cluster), staying, lambda: f", {ballot.reason(on, cluster)}")


def an_agreed_parent_has_a_slot_for_each_remaining_member(
    on: RunnerView, cluster: ClusterView, result: ClusterView, OLD: Old
) -> Holds:
    """This includes a parent with an error or a mark. Only a member without a parent leaves its slot empty."""
    ballot = _ballot(on, cluster, result, OLD)
    attached = {slot for slot, chain in OLD.entry.before[cluster].members.items() if chain.parent is not None}
    return not ballot.is_agreed or same_slots(
        "result", members_of(result), attached - ballot.outvoted, lambda: f", {ballot.reason(on, cluster)}"
    )


# ---- the verdicts


def an_agreed_parent_is_resolved(on: RunnerView, cluster: ClusterView, result: ClusterView, OLD: Old) -> Holds:
    """It has the verdict of a vote on its own members, which may be an error."""
    return not _ballot(on, cluster, result, OLD).is_agreed or has_the_flags_of_a_vote(on, "result", result)


def the_parent_follows_the_focus_of_the_child(
    on: RunnerView, cluster: ClusterView, result: ClusterView, OLD: Old
) -> Holds:
    """It has its focus in the same slot, if that member is as good as any."""
    foci = _ballot(on, cluster, result, OLD).foci
    return has_a_permitted_focus(on, "result", result, foci, "the child's focus at the call")


def the_child_is_resolved(on: RunnerView, cluster: ClusterView) -> Holds:
    """It has the verdict of a new vote, because a member may have left, or failed when it was locked again."""
    return has_the_flags_of_a_vote(on, "cluster", cluster)


def the_child_keeps_its_focus(on: RunnerView, cluster: ClusterView, OLD: Old) -> Holds:
    """The focus moves only if that member has left or has no vote (F51), or another is now better."""
    voters = votes_on_the_directory(on, cluster, OLD.entry.before[cluster].members)
    foci = [*_deciding_foci(on, cluster, voters, OLD)]
    return has_a_permitted_focus(on, "cluster", cluster, foci, "its focus at the call")


# ---- the new cluster


def the_parent_has_the_pfs_of_the_child_or_none(cluster: ClusterView, result: ClusterView) -> Holds:
    """If any of its chains belongs to another PFS, it is above the root. Its `pmp` is then NULL, before its vote."""
    is_above = any(not is_same_pfs(chain.pmp, cluster.pmp) for chain in chains_of(result))
    if result.pmp is (None if is_above else cluster.pmp):
        return True
    found = "NULL" if result.pmp is None else "a PFS"
    return Breach(Stage.MEMBERS, "result.pmp", found, "NULL, for super-roots" if is_above else "that of the child")


def the_parent_has_one_reference(result: ClusterView) -> Holds:
    """It is a new cluster."""
    return equal(Stage.RESULT, "result.refs", result.refs, 1)


def ddflag_of_the_parent_is_0_or_marks_inodes(result: ClusterView) -> Holds:
    """It may be 1 only if all members are inodes."""
    return result.ddflag == 0 or has_its_ddflag("result", result)
