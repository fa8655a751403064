"""Every schedule, by re-execution: a run is its list of moves, and in each state everything is tried once.

A run that comes to a state which was met before goes on there with something that is still untried: to begin anew, and
come back to where that is, costs more than all else.
"""

import gc
import time
from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor, wait
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from multiprocessing import get_context
from typing import Final, NamedTuple

from hammer2_cluster.device.faults import Count
from hammer2_proofs.schedules.fingerprint import fingerprint
from hammer2_proofs.schedules.judge import Violation, broken_by
from hammer2_proofs.schedules.world import FAULTS, Move, Scenario, Void, World
from hammer2_spec.protocol.state import State

Fingerprint = Callable[[World], bytes]
OUT_OF_TIME = "out of time"
INTERRUPTED = "interrupted"
NO_END = 2_000
"""Moves of one run; more are a run without an end."""


@dataclass(frozen=True)
class Counterexample:
    """A run that breaks something."""

    moves: tuple[Move, ...]
    what: str
    sentence: str = ""
    """The name of that of the judge, where it was one."""


@dataclass(slots=True)
class Found:
    """What a search found."""

    scenario: Scenario
    schedules: int = 0
    """Runs, each to its end or to a state where everything was tried."""
    states: int = 0
    moves: int = 0
    replayed: int = 0
    """Moves that were made once more, to come back to where something else could happen."""
    deepest: int = 0
    ends: Counter[tuple[str, ...]] = field(default_factory=Counter)
    """What the clients heard, in each run that came to its end."""
    taken: Counter[str] = field(default_factory=Counter)
    """How often the code took each action of the protocol."""
    faults: Counter[str] = field(default_factory=Counter)
    abstract: set[State] = field(default_factory=set)
    """The control states, as the specification counts."""
    counterexample: Counterexample | None = None
    stopped: str = ""
    """Why it is not complete, or nothing."""
    seconds: float = 0.0
    """Of CPU time."""

    @property
    def complete(self) -> bool:
        """Whether every schedule within the bounds was covered."""
        return not self.stopped


class Choice(NamedTuple):
    """One way on."""

    move: Move
    delays: int | None
    """That are left then."""


@dataclass(slots=True, eq=False)
class _State:
    """One with several ways on, or none."""

    path: tuple[Move, ...]
    """By which it was met first."""
    delays: int | None
    """With how many left it was entered at most."""
    untried: list[Choice]


@contextmanager
def _little_garbage() -> Iterator[None]:
    before = gc.get_threshold()
    gc.freeze()
    gc.set_threshold(100_000, 20, 100)
    try:
        yield
    finally:
        gc.set_threshold(*before)
        gc.collect()  # while only what is new has to be looked at
        gc.unfreeze()


def search(
    scenario: Scenario,
    *,
    seconds: float = float("inf"),
    prune: Fingerprint | None = fingerprint,
    note: Callable[[World], None] = lambda _: None,
    progress: Callable[[Found], None] = lambda _: None,
) -> Found:
    """All schedules of a scenario, up to the first that breaks something.

    Args:
        scenario: what, and its bounds.
        seconds: of CPU time, after which it stops.
        prune: tells states apart; None lets every schedule run to its end.
        note: called in every state that is entered.
        progress: called now and then.
    """
    run = _Search(scenario, seconds, prune, note, progress)
    began = time.process_time()
    with _little_garbage():
        try:
            run.all()
        except KeyboardInterrupt:
            run.found.stopped = INTERRUPTED
    run.found.seconds = time.process_time() - began
    return run.found


def search_all(
    scenarios: Sequence[Scenario], *, seconds: float, jobs: int = 1, progress: Callable[[Found], None] = lambda _: None
) -> Iterator[Found]:
    """Search one scenario after the other, in their order; so many at once. Ctrl-C ends with those that had begun."""
    if jobs == 1:
        for scenario in scenarios:
            found = search(scenario, seconds=seconds, progress=progress)
            yield found
            if found.stopped == INTERRUPTED:
                return
        return
    with ProcessPoolExecutor(jobs, get_context("fork")) as pool:
        futures = [pool.submit(_one_of_several, scenario, seconds) for scenario in scenarios]
        for future in futures:
            try:
                wait([future])
            except KeyboardInterrupt:  # the others have heard it too, and say how far they were
                for other in futures:
                    other.cancel()
            if not future.cancelled():
                yield future.result()


_interrupted: Final[list[Scenario]] = []
"""In a process of its own: what was interrupted there."""


def _one_of_several(scenario: Scenario, seconds: float) -> Found:
    """A search, unless Ctrl-C has ended the one before: the pool hands out one too many."""
    if _interrupted:
        return Found(scenario, stopped=INTERRUPTED)
    found = search(scenario, seconds=seconds)
    _interrupted.extend([scenario] * (found.stopped == INTERRUPTED))
    return found


def must_end(world: World) -> None:
    """Raises Violation if a run has become so long that it has no end.

    It is told up to the move with which it goes on and on, where there is one.
    """
    made = world.moves_made
    if len(made) > NO_END:
        while len(made) > 1 and made[-1] == made[-2]:
            made.pop()
        raise Violation("a run without an end")


def what_breaks(world: World, go_on: Callable[[World], None]) -> Counterexample | None:
    """What a world breaks while it goes on; it is closed then. Nothing, if that comes to an end or is void."""
    try:
        go_on(world)
    except Void:
        pass
    except Violation as violation:
        return Counterexample(tuple(world.moves_made), str(violation), broken_by(violation))
    finally:
        world.close()
    return None


def is_vacuous(move: Move, node: int, use: Count, before: Count) -> bool:
    """Whether it is a fault with nothing to strike in a step of a node. use: of its device, when all goes well."""
    reads, writes, syncs = use.reads - before.reads, use.writes - before.writes, use.syncs - before.syncs
    struck = {"read-error": reads, "write-error": writes + syncs, "sync-error": syncs, "full": writes}
    return move.node == node and move.what in struck and move.after >= struck[move.what]


class _Search:
    """Run after run, the first from the beginning, each other one from the first state where something is untried."""

    def __init__(
        self,
        scenario: Scenario,
        seconds: float,
        prune: Fingerprint | None,
        note: Callable[[World], None],
        progress: Callable[[Found], None],
    ) -> None:
        self.found: Final = Found(scenario)
        self._prune: Final = prune
        self._note: Final = note
        self._progress: Final = progress
        self._end: Final = time.process_time() + seconds
        self._seen: Final[dict[bytes, _State]] = {}
        self._open: Final[deque[_State]] = deque()
        """Where something was untried, in the order in which they were met."""

    def all(self) -> None:
        """Run after run."""
        found = self.found
        self._run(None)
        while self._open and found.counterexample is None:
            if not self._open[0].untried:
                self._open.popleft()
                continue
            if time.process_time() > self._end:
                found.stopped = OUT_OF_TIME
                return
            self._run(self._open[0])
            if found.schedules % 256 == 0:
                self._progress(found)

    def _run(self, begin: _State | None) -> None:
        """Back to a state, or to the beginning, and on from there as long as something is untried."""
        found = self.found
        world = World(found.scenario)
        known = () if begin is None else begin.path
        for move in known:
            world.make(move, judged=False)
        found.schedules += 1
        found.replayed += len(known)

        def go_on(world: World) -> None:
            state = begin or self._arrive(world, found.scenario.delays)
            while state is not None and state.untried:
                choice = state.untried.pop(0)
                self._make(world, choice.move, state.untried)
                state = self._arrive(world, choice.delays)

        found.counterexample = what_breaks(world, go_on)
        found.deepest = max(found.deepest, len(world.moves_made))

    def _make(self, world: World, move: Move, others: list[Choice]) -> None:
        """Judged. others: what could be done instead, without those faults afterwards that would strike nothing."""
        before = len(world.control.actions)
        use = world.devices[move.node].count
        at_first = replace(use)
        world.make(move)
        if move.what == "step":
            others[:] = [choice for choice in others if not is_vacuous(choice.move, move.node, use, at_first)]
        self.found.moves += 1
        self.found.taken.update(action for action, _ in world.control.actions[before:])
        if move.what in FAULTS:
            self.found.faults[move.what] += 1

    def _arrive(self, world: World, delays: int | None) -> _State | None:
        """On to the next state that has not just one way on. Raises Violation.

        Nothing if what is untried there needs more delays than are left.
        """
        while len(moves := world.moves()) == 1:
            self._meet(world)
            self._make(world, moves[0], [])
        mark = b"" if self._prune is None else self._prune(world)
        state = self._seen.get(mark)
        if state is not None and (state.delays or 0) >= (delays or 0):
            return state if state.delays == delays else None
        if state is not None:
            state.untried.clear()  # all of it is tried anew, with more delays left
        self._meet(world)
        if not moves:
            world.end()
            self.found.ends[tuple(world.judge.outcomes)] += 1
        state = _State(tuple(world.moves_made), delays, list(choices(moves, delays)))
        self._open.append(state)
        if self._prune is not None:
            self.found.states += mark not in self._seen
            self._seen[mark] = state
        return state

    def _meet(self, world: World) -> None:
        self.found.abstract.add(world.judge.state)
        self._note(world)
        must_end(world)


def choices(moves: Sequence[Move], delays: int | None) -> Iterator[Choice]:
    """What can be done with so many delays left: a fault costs none."""
    for n, move in enumerate(moves):
        cost = 0 if delays is None or move.what in FAULTS else n
        if cost <= (delays or 0):
            yield Choice(move, None if delays is None else delays - cost)
