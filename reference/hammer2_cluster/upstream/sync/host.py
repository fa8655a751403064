"""The surroundings of the thread: the other nodes' answers, the own node's refusals, the events and the log."""

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from hammer2_cluster.upstream import xop
from hammer2_cluster.upstream.sync import chains
from hammer2_cluster.upstream.sync.chains import Chain
from hammer2_cluster.upstream.sync.front_end import FrontEnd
from hammer2_models.upstream.sync.repairs import Repairs
from hammer2_models.upstream.sync.runs import ENOSPC, QUEUE, Case, End, Event, LogEntry
from hammer2_models.upstream.vote import calls
from hammer2_models.upstream.vote import repairs as of_vote
from hammer2_models.upstream.vote.calls import Entry
from hammer2_models.upstream.vote.constants import EINPROGRESS, INODE, NOWAIT, OK, PFSBOUNDARY

Feeds = tuple[tuple[Entry, ...], ...]
"""For each slot, all that it will feed in one request."""


class Halt(Exception):
    """The run ends on the spot."""

    def __init__(self, end: End) -> None:
        self.end: Final = end


class Operation(NamedTuple):
    """A request in progress."""

    state: xop.Xop
    fed: tuple[int, ...]

    def after_turn(self, feeds: Feeds, turn: Sequence[int]) -> "Operation":
        """Let each slot feed up to some entries. A slot leaves when it has no more."""
        state = self.state
        queues, fed, running = [], [], []
        for i, entries in enumerate(feeds):
            waiting = state.queues[i][state.taken[i] :]
            new = entries[self.fed[i] : self.fed[i] + min(turn[i], QUEUE - len(waiting))]
            queues.append(waiting + new)
            fed.append(self.fed[i] + len(new))
            running.append(fed[i] < len(entries))
        taken = (0,) * len(feeds)
        state = xop.Xop(state.nmasters, state.slots, tuple(queues), taken, tuple(running), state.cursor, state.answer)
        return Operation(state, tuple(fed))

    def after_collect(self, repairs: of_vote.Repairs) -> "Operation":
        """Collect without waiting."""
        return Operation(xop.collect(self.state, NOWAIT, repairs), self.fed)

    def in_hand(self, slot: int) -> int | None:
        """Return the position, in a slot's feed, of the chain that it has in hand."""
        if self.state.slots[slot].chain.key is None:
            return None
        return self.fed[slot] - len(self.state.queues[slot]) + self.state.taken[slot] - 1


def begin(types: Sequence[int], nmasters: int) -> Operation:
    """Start an operation."""
    return Operation(xop.start(types, nmasters), (0,) * len(types))


class Host:
    """One run of a case."""

    def __init__(self, case: Case, repairs: Repairs) -> None:
        self.case, self.repairs = case, repairs
        self.roots = [None if tree is None else chains.load(tree) for tree in case.nodes]
        self.front_end = FrontEnd(case, repairs, self.roots)
        self.stranded = False
        """Whether another node's worker has gone to sleep for ever. Here it misses only that one request."""
        self.log: list[LogEntry] = []
        self.signals: set[str] = set()
        self.requests = self.changes = self.turns = 0
        self.refused = frozenset(case.refuse)
        self.events: dict[int, list[Event]] = {}
        for event in case.events:
            self.events.setdefault(event.request, []).append(event)
        self.sources: list[list[Chain]] = []
        """The chains behind ``feeds``."""
        self.feeds: Feeds = ()
        self.operation = self.new_operation = begin(case.types, case.nmasters)

    def observe(self, cause: Literal["change", "event", "pass"]) -> None:
        """Mark a moment at which the thread holds no lock. Checkers override this."""

    def end_pass(self) -> None:
        """Forget the signals, and let the writes in that were held off."""
        self.signals.clear()
        self.observe("pass")
        while self.front_end.held:
            self.front_end.release_one()
            self.observe("event")

    def change(self, *entry: *LogEntry) -> int:
        """Number and log a change of the own node. Return ENOSPC if the node refuses it."""
        code = ENOSPC if self.changes in self.refused else OK
        self.changes += 1
        self.log.append((*entry, code))
        return code

    def request(self, kind: Literal["ask", "scan"], number: int, inodes: Sequence[Chain | None]) -> None:
        """Start to ask the other nodes for an inode, or for its children."""
        if self.requests == self.case.limit:
            raise Halt("limit")
        failures = {}
        for event in self.events.get(self.requests, ()):
            if event.kind == "fail":
                failures[event.slots[0]] = event
            else:
                self._happen(event)
        self.requests += 1
        self.log.append((kind, number))
        self.sources, feeds = [], []
        for slot, inode in enumerate(inodes):
            source: list[Chain] = []
            marks: tuple[Entry, ...] = ()
            if inode is not None and slot != self.case.own:
                if kind == "ask":
                    source = [inode]
                else:
                    source, marks = _listing(inode, failures.get(slot))
                    self.stranded |= not marks and not self.repairs.scan_inodes_only
            flags = PFSBOUNDARY if kind == "ask" and inode is self.roots[slot] else 0
            fed = [
                Entry(calls.Chain(chain.key, chain.keybits, chain.type, chain.bytes, chain.tid, chain.error, flags))
                for chain in source
            ]
            self.sources.append(source)
            feeds.append((*fed, *marks))
        self.feeds, self.operation = tuple(feeds), self.new_operation

    def collect(self) -> tuple[int, Chain | None]:
        """Wait for the next result of the request. Return its code, and the focus if that is 0."""
        self._take_turn()
        while True:
            self.operation = self.operation.after_collect(self.repairs.vote)
            code, _, slot, *_ = self.operation.state.answer
            if code != EINPROGRESS:
                return self.deliver(code, slot)
            # A collect after a turn that fed nothing would only repeat its answer.
            if not any(self._take_turn() for _ in self.case.turns):
                raise Halt("hang")

    def deliver(self, code: int, slot: int | None) -> tuple[int, Chain | None]:
        """Log the result of a collect, and return it with the focus."""
        if code != OK or slot is None or (focus := self.in_hand(slot)) is None:
            self.log.append(("got", code))
            return code, None
        self.log.append(("got", OK, focus.key, slot))
        return OK, focus

    def in_hand(self, slot: int) -> Chain | None:
        """Return the chain that a slot has in hand after the latest collect."""
        position = self.operation.in_hand(slot)
        return None if position is None else self.sources[slot][position]

    def hands(self) -> list[Chain | None]:
        """Return the chains that all slots have in hand."""
        return [self.in_hand(slot) for slot in range(len(self.roots))]

    def _take_turn(self) -> bool:
        before, turns = self.operation.fed, self.case.turns
        self.operation = self.operation.after_turn(self.feeds, turns[self.turns % len(turns)])
        self.turns += 1
        return self.operation.fed != before

    def _happen(self, event: Event) -> None:
        if event.kind == "flush":
            self.front_end.flush(event)
        elif event.is_write:
            self.front_end.write(event)
        else:
            self.signals.add(event.kind)
            return
        self.observe("event")


def _listing(inode: Chain, failure: Event | None) -> tuple[list[Chain], tuple[Entry, ...]]:
    """Return the chains that a node feeds in a scan, and its end mark if it sends one."""
    children = list(inode.children) if inode.can_have_children else []
    if failure and len(children) >= failure.after:
        return children[: failure.after], (Entry(error=failure.code),)
    if inode.error == 0 and inode.type != INODE:
        return [], ()
    return children, (Entry(error=inode.error),)
