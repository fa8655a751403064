"""A Hypothesis state machine for scans beyond the explored bounds: 8 nodes of any type, 64-bit numbers, WAITALL.

In a *scan*, each node feeds its entries of a directory in key order, and the caller collects them by vote. The rules
build up a ``Run`` of such events. After each one, the invariant replays that run as upstream, and again after each
recommended group of repairs (a *step*). No step may break a property, and none may fail after the last.
"""

from collections.abc import Iterator
from random import Random
from typing import ClassVar

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from hammer2_cluster.upstream import vote
from hammer2_models.upstream.vote.calls import COLLECT, Chain, Entry, Event, Run
from hammer2_models.upstream.vote.constants import ECHECK, EIO, ENOENT, NOWAIT, TOP, VOTERS, WAITALL
from hammer2_models.upstream.vote.notation import arguments
from hammer2_models.upstream.vote.repairs import REPAIRED
from hammer2_proofs.support.machines import Simplifications
from hammer2_proofs.support.shrinking import smaller_numbers
from hammer2_proofs.upstream.vote.cases import EDGES, TYPES, random_call
from hammer2_proofs.upstream.vote.evaluation import Case, assumed, problems_with
from hammer2_spec.vocabulary import MAXCLUSTER

NUMBERS = st.integers(0, 3) | st.sampled_from(EDGES) | st.integers(0, TOP)
KEYS = 6
NODES = st.integers(0, MAXCLUSTER - 1)


def _command(case: Case) -> str:
    return " ".join(["hammer2-cluster resolve --semantics upstream", *arguments(case)])


class WrongAnswerError(AssertionError):
    """A case contradicts a step of repairs, or the property table."""

    def __init__(self, case: Case) -> None:
        super().__init__(f"{'; '.join(problems_with(case))}: {_command(case)}")
        self.case = case


def is_wrong(case: Case) -> bool:
    """Test whether a case contradicts a step of repairs, or the property table."""
    return any(problems_with(case))


def _check(case: Case) -> None:
    if is_wrong(case):
        raise WrongAnswerError(case)


def _simpler_lists(values: list[int], simplest: int) -> Iterator[list[int]]:
    for position in range(len(values)):
        if len(values) > 1:
            yield [*values[:position], *values[position + 1 :]]
        yield [*values[:position], simplest, *values[position + 1 :]]


def _simpler_directories(directory: dict[int, int]) -> Iterator[dict[int, int]]:
    for key, tid in directory.items():
        others = {other: directory[other] for other in directory if other != key}
        yield others
        yield from (others | {smaller: tid} for smaller in smaller_numbers(key) if smaller not in others)
        yield from (directory | {key: smaller} for smaller in smaller_numbers(tid))


class VoteMachine(RuleBasedStateMachine):
    """Nodes scan a common directory at their own pace, with faults, while the caller collects."""

    simplifications: ClassVar[Simplifications] = {
        **dict.fromkeys(("missing", "node", "tid", "fault", "seed"), smaller_numbers),
        "types": lambda types: _simpler_lists(types, TYPES[0]),
        "nodes": lambda nodes: _simpler_lists(nodes, 0),
        "directory": _simpler_directories,
        "mode": lambda _: [NOWAIT],
    }

    def __init__(self) -> None:
        super().__init__()
        self.drawn: list[Case] = []
        """The calls that the seeds have given."""

    @initialize(
        types=st.lists(st.sampled_from(TYPES), min_size=1, max_size=MAXCLUSTER),
        missing=st.sampled_from((0, 0, 0, 1, 2)),
        directory=st.dictionaries(NUMBERS, NUMBERS, max_size=KEYS),
    )
    def start(self, types: list[int], missing: int, directory: dict[int, int]) -> None:
        """Start an operation."""
        self.run = Run(tuple(types), max(1, missing + sum(kind in VOTERS for kind in types)))
        self.state = vote.start(types, self.run.nmasters)
        entries = [Entry(Chain(key, tid=tid)) for key, tid in sorted(directory.items())]
        self.ahead = [[*entries, Entry(error=ENOENT)] for _ in types]
        """For each node, the entries that it has yet to feed."""

    def _record(self, event: Event) -> None:
        self.run = self.run._replace(events=(*self.run.events, event))

    @rule(nodes=st.lists(NODES, min_size=1, max_size=MAXCLUSTER))
    def advance(self, nodes: list[int]) -> None:
        """Let each of some nodes feed its next entry, or leave."""
        for slot in (node % len(self.ahead) for node in nodes):
            if self.ahead[slot]:
                entry = self.ahead[slot].pop(0)
                self.state = vote.feed(self.state, slot, entry)
                self._record(Event("feed", slot, entry))
            elif self.state.running[slot]:
                self.state = vote.done(self.state, slot)
                self._record(Event("done", slot))

    @rule(node=NODES, tid=NUMBERS, fault=st.integers(0, 6))
    def inject_fault(self, node: int, tid: int, fault: int) -> None:
        """Change or drop a node's next entry, or cut its scan short."""
        ahead = self.ahead[node % len(self.ahead)]
        options: list[list[Entry]] = [ahead[1:], []]
        if ahead:
            options.append([Entry(error=EIO)])
            if (chain := ahead[0].chain).key is not None:
                copies = (chain._replace(tid=tid), chain._replace(error=ECHECK), chain._replace(bytes=2048))
                options += [[entry, *ahead[1:]] for entry in (*map(Entry, copies), Entry(chain, EIO))]
        ahead[:] = options[fault % len(options)]

    @rule(mode=st.sampled_from((NOWAIT, NOWAIT, NOWAIT | WAITALL)))
    def collect(self, mode: int) -> None:
        """Collect once, with the contracts."""
        self.state = vote.collect(self.state, mode, REPAIRED)
        self._record(Event("collect", mode=mode))

    @rule(seed=st.integers(0, 2**32))
    def vote_once(self, seed: int) -> None:
        """Check the steps of repairs on one call of check, with faults, among the same nodes."""
        self.drawn.append(random_call(Random(seed), self.run.types, self.run.nmasters))  # noqa: S311 - not a secret
        _check(self.drawn[-1])

    @invariant()
    def the_property_table_holds(self) -> None:
        """Require that no step of repairs makes the scan worse, and that only properties with a finding fail.

        The scan is completed first, because a lost entry shows only at the end.
        """
        rest = [Event("feed", slot, entry) for slot, entries in enumerate(self.ahead) for entry in entries]
        rest += [Event("done", slot) for slot, running in enumerate(self.state.running) if running]
        run = self.run._replace(events=(*self.run.events, *rest, *[COLLECT] * (KEYS + 1)))
        if not assumed(run):
            raise AssertionError(f"the scan breaks the assumptions: {_command(run)}")
        _check(run)
