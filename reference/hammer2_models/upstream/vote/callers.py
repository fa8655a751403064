"""The callers of collect in DragonFly BSD f875a8eec7: what their backends feed, and what a wrong answer does to them.

The callers reach check only through collect, and never test the access flags. The model assumes ordinary keys and tids,
that equal tids imply equal layout, and that the cluster was mounted (``mounted_count``).

A *backend* is the part of an operation that runs on one node. It feeds its results, and then *leaves*. An *end mark* is
an entry without a chain.
"""

from enum import Enum
from typing import Final, NamedTuple

from hammer2_models.upstream.vote import collect
from hammer2_models.upstream.vote.calls import Chain, Entry
from hammer2_models.upstream.vote.constants import ECHECK, EIO, ENOENT


class Effect(Enum):
    """A wrong result that a user sees, the most severe first."""

    FALSE_SUCCESS = "is reported as successful without a quorum"
    LOST = "misses an entry that a quorum holds"
    CONFLICT = "misses an entry on whose version the masters disagree"
    FALSE_END = "reports that nothing more is there, without a quorum"
    HANG = "waits forever"
    FAILURE = "fails although a quorum is error-free"


class Backend(NamedTuple):
    """The entries that a node feeds before it leaves, and whether that takes a fault."""

    entries: tuple[Entry, ...]
    faulty: bool = False


NEVER_STARTED: Final = Backend(())
"""The inode has no chain on this node, or the node is the sync thread's own. Both are normal."""

KEY: Final = 1
_CURRENT: Final = Entry(Chain(KEY, tid=2))
_WRONG: Final = (Entry(Chain(KEY, tid=1)), Entry(Chain(KEY, tid=2, error=ECHECK)))
_END: Final = Entry(error=ENOENT)
_FAILED: Final = Entry(error=EIO)

BACKENDS: Final = {
    # Chains, then an end mark.
    "scan": (
        Backend((_CURRENT, _END)),
        *(
            Backend(entries, True)
            for entries in ((_END,), (_FAILED,), (_CURRENT, _FAILED), *((copy, _END) for copy in _WRONG))
        ),
        NEVER_STARTED,
    ),
    # One chain and no end mark, or only an end mark. Reads and creates answer in the same way.
    "lookup": (Backend((_CURRENT,)), *(Backend((entry,), True) for entry in (_END, _FAILED, *_WRONG)), NEVER_STARTED),
    # The end mark carries the result, and the caller takes ENOENT as success.
    "write": (Backend((Entry(),)), Backend((_FAILED,), True), NEVER_STARTED),
}


def has_returned(caller: str, history: collect.History) -> bool:
    """Test whether the caller has stopped collecting. Only a scan continues after an entry."""
    return history.ending is not None or (caller != "scan" and bool(history.returned))


def effect(caller: str, history: collect.History) -> Effect | None:
    """Return the wrong result, if any, of a finished operation, which every node has left."""
    if not has_returned(caller, history):
        return Effect.HANG
    if not collect.no_agreed_entry_is_lost(history):
        return Effect.LOST
    if not collect.no_conflict_is_hidden(history):
        return Effect.CONFLICT
    if not collect.a_complete_scan_has_a_quorum(history):
        return Effect.FALSE_SUCCESS if caller == "write" else Effect.FALSE_END
    failed_lookup = caller == "lookup" and not history.returned and history.agreed(KEY)
    return Effect.FAILURE if failed_lookup or not collect.a_minority_cannot_stop_a_scan(history) else None


def mounted_count(stored: int, visible: int) -> int:
    """Return pfs_nmasters after a mount, which raises it to the number of visible masters and never writes it back."""
    return max(stored, visible)
