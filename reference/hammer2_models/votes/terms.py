"""The terms in which the properties are stated, and all that they assume. None of this calls the implementation.

``s`` is a situation, and a set holds slot numbers. An *error-free* member has answered, and has no error.
"""

from collections.abc import Hashable

from hammer2_models.votes.situation import Call, Member, Roster, Situation
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, ClusterFlag, PfsType
from hammer2_spec.vote.configuration import ABSENT, Slot

ACCESS = CLUSTER_RDOK | CLUSTER_WROK
DECIDED = (
    0,
    ClusterFlag.RDHARD,
    ClusterFlag.RDHARD | ClusterFlag.WRHARD,
    ClusterFlag.RDSOFT,
    ClusterFlag.RDSOFT | ClusterFlag.WRSOFT,
)
"""The access flags that a vote can leave."""
SOFT = (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE)
ALONE = (*SOFT, PfsType.SUPROOT)
"""The types that decide alone, without a quorum."""
REPLICAS = (PfsType.MASTER, PfsType.SLAVE)
SEARCHES = (Call.LOOKUP, Call.NEXT)
WITH_TWO_CLUSTERS = (Call.NEXT, Call.RESIZE, Call.RENAME, Call.DELETE, Call.SNAPSHOT, Call.ATTACH, Call.CACHE)
WITH_A_LOST_FOCUS = (Call.LOCK, Call.PARENT, Call.PARENT_OF_A_ROOT, Call.MODSYNC, Call.LOAD, Call.COMPARE, Call.NARROW)
"""A search or any other write first replaces a lost focus by a new vote. Its situation is the one after that vote."""


# ---- the hypotheses


def is_counted(roster: Roster) -> bool:
    """The PFS has no more masters than it counts, which the repair counted_masters ensures."""
    masters = {i for i, pfs_type in enumerate(roster.types) if pfs_type == PfsType.MASTER}
    return roster.nmasters is None or len(masters) <= roster.nmasters


def is_possible(s: Situation) -> bool:
    """Return whether the clusters are well formed, and the nodes do only what the call allows them to."""
    return _is_well_formed(s) and _suits_its_call(s)


def _is_well_formed(s: Situation) -> bool:
    if s.roster.nmasters is None and any(pfs_type != PfsType.SUPROOT for pfs_type in s.roster.types):
        return False
    if s.focus is not None and not (given_slots(s)[s.focus].present and s.lost_tid is None):
        return False
    return s.flags & ACCESS in DECIDED and s.other_flags & ACCESS in DECIDED


def _suits_its_call(s: Situation) -> bool:
    if needs_a_new_vote(s) and s.call not in WITH_A_LOST_FOCUS:
        return False
    if s.call == Call.CACHE:
        return _is_narrowed(s)
    if s.call not in SEARCHES and any(node.element is None for node in s.nodes):
        return False
    match s.call:
        case Call.LOCK:
            return all(node.element == 0 and not node.fails for node in s.nodes)
        case Call.NARROW:
            return s.roster.nmasters is not None and all(node.element == 0 for node in s.nodes)
        case Call.PARENT_OF_A_ROOT:
            return s.roster.nmasters is not None
        case Call.MODIFY:  # it fails by an error of the chain
            return not any(node.fails for node in s.nodes)
        case Call.MODSYNC:
            has_an_edit = s.lost_tid is not None or s.focus in error_free(given_slots(s))
            return has_an_edit and all(node.error == 0 for node in s.nodes)
        case Call.SNAPSHOT:  # like modsync, it leaves the errors of the members as they are
            return all(node.error == 0 for node in s.nodes)
        case Call.LOAD | Call.COMPARE:
            return not any(node.disconnects for node in s.nodes)
    return True


def _is_narrowed(s: Situation) -> bool:
    """The only member has the role of a soft slave, and holds the element that its node finds."""
    if s.focus is None or s.roster.types[s.focus] != PfsType.SOFT_SLAVE:
        return False
    is_alone = all(i == s.focus or not is_asked(node.member) for i, node in enumerate(s.nodes))
    return is_alone and s.nodes[s.focus].element is not None and not s.nodes[s.focus].fails


def another_view(s: Situation, other: Situation) -> Situation:
    """Return any situation of a second client, for which the nodes hold the same elements."""
    nodes = tuple(node._replace(element=s.nodes[i].element) for i, node in enumerate(other.nodes))
    return other._replace(nodes=nodes, roster=s.roster)


def with_more_replies(s: Situation, other: Situation) -> Situation:
    """Return the same situation, except that any further replies arrive."""
    nodes = tuple(node._replace(arrives=node.arrives or other.nodes[i].arrives) for i, node in enumerate(s.nodes))
    return s._replace(nodes=nodes)


# ---- majorities


def is_more_than_half(voters: set[int], nmasters: int | None) -> bool:
    """Return whether there are more than half as many voters as masters."""
    return nmasters is not None and 2 * len(voters) > nmasters


def is_majority(roster: Roster, members: set[int]) -> bool:
    """Return whether these members include more than half of the masters."""
    return is_more_than_half({i for i in members if roster.types[i] == PfsType.MASTER}, roster.nmasters)


def within_reach(roster: Roster, voters: set[int], answers: tuple[Hashable, ...], helpers: set[int]) -> set[int]:
    """Return the voters that would share their answer with a majority, if the helpers gave that answer too."""
    return {i for i in voters if is_majority(roster, {j for j in voters if answers[j] == answers[i]} | helpers)}


def with_the_majority(roster: Roster, voters: set[int], answers: tuple[Hashable, ...]) -> set[int]:
    """Return the voters that share their answer with a majority."""
    return within_reach(roster, voters, answers, set())


# ---- members


def is_asked(member: Member) -> bool:
    """Return whether a step for all members is sent to this slot. A late one may turn out to be empty."""
    return member.held or member.late


def slots_of(roster: Roster, members: tuple[Member, ...]) -> tuple[Slot, ...]:
    """Return the members as a vote sees them, for which a late one is absent."""
    return tuple(
        Slot(True, roster.types[i], member.tid, member.error) if member.held and not member.late else ABSENT
        for i, member in enumerate(members)
    )


def given_slots(s: Situation) -> tuple[Slot, ...]:
    """Return the slots of the given cluster."""
    return slots_of(s.roster, tuple(node.member for node in s.nodes))


def super_roots(s: Situation) -> Roster:
    """Return the roster of a cluster of the nodes' super-roots."""
    return Roster(tuple(PfsType.SUPROOT for _ in s.nodes), None)


def error_free(slots: tuple[Slot, ...]) -> set[int]:
    """Return the error-free members."""
    return {i for i, slot in enumerate(slots) if slot.present and slot.error == 0}


def trusted(roster: Roster, slots: tuple[Slot, ...]) -> set[int]:
    """Return the error-free members that decide alone, or are masters or slaves at an error-free majority's tid."""
    current = with_the_majority(roster, error_free(slots), tuple(slot.tid for slot in slots))
    return {i for i in error_free(slots) if slots[i].type in ALONE or (slots[i].type in REPLICAS and i in current)}


def tid_of_the_focus(s: Situation) -> int | None:
    """Return the tid of the last vote's focus, even if it has disconnected since."""
    return s.lost_tid if s.focus is None else s.nodes[s.focus].member.tid


def needs_a_new_vote(s: Situation) -> bool:
    """Return whether the given cluster has lost its focus, and has no error. A failed vote is not repeated."""
    return s.lost_tid is not None and s.error == 0


def is_plain(s: Situation) -> bool:
    """Return whether no node decides alone."""
    return not any(pfs_type in ALONE for pfs_type in s.roster.types)


def has_a_focus_that_decides_alone(s: Situation) -> bool:
    """Return whether the given cluster's focus is a soft member or a super-root."""
    return s.focus is not None and s.roster.types[s.focus] in ALONE


def precedes(one: int, other: int) -> bool:
    """Return whether one type is preferred to another as the focus."""
    order = (*ALONE, PfsType.MASTER)
    for place, pfs_type in enumerate(order):
        if one == pfs_type:
            return other not in order[: place + 1]
    return False


def access_through(pfs_type: int) -> int:
    """Return the access flags that an error-free focus of this type gives."""
    if pfs_type in SOFT:
        return ClusterFlag.RDSOFT | (ClusterFlag.WRSOFT if pfs_type == PfsType.SOFT_MASTER else 0)
    return ClusterFlag.RDHARD | (0 if pfs_type == PfsType.SLAVE else ClusterFlag.WRHARD)


# ---- calls


def write_access(s: Situation) -> int:
    """Return the write access that the call's clusters all have."""
    if s.call == Call.SNAPSHOT:
        return s.flags & s.granted & CLUSTER_WROK
    if s.call in (Call.RESIZE, Call.RENAME, Call.ATTACH):
        return s.flags & s.other_flags & CLUSTER_WROK
    return s.flags & CLUSTER_WROK


def written_tids(s: Situation) -> tuple[int, ...]:
    """Return the tid of the chain that a write goes to on each node. It changes only with the next flush."""
    if s.call == Call.CREATE:
        return tuple(node.tid for node in s.nodes)
    return tuple(node.other.tid if s.call == Call.ATTACH else node.member.tid for node in s.nodes)
