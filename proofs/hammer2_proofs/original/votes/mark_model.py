"""A model of the events that change contents or marks. Only ``to_mark`` in it is the running source.

The writes follow ``hammer2_cluster.original.marks``. The other events belong to the code around the operations.
"""

from hammer2_cluster.original.votes import to_mark
from hammer2_spec.original.votes.marks import Event, Kind, State


def after(state: State, event: Event) -> State:
    """Return the state after an event."""
    match event.kind:
        case Kind.MOUNT:
            return State(event.nodes, set(), set(), tuple(0 for _ in state.contents), event.nodes)
        case Kind.ACCEPTED_WRITE | Kind.REFUSED_WRITE:
            return _marked(_written(state, event), event)
        case Kind.UNDONE_CREATE:
            return _marked_after_undoing(_written(state, event), event)
        case Kind.LATE_REPLY:
            return _caught_up(state, event.nodes)
        case Kind.DISCONNECT_OR_FAILED_FLUSH:
            return _failed(state, event)
    return _resynchronized(state, event)


def _caught_up(state: State, nodes: set[int]) -> State:
    return state._replace(marked=state.marked | (state.marking & nodes), marking=state.marking - nodes)


def _changed(state: State, event: Event, nodes: set[int]) -> tuple[int, ...]:
    return tuple(event.contents[i] if i in nodes else content for i, content in enumerate(state.contents))


def _written(state: State, event: Event) -> State:
    """The nodes' steps. A node that replies in time has first taken all its earlier ones."""
    current = state.current & event.whole if event.kind == Kind.ACCEPTED_WRITE else state.current - event.damaged
    contents = _changed(state, event, event.whole | event.damaged)
    return _caught_up(state, event.nodes - event.late)._replace(contents=contents, current=current)


def _marked(state: State, event: Event) -> State:
    """Progress.mark. A step that it withdraws, or that has already failed, does not count as late."""
    took = (event.whole | event.late) - state.marked
    at_once = to_mark(state.nodes, took, event.damaged - event.late)
    later = {i for i in event.late - event.whole if _marks_itself(state, event, took, i)}
    return state._replace(marked=state.marked | at_once, marking=state.marking | later)


def _marks_itself(state: State, event: Event, took: set[int], slot: int) -> bool:
    """A late member lacks the write, and applies the rule to the replies so far."""
    replied = {i for i in event.nodes if i not in event.late or event.turns[i] <= event.turns[slot]}
    return slot in to_mark(state.nodes, took - (replied - event.whole), event.damaged & replied)


def _marked_after_undoing(state: State, event: Event) -> State:
    """Progress.mark_after_undoing, in which each node applies the rule to itself."""
    touched = event.whole | event.damaged
    marks = tuple(to_mark(state.nodes, set(), touched & {i}) for i, _ in enumerate(state.contents))
    at_once = {j for i in event.nodes - event.late for j in marks[i]}
    later = {j for i in event.late for j in marks[i]}
    return state._replace(marked=state.marked | at_once, marking=state.marking | later)


def _failed(state: State, event: Event) -> State:
    """The nodes may lose anything, and are marked."""
    contents = _changed(state, event, event.nodes)
    return state._replace(marked=state.marked | event.nodes, contents=contents, current=state.current - event.nodes)


def _resynchronized(state: State, event: Event) -> State:
    """The caller lets the source and the nodes catch up, copies the source to them, and removes their marks."""
    copy = state.contents[event.source]
    contents = tuple(copy if i in event.nodes else content for i, content in enumerate(state.contents))
    current = state.current | event.nodes if event.source in state.current else state.current - event.nodes
    return State(state.nodes, state.marked - event.nodes, state.marking - event.nodes, contents, current)
