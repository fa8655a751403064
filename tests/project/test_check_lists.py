"""A second copy of the lists of checks, so that none is dropped unnoticed."""

import ast
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from hammer2_oracle.selfcheck.verify.steps import DEEP_STEPS, STEPS
from hammer2_proofs.engines.smt.obligations import SOLVERS, Obligation, Wanted
from hammer2_proofs.original.decision import (
    completeness,
    counting,
    equivalence,
    induction,
    inputs,
    naive,
    property_proofs,
    sizes,
)
from hammer2_proofs.original.decision.induction import specification as induction_specification
from hammer2_proofs.original.decision.mutation import LEAST_ASKED, LEAST_MUTANTS, SAMPLE
from hammer2_proofs.proving import FAMILIES
from hammer2_proofs.store.protocol import induction as protocol_induction
from hammer2_proofs.store.protocol import verification
from hammer2_proofs.store.protocol.models import build
from hammer2_proofs.store.protocol.mutation import EXPLORATIONS, TREES
from hammer2_proofs.store.schedules.scenarios import COMPLETE
from hammer2_spec.original.decision.properties import PROPERTIES, hypothesis_of
from hammer2_spec.original.semantics import REPAIRED
from hammer2_spec.store.protocol.inductive import CONSEQUENCES, INDUCTIVE
from hammer2_spec.store.protocol.model import (
    ACTIONS,
    BEGIN_AGAIN,
    ELECT_FREELY,
    INVARIANTS,
    NONATOMIC_READS,
    PARTITION,
    SOFT_MASTER,
    STEP_INVARIANTS,
    STEPS_OF_NONATOMIC_READS,
    STEPS_OF_SOFT_MASTERS,
    TWO_CLIENTS,
)
from tests.support.paths import ROOT

COMMANDS = {
    "recorded-current": "hammer2-cluster check --records 172007 data/golden/check-public.jsonl.xz "
    "data/golden/collect-public.jsonl.xz data/golden/sync-public.jsonl.xz",
    "check-proofs": "python -m hammer2_proofs.upstream.vote prove",
    "c-example": "hammer2-cluster prove --source harnesses/example_cluster.c --decision check --semantics upstream",
    "collect-interleavings": "python -m hammer2_proofs.upstream.vote explore",
    "advice": "python -m hammer2_proofs.upstream.vote advice",
    "callers": "python -m hammer2_proofs.upstream.vote callers",
    "collect-random": "python -m hammer2_proofs.upstream.vote random",
    "recorded-original": "hammer2-cluster check --records 94112 data/golden/resolve-public.jsonl.xz "
    "data/golden/traces-public.jsonl.xz",
    "every-small-configuration": "python -m hammer2_proofs.original.decision.enumeration",
    "proofs": "hammer2-cluster prove equivalence induction counting sizes completeness master-count",
    "properties": "python -m hammer2_proofs.original.decision.matrix",
    "mutation": "hammer2-cluster prove --mutation --sample 100",
    "operations": "python -m hammer2_proofs.original.operations 1 8 --quick",
    "contracts": "python -m hammer2_proofs.original.contracts.check --confirmed",
    "calibration": "python -m hammer2_proofs.store.protocol.verification calibration",
    "protocol": "python -m hammer2_proofs.store.protocol.verification protocol tree",
    "schedules": "python -m hammer2_proofs.store.schedules",
    "findings": "python -m hammer2_oracle.selfcheck.verify.defects",
}
DEEP_CHECKS = [
    "survival --deep",
    "contracts.check$",
    "contracts.mutation",
    "vote explore --more-faults",
    "vote mutate",
    "sync explore --deep",
    "sync advice --derive",
    "enumeration --deep",
    "operations$",
    "operations.advice --slots 6",
    "schedules --complete",
    "schedules --deep",
    "schedules.ablation",
    "stateful --runs",
    "stateful.reach",
    "prove --mutation$",
    "prove protocol",
    "protocol.ablations --again",
    "protocol.decisions",
    "protocol.mutation",
    "protocol.verification --deep",
    "vectors .* --mutation",
    "fuzz.ports",
    "pytest .* claims or hypothesis",
    "pytest .*test_service",
    "needs.py --check",
    "find_injected_bugs.py",
    "mutate_claims.py",
    "mutate_operations.py properties",
    "mutate_operations.py replay",
    "mutate_port.py",
    "mutate_store.py",
]
PROPERTY_NAMES = [
    "no_configuration_ends_in_an_assertion",
    "a_cluster_without_a_pfs_is_readable_and_writable",
    "hard_access_needs_a_majority_of_sound_masters_at_one_tid",
    "a_majority_of_sound_masters_at_one_tid_is_enough",
    "an_errored_master_is_never_the_focus",
    "an_errored_slave_is_never_the_focus",
    "a_focused_master_or_slave_is_at_the_tid_of_the_quorum",
    "a_slave_is_the_focus_only_where_no_master_will_do",
    "a_soft_master_always_wins",
    "a_soft_slave_wins_over_all_but_a_soft_master",
    "no_like_member_outranks_the_focus",
    "the_super_root_is_readable_and_writable",
    "msynced_means_that_all_masters_are_at_the_quorum",
    "ssynced_means_that_all_slaves_are_at_the_quorum",
    "reading_goes_through_a_sound_focus",
    "writing_goes_through_a_focus_that_may_be_written",
    "what_cannot_be_read_is_an_error",
    "an_error_grants_no_access",
    "the_error_is_that_of_the_focus",
    "the_focus_is_none_or_a_member",
    "no_other_flag_changes",
    "the_focus_has_a_part_in_the_cluster",
    "the_super_root_wins_over_all_that_is_not_soft",
    "writing_softly_is_for_a_sound_soft_master",
    "reading_softly_is_for_a_sound_soft_focus",
    "reading_hard_is_for_a_sound_master_slave_or_super_root",
    "writing_hard_is_for_a_sound_master_or_super_root",
    "where_there_is_no_focus_the_error_says_so",
    "two_views_that_may_both_write_share_a_sound_master",
    "two_views_of_one_moment_focus_one_tid",
    "an_added_master_takes_nothing_away",
    "an_added_slave_takes_nothing_away",
    "the_order_of_slots_decides_only_between_equals",
    "the_past_plays_no_part",
    "resolving_twice_gives_the_same",
]
EXPLORED = [
    "one client, faults unlimited",
    "one client, from a cold start",
    "two masters, two slaves",
    "five masters",
    "a soft master, the quorum lost and regained",
    "the inductive invariants",
    "a read in parts",
    "below the root, two tids",
    "progress, faults unlimited",
    "progress, two clients",
    "progress, endless writes",
    "progress, operations complete",
]
FAMILY_NAMES = {"equivalence", "induction", "counting", "sizes", "completeness", "properties"}


def test_every_verify_step_is_listed_and_documented() -> None:
    assert {step.name: " ".join(step.command) for step in STEPS}.items() >= COMMANDS.items()
    deep_parts = [" ".join(part.command) for step in DEEP_STEPS for part in step.parts]
    assert [check for check in DEEP_CHECKS if not any(re.search(check, part) for part in deep_parts)] == []
    assert [step.name for step in COMPLETE] == [
        "one-write",
        "two-clients-on-two-nodes",
        "a-node-is-away",
        "four-masters",
        "two-writers-and-resync",
        "two-writers-and-a-returning-node",
        "two-writers-and-a-pass",
        "write-and-read-on-two-nodes",
        "a-read-during-a-write",
        "answers-in-flight",
        "a-replaced-file-is-copied",
        "a-node-comes-back",
        "a-file-is-replaced",
        "more-writes-than-are-told-apart",
        "a-pass-is-cut-short",
        "two-clients-lose-two-nodes",
    ]
    page = (ROOT / "docs" / "explanation" / "trusted-base.md").read_text()
    assert {*re.findall(r"`([a-z-]+)`", page)} >= {step.name for step in (*STEPS, *DEEP_STEPS)}


def test_no_protocol_invariant_or_mutation_exploration_is_dropped() -> None:
    assert (len(INVARIANTS), len(INDUCTIVE), len(CONSEQUENCES)) == (7, 20, 5)
    assert len(EXPLORATIONS) - len(TREES) >= 20


def test_the_protocol_proofs_cover_every_action() -> None:
    every = {action.name for action in protocol_induction.ACTIONS}
    judged = (*ACTIONS, *PARTITION, ELECT_FREELY, BEGIN_AGAIN, *SOFT_MASTER)
    assert {action.name for action in judged} - every == {"BeginReplacement"}
    assert len(every) == 28
    assert [step.holds.__name__ for step in protocol_induction.STEPS] == [
        "durable_tids_never_decrease",
        "promised_epochs_never_decrease",
        "disconnected_nodes_do_not_change",
        "soft_master_writes_are_preserved",
        "write_disabled_media_is_unchanged",
        "writable_sessions_end_only_when_preempted",
        "known_writes_stay_known",
        "acknowledged_writes_become_known",
        "writes_returned_by_a_read_become_known",
    ]


def test_no_exploration_is_dropped_and_every_invariant_is_checked() -> None:
    assert [run.name for run in verification.STANDARD[2:]] == EXPLORED  # after two that compare symmetry
    assert len(verification.DEEP) == 24
    assert [run.name for run in verification.STANDARD if run.live] == [
        name for name in EXPLORED if name.startswith(("progress", "below the root"))
    ]
    models = [build(run.model, run.bounds, run.switches) for run in verification.STANDARD]
    checked = {judged for model in models for judged in (*model.invariants, *(s.holds for s in model.step_invariants))}
    assert checked >= {
        *INVARIANTS,
        *TWO_CLIENTS,
        *NONATOMIC_READS,
        *(step.holds for step in (*STEP_INVARIANTS, *STEPS_OF_NONATOMIC_READS, *STEPS_OF_SOFT_MASTERS)),
    }


def test_no_property_is_dropped() -> None:
    assert [prop.name for prop in PROPERTIES] == PROPERTY_NAMES


def test_verify_proves_every_family_of_obligations() -> None:
    assert set(FAMILIES) >= FAMILY_NAMES
    [proofs] = [step for step in STEPS if step.name == "proofs"]
    assert {*proofs.command[2:], "properties"} >= FAMILY_NAMES  # those are the step of that name


def test_every_law_of_counting_is_proved() -> None:
    assert {law.name for law in counting.laws()} == {
        "a set is empty or has an element",
        "a part is no larger than the whole",
        "parts that are large together overlap",
    }


@pytest.mark.slow
def test_induction_and_equivalence_are_assigned_to_both_solvers() -> None:
    assert SOLVERS == ("z3", "cvc5")
    assert {obligation.solvers for obligation in induction.obligations()} == {SOLVERS}
    assert equivalence.CVC5 >= 2
    assert equivalence.UNCUT >= 3


def test_flags_have_32_bits_wherever_they_are_lifted() -> None:
    assert inputs.FLAG_BITS == induction_specification.FLAG_BITS == 32


def offered(family: Callable[[Wanted], Iterator[Obligation]]) -> list[str]:
    """Return a family's obligation names without lifting them."""
    names: list[str] = []

    def note(name: str) -> bool:
        names.append(name)
        return False

    assert not list(family(note))
    return names


def test_every_property_is_carried_from_each_size_to_the_next() -> None:
    by_exchange = "the_order_of_slots_decides_only_between_equals"
    assert set(offered(sizes.obligations)) == {
        f"{name}: {count} slots and an absent one"
        for name in PROPERTY_NAMES
        for count in range(1, 8)
        if name != by_exchange
    }


@pytest.mark.slow
def test_every_property_is_proved_for_eight_slots() -> None:
    for prop in PROPERTIES:
        names: set[str] = set()

        def note(name: str, names: set[str] = names) -> bool:
            names.add(name.rpartition(": ")[2].partition(",")[0])
            return False

        by_exchange = list(property_proofs.obligations(prop, REPAIRED, note))
        needs_a_slot = names == {"8 slots"} and hypothesis_of(prop)
        assert names == {"0 slots", "8 slots"} or needs_a_slot or len(by_exchange) > 10, prop.name


def test_the_naive_reference_imports_only_data_definitions() -> None:
    tree = ast.parse(Path(str(naive.__file__)).read_text())
    modules = {node.module for node in ast.walk(tree) if isinstance(node, ast.ImportFrom)}
    assert {module for module in modules if module and module.startswith("hammer2")} == {
        "hammer2_spec.original.decision.configuration", "hammer2_spec.original.semantics", "hammer2_spec.vocabulary",
    }  # fmt: skip
    assert not any(isinstance(node, ast.Import) for node in ast.walk(tree))


def test_completeness_is_proved_for_every_cluster_size() -> None:
    assert offered(completeness.obligations) == [f"{count} slots" for count in range(9)]


def test_mutation_thresholds_are_not_lowered() -> None:
    assert LEAST_MUTANTS >= 900
    assert 0 < SAMPLE <= 45
    assert LEAST_ASKED >= 10
