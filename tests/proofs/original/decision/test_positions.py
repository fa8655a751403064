"""One position stands for the others only where both the decision and the property are proved to be symmetric."""

from dataclasses import replace

import pytest

from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.engines.smt.obligations import Status, discharge
from hammer2_proofs.original.decision import matrix, symmetry
from hammer2_proofs.original.decision.positions import follows_from_the_previous_case
from hammer2_proofs.original.decision.property_proofs import PropertyStatus, proved
from hammer2_spec.original.decision.properties import PROPERTIES
from hammer2_spec.original.semantics import REPAIRED, REPAIRED_2, parse

pytestmark = pytest.mark.slow
[ADDED] = (prop for prop in PROPERTIES if prop.name == "an_added_slave_takes_nothing_away")


def test_only_the_first_position_needs_its_own_proof():
    assert [case for case in ADDED.cases if not follows_from_the_previous_case(ADDED, REPAIRED, case)] == [0]


@pytest.mark.parametrize("semantics", ["original", "repaired,-ranked_roots"])
def test_no_position_is_spared_if_the_order_of_slots_matters(semantics):
    assert not follows_from_the_previous_case(ADDED, parse(semantics), 1)


def slot_two_stays_empty(first, _verdict, second, _then):
    return all(i != 2 or slot.present == second.slots[i].present for i, slot in enumerate(first.slots))


def test_a_property_that_fails_in_one_position_is_refuted(monkeypatch):
    lopsided = replace(ADDED, holds=slot_two_stays_empty)
    result = proved(lopsided, REPAIRED)
    assert result.standing is not PropertyStatus.HOLDS
    assert "case 2" in result.detail
    monkeypatch.setattr(matrix, "PROPERTIES", [lopsided])
    assert matrix.prove_repaired() == 1


@pytest.mark.parametrize(
    ("function", "before", "after"),
    [
        ("choose", "ttlslaves += 1", "ttlslaves += 2 if i == 5 else 1"),
        ("configured_masters", "count += 1", "count = count + count + slot.tid"),
    ],
)
def test_a_loop_that_depends_on_the_position_is_not_symmetric(function, before, after):
    with injected(Edit(f"hammer2_cluster.original.resolve:{function}", before, after)):
        assert Status.REFUTED in {discharge(obligation).status for obligation in symmetry.obligations(REPAIRED_2)}


@pytest.mark.parametrize(
    ("function", "before", "after"),
    [
        ("votes_for", "return nmasters", "return nmasters + slots[0].error"),
        ("votes_for", "return nmasters", "return nmasters + slot.error"),
        ("quorum", "nmasters = nvotes", "nmasters = nvotes; nquorum = nvotes"),
    ],
)
def test_code_that_the_folds_do_not_cover_is_not_taken_for_symmetric(function, before, after):
    with (
        injected(Edit(f"hammer2_cluster.original.resolve:{function}", before, after)),
        pytest.raises(symmetry.NotAFold),
    ):
        list(symmetry.obligations(REPAIRED))
