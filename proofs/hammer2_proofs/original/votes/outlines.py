"""Outlines of the repaired operations: their calls of the running decisions, in order, without objects and waits.

An outline neither counts nor chooses. It only passes values from the nodes to ``resolve`` and ``votes``. That the real
operation passes the same values is tested by ``comparison``, and is not proved.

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
    is_decided,
    is_in_sync,
    sources,
    to_retain,
    trusted,
    usable,
    winners,
    write_error,
)
from hammer2_spec.original.decision.configuration import ABSENT, Slot
from hammer2_spec.original.semantics import REPAIRED_2
from hammer2_spec.original.votes import properties
from hammer2_spec.original.votes.situation import Call, End, Member, Result, Roster, Situation
from hammer2_spec.original.votes.terms import ACCESS, given_slots, slots_of, super_roots, tid_of_the_focus, written_tids
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, PfsType

# ---- the clusters and the nodes


def _view(roster: Roster, members: tuple[Member, ...], flags: int, tid: int | None) -> View:
    return View(roster, slots_of(roster, members), {i for i, member in enumerate(members) if member.late}, flags, tid)


def _given(s: Situation) -> View:
    return _view(s.roster, tuple(node.member for node in s.nodes), s.flags, tid_of_the_focus(s))


def _second(s: Situation, roster: Roster) -> View:
    return _view(roster, tuple(node.other for node in s.nodes), s.other_flags, None)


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


def _sound(slots: tuple[Slot, ...]) -> tuple[Slot, ...]:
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
    believed = trusted(cluster.slots, cluster.roster.nmasters, REPAIRED_2)
    return usable(cluster.roster, believed, cluster.late, cluster.flags & access)


def writable_parents(parents: View) -> set[int]:
    """The same, for the parent of the written cluster."""
    believed = trusted(parents.slots, parents.roster.nmasters, REPAIRED_2)
    return usable(parents.roster, believed, parents.late, parents.flags & CLUSTER_WROK)


def _resolved(roster: Roster, slots: tuple[Slot, ...], wanted: int | None, used: set[int], stops: bool) -> Result:
    """locking.resolve, and then membership.follow."""
    verdict = resolve(slots, roster.nmasters, None, 0, REPAIRED_2)
    focus = followed(slots, roster.nmasters, verdict.focus, wanted, REPAIRED_2)
    end = End.SERVED if verdict.error == 0 else End.REFUSED
    return Result(end, _sound(slots), focus, verdict.flags & ACCESS, used, stops)


# ---- reads


def lock(s: Situation) -> Result:
    """locking.lock."""
    asked = {i for i, node in enumerate(s.nodes) if node.member.held}
    locked = asked & _heard(s, True)
    slots = _answers(s, s.roster, locked)
    return _resolved(s.roster, slots, None, locked, _stops(s.roster, slots, asked & _silent(s, True)))


def search(s: Situation) -> Result:
    """lookups.lookup and lookups.next."""
    parents = _given(s)
    in_time = is_known(parents)
    readable = usable_members(parents, CLUSTER_RDOK)
    asked = {i for i, node in enumerate(s.nodes) if node.other.held} if s.call == Call.NEXT else readable
    voters = {i for i in asked & readable & _heard(s, in_time) if not s.nodes[i].fails}
    elements = tuple(node.element for node in s.nodes)
    ballots = tuple(
        slot._replace(tid=0, error=0) if elements[i] is None else slot
        for i, slot in enumerate(_answers(s, s.roster, voters))
    )
    stops = in_time and is_decided(s.roster, ballots, elements, asked & _silent(s, in_time))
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


def _climb(s: Situation, above: Roster) -> Result:
    asked = {i for i, node in enumerate(s.nodes) if node.member.held}
    climbed = {i for i in asked & _heard(s, True) if not s.nodes[i].fails}
    directories = tuple(node.element for node in s.nodes)
    ballots = tuple(slot if s.call == Call.PARENT else slot._replace(tid=0) for slot in _answers(s, s.roster, climbed))
    stops = is_decided(s.roster, ballots, directories, asked & _silent(s, True))
    focus = s.focus if s.focus in _heard(s, True) else None
    voters = {i for i in climbed if s.nodes[i].error == 0}
    won = winners(s.roster, voters, directories, focus)
    result = _resolved(above, _answers(s, above, won | (climbed - voters)), focus, climbed, stops)
    return result if won else result._replace(end=End.REFUSED)


# ---- writes


class Write(NamedTuple):
    """writes.Write, at its beginning."""

    cluster: View
    granted: int
    sent: set[int]
    left_out: set[int]
    in_time: bool


def _begun(cluster: View, granted: int, able: set[int], under: set[int], in_time: bool) -> Write:
    """The functions of ``writes`` that begin one. able: the writable members. under: those of the parent."""
    return Write(cluster, granted_to(able & under, granted & CLUSTER_WROK), able & under, able - under, in_time)


def write(s: Situation) -> Result:
    """modifying.modify and resize, and topology.rename and delete."""
    cluster, parents = _given(s), _second(s, s.roster)
    able, under = usable_members(cluster, CLUSTER_WROK), writable_parents(parents)
    in_time = is_known(cluster) and (s.call == Call.MODIFY or is_known(parents))
    begun = _begun(cluster, s.flags, able, able, in_time)
    if s.call in (Call.RESIZE, Call.RENAME):
        begun = _begun(cluster, s.flags & s.other_flags, able, under, in_time)
    return _ended(s, begun, able - under if s.call == Call.DELETE else set(), s.focus)


def modsync(s: Situation) -> Result:
    """modifying.modsync."""
    cluster, focus = _given(s), s.focus
    if s.lost_tid is not None:  # FrontEnd.known votes again
        verdict = resolve(cluster.slots, s.roster.nmasters, None, 0, REPAIRED_2)
        cluster, focus = cluster._replace(flags=verdict.flags & ACCESS), verdict.focus
    able = usable_members(cluster, s.flags & CLUSTER_WROK)
    begun = _begun(cluster, s.flags & cluster.flags, able, able, is_known(cluster))
    source = {i for i, _ in enumerate(s.nodes) if i == s.focus}
    result = _ended(s, begun._replace(sent=able - source), set(), focus)
    connected = _heard(s, begun.in_time) | _silent(s, begun.in_time)
    return result._replace(used=result.used | (source & connected))


def create(s: Situation) -> Result:
    """topology.create, of a new element and of a supplied one."""
    parents, supplied = _given(s), _second(s, s.roster)
    able, under = usable_members(supplied, CLUSTER_WROK), writable_parents(parents)
    new = View(s.roster, tuple(ABSENT for _ in s.nodes), set(), 0, None)
    begun = _begun(new, s.flags, under, under, is_known(parents))
    if s.call == Call.ATTACH:
        begun = _begun(supplied, s.flags & s.other_flags, able, under, is_known(parents) and is_known(supplied))
    return _ended(s, begun, set(), s.focus)


def snapshot(s: Situation) -> Result:
    """snapshot.snapshot_on_every_node."""
    cluster = _given(s)
    able, under = usable_members(cluster, CLUSTER_WROK), writable_parents(_second(s, super_roots(s)))
    return _ended(s, _begun(cluster, s.granted & s.flags, able, under, is_known(cluster)), set(), s.focus)


def _ended(s: Situation, begun: Write, unable: set[int], wanted: int | None) -> Result:
    """writes.write_members and writes.end_write. unable: the members whose step fails before it reaches the chain."""
    heard, silent = _heard(s, begun.in_time), _silent(s, begun.in_time)
    cluster, tids = begun.cluster, written_tids(s)
    busy = begun.sent | begun.left_out | cluster.late
    written = {i for i in (begun.sent & heard) - unable if not s.nodes[i].fails}
    caught_up = (cluster.late & heard) - begun.sent - begun.left_out
    untouched = (heard | silent) - busy
    slots = tuple(
        Slot(True, s.roster.types[i], tids[i], s.nodes[i].error if i in written else 0)
        if i in written or i in caught_up
        else (slot if i in untouched else ABSENT)
        for i, slot in enumerate(cluster.slots)
    )
    stops = begun.in_time and _stops(s.roster, slots, busy & silent)
    result = _resolved(s.roster, slots, wanted, {i for i in written if s.nodes[i].error == 0}, stops)
    return result._replace(end=End.SERVED if write_error(result.flags, 0, begun.granted) == 0 else End.REFUSED)


# ---- operations that call a single decision


def load(s: Situation) -> Result:
    """data.load_async."""
    valid = sources(_given(s), {i for i, node in enumerate(s.nodes) if node.modified}, REPAIRED_2)
    return Result(End.SERVED if valid else End.REFUSED, _sound(given_slots(s)), s.focus, s.flags, valid, True)


def compare(s: Situation) -> Result:
    """locking.resolve, and FrontEnd.decided."""
    cluster = _given(s)
    result = _resolved(s.roster, cluster.slots, None, set(), True)
    if result.focus is None or result.end != End.SERVED:
        return result
    view = cluster._replace(flags=result.flags, tid=cluster.slots[result.focus].tid)
    states = tuple((node.element, node.modified) for node in s.nodes)
    chains = tuple(Slot(True, s.roster.types[i], node.member.tid, node.error) for i, node in enumerate(s.nodes))
    staying = {i for i in cluster.late & _heard(s, True) if is_in_sync(view, states, chains[i], states[i])}
    return result._replace(used=staying)


# ---- read-only locks


def narrowing(s: Situation) -> Result:
    """as_of.narrowed. It may wait longer than its lock, which the outline leaves out."""
    locked = {i for i, node in enumerate(s.nodes) if node.member.held} & _heard(s, True)
    slots = _answers(s, s.roster, locked)
    vote = _resolved(s.roster, slots, None, set(), True)
    if vote.end != End.SERVED:
        return vote
    intact = {i for i in locked if not s.nodes[i].fails}
    candidates = to_retain(trusted(slots, s.roster.nmasters, REPAIRED_2), intact, s.focus, vote.focus)
    return vote._replace(end=End.SERVED if candidates else End.REFUSED, used=candidates)


def cache(s: Situation) -> Result:
    """as_of.focus_a_cache, and then locking.resolve."""
    heard = _heard(s, True)
    caches = {i for i in heard if s.roster.types[i] == PfsType.CACHE}
    searched = {i for i in caches if s.nodes[i].other.held and s.nodes[i].other.error == 0}
    found = {i for i in searched if not s.nodes[i].fails and s.nodes[i].element is not None}
    retained = {i for i in heard if i == s.focus}
    elements = tuple(node.element for node in s.nodes)
    modified = {i for i, node in enumerate(s.nodes) if node.modified}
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
