"""The two votes: ``resolve`` decides which version of an element to trust, and ``winners`` which answer of a search.

Masters vote, and more than half of them are a *quorum*. A slave is a read-only copy, which counts only if it agrees
with a quorum. A soft master or soft slave serves a disconnected client, and a super-root is the top of one device.
Those three need no quorum.
"""

from collections.abc import Hashable, Mapping

import icontract
from structures import Chain, Cluster

from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, CLUSTER_ZFLAGS, BrefType, ClusterFlag, Error, PfsType

DECIDING_ALONE = (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE, PfsType.SUPROOT)
"""In order of preference for the focus. A master comes after these."""
ACCESS_OF_ROLE: dict[int, int] = {
    PfsType.SOFT_MASTER: ClusterFlag.RDSOFT | ClusterFlag.WRSOFT,
    PfsType.SOFT_SLAVE: ClusterFlag.RDSOFT,
    PfsType.SUPROOT: ClusterFlag.RDHARD | ClusterFlag.WRHARD,
    PfsType.MASTER: ClusterFlag.RDHARD | ClusterFlag.WRHARD,
    PfsType.SLAVE: ClusterFlag.RDHARD,
}
ANY_ACCESS = CLUSTER_RDOK | CLUSTER_WROK


def owner_of(chain: Chain) -> Chain:
    """Return the inode above an indirect block, and any other chain itself."""
    while chain.bref.type == BrefType.INDIRECT and chain.parent is not None:
        chain = chain.parent
    return chain


def tid_of(chain: Chain) -> int:
    """Return a member's version. F11: block tables differ between nodes, so they vote with their inode's tid."""
    return owner_of(chain).bref.mirror_tid


def identity_of(chain: Chain | None) -> Hashable:
    """Return a node's answer to a search: the fields that are equal on all nodes, or None for "no such element"."""
    if chain is None:
        return None
    return chain.bref.type, chain.bref.key, chain.bref.keybits, chain.bytes


def is_quorum(cluster: Cluster, slots: list[int]) -> bool:
    """Return whether these slots include more than half of all masters, whether those are reachable or not."""
    if cluster.pmp is None:
        return False
    # F44: the stored count may be too low, and two quorums would then need no common master.
    masters = max(cluster.pmp.nmasters, cluster.pmp.types.count(PfsType.MASTER))
    votes = 0
    for slot in slots:
        if cluster.role(slot) == PfsType.MASTER:
            votes += 1
    return votes >= masters // 2 + 1


def same_answers(answers: Mapping[int, Hashable], slot: int) -> list[int]:
    """Return the slots that have given the same answer as this one."""
    agreeing = []
    for other, answer in answers.items():
        if answer == answers[slot]:
            agreeing.append(other)
    return agreeing


@icontract.ensure(lambda answers, result: all(answers[slot] == answers[result[0]] for slot in result), "they agree")
def with_the_quorum(cluster: Cluster, answers: Mapping[int, Hashable]) -> list[int]:
    """Return the slots that share their answer with a quorum. At most one answer can have one."""
    for slot in answers:
        agreeing = same_answers(answers, slot)
        if is_quorum(cluster, agreeing):
            return agreeing
    return []


def winners(cluster: Cluster, answers: Mapping[int, Hashable]) -> list[int]:
    """Return the slots whose answer to a search counts: that of a quorum, or of a focus that needs no quorum."""
    if cluster.focus is None or cluster.role(cluster.focus) not in DECIDING_ALONE:
        return with_the_quorum(cluster, answers)
    if cluster.focus not in answers:
        return []
    return same_answers(answers, cluster.focus)


def trusted(cluster: Cluster) -> list[int]:
    """Return the members without an error that have the version of a quorum, or need no quorum."""
    tids = {}
    for slot, chain in cluster.members().items():
        if not chain.error and cluster.role(slot) in ACCESS_OF_ROLE:  # F02: a member with an error has no vote
            tids[slot] = tid_of(chain)
    current = with_the_quorum(cluster, tids)  # F03: the majority's tid wins, and not the highest one
    slots = []
    for slot in tids:
        if slot in current or cluster.role(slot) in DECIDING_ALONE:
            slots.append(slot)
    return slots


def usable(cluster: Cluster, access: int) -> list[int]:
    """Return the trusted members that the last vote allows to be read (CLUSTER_RDOK) or written (CLUSTER_WROK)."""
    slots = []
    for slot in trusted(cluster):
        if cluster.flags & access & ACCESS_OF_ROLE[cluster.role(slot)]:
            slots.append(slot)
    return slots


def outranks(one: Chain, other: Chain) -> bool:
    """Prefer no error, then the higher tid, and then the lower error number."""
    if (one.error == 0) != (other.error == 0):
        return one.error == 0
    if tid_of(one) != tid_of(other):
        return tid_of(one) > tid_of(other)
    return one.error < other.error


def best_focus(cluster: Cluster) -> int | None:
    """Return the best member that needs no quorum, or else the first trusted master."""
    for role in DECIDING_ALONE:
        best = None
        for slot, chain in cluster.members().items():
            # F04, F05: there may be several super-roots or soft members, and the best one wins.
            if cluster.role(slot) == role and (best is None or outranks(chain, cluster.member(best))):
                best = slot
        if best is not None:
            return best
    for slot in trusted(cluster):
        if cluster.role(slot) == PfsType.MASTER:
            return slot
    return None


def is_as_good(cluster: Cluster, slot: int, best: int) -> bool:
    """Return whether a slot can be the focus instead of the best one."""
    if slot not in trusted(cluster) or cluster.role(slot) != cluster.role(best):
        return False
    if cluster.role(slot) == PfsType.SUPROOT:  # the tids of different devices are unrelated
        return True
    return tid_of(cluster.member(slot)) == tid_of(cluster.member(best))


@icontract.ensure(lambda cluster: cluster.error or cluster.focus in trusted(cluster), "the focus is trusted")
@icontract.ensure(lambda cluster: bool(cluster.error) != bool(cluster.flags & ANY_ACCESS), "either an error or access")
def resolve(cluster: Cluster, preferred: int | None = None) -> None:
    """Choose the focus, and set the cluster's error and flags. Among equal members, ``preferred`` is the focus."""
    focus = best_focus(cluster)  # F01: the previous focus may have failed, so it plays no part
    if focus is not None and preferred is not None and is_as_good(cluster, preferred, focus):
        focus = preferred  # F18: the focus can follow that of the parent or the child
    cluster.focus = focus

    cluster.flags &= ~CLUSTER_ZFLAGS
    if focus is None:
        cluster.error = Error.INCOMPLETE  # F07: a cluster without a focus has an error
    else:
        cluster.error = cluster.member(focus).error
        if not cluster.error:
            cluster.flags |= ACCESS_OF_ROLE[cluster.role(focus)]  # F06: only the focus gives access

    cluster.flags |= ClusterFlag.MSYNCED | ClusterFlag.SSYNCED
    in_sync = trusted(cluster)
    for slot in cluster.members():
        if slot not in in_sync and cluster.role(slot) == PfsType.MASTER:
            cluster.flags &= ~ClusterFlag.MSYNCED
        if slot not in in_sync and cluster.role(slot) == PfsType.SLAVE:
            cluster.flags &= ~ClusterFlag.SSYNCED


def refuse(cluster: Cluster) -> None:
    """Record that the members have given no agreed answer."""
    cluster.error = Error.INCOMPLETE
    cluster.flags &= ~ANY_ACCESS
