"""The loops of lookup, next and parent over the members, with all that the C's loops lack: a vote, and late nodes."""

from hammer2_cluster.original.life_cycle import drop
from hammer2_cluster.original.locking import resolve
from hammer2_cluster.original.matching import Answer, Match, identity_of, winning_answers
from hammer2_cluster.original.membership import carry, decide_anew, follow, readable, remove
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.runner import Runner, Step, Until
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, BrefType, ClusterFlag, Error


async def search_members(on: Runner, cparent: Cluster, cluster: Cluster, match: Match, step: Step[int]) -> None:
    """Run a lookup on the readable parents until the vote is decided. The step returns its node's key_next."""
    refs = cparent.refs

    async def search_member(i: int) -> Answer:
        previous = cparent.array[i].chain
        key_next = await step(i)
        carry(on, previous, cparent.array[i].chain, refs)
        return Answer(previous, cluster.array[i].chain, key_next)

    slots = readable(on, cparent)
    async for i, answer in on.ask(cparent, search_member, slots=slots, fills=cluster, until=match.decided):
        match.take(i, answer)


async def advance_members(on: Runner, cparent: Cluster, cluster: Cluster, match: Match, step: Step[int | None]) -> None:
    """Like ``search_members``, on the members of a scan. The step returns None if it has only released its member."""
    refs, parent_refs = cluster.refs, cparent.refs

    async def advance_member(i: int) -> Answer | None:
        previous, element = cparent.array[i].chain, cluster.array[i].chain
        key_next = await step(i)
        if key_next is None:
            if on.semantics.emptied_slot:  # the original's slot keeps the chain that it released (L920)
                cluster.array[i].chain = None
                carry(on, element, None, refs)
            return None
        carry(on, element, cluster.array[i].chain, refs)
        carry(on, previous, cparent.array[i].chain, parent_refs)
        return Answer(previous, cluster.array[i].chain, key_next)

    slots = range(max(cparent.nchains, cluster.nchains) if on.semantics.uneven_clusters else cparent.nchains)
    async for i, answer in on.ask(cluster, advance_member, slots=slots, fills=cparent, until=match.decided):
        if answer is not None:
            match.take(i, answer)


async def remove_outvoted_members(on: Runner, cparent: Cluster, cluster: Cluster, match: Match) -> bool:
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


async def give_up(on: Runner, cluster: Cluster, has_winner: bool) -> None:
    """Drop the cluster of a search that has found nothing."""
    for i in cluster.late():
        await remove(on, cluster, i, is_known=has_winner)  # a late member still locks whatever it finds
    if on.semantics.carried_references:
        cluster.flags &= ~ClusterFlag.LOCKED  # other references have no chain left to unlock
    await drop(on, cluster)


def _refuse(cluster: Cluster) -> None:
    """Mark the cluster inaccessible because no quorum agrees on its identity or contents."""
    cluster.error = Error.INCOMPLETE
    cluster.flags &= ~CLUSTER_RDOK & ~CLUSTER_WROK


# ---- parent


def enough_parents(on: Runner, cparent: Cluster) -> Until:
    """Return the condition on which ``parent`` stops waiting: a quorum, but every super-root, as each decides alone."""
    quorum = on.quorum_of(cparent)
    return lambda answered: quorum is not None and quorum(answered) and not _is_above_its_pfs(cparent)


async def resolve_parent(on: Runner, cparent: Cluster, child: Cluster) -> None:
    """Resolve the result of ``parent`` (L1245). Everything around that call is a repair."""
    if on.semantics.known_ddflag:
        cparent.ddflag = 0  # the copied flag described the child
    focus_slot = child.slot_of(child.focus)
    is_agreed = not on.semantics.agreeing_parents or await _remove_moved_members(on, child, cparent, focus_slot)
    if on.semantics.superroot_parents and _is_above_its_pfs(cparent):
        cparent.pmp = None
    resolve(on, cparent)
    follow(on, cparent, focus_slot)
    if not is_agreed and not cparent.error:
        _refuse(cparent)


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
