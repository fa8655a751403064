"""Outlines of the repaired operations: their calls of the running decisions, in order, without objects and waits.

An outline neither counts nor chooses. It only passes values from the nodes to ``resolve`` and ``votes``. That the real
operation passes the same values is tested by ``comparison``, and is not proved. The outlines lack the repairs of F47
to F51; ``marked_runs`` accounts for those in that test. An insertion begins with a whole ``modify`` (F52), so its
outline, and the operation in that test, begin after that call.

An operation first waits until the votes of its clusters are known. If they are not, it goes on only at its deadline,
and after that it hears nothing from any node. ``in_time`` is false then.
"""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from hammer2_cluster.original.resolve import resolve
from hammer2_cluster.original.votes import (
    View,
    confirmed,
    followed,
    granted_to,
    if_enough,
    is_decided,
    is_in_sync,
    sources,
    to_retain,
    trusted,
    usable,
    winners,
    write_error,
)
from hammer2_models.votes import properties
from hammer2_models.votes.situation import Call, End, Member, Result, Roster, Situation
from hammer2_models.votes.terms import (
    ACCESS,
    given_slots,
    is_asked,
    needs_a_new_vote,
    slots_of,
    super_roots,
    tid_of_the_focus,
    written_tids,
)
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, ChainFlag, ClusterFlag, Error, PfsType
from hammer2_spec.vote.configuration import ABSENT, Slot, Verdict

# ---- the clusters and the nodes


def _view(roster: Roster, members: tuple[Member, ...], flags: int, tid: int | None) -> View:
    return View(roster, slots_of(roster, members), {i for i, member in enumerate(members) if member.late}, flags, tid)


def _members(s: Situation) -> tuple[Member, ...]:
    return tuple(node.member for node in s.nodes)


def _others(s: Situation) -> tuple[Member, ...]:
    return tuple(node.other for node in s.nodes)


def _asked(members: tuple[Member, ...]) -> set[int]:
    return {i for i, member in enumerate(members) if is_asked(member)}


def _held(members: tuple[Member, ...]) -> set[int]:
    """Return the slots in which a step finds a chain."""
    return {i for i, member in enumerate(members) if member.held}


def _unusable(members: tuple[Member, ...]) -> set[int]:
    """Return the slots in which a step finds no chain, or one with an error."""
    return {i for i, member in enumerate(members) if not member.held or member.error != 0}


def given(s: Situation) -> View:
    """membership.view_of, of the given cluster."""
    return _view(s.roster, _members(s), s.flags, tid_of_the_focus(s))


def _second(s: Situation, roster: Roster) -> View:
    return _view(roster, _others(s), s.other_flags, None)


def _heard(s: Situation, in_time: bool) -> set[int]:
    """Return the nodes that reply, and stay connected."""
    return {i for i, node in enumerate(s.nodes) if in_time and node.arrives and not node.disconnects}


def _silent(s: Situation, in_time: bool) -> set[int]:
    """Return the nodes that neither reply nor disconnect."""
    return {i for i, node in enumerate(s.nodes) if not (in_time and (node.arrives or node.disconnects))}


def _answers(s: Situation, roster: Roster, members: set[int]) -> tuple[Slot, ...]:
    """Return the chains that these nodes lock, find or create."""
    return tuple(
        Slot(True, roster.types[i], node.tid, node.error) if i in members else ABSENT for i, node in enumerate(s.nodes)
    )


def _elements(s: Situation, members: set[int]) -> tuple[int | None, ...]:
    """matching.by_slot, of the elements of these nodes."""
    return tuple(node.element if i in members else None for i, node in enumerate(s.nodes))


def _error_free(slots: tuple[Slot, ...]) -> tuple[Slot, ...]:
    return tuple(slot if slot.error == 0 else ABSENT for slot in slots)


# ---- the parts that the operations share


def _stops(roster: Roster, slots: tuple[Slot, ...], late: set[int]) -> bool:
    """membership.is_quorum_known."""
    return is_decided(roster, slots, tuple(None for _ in slots), late)


def is_known(cluster: View) -> bool:
    """Runner.known, at the beginning of an operation."""
    return _stops(cluster.roster, cluster.slots, cluster.late)


def usable_members(cluster: View, access: int) -> set[int]:
    """membership.readable and membership.writable."""
    believed = trusted(cluster.slots, cluster.roster.nmasters, REPAIRED)
    return usable(cluster.roster, believed, cluster.late, cluster.flags & access)


def writable_parents(parents: View) -> set[int]:
    """The same, for the parent of the written cluster."""
    believed = trusted(parents.slots, parents.roster.nmasters, REPAIRED)
    return usable(parents.roster, believed, parents.late, parents.flags & CLUSTER_WROK)


def _vote(roster: Roster, slots: tuple[Slot, ...], flags: int) -> Verdict:
    """locking.resolve."""
    return resolve(slots, roster.nmasters, None, flags, REPAIRED)


def _resolved(roster: Roster, slots: tuple[Slot, ...], wanted: int | None, used: set[int], stops: bool) -> Result:
    """The end of a read. No decision sees its flags, and the earlier flags do not change its access."""
    return _result(roster, slots, _vote(roster, slots, 0), wanted)._replace(used=used, is_decided=stops)


def _result(roster: Roster, slots: tuple[Slot, ...], verdict: Verdict, wanted: int | None) -> Result:
    """membership.follow, after a vote."""
    focus = followed(slots, roster.nmasters, verdict.focus, wanted, REPAIRED)
    end = End.SERVED if verdict.error == 0 else End.REFUSED
    return Result(end, _error_free(slots), focus, verdict.flags & ACCESS, set(), True)


# ---- reads


def lock(s: Situation) -> Result:
    """locking.lock."""
    asked = _asked(_members(s))
    locked = _held(_members(s)) & _heard(s, True)
    slots = _answers(s, s.roster, locked)
    return _resolved(s.roster, slots, None, locked, _stops(s.roster, slots, asked & _silent(s, True)))


def search(s: Situation) -> Result:
    """lookups.lookup and lookups.next."""
    parents = given(s)
    in_time = is_known(parents)
    readable = usable_members(parents, CLUSTER_RDOK)
    asked = _asked(_others(s)) if s.call == Call.NEXT else readable
    searching = readable & _held(_others(s)) if s.call == Call.NEXT else readable
    voters = {i for i in (searching & _heard(s, in_time)) - _unusable(_members(s)) if not s.nodes[i].fails}
    elements = _elements(s, voters)
    ballots = tuple(
        slot._replace(tid=0, error=0) if elements[i] is None else slot
        for i, slot in enumerate(_answers(s, s.roster, voters))
    )
    stops = is_decided(s.roster, ballots, elements, asked & _silent(s, in_time)) and in_time
    won = winners(s.roster, voters, elements, s.focus)
    found = {i for i in won if elements[i] is not None}
    result = _resolved(s.roster, _answers(s, s.roster, found), s.focus, voters, stops)
    return result._replace(end=End.NOTHING) if won and not found else result


def parent(s: Situation) -> Result:
    """lookups.parent, within a PFS."""
    return _climb(s, s.roster)


def parent_of_a_root(s: Situation) -> Result:
    """lookups.parent, out of a PFS."""
    return _climb(s, super_roots(s))


def _directories(s: Situation, members: set[int]) -> tuple[int | None, ...]:
    """matching.identity_of. Within a PFS the name 0 stands for its root, which has no identity."""
    return _elements(s, {i for i in members if s.call != Call.PARENT or s.nodes[i].element != 0})


def _climb(s: Situation, above: Roster) -> Result:
    asked = _asked(_members(s))
    climbed = {i for i in _held(_members(s)) & _heard(s, True) if not s.nodes[i].fails}
    ballots = tuple(slot if s.call == Call.PARENT else slot._replace(tid=0) for slot in _answers(s, s.roster, climbed))
    stops = is_decided(s.roster, ballots, _directories(s, climbed), asked & _silent(s, True))
    focus = s.focus if s.focus in _heard(s, True) else None
    voters = {i for i in climbed if s.nodes[i].error == 0}
    won = winners(s.roster, voters, _directories(s, voters), focus)
    outvoted = voters - won if won else set()
    result = _resolved(above, _answers(s, above, climbed - outvoted), focus, climbed, stops)
    return result if won else result._replace(end=End.REFUSED)


# ---- writes


class Write(NamedTuple):
    """writes.Write, at its beginning."""

    cluster: View
    granted: int
    sent: set[int]
    left_out: set[int]
    in_time: bool


class PendingWrite(NamedTuple):
    """A write after its step, and before its last vote."""

    begun: Write
    writes: set[int]
    """The nodes that write their chain when they take the step, in time or later."""
    used: set[int]
    removed: set[int]
    slots: tuple[Slot, ...]
    late: set[int]
    is_in_time: bool
    """Whether all waits so far have ended by themselves."""
    wanted: int | None


def _begun(cluster: View, granted: int, able: set[int], under: set[int], in_time: bool) -> Write:
    """The functions of ``writes`` that begin one. able: the writable members. under: those of the parent."""
    return Write(cluster, granted_to(able & under, granted & CLUSTER_WROK), able & under, able - under, in_time)


def _under(s: Situation, able: set[int], parents: set[int]) -> set[int]:
    """membership.writable, under a parent."""
    return if_enough(s.roster, able & parents)


def write(s: Situation) -> Result:
    """modifying.modify and resize, and topology.rename and delete."""
    return _ended(s, _step_of_a_write(s))


def _step_of_a_write(s: Situation) -> PendingWrite:
    cluster, parents = given(s), _second(s, s.roster)
    able = usable_members(cluster, CLUSTER_WROK)
    under = _under(s, able, writable_parents(parents))
    in_time = is_known(cluster) and (s.call == Call.MODIFY or is_known(parents))
    begun = _begun(cluster, s.flags, able, able, in_time)
    if s.call in (Call.RESIZE, Call.RENAME):
        begun = _begun(cluster, s.flags & s.other_flags, able, under, in_time)
    unable = set() if s.call == Call.MODIFY else (able - under) | _unusable(_others(s))
    return _step(s, begun, _members(s), unable, s.focus)


def modsync(s: Situation) -> Result:
    """modifying.modsync."""
    return _ended(s, _step_of_modsync(s))


def _step_of_modsync(s: Situation) -> PendingWrite:
    cluster, focus = given(s), s.focus
    if needs_a_new_vote(s):  # FrontEnd.known
        verdict = _vote(s.roster, cluster.slots, s.flags)
        cluster, focus = cluster._replace(flags=verdict.flags), verdict.focus
    able = usable_members(cluster, s.flags & CLUSTER_WROK)
    begun = _begun(cluster, s.flags & cluster.flags, able, able, is_known(cluster))
    source = {i for i, _ in enumerate(s.nodes) if i == s.focus}
    step = _step(s, begun._replace(sent=able - source), _members(s), _unusable(_members(s)), focus)
    connected = _heard(s, begun.in_time) | _silent(s, begun.in_time)
    return step._replace(used=step.used | (source & connected))


def create(s: Situation) -> Result:
    """topology.create, of a new element and of a supplied one."""
    return _ended(s, _step_of_create(s))


def _step_of_create(s: Situation) -> PendingWrite:
    parents, supplied = given(s), _second(s, s.roster)
    able, under = usable_members(supplied, CLUSTER_WROK), writable_parents(parents)
    members = tuple(node.other if s.call == Call.ATTACH else Member(False, False, 0, 0) for node in s.nodes)
    begun = _begun(_view(s.roster, members, ClusterFlag.LOCKED, None), s.flags, under, under, is_known(parents))
    if s.call == Call.ATTACH:
        in_time = is_known(supplied) and is_known(parents)
        begun = _begun(supplied, s.flags & s.other_flags, able, _under(s, able, under), in_time)
    return _step(s, begun, members, _unusable(_members(s)), s.focus)


def snapshot(s: Situation) -> Result:
    """snapshot.snapshot_on_every_node."""
    return _ended(s, _step_of_snapshot(s))


def _step_of_snapshot(s: Situation) -> PendingWrite:
    cluster = given(s)
    able, under = usable_members(cluster, CLUSTER_WROK), writable_parents(_second(s, super_roots(s)))
    begun = _begun(cluster, s.granted & s.flags, able, _under(s, able, under), is_known(cluster))
    return _step(s, begun, _members(s), _unusable(_members(s)) | _unusable(_others(s)), s.focus)


def has_enough_replies(roster: Roster, slots: tuple[Slot, ...], failed: set[int], late: set[int]) -> bool:
    """Runner.quorum_of, while the members on which a write has failed are still in the cluster."""
    marked = tuple(slot._replace(error=Error.IO) if i in failed else slot for i, slot in enumerate(slots))
    return _stops(roster, marked, late)


def _step(
    s: Situation, begun: Write, members: tuple[Member, ...], unable: set[int], wanted: int | None
) -> PendingWrite:
    """writes.write_members, and the removal of the failed members. unable: those whose step fails before the chain."""
    heard, silent = _heard(s, begun.in_time), _silent(s, begun.in_time)
    tids = written_tids(s)
    reached = {i for i in begun.sent if members[i].held or s.call == Call.CREATE}
    writes = {i for i in reached - unable if not s.nodes[i].fails}
    stepped, written = reached & heard, writes & heard
    used = {i for i in written if s.nodes[i].error == 0}
    late = (begun.sent | begun.cluster.late) & silent
    present = written | ((_held(members) & (heard | silent)) - late)
    replies = tuple(
        Slot(True, s.roster.types[i], tids[i], s.nodes[i].error if i in written else member.error)
        if i in present
        else ABSENT
        for i, member in enumerate(members)
    )
    kept = used if s.call in (Call.CREATE, Call.ATTACH, Call.RENAME) else written
    removed = (stepped - kept) | begun.left_out
    failed = stepped - used if s.call == Call.MODIFY else removed
    has_replies = not begun.sent & silent or has_enough_replies(s.roster, replies, failed, late)
    slots = tuple(ABSENT if i in removed else slot for i, slot in enumerate(replies))
    awaited = late | (begun.left_out & silent)
    return PendingWrite(begun, writes, used, removed, slots, awaited, has_replies and begun.in_time, wanted)


def stops_waiting(s: Situation, step: PendingWrite) -> bool:
    """Return whether a write ends without its deadline."""
    return _stops(s.roster, step.slots, step.late) and step.is_in_time


def _ended(s: Situation, step: PendingWrite) -> Result:
    """The vote of writes.end_write."""
    stops = stops_waiting(s, step)
    verdict = _vote(s.roster, step.slots, step.begun.cluster.flags)
    error = write_error(verdict.flags, verdict.error, step.begun.granted)
    result = _result(s.roster, step.slots, verdict, step.wanted)
    return result._replace(end=End.SERVED if error == 0 else End.REFUSED, used=step.used, is_decided=stops)


STEPS: Final[Mapping[int, Callable[[Situation], PendingWrite]]] = {
    **dict.fromkeys((Call.MODIFY, Call.RESIZE, Call.RENAME, Call.DELETE), _step_of_a_write),
    **dict.fromkeys((Call.CREATE, Call.ATTACH), _step_of_create),
    Call.MODSYNC: _step_of_modsync,
    Call.SNAPSHOT: _step_of_snapshot,
}
"""The first part of the outline of each write. ``marked_runs`` derives the marks from it."""


# ---- operations that call a single decision


def load(s: Situation) -> Result:
    """data.load_async."""
    modified = {i for i, slot in enumerate(given_slots(s)) if slot.present and s.nodes[i].modified}
    valid = sources(given(s), modified, REPAIRED)
    return Result(
        End.SERVED if valid else End.REFUSED, _error_free(given_slots(s)), s.focus, s.flags & ACCESS, valid, True
    )


def compare(s: Situation) -> Result:
    """locking.resolve, and FrontEnd.decided."""
    cluster = given(s)
    verdict = _vote(s.roster, cluster.slots, s.flags)
    result = _result(s.roster, cluster.slots, verdict, None)
    if result.focus is None or result.end != End.SERVED:
        return result
    view = cluster._replace(flags=verdict.flags, tid=cluster.slots[result.focus].tid)
    states = tuple((node.element, ChainFlag.MODIFIED if node.modified else 0) for node in s.nodes)
    peers = tuple(state if cluster.slots[i].present else None for i, state in enumerate(states))
    replying = (cluster.late | _unusable(_members(s))) & _held(_members(s)) & _heard(s, True)
    chains = tuple(
        Slot(True, s.roster.types[i], node.member.tid, node.error) if i in cluster.late else cluster.slots[i]
        for i, node in enumerate(s.nodes)
    )
    staying = {i for i in replying if is_in_sync(view, peers, chains[i], states[i])}
    return result._replace(used=staying)


# ---- read-only locks


def narrowing(s: Situation) -> Result:
    """as_of.narrowed. It may wait longer than its lock, which the outline leaves out."""
    vote = lock(s)
    locked = vote.used
    slots = _answers(s, s.roster, locked)
    vote = vote._replace(used=set(), is_decided=True)
    if vote.end != End.SERVED:
        return vote
    intact = {i for i in locked if not s.nodes[i].fails}
    candidates = to_retain(trusted(slots, s.roster.nmasters, REPAIRED), intact, s.focus, vote.focus)
    return vote._replace(end=End.SERVED if candidates else End.REFUSED, used=candidates)


def cache(s: Situation) -> Result:
    """as_of.focus_a_cache, and then locking.resolve."""
    heard = _heard(s, True)
    caches = {i for i in heard if s.roster.types[i] == PfsType.CACHE}
    searched = {i for i in caches if s.nodes[i].other.held and s.nodes[i].other.error == 0}
    found = {i for i in searched if not s.nodes[i].fails and s.nodes[i].element is not None}
    retained = {i for i in heard if i == s.focus}
    elements = _elements(s, found | retained)
    modified = {i for i in found | retained if s.nodes[i].modified}
    slots = _answers(s, s.roster, found | retained)
    staying = set() if s.focus is None else confirmed(slots, elements, modified, s.focus) & heard
    stops = s.focus not in _silent(s, True)
    return _resolved(s.roster, _answers(s, s.roster, staying), None, staying - retained, stops)


OUTLINES: Final[Mapping[str, Callable[[Situation], Result]]] = {
    properties.LOCK: lock,
    properties.SEARCH: search,
    properties.PARENT: parent,
    properties.ROOT: parent_of_a_root,
    properties.WRITE: write,
    properties.MODSYNC: modsync,
    properties.CREATE: create,
    properties.SNAPSHOT: snapshot,
    properties.LOAD: load,
    properties.COMPARISON: compare,
    properties.NARROWING: narrowing,
    properties.CACHE: cache,
}
