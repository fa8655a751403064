"""Explore every schedule by re-execution: a run is a list of moves, and each move is tried once in each state.

Replaying a prefix is the largest cost. So a run that reaches a known state does not end there: it follows tried moves
to the nearest untried one, which is shorter than a replay from the start.

A ``World`` is a small running store, and a *move* one step or fault in it. Its coroutines cannot be copied, so the only
way back to a state is a replay. States are recognised by their *fingerprint*, a hash. A scenario may limit the *delays*
of a run: the move at index n of the possible ones costs n. ``Void`` ends a run whose fault had no effect.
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

from hammer2_cluster.storage.device.faults import Count
from hammer2_proofs.store.schedules.fingerprint import fingerprint
from hammer2_proofs.store.schedules.judge import Violation, broken_by
from hammer2_proofs.store.schedules.world import FAULTS, Move, Scenario, Void, World
from hammer2_spec.replication.protocol.state import State

Fingerprint = Callable[[World], bytes]
OUT_OF_TIME = "out of time"
INTERRUPTED = "interrupted"
NO_END = 2_000
"""A run with more moves is reported as endless."""


@dataclass(frozen=True)
class Counterexample:
    """A run that violates a property."""

    moves: tuple[Move, ...]
    what: str
    sentence: str = ""
    """The name of the violated property, if it is one of SENTENCES."""


@dataclass(slots=True)
class Found:
    """The result of a search."""

    scenario: Scenario
    schedules: int = 0
    """Runs. Each ends where no untried move can be reached."""
    states: int = 0
    moves: int = 0
    replayed: int = 0
    """Moves that were repeated to return to a state with untried moves."""
    deepest: int = 0
    ends: Counter[tuple[str, ...]] = field(default_factory=Counter)
    """The outcomes of the clients' operations in each final state."""
    taken: Counter[str] = field(default_factory=Counter)
    """How often the code took each protocol action."""
    faults: Counter[str] = field(default_factory=Counter)
    abstract: set[State] = field(default_factory=set)
    """The visited states of the protocol model."""
    counterexample: Counterexample | None = None
    stopped: str = ""
    """Why the search is incomplete; empty if it is complete."""
    seconds: float = 0.0
    """CPU time."""

    @property
    def complete(self) -> bool:
        """Whether every schedule within the bounds was covered."""
        return not self.stopped


class Choice(NamedTuple):
    """A move to try."""

    move: Move
    delays: int | None
    """The delays left after it."""


@dataclass(slots=True, eq=False)
class _State:
    """A stored state."""

    path: tuple[Move, ...]
    """The moves that first reached it."""
    delays: int | None
    """The most delays that were left on any arrival."""
    untried: list[Choice]
    tried: list[tuple[Sequence[Move], "_State"]] = field(default_factory=list)
    """The moves that lead to each known successor."""


def _nearest_open(start: _State) -> tuple[list[Move], _State | None]:
    """Return the nearest state with an untried move and the moves that lead there, or no moves and None."""
    ways: dict[_State, list[Move]] = {start: []}
    queue = [start]
    for state in queue:  # the list grows during the loop
        if state.untried:
            return ways[state], state
        for moves, after in state.tried:
            if after not in ways:
                ways[after] = [*ways[state], *moves]
                queue.append(after)
    for state in queue:
        state.tried.clear()  # finished for good, so that no later call goes through them
    return [], None


@contextmanager
def _manual_collection() -> Iterator[None]:
    """Leave garbage collection to the search, which frees each world at once, so that the next reuses its memory."""
    was_enabled = gc.isenabled()
    gc.freeze()
    gc.disable()
    try:
        yield
    finally:
        gc.collect()  # cheap while the older objects are frozen
        gc.unfreeze()
        if was_enabled:
            gc.enable()


def search(
    scenario: Scenario,
    *,
    seconds: float = float("inf"),
    prune: Fingerprint | None = fingerprint,
    note: Callable[[World], None] = lambda _: None,
    progress: Callable[[Found], None] = lambda _: None,
    follow: bool = True,
) -> Found:
    """Explore the schedules of a scenario, up to the first violation.

    Args:
        scenario: the workload and its bounds.
        seconds: the limit of CPU time.
        prune: identifies states; with None, every schedule runs to its end.
        note: called in every state that is entered.
        progress: called periodically.
        follow: continue a run along tried moves to the nearest untried one, instead of starting a new run.
    """
    run = _Search(scenario, seconds, prune, note, progress, follow=follow)
    began = time.process_time()
    with _manual_collection():
        try:
            run.all()
        except KeyboardInterrupt:
            run.found.stopped = INTERRUPTED
    run.found.seconds = time.process_time() - began
    return run.found


def search_all(
    scenarios: Sequence[Scenario], *, seconds: float, jobs: int = 1, progress: Callable[[Found], None] = lambda _: None
) -> Iterator[Found]:
    """Search ``jobs`` scenarios at a time, and yield the results in order. Ctrl-C yields those that had begun."""
    if jobs == 1:
        for scenario in scenarios:
            found = search(scenario, seconds=seconds, progress=progress)
            yield found
            if found.stopped == INTERRUPTED:
                return
        return
    with ProcessPoolExecutor(jobs, get_context("fork")) as pool:
        futures = [pool.submit(_search_in_worker, scenario, seconds) for scenario in scenarios]
        for future in futures:
            try:
                wait([future])
            except KeyboardInterrupt:  # the workers got the signal too, and return partial results
                for other in futures:
                    other.cancel()
            if not future.cancelled():
                yield future.result()


_interrupted: Final[list[Scenario]] = []
"""The scenarios that were interrupted in this worker process."""


def _search_in_worker(scenario: Scenario, seconds: float) -> Found:
    """Search, unless Ctrl-C ended the previous search: the pool queues one task ahead."""
    if _interrupted:
        return Found(scenario, stopped=INTERRUPTED)
    found = search(scenario, seconds=seconds)
    _interrupted.extend([scenario] * (found.stopped == INTERRUPTED))
    return found


def must_end(world: World) -> None:
    """Raise Violation if a run seems endless. A final move that repeats is reported only once."""
    made = world.moves_made
    if len(made) > NO_END:
        while len(made) > 1 and made[-1] == made[-2]:
            made.pop()
        raise Violation("an endless run")


def what_breaks(world: World, go_on: Callable[[World], None]) -> Counterexample | None:
    """Run ``go_on``, close the world, and return the violation, if any."""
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
    """Return whether a fault would have no effect, given the device's use before and after the fault-free step."""
    reads = use.reads - before.reads
    writes = use.writes - before.writes
    syncs = use.syncs - before.syncs
    struck = {"read-error": reads, "write-error": writes + syncs, "sync-error": syncs, "full": writes}
    return move.node == node and move.what in struck and move.after >= struck[move.what]


class _Search:
    """The runs of one search. Each starts at the oldest state with an untried move."""

    def __init__(
        self,
        scenario: Scenario,
        seconds: float,
        prune: Fingerprint | None,
        note: Callable[[World], None],
        progress: Callable[[Found], None],
        *,
        follow: bool,
    ) -> None:
        self.found: Final = Found(scenario)
        self._prune: Final = prune
        self._follow: Final = follow
        self._note: Final = note
        self._progress: Final = progress
        self._end: Final = time.process_time() + seconds
        self._seen: Final[dict[bytes, _State]] = {}
        self._open: Final[deque[_State]] = deque()
        """States that may have untried moves, oldest first."""

    def all(self) -> None:
        """Run until nothing is untried, a property is violated, or the time is up."""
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
            gc.collect(0)
            if found.schedules % 256 == 0:
                self._progress(found)

    def _run(self, begin: _State | None) -> None:
        """Replay the path to a state, and continue while there are untried moves."""
        found = self.found
        world = World(found.scenario)
        found.schedules += 1
        self._replay(world, () if begin is None else begin.path)

        def go_on(world: World) -> None:
            state = begin or self._arrive(world, found.scenario.delays)
            while True:
                known, nearest = _nearest_open(state)
                if nearest is None:
                    return
                self._replay(world, known)
                choice = nearest.untried.pop(0)
                before = len(world.moves_made)
                self._make(world, choice.move, nearest.untried)
                state = self._arrive(world, choice.delays)
                if self._follow:
                    nearest.tried.append((world.moves_made[before:], state))

        found.counterexample = what_breaks(world, go_on)
        found.deepest = max(found.deepest, len(world.moves_made))

    def _replay(self, world: World, moves: Sequence[Move]) -> None:
        for move in moves:
            world.make(move, judged=False)
        self.found.replayed += len(moves)

    def _make(self, world: World, move: Move, others: list[Choice]) -> None:
        """Make and check a move. Drop the faults from ``others`` that it shows to have no effect."""
        before = len(world.control.actions)
        use = world.devices[move.node].count
        at_first = replace(use) if others else use  # most moves have no alternatives, and need no copy

        def drop_vacuous() -> None:
            others[:] = [choice for choice in others if not is_vacuous(choice.move, move.node, use, at_first)]

        try:
            world.make(move)
        except Void:
            if move.what != "no-room":  # a device fault without effect was a plain step
                drop_vacuous()
            raise
        if move.what == "step":
            drop_vacuous()
        self.found.moves += 1
        for action, _ in world.control.actions[before:]:
            self.found.taken[action] += 1
        if move.what in FAULTS:
            self.found.faults[move.what] += 1

    def _arrive(self, world: World, delays: int | None) -> _State:
        """Advance to the next state that is stored, and return it. Raise Violation."""
        while len(moves := world.moves()) == 1 or _is_passed_through(world, moves, delays):
            self._visit(world)
            self._make(world, moves[0], [])
        mark = b"" if self._prune is None else self._prune(world)
        state = self._seen.get(mark)
        if state is not None and (state.delays or 0) >= (delays or 0):
            return state
        if state is not None:
            state.untried.clear()  # everything is tried again with more delays
        self._visit(world)
        if not moves:
            world.end()
            self.found.ends[tuple(world.judge.outcomes)] += 1
        state = _State(tuple(world.moves_made), delays, list(choices(moves, delays)))
        self._open.append(state)
        if self._prune is not None:
            self.found.states += mark not in self._seen
            self._seen[mark] = state
        return state

    def _visit(self, world: World) -> None:
        self.found.abstract.add(world.judge.state)
        self._note(world)
        must_end(world)


def _is_passed_through(world: World, moves: Sequence[Move], delays: int | None) -> bool:
    """Return whether the delay bound leaves one move, and the state is not worth a fingerprint.

    A fingerprint costs as much as several moves. Such runs are therefore merged only after a protocol action, which can
    repeat work but cannot lose a schedule.
    """
    if delays != 0 or not moves or len(world.control.actions) > world.control.before_this_step:
        return False
    return not any(move.what in FAULTS for move in moves)


def choices(moves: Sequence[Move], delays: int | None) -> Iterator[Choice]:
    """Yield the moves that the remaining delays allow. A fault costs none."""
    for n, move in enumerate(moves):
        cost = 0 if delays is None or move.what in FAULTS else n
        if cost <= (delays or 0):
            yield Choice(move, None if delays is None else delays - cost)
