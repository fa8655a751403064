"""All schedules of a program within the bounds of a size.

A run follows a *plan*, which has its unusual choices by position. Every other choice is the usual one: the last nodes
are slow, nothing fails, and an episode ends with the first call that waits. Each alternative to a choice beyond the
plan extends it for another run. A run stops when an episode ends in a state that an earlier run has reached.
"""

from collections import Counter, deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from enum import Flag, auto
from itertools import combinations
from typing import Any, Final, NamedTuple

from hammer2_proofs.original.operations.caller import EDIT, FAILED
from hammer2_proofs.original.operations.chain_model import EDITED, Node
from hammer2_proofs.original.operations.judge import Violation
from hammer2_proofs.original.operations.lateness.comparison import Comparison, SequentialRuns
from hammer2_proofs.original.operations.lateness.late_programs import RETRY
from hammer2_proofs.original.operations.lateness.late_run import LateRun, Pace, Slow
from hammer2_proofs.original.operations.lateness.rewinding import RewindingRun
from hammer2_proofs.original.operations.lateness.sequential import NO_EXCEPTION, Program, Record
from hammer2_proofs.original.operations.lateness.worlds import LATE_WORLDS
from hammer2_proofs.original.operations.search import World
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import PfsType

REDUCTIONS: Final = (
    "As many nodes are slow as a majority of the masters can spare, and the prompt ones answer in slot order.",
    "A node disconnects only around an answer that a call awaits, or after such a call or an edit.",
    "Of nodes in the same state, the first stands for all. States are compared without most of their data.",
)
"""The heuristics of every size. None is proved to keep all outcomes, and ``Size`` has four more."""
_DISCONNECT: Final = "disconnect"
_RELEASES: Final = ("unlock", "drop", "lookup_done")


class Faults(Flag):
    """The kinds of fault."""

    DISCONNECTS = auto()
    BAD_ANSWERS = auto()
    OF_NODES = DISCONNECTS | BAD_ANSWERS
    CANCELLATIONS = auto()


class Size(NamedTuple):
    """The bounds of a search in one world."""

    name: str
    """The name of the world."""
    calls: int
    """The most calls that wait for answers in one episode."""
    faults: int = 0
    """The most faults in one run."""
    kinds: Faults = Faults.OF_NODES
    paces: tuple[Pace, ...] = (Pace.STALLED,)
    episodes: int = 1
    """The most episodes of a run that have unusual choices."""
    alike_faults: bool = True
    """A heuristic: a further fault repeats the first, on another node in the same call."""
    shared_episodes: bool = True
    """A heuristic: an episode is varied only in the first program that has calls of the same kinds."""
    only_masters: bool = False
    """A heuristic: no other node is slow or has a fault."""
    whole_clusters: bool = False
    """A heuristic: an episode is varied only until the sequential run drops a node that its first vote has trusted."""
    program: str | None = None
    """The only program to run. None stands for all but the retry, which needs nodes that are in sync."""

    def runs(self, program: str) -> bool:
        """Return whether a program belongs to this size."""
        return program != RETRY if self.program is None else program == self.program

    @property
    def world(self) -> World:
        """The initial cluster."""
        return LATE_WORLDS[self.name]


class Plan(NamedTuple):
    """The unusual choices of a run."""

    start: int
    """The number of the call that begins the first varied episode."""
    least_calls: int
    """That episode has at least so many waiting calls, because shorter ones are known."""
    choices: Mapping[int, Any]


class Result(NamedTuple):
    """One run."""

    program: str
    plan: Plan | None
    """None for a sequential run."""
    violation: Violation | None
    story: str
    """The choices and the calls, if the run has violated a rule."""


class _KnownState(Exception):
    """The run has reached a state from which another run has gone on."""


class PlannedSchedule:
    """Follows a plan, and collects the plans that extend it by one choice."""

    def __init__(self, size: Size, plan: Plan, seen: set[Hashable]) -> None:
        """seen: the states at which a run stops. It adds its own."""
        self._size: Final = size
        self._seen: Final = seen
        self._varied_nodes: Final = [
            node for node, spec in enumerate(size.world.specs) if spec.type == PfsType.MASTER or not size.only_masters
        ]
        self.follow(plan)

    def follow(self, plan: Plan) -> None:
        """Begin a run."""
        self._plan = plan
        self._position = 0
        self._last_planned = max(plan.choices, default=0)
        self._faults: list[tuple[int, str]] = []
        self._unusual_episodes: set[int] = set()
        self._start = 0
        """The number of this episode's first call."""
        self._is_varied = False
        self._waits = 0
        """The calls of this episode that have waited."""
        self._states: list[Hashable] = []
        """The state of each node at the start of the episode."""
        self.extensions: list[Plan] = []

    def is_replaying(self, run: LateRun) -> bool:
        """Return whether the run has yet to leave the path of an earlier one."""
        return self._position < self._last_planned or (len(run.calls) <= self._plan.start and not self._is_varied)

    def _pick[Choice](self, alternatives: Callable[[], Sequence[Choice]]) -> Choice | None:
        """Return the planned choice, or None for the usual one."""
        if not self._is_varied:
            return None
        self._position += 1
        choices = self._plan.choices
        if self._position in choices:
            planned: Choice = choices[self._position]
            self._unusual_episodes.add(self._start)
            return planned if planned in alternatives() else None  # a mutant may ask other questions
        if self._position > self._last_planned:
            self.extensions.extend(
                self._plan._replace(choices={**choices, self._position: choice}) for choice in alternatives()
            )
        return None

    # ---- episodes

    def slow_nodes(self, run: LateRun) -> Slow:
        """See ``Schedule``. Raises _KnownState."""
        is_new = not self.is_replaying(run)
        self._start = len(run.calls)
        self._is_varied = self._start == self._plan.start or 0 < len(self._unusual_episodes) < self._size.episodes
        self._waits = 0
        if is_new or self._is_varied:
            self._states = [_state_of(run, node) for node in run.model.nodes]
        if is_new:
            self._stop_if_known(run)
        minorities = [*combinations(self._varied_nodes, max(1, (run.model.types.count(PfsType.MASTER) - 1) // 2))]
        usual = Slow(minorities[-1])

        def alternatives() -> list[Slow]:
            kinds = [self._states.index(state) for state in self._states]
            distinct = {tuple(sorted(kinds[node] for node in nodes)): nodes for nodes in minorities}
            every = [Slow(nodes, pace) for nodes in distinct.values() for pace in self._size.paces]
            return [slow for slow in every if slow != usual and not run.lost.issuperset(slow.nodes)]

        return self._pick(alternatives) or usual

    def _stop_if_known(self, run: LateRun) -> None:
        results = [(call.name, call.result) for call in run.calls]
        clusters = [(cluster.refs, cluster.flags, cluster.error) for cluster in run.held]
        choices_left = (len(self._faults), len(self._unusual_episodes)) if self._is_varied else None
        state = (*results, *clusters, frozenset(Counter(self._states).items()), choices_left, run.model.moves)
        if state in self._seen:
            raise _KnownState
        self._seen.add(state)

    def ends_episode(self, run: LateRun) -> bool:
        """See ``Schedule``. An episode may also end between an edit and its ``modsync``."""
        if len(run.calls) == self._plan.start:
            return True
        if run.has_waited:
            self._waits += 1
            if self._start == self._plan.start and self._waits < self._plan.least_calls and run.is_behind:
                return False
            may_go_on = run.is_behind and self._waits < self._size.calls
            return self._pick(lambda: ["go on"] if may_go_on else []) is None
        if run.calls[-1].name == EDIT and self._waits:
            return self._pick(lambda: ["catch up"]) is not None
        return False

    # ---- faults

    def answer(self, run: LateRun, node: int, question: str, answers: Sequence[str]) -> str:
        """See ``Schedule``."""

        def alternatives() -> list[str]:
            return [
                answer for answer in answers[1:] if self._may_fail(run, node, Faults.BAD_ANSWERS, question + answer)
            ]

        answer = self._pick(alternatives)
        if answer is None:
            return answers[0]
        self._faults.append((len(run.calls), question + answer))
        return answer

    def lost_node(self, run: LateRun, nodes: Iterable[int]) -> int | None:
        """See ``Schedule``."""
        if not (run.has_waited or (run.calls and run.calls[-1].name == EDIT)):
            return None
        node = self._pick(
            lambda: [node for node in nodes if self._may_fail(run, node, Faults.DISCONNECTS, _DISCONNECT)]
        )
        if node is not None:
            self._faults.append((len(run.calls), _DISCONNECT))
        return node

    def cancels(self, _run: LateRun) -> bool:
        """See ``Schedule``."""
        may_cancel = Faults.CANCELLATIONS in self._size.kinds and len(self._faults) < self._size.faults
        return self._pick(lambda: ["cancel"] if may_cancel else []) is not None

    def _may_fail(self, run: LateRun, node: int, kind: Faults, fault: str) -> bool:
        if len(self._faults) >= self._size.faults or kind not in self._size.kinds or node in run.lost:
            return False
        if node not in self._varied_nodes:
            return False
        faulty = run.faulty
        if self._faults and self._size.alike_faults and (self._faults[-1] != (len(run.calls), fault) or node in faulty):
            return False
        kinds = [(state, other in faulty, other in run.slow.nodes) for other, state in enumerate(self._states)]
        return kinds.index(kinds[node]) == node


def _state_of(run: LateRun, node: Node) -> Hashable:
    """Return a node's state without its number. Nodes are compared only when they have caught up."""
    if node.number in run.lost:
        return None
    chains = [
        (
            (chain.flags, chain.error, chain.refs, chain.bytes, chain.bref.methods, chain.bref.mirror_tid),
            chain is node.root or chain.bref.key,
            chain.data and chain.data[EDITED],
            chain.parent and chain.parent.bref.type,
            chain.parent is node.elsewhere,
        )
        for chain in node.chains
    ]
    members = [cluster.array[node.number].chain for cluster in run.held]
    slots = [node.chains.index(chain) if chain in node.chains else chain is not None for chain in members]
    foci = [cluster.focus is not None and cluster.focus.hmp == node.number for cluster in run.held]
    is_marked = run.model.pfs is not None and node.number in run.model.pfs.behind
    return node.spec, *chains, *slots, *foci, is_marked, node.number in run.faulty, node.number in run.returned


class SkippingReplays(Comparison):
    """Checks the nodes only in the part of a run that is new."""

    def __init__(self, sequential: SequentialRuns, schedule: PlannedSchedule) -> None:
        super().__init__(sequential)
        self._schedule: Final = schedule

    def check_nodes(self, run: LateRun) -> None:
        """See ``Comparison``."""
        if not self._schedule.is_replaying(run):
            super().check_nodes(run)


def outcome_of(run: LateRun, program: Program) -> tuple[Violation | None, str]:
    """Run a program. Return the violation, if any, and the events of the run."""
    try:
        run.run_program(program)
    except _KnownState:
        pass
    except Violation as violation:
        return violation, " ".join(run.story)
    except Exception as error:  # noqa: BLE001 - a wrong operation may raise anything, also in the program
        return Violation(NO_EXCEPTION, run.doing, repr(error), error), " ".join(run.story)
    finally:
        run.abandon()
    return None, ""


def _kind_of(record: Record) -> Hashable:
    """Return what sets a call apart from others of its operation."""
    call = record.call
    outcome = call.result if call.result in (None, FAILED) else "something"
    return call.name, tuple(refs > 1 for refs in call.refs), call.flags, outcome, record.in_sync


def _first_plans(records: Sequence[Record], size: Size, known: set[Hashable]) -> Iterator[Plan]:
    """Yield a plan without choices for each episode to vary. known: the kinds of earlier episodes."""
    starts = [0, *(number + 1 for number, record in enumerate(records) if record.asks)]
    first_vote = next((record for record in records if record.asks and record.has_usable_cluster), records[-1])
    for index, start in enumerate(starts):
        ends = [*starts[index + 1 :], len(records)][: size.calls]
        if size.whole_clusters and first_vote.in_sync - records[ends[0] - 1].in_sync:
            return
        kinds = [
            tuple(_kind_of(record) for record in records[start:end] if record.call.name not in _RELEASES)
            + (("the end",) if end == len(records) else ())
            for end in ends
        ]
        lengths = [length for length, kind in enumerate(kinds, start=1) if kind not in known]
        if size.shared_episodes:
            known.update(kinds)
        if lengths:
            yield Plan(start, lengths[0], {})


def search(size: Size, programs: Mapping[str, Program]) -> Iterator[Result]:
    """Yield every run. Those of a program are ordered by the number of their unusual choices."""
    episodes: set[Hashable] = set()
    for name, program in programs.items():
        if not size.runs(name):
            continue
        try:
            sequential = SequentialRuns(program, size.world, REPAIRED)
        except Violation as violation:
            yield Result(name, None, violation, "in its sequential run")
            continue
        seen: set[Hashable] = set()
        plans = deque(_first_plans(sequential.reference.records, size, episodes))
        begun: dict[int, tuple[RewindingRun, PlannedSchedule]] = {}
        while plans:
            plan = plans.popleft()
            if plan.start in begun:
                run, schedule = begun[plan.start]
                schedule.follow(plan)
            else:
                schedule = PlannedSchedule(size, plan, seen)
                run = RewindingRun(sequential, schedule, SkippingReplays(sequential, schedule), plan.start)
            yield Result(name, plan, *outcome_of(run, program))
            if run.can_rewind:
                begun[plan.start] = run, schedule
            plans += schedule.extensions
