"""Released functions of ``covering_traces``. No vector set uses them: they include states that no caller produces."""

import lzma
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec import structs

from hammer2_oracle.conform.operation.case import OperationCase
from hammer2_oracle.conform.operation.checker import performances
from hammer2_oracle.conform.operation.generation import every_case
from hammer2_oracle.conform.operation.hypotheses import right_for
from hammer2_oracle.conform.port.messages import OperationQuestion
from hammer2_oracle.operations.kind import decode
from hammer2_oracle.operations.record import Trace
from hammer2_oracle.operations.recorder import record_case
from hammer2_oracle.operations.replay import check_trace
from hammer2_oracle.vectors.covering_traces import BranchWatch, adding_branches, alone, reachable_branches
from hammer2_proofs.original.operations.chain_model import NodeSpec
from hammer2_proofs.original.operations.programs import PROGRAMS
from hammer2_proofs.original.operations.search import Case, Coverage, World, runs
from hammer2_proofs.support.isolation import in_subprocess
from hammer2_proofs.support.paths import DATA
from hammer2_spec.original.semantics import REPAIRED, Semantics
from hammer2_spec.vocabulary import BrefType, Error

RARE: Final = [
    Case(
        "edit",
        PROGRAMS["edit"],
        "two masters with empty data blocks",
        World((NodeSpec(element=BrefType.DATA, bytes=0),) * 2, 2),
    )
]
"""Cases that reach branches which the standard worlds do not."""
RECORDED: Final = DATA / "golden" / "traces-public.jsonl.xz"
"""Traces recorded from the original."""


def covering_runs(kept: Sequence[Trace], semantics: Semantics, most_bad: int) -> list[Trace]:
    """Return runs with at most ``most_bad`` injected faults that cover branches which ``kept`` does not."""
    every = every_case()
    ways = reachable_branches(semantics)

    def work() -> list[tuple[int, tuple[int, ...]]]:
        watch = BranchWatch(kept, semantics, ways)
        number = {(case.program_name, case.world_name): n for n, case in enumerate(every)}
        return [
            (number[run.case.program_name, run.case.world_name], run.picks)
            for run in runs(every, semantics, most_bad, Coverage())
            if watch.took_new_branch()
        ]

    names = (
        (every[n], picks, f"{every[n].program_name} on {every[n].world_name}, {list(picks)}")
        for n, picks in in_subprocess(work)
    )
    made = (record_case(case, list(picks), semantics, name) for case, picks, name in names)
    return [trace for trace, whole in made if whole]


def covering_recordings(kept: Sequence[Trace], semantics: Semantics) -> list[Trace]:
    """Return recordings of the original that agree with the semantics and add coverage to ``kept``."""
    agreeing = (trace for trace in map(decode, _recorded()) if check_trace(trace, semantics) is None)
    return adding_branches(kept, semantics, agreeing)


def _recorded() -> Iterator[bytes]:
    with lzma.open(RECORDED) as lines:
        yield from lines


def covering_operations(kept: Sequence[Trace], semantics: Semantics, cases: Sequence[Case]) -> list[Trace]:
    """Return single operations that add coverage to ``kept``, in states that the repaired code reaches.

    The original aborts many programs early, so it reaches these states only when started in them.
    """

    def candidates() -> Iterator[Trace]:
        for name, performance in _performances(cases):
            for edit, question in edited(performance.question):
                right = right_for(semantics, performance._replace(question=question)) if edit else performance
                if right and (single := alone(right, semantics, name + edit)):
                    yield single

    return adding_branches(kept, semantics, candidates())


def _performances(cases: Sequence[Case]) -> Iterator[tuple[str, OperationCase]]:
    """Yield the fault-free operations, once for each sequence of call types."""
    seen = set()
    for case in cases:
        trace, _ = record_case(case, [], REPAIRED, "")
        for performance in performances(trace):
            op = performance.question.op
            calls = tuple(type(call).__struct_config__.tag for call in performance.calls)
            if (op, calls) not in seen:
                seen.add((op, calls))
                yield f"{op} on {case.world_name}, {len(seen)}", performance


def edited(question: OperationQuestion) -> Iterator[tuple[str, OperationQuestion]]:
    """Yield a test case, then variants with states that no program reaches."""
    yield "", question
    world = question.world
    clusters = {name: world.clusters.get(question.args.get(name, -1)) for name in ("cluster", "cparent")}
    members = {
        name: [n for n in cluster.slots if n is not None] if cluster else [] for name, cluster in clusters.items()
    }
    edits: dict[str, tuple[list[int], dict[str, Any]]] = {
        "its parents have errors": (members["cparent"], {"error": int(Error.IO)}),
        "one of its parents has an error": (members["cparent"][:1], {"error": int(Error.IO)}),
        "it has no parents": (members["cluster"], {"parent": None}),
        "it consists of tables of free space": (members["cluster"], {"type": int(BrefType.FREEMAP_NODE)}),
        "its data was freed": (members["cluster"], {"data": None}),
    }
    for name, (changed, fields) in edits.items():
        yield f", {name}", _with_chains(question, dict.fromkeys(changed, fields))
    ring = {n: {"type": int(BrefType.INDIRECT), "parent": n} for n in members["cluster"]}
    yield ", it consists of rings of block tables", _with_chains(question, ring)
    numbers = [n for n in map(question.args.get, clusters) if n in world.clusters]
    no_pfs = {n: structs.replace(world.clusters[n], pmp=None) for n in numbers}
    yield ", it has no PFS", structs.replace(question, world=structs.replace(world, clusters=world.clusters | no_pfs))


def _with_chains(question: OperationQuestion, changes: Mapping[int, Mapping[str, Any]]) -> OperationQuestion:
    chains = [structs.replace(chain, **changes.get(n, {})) for n, chain in enumerate(question.world.chains)]
    return structs.replace(question, world=structs.replace(question.world, chains=chains))


telling_runs = covering_runs
telling_records = covering_recordings
telling_performances = covering_operations
