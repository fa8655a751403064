"""The steps of `hammer2-cluster verify`. To add a check, add a Step to one of the two lists."""

from collections.abc import Sequence
from datetime import UTC, datetime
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


def _recordings(count: int, *kinds: str) -> tuple[str, ...]:
    return *CHECK, str(count), *(f"data/golden/{kind}-public.jsonl.xz" for kind in kinds)


CURRENT_RECORDINGS: Final = 172_007
ORIGINAL_RECORDINGS: Final = 94_112
STEPS: tuple[Step, ...] = (
    Step(
        "recorded-current",
        _recordings(CURRENT_RECORDINGS, "check", "collect", "sync"),
        25,
        Kind.RECORDED,
        f"The reference agrees with {CURRENT_RECORDINGS:,} recordings of today's code",
        quick=True,
    ),
    Step(
        "recorded-original",
        _recordings(ORIGINAL_RECORDINGS, "resolve", "traces"),
        15,
        Kind.RECORDED,
        f"The reference agrees with {ORIGINAL_RECORDINGS:,} recordings of the 2015 code",
        quick=True,
    ),
    Step(
        "survival",
        _module("survival"),
        60,
        Kind.PROVED,
        "The protocol keeps acknowledged writes while a majority survives",
        ("cvc5",),
    ),
    Step(
        "check-proofs",
        _module("vote", "prove"),
        75,
        Kind.PROVED,
        "The repaired cluster_check has all its properties",
        quick=True,
    ),
    Step(
        "c-example",
        (*PROVE, "--source", "harnesses/example_cluster.c", *UPSTREAM_CHECK),
        15,
        Kind.PROVED,
        "The example port's C equals the reference, for up to 4 nodes",
        reusable=False,
    ),
    Step(
        "proofs",
        (*PROVE, "equivalence", "induction", "counting", "sizes", "completeness", "master-count"),
        80,
        Kind.PROVED,
        "resolve equals its specification, and any two quorums overlap",
        ("cvc5",),
    ),
    Step(
        "properties",
        _module("decision.matrix"),
        45,
        Kind.PROVED,
        "The repaired resolve has all its quorum and focus properties",
    ),
    Step(
        "contracts",
        _module("contracts.check", "--confirmed"),
        65,
        Kind.PROVED,
        "The contracts of small functions hold on every path",
    ),
    Step(
        "collect-interleavings",
        _module("vote", "explore"),
        35,
        Kind.EXPLORED,
        "The repaired xop_collect is right in every order of answers",
    ),
    Step("advice", _module("vote", "advice"), 15, Kind.EXPLORED, "No recommended repair makes today's vote worse"),
    Step(
        "callers",
        _module("vote", "callers"),
        2,
        Kind.EXPLORED,
        "A model of the vote's callers shows which defects they reach",
    ),
    Step(
        "sync-orders",
        _module("sync", "explore"),
        25,
        Kind.EXPLORED,
        "Patched and redesigned, resynchronization is right in any order",
    ),
    Step(
        "sync-advice",
        _module("sync", "advice"),
        10,
        Kind.EXPLORED,
        "No recommended repair makes resynchronization worse",
    ),
    Step(
        "every-small-configuration",
        _module("decision.enumeration"),
        25,
        Kind.EXPLORED,
        "resolve agrees with a naive version, for up to 3 nodes",
        ("numba",),
    ),
    Step(
        "operations",
        _module("operations", "1", "8", "--quick"),
        25,
        Kind.EXPLORED,
        "The repaired 2015 operations keep their contracts under faults",
    ),
    Step(
        "original-advice",
        _module("operations.advice"),
        20,
        Kind.EXPLORED,
        "No recommended repair makes the 2015 code worse",
    ),
    Step(
        "protocol",
        _module("protocol.verification", "protocol", "tree"),
        25,
        Kind.EXPLORED,
        "The protocol is safe, and all nodes catch up once faults stop",
        LLVM,
    ),
    Step(
        "schedules",
        _module("schedules"),
        55,
        Kind.EXPLORED,
        "The store's replication code follows the protocol under faults",
        LLVM,
    ),
    Step(
        "locking",
        _module("protocol.locking"),
        5,
        Kind.EXPLORED,
        "The node lock keeps two clients from using stale data",
        LLVM,
    ),
    Step(
        "findings",
        ("python", "-m", "hammer2_oracle.selfcheck.verify.defects"),
        35,
        Kind.DEFECTS,
        "Every listed defect is reproduced by its counterexample",
        quick=True,
    ),
    Step(
        "state-machine",
        _module("stateful", "--depth", "1", "--runs", "10", "--bugs"),
        30,
        about="The simulated store survives faults; injected bugs are caught",
    ),
    Step(
        "collect-random",
        _module("vote", "random"),
        5,
        about="The results for the vote hold on random larger clusters",
        quick=True,
    ),
    Step(
        "sync-random", _module("sync", "random"), 10, about="The advice on resynchronization holds on random clusters"
    ),
    Step(
        "mutation",
        (*PROVE, "--mutation", "--sample", "100"),
        20,
        about="The proofs detect random bugs that are injected into resolve",
    ),
    Step(
        "calibration",
        _module("protocol.verification", "calibration"),
        5,
        about="The model checker finds the known number of states of a model",
        needs=LLVM,
        quick=True,
    ),
)

DAILY_SEED: Final = str(1000 * datetime.now(UTC).toordinal())
"""The seed of the deep steps that draw a sample. Days are far apart, because some steps also use the next seeds."""


def _sampled(mutants: int, least_percent: int) -> tuple[str, ...]:
    """Return the options of a mutation run. It has no time budget, which one slow mutant could use up."""
    return "--sample", str(mutants), "--least", str(least_percent), "--seed", DAILY_SEED


VECTORS: Final = ("hammer2-cluster", "vectors", "--out", "build/vectors", "--strength", "--least", "75")
STORE_TESTS: Final = ("tests/cluster/filesystem", "tests/oracle/cli/store/test_kills.py", "tests/stateful")
GENERATED_PORTS: Final = ("python", "-m", "hammer2_oracle.selfcheck.fuzz.ports")
DEEP_STEPS: tuple[Step, ...] = (
    Step(
        "survival-deep",
        _module("survival", "--deep"),
        45,
        Kind.PROVED,
        "The store's actions follow the proved protocol on 8 nodes",
    ),
    Step(
        "protocol-proofs",
        (*PROVE, "protocol"),
        60,
        Kind.PROVED,
        "The protocol reports the status of three masters truthfully",
    ),
    Step(
        "collect-deep",
        _module("vote", "explore", "--more-faults", "1"),
        200,
        Kind.EXPLORED,
        "The repaired xop_collect is right with one more fault",
    ),
    Step(
        "sync-deep",
        _module("sync", "explore", "--deep"),
        120,
        Kind.EXPLORED,
        "The results for resynchronization hold within larger bounds",
    ),
    Step(
        "sync-derivation",
        _module("sync", "advice", "--derive"),
        70,
        Kind.EXPLORED,
        "No further repair of resynchronization is safe",
    ),
    Step(
        "every-configuration-deep",
        _module("decision.enumeration", "--deep"),
        160,
        Kind.EXPLORED,
        "resolve agrees with a naive version, for up to 4 nodes",
        ("numba",),
    ),
    Step(
        "operations-deep",
        _module("operations"),
        140,
        Kind.EXPLORED,
        "The 2015 operations keep their contracts under two faults",
    ),
    Step(
        "original-advice-deep",
        _module("operations.advice", "--slots", "6"),
        60,
        Kind.EXPLORED,
        "No recommended repair makes resolve worse, for up to 6 nodes",
    ),
    Step(
        "protocol-deep",
        _module("protocol.verification", "--deep"),
        300,
        Kind.EXPLORED,
        "The protocol is safe and makes progress at larger bounds",
        LLVM,
    ),
    Step(
        "protocol-decisions",
        _module("protocol.decisions"),
        130,
        Kind.EXPLORED,
        "resolve is right in the states that the protocol reaches",
        LLVM,
    ),
    Step(
        "schedules-complete",
        _module("schedules", "--complete"),
        130,
        Kind.EXPLORED,
        "The replication code follows the protocol in larger scenarios",
        LLVM,
    ),
    Step(
        "protocol-findings",
        _module("protocol.ablations", "--again"),
        130,
        Kind.DEFECTS,
        "A new search finds the stored defects of the 2015 design",
        LLVM,
    ),
    Step(
        "needs",
        _tool("needs", "--check"),
        150,
        Kind.DEFECTS,
        "Without each repair, the listed properties fail",
        LLVM,
    ),
    Step("contracts-deep", _module("contracts.check"), 100, about="A search refutes none of the other contracts"),
    Step(
        "schedules-deep",
        _module("schedules", "--deep", "--seconds", "3"),
        180,
        about="A partial search of the largest scenarios finds no violation",
        needs=LLVM,
    ),
    Step(
        "state-machine-deep",
        _module("stateful", "--runs", "0", "--seconds", "60", "--seed", DAILY_SEED),
        130,
        about="The simulated store passes every pair of steps, and new runs",
    ),
    Step(
        "injected-bugs",
        _tool("find_injected_bugs"),
        300,
        about="Fuzzing has found each bug that is injected into the store",
    ),
    Step("reach", _module("stateful.reach"), 200, about="The simulation reaches rare situations and the code in use"),
    Step(
        "tested-claims",
        (*PYTEST, "-m", "claims and not hypothesis", "--ignore", "tests/cluster/test_service.py"),
        120,
        about="The tests of the 2015 comments' promises pass",
    ),
    Step(
        "store",
        (*PYTEST, "-m", "hypothesis", f"--hypothesis-seed={DAILY_SEED}", *STORE_TESTS),
        120,
        about="All of the store's property-based tests pass with a new seed",
    ),
    Step(
        "stress",
        (*PYTEST, "--hypothesis-profile=nightly", "tests/cluster/test_service.py"),
        80,
        about="The store survives faults on real threads",
    ),
    Step(
        "generated-ports",
        (*GENERATED_PORTS, "--seed", DAILY_SEED, "--seconds", "60"),
        70,
        about="The C prover proves no wrong port among random ones",
        reusable=False,
    ),
    Step("mutation-deep", (*PROVE, "--mutation"), 90, about="The proofs detect every mutant that changes resolve"),
    Step(
        "vote-mutation",
        _module("vote", "mutate", *_sampled(300, 92)),
        60,
        about="The vote's checks detect most mutants of it",
    ),
    Step(
        "port-mutation",
        _tool("mutate_port"),
        60,
        about="conform misses no mutant of the C example without a reason",
        reusable=False,
    ),
    Step("vectors-mutation", (*VECTORS, "--every", "10"), 40, about="The test vectors detect most mutants"),
    Step(
        "operations-mutation",
        _tool("mutate_operations", "properties", *_sampled(150, 75)),
        650,
        about="The operations' contracts detect most mutants of them",
    ),
    Step(
        "replay-mutation",
        _tool("mutate_operations", "replay", *_sampled(300, 93)),
        70,
        about="The recorded traces detect most mutants of the operations",
    ),
    Step(
        "contracts-mutation",
        _module("contracts.mutation", "--most", "12", "--least", "80", "--seed", DAILY_SEED),
        160,
        about="The proved contracts detect most mutants of their functions",
    ),
    Step(
        "protocol-mutation",
        _module("protocol.mutation", *_sampled(150, 65)),
        200,
        about="The protocol's properties detect most mutants of it",
        needs=LLVM,
    ),
    Step(
        "schedules-mutation",
        _module("schedules.ablation", "--seconds", "1"),
        250,
        about="Each safety mechanism of the store is needed, or has a reason",
    ),
    Step("claims-mutation", _tool("mutate_claims"), 50, about="Breaking a promise about failures fails its test"),
    Step(
        "failures-mutation",
        _tool("mutate_store", "--of", "failures", *_sampled(40, 65)),
        900,
        about="The tests detect most mutants of the failure handling",
    ),
    Step(
        "survivors",
        _module("hunt_survivors", "--seconds", "0.5", "--runs", "10", "--total-seconds", "40", "--seed", DAILY_SEED),
        100,
        about="A few mutants that the tests miss are found, or have a reason",
    ),
)
NIGHTLY_STEPS: tuple[Step, ...] = ()
"""A released name. These steps are now deep ones."""

LEDGER: Final = Step(
    "claims",
    _tool("claims", "--check"),
    5,
    about="Every promise in the 2015 comments has a check",
    quick=True,
    reusable=False,
)
"""Part of every run: a claim without a check is a failure."""
RELEASED: Final = {
    "days": "state-machine-deep",
    "stateful": "state-machine-deep",
    "hostile-day": "stress",
    "vectors-all-mutants": "vectors-mutation",
    "failures-all-mutants": "failures-mutation",
    "tree-mutation": "protocol-mutation",
    "recorded-votes": "recorded-current",
    "recorded-syncs": "recorded-current",
    "recorded-calls": "recorded-original",
    "recorded-traces": "recorded-original",
}


def present_name(name: str) -> str:
    """Translate the released name of a step."""
    name = name.replace("teeth", "mutation")
    return RELEASED.get(name, name)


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
