"""The properties of the votes and the focus in the repaired operations. The docstring of each is its statement.

A property relates a situation ``s`` to the result ``r`` of the operation. Some also have a second situation ``t``, with
its result ``u``. z3 proves them for all situations that meet ``terms.is_counted`` and ``terms.is_possible``.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from hammer2_models.votes.situation import Call, End, Member, Result, Situation
from hammer2_models.votes.terms import (
    ACCESS,
    ALONE,
    REPLICAS,
    SEARCHES,
    SOFT,
    WITH_TWO_CLUSTERS,
    access_through,
    another_view,
    error_free,
    given_slots,
    has_a_focus_that_decides_alone,
    is_asked,
    is_majority,
    is_plain,
    precedes,
    slots_of,
    tid_of_the_focus,
    trusted,
    with_more_replies,
    with_the_majority,
    within_reach,
    write_access,
    written_tids,
)
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, ClusterFlag, PfsType


def a_result_has_a_focus_and_its_access(s: Situation, r: Result) -> bool:
    """No decision raises an exception. A cluster that is served has a focus, and the access that its type gives."""
    if r.end != End.SERVED or s.call == Call.LOAD:  # a load takes no vote
        return True
    return r.focus is not None and r.flags == access_through(r.members[r.focus].type)


# ---- the focus


def a_majority_agrees_with_the_focus(s: Situation, r: Result) -> bool:
    """The focus of a result is error-free. Unless it decides alone, an error-free majority has its element and tid."""
    if r.end != End.SERVED:
        return True
    if r.focus is None:
        return False
    focus, element = r.members[r.focus], s.nodes[r.focus].element
    alike = {i for i in r.used & error_free(r.members) if s.nodes[i].element == element and s.nodes[i].tid == focus.tid}
    return r.focus in alike and (focus.type in ALONE or is_majority(s.roster, alike))


def the_focus_is_the_best_member(s: Situation, r: Result) -> bool:
    """No trusted member has a better type than the focus, and no soft member of its type has a higher tid."""
    if r.end != End.SERVED or r.focus is None:
        return True
    focus = r.members[r.focus]
    return not any(
        precedes(r.members[i].type, focus.type)
        or (focus.type in SOFT and r.members[i].type == focus.type and r.members[i].tid > focus.tid)
        for i in trusted(s.roster, r.members)
    )


def the_focus_follows(s: Situation, r: Result) -> bool:
    """The focus is on the node of the given cluster's focus, if the member there is trusted and as good as any."""
    if r.end != End.SERVED or r.focus is None or s.focus is None or s.focus not in trusted(s.roster, r.members):
        return True
    focus, wanted = r.members[r.focus], r.members[s.focus]
    return r.focus == s.focus or wanted.type != focus.type or (focus.type in SOFT and wanted.tid < focus.tid)


# ---- elements


def the_members_are_one_element(s: Situation, r: Result) -> bool:
    """All error-free members of a result are the element of its focus (C63)."""
    if r.end != End.SERVED or r.focus is None:
        return True
    return all(s.nodes[i].element == s.nodes[r.focus].element for i in error_free(r.members))


def every_agreeing_member_stays(s: Situation, r: Result) -> bool:
    """Each node that answers with the element of the focus, and without an error, is a member of the result."""
    if r.end != End.SERVED or r.focus is None:
        return True
    agreeing = {i for i in r.used if s.nodes[i].error == 0 and s.nodes[i].element == s.nodes[r.focus].element}
    return agreeing <= error_free(r.members)


def the_answer_has_won_a_vote(s: Situation, r: Result) -> bool:
    """An element or an empty range is the answer of a majority, or of a given focus that decides alone."""
    if r.end == End.REFUSED:
        return True
    answer = None if r.focus is None else s.nodes[r.focus].element
    voters = {i for i in r.used if s.nodes[i].element == answer}
    if has_a_focus_that_decides_alone(s) and (s.call in SEARCHES or s.focus in r.used):
        return s.focus in voters
    return is_majority(s.roster, voters)


def two_clients_get_the_same_answer(s: Situation, r: Result, t: Situation, u: Result) -> bool:
    """Two clients that reach different nodes never get different answers, unless a given focus decides alone."""
    if End.REFUSED in (r.end, u.end) or has_a_focus_that_decides_alone(s) or has_a_focus_that_decides_alone(t):
        return True
    if r.focus is None or u.focus is None:
        return r.end == u.end
    return s.nodes[r.focus].element == t.nodes[u.focus].element


def _answers(s: Situation) -> tuple[tuple[int | None, int], ...]:
    is_above = s.call == Call.PARENT_OF_A_ROOT  # super-roots have no common tid
    return tuple((node.element, 0 if is_above else node.tid) for node in s.nodes)


def _has_an_agreeing_majority(s: Situation, r: Result) -> bool:
    finders = {i for i in r.used if s.nodes[i].error == 0 and s.nodes[i].element is not None}
    return bool(with_the_majority(s.roster, finders, _answers(s)))


def _is_on_a_majority(s: Situation, r: Result) -> bool:
    """Return whether a write has hard access, and a majority has it at one tid."""
    return write_access(s) & ClusterFlag.WRHARD != 0 and bool(with_the_majority(s.roster, r.used, written_tids(s)))


def an_agreeing_majority_is_served(s: Situation, r: Result) -> bool:
    """If a majority answers with one error-free element at one tid, and no node decides alone, there is a result."""
    return r.end == End.SERVED or not (is_plain(s) and _has_an_agreeing_majority(s, r))


def a_focus_that_decides_alone_is_served(s: Situation, r: Result) -> bool:
    """If the given focus decides alone and answers, and no such member has an error, the call is not refused."""
    has_an_error = any(s.roster.types[i] in ALONE and s.nodes[i].error != 0 for i in r.used)
    return r.end != End.REFUSED or not has_a_focus_that_decides_alone(s) or s.focus not in r.used or has_an_error


# ---- waiting


def _silent(s: Situation) -> set[int]:
    return {i for i, node in enumerate(s.nodes) if not (node.arrives or node.disconnects)}


def an_agreeing_majority_ends_the_wait(s: Situation, r: Result) -> bool:
    """Unless a node decides alone, the wait ends once a majority has returned one error-free element at one tid."""
    return r.is_decided or not (is_plain(s) and _has_an_agreeing_majority(s, r))


def an_impossible_majority_ends_the_wait(s: Situation, r: Result) -> bool:
    """Unless a node decides alone, the wait ends once the missing replies cannot make a majority for any answer."""
    missing = {i for i, node in enumerate(s.nodes) if is_asked(node.member)} & _silent(s)
    voters = {i for i in r.used if s.nodes[i].error == 0}
    is_possible = is_majority(s.roster, missing) or bool(within_reach(s.roster, voters, _answers(s), missing))
    return r.is_decided or is_possible or not is_plain(s)


def the_soft_members_end_the_wait(s: Situation, r: Result) -> bool:
    """Without super-roots, the wait ends once a soft member has done its step, and no node as good as it is silent."""
    types = s.roster.types
    if r.is_decided or any(pfs_type == PfsType.SUPROOT for pfs_type in types):
        return True
    for soft in SOFT:
        if any(types[i] == soft for i in _silent(s)):
            return True
        if any(types[i] == soft for i in _stepped(s, r)):
            return False
    return True


def an_agreeing_majority_is_awaited(s: Situation, r: Result, t: Situation, u: Result) -> bool:
    """Unless a node decides alone, the operation waits as long as further replies could make an agreeing majority."""
    return not (r.is_decided and is_plain(s) and _has_an_agreeing_majority(t, u)) or _has_an_agreeing_majority(s, r)


def a_majority_for_a_write_is_awaited(s: Situation, r: Result, t: Situation, u: Result) -> bool:
    """Unless a node decides alone, a write with hard access waits as long as it could still reach a majority."""
    return not (r.is_decided and is_plain(s) and _is_on_a_majority(t, u)) or r.end == End.SERVED


def a_member_that_decides_alone_is_awaited(s: Situation, r: Result, _t: Situation, u: Result) -> bool:
    """The operation awaits every soft master and super-root, and every soft slave until a soft master answers."""
    has_a_soft_master = any(s.roster.types[i] == PfsType.SOFT_MASTER for i in r.used)
    awaited = {i for i in u.used - r.used if s.roster.types[i] in ALONE}
    return not r.is_decided or all(has_a_soft_master and s.roster.types[i] == PfsType.SOFT_SLAVE for i in awaited)


def waiting_longer_keeps_a_result(s: Situation, r: Result, _t: Situation, u: Result) -> bool:
    """If the operation stops waiting with a result, further replies would give a focus of the same type and tid.

    For a search or parent, no node may decide alone.
    """
    if not r.is_decided or r.end != End.SERVED or r.focus is None or not (s.call == Call.LOCK or is_plain(s)):
        return True
    return u.end == End.SERVED and u.focus is not None and u.members[u.focus] == r.members[r.focus]


# ---- the members that are used


def _stepped(s: Situation, r: Result) -> set[int]:
    """Return the used nodes without the focus of modsync, which the caller has edited."""
    return {i for i in r.used if s.call != Call.MODSYNC or i != s.focus}


def _able(s: Situation) -> set[int]:
    """Return the nodes that would do their step without an error. A late member must turn out to be error-free."""
    healthy = {i for i, node in enumerate(s.nodes) if not (node.disconnects or node.fails or node.error)}
    return {i for i in healthy if s.nodes[i].arrives and s.nodes[i].member.held and s.nodes[i].member.error == 0}


def _with_access(s: Situation) -> set[int]:
    """Return the nodes for whose type the given cluster has the access that the call needs."""
    needed = CLUSTER_RDOK if s.call in SEARCHES else CLUSTER_WROK
    return {i for i, pfs_type in enumerate(s.roster.types) if access_through(pfs_type) & needed & s.flags}


def a_member_is_used_only_under_its_own_access(s: Situation, r: Result) -> bool:
    """A soft member is asked or written only under soft access, and any other member only under hard access."""
    return _stepped(s, r) <= _with_access(s)


def every_trusted_member_with_access_is_used(s: Situation, r: Result) -> bool:
    """If no member is late, lookup and modify use each trusted member that has its type's access and does its step.

    This includes slaves and soft members.
    """
    if s.call in WITH_TWO_CLUSTERS or any(node.member.late for node in s.nodes):
        return True
    return trusted(s.roster, given_slots(s)) & _with_access(s) & _able(s) <= r.used


def only_trusted_members_are_used(s: Situation, r: Result) -> bool:
    """Each node that is asked or written has a trusted or late member. Only the edited focus of modsync need not."""
    allowed = trusted(s.roster, given_slots(s))
    return all(i in allowed or s.nodes[i].member.late or (s.call == Call.MODSYNC and i == s.focus) for i in r.used)


def every_trusted_master_is_used(s: Situation, r: Result) -> bool:
    """With hard access and a quorum, a call on one cluster uses each trusted or late master that does its step.

    No node may decide alone, and the focus must not have disconnected.
    """
    access = CLUSTER_RDOK if s.call in SEARCHES else CLUSTER_WROK
    needed = access & access_through(PfsType.MASTER)
    believed = trusted(s.roster, given_slots(s))
    if not is_plain(s) or not believed or not s.flags & needed or s.call in WITH_TWO_CLUSTERS or s.lost_tid is not None:
        return True
    masters = {i for i in _able(s) if s.roster.types[i] == PfsType.MASTER}
    return {i for i in masters if i in believed or s.nodes[i].member.late} <= r.used


# ---- writes


def an_accepted_write_is_on_a_majority(s: Situation, r: Result) -> bool:
    """The focus has an accepted write. So has a majority at its tid, unless the focus decides alone."""
    if r.end != End.SERVED:
        return True
    if r.focus is None or r.focus not in r.used:
        return False
    focus = r.members[r.focus]
    holders = {i for i in r.used & error_free(r.members) if r.members[i].tid == focus.tid}
    return focus.type in ALONE or is_majority(s.roster, holders)


def no_trusted_member_misses_an_accepted_write(s: Situation, r: Result) -> bool:
    """After an accepted write, every trusted member of the focus's type has it."""
    if r.end != End.SERVED or r.focus is None:
        return True
    return all(i in r.used for i in trusted(s.roster, r.members) if r.members[i].type == r.members[r.focus].type)


def a_write_on_a_majority_is_accepted(s: Situation, r: Result) -> bool:
    """A write with hard access is accepted if a majority has it at one tid, and no node decides alone."""
    return r.end == End.SERVED or not (is_plain(s) and _is_on_a_majority(s, r))


def a_write_on_a_soft_master_is_accepted(s: Situation, r: Result) -> bool:
    """A write with soft access is accepted if a soft master has it."""
    is_written = any(s.roster.types[i] == PfsType.SOFT_MASTER for i in r.used)
    return r.end == End.SERVED or not (is_written and write_access(s) & ClusterFlag.WRSOFT != 0)


def a_write_keeps_its_kind_of_access(s: Situation, r: Result) -> bool:
    """A write is accepted only under a kind of access, hard or soft, that its clusters had before and still have."""
    return r.end != End.SERVED or write_access(s) & r.flags != 0


def a_write_needs_writable_members(s: Situation, r: Result) -> bool:
    """No slave is written. Under a second cluster, a node is written only if its member there is trusted or late."""
    written = _stepped(s, r)
    if any(s.roster.types[i] not in (PfsType.MASTER, PfsType.SOFT_MASTER, PfsType.SUPROOT) for i in written):
        return False
    others = slots_of(s.roster, tuple(node.other for node in s.nodes))
    allowed = error_free(others) if s.call == Call.SNAPSHOT else trusted(s.roster, others)  # super-roots decide alone
    return s.call not in WITH_TWO_CLUSTERS or all(i in allowed or s.nodes[i].other.late for i in written)


# ---- loads


def a_load_is_from_the_quorum(s: Situation, r: Result) -> bool:
    """A load uses trusted members or, if late masters can restore a lost quorum, the rest of that quorum (C70)."""
    slots = given_slots(s)
    believed = trusted(s.roster, slots)
    rest = {i for i in error_free(slots) if slots[i].type in REPLICAS and slots[i].tid == tid_of_the_focus(s)}
    late = {i for i, node in enumerate(s.nodes) if node.member.late}
    has_lost_its_quorum = not believed and not any(slot.present and slot.type in ALONE for slot in slots)
    can_be_restored = has_lost_its_quorum and s.flags & ClusterFlag.RDHARD != 0 and is_majority(s.roster, rest | late)
    if can_be_restored and rest and not r.used:
        return False
    return r.used <= (rest if can_be_restored else believed)


def a_load_has_the_version_of_the_focus(s: Situation, r: Result) -> bool:
    """A load has the tid of a trusted focus.

    With soft access or a focus that decides alone, it always has that tid, and uses no master or slave.
    """
    tid = tid_of_the_focus(s)
    is_alone = has_a_focus_that_decides_alone(s) or (tid is not None and s.flags & ClusterFlag.RDSOFT != 0)
    if is_alone and any(s.roster.types[i] in REPLICAS for i in r.used):
        return False
    is_binding = is_alone or s.focus in trusted(s.roster, given_slots(s))
    return not is_binding or all(s.nodes[i].member.tid == tid for i in r.used)


def a_load_sees_the_last_write(s: Situation, r: Result) -> bool:
    """A cluster that has just been resolved without an error can be loaded.

    If a member of the focus's type and tid is modified, only modified members are used.
    """
    slots = given_slots(s)
    believed = trusted(s.roster, slots)
    if s.focus is None or s.focus not in believed:
        return True
    focus = slots[s.focus]
    is_outranked = any(slot.present and precedes(slot.type, focus.type) for slot in slots)
    if is_outranked or s.flags & ACCESS != access_through(focus.type):
        return True
    is_written = any(s.nodes[i].modified for i in believed if slots[i] == focus)
    return bool(r.used) and (not is_written or all(s.nodes[i].modified for i in r.used))


# ---- the comparison of a late member


def a_late_member_stays_exactly_if_it_is_in_sync(s: Situation, r: Result) -> bool:
    """After a vote, a late member stays exactly if it has no error and is in sync.

    Under hard access, a slave is in sync at the focus's tid. A master must also have the element and the unflushed
    writes of another master at that tid. Every other member counts as in sync.
    """
    if r.end != End.SERVED or r.focus is None:
        return True
    tid = r.members[r.focus].tid
    peers = {i for i in error_free(r.members) if r.members[i].type == PfsType.MASTER and r.members[i].tid == tid}
    states = tuple((node.element, node.modified) for node in s.nodes)
    replying = {i for i, node in enumerate(s.nodes) if node.member.late and node.arrives}
    late = {i for i in replying if s.nodes[i].member.held and s.nodes[i].error == 0}
    free = {i for i in late if s.roster.types[i] not in REPLICAS or not r.flags & ClusterFlag.RDHARD}
    current = {i for i in late if s.nodes[i].member.tid == tid}
    alike = {i for i in current if s.roster.types[i] == PfsType.SLAVE or any(states[j] == states[i] for j in peers)}
    return r.used == free | alike


# ---- read-only locks


def _complete(s: Situation, r: Result) -> set[int]:
    return {i for i in trusted(s.roster, r.members) if not s.nodes[i].fails}


def a_read_is_narrowed_to_a_complete_member(s: Situation, r: Result) -> bool:
    """The retained member is intact, and no cache. It decides alone, or has the tid of an error-free majority (C31)."""
    if r.end != End.SERVED:
        return not r.used
    return bool(r.used) and r.used <= _complete(s, r) and not any(s.roster.types[i] == PfsType.CACHE for i in r.used)


def a_read_is_narrowed_if_a_member_is_complete(s: Situation, r: Result) -> bool:
    """A read is narrowed if a trusted and intact member answers, unless a member that decides alone has an error."""
    replies = tuple(
        Member(node.member.held and not node.disconnects, not node.arrives, node.tid, node.error) for node in s.nodes
    )
    slots = slots_of(s.roster, replies)
    if any(slot.present and slot.type in ALONE and slot.error != 0 for slot in slots):
        return True
    return r.end == End.SERVED or all(s.nodes[i].fails for i in trusted(s.roster, slots))


def a_read_is_narrowed_to_the_preferred_member(s: Situation, r: Result) -> bool:
    """The preferred member is retained if it is complete."""
    return r.end != End.SERVED or s.focus not in _complete(s, r) or all(i == s.focus for i in r.used)


def _with_a_current_copy(s: Situation, retained: int) -> set[int]:
    """Return the caches that answer in time with the version of the retained member, if that has a tid."""
    settled = {i for i, node in enumerate(s.nodes) if node.error == 0 and not node.modified}
    heard = {i for i in settled if s.nodes[i].arrives and not s.nodes[i].disconnects and not s.nodes[i].fails}
    caches = {i for i in heard if s.roster.types[i] == PfsType.CACHE}
    searched = {i for i in caches if s.nodes[i].other.held and s.nodes[i].other.error == 0}
    complete = s.nodes[retained]
    alike = {i for i in searched if s.nodes[i].element == complete.element and s.nodes[i].tid == complete.tid}
    return alike if retained in heard else set()


def a_cache_is_the_focus_exactly_for_a_confirmed_copy(s: Situation, r: Result) -> bool:
    """A cache is the focus exactly if one answers in time with the retained member's element, at its tid (C03, C31).

    Neither copy may have an error or an unflushed write.
    """
    current = set() if s.focus is None else _with_a_current_copy(s, s.focus)
    return r.used <= current and bool(r.used) == bool(current)


def the_complete_member_takes_over(s: Situation, r: Result) -> bool:
    """Whatever the caches answer, the next vote focuses the retained member, unless that has failed itself (C31).

    So a miss never means absence, and the failure of a cache loses nothing.
    """
    if s.focus is None:
        return True
    retained = s.nodes[s.focus]
    if retained.arrives and not retained.disconnects and retained.error == 0:
        return r.end == End.SERVED and r.focus == s.focus
    return r.end == End.REFUSED


# ---- the table

OPERATIONS: Final = {
    "lock": (Call.LOCK,),
    "lookup, next": SEARCHES,
    "parent": (Call.PARENT,),
    "parent of a root": (Call.PARENT_OF_A_ROOT,),
    "modify, resize, rename, delete": (Call.MODIFY, Call.RESIZE, Call.RENAME, Call.DELETE),
    "modsync": (Call.MODSYNC,),
    "create": (Call.CREATE, Call.ATTACH),
    "snapshot": (Call.SNAPSHOT,),
    "load_async": (Call.LOAD,),
    "late member": (Call.COMPARE,),
    "narrowed": (Call.NARROW,),
    "cache": (Call.CACHE,),
}
"""The calls that are proved together, under their name."""
LOCK, SEARCH, PARENT, ROOT, WRITE, MODSYNC, CREATE, SNAPSHOT, LOAD, COMPARISON, NARROWING, CACHE = OPERATIONS
READS: Final = (LOCK, SEARCH, PARENT)
WRITES: Final = (WRITE, MODSYNC, CREATE, SNAPSHOT)


class Property(NamedTuple):
    """A property, and the operations that have it."""

    holds: Callable[..., bool]
    operations: tuple[str, ...]
    second: Callable[[Situation, Situation], Situation] | None = None
    """Makes the second situation from the first and an arbitrary one."""

    @property
    def sentence(self) -> str:
        """The statement."""
        return " ".join(str(self.holds.__doc__).split())


PROPERTIES: Final = (
    Property(a_result_has_a_focus_and_its_access, tuple(OPERATIONS)),
    Property(a_majority_agrees_with_the_focus, READS),
    Property(the_focus_is_the_best_member, (*READS, *WRITES)),
    Property(the_focus_follows, (SEARCH, PARENT, ROOT, *WRITES)),
    Property(the_members_are_one_element, (SEARCH, PARENT, ROOT)),
    Property(every_agreeing_member_stays, (SEARCH, PARENT, ROOT)),
    Property(the_answer_has_won_a_vote, (SEARCH, PARENT, ROOT)),
    Property(two_clients_get_the_same_answer, (SEARCH, PARENT), another_view),
    Property(an_agreeing_majority_is_served, (*READS, ROOT)),
    Property(a_focus_that_decides_alone_is_served, (SEARCH, PARENT, ROOT)),
    Property(an_agreeing_majority_ends_the_wait, (*READS, ROOT)),
    Property(an_impossible_majority_ends_the_wait, (LOCK, PARENT, ROOT)),
    Property(the_soft_members_end_the_wait, (*READS, ROOT, *WRITES)),
    Property(an_agreeing_majority_is_awaited, (*READS, ROOT), with_more_replies),
    Property(a_majority_for_a_write_is_awaited, WRITES, with_more_replies),
    Property(a_member_that_decides_alone_is_awaited, (*READS, ROOT), with_more_replies),
    Property(waiting_longer_keeps_a_result, READS, with_more_replies),
    Property(a_member_is_used_only_under_its_own_access, (SEARCH, *WRITES)),
    Property(every_trusted_member_with_access_is_used, (SEARCH, WRITE)),
    Property(only_trusted_members_are_used, (SEARCH, *WRITES)),
    Property(every_trusted_master_is_used, (SEARCH, WRITE, MODSYNC, CREATE)),
    Property(an_accepted_write_is_on_a_majority, WRITES),
    Property(no_trusted_member_misses_an_accepted_write, WRITES),
    Property(a_write_on_a_majority_is_accepted, WRITES),
    Property(a_write_on_a_soft_master_is_accepted, WRITES),
    Property(a_write_keeps_its_kind_of_access, WRITES),
    Property(a_write_needs_writable_members, WRITES),
    Property(a_load_is_from_the_quorum, (LOAD,)),
    Property(a_load_has_the_version_of_the_focus, (LOAD,)),
    Property(a_load_sees_the_last_write, (LOAD,)),
    Property(a_late_member_stays_exactly_if_it_is_in_sync, (COMPARISON,)),
    Property(a_read_is_narrowed_to_a_complete_member, (NARROWING,)),
    Property(a_read_is_narrowed_if_a_member_is_complete, (NARROWING,)),
    Property(a_read_is_narrowed_to_the_preferred_member, (NARROWING,)),
    Property(a_cache_is_the_focus_exactly_for_a_confirmed_copy, (CACHE,)),
    Property(the_complete_member_takes_over, (CACHE,)),
)
