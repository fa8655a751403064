"""Run a case in every order in which the nodes' answers can arrive.

The thread cannot influence the answers to a request once it has started. So the interleavings of each distinct request
are explored once, with the real collect, and reduced to their *traces*: the results that the thread can see. A run then
branches only where traces differ in something that the thread looks at.
"""

from collections.abc import Callable, Hashable, Iterator, Sequence
from functools import lru_cache
from typing import Literal, NamedTuple

from hammer2_cluster.upstream.sync.chains import Chain, save
from hammer2_cluster.upstream.sync.host import Feeds, Halt, Operation, begin
from hammer2_models.transition_system import replaced
from hammer2_models.upstream.sync.repairs import Repairs
from hammer2_models.upstream.sync.runs import Case, History
from hammer2_models.upstream.vote import repairs as of_vote
from hammer2_models.upstream.vote.constants import EINPROGRESS, OK
from hammer2_proofs.common.breadth_first import breadth_first
from hammer2_proofs.upstream.sync.evaluation import Observed, at_once

Turns = tuple[tuple[int, ...], ...]


class Answer(NamedTuple):
    """The result of one collect of the thread. EINPROGRESS means that it hangs."""

    code: int
    focus: int | None = None
    hands: tuple[int | None, ...] = ()


class Trace(NamedTuple):
    """The answers to one request, each with the turns that lead to it."""

    answers: tuple[Answer, ...]
    turns: tuple[Turns, ...]


class _Running(NamedTuple):
    """A request that the thread will collect again."""

    operation: Operation
    turn: tuple[int, ...]
    """The number of entries that each node feeds before that collect."""
    fed: tuple[int, ...]
    """The number of entries that each node has fed by then."""
    trace: Trace


@lru_cache(20_000)
def traces(types: tuple[int, ...], nmasters: int, feeds: Feeds, once: bool, repairs: of_vote.Repairs) -> list[Trace]:
    """List the traces of a request, over all interleavings of feeds and collects. ``once`` is for an ask.

    States are equal if their answers, cursor and numbers of fed entries are, because collect refills every slot up to
    the cursor before it votes.
    """
    idle = (0,) * len(types)
    everything = tuple(map(len, feeds))

    def successors(point: _Running | Trace) -> Iterator[_Running | Trace]:
        """Let one node feed an entry, or the thread collect. A finished request leaves only its trace."""
        if isinstance(point, Trace):
            return
        operation, turn, fed, trace = point
        for slot in range(len(types)):
            if fed[slot] < everything[slot]:
                longer_turn = replaced(turn, slot, turn[slot] + 1)
                yield _Running(operation, longer_turn, replaced(fed, slot, fed[slot] + 1), trace)
        after = operation.after_turn(feeds, turn).after_collect(repairs)
        code, _, focus, *_ = after.state.answer
        turns = (*trace.turns[:-1], (*trace.turns[-1], turn))
        if code == OK:
            answers = (*trace.answers, Answer(code, focus, tuple(map(after.in_hand, range(len(types))))))
            if once or len(answers) > sum(everything):  # the bound cuts off a scan that repeats the largest key
                yield Trace(answers, turns)
            else:
                yield _Running(after, idle, after.fed, Trace(answers, (*turns, ())))
        elif code == EINPROGRESS and fed != everything:
            yield _Running(after, idle, after.fed, Trace(trace.answers, turns))
        else:
            yield Trace((*trace.answers, Answer(code)), turns)

    def key(point: _Running | Trace) -> Hashable:
        if isinstance(point, Trace):
            return point.answers
        return point.fed, point.operation.state.cursor, point.trace.answers

    start: _Running | Trace = _Running(begin(types, nmasters), idle, idle, Trace((), ((),)))
    return [point for point in breadth_first([start], successors, key) if isinstance(point, Trace)]


class Branching(Observed):
    """A host that follows a list of choices, and then the first choice, among the traces that are still possible."""

    def __init__(self, case: Case, repairs: Repairs, choices: Sequence[int]) -> None:
        super().__init__(case, repairs)
        self.choices = choices
        self.widths = list[int]()
        self.possible: list[Trace] = []
        self.position = -1
        self.schedule: list[tuple[int, ...]] = []

    def request(self, kind: Literal["ask", "scan"], number: int, inodes: Sequence[Chain | None]) -> None:
        """Start a request with all its traces."""
        super().request(kind, number, inodes)
        self.settle()
        self.possible = traces(self.case.types, self.case.nmasters, self.feeds, kind == "ask", self.repairs.vote)

    def settle(self) -> None:
        """Add the turns of the latest request to the schedule that reproduces this run."""
        if self.possible:
            self.schedule += [turn for turns in self.possible[0].turns[: self.position + 1] for turn in turns]
        self.possible = []
        self.position = -1

    def collect(self) -> tuple[int, Chain | None]:
        """Branch on the code, and on the contents of the focus."""
        self.position += 1
        code, focus, _ = self._branch(self._contents)
        if code == EINPROGRESS:
            raise Halt("hang")
        return self.deliver(code, focus)

    def hands(self) -> list[Chain | None]:
        """Branch on the chains in hand."""
        self._branch(lambda answer: answer.hands)
        return super().hands()

    def in_hand(self, slot: int) -> Chain | None:
        """Return a slot's chain in the first possible trace."""
        position = self.possible[0].answers[self.position].hands[slot]
        return None if position is None else self.sources[slot][position]

    def _contents(self, answer: Answer) -> Hashable:
        if answer.focus is None or (position := answer.hands[answer.focus]) is None:
            return answer.code
        chain = self.sources[answer.focus][position]
        # The thread copies no children, and not the identity of a root.
        return (chain is self.roots[answer.focus] and (chain.tid, chain.attr, chain.snap)) or save(chain)[:-1]

    def _branch(self, view: Callable[[Answer], Hashable]) -> Answer:
        if len(self.possible) > 1:
            views = {
                answer: view(answer)
                for answer in dict.fromkeys(trace.answers[self.position] for trace in self.possible)
            }
            options = [*dict.fromkeys(views.values())]
            if len(options) > 1:
                chosen = options[self.choices[len(self.widths)] if len(self.widths) < len(self.choices) else 0]
                self.widths.append(len(options))
                self.possible = [trace for trace in self.possible if views[trace.answers[self.position]] == chosen]
        return self.possible[0].answers[self.position]


def every_order(case: Case, repairs: Repairs) -> Iterator[History]:
    """Yield each distinct history of a case. Its own case has a schedule that reproduces it."""
    waiting: list[tuple[int, ...]] = [()]
    while waiting:
        choices = waiting.pop()
        host = Branching(case, repairs, choices)
        history = host.history()
        host.settle()
        yield history._replace(case=case._replace(turns=(*host.schedule, *at_once(case).turns)))
        for depth in range(len(choices), len(host.widths)):
            taken = (*choices, *[0] * (depth - len(choices)))
            waiting += [(*taken, other) for other in range(1, host.widths[depth])]
