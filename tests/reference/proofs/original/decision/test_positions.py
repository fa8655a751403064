"""The proofs notice a property or a decision that depends on the position of a slot."""

from dataclasses import replace

import pytest

from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.decision import matrix, symmetry
from hammer2_proofs.original.decision.property_proofs import PropertyStatus, proved
from hammer2_proofs.smt.obligations import Status, discharge
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vote.properties import PROPERTIES

pytestmark = pytest.mark.slow
[ADDED] = (prop for prop in PROPERTIES if prop.name == "an_added_slave_takes_nothing_away")

CHOSEN = "choose(slots, pfs_nmasters, prior, flags, agreed, semantics)"
CHOICE = f"return {CHOSEN}"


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
        ("quorum", "nmasters = nvotes", "nmasters = nvotes; nquorum = nvotes"),
        ("choose", "ttlslaves += 1", "ttlslaves += 1 if i == prior else 2"),
        ("choose", "ttlslaves += 1", "ttlslaves += i if flags & ClusterFlag.LOCKED else 1"),
        ("choose", "ttlslaves += 1", "ttlslaves += 1\nif focus is not None: focus = 0"),
        ("choose", "focus_tid = 0", "focus_tid = 1 if prior == 0 else 0"),
        ("resolve", CHOICE, f"verdict = {CHOSEN}\nreturn verdict if verdict.focus == 0 else verdict._replace(flags=0)"),
        ("resolve", CHOICE, f"return {CHOSEN}._replace(focus=0)"),
        ("resolve", CHOICE, f"return {CHOSEN}._replace(error=len(slots))"),
    ],
)
def test_code_that_depends_on_the_position_is_not_symmetric(function, before, after):
    with injected(Edit(f"hammer2_cluster.original.resolve:{function}", before, after)):
        assert is_symmetry_refuted()


def is_symmetry_refuted():
    return any(discharge(obligation).status is Status.REFUTED for obligation in symmetry.obligations(REPAIRED))


def test_a_loop_sees_the_variables_that_are_set_before_it():
    choose = "hammer2_cluster.original.resolve:choose"
    first_only = "if i <= last: nflags |= ClusterFlag.WRSOFT | ClusterFlag.RDSOFT"
    with injected(
        Edit(choose, "nslaves = 0", "nslaves = 0; last = 0"),
        Edit(choose, "nflags |= ClusterFlag.WRSOFT | ClusterFlag.RDSOFT", first_only),
    ):
        assert is_symmetry_refuted()


@pytest.mark.parametrize(
    ("function", "before", "after"),
    [
        ("votes_for", "return nmasters", "return nmasters + slots[0].error"),
        ("votes_for", "return nmasters", "return nmasters + slot.error"),
        ("quorum", "votes_for(slot.tid, slots, pfs_nmasters, semantics)", "votes_for(slot.tid, slots, 1, semantics)"),
        ("resolve", "quorum(slots, pfs_nmasters, semantics)", "quorum(slots[:2], pfs_nmasters, semantics)"),
        ("choose", "ttlslaves += 1", "ttlslaves += len(slots)"),
        ("choose", "ttlslaves += 1", "ttlslaves += 1; nflags |= ClusterFlag.MSYNCED"),
    ],
)
def test_code_that_the_folds_do_not_cover_is_not_taken_for_symmetric(function, before, after):
    with (
        injected(Edit(f"hammer2_cluster.original.resolve:{function}", before, after)),
        pytest.raises(symmetry.NotAFold),
    ):
        list(symmetry.obligations(REPAIRED))
