"""The declarative specification of hammer2_cluster_resolve (L379-554).

It uses sets of slot indices and quantifiers, with no mutable state or evaluation order. One definition covers every
Semantics: the branch taken when a repair is off is the original's behaviour.
"""

from collections.abc import Sequence
from collections.abc import Set as AbstractSet

from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, ClusterFlag, Error, PfsType
from hammer2_spec.vote.configuration import Outcome, Quorum, Slot, Verdict


def member_type(slot: Slot, pfs_nmasters: int | None) -> int:
    """Return a member's type. Without a PFS, every chain belongs to the super-root."""
    return PfsType.SUPROOT if pfs_nmasters is None else slot.type


def members(slots: Sequence[Slot], pfs_nmasters: int | None, pfs_type: int) -> set[int]:
    """Return the present slots of one type."""
    return {i for i, slot in enumerate(slots) if slot.present and member_type(slot, pfs_nmasters) == pfs_type}


def majority(pfs_nmasters: int | None) -> int:
    """Return the smallest majority of the PFS's masters (L409)."""
    return 0 if pfs_nmasters is None else pfs_nmasters // 2 + 1


def votes_needed(slots: Sequence[Slot], pfs_nmasters: int | None, semantics: Semantics) -> int:
    """Return the size of a quorum. With counted_masters, every slot configured as a master counts, present or not."""
    if semantics.counted_masters and pfs_nmasters is not None:
        configured = len({i for i, slot in enumerate(slots) if slot.type == PfsType.MASTER})
        return majority(configured) if configured > pfs_nmasters else majority(pfs_nmasters)
    return majority(pfs_nmasters)


def votes_at(slots: Sequence[Slot], voters: AbstractSet[int], tid: int) -> int:
    """Count the voters at a tid."""
    return len({i for i in voters if slots[i].tid == tid})


def quorum(slots: Sequence[Slot], pfs_nmasters: int | None, semantics: Semantics) -> Quorum:
    """Return the highest trusted tid of the masters, and its number of votes (L414-430)."""
    masters = members(slots, pfs_nmasters, PfsType.MASTER)
    voters = {i for i in masters if slots[i].error == 0} if semantics.sound_votes else masters
    needed = votes_needed(slots, pfs_nmasters, semantics)
    if semantics.majority_tid:
        believed = {i for i in masters if votes_at(slots, voters, slots[i].tid) >= needed}
    else:
        believed = masters
    tid = max((slots[i].tid for i in believed), default=0)
    nmasters = votes_at(slots, voters, tid) if believed else 0
    return Quorum(tid, nmasters, len(masters), nmasters >= needed)


def outranks(one: Slot, other: Slot) -> bool:
    """Return whether ``one`` is the better focus of two members of the same type.

    An error-free member wins, then the higher tid, then the lower error number.
    """
    if (one.error == 0) != (other.error == 0):
        return one.error == 0
    if one.tid != other.tid:
        return one.tid > other.tid
    return one.error < other.error


def best(slots: Sequence[Slot], candidates: AbstractSet[int]) -> set[int]:
    """Return the candidates that no other outranks. They are all equal."""
    return {i for i in candidates if not any(outranks(slots[j], slots[i]) for j in candidates)}


def good(slots: Sequence[Slot], candidates: AbstractSet[int], agreed: Quorum) -> set[int]:
    """Return the trusted candidates: error-free and at the tid of a quorum (L472-474, L493-495)."""
    return {i for i in candidates if agreed.reached and slots[i].error == 0 and slots[i].tid == agreed.tid}


def choose(
    slots: Sequence[Slot],
    pfs_nmasters: int | None,
    prior: int | None,
    flags: int,
    agreed: Quorum,
    semantics: Semantics,
) -> Verdict:
    """Select the focus, error and flags, given the result of the vote (L430-553).

    The order of preference is a soft master, a soft slave, a super-root, the previous focus (unless ``fresh_focus`` is
    on), a trusted master and a trusted slave. Without ``ranked_soft``, an assertion fails at a second soft master, or
    at a second soft slave that no soft master precedes.
    """
    roots = members(slots, pfs_nmasters, PfsType.SUPROOT)
    soft_masters = members(slots, pfs_nmasters, PfsType.SOFT_MASTER)
    soft_slaves = members(slots, pfs_nmasters, PfsType.SOFT_SLAVE)
    slaves = members(slots, pfs_nmasters, PfsType.SLAVE)
    good_masters = good(slots, members(slots, pfs_nmasters, PfsType.MASTER), agreed)
    good_slaves = good(slots, slaves, agreed)

    if not semantics.ranked_soft:
        if any(j < i and not any(k < i for k in soft_masters) for i in soft_slaves for j in soft_slaves):
            return Verdict(Outcome.KKASSERT_L520, min(soft_slaves), slots[min(soft_slaves)].error, flags)
        if len(soft_masters) > 1:
            return Verdict(Outcome.KKASSERT_L510, min(soft_masters), slots[min(soft_masters)].error, flags)

    held = None if semantics.fresh_focus else prior
    if soft_masters:
        focus = min(best(slots, soft_masters) if semantics.ranked_soft else soft_masters)
        error = slots[focus].error
    elif soft_slaves:
        focus = min(best(slots, soft_slaves) if semantics.ranked_soft else soft_slaves)
        error = slots[focus].error
    elif roots:
        focus = min(best(slots, roots)) if semantics.ranked_roots else max(roots)
        error = slots[focus].error
    elif held is not None:
        focus = held
        error = 0
    elif good_masters:
        focus = min(good_masters)
        error = 0
    elif good_slaves:
        focus = min(good_slaves)
        error = 0
    else:
        focus = None
        error = Error.INCOMPLETE if semantics.no_focus_error else 0

    access = (
        (ClusterFlag.WRHARD if roots or good_masters else 0)
        | (ClusterFlag.RDHARD if roots or good_masters or good_slaves else 0)
        | (ClusterFlag.WRSOFT if soft_masters else 0)
        | (ClusterFlag.RDSOFT if soft_masters or soft_slaves else 0)
    )
    if semantics.honest_access and (focus is None or error != 0):
        access = 0
    if semantics.honest_access and (soft_masters or soft_slaves):
        access = access & (ClusterFlag.WRSOFT | ClusterFlag.RDSOFT)

    synced = (ClusterFlag.MSYNCED if agreed.nmasters == agreed.ttlmasters else 0) | (
        ClusterFlag.SSYNCED if slaves == good_slaves else 0
    )
    return Verdict(Outcome.OK, focus, error, (flags & ~CLUSTER_ZFLAGS) | access | synced)


def resolve(
    slots: Sequence[Slot], pfs_nmasters: int | None, prior: int | None, flags: int, semantics: Semantics
) -> Verdict:
    """Count the votes, then select the focus, error and flags (L379-554)."""
    if pfs_nmasters is None and len(slots) > 0 and not semantics.no_pfs_root:
        return Verdict(Outcome.KKASSERT_L408, prior, 0, flags)
    return choose(slots, pfs_nmasters, prior, flags, quorum(slots, pfs_nmasters, semantics), semantics)
