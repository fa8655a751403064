"""Compute which findings the real callers reach, and with which effect.

Every interleaving of each caller is explored on small clusters. A wrong result belongs to a finding if its repair alone
puts that run right, and the other repairs together do not give the same answer.

A *caller* is a kind of kernel operation that uses upstream's vote: a scan, a lookup or a write. Its *backend* runs on
each node, feeds entries, and then *leaves*. ``xop`` is the reference's feed and collect.
"""

from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from itertools import product
from typing import Final, NamedTuple

from hammer2_cluster.upstream import xop
from hammer2_models.transition_system import replaced
from hammer2_models.upstream.vote.callers import BACKENDS, NEVER_STARTED, Backend, Effect, effect, has_returned
from hammer2_models.upstream.vote.calls import COLLECT, Call, Event, Run
from hammer2_models.upstream.vote.collect import History, empty_history
from hammer2_models.upstream.vote.constants import MASTER, SLAVE, TOP
from hammer2_models.upstream.vote.findings import FINDINGS
from hammer2_models.upstream.vote.notation import words_of
from hammer2_models.upstream.vote.reach import LONE_MASTER, MASTERS_OF_THE_PFS, REACHED, Reach
from hammer2_models.upstream.vote.repairs import REPAIRED, UPSTREAM, Repairs
from hammer2_proofs.common.breadth_first import breadth_first
from hammer2_proofs.upstream.vote.evaluation import violated

CLUSTERS: Final = (
    *(Run((MASTER,) * slots, masters) for slots, masters in ((1, 1), (2, 2), (3, 3), (1, 3), (2, 3))),
    Run((MASTER, SLAVE), 1),
)
FAULTS: Final = 2
"""The most faulty nodes in one run."""


def finished(caller: str, run: Run, repairs: Repairs) -> tuple[Run, History]:
    """Play a run in which all nodes leave, with the collects that the caller really makes."""
    state = xop.start(run.types, run.nmasters)
    history = empty_history(run)
    events = []
    for event in (*run.events, COLLECT, COLLECT):
        stuck = history.waiting and len(history.done) == len(run.types)
        if event.kind != "collect" or not (stuck or has_returned(caller, history)):
            state = xop.step(state, event, repairs)
            history = history.after(event, state.answer)
            events.append(event)
    return run._replace(events=tuple(events)), history


class _Point(NamedTuple):
    """A state of the search, and the events that lead to it."""

    events: tuple[Event, ...]
    state: xop.Xop
    history: History
    taken: tuple[int, ...]
    """The number of steps that each backend has taken."""

    def key(self) -> Hashable:
        """Merge states as ``exploration.reachable`` does."""
        return self.history, self.state.cursor

    def after(self, events: tuple[Event, ...], taken: tuple[int, ...]) -> "_Point":
        state, history = self.state, self.history
        for event in events:
            state = xop.step(state, event, UPSTREAM)
            history = history.after(event, state.answer)
        return _Point((*self.events, *events), state, history, taken)


def interleavings(caller: str, cluster: Run, backends: Sequence[Backend]) -> Iterator[Run]:
    """Yield a shortest run to each state of upstream in which all nodes have left."""
    scripts: list[list[tuple[Event, ...]]] = [
        [(Event("feed", slot, entry),) for entry in backend.entries] or [()] for slot, backend in enumerate(backends)
    ]
    steps = [[*script[:-1], (*script[-1], Event("done", slot))] for slot, script in enumerate(scripts)]

    def successors(point: _Point) -> Iterator[_Point]:
        moves = [
            (script[n], replaced(point.taken, slot, n + 1))
            for slot, (script, n) in enumerate(zip(steps, point.taken, strict=True))
            if n < len(script)
        ]
        if absent := [move for move in moves if move[0][0].kind == "done"]:
            moves = absent[:1]  # a node that is never started has left before anything happens
        elif moves and not has_returned(caller, point.history):
            moves.append(((COLLECT,), point.taken))
        return (point.after(events, taken) for events, taken in moves)

    start = _Point((), xop.start(cluster.types, cluster.nmasters), empty_history(cluster), (0,) * len(steps))
    all_steps = tuple(map(len, steps))
    for point in breadth_first([start], successors, _Point.key):
        if point.taken == all_steps:
            yield cluster._replace(events=point.events)


def runs(caller: str) -> Iterator[tuple[Run, int]]:
    """Yield the runs of a caller, each with its number of faulty and missing nodes."""
    for cluster in CLUSTERS:
        for backends in product(BACKENDS[caller], repeat=len(cluster.types)):
            faults = sum(backend.faulty for backend in backends)
            if faults <= FAULTS and set(backends) != {NEVER_STARTED}:
                faults += cluster.nmasters - cluster.types.count(MASTER)
                yield from ((run, faults) for run in interleavings(caller, cluster, backends))


def causes(caller: str, run: Run) -> Iterator[str]:
    """Name the findings that cause a wrong result. Of those that share a repair, the last vote must show one."""

    def outcome(repairs: Repairs) -> History:
        return finished(caller, run, repairs)[1]

    sharing = Counter(finding.repair for finding in FINDINGS.values())
    for number, (_, repair, examples) in FINDINGS.items():
        sufficient = effect(caller, outcome(Repairs(**{repair: True}))) is None
        if sufficient and outcome(REPAIRED._replace(**{repair: False})) != outcome(REPAIRED):
            if sharing[repair] == 1 or _violated_by_last_vote(run) & examples.keys():
                yield number


def _violated_by_last_vote(run: Run) -> set[str]:
    last = max(i for i, event in enumerate(run.events) if event.kind == "collect")
    state = xop.start(run.types, run.nmasters)
    for event in run.events[: last + 1]:
        state = xop.step(state, event, UPSTREAM)
    keys = [slot.chain.key for slot in state.slots if slot.chain.key is not None]
    return violated(Call(state.slots, run.nmasters, min(keys, default=TOP), not keys), UPSTREAM)


def computed() -> tuple[dict[str, tuple[Reach, ...]], int]:
    """Return the effects of each finding that is reached, ranked as ``REACHED`` is, and the number of runs."""
    best: dict[tuple[str, str, Effect], tuple[int, int, Run]] = {}
    count = 0
    for caller in BACKENDS:
        for arrivals, faults in runs(caller):
            count += 1
            run, history = finished(caller, arrivals, UPSTREAM)
            if wrong := effect(caller, history):
                for number in causes(caller, run):
                    found = faults, len(run.events), run
                    best[number, caller, wrong] = min(best.get((number, caller, wrong), found), found, key=_size)
    ranked: dict[str, tuple[Reach, ...]] = {}
    for key in sorted(
        best, key=lambda candidate: (best[candidate][0] > 0, [*Effect].index(candidate[2]), candidate[0])
    ):
        (number, caller, wrong), (faults, _, run) = key, best[key]
        ranked[number] = (*ranked.get(number, ()), Reach(caller, wrong, faults == 0, run))
    return ranked, count


def _size(found: tuple[int, int, Run]) -> tuple[int, int]:
    return found[:2]


def problems(found: dict[str, tuple[Reach, ...]]) -> Iterator[str]:
    """Compare the computed effects with the published ones, and rerun the hazard of the lone master."""
    if [*found.items()] != [*REACHED.items()]:
        yield "the callers reach other findings, or in another order, than hammer2_models.upstream.vote.reach says:"
        for number, effects in found.items():
            for caller, wrong, healthy, run in effects:
                yield f'    ("{number}", "{caller}", {wrong}, {healthy}, {run.nmasters}, "{" ".join(words_of(run))}"),'
    for repairs in (UPSTREAM, REPAIRED):
        history = finished("write", LONE_MASTER, repairs)[1]
        if effect("write", history._replace(nmasters=MASTERS_OF_THE_PFS)) is not Effect.FALSE_SUCCESS:
            yield "a master that is mounted alone does not acknowledge a write"
