"""With the repair counted_masters, quorums intersect whatever pfs_nmasters is."""

import json

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_proofs.original.decision import master_count
from hammer2_proofs.original.decision.property_proofs import Search
from hammer2_proofs.smt.obligations import Status, discharge
from hammer2_spec.semantics import all_but
from hammer2_spec.vote.master_count import INTERSECTION


@pytest.mark.parametrize(
    ("semantics", "slots", "writable"),
    [
        ("repaired,-counted_masters", "master:6 master:5", True),
        ("repaired", "master:6 master:5", False),
        ("repaired", "master:6 master:6/1", False),
        ("repaired", "master:6 master:5 master:5", True),
        ("repaired", "master:6 slave:5", True),
    ],
)
def test_writability_with_a_master_count_of_zero(semantics, slots, writable):
    result = CliRunner().invoke(main, f"resolve --json --semantics {semantics} --nmasters 0 {slots}")
    assert json.loads(result.stdout)["writable"] is writable


@pytest.mark.slow
@pytest.mark.parametrize("index", [0, 1])
def test_without_the_repair_z3_finds_two_masters_with_disjoint_quorums(index):
    example = Search(INTERSECTION[index], all_but("counted_masters")).smallest()
    assert len(example.first.slots) == 2 > example.first.pfs_nmasters


@pytest.mark.slow
def test_the_proof_fails_if_the_count_is_not_raised(monkeypatch):
    monkeypatch.setattr(master_count, "REPAIRED", all_but("counted_masters"))
    [obligation] = master_count.obligations(lambda name: name == "the repair only raises the count, 2 slots")
    assert discharge(obligation).status is not Status.PROVED
