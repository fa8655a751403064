"""As-of reads: validate a cluster with a quorum once, then read it from a single node (L333-342).

This is not a snapshot: later writes to that node are visible.
"""

from collections.abc import Callable, Collection

from hammer2_cluster.core.contracts import ensure, require
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.contracts import IDEAL, operation
from hammer2_cluster.original.life_cycle import copy
from hammer2_cluster.original.locking import lock, unlock
from hammer2_cluster.original.membership import believed
from hammer2_cluster.original.objects import Cluster, Pfs
from hammer2_cluster.original.runner import Runner, wait_for
from hammer2_spec.original import cluster_rules as rules
from hammer2_spec.original.effects import as_of as effects
from hammer2_spec.vocabulary import PfsType, Resolve


@require(rules.is_not_locked, "an unlocked cluster")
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
    candidates = good_ones()
    focus = cluster.slot_of(cluster.focus)
    chosen = next((i for i in (prefer, focus, *candidates) if i in candidates), None)
    view = None if chosen is None else await copy(on, cluster)
    await unlock(on, cluster)
    if view is None or chosen is None:
        return None

    async def leave(i: int) -> None:
        on.chains.drop(deref(view.array[i].chain))
        view.array[i].chain = None

    await on.tell(view, leave, slots=[i for i in range(view.nchains) if i != chosen], fills=view)
    types = [PfsType.NONE] * len(view.array)
    types[chosen] = PfsType.SOFT_SLAVE
    view.pmp = Pfs(deref(cluster.pmp).id, types, 0)
    return view
