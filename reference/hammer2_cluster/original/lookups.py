"""Looking up and scanning elements under a parent, and finding a cluster's parent (L757-970, L1205-1248)."""

from hammer2_cluster.core.contracts import ensure, require, snapshot
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.ascent import back_to_the_directory, can_search
from hammer2_cluster.original.contracts import (
    IDEAL,
    ONE_CALL,
    SEQUENTIAL,
    ensure_ideally,
    lock_order_contracts,
    mark_contracts,
    operation,
    quorum_contracts,
    search_contracts,
)
from hammer2_cluster.original.life_cycle import copy
from hammer2_cluster.original.locking import lock, resolve, unlock
from hammer2_cluster.original.matching import Match
from hammer2_cluster.original.membership import follow, heed_marks, readable, recheck
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.searches import (
    advance_members,
    enough_parents,
    give_up,
    key_to_rejoin_at,
    rejoin_scan,
    remove_outvoted_members,
    resolve_parent,
    search_members,
)
from hammer2_spec import cluster_rules as rules
from hammer2_spec.effects import life_cycle as life_cycle_effects
from hammer2_spec.effects import lock_order, marks, reference, searches
from hammer2_spec.effects import lookups as effects
from hammer2_spec.effects import parent as parent_effects
from hammer2_spec.quorum_rules import MAJORITY, QUORUM
from hammer2_spec.vocabulary import ClusterFlag, Lookup, Resolve


@mark_contracts(reference.no_node_gains_or_loses_a_mark, derives=True)
@ensure(lock_order.the_copies_of_an_element_are_locked_in_slot_order, needs=IDEAL, costly=True)
@ensure_ideally(
    effects.the_result_is_null_exactly_if_the_members_cannot_serve,
    effects.the_result_is_resolved,
    effects.success_gives_the_parent_no_error,
    reference.a_failure_gives_the_parent_the_error_of_a_vote,
)
@ensure(effects.each_member_is_loaded_and_locked_in_the_requested_mode, costly=True)
@ensure(effects.the_result_has_the_members_of_the_parent, needs=SEQUENTIAL)
@ensure(life_cycle_effects.the_result_is_locked)
@ensure(effects.the_result_is_a_new_cluster_of_the_same_pfs)
@ensure(effects.a_failure_gives_the_parent_an_error)
@ensure(reference.the_result_has_an_error_or_a_sound_focus, needs=["no_focus_error"])
@ensure(reference.a_result_with_hard_access_has_a_quorum_at_its_focus, needs=["sound_votes", "honest_access"])
@ensure(reference.a_parent_with_a_sound_majority_is_served, needs=MAJORITY + SEQUENTIAL)
@operation
async def lookup_init(on: Runner, cparent: Cluster | None, flags: int) -> Cluster | None:
    """Return a separately locked cluster of the parent's chains, shared if flags has LOOKUP_SHARED (L757-785).

    When repaired, returns None and sets the parent's ``error`` if it cannot be locked.

    Implements hammer2_cluster_lookup_init.

    Args:
        on: the runner.
        cparent: the cluster to search below.
        flags: Lookup bits.

    Raises:
        NullDereference: the cluster is NULL.
    """
    cluster = on.chains.kmalloc()
    cparent = deref(cparent)
    cluster.pmp = cparent.pmp
    cluster.nchains = cparent.nchains

    async def take_member(i: int) -> None:
        cluster.array[i].chain = cparent.array[i].chain

    await on.tell(cparent, take_member, fills=cluster)
    error = await lock(on, cluster, Resolve.ALWAYS | Resolve.SHARED if flags & Lookup.SHARED else Resolve.ALWAYS)
    if error:
        cparent.error = error
        return None
    return cluster


@require(lambda cparent: rules.is_locked(cparent), "a locked parent")
@require(lambda cparent: rules.is_referenced(cparent), "a referenced parent")
@snapshot(lambda cparent: cparent.refs, name="refs")
@ensure(effects.the_parent_is_unlocked_and_loses_one_reference)
@operation
async def lookup_done(on: Runner, cparent: Cluster | None) -> None:
    """Release the result of lookup_init, which may be NULL (L787-792).

    Implements hammer2_cluster_lookup_done.

    Args:
        on: the runner.
        cparent: the result of lookup_init.
    """
    if cparent is not None:
        await unlock(on, cparent)


@require(lambda cparent: rules.is_locked(cparent), "a locked parent")
@ensure(effects.an_element_is_a_new_cluster_that_is_locked_unless_nolock, costly=True)
@search_contracts("outvoted_members")
@operation
async def lookup(
    on: Runner, cparent: Cluster | None, key_next: int, key_beg: int, key_end: int, flags: int
) -> tuple[Cluster | None, int]:
    """Return the first element that overlaps key_beg..key_end, or None, and the key to continue at (L794-882).

    When repaired, outvoted members are removed from both clusters. Without a majority, the result is None and the
    parent has an error.

    Implements hammer2_cluster_lookup.

    Args:
        on: the runner.
        cparent: the locked parent.
        key_next: the previous value of the caller's variable.
        key_beg: the first key of the range.
        key_end: the last key of the range.
        flags: Lookup bits; the result is locked unless NOLOCK is set.

    Raises:
        KernelAssert: L863 to L866 if the members found different elements, unless repaired.
    """
    cparent = deref(cparent)
    await on.known(cparent)
    await heed_marks(on, cparent)
    if on.semantics.searches_from_above:
        await back_to_the_directory(on, cparent, key_beg, key_end, flags)
    cluster = on.chains.kmalloc()
    cluster.pmp = cparent.pmp
    cluster.refs = 1
    if not flags & Lookup.NOLOCK:
        cluster.flags = ClusterFlag.LOCKED

    async def lookup_member(i: int) -> int:
        item = cluster.array[i]
        if not await can_search(on, cparent.array[i], key_beg, key_end, flags):
            return key_next
        item.chain, own_next = await on.chains.lookup(cparent.array[i], key_next, key_beg, key_end, flags)
        return own_next

    match = Match(on, cparent, cluster, key_next, first_assertion=863)  # the rest of the loop, L838-871
    await search_members(on, cparent, cluster, match, lookup_member)
    found = await _resolve_or_drop(on, cparent, cluster, match)
    return found, match.key_next()


@require(lambda cparent: rules.is_locked(cparent), "a locked parent")
@require(rules.has_or_has_lost_members, "a cluster with a member")
@ensure(effects.the_end_of_a_scan_releases_the_cluster, needs=ONE_CALL, costly=True)
@ensure(effects.a_scan_goes_on_in_the_same_cluster, needs=ONE_CALL, costly=True)
@search_contracts("outvoted_members", "emptied_slot")
@operation
async def next(  # noqa: A001 - the original's name
    on: Runner, cparent: Cluster | None, cluster: Cluster | None, key_next: int, key_beg: int, key_end: int, flags: int
) -> tuple[Cluster | None, int]:
    """Advance the cluster to the next element. Return it, or None, and the key to continue at (L884-970).

    At the end of the scan the cluster is consumed. Arguments and repairs are as for lookup.

    Implements hammer2_cluster_next.

    Args:
        on: the runner.
        cparent: the locked parent.
        cluster: the present element of the scan.
        key_next: the previous value of the caller's variable.
        key_beg: the first key of the range.
        key_end: the last key of the range.
        flags: the Lookup bits with which the scan began.

    Raises:
        KernelAssert: L953 to L956 if the members found different elements.
    """
    cluster = deref(cluster)
    cluster.focus = None
    cparent = deref(cparent)
    following_key = key_to_rejoin_at(cparent, cluster) if on.semantics.rejoined_scans else None
    await on.known(cparent)
    await heed_marks(on, cparent)
    if not on.semantics.kept_focus:
        cparent.focus = None
    if not on.semantics.outvoted_members:
        cluster.ddflag = 0
    if on.semantics.searches_from_above:
        await back_to_the_directory(on, cparent, key_beg, key_end, flags, cluster)
    readable_parents = readable(on, cparent)

    async def next_member(i: int) -> int | None:
        item = cluster.array[i]
        is_asked = cparent.array[i].chain is not None and i in readable_parents
        if item.chain is None and (on.semantics.rejoined_scans or cluster.backlog is not None):
            if on.semantics.rejoined_scans:
                item.resumes_at = following_key
            return await rejoin_scan(on, cparent.array[i], item, key_next, key_end, flags) if is_asked else None
        chain = deref(item.chain)
        if not is_asked or (cparent.backlog and on.semantics.kept_unreadable and deref(cparent.array[i].chain).error):
            if flags & Lookup.NOLOCK:
                on.chains.drop(chain)
            else:
                on.chains.unlock(chain)
            return None  # only the repair emptied_slot clears the slot
        item.chain, own_next = await on.chains.next(cparent.array[i], chain, key_next, key_beg, key_end, flags)
        return own_next

    match = Match(on, cparent, cluster, key_next, first_assertion=953)  # the rest of the loop, L932-960
    await advance_members(on, cparent, cluster, match, next_member)
    found = await _resolve_or_drop(on, cparent, cluster, match)
    if not on.semantics.stored_key_next:
        return found, key_next  # the original drops key_accum
    return found, match.key_next()


async def _resolve_or_drop(on: Runner, cparent: Cluster, cluster: Cluster, match: Match) -> Cluster | None:
    """Finish lookup or next (L873-881, L962-969): return the resolved cluster, or drop it if nothing was found."""
    cluster.nchains = cparent.nchains
    has_winner = not on.semantics.outvoted_members or await remove_outvoted_members(on, cparent, cluster, match)
    resolve(on, cluster)
    if not has_winner or not match.holds_something():
        await give_up(on, cluster, has_winner)
        return None
    follow(on, cluster, match.focus_slot)
    return cluster


@require(rules.is_locked, "a locked cluster")
@snapshot(searches.deciding_foci, name="focus_slots", needs=IDEAL, costly=True)
@lock_order_contracts()
@mark_contracts(
    reference.no_node_gains_or_loses_a_mark, marks.the_synced_flags_of_the_parent_count_the_marks, derives=True
)
@ensure_ideally(
    parent_effects.a_parent_without_an_agreed_directory_is_refused,
    parent_effects.exactly_the_members_in_another_directory_leave_the_child,
    parent_effects.an_agreed_parent_has_a_slot_for_each_remaining_member,
    parent_effects.the_parent_has_the_pfs_of_the_child_or_none,
    parent_effects.an_agreed_parent_is_resolved,
    parent_effects.the_parent_follows_the_focus_of_the_child,
    parent_effects.the_child_is_resolved,
    parent_effects.the_child_keeps_its_focus,
    parent_effects.the_parent_has_one_reference,
    parent_effects.ddflag_of_the_parent_is_0_or_marks_inodes,
    reference.a_cluster_with_an_error_has_the_verdict_of_a_vote,
    reference.a_result_with_an_error_has_the_verdict_of_a_vote,
)
@ensure(parent_effects.each_slot_holds_the_parent_of_its_member, needs=ONE_CALL, costly=True)
@ensure(parent_effects.parent_and_child_are_loaded_and_locked_exclusively, needs=ONE_CALL, costly=True)
@ensure(parent_effects.no_child_is_held_while_the_first_parent_is_locked, needs=IDEAL, costly=True)
@ensure(reference.the_focus_of_the_parent_is_none_or_a_member, needs=["fresh_focus"])
@ensure(reference.a_readable_parent_has_a_quorum_at_its_focus, needs=QUORUM + SEQUENTIAL)
@ensure(life_cycle_effects.the_result_is_locked)
@quorum_contracts("rechecked_child")
@operation
async def parent(on: Runner, cluster: Cluster | None) -> Cluster:
    """Return the locked parent of a locked cluster. Its focus follows the cluster's (L1205-1248).

    Both end up locked exclusively. When repaired, the caller must check the ``error`` of both.

    Implements hammer2_cluster_parent.

    Args:
        on: the runner.
        cluster: a locked cluster.

    Raises:
        NullDereference: the cluster is NULL.
    """
    cluster = deref(cluster)
    await heed_marks(on, cluster)
    cparent = await copy(on, cluster)  # each slot then moves from the child to its parent
    cparent.flags = ClusterFlag.LOCKED
    released = await _let_go_of_all(on, cparent) if on.semantics.released_children else {}

    async def climb_member(i: int) -> tuple[Chain, Chain | None]:
        chain = deref(cparent.array[i].chain)
        above = released[i] if on.semantics.released_children else _let_go(on, chain)
        while above is not None:
            await on.chains.lock(above, Resolve.ALWAYS)
            await on.chains.lock(chain, Resolve.ALWAYS)
            on.chains.drop(above)
            if chain.parent is above:
                break
            on.chains.unlock(above)  # another client has moved the chain
            above = _let_go(on, chain)
        cparent.array[i].chain = above
        on.chains.drop(chain)
        return chain, above

    async for _, (chain, above) in on.ask(cparent, climb_member, fills=cluster, until=enough_parents(on, cparent)):
        if not on.semantics.fresh_focus and cluster.focus is chain:
            cparent.focus = above
    await resolve_parent(on, cparent, cluster)
    if on.semantics.rechecked_child:
        await recheck(on, cluster)
    return cparent


def _let_go(on: Runner, chain: Chain) -> Chain | None:
    """Reference and return a chain's parent, and unlock the chain, because parents are locked first (L1229-1231)."""
    above = chain.parent
    if above is not None:
        on.chains.ref(above)
        on.chains.unlock(chain)
    return above


async def _let_go_of_all(on: Runner, cluster: Cluster) -> dict[int, Chain | None]:
    """Let go of every member. Each node enters its parent in the result before it runs its next step."""
    parents: dict[int, Chain | None] = {}

    async def let_go_of_member(i: int) -> None:
        parents[i] = _let_go(on, deref(cluster.array[i].chain))

    await on.tell(cluster, let_go_of_member)
    return parents
