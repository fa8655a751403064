"""hammer2_cluster_resolve (L379-554): which members to trust, and which one is the focus.

CPython runs this source, and the proofs lift it to z3. It therefore keeps to a small dialect: ints, bools, None,
NamedTuples, loops over slots, if, match and early return.
"""

from collections.abc import Sequence

from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, ClusterFlag, Error, PfsType
from hammer2_spec.vote.configuration import Outcome, Quorum, Slot, Verdict


def pfs_type(slot: Slot, pfs_nmasters: int | None) -> int:
    """Return a member's type. A cluster without a PFS consists of super-root chains."""
    if pfs_nmasters is None:
        return PfsType.SUPROOT
    return slot.type


def votes(slot: Slot, pfs_nmasters: int | None, semantics: Semantics) -> bool:
    """Return whether a slot holds a master that counts towards a quorum."""
    if not slot.present or pfs_type(slot, pfs_nmasters) != PfsType.MASTER:
        return False
    return slot.error == 0 or not semantics.sound_votes


def votes_for(tid: int, slots: Sequence[Slot], pfs_nmasters: int | None, semantics: Semantics) -> int:
    """Count the masters that vote for a tid."""
    nmasters = 0
    for slot in slots:
        if votes(slot, pfs_nmasters, semantics) and slot.tid == tid:
            nmasters += 1
    return nmasters


def configured_masters(slots: Sequence[Slot]) -> int:
    """Count the slots whose node is a master, whether or not its chain is present."""
    count = 0
    for slot in slots:
        if slot.type == PfsType.MASTER:
            count += 1
    return count


def quorum(slots: Sequence[Slot], pfs_nmasters: int | None, semantics: Semantics) -> Quorum:
    """Find the tid that the masters agree on (pass 1, L407-429)."""
    nquorum = 0
    if pfs_nmasters is not None:
        nquorum = pfs_nmasters // 2 + 1
        if semantics.counted_masters and configured_masters(slots) > pfs_nmasters:
            nquorum = configured_masters(slots) // 2 + 1

    quorum_tid = 0
    nmasters = 0
    ttlmasters = 0
    for slot in slots:
        if not slot.present or pfs_type(slot, pfs_nmasters) != PfsType.MASTER:
            continue
        ttlmasters += 1
        if semantics.majority_tid:
            # Take the highest tid that has a quorum, even if a minority has a higher one.
            nvotes = votes_for(slot.tid, slots, pfs_nmasters, semantics)
            if nvotes >= nquorum and (nmasters == 0 or slot.tid > quorum_tid):
                quorum_tid = slot.tid
                nmasters = nvotes
        else:
            if quorum_tid < slot.tid or ttlmasters == 1:
                nmasters = 0
                quorum_tid = slot.tid
            if quorum_tid == slot.tid and votes(slot, pfs_nmasters, semantics):
                nmasters += 1
    return Quorum(quorum_tid, nmasters, ttlmasters, nmasters >= nquorum)


def outranks(slot: Slot, tid: int, error: int) -> bool:
    """Return whether a slot is a better focus than a member of the same type with this tid and error."""
    if (slot.error == 0) != (error == 0):
        return slot.error == 0
    if slot.tid != tid:
        return slot.tid > tid
    return slot.error < error


def choose(
    slots: Sequence[Slot],
    pfs_nmasters: int | None,
    prior: int | None,
    flags: int,
    agreed: Quorum,
    semantics: Semantics,
) -> Verdict:
    """Choose the focus, and compute the error and access flags (the rest of pass 1, and pass 2, L430-553).

    A soft master is preferred to a soft slave, and either to any other member. Next comes a super-root, then the first
    master at the quorum's tid, then the first such slave. Without ``fresh_focus``, no master or slave displaces the
    ``prior`` focus.
    """
    focus = None if semantics.fresh_focus else prior
    focus_type: int = PfsType.NONE
    focus_tid = 0
    error = 0
    nflags = 0
    ttlslaves = 0
    nslaves = 0

    for i, slot in enumerate(slots):
        if not slot.present:
            continue
        match pfs_type(slot, pfs_nmasters):
            case PfsType.SLAVE:  # L430-432
                ttlslaves += 1
            case PfsType.SOFT_MASTER:  # L433-436
                nflags |= ClusterFlag.WRSOFT | ClusterFlag.RDSOFT
            case PfsType.SOFT_SLAVE:  # L437-439
                nflags |= ClusterFlag.RDSOFT
            case PfsType.SUPROOT:  # L440-449
                nflags |= ClusterFlag.WRHARD | ClusterFlag.RDHARD
                # The C leaves focus_pfs_type 0 here (L447); pass 2 tests it for other types only.
                if not semantics.ranked_roots or focus_type != PfsType.SUPROOT or outranks(slot, focus_tid, error):
                    focus = i
                    focus_type = PfsType.SUPROOT
                    focus_tid = slot.tid
                    error = slot.error

    for i, slot in enumerate(slots):
        if not slot.present:
            continue
        believed = agreed.reached and slot.error == 0 and slot.tid == agreed.tid
        match pfs_type(slot, pfs_nmasters):
            case PfsType.MASTER:  # L464-484
                if believed:
                    nflags |= ClusterFlag.WRHARD | ClusterFlag.RDHARD
                    if focus is None or focus_type == PfsType.SLAVE:
                        focus = i
                        focus_type = PfsType.MASTER
                        error = slot.error
            case PfsType.SLAVE:  # L485-504
                if believed:
                    nslaves += 1
                    nflags |= ClusterFlag.RDHARD
                    if focus is None:
                        focus = i
                        focus_type = PfsType.SLAVE
                        error = slot.error
            case PfsType.SOFT_MASTER:  # L505-514
                if focus_type == PfsType.SOFT_MASTER and not semantics.ranked_soft:
                    return Verdict(Outcome.KKASSERT_L510, focus, error, flags)
                if focus_type != PfsType.SOFT_MASTER or outranks(slot, focus_tid, error):
                    focus = i
                    focus_type = PfsType.SOFT_MASTER
                    focus_tid = slot.tid
                    error = slot.error
            case PfsType.SOFT_SLAVE:  # L515-526
                if focus_type == PfsType.SOFT_SLAVE and not semantics.ranked_soft:
                    return Verdict(Outcome.KKASSERT_L520, focus, error, flags)
                if focus_type == PfsType.SOFT_SLAVE:
                    takes_over = outranks(slot, focus_tid, error)
                else:
                    takes_over = focus_type != PfsType.SOFT_MASTER
                if takes_over:
                    focus = i
                    focus_type = PfsType.SOFT_SLAVE
                    focus_tid = slot.tid
                    error = slot.error

    if focus is None and semantics.no_focus_error:
        error = Error.INCOMPLETE
    if semantics.honest_access:
        if focus is None or error != 0:
            nflags = 0
        elif focus_type in (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE):
            nflags &= ClusterFlag.WRSOFT | ClusterFlag.RDSOFT

    # Set even if there are no slaves or no masters at all (L532-541).
    if nslaves == ttlslaves:
        nflags |= ClusterFlag.SSYNCED
    if agreed.nmasters == agreed.ttlmasters:
        nflags |= ClusterFlag.MSYNCED
    return Verdict(Outcome.OK, focus, error, (flags & ~CLUSTER_ZFLAGS) | nflags)


def resolve(
    slots: Sequence[Slot], pfs_nmasters: int | None, prior: int | None, flags: int, semantics: Semantics
) -> Verdict:
    """Resolve a cluster (L379-554). A failed KKASSERT becomes the outcome, with the fields as they were at that point.

    The arguments are not validated. The public entry is hammer2_cluster.original.checked.
    """
    if pfs_nmasters is None and len(slots) > 0 and not semantics.no_pfs_root:
        return Verdict(Outcome.KKASSERT_L408, prior, 0, flags)
    agreed = quorum(slots, pfs_nmasters, semantics)
    return choose(slots, pfs_nmasters, prior, flags, agreed, semantics)
