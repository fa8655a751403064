"""The guarantees that a caller of hammer2_xop_collect needs.

The caller collects until it gets ENOENT or a failure. Each property holds after every event of a run that ``assumed``
accepts, so an entry that was skipped too early becomes a violation when the late node delivers it.

Each node feeds its chains in key order, then an *end mark*, which is an entry without a chain, and then *leaves*. The
*voters* are the masters and super-roots. ENOENT is the normal end of a scan, and EINPROGRESS tells the caller to wait.
"""

from collections.abc import Iterable
from itertools import pairwise
from typing import Final, NamedTuple

from hammer2_models.transition_system import replaced
from hammer2_models.upstream.vote.calls import COLLECT, NO_CHAIN, Chain, Collected, Entry, Event, Run
from hammer2_models.upstream.vote.check import same_version
from hammer2_models.upstream.vote.constants import EINPROGRESS, ENOENT, NO_AGREEMENT, OK, TOP, VOTERS, WAITALL

# ---- definitions


class History(NamedTuple):
    """Everything that the nodes have delivered and the caller has seen."""

    types: tuple[int, ...]
    nmasters: int
    feeds: tuple[tuple[Entry, ...], ...]
    done: frozenset[int] = frozenset()
    """The slots whose nodes have left."""
    returned: tuple[Chain, ...] = ()
    ending: int | None = None
    """ENOENT, or the failure that stopped the caller."""
    waiting: bool = False
    """The last event was a vote that returned EINPROGRESS."""

    def after(self, event: Event, answer: Collected | None) -> "History":
        """Add an event, with its answer if it is a collect."""
        types, nmasters, feeds, done, returned, ending, _ = self
        waiting = False
        if event.kind == "feed":
            feeds = replaced(feeds, event.slot, (*feeds[event.slot], event.entry))
        elif event.kind == "done":
            done |= {event.slot}
        elif answer and ending is None:
            if answer.code == EINPROGRESS:
                waiting = not event.mode & WAITALL or len(done) == len(types)
            elif answer.code == OK:
                source = () if answer.focus is None else feeds[answer.focus]
                returned += (next((entry.chain for entry in source if entry.chain.key == answer.key), NO_CHAIN),)
            else:
                ending = answer.code
        return History(types, nmasters, feeds, done, returned, ending, waiting)

    def votes(self) -> list[tuple[Entry, ...]]:
        """List the feeds of the voters."""
        return [feed for kind, feed in zip(self.types, self.feeds, strict=True) if kind in VOTERS]

    def copies(self, key: int | None) -> list[Entry]:
        """List the voters' entries for a key, or their end marks for None."""
        return [entry for feed in self.votes() for entry in feed if entry.chain.key == key]

    def is_quorum(self, votes: Iterable[bool]) -> bool:
        """Test whether the votes in favour are more than half of the configured masters."""
        return sum(votes) > self.nmasters // 2

    def omitted(self) -> set[int]:
        """Find the keys that the scan has passed without returning them."""
        seen = {chain.key for chain in self.returned}
        position = TOP + 1 if self.ending == ENOENT else max((key or 0 for key in seen), default=0)
        keys = {entry.chain.key for feed in self.feeds for entry in feed} - seen
        return {key for key in keys if key is not None and key < position}

    def agreed(self, key: int) -> bool:
        """Test whether a quorum has delivered error-free, equal copies of a key."""
        chains = [entry.chain for entry in self.copies(key) if error_free(entry)]
        return any(self.is_quorum(same_version(candidate, other) for other in chains) for candidate in chains)


def empty_history(run: Run) -> History:
    """Return the history before the first event."""
    return History(run.types, run.nmasters, ((),) * len(run.types))


def error_free(entry: Entry) -> bool:
    """Test whether an entry is a chain without errors, or the mark of a normal end."""
    return entry.error in (OK, ENOENT) and entry.chain.error == 0


def assumed(run: Run) -> bool:
    """Accept a run if each node feeds ascending keys, then ends, then leaves, and imitates none of the vote's codes."""
    reached = [-1] * len(run.types)
    for kind, slot, (chain, error), _ in run.events:
        if kind != "collect":
            # The end mark sorts after every key, and leaving after the end mark.
            if kind == "done":
                position = TOP + 2
            elif chain.key is None:
                position = TOP + 1
            else:
                position = chain.key
            reserved = NO_AGREEMENT if chain.key is None else (*NO_AGREEMENT, ENOENT)
            if position <= reached[slot] or (error or chain.error) in reserved:
                return False
            reached[slot] = position
    return run.nmasters >= max(1, sum(kind in VOTERS for kind in run.types))


# ---- safety


def returned_entries_have_a_quorum(history: History) -> bool:
    """A quorum has delivered each returned entry at its tid, without errors (C04, C34)."""
    return all(
        chain.key is not None
        and history.is_quorum(error_free(entry) and entry.chain.tid == chain.tid for entry in history.copies(chain.key))
        for chain in history.returned
    )


def keys_ascend(history: History) -> bool:
    """Keys are returned in ascending order, once each."""
    return all((earlier.key or 0) < (later.key or 0) for earlier, later in pairwise(history.returned))


# ---- completeness


def no_agreed_entry_is_lost(history: History) -> bool:
    """The scan omits no entry on which a quorum agrees (C04)."""
    return not any(history.agreed(key) for key in history.omitted())


def no_conflict_is_hidden(history: History) -> bool:
    """The scan does not silently omit a key that a quorum holds in different versions (C33)."""
    return all(history.agreed(key) or len(history.copies(key)) <= history.nmasters // 2 for key in history.omitted())


def a_complete_scan_has_a_quorum(history: History) -> bool:
    """ENOENT means that a quorum has reached a normal end (C04)."""
    return history.ending != ENOENT or history.is_quorum(map(error_free, history.copies(None)))


# ---- tolerance, termination and order


def a_minority_cannot_stop_a_scan(history: History) -> bool:
    """The scan neither fails nor waits if a quorum delivers the same complete, error-free feed (C02)."""
    if history.ending in (None, ENOENT) and not history.waiting:
        return True
    complete = [
        feed[:-1] for feed in history.votes() if feed and feed[-1].chain.key is None and all(map(error_free, feed))
    ]
    return not any(history.is_quorum(candidate == other for other in complete) for candidate in complete)


def the_scan_terminates(history: History) -> bool:
    """The caller does not wait after every node has left."""
    return not history.waiting or len(history.done) < len(history.types)


def in_one_batch(run: Run) -> Run:
    """Reorder a run so that the caller starts after the nodes' last event, and collects to the end."""
    arrivals = tuple(event for event in run.events if event.kind != "collect")
    return run._replace(
        events=arrivals + (COLLECT,) * (len({event.entry.chain.key for event in arrivals} - {None}) + 1)
    )


def _visible_result(history: History) -> tuple[list[tuple[int | None, int]], bool]:
    """Return the key and tid of each returned entry, and whether the scan ended normally."""
    return [(chain.key, chain.tid) for chain in history.returned], history.ending == ENOENT


def arrival_order_is_irrelevant(history: History, batch: History) -> bool:
    """A scan returns the same entries, and succeeds or fails alike, if all answers arrive before it starts."""
    if history.ending is None or batch.ending is None:
        return True
    return _visible_result(history) == _visible_result(batch)


PROPERTIES: Final = (
    returned_entries_have_a_quorum,
    keys_ascend,
    no_agreed_entry_is_lost,
    no_conflict_is_hidden,
    a_complete_scan_has_a_quorum,
    a_minority_cannot_stop_a_scan,
    the_scan_terminates,
)
"""The properties of a single run. ``arrival_order_is_irrelevant`` compares two."""
