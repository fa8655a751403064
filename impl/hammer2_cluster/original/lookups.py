"""Looking up and scanning elements under a parent, and finding a cluster's parent (L757-970, L1205-1248)."""

from collections.abc import Collection

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.contracts import ensure, require, snapshot
from hammer2_cluster.original.life_cycle import copy, drop
from hammer2_cluster.original.locking import inode_of, lock, resolve, unlock
from hammer2_cluster.original.matching import Answer, Match, identity_of, winning_answers
from hammer2_cluster.original.membership import (
    carry,
    decide_anew,
    follow,
    readable,
    remove,
)
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.sequential import Sequential
from hammer2_spec.original import cluster_rules as rules
from hammer2_spec.original.quorum_rules import (
    MAJORITY,
    QUORUM,
    a_sound_majority_is_served,
    hard_access_has_a_quorum_at_the_focus,
)
from hammer2_spec.vocabulary import (
    CLUSTER_RDOK,
    CLUSTER_WROK,
    BrefType,
    ClusterFlag,
    Error,
    Lookup,
    Resolve,
)


@ensure(lambda result: result is None or rules.is_locked(result), "the new cluster is locked")
@ensure(
    lambda result: result is None or rules.without_an_error_there_is_a_focus_without_error(result),
    "there is an error or a sound focus",
    needs=["no_focus_error"],
)
@ensure(
    lambda on, result: result is None or hard_access_has_a_quorum_at_the_focus(on, result),
    "hard access has a quorum at the focus's tid",
    needs=["sound_votes", "honest_access"],
)
@ensure(
    lambda on, cparent, result: a_sound_majority_is_served(on, result or cparent),
    "a sound majority is not refused",
    needs=MAJORITY,
    runner=Sequential,
)
async def lookup_init(on: Runner, cparent: Cluster | None, flags: int) -> Cluster | None:
    """Return a separately locked cluster of the parent's chains, shared if flags has LOOKUP_SHARED (L757-785).

    When repaired, returns None and sets the parent's ``error`` if it cannot be locked.

    The port of hammer2_cluster_lookup_init.

    Args:
        on: the runner.
        cparent: the cluster to search below.
        flags: Lookup bits.

    Raises:
        NullDereference: the cluster is NULL.
    """
    cluster = on.chains.kmalloc()
    parent = deref(cparent)
    cluster.pmp = parent.pmp
    cluster.nchains = parent.nchains

    async def take(i: int) -> None:
        cluster.array[i].chain = parent.array[i].chain

    await on.tell(parent, take, fills=cluster)
    error = await lock(on, cluster, Resolve.ALWAYS | Resolve.SHARED if flags & Lookup.SHARED else Resolve.ALWAYS)
    if error:
        parent.error = error
        return None
    return cluster


@require(lambda cparent: rules.is_locked(cparent), "a locked parent")
@require(lambda cparent: rules.is_referenced(cparent), "a referenced parent")
@snapshot(lambda cparent: cparent.refs, name="refs")
@ensure(lambda cparent: rules.is_not_locked(cparent), "the parent is unlocked")
@ensure(lambda cparent, OLD: cparent.refs == OLD.refs - 1, "one reference is released")
async def lookup_done(on: Runner, cparent: Cluster | None) -> None:
    """Release the result of lookup_init, which may be NULL (L787-792).

    The port of hammer2_cluster_lookup_done.

    Args:
        on: the runner.
        cparent: the result of lookup_init.
    """
    if cparent is not None:
        await unlock(on, cparent)


def _covers(parent: Chain, beg: int, end: int) -> bool:
    """Return whether a search of the range stays below ``parent``: a directory, or a block table that covers it."""
    bref = parent.bref
    return bref.type != BrefType.INDIRECT or (bref.key <= beg and end < bref.key + 2**bref.keybits)


async def _back_to_the_directory(
    on: Runner, cparent: Cluster, beg: int, end: int, flags: int, found: Cluster | None = None
) -> None:
    """Move all parent slots back to the directory if the search would ascend on any node.

    All nodes unlock before any locks again, which preserves the lock order. ``found`` holds the current elements of a
    scan; they are unlocked first and locked again after the directory.
    """
    if cparent.error or not on.semantics.searches_from_above:
        return
    if found is not None:
        beg = min((chain.bref.key + 2**chain.bref.keybits for _, chain in found.members()), default=beg)
    if all(_covers(chain, beg, end) for _, chain in cparent.members()):
        return
    refs = cparent.refs
    shared = Resolve.SHARED if flags & Lookup.SHARED else 0

    async def let_go_element(i: int) -> None:
        chain = deref(deref(found).array[i].chain)
        on.chains.ref(chain)
        on.chains.unlock(chain)

    async def let_go(i: int) -> None:
        item = cparent.array[i]
        previous = deref(item.chain)
        item.chain = inode_of(previous)
        on.chains.ref(item.chain)
        on.chains.unlock(previous)
        carry(on, previous, item.chain, refs)

    async def lock_directory(i: int) -> Chain:
        directory = deref(cparent.array[i].chain)
        await on.chains.lock(directory, Resolve.ALWAYS | Resolve.NOREF | shared)
        return directory

    async def lock_element(i: int) -> None:
        await on.chains.lock(deref(deref(found).array[i].chain), Resolve.NEVER | Resolve.NOREF | shared)

    slot = cparent.slot_of(cparent.focus)
    asked = [i for i in readable(on, cparent) if found is None or found.array[i].chain is not None]
    is_locked = found is not None and not flags & Lookup.NOLOCK
    if is_locked:
        await on.tell(deref(found), let_go_element)
    await on.tell(cparent, let_go, fills=cparent)
    unread = []
    try:
        async for i, directory in on.ask(cparent, lock_directory, until=on.quorum_of(cparent)):
            if directory.error and i in asked:
                unread.append(i)
    finally:  # on cancellation the caller unlocks these, so they must be locked again
        if is_locked:
            await on.tell(deref(found), lock_element)
    for i in unread:
        await remove(on, cparent, i)
    resolve(on, cparent)
    follow(on, cparent, slot)


async def _settle(on: Runner, cparent: Cluster, cluster: Cluster, match: Match) -> Cluster | None:
    """Finish lookup or next (L873-881, L962-969): return the resolved cluster, or free it and return None."""
    cluster.nchains = cparent.nchains
    has_winner = await _strike_out(on, cparent, cluster, match) if on.semantics.outvoted_members else True
    resolve(on, cluster)
    if not has_winner or not match.holds_something():
        for i in cluster.late():
            await remove(on, cluster, i, is_known=has_winner)  # a late member still locks whatever it finds
        if on.semantics.carried_references:
            cluster.flags &= ~ClusterFlag.LOCKED  # other references have no chain left to unlock
        await drop(on, cluster)
        return None
    follow(on, cluster, match.focus_slot)
    return cluster


def _refuse(cluster: Cluster) -> None:
    """Mark the cluster inaccessible because no quorum agrees on its identity or contents."""
    cluster.error = Error.INCOMPLETE
    cluster.flags &= ~CLUSTER_RDOK & ~CLUSTER_WROK


async def _strike_out(on: Runner, cparent: Cluster, cluster: Cluster, match: Match) -> bool:
    """Remove outvoted members from both clusters. If no answer won, set the parent's error and return False."""
    outvoted = match.outvoted()
    is_focus_late = any(item.owes and item.chain is cparent.focus for item in cparent.array)
    if is_focus_late:
        cparent.focus = None  # the late reply may move its slot to another block
    for i in range(cluster.nchains) if outvoted is None else outvoted:
        await remove(on, cluster, i, is_known=outvoted is not None)
    if outvoted is None:
        _refuse(cparent)
        return False
    for i in outvoted:
        await remove(on, cparent, i)
    if outvoted or is_focus_late:
        decide_anew(on, cparent)
    for _, chain in cluster.members():
        cluster.ddflag = int(chain.bref.type == BrefType.INODE)
    return True


@require(lambda cparent: rules.is_locked(cparent), "a locked parent")
@ensure(lambda result: result[0] is None or rules.has_members(result[0]), "an element has a member")
@ensure(
    lambda result: result[0] is None or rules.members_agree_on_what_they_found(result[0]),
    "its members have the same type, key and size",
    needs=["outvoted_members"],
)
@ensure(
    lambda result: result[0] is None or rules.the_focus_is_none_or_a_member(result[0]), "its focus is none or a member"
)
@ensure(
    lambda on, result: result[0] is None or hard_access_has_a_quorum_at_the_focus(on, result[0]),
    "hard access has a quorum at the focus's tid",
    needs=QUORUM,
)
@ensure(
    lambda on, result: result[0] is None or a_sound_majority_is_served(on, result[0]),
    "a sound majority is not refused",
    needs=MAJORITY,
)
async def lookup(
    on: Runner, cparent: Cluster | None, key_next: int, key_beg: int, key_end: int, flags: int
) -> tuple[Cluster | None, int]:
    """Return the first element that overlaps key_beg..key_end, or None, and the key to continue at (L794-882).

    When repaired, outvoted members are removed from both clusters. Without a majority, the result is None and the
    parent has an error.

    The port of hammer2_cluster_lookup.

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
    parent = deref(cparent)
    await on.known(parent)
    await _back_to_the_directory(on, parent, key_beg, key_end, flags)
    cluster = on.chains.kmalloc()
    cluster.pmp = parent.pmp
    cluster.refs = 1
    if not flags & Lookup.NOLOCK:
        cluster.flags = ClusterFlag.LOCKED
    match = Match(on, parent, cluster, key_next, 863)
    refs = parent.refs

    async def find(i: int) -> Answer:
        item, above = cluster.array[i], parent.array[i]
        previous = above.chain
        item.chain, member_next = await on.chains.lookup(above, key_next, key_beg, key_end, flags)
        carry(on, previous, above.chain, refs)
        return Answer(previous, item.chain, member_next)

    slots = readable(on, parent)
    async for i, answer in on.ask(parent, find, slots=slots, fills=cluster, until=match.decided):
        match.take(i, answer)
    return await _settle(on, parent, cluster, match), match.key_next()


@require(lambda cparent: rules.is_locked(cparent), "a locked parent")
@require(rules.has_members, "a cluster with a member")
@ensure(lambda result: result[0] is None or rules.has_members(result[0]), "an element has a member")
@ensure(
    lambda result: result[0] is None or rules.members_agree_on_what_they_found(result[0]),
    "its members have the same type, key and size",
    needs=["outvoted_members", "emptied_slot"],
)
@ensure(
    lambda result: result[0] is None or rules.the_focus_is_none_or_a_member(result[0]), "its focus is none or a member"
)
@ensure(
    lambda on, result: result[0] is None or hard_access_has_a_quorum_at_the_focus(on, result[0]),
    "hard access has a quorum at the focus's tid",
    needs=QUORUM,
)
@ensure(
    lambda on, result: result[0] is None or a_sound_majority_is_served(on, result[0]),
    "a sound majority is not refused",
    needs=MAJORITY,
)
async def next(  # noqa: A001 - the original's name
    on: Runner, cparent: Cluster | None, cluster: Cluster | None, key_next: int, key_beg: int, key_end: int, flags: int
) -> tuple[Cluster | None, int]:
    """Advance the cluster to the next element. Return it, or None, and the key to continue at (L884-970).

    At the end of the scan the cluster is consumed. Arguments and repairs are as for lookup.

    The port of hammer2_cluster_next.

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
    parent = deref(cparent)
    await on.known(parent)
    semantics = on.semantics
    if not semantics.kept_focus:
        parent.focus = None
    if not semantics.outvoted_members:
        cluster.ddflag = 0
    items = cluster.array
    await _back_to_the_directory(on, parent, key_beg, key_end, flags, cluster)
    match = Match(on, parent, cluster, key_next, 953)
    asked = readable(on, parent)
    refs, parent_refs = cluster.refs, parent.refs

    async def find_next(i: int) -> Answer | None:
        item, above = items[i], parent.array[i]
        previous, chain = above.chain, deref(item.chain)
        if previous is None or i not in asked:
            (on.chains.drop if flags & Lookup.NOLOCK else on.chains.unlock)(chain)
            if semantics.emptied_slot:  # the original's slot keeps the chain that it released (L920)
                item.chain = None
                carry(on, chain, None, refs)
            return None
        item.chain, member_next = await on.chains.next(above, chain, key_next, key_beg, key_end, flags)
        carry(on, chain, item.chain, refs)
        carry(on, previous, above.chain, parent_refs)
        return Answer(previous, item.chain, member_next)

    slots = range(max(parent.nchains, cluster.nchains) if semantics.uneven_clusters else parent.nchains)
    async for i, answer in on.ask(cluster, find_next, slots=slots, fills=parent, until=match.decided):
        if answer is not None:
            match.take(i, answer)
    found = await _settle(on, parent, cluster, match)
    return found, match.key_next() if semantics.stored_key_next else key_next  # the original drops key_accum


async def _remove_moved_members(on: Runner, child: Cluster, cparent: Cluster, focus_slot: int | None) -> bool:
    """Remove members whose directory differs from the majority's from both clusters. Return False without one."""
    directories = {i: identity_of(above) for i, above in cparent.members() if not above.error}
    winners = winning_answers(on, child, directories, focus_slot)
    for i in [i for i, directory in directories.items() if winners and directory not in winners]:
        await remove(on, cparent, i)
        await remove(on, child, i)
    return bool(winners)


def _is_above_its_pfs(cparent: Cluster) -> bool:
    """Return whether a member is a super-root, which means that the child is the root of its PFS."""
    return any(above.pmp is not cparent.pmp for _, above in cparent.members())


@require(rules.is_locked, "a locked cluster")
@ensure(lambda result: rules.is_locked(result), "the parent is locked")
@ensure(
    lambda result: rules.the_focus_is_none_or_a_member(result), "its focus is none or a member", needs=["fresh_focus"]
)
@ensure(
    lambda on, result: not rules.can_be_read(result) or hard_access_has_a_quorum_at_the_focus(on, result),
    "hard access to the parent has a quorum at its focus's tid",
    needs=QUORUM,
    runner=Sequential,
)
@ensure(
    hard_access_has_a_quorum_at_the_focus,
    "hard access has a quorum at the focus's tid",
    needs=[*QUORUM, "rechecked_child"],
)
@ensure(a_sound_majority_is_served, "a sound majority is not refused", needs=[*MAJORITY, "rechecked_child"])
async def parent(on: Runner, cluster: Cluster | None) -> Cluster:
    """Return the locked parent of a locked cluster. Its focus follows the cluster's (L1205-1248).

    Both end up locked exclusively. When repaired, the caller must check the ``error`` of both.

    The port of hammer2_cluster_parent.

    Args:
        on: the runner.
        cluster: a locked cluster.

    Raises:
        NullDereference: the cluster is NULL.
    """
    semantics = on.semantics
    child = deref(cluster)
    cparent = await copy(on, child)
    first: dict[int, Chain | None] = {}

    def let_go(chain: Chain) -> Chain | None:
        """Reference the parent and unlock the child, because parents must be locked first (L1229-1231)."""
        above = chain.parent
        if above is not None:
            on.chains.ref(above)
            on.chains.unlock(chain)
        return above

    async def let_go_first(i: int) -> None:
        first[i] = let_go(deref(cparent.array[i].chain))

    async def climb(i: int) -> tuple[Chain, Chain | None]:
        """Lock the parent and the child, and retry if the child has moved (L1232-1238)."""
        item = cparent.array[i]
        chain = deref(item.chain)
        above = first[i] if semantics.released_children else let_go(chain)
        while above is not None:
            await on.chains.lock(above, Resolve.ALWAYS)
            await on.chains.lock(chain, Resolve.ALWAYS)
            on.chains.drop(above)
            if chain.parent is above:
                break
            on.chains.unlock(above)
            above = let_go(chain)
        item.chain = above
        on.chains.drop(chain)
        return chain, above

    quorum = on.quorum_of(cparent)

    def is_enough(answered: Collection[int]) -> bool:
        """Wait for a quorum, and always for a super-root, which decides alone."""
        return quorum is not None and quorum(answered) and not _is_above_its_pfs(cparent)

    cparent.flags = ClusterFlag.LOCKED
    if semantics.released_children:
        await on.tell(cparent, let_go_first)
    async for _, (chain, above) in on.ask(cparent, climb, fills=child, until=is_enough):
        if not semantics.fresh_focus and child.focus is chain:
            cparent.focus = above
    if semantics.known_ddflag:
        cparent.ddflag = 0  # the copied flag described the child
    slot = child.slot_of(child.focus)
    agreed = await _remove_moved_members(on, child, cparent, slot) if semantics.agreeing_parents else True
    if semantics.superroot_parents and _is_above_its_pfs(cparent):
        cparent.pmp = None
    resolve(on, cparent)
    follow(on, cparent, slot)
    if not agreed and not cparent.error:
        _refuse(cparent)
    if semantics.rechecked_child:
        await on.known(child)
        resolve(on, child)
        follow(on, child, slot)
    return cparent
