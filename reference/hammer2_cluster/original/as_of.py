"""As-of reads: validate a cluster with a quorum once, then read it from a single node (L333-342).

This is not a snapshot: later writes to that node are visible, except in the elements that are locked.

A CACHE member may lack any element, or hold an old one. So the retained member always says whether an element exists,
and in which version, and a cache only supplies the data.
"""

from collections.abc import Callable, Collection

from hammer2_cluster.core.contracts import ensure, require, snapshot
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import votes
from hammer2_cluster.original.contracts import IDEAL, mark_contracts, operation
from hammer2_cluster.original.life_cycle import copy
from hammer2_cluster.original.locking import focus_of, lock, slots_of, type_of, unlock
from hammer2_cluster.original.matching import by_slot, element
from hammer2_cluster.original.membership import believed, release
from hammer2_cluster.original.objects import Cluster, ClusterItem, Pfs
from hammer2_cluster.original.runner import Runner, wait_for
from hammer2_spec import cluster_rules as rules
from hammer2_spec.effects import as_of as effects
from hammer2_spec.effects import reference
from hammer2_spec.vocabulary import ChainFlag, Lookup, PfsType, Resolve


@require(rules.is_not_locked, "an unlocked cluster")
@mark_contracts(reference.no_node_gains_or_loses_a_mark, derives=True)
@ensure(effects.a_trusted_and_intact_member_is_chosen, needs=IDEAL, costly=True)
@ensure(effects.the_view_is_one_member_that_is_only_read, needs=IDEAL)
@operation
async def narrowed(
    on: Runner, cluster: Cluster, is_intact: Callable[[int], bool], prefer: int | None = None
) -> Cluster | None:
    """Return a referenced, read-only copy of the cluster with one validated member, or None if no member qualifies.

    The operations treat the copy as a directly mounted soft slave: it is trusted without a quorum and never written. A
    CACHE member is never trusted, so it is never chosen (L337-338).

    Args:
        on: the runner.
        cluster: an unlocked cluster, such as a PFS root.
        is_intact: returns whether a member's node is in sync, so that its whole subtree is present.
        prefer: the slot to choose if it qualifies, such as a fast slave. It is awaited until the client's timeout. The
            fallback is the focus, then any other member.
    """
    if await lock(on, cluster, Resolve.ALWAYS | Resolve.SHARED):
        return None

    async def look(_: int) -> None:
        """Do nothing: only the reply matters."""

    def good_ones() -> list[int]:
        return [i for i in believed(on, cluster) if is_intact(i)]

    def late_ones() -> list[int]:
        return [i for i in cluster.late() if is_intact(i)]

    def is_enough(_answered: Collection[int] = ()) -> bool:
        return bool(good_ones()) and prefer not in late_ones()

    if not is_enough():
        await wait_for(on.ask(cluster, look, slots=late_ones(), until=is_enough))
    intact = {i for i, _ in cluster.members() if is_intact(i)}
    candidates = votes.to_retain(set(believed(on, cluster)), intact, prefer, cluster.slot_of(cluster.focus))
    chosen = min(candidates, default=None)
    view = None if chosen is None else await copy(on, cluster)
    await unlock(on, cluster)
    if view is None or chosen is None:
        return None

    async def leave(i: int) -> None:
        on.chains.drop(deref(view.array[i].chain))
        view.array[i].chain = None

    await on.tell(view, leave, slots=[i for i in range(view.nchains) if i != chosen], fills=view)
    types = [each if each == PfsType.CACHE else PfsType.NONE for each in deref(cluster.pmp).pfs_types]
    types[chosen] = PfsType.SOFT_SLAVE
    view.pmp = Pfs(deref(cluster.pmp).id, types, 0, deref(cluster.pmp).behind)
    return view


@require(rules.is_locked, "a locked cluster")
@require(effects.is_one_focused_member_with_one_reference, "the result of a lookup in a narrowed cluster")
@snapshot(effects.focus, name="retained")
@ensure(effects.the_complete_member_is_retained)
@ensure(effects.every_other_member_is_a_cache_with_a_confirmed_copy)
@ensure(effects.a_confirmed_cache_is_the_focus)
@operation
async def focus_a_cache(on: Runner, directory: Cluster, cluster: Cluster) -> None:
    """Add the caches' copies of an element to its narrowed cluster, and focus one, if they are confirmed (L337-338).

    A cache that answers after the retained member is not awaited. Every later vote focuses the retained member again.

    Args:
        on: the runner.
        directory: the element's directory before the narrowing, with the caches as members.
        cluster: the element, locked shared by a lookup in the narrowed directory. It needs no data.
    """
    retained = deref(cluster.slot_of(cluster.focus))
    key = focus_of(cluster).bref.key
    caches = [i for i in range(cluster.nchains) if type_of(cluster, i) == PfsType.CACHE]

    async def search(i: int) -> None:
        """The retained member only answers, which ends the wait."""
        if i == retained or directory.array[i].chain is None:
            return
        parent = ClusterItem(directory.array[i].chain)
        await on.chains.lock(deref(parent.chain), Resolve.ALWAYS | Resolve.SHARED)
        if not deref(parent.chain).error:
            cluster.array[i].chain, _ = await on.chains.lookup(parent, 0, key, key, Lookup.ALWAYS | Lookup.SHARED)
        on.chains.unlock(deref(parent.chain))

    async def leave(i: int) -> None:
        release(on, cluster.array[i], locked=True, refs=1, is_known=False)

    def is_over(answered: Collection[int]) -> bool:
        return retained in answered or cluster.focus is None

    asked = sorted([retained, *caches])
    await wait_for(on.ask(cluster, search, slots=asked, even_empty=True, until=is_over))
    elements = by_slot({i: element(chain) for i, chain in cluster.members()})
    modified = {i for i, chain in cluster.members() if chain.flags & ChainFlag.MODIFIED}
    staying = votes.confirmed(slots_of(on, cluster), elements, modified, retained)
    await on.tell(cluster, leave, slots=[i for i in asked if i not in staying], fills=cluster)
    hits = staying - {retained}
    if hits:
        cluster.focus = cluster.array[min(hits)].chain
