"""The packaged state machine passes on the real code, and fails usefully on broken code."""

import pytest
from click.testing import CliRunner
from hypothesis import Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from hammer2_proofs import hunt_survivors
from hammer2_proofs.stateful.__main__ import main
from hammer2_proofs.stateful.injected_bugs import BUGS, injected
from hammer2_proofs.stateful.machine import ClusterMachine
from hammer2_proofs.stateful.model import Change, Model, Violation
from hammer2_proofs.stateful.programs import RULES, SMALL
from hammer2_proofs.stateful.system import System


def without_the_last_sync():
    return injected("no sync before the acknowledgement")


def test_every_rule_is_drawn_and_enumerated():
    rules = {name for name in vars(System) if not name.startswith("_")} - {"finish", "close"}
    assert rules == {*RULES} == {rule for rule, _ in SMALL}


def test_failure_carries_a_program_that_reproduces_it():
    with without_the_last_sync():
        with pytest.raises(Violation) as caught:
            run_state_machine_as_test(
                ClusterMachine, settings=settings(phases=[Phase.generate], database=None, report_multiple_bugs=False)
            )
        program = caught.value.__notes__[0].removeprefix("Reproduce with:")
        with pytest.raises(Violation):
            exec(program, {})  # noqa: S102 - the program under test
    exec(program, {})  # noqa: S102 - passes without the bug


def test_exhaustive_search_reports_a_failure():
    with without_the_last_sync():
        result = CliRunner().invoke(main)
    assert (result.exit_code, result.output.startswith("Reproduce with:")) == (1, True)


@pytest.mark.parametrize("outcome", ["refused", "superseded", "lost"])
def test_model_rejects_impossible_reads(outcome):
    model, first, second = Model({}), Change(1, "put", "a", b"1"), Change(2, "put", "a", b"2")
    model.begin(first)
    (model.refused if outcome == "refused" else model.unknown)(first)
    if outcome != "refused":
        model.begin(second)
        model.answered(second, succeeded=True)
    with pytest.raises(Violation):
        model.observed(({} if outcome == "lost" else {("", "a"): b"1"}).__eq__, outcome)


@pytest.mark.slow
def test_hunt_for_mutants_counts_runs_and_reports_a_failure(monkeypatch):
    assert hunt_survivors.bad_day(2, 0) == ("", 2)
    monkeypatch.setattr(hunt_survivors, "STEPS", 2)
    monkeypatch.setattr(System, "finish", lambda _: 1 // 0)
    assert hunt_survivors.bad_day(2, 0)[0].startswith("ZeroDivisionError")


@pytest.mark.parametrize("bug", BUGS)
def test_edits_of_an_injected_bug_apply(bug):
    with injected(bug):
        pass
