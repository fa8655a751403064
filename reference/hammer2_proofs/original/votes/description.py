"""Describing a run in a situation."""

from collections.abc import Callable, Collection
from functools import partial
from textwrap import indent

from hammer2_models.votes.situation import Call, End, Member, Node, Result, Situation
from hammer2_models.votes.terms import ACCESS, REPLICAS, SEARCHES, SOFT, WITH_TWO_CLUSTERS, access_through
from hammer2_proofs.original.votes.replay import replay
from hammer2_proofs.support.broken_rule import first_frames
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, PfsType
from hammer2_spec.vote.notation import format_flags, format_focus, format_nmasters, format_slot, type_name

_READS = (Call.LOCK, Call.NARROW, *SEARCHES, Call.PARENT, Call.PARENT_OF_A_ROOT, Call.CACHE)
_LOCKS = (Call.LOCK, Call.NARROW)


def is_usual(s: Situation) -> bool:
    """Return whether a situation makes a plain counterexample: an ordinary PFS, with the flags that its focus gives."""
    masters = {i for i, pfs_type in enumerate(s.roster.types) if pfs_type == PfsType.MASTER}
    is_ordinary = s.roster.nmasters == len(masters) and all(each in (*REPLICAS, *SOFT) for each in s.roster.types)
    if not is_ordinary or s.error != 0 or (s.flags | s.other_flags | s.granted) & ~CLUSTER_ZFLAGS:
        return False
    return s.focus is not None and s.flags & ACCESS == access_through(s.roster.types[s.focus])


def described(situation: Situation, marked: Collection[int] = ()) -> str:
    """Describe a situation and, at the end, the result of the real operation."""
    call = Call(situation.call)
    focus = format_focus(situation.focus) if situation.lost_tid is None else f"lost at tid {situation.lost_tid}"
    head = f"{call.name.lower()} with {format_nmasters(situation.roster.nmasters)}, focus {focus}"
    head += f", flags {format_flags(situation.flags)}"
    if situation.error:
        head += f", error {situation.error}"
    if call in WITH_TWO_CLUSTERS:
        head += f"; the second cluster has {format_flags(situation.other_flags)}"
    if call == Call.SNAPSHOT:
        head += f"; the flags were {format_flags(situation.granted)} at its start"
    if marked:
        head += f"; with the marked nodes {sorted(marked)}"
    nodes = [
        f"  node {i}, {type_name(pfs_type)}: {_node(call, node)}"
        for i, (pfs_type, node) in enumerate(zip(situation.roster.types, situation.nodes, strict=True))
    ]
    real = described_result("the real operation", situation, partial(replay, marked=marked))
    return "\n".join([head, *nodes, real])


def described_result(subject: str, situation: Situation, run: Callable[[Situation], Result]) -> str:
    """Describe the result or the exception of the real operation, or of an outline."""
    try:
        end = _result(Call(situation.call), run(situation))
    except Exception as error:  # noqa: BLE001 - a wrong operation can raise anything
        end = f"raises {error!r}\n{indent(first_frames(error), '  ')}"
    return f"  {subject} {end}"


def _member(member: Member) -> str:
    if not member.held:
        return "late without a chain" if member.late else "no member"
    return f"{'late at ' * member.late}tid {member.tid}" + (f", error {member.error}" if member.error else "")


def _node(call: Call, node: Node) -> str:
    member = node.member._replace(tid=node.tid, error=0) if call in _LOCKS else node.member  # a lock reads it anew
    parts = [f"before the call {_member(member)}"]
    if call in WITH_TWO_CLUSTERS:
        parts.append(f"in the second cluster {_member(node.other)}")
    if call == Call.COMPARE:
        parts.append(f"element {node.element}")
    if call in (Call.LOAD, Call.COMPARE, Call.CACHE) and node.modified:
        parts.append("modified")
    if call == Call.NARROW and node.fails:
        parts.append("not intact")
    is_asked = call != Call.LOAD and (call != Call.COMPARE or node.member.late)
    return "; ".join([*parts, f"then it {_behaviour(call, node)}"] if is_asked else parts)


def _behaviour(call: Call, node: Node) -> str:
    if node.disconnects:
        return "disconnects"
    if not node.arrives:
        return "does not reply"
    if node.fails and call not in (Call.COMPARE, Call.NARROW):
        return "fails"
    if node.element is None:
        return "finds nothing"
    text = f"finds element {node.element}" if call in _READS and call not in _LOCKS else "replies"
    text += f" at tid {node.tid}" if call in (*_READS, Call.CREATE) else ""
    return text + (f" with error {node.error}" if node.error else "")


def _result(call: Call, result: Result) -> str:
    numbers = ", ".join(map(str, sorted(result.used)))
    nodes = f"node{'s' * (len(result.used) > 1)} {numbers}" if result.used else "no node"
    if call == Call.COMPARE and result.end == End.SERVED:
        return f"focuses {format_focus(result.focus)}, and of the late members that reply it keeps {nodes}"
    used = f"uses {nodes}"
    course = used + ("" if result.is_decided else ", waits until its deadline")
    if result.end != End.SERVED:
        return f"{course}, and {'refuses' if result.end == End.REFUSED else 'finds nothing'}"
    members = " ".join(map(format_slot, result.members))
    return f"{course}, and gives {members}, focus {format_focus(result.focus)}, flags {format_flags(result.flags)}"
