"""The loops of lookup, next and parent over the members, with all that the C's loops lack: a vote, and late nodes."""

from collections.abc import Collection

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import votes
from hammer2_cluster.original.ascent import can_search
from hammer2_cluster.original.life_cycle import drop
from hammer2_cluster.original.locking import error_of, nmasters_of, resolve, slots_of, type_of
from hammer2_cluster.original.matching import Answer, Element, Match, by_slot, element, identity_of
from hammer2_cluster.original.membership import (
    believed,
    carry,
    decide_anew,
    follow,
    next_focus,
    readable,
    remove,
    remove_late,
    roster_of,
    soft_masters,
)
from hammer2_cluster.original.objects import Cluster, ClusterItem
from hammer2_cluster.original.resolve import resolve as decide
from hammer2_cluster.original.runner import Runner, Step, Until
from hammer2_spec.cluster_rules import is_same_pfs
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, BrefType, ClusterFlag, Error


async def search_members(on: Runner, cparent: Cluster, cluster: Cluster, match: Match, step: Step[int]) -> None:
    """Run a lookup on the readable parents until the vote is decided. The step returns its node's key_next."""
    refs, searched = cparent.refs, match.searched

    async def search_member(i: int) -> Answer:
        previous = cparent.array[i].chain
        key_next = await step(i)
        carry(on, previous, cparent.array[i].chain, refs)
        searched.add(i)
        return Answer(previous, cluster.array[i].chain, key_next)

    slots = readable(on, cparent)
    async for i, answer in on.ask(cparent, search_member, slots=slots, fills=cluster, until=match.decided):
        match.take(i, answer)


async def advance_members(on: Runner, cparent: Cluster, cluster: Cluster, match: Match, step: Step[int | None]) -> None:
    """Like ``search_members``, on the members of a scan. The step returns None if it has only released its member."""
    refs, parent_refs, searched = cluster.refs, cparent.refs, match.searched

    async def advance_member(i: int) -> Answer | None:
        previous, present = cparent.array[i].chain, cluster.array[i].chain
        key_next = await step(i)
        cluster.array[i].resumes_at = None
        if key_next is None:
            if on.semantics.emptied_slot:  # the original's slot keeps the chain that it released (L920)
                cluster.array[i].chain = None
                carry(on, present, None, refs)
            return None
        carry(on, present, cluster.array[i].chain, refs)
        carry(on, previous, cparent.array[i].chain, parent_refs)
        searched.add(i)
        return Answer(previous, cluster.array[i].chain, key_next)

    slots = range(max(cparent.nchains, cluster.nchains) if on.semantics.uneven_clusters else cparent.nchains)
    rejoining = readable(on, cparent) if on.semantics.rejoined_scans else ()
    scanning = [i for i in slots if _may_go_on(cluster.array[i]) or i in rejoining]
    answers = on.ask(cluster, advance_member, slots=scanning, even_empty=True, fills=cparent, until=match.decided)
    async for i, answer in answers:
        if answer is not None:
            match.take(i, answer)


def _may_go_on(item: ClusterItem) -> bool:
    if item.owes or item.resumes_at is not None:
        return True
    return item.chain is not None


def key_to_rejoin_at(cparent: Cluster, cluster: Cluster) -> int | None:
    """Return the first key after a scan's element, or None if that is the parent itself, with embedded data."""
    elements = dict(cluster.members())
    if any(chain is cparent.array[i].chain for i, chain in elements.items()):
        return None
    return min((chain.bref.key + 2**chain.bref.keybits for chain in elements.values()), default=None)


async def rejoin_scan(
    on: Runner, parent: ClusterItem, item: ClusterItem, key_next: int, key_end: int, flags: int
) -> int | None:
    """Look up the next element for a member that lacks the present one. Return its key_next, or else None.

    Without rejoined_scans, that is only a member which a runner with late members has removed at an unreadable element.
    """
    key_beg = item.resumes_at
    if key_beg is None or key_beg > key_end:
        return None
    if not await can_search(on, parent, key_beg, key_end, flags):
        return key_next
    item.chain, own_next = await on.chains.lookup(parent, key_next, key_beg, key_end, flags)
    return own_next


async def remove_outvoted_members(on: Runner, cparent: Cluster, cluster: Cluster, match: Match) -> bool:
    """Remove outvoted members from both clusters. If no answer won, set the parent's error and return False."""
    outvoted = match.outvoted(_deciding_slot(on, cparent, match))
    is_focus_late = bool(cparent.late()) and cparent.slot_of(cparent.focus) is None
    if is_focus_late:
        cparent.focus = None  # the late step may move its slot to another block
    if outvoted is not None:
        _remove_late_losers(on, cparent, cluster, match.winner, match.searched)
    for i in range(cluster.nchains) if outvoted is None else outvoted:
        await remove(on, cluster, i, is_known=outvoted is not None)
    if outvoted is None:
        _refuse(on, cparent)
        return False
    for i in outvoted:
        if not (on.semantics.kept_unreadable and i in match.unread):
            await remove(on, cparent, i)
    if outvoted or is_focus_late:
        decide_anew(on, cparent)
    for _, chain in cluster.members():
        cluster.ddflag = int(chain.bref.type == BrefType.INODE)
    return True


def _deciding_slot(on: Runner, cparent: Cluster, match: Match) -> int | None:
    """Return the focus under which the answers are counted. With replaced_focus, one that abstains gives way."""
    if not (on.semantics.replaced_focus and on.semantics.abstaining_members):
        return match.focus_slot
    match.withdraw_failed_votes()
    old = match.focus_slot
    if old is None or not match.unread:
        return old
    new = next_focus(on, cparent, old)
    decides_alone = type_of(cparent, old) in votes.DECIDING_ALONE
    if decides_alone and (old not in match.unread or new is None or type_of(cparent, new) != type_of(cparent, old)):
        return old  # if its node has disconnected, no member of another type may stand in
    cparent.focus = None if new is None else cparent.array[new].chain
    return new if decides_alone else old


def _remove_late_losers(
    on: Runner, cparent: Cluster, cluster: Cluster, winner: Element | None, searched: Collection[int]
) -> None:
    """Let each late member leave both clusters if its answer would have lost the vote."""

    def differs(i: int) -> bool:
        chain = cluster.array[i].chain
        return (None if chain is None else element(chain)) != winner

    def is_outvoted(i: int) -> bool:
        if deref(cparent.array[i].chain).error:
            return i in searched and not on.semantics.kept_unreadable
        return i in searched and differs(i)

    remove_late(on, cparent, is_outvoted)
    remove_late(on, cluster, differs)


async def give_up(on: Runner, cluster: Cluster, has_winner: bool) -> None:
    """Drop the cluster of a search that has found nothing."""
    for i in cluster.late():
        await remove(on, cluster, i, is_known=has_winner)  # a late member still locks whatever it finds
    if on.semantics.carried_references:
        cluster.flags &= ~ClusterFlag.LOCKED  # other references have no chain left to unlock
    await drop(on, cluster)


def _refuse(on: Runner, cluster: Cluster) -> None:
    """Mark the cluster inaccessible because no quorum agrees on its identity or contents."""
    cluster.error = Error.INCOMPLETE
    cluster.flags &= ~CLUSTER_RDOK & ~CLUSTER_WROK
    if on.semantics.marked_nodes:  # members may have failed or been marked since the last vote
        synced = ClusterFlag.MSYNCED | ClusterFlag.SSYNCED
        verdict = decide(slots_of(on, cluster), nmasters_of(on, cluster), None, cluster.flags, on.semantics)
        cluster.flags = cluster.flags & ~synced | verdict.flags & synced


# ---- parent


def enough_parents(on: Runner, cparent: Cluster) -> Until:
    """Return the condition on which ``parent`` stops waiting: the votes on the directory and its tid are decided."""

    def is_enough(_answered: Collection[int]) -> bool:
        late = set(cparent.late())
        slots = slots_of(on, cparent)
        if _is_above_its_pfs(cparent):  # super-roots have no common tid
            slots = tuple(slot._replace(tid=0) for slot in slots)
        directories = by_slot({i: identity_of(above) for i, above in cparent.members()})
        return votes.is_decided(roster_of(on, cparent), slots, directories, late)

    return is_enough


async def resolve_parent(on: Runner, cparent: Cluster, child: Cluster) -> None:
    """Resolve the result of ``parent`` (L1245). Everything around that call is a repair."""
    if on.semantics.known_ddflag:
        cparent.ddflag = 0  # the copied flag described the child
    if on.semantics.replaced_focus and on.semantics.agreeing_parents:
        _replace_a_focus_without_a_vote(on, child, cparent)
    focus_slot = child.slot_of(child.focus)
    is_agreed = not on.semantics.agreeing_parents or await _remove_moved_members(on, child, cparent, focus_slot)
    if on.semantics.superroot_parents and _is_above_its_pfs(cparent):
        cparent.pmp = None
    resolve(on, cparent)
    follow(on, cparent, focus_slot)
    if not is_agreed and not cparent.error:
        _refuse(on, cparent)


def _directories(on: Runner, child: Cluster, cparent: Cluster) -> dict[int, Element | None]:
    """Return the votes on the directory. A node that is marked, or cannot read its parent, has none."""
    return {i: identity_of(above) for i, above in cparent.members() if not error_of(on.semantics, child, i, above)}


def _replace_a_focus_without_a_vote(on: Runner, child: Cluster, cparent: Cluster) -> None:
    """Choose the child's focus again, and prefer a soft master that has a vote. A lost focus has its own rule."""
    voters = _directories(on, child, cparent).keys()
    focus_slot = child.slot_of(child.focus)
    if focus_slot in voters or (focus_slot is None and (child.lost_focus or child.late())):
        return
    slot = next_focus(on, child, min(voters & {*believed(on, child)} & {*soft_masters(child)}, default=None))
    child.focus = None if slot is None else child.array[slot].chain


async def _remove_moved_members(on: Runner, child: Cluster, cparent: Cluster, focus_slot: int | None) -> bool:
    """Remove members whose directory differs from the majority's from both clusters. Return False without one."""
    directories = _directories(on, child, cparent)
    winners = votes.winners(roster_of(on, child), set(directories), by_slot(directories), focus_slot)
    if not winners:
        return False
    agreed = {directories[i] for i in winners}

    def has_moved(i: int) -> bool:
        above = cparent.array[i].chain
        return above is not None and not error_of(on.semantics, child, i, above) and identity_of(above) not in agreed

    remove_late(on, child, has_moved)
    remove_late(on, cparent, has_moved)
    for i in sorted(directories.keys() - winners):
        await remove(on, cparent, i)
        await remove(on, child, i)
    return True


def _is_above_its_pfs(cparent: Cluster) -> bool:
    """Return whether a member is a super-root, which means that the child is the root of its PFS."""
    return any(not is_same_pfs(above.pmp, cparent.pmp) for _, above in cparent.members())
