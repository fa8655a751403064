"""The step ``survival`` refutes a store or a specification that lacks a rule for mounting or snapshots."""

import pytest
from click.testing import CliRunner

from hammer2_cluster.replication.failure.failures import Failures
from hammer2_cluster.replication.resynchronization import reclaim
from hammer2_cluster.storage.tree import making
from hammer2_models.replication.mounting_model import votes_never_go_back
from hammer2_models.replication.snapshots import may_do_without
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.replication.survival import __main__ as step
from hammer2_proofs.replication.survival import ablations, conformance
from hammer2_proofs.replication.survival.machine import in_words
from hammer2_proofs.replication.survival.masters import Bounds, Exploration


def refutation(part):
    result = CliRunner().invoke(step.main, [part])
    assert result.exit_code == 1, result.output
    return result.output


def without(name):
    return ablations.BUGS[name].injected()


@pytest.mark.slow
def test_unsettled_choice_that_votes_is_refuted_by_a_run():
    with without("an unsettled choice votes"):
        output = refutation("mounting")
        assert "lets a majority vote for a generation before 2" in Exploration(Bounds(3, 1, False)).refuting_run()
    assert f"breaks: {in_words(votes_never_go_back)}" in output


def test_every_ablation_belongs_to_a_part_and_every_rule_has_one():
    assert {bug.check for bug in ablations.BUGS.values()} == step.PARTS.keys() - {"link", "ablations"}


@pytest.mark.slow
def test_slave_that_counts_as_a_holder_is_refuted_by_a_run():
    with without("a slave counts as a holder"):
        output = refutation("snapshots")
    assert "do_without(n = 0): masters [none], slaves [copy (counted)" in output
    assert "breaks: acknowledged snapshots survive" in output


@pytest.mark.slow
def test_store_that_votes_with_an_unsettled_choice_is_refuted(monkeypatch):
    monkeypatch.setattr(step, "_prove", lambda *_: None)
    monkeypatch.setattr(making, "_unsettled_header", lambda _found, chosen: chosen)
    assert "the store votes with generation" in refutation("mounting")


@pytest.mark.long
def test_store_that_counts_slaves_is_refuted(monkeypatch):
    monkeypatch.setattr(reclaim, "counts_as_holder", lambda n, full_node, _masters: n != full_node)
    assert "1 do without a copy, and in the model 0" in refutation("snapshots")


def counts_one_holder_too_many(holders, masters):
    return may_do_without(holders + 1, masters)


def takes_a_reused_label_for_a_copy(root):
    return root.key


@pytest.mark.slow
@pytest.mark.parametrize(
    ("owner", "name", "wrong"),
    [
        (reclaim, "may_do_without", counts_one_holder_too_many),
        (reclaim, "_version_of", takes_a_reused_label_for_a_copy),
        (Failures, "may_make_room", lambda *_: True),
    ],
    ids=["one holder too many", "a reused label", "two nodes at once"],
)
def test_store_that_miscounts_the_holders_is_refuted(owner, name, wrong, monkeypatch):
    monkeypatch.setattr(owner, name, wrong)
    assert "do without a copy, and in the model" in next(filter(None, conformance.drops()))


@pytest.mark.slow
def test_store_that_undoes_a_counted_flush_is_refuted():
    place = "hammer2_cluster.storage.tree.volume_header:Generations.current"
    with injected(Edit(place, "tid > latest_tid", "tid >= latest_tid")):
        assert "the store votes with generation" in next(filter(None, conformance.mounts()))


@pytest.mark.slow
def test_rule_that_gives_up_a_majority_is_refuted():
    with without("a slave stands in for a master"):
        assert "refuted: participation: a majority remains" in refutation("participation")


@pytest.mark.slow
def test_choice_in_which_a_blank_disk_votes_is_refuted():
    with without("a blank disk votes"):
        output = refutation("recovery")
    assert "refuted: recovery, 2 masters: a session can adopt the choice" in output
    assert "votes=False, tid=0" in output
