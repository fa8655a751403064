"""Participation: which nodes a write may go on without.

The protocol is safe whichever nodes take part, but it makes progress only with a majority. A client sometimes chooses
to leave out a node that has not failed: one that is slow, or is to be repaired or replaced. It then asks
``may_go_on_without``. `hammer2-cluster verify survival` proves the theorem at the end for every state of up to eight
nodes, and therefore for any sequence of such choices.

``node`` is the index of the node to leave out, and ``n`` that of any member.
"""

from typing import NamedTuple

from hammer2_models.transition_system import replaced


class Member(NamedTuple):
    """A node, as one client sees it."""

    takes_writes: bool  # it is connected and filled, and is not being copied to
    tid: int = 0  # its version; a client that has not mounted the nodes takes them to be equal
    keeps_up: bool = True  # its queue is short


def _can_carry(member: Member, tid: int) -> bool:
    """Return whether a member can take the next write on top of this version without delay."""
    return member.takes_writes and member.keeps_up and member.tid == tid


def may_go_on_without(members: tuple[Member, ...], masters: int, node: int) -> bool:
    """Return whether the other masters include a majority that keeps up at one version. The masters come first.

    A majority that is behind the node does not count: it may include an image that was restored from a backup.
    """
    return any(
        leader.tid >= members[node].tid
        and 2
        * sum(1 for n, member in enumerate(members) if n < masters and n != node and _can_carry(member, leader.tid))
        > masters
        for leader in members
    )


def _can_commit(members: tuple[Member, ...], masters: int, tid: int) -> bool:
    """Return whether the masters that would take a write on top of a version outnumber the other masters."""
    voters = sum(1 for n, member in enumerate(members) if n < masters and member.takes_writes and member.tid == tid)
    return voters > masters - voters


def _without(members: tuple[Member, ...], node: int) -> tuple[Member, ...]:
    return replaced(members, node, members[node]._replace(takes_writes=False))


def a_majority_remains(members: tuple[Member, ...], masters: int, node: int) -> bool:
    """After the rule has left out a node, a write can still be committed."""
    rest = _without(members, node)
    return not may_go_on_without(members, masters, node) or any(_can_commit(rest, masters, other.tid) for other in rest)


def no_newer_version_is_left_out(members: tuple[Member, ...], masters: int, node: int) -> bool:
    """No such write builds on a version that is older than the node's."""
    rest = _without(members, node)
    goes_back = any(other.tid < members[node].tid and _can_commit(rest, masters, other.tid) for other in rest)
    return not (may_go_on_without(members, masters, node) and goes_back)


def one_slow_node_holds_up_no_write(members: tuple[Member, ...], masters: int, node: int) -> bool:
    """If all others are in sync, the rule leaves out any slave, and any one of three or more masters."""
    are_in_sync = all(n == node or member == Member(True, members[node].tid, True) for n, member in enumerate(members))
    is_needed = node < masters and 2 * (masters - 1) <= masters
    return not are_in_sync or is_needed or may_go_on_without(members, masters, node)


THEOREM = (a_majority_remains, no_newer_version_is_left_out, one_slow_node_holds_up_no_write)
