"""Snapshots: when a node may do without its copy of one.

The live tree lists the snapshots, so the list survives like any write. Their contents lie beside it, and a full node
may do without them (L1436-1438). The store calls the two rules below. The actions follow one snapshot, and
`hammer2-cluster verify survival` proves the theorem at the end for up to eight nodes. A copy that decays after it was
written is outside the model.

``s`` is the state, and ``n`` the index of a node. An action returns the next state, or None if it is not enabled.
"""

from typing import NamedTuple

from hammer2_models.transition_system import replaced


def counts_as_holder(n: int, full_node: int, masters: int) -> bool:
    """Return whether a full node may rely on the durable copy of node ``n``. A slave is in no majority."""
    return n < masters and n != full_node


def may_do_without(holders: int, masters: int) -> bool:
    """Return whether a node may drop its copy, or be filled without one, after counting so many holders."""
    return 2 * holders > masters


class Node(NamedTuple):
    """A master or a slave."""

    has_copy: bool = False  # durably, and it can read every block
    blank: bool = False  # its disk is new, and not yet filled
    counted: bool = False  # the node whose turn it is has seen a copy here
    had_copy: bool = False  # ghost: one of its disks has held a copy
    has_part: bool = False  # it was given the snapshot with some blocks missing


class State(NamedTuple):
    """The cluster."""

    masters: int
    nodes: tuple[Node, ...]  # the masters come first
    turn: int = 0  # the one node that may do without the snapshot; two could rely on each other
    deleting: bool = False  # a write that removes the snapshot from the list has begun
    deleted: bool = False  # that write is committed


def _node(s: State, n: int, node: Node) -> State:
    return s._replace(nodes=replaced(s.nodes, n, node))


def store(s: State, n: int) -> State | None:
    """A node flushes a copy: in the write that creates the snapshot, or in a resync, which also fills a blank disk."""
    return _node(s, n, s.nodes[n]._replace(has_copy=True, had_copy=True, blank=False))


def store_part(s: State, n: int) -> State | None:
    """A resync brings a node the snapshot, but no source can read some block. That does not make it a holder."""
    return _node(s, n, s.nodes[n]._replace(has_part=True))


def take_turn(s: State, n: int) -> State | None:
    """A full node begins to count the holders."""
    return s._replace(turn=n, nodes=tuple(node._replace(counted=False) for node in s.nodes))


def count(s: State, n: int) -> State | None:
    """The full node reads a whole copy on another node. That disk may be lost before the count ends."""
    if not s.nodes[n].has_copy or not counts_as_holder(n, s.turn, s.masters):
        return None
    return _node(s, n, s.nodes[n]._replace(counted=True))


def do_without(s: State, n: int) -> State | None:
    """A full node drops its copy, or its blank disk is filled without one."""
    if n != s.turn or not may_do_without(sum(1 for node in s.nodes if node.counted), s.masters):
        return None
    return _node(s, n, s.nodes[n]._replace(has_copy=False, blank=False))


def lose_disk(s: State, n: int) -> State | None:
    """A node gets a blank disk."""
    return _node(s, n, s.nodes[n]._replace(has_copy=False, blank=True))


def refill_earlier(s: State, n: int) -> State | None:
    """A blank disk is filled with a version from before the snapshot. A refill is newer than the lost disk was."""
    if s.nodes[n].had_copy:
        return None
    return _node(s, n, s.nodes[n]._replace(blank=False))


def begin_deletion(s: State) -> State | None:
    """A write removes the snapshot from the list. It may never be committed."""
    return s._replace(deleting=True)


def commit_deletion(s: State) -> State | None:
    """A majority of the masters has flushed that write."""
    if not s.deleting:
        return None
    return s._replace(deleted=True)


def drop_deleted(s: State, n: int) -> State | None:
    """A later write or a resync frees the space of a deleted snapshot."""
    if not s.deleted:
        return None
    return _node(s, n, s.nodes[n]._replace(has_copy=False, has_part=False, blank=False))


ACTIONS = (
    store,
    store_part,
    take_turn,
    count,
    do_without,
    lose_disk,
    refill_earlier,
    begin_deletion,
    commit_deletion,
    drop_deleted,
)


def acknowledged_snapshots_survive(s: State) -> bool:
    """Once a majority of the masters has flushed a snapshot, every majority of filled masters has a copy (C94).

    That holds until a deletion of the snapshot is committed.
    """
    flushed = sum(1 for n, node in enumerate(s.nodes) if n < s.masters and node.had_copy)
    lacking = sum(1 for n, node in enumerate(s.nodes) if n < s.masters and not node.blank and not node.has_copy)
    return s.deleted or 2 * flushed <= s.masters or 2 * lacking <= s.masters


THEOREM = (acknowledged_snapshots_survive,)
