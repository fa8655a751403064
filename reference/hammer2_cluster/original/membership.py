"""Applying the decisions of ``votes`` to a cluster's members, and removing a failed one."""

from collections.abc import Callable, Collection, Sequence

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original import votes
from hammer2_cluster.original.locking import nmasters_of, resolve, slots_of, tid_of, type_of
from hammer2_cluster.original.objects import Chain, Cluster, ClusterItem
from hammer2_cluster.original.resolve import resolve as decide
from hammer2_cluster.original.runner import Runner, reach
from hammer2_models.votes.situation import Roster
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, MAXCLUSTER, ClusterFlag, Error, PfsType

QUORUM_TYPES = frozenset(votes.AT_THE_QUORUM)
WRITABLE_TYPES = frozenset({PfsType.MASTER, PfsType.SOFT_MASTER, PfsType.SUPROOT})
SOFT_TYPES = frozenset(votes.SOFT)
HARD_TYPES = QUORUM_TYPES | {PfsType.SUPROOT}

_SUPER_ROOTS = Roster((PfsType.SUPROOT,) * MAXCLUSTER, None)
_NO_ANSWERS = (None,) * MAXCLUSTER


def roster_of(on: Runner, cluster: Cluster) -> Roster:
    """Convert the cluster's PFS to the input of the decisions."""
    return _SUPER_ROOTS if cluster.pmp is None else Roster(tuple(cluster.pmp.pfs_types), nmasters_of(on, cluster))


def view_of(on: Runner, cluster: Cluster) -> votes.View:
    """Convert the cluster to the input of the decisions."""
    focus = cluster.focus or cluster.lost_focus
    tid = None if focus is None else tid_of(on, focus)
    return votes.View(roster_of(on, cluster), slots_of(on, cluster), set(cluster.late()), cluster.flags, tid)


def believed(on: Runner, cluster: Cluster) -> list[int]:
    """Return the trusted slots: those without an error and, for masters and slaves, at the quorum's tid."""
    return sorted(votes.trusted(slots_of(on, cluster), nmasters_of(on, cluster), on.semantics))


def is_quorum_known(on: Runner, cluster: Cluster, without: Collection[int] = ()) -> bool:
    """Return whether the vote on the members' tids is decided. without: members that have failed."""
    late = cluster.late()
    if not late:
        return True
    slots = slots_of(on, cluster, cluster.nchains or MAXCLUSTER)  # a creation sets nchains only at its end
    if without:
        slots = tuple(slot._replace(error=Error.IO) if i in without else slot for i, slot in enumerate(slots))
    return votes.is_decided(roster_of(on, cluster), slots, _NO_ANSWERS, set(late))


def _usable(on: Runner, cluster: Cluster, access: int) -> set[int]:
    roster = roster_of(on, cluster)
    trusted = votes.trusted(slots_of(on, cluster), roster.nmasters, on.semantics)
    return votes.usable(roster, trusted, set(cluster.late()), cluster.flags & access)


def readable(on: Runner, cluster: Cluster) -> Sequence[int]:
    """Return the slots that a lookup asks: all in the original, the trusted and readable ones when repaired."""
    if not on.semantics.believed_lookups:
        return range(cluster.nchains)
    return sorted(_usable(on, cluster, CLUSTER_RDOK))


def writable(
    on: Runner, cluster: Cluster, *, under: Cluster | None = None, granted: int = CLUSTER_WROK
) -> Sequence[int]:
    """Return the slots that a write goes to: all in the original, the writable ones when repaired (C31, C83).

    under: the parent cluster, if the write needs it. The slot must then be writable there too, and such slots enough.
    granted: the WROK bits that the write may use.
    """
    if not on.semantics.believed_writes:
        return range(cluster.nchains)
    slots = _usable(on, cluster, granted)
    if under is None:
        return sorted(slots)
    slots = slots.intersection(writable(on, under))
    return sorted(votes.if_enough(roster_of(on, cluster), slots) if on.semantics.withheld_writes else slots)


def writable_at_once(on: Runner, cluster: Cluster) -> Sequence[int]:
    """Return the slots that a change goes to if it cannot wait for late members, and so relies on the last vote."""
    if not cluster.late() or not on.semantics.believed_writes:
        return writable(on, cluster)
    view = view_of(on, cluster)
    return sorted(votes.usable(view.roster, votes.validated(view, on.semantics), view.late, view.flags & CLUSTER_WROK))


def write_access(cluster: Cluster, under: Cluster | None = None) -> int:
    """Return the WROK bits that the cluster, and its parent if given, both grant (L546-551)."""
    return CLUSTER_WROK & cluster.flags & (CLUSTER_WROK if under is None else under.flags)


def soft_masters(cluster: Cluster) -> list[int]:
    """Return the slots of the soft masters among the members, including late ones."""
    held = [i for i, item in enumerate(cluster.array) if item.owes or item.chain is not None]
    return [i for i in held if type_of(cluster, i) == PfsType.SOFT_MASTER]


def takes_writes(above: Chain | None) -> bool:
    """Return whether a node can write under this parent. A late member may have left or hit a read error."""
    return above is not None and above.error == 0


def carry(on: Runner, was: Chain | None, now: Chain | None, refs: int) -> None:
    """Move a cluster's other references from ``was`` to ``now`` after its slot changed chains. Runs on the node."""
    if on.semantics.carried_references:
        for _ in range(refs - 1):
            if now is not None:
                on.chains.ref(now)
            if was is not None:
                on.chains.drop(was)


def release(on: Runner, item: ClusterItem, locked: bool, refs: int, *, is_known: bool = True) -> None:
    """Empty a failed member's slot, releasing the cluster's lock and references on its chain.

    is_known: whether the vote had a winner. If not, only a member with an error is reported as failed.
    """
    chain = deref(item.chain)
    if is_known or chain.error:
        on.left(chain)
    if locked:
        on.chains.unlock(chain)
    for _ in range(refs - locked):
        on.chains.drop(chain)
    item.chain = None


async def remove(on: Runner, cluster: Cluster, i: int, *, is_known: bool = True) -> None:
    """Remove a failed member from the cluster by running ``release`` on its node."""
    locked = bool(cluster.flags & ClusterFlag.LOCKED)
    refs = cluster.refs
    item = cluster.array[i]

    async def release_member(_: int) -> None:
        release(on, item, locked, refs, is_known=is_known)

    await on.tell(cluster, release_member, slots=[i], fills=cluster)


def remove_late(on: Runner, cluster: Cluster, has_failed: Callable[[int], bool]) -> None:
    """Let each late member leave the cluster if it turns out to have failed. The test runs on its node."""
    if cluster.late():
        locked = bool(cluster.flags & ClusterFlag.LOCKED)
        refs = cluster.refs

        def release_failed_member(i: int) -> None:
            if has_failed(i):
                release(on, cluster.array[i], locked, refs)

        reach(cluster, release_failed_member, cluster.late())


def refusal(cluster: Cluster, granted: int) -> int:
    """Return 0 if the cluster still has the granted write access, or else an Error."""
    return votes.write_error(cluster.flags, cluster.error, granted)


async def settle_write(on: Runner, failed: Sequence[int], granted: int, *clusters: Cluster) -> int:
    """Remove the members on which a write failed, and resolve the clusters again.

    Returns the first cluster's Error if it has lost ``granted``, the access under which the write was made.
    """
    for cluster in clusters:
        prompt = [i for i in failed if not cluster.array[i].owes]
        soft = soft_masters(cluster) if on.semantics.no_soft_fallback else []
        remove_late(on, cluster, lambda i: i in failed)
        for i in sorted(prompt) if on.semantics.withheld_writes else prompt:
            if cluster.array[i].chain is not None:
                await remove(on, cluster, i)
        if soft and set(soft).issubset(failed):  # the others lack the soft writes
            for i in range(cluster.nchains):
                await remove(on, cluster, i, is_known=False)
            cluster.error = Error.INCOMPLETE
    await recheck(on, *clusters)
    return refusal(clusters[0], granted)


def decide_anew(on: Runner, cluster: Cluster) -> None:
    """Resolve the cluster again, keeping the focus if it is still as good as any other member."""
    slot = cluster.slot_of(cluster.focus)
    resolve(on, cluster)
    follow(on, cluster, slot)


async def recheck(on: Runner, *clusters: Cluster) -> None:
    """Resolve clusters again after steps that may have changed their members, once all their votes are decided."""
    await on.known(*[cluster for cluster in clusters if not _is_given_up(on, cluster)])
    for cluster in clusters:
        decide_anew(on, cluster)


def _is_given_up(on: Runner, cluster: Cluster) -> bool:
    """A cluster that has lost its soft master must not wait for the masters, which may be unreachable, to leave it."""
    return on.semantics.no_soft_fallback and cluster.error != 0 and not any(cluster.members())


async def heed_marks(on: Runner, cluster: Cluster) -> None:
    """Vote again if a write through another cluster may have marked a member. A refused cluster stays refused."""
    if on.semantics.marked_nodes and cluster.pmp is not None and cluster.pmp.behind and not cluster.error:
        await recheck(on, cluster)


def follow(on: Runner, cluster: Cluster, i: int | None) -> None:
    """Move the focus to member i if that is as good as the member that resolve chose."""
    if not on.semantics.followed_focus or i is None or cluster.array[i].chain is cluster.focus:
        return
    chosen = cluster.slot_of(cluster.focus)
    if votes.followed(slots_of(on, cluster), nmasters_of(on, cluster), chosen, i, on.semantics) == i:
        cluster.focus = cluster.array[i].chain


def next_focus(on: Runner, cluster: Cluster, wanted: int | None) -> int | None:
    """Return the slot that a vote would focus now, if it prefers ``wanted``. The cluster does not change."""
    slots, nmasters = slots_of(on, cluster), nmasters_of(on, cluster)
    chosen = decide(slots, nmasters, None, cluster.flags, on.semantics).focus
    return votes.followed(slots, nmasters, chosen, wanted, on.semantics)


def follow_moved_parent(on: Runner, cparent: Cluster, was: Chain | None, i: int) -> None:
    """Update the parent's focus after its slot moved to a deeper block."""
    if on.semantics.moved_parent and cparent.focus is was:
        cparent.focus = cparent.array[i].chain
