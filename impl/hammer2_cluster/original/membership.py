"""Which members of a cluster are trusted, readable and writable, and how a failed one is removed."""

from collections.abc import Sequence

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.locking import nmasters_of, resolve, slots_of, type_of
from hammer2_cluster.original.objects import Chain, Cluster, ClusterItem
from hammer2_cluster.original.resolve import quorum
from hammer2_cluster.original.runner import Runner
from hammer2_spec.vocabulary import CLUSTER_WROK, ClusterFlag, Error, PfsType

QUORUM_TYPES = frozenset({PfsType.MASTER, PfsType.SLAVE})
WRITABLE_TYPES = frozenset({PfsType.MASTER, PfsType.SOFT_MASTER, PfsType.SUPROOT})
SOFT_TYPES = frozenset({PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE})
HARD_TYPES = QUORUM_TYPES | {PfsType.SUPROOT}
SOFT_AND_SUPROOT = SOFT_TYPES | {PfsType.SUPROOT}


def believed(on: Runner, cluster: Cluster) -> list[int]:
    """Return the trusted slots: those without an error and, for masters and slaves, at the quorum's tid."""
    slots = slots_of(on, cluster)
    agreed = quorum(slots, nmasters_of(on, cluster), on.semantics)
    return [
        i
        for i, slot in enumerate(slots)
        if slot.present
        and not slot.error
        and (slot.type in SOFT_AND_SUPROOT or (slot.type in QUORUM_TYPES and agreed.reached and slot.tid == agreed.tid))
    ]


def _types(cluster: Cluster, hard: ClusterFlag, soft: ClusterFlag) -> set[int]:
    """Return the PfsTypes that the cluster's hard and soft access flags allow to be used."""
    return {
        *(HARD_TYPES if cluster.flags & hard else ()),
        *(SOFT_TYPES if cluster.flags & soft else ()),
    }


def readable(on: Runner, cluster: Cluster) -> Sequence[int]:
    """Return the slots that a lookup asks: all in the original, the trusted and readable ones when repaired.

    Late members are included, here and in ``writable``. Their steps queue behind the outstanding one, and a member that
    turns out to be out of sync leaves the cluster before they run.
    """
    if not on.semantics.believed_lookups:
        return range(cluster.nchains)
    types = _types(cluster, ClusterFlag.RDHARD, ClusterFlag.RDSOFT)
    return sorted(i for i in {*believed(on, cluster), *cluster.late()} if type_of(cluster, i) in types)


def writable(on: Runner, cluster: Cluster, *, under: Cluster | None = None) -> Sequence[int]:
    """Return the slots that a write goes to: all in the original, the writable ones when repaired (C31, C83).

    under: the parent cluster, if the write needs it. The slot must then be writable there too.
    """
    if not on.semantics.believed_writes:
        return range(cluster.nchains)
    types = _types(cluster, ClusterFlag.WRHARD, ClusterFlag.WRSOFT) & WRITABLE_TYPES
    slots = {i for i in (*believed(on, cluster), *cluster.late()) if type_of(cluster, i) in types}
    return sorted(slots if under is None else slots & {*writable(on, under)})


def write_access(cluster: Cluster, under: Cluster | None = None) -> int:
    """Return the WROK bits that the cluster, and its parent if given, both grant (L546-551)."""
    return CLUSTER_WROK & cluster.flags & (CLUSTER_WROK if under is None else under.flags)


def takes_writes(above: Chain | None) -> bool:
    """Return whether a node can write under this parent. A late member may have left or hit a read error."""
    return above is not None and above.error == 0


def carry(on: Runner, was: Chain | None, now: Chain | None, refs: int) -> None:
    """Move a cluster's other references from ``was`` to ``now`` after its slot changed chains. Runs on the node."""
    if on.semantics.carried_references:
        for _ in range(refs - 1):
            if now is not None:
                on.chains.ref(now)
            on.chains.drop(deref(was))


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


def refusal(cluster: Cluster, granted: int) -> int:
    """Return 0 if the cluster still has the granted write access, or else an Error."""
    return 0 if cluster.flags & granted else cluster.error or Error.INCOMPLETE


async def settle_write(on: Runner, failed: Sequence[int], granted: int, *clusters: Cluster) -> int:
    """Remove the members on which a write failed, and resolve the clusters again.

    Returns the first cluster's Error if it has lost ``granted``, the access under which the write was made.
    """
    for cluster in clusters:
        for i in failed:
            if cluster.array[i].chain is not None:
                await remove(on, cluster, i)
        decide_anew(on, cluster)
    return refusal(clusters[0], granted)


def decide_anew(on: Runner, cluster: Cluster) -> None:
    """Resolve the cluster again, keeping the focus if it is still as good as any other member."""
    slot = cluster.slot_of(cluster.focus)
    resolve(on, cluster)
    follow(on, cluster, slot)


async def recheck(on: Runner, cluster: Cluster) -> None:
    """Resolve a cluster again after steps on another cluster may have changed its members."""
    await on.known(cluster)
    decide_anew(on, cluster)


def follow(on: Runner, cluster: Cluster, i: int | None) -> None:
    """Move the focus to member i if that is as good as the member that resolve chose."""
    if not on.semantics.followed_focus or i is None or cluster.array[i].chain is cluster.focus:
        return
    if i not in believed(on, cluster):
        return
    if type_of(cluster, i) == type_of(cluster, deref(cluster.slot_of(cluster.focus))):
        cluster.focus = cluster.array[i].chain


def follow_moved_parent(on: Runner, cparent: Cluster, was: Chain | None, i: int) -> None:
    """Update the parent's focus after its slot moved to a deeper block."""
    if on.semantics.moved_parent and cparent.focus is was:
        cparent.focus = cparent.array[i].chain
