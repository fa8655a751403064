"""Which members of a cluster are trusted, readable and writable, and how a failed one is removed."""

from collections.abc import Callable, Collection, Hashable, Mapping, Sequence

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.locking import nmasters_of, resolve, slots_of, tid_of, type_of
from hammer2_cluster.original.objects import Chain, Cluster, ClusterItem
from hammer2_cluster.original.resolve import quorum
from hammer2_cluster.original.runner import Runner, reach
from hammer2_spec.original.decision.resolve import majority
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


def validated(on: Runner, cluster: Cluster) -> list[int]:
    """Return the trusted slots, for a call that cannot wait.

    After a disconnect, the quorum may need late members. Until they answer, the rest of the last quorum stays trusted.
    """
    trusted = believed(on, cluster)
    if cluster.late() and not trusted and cluster.flags & ClusterFlag.RDHARD:
        return _rest_of_the_last_quorum(on, cluster)
    return trusted


def _rest_of_the_last_quorum(on: Runner, cluster: Cluster) -> list[int]:
    """Return the sound members at the tid of the last vote, or none if the late ones cannot restore its quorum."""
    focus = cluster.focus or cluster.lost_focus
    if focus is None:
        return []
    sound = [i for i, chain in cluster.members() if not chain.error and tid_of(on, chain) == tid_of(on, focus)]
    masters = [i for i in sound + cluster.late() if type_of(cluster, i) == PfsType.MASTER]
    if len(masters) < majority(nmasters_of(on, cluster)):
        return []
    return [i for i in sound if type_of(cluster, i) in QUORUM_TYPES]


def is_decided(on: Runner, cluster: Cluster, ballots: Mapping[int, Hashable], late: Collection[int]) -> bool:
    """Return whether the late members can no longer change a vote. Every operation stops waiting by this rule.

    A soft master decides alone, and so does a soft slave without one, and every super-root. Otherwise a majority of the
    masters must have given the same answer, or be out of reach.

    ballots: the answer of each member that has given one. None counts for nothing.
    """
    if cluster.pmp is None or PfsType.SUPROOT in cluster.pmp.pfs_types:
        return not late
    types = cluster.pmp.pfs_types
    late_types = [types[i] for i in late]
    for soft in (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE):
        if soft in late_types:
            return False
        if soft in types and any(types[i] == soft for i in ballots):
            return True
    votes = [ballot for i, ballot in ballots.items() if ballot is not None and types[i] == PfsType.MASTER]
    top_votes = max(map(votes.count, votes), default=0)
    needed = majority(nmasters_of(on, cluster))
    return top_votes >= needed or top_votes + late_types.count(PfsType.MASTER) < needed


def is_quorum_known(on: Runner, cluster: Cluster, without: Collection[int] = ()) -> bool:
    """Return whether the vote on the members' tids is decided. without: members that have failed."""
    late = cluster.late()
    if not late:
        return True
    ballots = {
        i: None if item.chain.error or i in without else tid_of(on, item.chain)
        for i, item in enumerate(cluster.array)  # beyond nchains too, which a creation sets only at its end
        if item.chain is not None and not item.owes
    }
    return is_decided(on, cluster, ballots, late)


def _usable(on: Runner, cluster: Cluster, types: Collection[int]) -> list[int]:
    """Return the trusted members of these types, and beside them the late ones.

    A late member's step queues behind the outstanding one. If it turns out to be out of sync, it leaves before that.
    """
    trusted = [i for i in validated(on, cluster) if type_of(cluster, i) in types]
    if trusted and cluster.late():
        return sorted(trusted + [i for i in cluster.late() if type_of(cluster, i) in types])
    return trusted


def _types(flags: int, hard: ClusterFlag, soft: ClusterFlag) -> set[int]:
    """Return the PfsTypes that a cluster's hard and soft access flags allow to be used."""
    return {
        *(HARD_TYPES if flags & hard else ()),
        *(SOFT_TYPES if flags & soft else ()),
    }


def readable(on: Runner, cluster: Cluster) -> Sequence[int]:
    """Return the slots that a lookup asks: all in the original, the trusted and readable ones when repaired."""
    if not on.semantics.believed_lookups:
        return range(cluster.nchains)
    return _usable(on, cluster, _types(cluster.flags, ClusterFlag.RDHARD, ClusterFlag.RDSOFT))


def writable(
    on: Runner, cluster: Cluster, *, under: Cluster | None = None, granted: int = CLUSTER_WROK
) -> Sequence[int]:
    """Return the slots that a write goes to: all in the original, the writable ones when repaired (C31, C83).

    under: the parent cluster, if the write needs it. The slot must then be writable there too.
    granted: the WROK bits that the write may use.
    """
    if not on.semantics.believed_writes:
        return range(cluster.nchains)
    types = _types(cluster.flags & granted, ClusterFlag.WRHARD, ClusterFlag.WRSOFT) & WRITABLE_TYPES
    slots = _usable(on, cluster, types)
    return slots if under is None else sorted({*slots} & {*writable(on, under)})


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
    return 0 if cluster.flags & granted else cluster.error or Error.INCOMPLETE


async def settle_write(on: Runner, failed: Sequence[int], granted: int, *clusters: Cluster) -> int:
    """Remove the members on which a write failed, and resolve the clusters again.

    Returns the first cluster's Error if it has lost ``granted``, the access under which the write was made.
    """
    for cluster in clusters:
        prompt = [i for i in failed if not cluster.array[i].owes]
        remove_late(on, cluster, lambda i: i in failed)
        for i in prompt:
            if cluster.array[i].chain is not None:
                await remove(on, cluster, i)
    await recheck(on, *clusters)
    return refusal(clusters[0], granted)


def decide_anew(on: Runner, cluster: Cluster) -> None:
    """Resolve the cluster again, keeping the focus if it is still as good as any other member."""
    slot = cluster.slot_of(cluster.focus)
    resolve(on, cluster)
    follow(on, cluster, slot)


async def recheck(on: Runner, *clusters: Cluster) -> None:
    """Resolve clusters again after steps that may have changed their members, once all their votes are decided."""
    await on.known(*clusters)
    for cluster in clusters:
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
