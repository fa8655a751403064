"""The packaged state machine passes on the real code, and fails usefully on broken code."""

import pytest
from click.testing import CliRunner
from hypothesis import Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from hammer2_proofs.schedules.injected_bugs import edited
from hammer2_proofs.stateful.__main__ import main
from hammer2_proofs.stateful.injected_bugs import BUGS
from hammer2_proofs.stateful.machine import ClusterMachine
from hammer2_proofs.stateful.model import Change, Model, Violation
from hammer2_proofs.stateful.programs import RULES, SMALL
from hammer2_proofs.stateful.system import System

RUNS, STEPS = {"fuzz": (200, 60), "nightly": (10_000, 60)}.get(settings.get_current_profile_name(), (60, 30))


def without_the_last_sync():
    [(owner, name, old, new)] = BUGS["no sync before the acknowledgement"]
    return edited(owner, name, ((old, new),))


@pytest.mark.slow
@pytest.mark.hypothesis
@pytest.mark.claims("C80", "C90", "C97")
@pytest.mark.timeout(10 * RUNS)
def test_nothing_acknowledged_is_lost_and_the_store_recovers():
    run_state_machine_as_test(ClusterMachine, settings=settings(max_examples=RUNS, stateful_step_count=STEPS))


def test_every_rule_is_drawn_and_enumerated():
    rules = {name for name in vars(System) if not name.startswith("_")} - {"finish", "close"}
    assert rules == {*RULES} == {rule for rule, _ in SMALL}


def test_a_failure_carries_a_program_that_reproduces_it():
    with without_the_last_sync():
        with pytest.raises(Violation) as caught:
            run_state_machine_as_test(
                ClusterMachine, settings=settings(phases=[Phase.generate], database=None, report_multiple_bugs=False)
            )
        program = caught.value.__notes__[0].removeprefix("Reproduce with:")
        with pytest.raises(Violation):
            exec(program, {})  # noqa: S102 - the program under test
    exec(program, {})  # noqa: S102 - passes without the bug


def test_the_exhaustive_search_reports_a_failure():
    with without_the_last_sync():
        result = CliRunner().invoke(main)
    assert (result.exit_code, result.output.startswith("Reproduce with:")) == (1, True)


@pytest.mark.parametrize("outcome", ["refused", "superseded", "lost"])
def test_the_model_rejects_impossible_reads(outcome):
    model, first, second = Model({}), Change(1, "put", "a", b"1"), Change(2, "put", "a", b"2")
    model.begin(first)
    (model.refused if outcome == "refused" else model.unknown)(first)
    if outcome != "refused":
        model.begin(second)
        model.answered(second, succeeded=True)
    with pytest.raises(Violation):
        model.observed(({} if outcome == "lost" else {("", "a"): b"1"}).__eq__, outcome)
