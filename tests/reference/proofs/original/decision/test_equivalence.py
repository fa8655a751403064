"""resolve is proved equal to its specification, and each injected bug is refuted by the right obligation."""

import ast
import random
import types
from collections import Counter
from pathlib import Path
from typing import cast

import pytest
import z3

import hammer2_cluster.original.resolve
from hammer2_proofs.original.decision import equivalence
from hammer2_proofs.quorum.inputs import any_configuration
from hammer2_proofs.smt.obligations import Status, discharge
from hammer2_proofs.smt.source import load
from hammer2_proofs.smt.values import conjunction
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import RESOLVE_REPAIRS, Semantics
from hammer2_spec.vocabulary import MAXCLUSTER
from hammer2_spec.vote.configuration import FOREIGN, Configuration, Slot, validate

TEXT = Path(hammer2_cluster.original.resolve.__file__).read_text()


def with_bug(old: str, new: str) -> types.ModuleType:
    """Load resolve with one change to its source."""
    assert TEXT.count(old) == 1, old
    module = types.ModuleType("injected")
    vars(module).update(load(TEXT.replace(old, new), f"<planted: {hash(new)}>"))
    return module


def refuted(program: types.ModuleType, count: int, about: str = "") -> dict[str, str]:
    """Return the refuted obligations about a function, with their counterexamples.

    If one field always differs, the obligations for later fields are vacuous.
    """
    asked = [
        obligation for obligation in equivalence.obligations(program, [count]) if obligation.name.startswith(about)
    ]
    results = [discharge(obligation) for obligation in asked]
    assert {result.status for result in results} <= {Status.PROVED, Status.REFUTED, Status.VACUOUS}
    return {result.name: result.detail for result in results if result.status is Status.REFUTED}


@pytest.mark.long
@pytest.mark.parametrize("count", range(5))
def test_resolve_equals_its_specification(count: int) -> None:
    for obligation in equivalence.obligations(counts=[count]):
        for solver in obligation.solvers:
            assert discharge(obligation, solver).status is Status.PROVED, (obligation.name, solver)


@pytest.mark.long
def test_obligations_cover_every_size_function_and_field() -> None:
    names = [obligation.name for obligation in equivalence.obligations()]
    assert len(set(names)) == len(names)
    for count in range(MAXCLUSTER + 1):
        asked = {name.partition(": ")[2] for name in names if name.startswith(f"resolve, {counted(count, 'slot')}: ")}
        assert asked >= {
            "outcome", "focus", "error", "WRHARD", "RDHARD", "WRSOFT", "RDSOFT", "MSYNCED", "SSYNCED", "the other flags"
        }  # fmt: skip
        assert {
            f"quorum, {counted(count, 'slot')}: {field}" for field in ("tid", "nmasters", "ttlmasters", "reached")
        } <= {*names}
        assert f"votes_for, {counted(count, 'slot')}: result" in names
        assert count == 0 or any(name.startswith(f"choose, {counted(count, 'slot')}: never") for name in names)
    assert {f"resolve uncut, {counted(count, 'slot')}: focus" for count in range(equivalence.UNCUT + 1)} <= {*names}


BUGS = {
    "one vote too few is enough": (
        "nquorum = pfs_nmasters // 2 + 1", "nquorum = pfs_nmasters // 2",
        1, "quorum, 1 slot: reached",
    ),
    "half the masters are rounded up": (
        "pfs_nmasters // 2", "(pfs_nmasters + 1) // 2",
        1, "quorum, 1 slot: reached",
    ),
    "errored masters vote": (
        "slot.error == 0 or not", "slot.error != 1 or not",
        1, "votes_for, 1 slot: result",
    ),
    "a vote is counted twice": (
        "slot.tid == tid:\n            nmasters += 1", "slot.tid == tid:\n            nmasters += 2",
        1, "votes_for, 1 slot: result",
    ),
    "the lower tid wins": (
        "slot.tid > quorum_tid", "slot.tid < quorum_tid",
        2, "quorum, 2 slots: tid",
    ),
    "tids wrap at 2^63": (
        "quorum_tid < slot.tid or", "quorum_tid < slot.tid - 0x8000000000000000 or",
        2, "quorum, 2 slots: tid",
    ),
    "the first soft master stays": (
        "if focus_type != PfsType.SOFT_MASTER or outranks(slot, focus_tid, error):", "if focus_type == PfsType.NONE:",
        2, "choose, 2 slots: focus",
    ),
    "error numbers are compared the wrong way": (
        "return slot.error < error", "return slot.error > error",
        2, "choose, 2 slots: focus",
    ),
    "a flag too much is cleared": (
        "(flags & ~CLUSTER_ZFLAGS)", "(flags & ~0x7F00)",
        0, "choose, 0 slots: the other flags",
    ),
    "a flag is not cleared": (
        "(flags & ~CLUSTER_ZFLAGS)", "(flags & ~0x1F00)",
        1, "choose, 1 slot: SSYNCED",
    ),
    "slaves are synced without being there": (
        "if nslaves == ttlslaves:", "if nslaves != ttlslaves:",
        0, "choose, 0 slots: SSYNCED",
    ),
    "the assertion comes first": (
        "len(slots) > 0", "len(slots) >= 0",
        0, "resolve, 0 slots: outcome",
    ),
    "the passes are mixed up": (
        "agreed = quorum(slots, pfs_nmasters, semantics)", "agreed = quorum(slots, 3, semantics)",
        2, "resolve, 2 slots: WRHARD",
    ),
    "None is taken for a number": (
        "if pfs_nmasters is not None:", "if len(slots) >= 0:",
        0, "quorum, 0 slots: never None",
    ),
    "an index may be outside": (
        "if focus is None and semantics.no_focus_error:",
        "if slots[0 if focus is None else focus].error > 0 and semantics.no_focus_error:",
        1, "choose, 1 slot: never an index outside 0..0",
    ),
}  # fmt: skip


@pytest.mark.long
@pytest.mark.parametrize("bug", BUGS)
def test_injected_bug_is_refuted_by_the_expected_obligation(bug: str) -> None:
    old, new, count, name = BUGS[bug]
    found = refuted(with_bug(old, new), count)
    culprits = [detail for obligation, detail in found.items() if obligation.startswith(name)]
    assert culprits, f"{name} should be refuted, but {[*found]} is"
    assert all("\nreturns " in detail for detail in culprits)
    assert all(f"{name.partition(',')[0]}(" in detail for detail in culprits)


FURTHER_BUGS = [
    ("quorum_tid < slot", "quorum_tid <= slot"),
    ("ttlmasters += 1", "ttlmasters += 2"),
    ("slot.tid == tid:", "slot.tid >= tid:"),
    ("or outranks(", "or not outranks("),
    ("focus is None or focus_type == PfsType.SLAVE", "focus is None or focus_type == PfsType.MASTER"),
    ("KKASSERT_L510, focus, error, flags", "KKASSERT_L510, focus, slot.error, flags"),
    ("KKASSERT_L520, focus, error, flags", "KKASSERT_L520, focus, error, nflags"),
    ("focus_tid = 0\n    error = 0", "focus_tid = 0\n    error = 1"),
    ("count += 1", "count += 2"),
    ("(slots) // 2 + 1", "(slots) // 2"),
    ("not semantics.sound_votes", "not semantics.fresh_focus"),
    ("nslaves == ttlslaves", "nslaves <= ttlslaves"),
    ("flags & ~CLUSTER_ZFLAGS", "flags"),
    ("nflags = 0\n", "nflags = 1\n"),
    ("= quorum(slots, pfs_nmasters,", "= quorum(slots, None,"),
    ("KKASSERT_L408, prior, 0", "KKASSERT_L408, prior, 1"),
    ("configured_masters(slots) // 2 + 1", "min(configured_masters(slots) // 2 + 1, 3)"),
    ("nmasters >= nquorum", "nmasters > nquorum"),
    ("ttlslaves += 1", "ttlslaves -= 1"),
    ("slot.error < error", "slot.error <= error"),
    ("slot.tid > tid", "slot.tid < tid"),
]


@pytest.mark.long
@pytest.mark.parametrize(("old", "new"), FURTHER_BUGS)
def test_further_bug_is_refuted_for_some_size(old: str, new: str) -> None:
    assert old in TEXT
    program = with_bug(TEXT, TEXT.replace(old, new, 1))
    assert any(discharge(obligation).status is Status.REFUTED for obligation in equivalence.obligations(program))


def test_resolve_repairs_are_the_switches_that_resolve_reads() -> None:
    read = {node.attr for node in ast.walk(ast.parse(TEXT)) if isinstance(node, ast.Attribute)}
    assert read & set(Semantics._fields) == {*RESOLVE_REPAIRS, "counted_masters"}


@pytest.mark.slow
def test_bug_that_needs_eight_slots_is_found() -> None:
    program = with_bug(
        "slot.tid == tid:\n            nmasters += 1", "slot.tid == tid:\n            nmasters = min(nmasters + 1, 7)"
    )
    assert not refuted(program, 7, "votes_for")
    [(name, detail)] = refuted(program, 8, "votes_for").items()
    assert name == "votes_for, 8 slots: result"
    assert detail.endswith("returns    7\nspecified  8")


@pytest.mark.slow
def test_domain_of_the_proofs_is_that_of_valid_configurations() -> None:
    draw = random.Random(20150330)
    seen: Counter[bool] = Counter()
    for _ in range(600):
        count = draw.randrange(4)
        edge = [draw.random() < 0.1 for _ in range(4)]
        slots = tuple(
            Slot(
                draw.random() < 0.7,
                draw.choice((0, 255, -1, 256)) if edge[0] else draw.randrange(256),
                draw.choice((0, 2**64 - 1, -1, 2**64)) if edge[1] else draw.randrange(2**64),
                draw.choice((-(2**31), 2**31 - 1, 2**31, -(2**31) - 1)) if edge[2] else draw.randrange(-5, 5),
            )
            for _ in range(count)
        )
        nmasters = draw.choice((0, 255, -1, 256)) if edge[3] else draw.randrange(256)
        prior = draw.choice((None, FOREIGN, 0, 1, 2, 3, -2))
        configuration = Configuration(slots, nmasters, prior, draw.getrandbits(32))
        try:
            validate(configuration)
            valid = True
        except ValueError:
            valid = False
        symbolic, domain = any_configuration(count)
        holds = z3.simplify(z3.substitute(cast(z3.BoolRef, conjunction(*domain)), *pairs(symbolic, configuration)))
        assert z3.is_true(holds) == valid, configuration
        seen[valid] += 1
    assert min(seen.values()) > 100


def pairs(symbolic: Configuration, concrete: Configuration) -> list[tuple[z3.ExprRef, z3.ExprRef]]:
    """Pair the variables of a symbolic configuration with their values in a concrete one."""
    found = [
        (z3.Bool("no_prior"), z3.BoolVal(concrete.prior is None)),
        (z3.Int("prior"), z3.IntVal(concrete.prior or 0)),
    ]
    found += [(z3.Int("nmasters"), z3.IntVal(concrete.pfs_nmasters or 0))]
    for variables, slot in zip(symbolic.slots, concrete.slots, strict=True):
        found += [(variables.present, z3.BoolVal(slot.present))]
        found += [(x, z3.IntVal(value)) for x, value in zip(variables[1:], slot[1:], strict=True)]
    return found
