"""Relating a real run under ``repaired-3`` to the proofs. All of this is tested by ``comparison``, and not proved.

The outlines know no marks. So a run with marks is compared with the outline in another situation, ``as_outlined``.
The marks that it leaves are compared with those of ``mark_model``.
"""

from hammer2_cluster.original import votes
from hammer2_cluster.original.resolve import resolve
from hammer2_proofs.original.votes import mark_model, outlines
from hammer2_proofs.original.votes.replay import Aftermath
from hammer2_spec.original.decision.configuration import ABSENT
from hammer2_spec.original.semantics import REPAIRED_3
from hammer2_spec.original.votes import marks
from hammer2_spec.original.votes.marks import Event, Kind, State
from hammer2_spec.original.votes.situation import Call, End, Member, Node, Result, Situation
from hammer2_spec.original.votes.terms import REPLICAS, SEARCHES, SOFT, given_slots, is_asked, tid_of_the_focus
from hammer2_spec.vocabulary import CLUSTER_RDOK, Error, PfsType

CREATIONS = (Call.CREATE, Call.ATTACH)
MARKING = (Call.MODIFY, Call.MODSYNC, Call.RESIZE, Call.RENAME, Call.DELETE, *CREATIONS)
"""The calls that mark nodes before their last vote."""
WRITES = (*MARKING, Call.SNAPSHOT)


def as_outlined(s: Situation, marked: set[int]) -> Situation:
    """Return the situation in which the outline does what the operation does under ``repaired-3`` with these marks."""
    s = s._replace(nodes=tuple(_with_a_mark(s.call, node) if i in marked else node for i, node in enumerate(s.nodes)))
    if marked and not s.error and s.call in (*SEARCHES, Call.PARENT, Call.PARENT_OF_A_ROOT):
        s = _after_a_new_vote(s)
    if s.call in (Call.MODIFY, Call.RESIZE, Call.RENAME, Call.DELETE, Call.ATTACH) and s.roster.nmasters is not None:
        return s._replace(nodes=tuple(_keeping_its_error(s.call, node) for node in s.nodes))
    if s.call == Call.NEXT:
        return _rejoined(s)
    if s.call == Call.LOAD and tid_of_the_focus(s) is None:
        return _with_only_its_soft_masters(s)
    return s


def _with_a_mark(call: int, node: Node) -> Node:
    """locking.error_of."""

    def failed(member: Member) -> Member:
        return member._replace(error=member.error or Error.INCOMPLETE)

    other = node.other if call == Call.SNAPSHOT else failed(node.other)  # a super-root has no mark
    error = 0 if call in (Call.MODSYNC, Call.SNAPSHOT) else node.error or Error.INCOMPLETE
    return node._replace(member=failed(node.member), other=other, error=error)


def _keeping_its_error(call: int, node: Node) -> Node:
    """Progress.run, which does not write a late member that turns out to have an error."""
    written = node.other if call == Call.ATTACH else node.member
    return node._replace(error=written.error or node.error)


def _after_a_new_vote(s: Situation) -> Situation:
    """membership.heed_marks. If it waits until the deadline, the call hears nothing more."""
    if not outlines.is_known(outlines.given(s)):
        s = s._replace(nodes=tuple(node._replace(arrives=False, disconnects=False) for node in s.nodes))
    slots = given_slots(s)
    verdict = resolve(slots, s.roster.nmasters, None, s.flags, REPAIRED_3)
    focus = votes.followed(slots, s.roster.nmasters, verdict.focus, s.focus, REPAIRED_3)
    return s._replace(focus=focus, lost_tid=None, flags=verdict.flags, error=verdict.error)


def _rejoined(s: Situation) -> Situation:
    """Each readable member is asked. It searches as if it held the scan's element, if another one shows the key."""
    readable = outlines.usable_members(outlines.given(s), CLUSTER_RDOK)
    has_a_key = any(node.other.held and not node.other.late for node in s.nodes)

    def rejoined(node: Node) -> Node:
        return node._replace(other=node.other._replace(held=node.other.held or has_a_key, late=True))

    return s._replace(nodes=tuple(rejoined(node) if i in readable else node for i, node in enumerate(s.nodes)))


def _with_only_its_soft_masters(s: Situation) -> Situation:
    """data.members_to_load. A cluster without a soft master keeps all members."""
    soft = {i for i, node in enumerate(s.nodes) if s.roster.types[i] == PfsType.SOFT_MASTER and is_asked(node.member)}
    nodes = tuple(
        node if i in soft else node._replace(member=node.member._replace(held=False)) for i, node in enumerate(s.nodes)
    )
    return s._replace(nodes=nodes) if soft else s


def with_its_differences(s: Situation, outlined: Result, real: Result, marked: set[int]) -> Result:
    """Return the result of an outline, with the parts that ``repaired-3`` changes. marked: the marks after the call."""
    if s.call == Call.LOAD:  # the members that it ignores stay in the cluster
        return outlined._replace(members=real.members)
    if s.call not in WRITES:
        return outlined
    if outlined.end == End.REFUSED:  # its last vote may have fewer members, and so wait for others
        return outlined._replace(is_decided=real.is_decided)
    return outlined._replace(members=tuple(ABSENT if i in marked else slot for i, slot in enumerate(outlined.members)))


def with_other_arguments(s: Situation) -> tuple[str, ...]:
    """Return the decisions that ``repaired-3`` may call with other arguments than the outline does."""
    if s.call in WRITES:
        return "to_mark", "is_decided", "followed", "write_error"
    return ("sources",) if s.call == Call.LOAD and tid_of_the_focus(s) is None else ()


def modelled_marks(s: Situation, marked: set[int], result: Result, real: Aftermath) -> set[int] | None:
    """Return the marks that the model leaves if its nodes do as the real ones did, or None if it rules that out."""
    expected = marked.copy()
    for roles in (REPLICAS, SOFT):
        nodes = {i for i, role in enumerate(s.roster.types) if role in roles}
        alike = (0,) * len(s.nodes)
        state = State(nodes, marked & nodes, set(), alike, nodes)
        failure = Event(
            Kind.DISCONNECT_OR_FAILED_FLUSH, real.disconnected & nodes, set(), set(), set(), alike, alike, 0
        )
        state = mark_model.after(state, failure)
        if s.call in MARKING:
            whole, damaged = real.whole & nodes, real.damaged & nodes
            write = Event(Kind.REFUSED_WRITE, nodes, whole, damaged, real.late & nodes, alike, alike, 0)
            if result.end == End.SERVED and result.focus in nodes:
                write = write._replace(kind=Kind.ACCEPTED_WRITE)
            elif result.end != End.SERVED and s.call in CREATIONS:  # a scripted node can always undo it
                write = write._replace(kind=Kind.UNDONE_CREATE, whole=set(), damaged=set())
            if not marks.is_possible(state, write):
                return None
            state = mark_model.after(state, write)
        expected |= state.marked | state.marking
    return expected
