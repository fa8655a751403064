"""A deliberately naive implementation of the decision, which ``enumeration`` compares with the real one.

It keeps no state across slots: it answers each question about a slot by looking at all the others. Sets are bit masks.
It shares only names and constants with the implementation and the specification.
"""

from collections.abc import Sequence

from hammer2_spec.original.decision.configuration import Outcome, Slot, Verdict
from hammer2_spec.original.semantics import Semantics
from hammer2_spec.vocabulary import ClusterFlag, Error, PfsType


def having(slots: Sequence[Slot], pfs_nmasters: int | None, wanted: int) -> int:
    """Return the set of present slots of a type."""
    found = 0
    for i in range(len(slots)):
        its_type: int = slots[i].type
        if pfs_nmasters is None:
            its_type = PfsType.SUPROOT
        if slots[i].present and its_type == wanted:
            found |= 1 << i
    return found


def size(members: int) -> int:
    """Count the members of a set."""
    count = 0
    for i in range(8):
        count += members >> i & 1
    return count


def sound(slots: Sequence[Slot], members: int) -> int:
    """Return the members of a set that have no error."""
    found = 0
    for i in range(len(slots)):
        if members >> i & 1 and slots[i].error == 0:
            found |= 1 << i
    return found


def like(slots: Sequence[Slot], members: int, i: int) -> int:
    """Return the members of a set that have the tid of slot i."""
    found = 0
    for j in range(len(slots)):
        if members >> j & 1 and slots[j].tid == slots[i].tid:
            found |= 1 << j
    return found


def deciding_masters(slots: Sequence[Slot], pfs_nmasters: int, semantics: Semantics) -> int:
    """Return the masters at the deciding tid: the candidates with no higher candidate."""
    masters = having(slots, pfs_nmasters, PfsType.MASTER)
    voters = sound(slots, masters) if semantics.sound_votes else masters
    candidates = 0
    for i in range(len(slots)):
        if masters >> i & 1 and (not semantics.majority_tid or 2 * size(like(slots, voters, i)) > pfs_nmasters):
            candidates |= 1 << i
    found = 0
    for i in range(len(slots)):
        beaten = False
        for j in range(len(slots)):
            if candidates >> j & 1 and slots[j].tid > slots[i].tid:
                beaten = True
        if candidates >> i & 1 and not beaten:
            found |= 1 << i
    return found


def best_member(slots: Sequence[Slot], members: int, ranked: bool) -> int:
    """Return the first member of a set, or 8 if it is empty. If ranked: no error, highest tid, lowest error."""
    for i in range(len(slots)):
        beaten = False
        for j in range(len(slots)):
            if ranked and members >> j & 1:
                if slots[j].error == 0 and slots[i].error != 0:
                    beaten = True
                if (slots[j].error == 0) == (slots[i].error == 0):
                    if slots[j].tid > slots[i].tid:
                        beaten = True
                    if slots[j].tid == slots[i].tid and slots[j].error < slots[i].error:
                        beaten = True
        if members >> i & 1 and not beaten:
            return i
    return 8


def slot_or_none(found: int) -> int | None:
    """Convert 8 to None."""
    return None if found == 8 else found


def decide(
    slots: Sequence[Slot], pfs_nmasters: int | None, prior: int | None, flags: int, semantics: Semantics
) -> Verdict:
    """Compute the verdict of resolve."""
    if pfs_nmasters is None and not semantics.no_pfs_root and len(slots) != 0:
        return Verdict(Outcome.KKASSERT_L408, prior, 0, flags)
    masters = having(slots, pfs_nmasters, PfsType.MASTER)
    soft_masters = having(slots, pfs_nmasters, PfsType.SOFT_MASTER)
    soft_slaves = having(slots, pfs_nmasters, PfsType.SOFT_SLAVE)
    slaves = having(slots, pfs_nmasters, PfsType.SLAVE)
    roots = having(slots, pfs_nmasters, PfsType.SUPROOT)

    # The original's pass 2 asserts on a second soft master, and on a second soft slave before any soft master.
    if not semantics.ranked_soft:
        for i in range(len(slots)):
            before = (1 << i) - 1
            if soft_masters >> i & 1 and soft_masters & before:
                first = best_member(slots, soft_masters, False)
                return Verdict(Outcome.KKASSERT_L510, slot_or_none(first), slots[first].error, flags)
            if soft_slaves >> i & 1 and soft_slaves & before and not soft_masters & before:
                first = best_member(slots, soft_slaves, False)
                return Verdict(Outcome.KKASSERT_L520, slot_or_none(first), slots[first].error, flags)

    # The vote: if the masters at the deciding tid are a majority, the sound masters and slaves at that tid are valid.
    voting = 0
    valid = 0
    if pfs_nmasters is not None:
        configured = 0
        for i in range(len(slots)):
            if semantics.counted_masters and slots[i].type == PfsType.MASTER:
                configured += 1
        count = max(configured, pfs_nmasters + 0)  # the addition tells numba that it is not None
        deciding = deciding_masters(slots, count, semantics)
        voting = sound(slots, deciding) if semantics.sound_votes else deciding
        if 2 * size(voting) > count:
            for i in range(len(slots)):
                if (masters | slaves) >> i & 1 and slots[i].error == 0 and like(slots, deciding, i):
                    valid |= 1 << i

    # The focus comes from the first of these groups that has a member. Slot 8 stands for none.
    kept_focus = None
    error = 0
    focus_slot = 8
    if soft_masters:
        focus_slot = best_member(slots, soft_masters, semantics.ranked_soft)
    elif soft_slaves:
        focus_slot = best_member(slots, soft_slaves, semantics.ranked_soft)
    elif roots and semantics.ranked_roots:
        focus_slot = best_member(slots, roots, True)
    elif roots:
        for i in range(len(slots)):
            if roots >> i == 1:
                focus_slot = i
    elif prior is not None and not semantics.fresh_focus:
        kept_focus = prior
    elif valid & masters:
        focus_slot = best_member(slots, valid & masters, False)
    elif valid:
        focus_slot = best_member(slots, valid, False)
    elif semantics.no_focus_error:
        error = Error.INCOMPLETE
    focus = kept_focus if focus_slot == 8 else slot_or_none(focus_slot)
    if focus_slot < 8:
        error = slots[focus_slot].error

    # The six flags of access and synchronization are computed anew.
    flags &= ~0x3F00
    usable = not semantics.honest_access or (error == 0 and focus is not None)
    quorum_decides = not semantics.honest_access or (soft_masters | soft_slaves) == 0
    if usable and quorum_decides and (roots or valid & masters):
        flags |= ClusterFlag.WRHARD
    if usable and quorum_decides and (roots or valid):
        flags |= ClusterFlag.RDHARD
    if usable and soft_masters:
        flags |= ClusterFlag.WRSOFT
    if usable and (soft_masters or soft_slaves):
        flags |= ClusterFlag.RDSOFT
    if size(voting) == size(masters):
        flags |= ClusterFlag.MSYNCED
    if valid & slaves == slaves:
        flags |= ClusterFlag.SSYNCED
    return Verdict(Outcome.OK, focus, error, flags)
