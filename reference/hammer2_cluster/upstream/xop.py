"""hammer2_xop_feed and hammer2_xop_collect: merge the nodes' queues by key, and vote on each key.

Nothing sleeps: queues are unbounded, and collect always has NOWAIT. ``vote`` adds the contracts.
"""

from collections.abc import Sequence
from typing import NamedTuple

from hammer2_cluster.upstream.cluster_check import check
from hammer2_models.transition_system import replaced
from hammer2_models.upstream.vote.calls import NO_CHAIN, Call, Collected, Entry, Event, Run, Slot
from hammer2_models.upstream.vote.constants import (
    EDEADLK,
    EINPROGRESS,
    EIO,
    ENOENT,
    ESRCH,
    LOCKED,
    NULL,
    OK,
    TOP,
    WAITALL,
)
from hammer2_models.upstream.vote.repairs import Repairs


class Xop(NamedTuple):
    """The state of one operation."""

    nmasters: int
    slots: tuple[Slot, ...]
    queues: tuple[tuple[Entry, ...], ...]
    taken: tuple[int, ...]
    """The read index of each queue."""
    running: tuple[bool, ...]
    cursor: int = 0
    """With ``top_key`` it can be TOP + 1, which needs an extra flag in C."""
    answer: Collected = Collected(OK, None, None, (), 0, LOCKED, 0, 0)
    """The result of the latest collect."""


def start(types: Sequence[int], nmasters: int) -> Xop:
    """Start an operation on nodes of these types.

    Args:
        types: the PFS type of each node.
        nmasters: the number of configured masters.
    """
    return Xop(nmasters, tuple(map(Slot, types)), ((),) * len(types), (0,) * len(types), (True,) * len(types))


def feed(xop: Xop, slot: int, entry: Entry) -> Xop:
    """Append a chain or an end mark to a node's queue."""
    return xop._replace(queues=replaced(xop.queues, slot, (*xop.queues[slot], entry)))


def done(xop: Xop, slot: int) -> Xop:
    """Let a node leave the operation.

    Args:
        xop: the operation, which is not changed.
        slot: the node's number.

    Returns:
        The new state.
    """
    return xop._replace(running=replaced(xop.running, slot, False))


def refill(slot: Slot, queue: tuple[Entry, ...], taken: int, cursor: int, gone: bool) -> tuple[Slot, int]:
    """Advance a slot to its first chain at or above the cursor. A node that is gone fails if it runs dry."""
    kind, flags, error, chain = slot
    while chain.key is None or chain.key < cursor:
        if taken == len(queue):
            if gone and not flags & NULL:
                return Slot(kind, flags | NULL, EIO, NO_CHAIN), taken
            return Slot(kind, flags, error, NO_CHAIN), taken
        chain = queue[taken].chain
        error = queue[taken].error or chain.error
        taken += 1
        if chain.key is None:
            flags |= NULL
    return Slot(kind, flags, error, chain), taken


def collect(xop: Xop, mode: int, repairs: Repairs) -> Xop:
    """Vote on ascending keys until one is not skipped. The result is the ``answer`` of the new state."""
    slots, taken, cursor = list(xop.slots), list(xop.taken), xop.cursor
    _, focus_key, focus, _, error, flags, ddflag, _ = xop.answer
    while True:
        for i, running in enumerate(xop.running):
            slots[i], taken[i] = refill(slots[i], xop.queues[i], taken[i], cursor, repairs.done_ends and not running)
        if mode & WAITALL and any(xop.running):
            code, marks = EINPROGRESS, tuple(slot.flags for slot in slots)
            break
        keys = [slot.chain.key for slot in slots if slot.chain.key is not None]
        key = min(keys, default=TOP)
        call = Call(tuple(slots), xop.nmasters, key, not keys, flags, ddflag)
        returned, error, focus, _, marks, flags, ddflag = check(call, repairs)
        assert returned is not None  # noqa: S101 - an operation always has a PFS
        code = returned
        slots = [Slot(slot.type, marks[i], slot.error, slot.chain) for i, slot in enumerate(slots)]
        focus_key = None if focus is None else slots[focus].chain.key
        if code == EINPROGRESS:
            break
        cursor = key + 1 if repairs.top_key else min(key + 1, TOP)
        if code != ESRCH and (code != EDEADLK or repairs.report_conflict):
            break
        if not keys or cursor == key:
            code = ENOENT
            break
    answer = Collected(code, focus_key, focus, marks, error, flags, ddflag, min(cursor, TOP))
    return Xop(xop.nmasters, tuple(slots), xop.queues, tuple(taken), xop.running, cursor, answer)


def step(xop: Xop, event: Event, repairs: Repairs) -> Xop:
    """Apply one event."""
    if event.kind == "feed":
        return feed(xop, event.slot, event.entry)
    return done(xop, event.slot) if event.kind == "done" else collect(xop, event.mode, repairs)


def play(run: Run, repairs: Repairs) -> tuple[Collected, ...]:
    """Return the answer to each collect of a run."""
    xop = start(run.types, run.nmasters)
    answers = []
    for event in run.events:
        xop = step(xop, event, repairs)
        if event.kind == "collect":
            answers.append(xop.answer)
    return tuple(answers)
