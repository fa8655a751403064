"""The steps of `hammer2-cluster verify`. To add a check, add a Step to one of the two lists."""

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
    Step("check-proofs", _module("vote", "prove"), 75, Kind.PROVED, quick=True),
    Step("c-example", (*PROVE, "--source", "harnesses/example_cluster.c", *UPSTREAM_CHECK), 15, Kind.PROVED),
    Step("collect-interleavings", _module("vote", "explore"), 35, Kind.EXPLORED),
    Step("advice", _module("vote", "advice"), 15, Kind.EXPLORED, "the recommended repairs make nothing worse"),
    Step("callers", _module("vote", "callers"), 2, Kind.EXPLORED, "the findings that real callers reach"),
    Step("collect-random", _module("vote", "random"), 5, quick=True),
    Step("recorded-syncs", (*CHECK, "6000", RECORDED_SYNCS), 10, Kind.RECORDED, "resynchronization", quick=True),
    Step("sync-orders", _module("sync", "explore"), 45, Kind.EXPLORED),
    Step("sync-advice", _module("sync", "advice"), 10, Kind.EXPLORED),
    Step("sync-random", _module("sync", "random"), 10),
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
        25,
        Kind.EXPLORED,
        "resolve against a naive reference, up to 3 slots",
        ("numba",),
    ),
    Step(
        "proofs",
        (*PROVE, "equivalence", "induction", "counting", "sizes", "completeness", "master-count"),
        80,
        Kind.PROVED,
        "resolve equals its specification, and quorums intersect",
        ("cvc5",),
    ),
    Step("properties", _module("decision.matrix"), 45, Kind.PROVED, "resolve, 0 to 8 slots"),
    Step("mutation", (*PROVE, "--mutation", "--sample", "100"), 20, about="resolve"),
    Step("operations", _module("operations", "1", "8", "--quick"), 25, Kind.EXPLORED),
    Step("original-advice", _module("operations.advice"), 20, Kind.EXPLORED, "the safe order of the 2015 repairs"),
    Step("contracts", _module("contracts.check", "--confirmed"), 65, Kind.PROVED, "CrossHair", reusable=False),
    Step("survival", _module("survival"), 60, Kind.PROVED, "acknowledged writes and snapshots survive", ("cvc5",)),
    Step("calibration", _module("protocol.verification", "calibration"), 5, needs=LLVM, quick=True),
    Step("protocol", _module("protocol.verification", "protocol", "tree"), 25, Kind.EXPLORED, needs=LLVM),
    Step("schedules", _module("schedules"), 55, Kind.EXPLORED, needs=LLVM),
    Step("locking", _module("protocol.locking"), 5, Kind.EXPLORED, needs=LLVM),
    Step("state-machine", _module("stateful", "--depth", "1", "--runs", "10", "--bugs"), 30, Kind.EXPLORED),
    Step("findings", ("python", "-m", "hammer2_oracle.selfcheck.verify.defects"), 35, Kind.DEFECTS, quick=True),
)

VECTORS: Final = ("hammer2-cluster", "vectors", "--out", "build/vectors", "--strength", "--least", "75")
STORE_TESTS: Final = ("tests/cluster/filesystem", "tests/oracle/cli/store/test_kills.py", "tests/stateful")
PROTOCOL_MUTATION: Final = _module("protocol.mutation", "--seed", "1")
GENERATED_PORTS: Final = ("python", "-m", "hammer2_oracle.selfcheck.fuzz.ports")
DEEP_STEPS: tuple[Step, ...] = (
    Step("collect-deep", _module("vote", "explore", "--more-faults", "1"), 200, Kind.EXPLORED),
    Step("sync-derivation", _module("sync", "advice", "--derive"), 150, Kind.EXPLORED),
    Step(
        "every-configuration-deep",
        _module("decision.enumeration", "--deep"),
        160,
        Kind.EXPLORED,
        "up to 4 slots",
        ("numba",),
    ),
    Step("operations-deep", _module("operations"), 140, Kind.EXPLORED),
    Step("original-advice-deep", _module("operations.advice", "--slots", "6"), 60, Kind.EXPLORED),
    Step(
        "contracts-deep",
        _module("contracts.check"),
        100,
        about="CrossHair, which also searches the other contracts",
        reusable=False,
    ),
    Step("survival-deep", _module("survival", "--deep"), 45, Kind.PROVED, "the link for eight nodes"),
    Step("protocol-proofs", (*PROVE, "protocol"), 60, Kind.PROVED, "the status of nodes"),
    Step("protocol-deep", _module("protocol.verification", "--deep"), 300, Kind.EXPLORED, needs=LLVM),
    Step("protocol-decisions", _module("protocol.decisions"), 130, Kind.EXPLORED, needs=LLVM),
    Step("protocol-findings", _module("protocol.ablations", "--again"), 130, Kind.DEFECTS, needs=LLVM),
    Step("needs", _tool("needs", "--check"), 150, Kind.DEFECTS, needs=LLVM),
    Step("schedules-complete", _module("schedules", "--complete"), 130, Kind.EXPLORED, needs=LLVM),
    Step("schedules-deep", _module("schedules", "--deep", "--seconds", "3"), 180, needs=LLVM),
    Step(
        "state-machine-deep",
        _module("stateful", "--runs", "0", "--seconds", "60", "--seed", "1000"),
        130,
        Kind.EXPLORED,
    ),
    Step("reach", _module("stateful.reach"), 200),
    Step(
        "tested-claims", (*PYTEST, "-m", "claims and not hypothesis", "--ignore", "tests/cluster/test_service.py"), 120
    ),
    Step("store", ("hammer2-cluster", "fuzz", "--minutes", "1", "--seed", "1", *STORE_TESTS), 70),
    Step("stress", (*PYTEST, "--hypothesis-profile=nightly", "tests/cluster/test_service.py"), 80),
    Step("mutation-deep", (*PROVE, "--mutation"), 90, about="resolve"),
    Step("vote-mutation", _module("vote", "mutate", "--seconds", "40"), 50),
    Step("port-mutation", _tool("mutate_port"), 60),
    Step("generated-ports", (*GENERATED_PORTS, "--seed", "1", "--seconds", "60"), 70, about="the C prover"),
    Step("vectors-mutation", (*VECTORS, "--every", "10"), 40),
    Step("operations-mutation", _tool("mutate_operations", "properties", "--seconds", "30"), 480),
    Step("replay-mutation", _tool("mutate_operations", "replay", "--seconds", "15"), 60),
    Step("contracts-mutation", _module("contracts.mutation", "--most", "12", "--seconds", "30"), 50, reusable=False),
    Step("protocol-mutation", (*PROTOCOL_MUTATION, "protocol", "--seconds", "30"), 70, needs=LLVM),
    Step("tree-mutation", (*PROTOCOL_MUTATION, "tree", "--seconds", "20"), 40, needs=LLVM),
    Step("schedules-mutation", _module("schedules.ablation", "--seconds", "1"), 250),
    Step("claims-mutation", _tool("mutate_claims"), 50),
    Step("failures-mutation", _tool("mutate_store", "--of", "failures", "--seconds", "60"), 370),
    Step("survivors", _module("hunt_survivors", "--seconds", "0.5", "--runs", "10", "--total-seconds", "40"), 100),
)
NIGHTLY_STEPS: tuple[Step, ...] = ()
"""A released name. These steps are now deep ones."""

LEDGER: Final = Step("claims", _tool("claims", "--check"), 5, quick=True, reusable=False)
"""Part of every run: a claim without a check is a failure."""
RELEASED: Final = {
    "days": "state-machine-deep",
    "stateful": "state-machine-deep",
    "hostile-day": "stress",
    "vectors-all-mutants": "vectors-mutation",
    "failures-all-mutants": "failures-mutation",
}


def present_name(name: str) -> str:
    """Translate the released name of a step."""
    return RELEASED.get(name, name.replace("teeth", "mutation"))


def level(*, deep: bool = True, nightly: bool = True) -> tuple[Step, ...]:
    """Return the steps of a standard or deep run. ``nightly`` is the released name of ``deep``."""
    return *STEPS, *DEEP_STEPS * (deep or nightly), LEDGER


def selected(steps: Sequence[Step], names: Sequence[str]) -> list[Step]:
    """Return the named steps. Raise click.UsageError for an unknown name."""
    known = [step.name for step in steps]
    for name in names:
        if present_name(name) not in known:
            raise click.UsageError(f"no step is called {name!r}; there are: {', '.join(known)}")
    return [step for step in steps if step.name in map(present_name, names)]
