"""The assumptions of the recovery rule follow from the protocol, and a solver that gives up refutes nothing."""

import pytest
from click.testing import CliRunner

from hammer2_proofs.replication.survival import __main__ as step
from hammer2_proofs.replication.survival.induction import Induction
from hammer2_proofs.replication.survival.invariants import ASSUMED_BY_RECOVERY
from hammer2_proofs.replication.survival.support import SUPPORT
from hammer2_proofs.smt import obligations as smt


@pytest.mark.slow
@pytest.mark.parametrize("claim", ASSUMED_BY_RECOVERY)
def test_an_assumption_of_recovery_follows_from_its_premises_and_needs_each(monkeypatch, claim):
    induction = Induction()

    def status():
        [goal] = (goal for goal in induction.consequences() if goal.claim is claim)
        return smt.discharge(goal.obligation).status

    assert status() is smt.Status.PROVED
    premises = SUPPORT[claim]
    for missing in premises:
        monkeypatch.setitem(SUPPORT, claim, [premise for premise in premises if premise is not missing])
        assert status() is smt.Status.REFUTED


@pytest.mark.parametrize(("answer", "status"), [(smt.Status.UNDECIDED, 3), (smt.Status.PROVED, 1)])
def test_an_ablation_fails_only_if_its_theorem_still_holds(monkeypatch, answer, status):
    monkeypatch.setattr(smt, "discharge", lambda *_: smt.Result("theorem", "z3", answer, 0))
    with pytest.raises(step.Failed) as failure:
        step.require_refutation([smt.Obligation("theorem", (), True)], "not refuted")
    assert failure.value.status == status


@pytest.mark.slow
def test_a_timeout_in_the_search_for_a_counterexample_is_undecided(monkeypatch):
    monkeypatch.setitem(smt.ASK, "z3", lambda *_: "no answer")
    assert CliRunner().invoke(step.main, ["ablations"]).exit_code == 3
