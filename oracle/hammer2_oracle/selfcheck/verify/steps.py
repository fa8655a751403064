"""The steps of `hammer2-cluster verify`. To add a check, add a Step to one of the three lists."""

from collections.abc import Sequence
from typing import Final

import click

from hammer2_oracle.selfcheck.verify.step import Kind, Step

PYTEST: Final = ("python", "-m", "pytest", "-q")
CHECK: Final = ("hammer2-cluster", "check", "--records")
PROVE: Final = ("hammer2-cluster", "prove")
UPSTREAM_CHECK: Final = ("--decision", "check", "--semantics", "upstream")
LLVM: Final = ("llvmlite",)


def _module(name: str, *arguments: str) -> tuple[str, ...]:
    return "python", "-m", f"hammer2_proofs.{name}", *arguments


def _tool(name: str, *arguments: str) -> tuple[str, ...]:
    return "python", f"tools/{name}.py", *arguments


RECORDED_VOTES: Final = ("data/golden/check-public.jsonl.xz", "data/golden/collect-public.jsonl.xz")
RECORDED_SYNCS: Final = "data/golden/sync-public.jsonl.xz"
STEPS: tuple[Step, ...] = (
    Step("recorded-votes", (*CHECK, "166007", *RECORDED_VOTES), 10, Kind.RECORDED, "check and collect", quick=True),
    Step("check-proofs", _module("vote", "prove"), 70, Kind.PROVED, quick=True),
    Step("c-example", (*PROVE, "--source", "harnesses/example_cluster.c", *UPSTREAM_CHECK), 25, Kind.PROVED),
    Step("collect-interleavings", _module("vote", "explore"), 40, Kind.EXPLORED),
    Step("advice", _module("vote", "advice"), 15, Kind.EXPLORED, "the recommended repairs make nothing worse"),
    Step("callers", _module("vote", "callers"), 2, Kind.EXPLORED, "the findings that real callers reach"),
    Step("collect-random", _module("vote", "random"), 10, quick=True),
    Step("recorded-syncs", (*CHECK, "6000", RECORDED_SYNCS), 15, Kind.RECORDED, "resynchronization", quick=True),
    Step("sync-orders", _module("sync", "explore"), 60, Kind.EXPLORED),
    Step("sync-advice", _module("sync", "advice"), 15, Kind.EXPLORED),
    Step("sync-random", _module("sync", "random"), 15),
    Step(
        "recorded-calls",
        (*CHECK, "90992", "data/golden/resolve-public.jsonl.xz"),
        10,
        Kind.RECORDED,
        "resolve (2015)",
        quick=True,
    ),
    Step(
        "recorded-traces",
        (*CHECK, "3120", "data/golden/traces-public.jsonl.xz"),
        10,
        Kind.RECORDED,
        "operations (2015)",
        quick=True,
    ),
    Step(
        "every-small-configuration",
        _module("decision.enumeration"),
        45,
        Kind.EXPLORED,
        "resolve against a naive reference, up to 4 slots",
        ("numba",),
    ),
    Step(
        "proofs",
        (*PROVE, "equivalence", "induction", "counting", "sizes", "completeness", "master-count"),
        110,
        Kind.PROVED,
        "resolve equals its specification, and quorums intersect",
        ("cvc5",),
    ),
    Step("properties", _module("decision.matrix"), 60, Kind.PROVED, "resolve, 0 to 8 slots"),
    Step("mutation", (*PROVE, "--mutation"), 90),
    Step("operations", _module("operations"), 130, Kind.EXPLORED),
    Step("original-advice", _module("operations.advice"), 25, Kind.EXPLORED, "the safe order of the 2015 repairs"),
    Step("contracts", _module("contracts.check"), 90, Kind.PROVED, "CrossHair"),
    Step("survival", _module("survival"), 90, Kind.PROVED, "acknowledged writes survive", ("cvc5",)),
    Step("calibration", _module("protocol.verification", "calibration"), 8, needs=LLVM, quick=True),
    Step("protocol", _module("protocol.verification", "protocol", "tree"), 180, Kind.EXPLORED, needs=LLVM),
    Step("schedules", _module("schedules"), 220, Kind.EXPLORED, needs=LLVM),
    Step("locking", _module("protocol.locking"), 10, Kind.EXPLORED, needs=LLVM),
    Step("state-machine", _module("stateful", "--bugs"), 130, Kind.EXPLORED),
    Step("findings", ("python", "-m", "hammer2_oracle.selfcheck.verify.defects"), 50, Kind.DEFECTS, quick=True),
)

VECTORS: Final = ("hammer2-cluster", "vectors", "--out", "build/vectors", "--strength", "--least", "75")
STORE_TESTS: Final = ("tests/cluster/filesystem", "tests/oracle/cli/store/test_kills.py", "tests/stateful")
DEEP_STEPS: tuple[Step, ...] = (
    Step(
        "tested-claims", (*PYTEST, "-m", "claims and not hypothesis", "--ignore", "tests/cluster/test_service.py"), 120
    ),
    Step("state-machine-deep", _module("stateful", "--depth", "3", "--runs", "1000"), 2400, Kind.EXPLORED),
    Step("reach", _module("stateful.reach"), 360),
    Step("collect-deep", _module("vote", "explore", "--more-faults", "1"), 600, Kind.EXPLORED),
    Step("vote-mutation", _module("vote", "mutate"), 600),
    Step("port-mutation", _tool("mutate_port"), 120),
    Step("original-advice-deep", _module("operations.advice", "--slots", "6"), 120, Kind.EXPLORED),
    Step("sync-derivation", _module("sync", "advice", "--derive"), 300, Kind.EXPLORED),
    Step("operations-deep", _module("operations", "2", "1"), 300, Kind.EXPLORED),
    Step("protocol-findings", _module("protocol.ablations", "--again"), 400, Kind.DEFECTS, needs=LLVM),
    Step("needs", _tool("needs", "--check"), 300, Kind.DEFECTS, needs=LLVM),
    Step("protocol-decisions", _module("protocol.decisions"), 300, Kind.EXPLORED, needs=LLVM),
    Step("protocol-proofs", (*PROVE, "protocol"), 150, Kind.PROVED),
    Step("protocol-deep", _module("protocol.verification", "--deep"), 900, Kind.EXPLORED, needs=LLVM),
    Step("contracts-mutation", _module("contracts.mutation", "--most", "12"), 240),
    Step(
        "protocol-mutation", _module("protocol.mutation", "protocol", "--sample", "120", "--seed", "1"), 300, needs=LLVM
    ),
    Step("tree-mutation", _module("protocol.mutation", "tree", "--least", "80"), 200, needs=LLVM),
    Step("every-configuration-deep", _module("decision.enumeration", "--deep"), 400, Kind.EXPLORED, needs=("numba",)),
    Step("store", (*PYTEST, "--hypothesis-profile=fuzz", *STORE_TESTS), 1000),
    Step("vectors-mutation", (*VECTORS, "--every", "10"), 120),
    Step("claims-mutation", _tool("mutate_claims"), 200),
    Step("failures-mutation", _tool("mutate_store", "--of", "failures", "--sample", "120"), 1200),
)

NIGHTLY: Final = (*PYTEST, "--hypothesis-profile=nightly")
SCHEDULES: Final = _module("schedules", "--jobs", "2")
NIGHTLY_STEPS: tuple[Step, ...] = (
    Step("schedules-complete", (*SCHEDULES, "--seconds", "3000", "--complete"), 3600, Kind.EXPLORED, needs=LLVM),
    Step("schedules-deep", (*SCHEDULES, "--deep"), 5700, Kind.EXPLORED, needs=LLVM),
    Step("schedules-mutation", _module("schedules.ablation"), 2400),
    Step("survivors", _module("hunt_survivors", "--seconds", "2", "--days", "50"), 3600),
    Step("operations-mutation", _tool("mutate_operations", "properties", "--sample", "300"), 1500),
    Step("replay-mutation", _tool("mutate_operations", "replay", "--sample", "300"), 1500),
    Step("stateful", (*NIGHTLY, "-n", "auto", "tests/proofs/stateful/test_random_runs.py"), 20000),
    Step("stress", (*NIGHTLY, "tests/cluster/test_service.py"), 900),
    Step("vectors-all-mutants", VECTORS, 1500),
    Step("failures-all-mutants", _tool("mutate_store", "--of", "failures"), 20000),
)

LEDGER: Final = Step("claims", _tool("claims", "--check"), 5, quick=True)
"""Part of every run: a claim without a check is a failure."""


def present_name(name: str) -> str:
    """Translate the released name of a step."""
    return {"days": "stateful", "hostile-day": "stress"}.get(name, name.replace("teeth", "mutation"))


def level(*, deep: bool = True, nightly: bool = True) -> tuple[Step, ...]:
    """Return the steps of a standard, deep or nightly run."""
    return *STEPS, *DEEP_STEPS * (deep or nightly), *NIGHTLY_STEPS * nightly, LEDGER


def selected(steps: Sequence[Step], names: Sequence[str]) -> list[Step]:
    """Return the named steps. Raise click.UsageError for an unknown name."""
    known = [step.name for step in steps]
    for name in names:
        if present_name(name) not in known:
            raise click.UsageError(f"no step is called {name!r}; there are: {', '.join(known)}")
    return [step for step in steps if step.name in map(present_name, names)]
