"""The marks that one write should leave in the hard nodes, or in the soft ones. A set holds slot numbers.

This follows ``hammer2_cluster.original.marks``, and tests how that calls ``to_mark``. The rule itself is the running
source here too. The proof of the plain port checks it.
"""

from typing import NamedTuple

from hammer2_cluster.original.votes import to_mark


class Write(NamedTuple):
    """The effects of a write on one group of nodes."""

    nodes: set[int]
    marked: set[int]
    """Those that had a mark before."""
    whole: set[int]
    """Those that take the whole write, sooner or later."""
    damaged: set[int]
    """Those on which it fails after a change. The rest are unchanged."""
    late: tuple[int, ...]
    """Those that reply after the call has returned, in that order."""


def is_possible(write: Write, *, is_accepted: bool) -> bool:
    """A write is accepted only if an unmarked node has replied that it took it, and no node has two effects."""
    confirmed = write.whole.difference(write.late, write.marked)
    return not write.whole & write.damaged and (bool(confirmed) or not is_accepted)


def marks_at_the_return(write: Write) -> set[int]:
    """Progress.mark. A step that it withdraws, or that has already failed, does not count as late."""
    return write.marked | _marks_while_awaiting(write, write.late)


def marks_in_the_end(write: Write) -> set[int]:
    """Each late member that lacks the write applies the rule to the replies so far, and may mark itself."""
    marks = marks_at_the_return(write)
    for turn, slot in enumerate(write.late):
        if slot not in write.whole:
            marks |= _marks_while_awaiting(write, write.late[turn + 1 :]) & {slot}
    return marks


def _marks_while_awaiting(write: Write, awaited: tuple[int, ...]) -> set[int]:
    """A member that has not replied counts as having the write."""
    return to_mark(write.nodes, write.whole.union(awaited) - write.marked, write.damaged.difference(awaited))


def marks_after_undoing(write: Write) -> set[int]:
    """Progress.mark_after_undoing, if each node can undo a whole write. Each applies the rule to itself."""
    return write.marked.union(*(to_mark(write.nodes, set(), {slot}) for slot in write.damaged))
