"""Relating a real run to the proofs. All of this is tested by ``comparison``, and not proved.

The outlines know no marks. So a run with marks is compared with the outline in another situation, ``as_outlined``.
The marks that it leaves are compared with those of ``mark_model``. Nothing here reads a real result.
"""

from hammer2_cluster.original import votes
from hammer2_cluster.original.resolve import resolve
from hammer2_models.votes.situation import Call, End, Member, Node, Result, Situation
from hammer2_models.votes.terms import ALONE, REPLICAS, SEARCHES, SOFT, given_slots, is_asked, tid_of_the_focus
from hammer2_proofs.original.votes import mark_model, outlines
from hammer2_proofs.original.votes.outlines import STEPS, PendingWrite
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import CLUSTER_RDOK, Error, PfsType
from hammer2_spec.vote.configuration import ABSENT, Slot

CREATIONS = (Call.CREATE, Call.ATTACH)
MARKING = (Call.MODIFY, Call.MODSYNC, Call.RESIZE, Call.RENAME, Call.DELETE, *CREATIONS)
"""The calls that mark nodes."""


def as_outlined(s: Situation, marked: set[int]) -> Situation:
    """Return the situation in which the outline does what the operation does with these marks."""
    s = _with_the_marks(s, marked)
    return s._replace(focus=_deciding_focus(s))


def is_decided_by_another(s: Situation, marked: set[int]) -> bool:
    """Return whether the focus of a search abstains, and another member decides in its place."""
    return s.call in SEARCHES and as_outlined(s, marked).focus != _with_the_marks(s, marked).focus


def _with_the_marks(s: Situation, marked: set[int]) -> Situation:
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


def _deciding_focus(s: Situation) -> int | None:
    """searches._deciding_slot and searches._replace_a_focus_without_a_vote."""
    heard = {i for i, node in enumerate(s.nodes) if node.member.held and node.arrives and not node.disconnects}
    errors = {i: s.nodes[i].member.error for i in heard}
    is_silent = any(is_asked(node.member) and not (node.arrives or node.disconnects) for node in s.nodes)
    has_never_had_one = s.focus is None and s.lost_tid is None and not is_silent
    if s.call in (Call.PARENT, Call.PARENT_OF_A_ROOT) and (s.focus in heard or has_never_had_one):
        voters = {i for i in heard if not (s.nodes[i].fails or s.nodes[i].error)}
        soft = {i for i in voters if s.roster.types[i] == PfsType.SOFT_MASTER and not errors[i]}
        return s.focus if s.focus in voters else _next_focus(s, errors, min(soft, default=None))
    if s.call not in SEARCHES or s.focus is None:
        return s.focus
    asked = heard & outlines.usable_members(outlines.given(s), CLUSTER_RDOK)
    failed = {i for i in asked if s.nodes[i].fails and (s.call == Call.LOOKUP or s.nodes[i].other.held)}
    if s.focus not in failed or s.roster.types[s.focus] not in ALONE or not outlines.is_known(outlines.given(s)):
        return s.focus
    focus = _next_focus(s, errors | dict.fromkeys(failed, Error.IO), s.focus)
    return focus if focus is not None and s.roster.types[focus] == s.roster.types[s.focus] else s.focus


def _next_focus(s: Situation, errors: dict[int, int], wanted: int | None) -> int | None:
    """membership.next_focus, among the members that ``errors`` has."""
    slots = tuple(
        Slot(True, s.roster.types[i], node.member.tid, errors[i]) if i in errors else ABSENT
        for i, node in enumerate(s.nodes)
    )
    chosen = resolve(slots, s.roster.nmasters, None, s.flags, REPAIRED).focus
    return votes.followed(slots, s.roster.nmasters, chosen, wanted, REPAIRED)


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
    verdict = resolve(slots, s.roster.nmasters, None, s.flags, REPAIRED)
    focus = votes.followed(slots, s.roster.nmasters, verdict.focus, s.focus, REPAIRED)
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


def with_its_differences(s: Situation, marked: set[int], outlined: Result, disconnected: set[int]) -> Result:
    """Return the result of an outline, with the effects of the repairs across calls. marked: those at the start."""
    if s.call == Call.LOAD and outlined.end == End.SERVED:  # the members that it ignores stay in the cluster
        return outlined._replace(members=_without(given_slots(s), marked | _failed_members(s)))
    if is_decided_by_another(s, marked) and outlined.end == End.SERVED:  # the element cannot follow the old focus
        return outlined._replace(focus=resolve(outlined.members, s.roster.nmasters, None, 0, REPAIRED).focus)
    if s.call not in STEPS:
        return outlined
    if outlined.end == End.SERVED:  # if a super-root has served it, a group may have the write only on late members
        *_, late = _effects(s, marked, disconnected)
        return outlined._replace(members=_without(outlined.members, _lacking(s, outlined.used | late)))
    step = STEPS[s.call](as_outlined(s, marked))
    lacking = _lacking(s, outlined.used)
    if _is_given_up(s, step, disconnected):
        return outlined._replace(is_decided=step.is_in_time)
    if s.call not in CREATIONS:  # those are refused before they mark any node
        slots = (slot._replace(error=Error.INCOMPLETE) if i in lacking else slot for i, slot in enumerate(step.slots))
        step = step._replace(slots=tuple(slots))
    return outlined._replace(is_decided=outlines.stops_waiting(s, step))


def _without(slots: tuple[Slot, ...], absent: set[int]) -> tuple[Slot, ...]:
    return tuple(ABSENT if i in absent else slot for i, slot in enumerate(slots))


def _failed_members(s: Situation) -> set[int]:
    """Return the members of the written or loaded cluster that have an error before the call."""
    if s.call == Call.CREATE:
        return set()
    return {i for i, node in enumerate(s.nodes) if (node.other if s.call == Call.ATTACH else node.member).error}


def _groups(s: Situation) -> list[set[int]]:
    """Return the hard nodes and the soft ones."""
    return [{i for i, role in enumerate(s.roster.types) if role in roles} for roles in (REPLICAS, SOFT)]


def _lacking(s: Situation, used: set[int]) -> set[int]:
    """Return the nodes that lack a write which another node of their group has taken."""
    return {i for nodes in _groups(s) if nodes & used and s.call in MARKING for i in nodes - used}


def _is_given_up(s: Situation, step: PendingWrite, disconnected: set[int]) -> bool:
    """membership._is_given_up. The cluster has an error and no member, or ``settle_write`` takes its soft masters."""
    present = {i for i, slot in enumerate(step.slots) if slot.present}
    if s.error and not present and s.call not in CREATIONS:
        return True
    held = (present | step.late | step.removed) - disconnected
    soft = {i for i in held if s.roster.types[i] == PfsType.SOFT_MASTER}
    return s.call != Call.MODIFY and bool(soft) and soft <= step.removed


def with_other_arguments(s: Situation, marked: set[int]) -> tuple[str, ...]:
    """Return the decisions that the operation may call with other arguments than the outline does.

    marked: the marks in the end. Marks, and members that a write skips for their errors, change its last votes.
    """
    if s.call in STEPS:
        is_as_outlined = not (marked or _failed_members(s) or _is_given_up(s, STEPS[s.call](s), set()))
        return ("to_mark",) if is_as_outlined else ("to_mark", "is_decided", "followed", "write_error")
    return ("sources",) if s.call == Call.LOAD and tid_of_the_focus(s) is None else ()


def modelled_marks(s: Situation, marked: set[int], outlined: Result, disconnected: set[int]) -> set[int] | None:
    """Return the marks that the model leaves after the outline's write, or None if it rules that write out."""
    expected = marked.copy()
    for nodes in _groups(s):
        expected |= disconnected & nodes
        if s.call not in MARKING:
            continue
        whole, damaged, late = (nodes & each for each in _effects(s, marked, disconnected))
        write = mark_model.Write(nodes, expected & nodes, whole, damaged, tuple(sorted(late)))
        if outlined.end != End.SERVED and s.call in CREATIONS:  # a scripted node can always undo it
            expected |= mark_model.marks_after_undoing(write)
        elif mark_model.is_possible(write, is_accepted=outlined.end == End.SERVED and outlined.focus in nodes):
            expected |= mark_model.marks_in_the_end(write)
        else:
            return None
    return expected


def _effects(s: Situation, marked: set[int], disconnected: set[int]) -> tuple[set[int], set[int], set[int]]:
    """Return the nodes that take the whole write, those that it damages, and those that get it late."""
    step = STEPS[s.call](as_outlined(s, marked))
    written = step.writes - marked - disconnected - _failed_members(s)
    late = step.begun.sent & step.late - marked - disconnected
    # A disconnect marks no node outside the groups, so such a focus of modsync still counts as having the edit.
    keeps_its_edit = s.call == Call.MODSYNC and s.focus is not None and s.focus not in set().union(*_groups(s))
    if not (step.used or keeps_its_edit or s.call in CREATIONS):  # the queued steps are withdrawn; a creation is undone
        written, late = written - step.late, set()
    damaged = {i for i in written if s.nodes[i].error}
    return step.used | (written - damaged), damaged, late
