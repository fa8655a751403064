"""The properties of the marks, across any number of calls. The docstring of each is its statement.

A property relates the state before an event, the event, and the state after it. The nodes are the masters and slaves of
a PFS, or else its soft members. A set holds slot numbers.

A node takes its steps in order. So an event also says what the late nodes will do, and a state has the content that
each node will hold once it has caught up. Any number of writes may therefore be outstanding.
"""

from collections.abc import Callable
from enum import IntEnum
from typing import Final, NamedTuple


class State(NamedTuple):
    """The nodes in the memory of one client."""

    nodes: set[int]
    marked: set[int]
    marking: set[int]
    """The late nodes with a queued step that will mark them. They answer no later call before that."""
    contents: tuple[int, ...]
    """A name for the content of each node."""
    current: set[int]
    """The nodes whose content includes every accepted write."""


class Kind(IntEnum):
    """An event that changes contents or marks."""

    MOUNT = 0
    ACCEPTED_WRITE = 1
    REFUSED_WRITE = 2
    UNDONE_CREATE = 3
    LATE_REPLY = 4
    DISCONNECT_OR_FAILED_FLUSH = 5
    RESYNC = 6


class Event(NamedTuple):
    """An event, and the behaviour of all nodes in it."""

    kind: int
    nodes: set[int]
    """The nodes that are mounted, are sent the write, reply, fail, or are resynchronized."""
    whole: set[int]
    """Those that take the whole write, sooner or later. For an undone create, those that keep it."""
    damaged: set[int]
    """Those on which the write or its undoing fails after a change. The rest are unchanged."""
    late: set[int]
    """Those whose reply comes after the call has returned."""
    turns: tuple[int, ...]
    """The order of the late replies. Nodes with the same number reply at the same time."""
    contents: tuple[int, ...]
    """The new content of each node that is written, is damaged or fails."""
    source: int
    """The node that a resync copies."""


def unmarked(state: State) -> set[int]:
    """Return the nodes that have no mark, and will have none when they have caught up."""
    return state.nodes - state.marked - state.marking


def _are_alike(nodes: set[int], contents: tuple[int, ...]) -> bool:
    return all(contents[i] == contents[j] for i in nodes for j in nodes)


# ---- the hypotheses


def is_possible(before: State, event: Event) -> bool:
    """Return whether an event can happen. A mount starts the induction, so it alone does not assume the invariant."""
    if event.kind == Kind.MOUNT:
        return True
    is_invariant = _are_alike(unmarked(before), before.contents) and unmarked(before) <= before.current
    return is_invariant and _is_well_formed(before, event) and _suits_its_kind(before, event)


def _is_well_formed(before: State, event: Event) -> bool:
    takes_part = event.whole | event.damaged | event.late <= event.nodes
    return takes_part and event.nodes <= before.nodes and not event.whole & event.damaged


def _suits_its_kind(before: State, event: Event) -> bool:
    match event.kind:
        case Kind.ACCEPTED_WRITE:  # its focus is such a node, by an_accepted_write_is_on_a_majority
            return _is_deterministic(before, event) and bool((event.whole - event.late) & unmarked(before))
        case Kind.REFUSED_WRITE:
            return _is_deterministic(before, event)
        case Kind.RESYNC:
            return event.source in unmarked(before)
    return True


def _is_deterministic(before: State, event: Event) -> bool:
    """A whole write turns equal contents into equal contents."""
    old, new = before.contents, event.contents
    return all(old[i] != old[j] or new[i] == new[j] for i in event.whole for j in event.whole)


# ---- the invariant


def all_unmarked_nodes_hold_the_same_content(_before: State, _event: Event, after: State) -> bool:
    """All unmarked masters and slaves hold the same content."""
    return _are_alike(unmarked(after), after.contents)


def every_unmarked_node_has_every_accepted_write(_before: State, _event: Event, after: State) -> bool:
    """The content of each unmarked master or slave includes every accepted write."""
    return unmarked(after) <= after.current


# ---- no needless marks


def a_write_marks_no_master_that_took_it(before: State, event: Event, after: State) -> bool:
    """An unmarked master that takes the whole write stays unmarked, even if it is late or the write is refused."""
    return unmarked(before) & event.whole <= unmarked(after)


def a_write_that_nobody_took_marks_only_damaged_nodes(before: State, event: Event, after: State) -> bool:
    """If no unmarked master takes a write, and none is late, only the nodes that it has damaged get a mark."""
    may_stand = (event.whole & unmarked(before)) | (event.late - before.marked)
    return bool(may_stand) or unmarked(before) - event.damaged <= unmarked(after)


def an_undone_create_marks_no_restored_node(before: State, event: Event, after: State) -> bool:
    """A create that is taken back marks only the nodes that keep a part of it."""
    return unmarked(before) - event.whole - event.damaged <= unmarked(after)


# ---- the table


class Property(NamedTuple):
    """A property, and the events that have it."""

    holds: Callable[[State, Event, State], bool]
    kinds: tuple[Kind, ...]


def name_of(kind: int) -> str:
    """Return a kind of event in words."""
    return Kind(kind).name.lower().replace("_", " ")


PROPERTIES: Final = (
    Property(all_unmarked_nodes_hold_the_same_content, tuple(Kind)),
    Property(every_unmarked_node_has_every_accepted_write, tuple(Kind)),
    Property(a_write_marks_no_master_that_took_it, (Kind.ACCEPTED_WRITE, Kind.REFUSED_WRITE)),
    Property(a_write_that_nobody_took_marks_only_damaged_nodes, (Kind.REFUSED_WRITE,)),
    Property(an_undone_create_marks_no_restored_node, (Kind.UNDONE_CREATE,)),
)
