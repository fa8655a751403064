"""The provers of upstream and of the store prove nothing of code that raises, whatever its lifted value is."""

from dataclasses import replace

import pytest

from hammer2_models.replication import recovery_model
from hammer2_models.upstream.vote.check import count
from hammer2_models.upstream.vote.repairs import REPAIRED
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.replication.protocol.induction import SETUP, Induction
from hammer2_proofs.replication.survival import choice
from hammer2_proofs.smt.obligations import Obligation, Status, discharge
from hammer2_proofs.upstream.vote import obligations as vote
from hammer2_proofs.upstream.vote.evaluation import PROPERTIES


def statuses(asked):
    return {discharge(replace(obligation, reproduce=None)).status for obligation in asked}


def is_less_than_its_successor(call, _result):
    return call.slots[0].chain.key < call.slots[0].chain.key + 1


def test_a_property_of_check_that_raises_is_refuted_when_it_is_selected_alone(monkeypatch):
    monkeypatch.setitem(PROPERTIES["check"], "quorums_overlap", is_less_than_its_successor)
    assert statuses(vote.named([vote.name_of("quorums_overlap", 1)], REPAIRED)) == {Status.REFUTED}


@pytest.mark.slow
def test_a_count_that_is_not_the_sum_is_refuted():
    wrong = "sum(1 for member in members if member) if any(members[1:]) else 2 if members[0] else 0"
    with injected(Edit(f"{count.__module__}:count", "sum(1 for member in members if member)", wrong)):
        assert statuses(vote.named([vote.name_of(vote.COUNTING, 3)], REPAIRED)) == {Status.REFUTED}


def is_false_where_it_raises(situation):
    return situation.is_known or situation.masters[9].votes


@pytest.mark.slow
def test_an_assumption_of_recovery_that_raises_excludes_no_situation(monkeypatch):
    monkeypatch.setattr(recovery_model, "ASSUMPTIONS", (*recovery_model.ASSUMPTIONS, is_false_where_it_raises))
    assert Status.REFUTED in statuses(choice.obligations(1))


def is_true_where_it_raises(_setup, state):
    return state.nodes[9].connected if state.nodes[0].connected else True


@pytest.mark.slow
def test_an_invariant_of_the_protocol_does_not_hold_where_it_raises():
    induction = Induction(SETUP)
    obligation = Obligation("", (), induction.holds(is_true_where_it_raises, induction.state))
    assert statuses([obligation]) == {Status.REFUTED}
