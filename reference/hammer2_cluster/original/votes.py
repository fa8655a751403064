"""The decisions of the operations besides resolve: the members to use, the end of a wait, the winner and the focus.

These are pure functions in the dialect of ``resolve``. z3 proves ``hammer2_models.votes.properties`` from this
source, for all sizes at once. That proof needs all counting to be in ``is_more_than_half``, and all comparing of one
member's answer with all the others to be in ``agreeing``. A set holds slot numbers.
"""

from collections.abc import Hashable
from typing import NamedTuple

from hammer2_cluster.original.resolve import outranks, quorum
from hammer2_models.votes.situation import Roster
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import ClusterFlag, Error, PfsType
from hammer2_spec.vote.configuration import Slot

AT_THE_QUORUM = (PfsType.MASTER, PfsType.SLAVE)
"""The types that are trusted only at the tid of a majority."""
SOFT = (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE)
"""The soft types, in order of preference."""
DECIDING_ALONE = (*SOFT, PfsType.SUPROOT)


class View(NamedTuple):
    """A cluster as its client sees it."""

    roster: Roster
    slots: tuple[Slot, ...]
    """A late member is absent here."""
    late: set[int]
    flags: int
    tid: int | None
    """The tid of the last vote's focus, even if its node has disconnected since."""


# ---- counting


def is_more_than_half(voters: set[int], nmasters: int | None) -> bool:
    """Return whether there are more than half as many voters as masters (L409)."""
    return nmasters is not None and len(voters) > nmasters // 2


def is_majority(roster: Roster, members: set[int]) -> bool:
    """Return whether these members include a majority of the masters."""
    return is_more_than_half({i for i in members if roster.types[i] == PfsType.MASTER}, roster.nmasters)


def agreeing(roster: Roster, voters: set[int], answers: tuple[Hashable, ...], helpers: set[int]) -> set[int]:
    """Return the voters whose answer has a majority, if all the helpers give that answer too."""
    return {i for i in voters if is_majority(roster, helpers | {j for j in voters if answers[j] == answers[i]})}


def error_free(slots: tuple[Slot, ...]) -> set[int]:
    """Return the members that have answered, and have no error."""
    return {i for i, slot in enumerate(slots) if slot.present and slot.error == 0}


def has_one_that_decides_alone(slots: tuple[Slot, ...]) -> bool:
    """Return whether a vote would focus a soft member or a super-root, even if that has an error."""
    return any(slot.present and slot.type in DECIDING_ALONE for slot in slots)


# ---- the members to use


def trusted(slots: tuple[Slot, ...], nmasters: int | None, semantics: Semantics) -> set[int]:
    """Return the members without an error and, for masters and slaves, at the quorum's tid."""
    agreed = quorum(slots, nmasters, semantics)
    return {
        i
        for i, slot in enumerate(slots)
        if slot.present
        and slot.error == 0
        and ((slot.type in AT_THE_QUORUM and agreed.reached and slot.tid == agreed.tid) or slot.type in DECIDING_ALONE)
    }


def validated(view: View, semantics: Semantics) -> set[int]:
    """Return the trusted members, for a call that cannot wait.

    After a disconnect, the quorum may need late members. Until they answer, the rest of the last quorum stays trusted.
    """
    believed = trusted(view.slots, view.roster.nmasters, semantics)
    if believed or not view.flags & ClusterFlag.RDHARD or has_one_that_decides_alone(view.slots):
        return believed
    rest = {i for i in error_free(view.slots) if view.slots[i].type in AT_THE_QUORUM and view.slots[i].tid == view.tid}
    return rest if view.late and is_majority(view.roster, rest | view.late) else set()


def access_of(pfs_type: int) -> int:
    """Return the access flags under which a member of this type is used."""
    match pfs_type:
        case PfsType.MASTER | PfsType.SUPROOT:
            return ClusterFlag.RDHARD | ClusterFlag.WRHARD
        case PfsType.SLAVE:
            return ClusterFlag.RDHARD
        case PfsType.SOFT_MASTER:
            return ClusterFlag.RDSOFT | ClusterFlag.WRSOFT
        case PfsType.SOFT_SLAVE:
            return ClusterFlag.RDSOFT
    return 0


def usable(roster: Roster, believed: set[int], late: set[int], access: int) -> set[int]:
    """Return the trusted members that are used under any of these access flags, and beside them the late ones.

    A late member's step queues behind the outstanding one. If it turns out to be out of sync, it leaves before that.
    """
    allowed = {i for i in believed | late if access_of(roster.types[i]) & access}
    return allowed if allowed & believed else set()


def if_enough(roster: Roster, members: set[int]) -> set[int]:
    """Return these members if a write to them can succeed, or else none. A refused write would still mark the rest."""
    alone = {i for i in members if roster.types[i] in DECIDING_ALONE}
    return members if alone or is_majority(roster, members) else set()


def granted_to(members: set[int], granted: int) -> int:
    """Return the access of a write to these members. Without any it has none, even if late ones then form a quorum."""
    return granted if members else 0


def sources(view: View, modified: set[int], semantics: Semantics) -> set[int]:
    """Return the members to load from.

    A focus that decides alone may be ahead of all members but its equals. Until a flush assigns the new tid, written
    masters have the tid of unwritten slaves, so if any member is modified only those are used.
    """
    members = validated(view, semantics)
    if view.tid is not None and (has_one_that_decides_alone(view.slots) or view.flags & ClusterFlag.RDSOFT):
        readable = {i for i in members if access_of(view.slots[i].type) & view.flags}
        members = {i for i in readable if view.slots[i].type in DECIDING_ALONE and view.slots[i].tid == view.tid}
    if members & modified:
        return members & modified
    return members


# ---- read-only locks


def to_retain(believed: set[int], intact: set[int], preferred: int | None, focus: int | None) -> set[int]:
    """Return the complete members that a read may retain: the preferred one, or else the focus, or else all."""
    complete = believed & intact
    if preferred in complete:
        return {i for i in complete if i == preferred}
    if focus in complete:
        return {i for i in complete if i == focus}
    return complete


def confirmed(slots: tuple[Slot, ...], elements: tuple[Hashable, ...], modified: set[int], retained: int) -> set[int]:
    """Return the members that stay: the retained one, and the caches whose copy is its element at its tid.

    A modified chain has no tid until its flush, so it neither confirms nor is confirmed.
    """
    settled = error_free(slots) - modified
    caches = {i for i in settled if slots[i].type == PfsType.CACHE and retained in settled}
    current = {i for i in caches if elements[i] == elements[retained] and slots[i].tid == slots[retained].tid}
    return current | {i for i, _ in enumerate(slots) if i == retained}


# ---- the vote


def is_decided(roster: Roster, slots: tuple[Slot, ...], answers: tuple[Hashable, ...], late: set[int]) -> bool:
    """Return whether the late members can no longer change a vote. Every operation stops waiting by this rule.

    A soft master decides alone, and so does a soft slave without one, and every super-root. Otherwise the masters do.
    """
    if not late:
        return True
    involved = late | {i for i, slot in enumerate(slots) if slot.present}
    if any(roster.types[i] == PfsType.SUPROOT for i in involved):
        return False
    for soft in SOFT:
        alone = {i for i in involved if roster.types[i] == soft}
        if alone:
            return not alone & late
    return is_majority_decided(roster, slots, answers, late)


def is_majority_decided(roster: Roster, slots: tuple[Slot, ...], answers: tuple[Hashable, ...], late: set[int]) -> bool:
    """Return whether a majority has given the same answer at the same tid without an error, or no longer can."""
    voters = error_free(slots)
    ballots = tuple((answers[i], slot.tid) for i, slot in enumerate(slots))
    if agreeing(roster, voters, ballots, set()):
        return True
    return not is_majority(roster, late) and not agreeing(roster, voters, ballots, late)


def winners(roster: Roster, voters: set[int], answers: tuple[Hashable, ...], focus: int | None) -> set[int]:
    """Return the voters that have answered as a majority of the masters has, or as a focus that decides alone."""
    if focus is not None and roster.types[focus] in DECIDING_ALONE:
        return {i for i in voters if focus in voters and answers[i] == answers[focus]}
    return agreeing(roster, voters, answers, set())


def followed(
    slots: tuple[Slot, ...], nmasters: int | None, chosen: int | None, wanted: int | None, semantics: Semantics
) -> int | None:
    """Return the wanted slot if its member is as good as the focus that resolve has chosen, or else that focus.

    Only soft members have a rank. Trusted masters have one tid, and those of super-roots belong to different devices.
    """
    if chosen is None or wanted is None or wanted not in trusted(slots, nmasters, semantics):
        return chosen
    focus, other = slots[chosen], slots[wanted]
    if other.type != focus.type or (focus.type in SOFT and outranks(focus, other.tid, other.error)):
        return chosen
    return wanted


def write_error(flags: int, error: int, granted: int) -> int:
    """Return 0 if the cluster still has the access under which a write was made, or else an Error."""
    if flags & granted:
        return 0
    return Error.INCOMPLETE if error == 0 else error


def is_in_sync(view: View, states: tuple[Hashable, ...], member: Slot, state: Hashable) -> bool:
    """Return whether a member that has answered after a vote may stay in the cluster.

    states: the element of each slot, with its unflushed writes. A slave is never written, so only its tid counts.
    """
    if member.error != 0:
        return False
    if member.type not in AT_THE_QUORUM or not view.flags & ClusterFlag.RDHARD:  # no step depends on its tid
        return True
    masters = {
        i for i in error_free(view.slots) if view.slots[i].type == PfsType.MASTER and view.slots[i].tid == view.tid
    }
    return member.tid == view.tid and (member.type == PfsType.SLAVE or any(states[i] == state for i in masters))


# ---- the marks


def to_mark(nodes: set[int], took: set[int], touched: set[int]) -> set[int]:
    """Return the nodes to mark at the end of a write, whether it is accepted or refused (L1388-1413).

    If any unmarked master took the write, it stands, and all other nodes lack it. Otherwise it has only damaged the
    nodes that it touched.
    """
    return nodes - took if took else touched
