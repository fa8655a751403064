"""Generate a vector set: valid decisions and traces, and an invalid variant of each.

The result depends only on the semantics, the seed and the size.

A port tests itself on the set: it must accept each valid record, and reject each invalid one. A *resolve vector* is one
call of resolve. Its input has ``s`` (slots), ``m`` (pfs_nmasters) and ``p`` (previous focus), and its output ``o``
(outcome), ``F`` (focus), ``e`` (error) and ``g`` (flags). An *operation trace* is the run of a test program on a small
initial cluster, a *world*; ``picks`` selects the chain layer's answers, and so the faults.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from random import Random
from typing import Any, Final, Literal, NamedTuple

import msgspec
from msgspec import UNSET, structs

from hammer2_cluster.original.resolve import resolve
from hammer2_oracle.conform.operation.generation import every_case, random_cases
from hammer2_oracle.conform.operation.outage_cases import WORLDS, outage_cases
from hammer2_oracle.conform.resolve import campaigns
from hammer2_oracle.decision.record import Vector, vector
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.kind import decode
from hammer2_oracle.operations.recorder import record_case
from hammer2_oracle.operations.replay import check_trace
from hammer2_oracle.protocol.scenarios import Size, edited_scenarios, right_coverage, scenarios, wrong_coverage
from hammer2_oracle.vectors.branches import decision_branches, operation_branches
from hammer2_oracle.vectors.covering_traces import adding_branches, single_steps
from hammer2_proofs.original.operations.chain_model import AFTER_A_FAILED_WRITE
from hammer2_proofs.original.operations.search import Script
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, MAXCLUSTER, ClusterFlag
from hammer2_spec.vote.configuration import FOREIGN, Configuration, Outcome

type Kind = Literal["resolve vector", "operation trace", "protocol trace"]
PRIME: Final = 23
"""The order of the covering array. It must be at least the number of member classes."""
NMASTERS: Final = (None, 0, 1, 2, 3, 4, 5, 8, 9, 255)
RUNS_WITH_FAULTS: Final = 2
"""The number of runs with random faults for each program and world."""
MAX_ANSWERS: Final = 60
LARGEST_ANSWER: Final = 3
EXAMPLES: Final = 200
"""The rounds of random calls, as many as ``conform`` has by default."""
QUICK_STEPS: Final = 500
"""The number of those calls in a quick set, apart from later ones that add a branch."""


class Part(NamedTuple):
    """The records of one file."""

    name: str
    kind: Kind
    accept: bool
    """Whether the records must be accepted, as opposed to rejected."""
    lines: list[bytes]
    coverage: dict[str, Any]


def parts(semantics: Semantics, size: Size, seed: int) -> Iterator[Part]:
    """Yield the files of a set."""
    vectors = resolve_vectors(semantics, size)
    covered = vector_coverage(vectors) | decision_branches(vectors, semantics)
    yield Part("resolve-accept.jsonl", "resolve vector", True, encoded(vectors), covered)
    wrong = [wrong_vector(vector, n) for n, vector in enumerate(vectors)]
    yield Part("resolve-reject.jsonl", "resolve vector", False, encoded(wrong), vector_coverage(wrong))
    traces = operation_traces(semantics, size, seed)
    covered = trace_coverage(traces) | operation_branches(traces, semantics)
    yield Part("traces-accept.jsonl", "operation trace", True, encoded(traces), covered)
    edited = [*unlike(wrong for n, trace in enumerate(traces) for wrong in wrong_traces(trace, semantics, n, seed))]
    coverage = {"edits": dict(sorted(Counter(trace.id.rpartition(": ")[2] for trace in edited).items()))}
    yield Part("traces-reject.jsonl", "operation trace", False, encoded(edited), coverage)
    found = scenarios(size, seed)
    yield Part("protocol-accept.jsonl", "protocol trace", True, encoded(found.legal), right_coverage(found))
    illegal = [*found.refused, *edited_scenarios(found, seed)]
    yield Part("protocol-reject.jsonl", "protocol trace", False, encoded(illegal), wrong_coverage(found, illegal))


def encoded(items: Iterable[msgspec.Struct]) -> list[bytes]:
    """Encode records as distinct lines."""
    return list(dict.fromkeys(map(msgspec.json.encode, items)))


# ---- decisions


def covering(count: int) -> Iterator[Configuration]:
    """Yield clusters of ``count`` slots in which every two slots hold every pair of member classes.

    Each row is a line y = ax + b modulo PRIME, and each column a value of x, so two columns and two values determine a
    row. Folding values onto fewer classes preserves this. Two extra columns choose the focus and ``pfs_nmasters``.
    """
    before = (ClusterFlag.LOCKED, ClusterFlag.LOCKED | CLUSTER_ZFLAGS, 2**31 | ClusterFlag.RDHARD)
    for a in range(PRIME):
        for b in range(PRIME):
            values = [(a * x + b) % PRIME for x in range(count + 2)]
            slots = tuple(campaigns.MEMBERS[value % len(campaigns.MEMBERS)] for value in values[:count])
            foci = [None, FOREIGN, *range(count)]
            prior = foci[values[count] % len(foci)]
            if prior is not None and prior != FOREIGN and not slots[prior].present:
                prior = None
            yield Configuration(slots, NMASTERS[values[-1] % len(NMASTERS)], prior, int(before[(a + b) % 3]))


def resolve_vectors(semantics: Semantics, size: Size) -> list[Vector]:
    """Return all small clusters, boundary values, ties, and covering arrays of larger clusters."""
    asked = [*campaigns.smoke(), *campaigns.small(2 if size == "full" else 1), *campaigns.edges(), *campaigns.rivals()]
    for count in range(3, MAXCLUSTER + 1) if size == "full" else (3, MAXCLUSTER):
        asked += covering(count)
    return [
        vector(configuration, resolve(*configuration, semantics), "a" if len(configuration.slots) <= 2 else "b")
        for configuration in dict.fromkeys(asked)
    ]


def wrong_vector(right: Vector, number: int) -> Vector:
    """Return a vector with one output field changed."""
    flags = (ClusterFlag.WRHARD, ClusterFlag.RDHARD, ClusterFlag.MSYNCED, ClusterFlag.SSYNCED)
    edits: list[dict[str, Any]] = [
        {"F": None if right.F is not None else 0},
        {"e": right.e ^ 1},
        {"g": right.g ^ flags[number // 4 % 4]},
        {"o": Outcome.OK.text if right.o != Outcome.OK.text else Outcome.KKASSERT_L510.text},
    ]
    return structs.replace(right, **edits[number % 4])


def vector_coverage(vectors: Sequence[Vector]) -> dict[str, Any]:
    """Count the vectors by their features."""
    return {
        "slots": tallied(len(vector.s) for vector in vectors),
        "outcomes": tallied(vector.o for vector in vectors),
        "without a PFS": sum(vector.m is None for vector in vectors),
        "foreign focus before": sum(vector.p == "foreign" for vector in vectors),
    }


def tallied(values: Iterable[object]) -> dict[str, int]:
    """Count values, sorted by their text."""
    counts = Counter(map(str, values))
    return {value: counts[value] for value in sorted(counts)}


# ---- operations


class _ScriptWithoutMarks(Script):
    """Leaves no unfilled block after a failed write, because only the marks protect against that."""

    def choose(self, question: str, answers: Sequence[str]) -> str:
        return answers[0] if question in AFTER_A_FAILED_WRITE else super().choose(question, answers)


def operation_traces(semantics: Semantics, size: Size, seed: int) -> list[records.Trace]:
    """Return runs of programs that each add a feature, then the outages and the random calls that ``conform`` makes."""
    random = Random(seed)  # noqa: S311 - reproducible, not secret
    seen: set[object] = set()
    kept = []
    for attempt in range(1 + RUNS_WITH_FAULTS if size == "full" else 1):
        for case in every_case():
            picks = [random.randint(0, LARGEST_ANSWER) for _ in range(MAX_ANSWERS)] if attempt else []
            name = f"{case.program_name} on {case.world_name}" + (f", bad day {attempt}" if attempt else "")
            script = Script(picks) if semantics.marked_nodes else _ScriptWithoutMarks(picks)
            trace, whole = record_case(case, script, semantics, name)
            new = features(trace, size) - seen
            if new and whole and not any(map(_passes_one_cluster_twice, trace.steps)):
                seen |= new
                kept.append(trace)
    kept += single_steps(outage_cases(semantics, worlds=WORLDS[:1] if size == "quick" else WORLDS), semantics)
    drawn = single_steps(random_cases(semantics, EXAMPLES, seed), semantics)
    kept += islice(drawn, QUICK_STEPS if size == "quick" else None)
    kept += adding_branches(kept, semantics, drawn)
    return [*unlike(kept)]


def _passes_one_cluster_twice(step: records.AnyStep) -> bool:
    """No filesystem makes such a call, and a language with exclusive references cannot express it."""
    parent = getattr(step.args, "cparent", None)
    return parent is not None and parent == getattr(step.args, "cluster", None)


def unlike(traces: Iterable[records.Trace]) -> Iterator[records.Trace]:
    """Drop duplicate traces, and number duplicate names."""
    contents: set[bytes] = set()
    names: Counter[str] = Counter()
    for trace in traces:
        content = msgspec.json.encode(structs.replace(trace, id=""))
        if content not in contents:
            contents.add(content)
            names[trace.id] += 1
            again = names[trace.id]
            yield trace if again == 1 else structs.replace(trace, id=f"{trace.id} ({again})")


def never_performed(traces: Iterable[records.Trace]) -> list[str]:
    """Return the operations that occur in no trace."""
    performed = {type(step).__struct_config__.tag for trace in traces for step in trace.steps}
    return sorted(records.OPERATIONS.keys() - performed)


def features(trace: records.Trace, size: Size) -> set[object]:
    """Return the operation, outcome and call types of each step."""
    found: set[object] = set()
    for step in trace.steps:
        op = type(step).__struct_config__.tag
        calls = [type(call).__struct_config__.tag for call in step.calls]
        found.add((op, step.outcome, tuple(calls) if size == "full" else frozenset(calls)))
    return found


def trace_coverage(traces: Sequence[records.Trace]) -> dict[str, Any]:
    """Count the steps by their features."""
    steps = [step for trace in traces for step in trace.steps]
    return {
        "steps": len(steps),
        "operations": tallied(type(step).__struct_config__.tag for step in steps),
        "operations never performed": never_performed(traces),
        "outcomes": tallied(step.outcome for step in steps),
        "calls": tallied(type(call).__struct_config__.tag for step in steps for call in step.calls),
    }


def wrong_traces(trace: records.Trace, semantics: Semantics, number: int, seed: int) -> Iterator[records.Trace]:
    """Yield the trace with one edit that makes its last step diverge, if any edit does."""
    random = Random(f"{seed} {number}")  # noqa: S311 - reproducible, not secret
    names = list(EDITS)
    for name in names[number % len(names) :] + names[: number % len(names)]:
        places = list(range(len(trace.steps)))
        random.shuffle(places)
        for n in places:
            step = EDITS[name](trace.steps[n])
            if step is None or type(step).__struct_config__.tag == "env":  # a port could not reject that step
                continue
            wrong = records.Trace(f"{trace.id}: {name}", trace.kind, trace.world, [*trace.steps[:n], step])
            try:
                wrong = decode(msgspec.json.encode(wrong))
            except msgspec.ValidationError:
                continue
            divergence = check_trace(wrong, semantics)
            if divergence is not None and divergence.step == n:
                yield wrong
                return


def _outcome(step: records.AnyStep) -> records.AnyStep | None:
    return structs.replace(step, outcome="ok" if step.outcome != "ok" else "fault")


def _result(step: records.AnyStep) -> records.AnyStep | None:
    result = getattr(step, "result", UNSET)
    return structs.replace(step, result=result ^ 1) if isinstance(result, int) else None


def _call_left_out(step: records.AnyStep) -> records.AnyStep | None:
    return structs.replace(step, calls=step.calls[:-1]) if step.calls else None


def _calls_exchanged(step: records.AnyStep) -> records.AnyStep | None:
    return structs.replace(step, calls=[*step.calls[1:], step.calls[0]]) if len(step.calls) > 1 else None


def _argument(step: records.AnyStep) -> records.AnyStep | None:
    for n, call in enumerate(step.calls):
        if hasattr(call, "flags"):
            return structs.replace(
                step, calls=[*step.calls[:n], structs.replace(call, flags=call.flags ^ 1), *step.calls[n + 1 :]]
            )
    return None


def _state(step: records.AnyStep) -> records.AnyStep | None:
    return structs.replace(step, state=records.State()) if step.state != records.State() else None


EDITS: Final[dict[str, Callable[[records.AnyStep], records.AnyStep | None]]] = {
    "another outcome": _outcome,
    "another result": _result,
    "a call left out": _call_left_out,
    "calls exchanged": _calls_exchanged,
    "another flag passed": _argument,
    "nothing changed": _state,
}
"""The edits that make a step invalid."""
