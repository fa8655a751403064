"""The model reaches its fixed points, and fails with a bug in the operations or in its own replication."""

from dataclasses import fields

import pytest
from click.testing import CliRunner

from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.interleavings import repairs
from hammer2_proofs.original.interleavings.__main__ import main
from hammer2_proofs.original.interleavings.fixed_point import (
    Counterexample,
    check_short_runs,
    compare_without_renumbering,
    explore,
)
from hammer2_proofs.original.interleavings.model.values import ChainValue, ClusterValue, World
from hammer2_spec.semantics import REPAIRED, repairs_of
from tests.support.bug_kit import A_MASTER_AHEAD_IS_BELIEVED, HALF_IS_A_QUORUM, with_each_of_its_bugs
from tests.support.paths import ROOT

MODEL = "hammer2_proofs.original.interleavings.model"
SMALL = World(clients=1, writes=1, faults=2)


@pytest.mark.parametrize(("world", "states"), [(World("MM"), 34), pytest.param(SMALL, 855, marks=pytest.mark.slow)])
def test_the_number_of_states(world, states):
    assert len(explore(world).points) == states


@pytest.mark.slow
def test_broken_sessions_restamp_a_minority_and_copy_a_version_without_a_quorum():
    def patterns(world):
        """Return the order of the tids and the number of contents on the disks."""
        disks = (sorted(node.disk for node in point.state.nodes) for point in explore(world).points)
        return {(tuple(disk.tid for disk in three), len({disk.stamp for disk in three})) for three in disks}

    world = World(clients=1, writes=0, faults=2)
    assert patterns(world) == {((1, 1, 1), 1)}
    assert patterns(world._replace(broken_sessions=True)) >= {((1, 1, 2), 1), ((1, 2, 2), 1), ((1, 2, 3), 1)}


def test_the_values_have_every_field_of_the_objects():
    def not_kept_by_name(objects, values):
        return {field.name for field in fields(objects)} - set(values._fields)

    assert not_kept_by_name(Chain, ChainValue) == {"id", "hmp", "pmp", "data"}
    of_the_asynchronous_runner = {"backlog", "lost_focus"}
    assert not_kept_by_name(Cluster, ClusterValue) == {"id", "pmp", "array", "iocb", *of_the_asynchronous_runner}


@pytest.mark.slow
@pytest.mark.parametrize("bug", [HALF_IS_A_QUORUM, A_MASTER_AHEAD_IS_BELIEVED])
def test_the_step_finds_a_wrong_vote_without_contracts(bug, monkeypatch):
    monkeypatch.setattr("hammer2_cluster.original.contracts._met_by_runner", lambda *_: frozenset())
    with injected(bug, with_contracts=True):
        result = CliRunner().invoke(main)
    assert result.exit_code == 1
    assert "the_focus_is_at_the_quorums_tid is violated" in result.output


@pytest.mark.slow
def test_the_last_line_of_a_failure_reproduces_it():
    with injected(HALF_IS_A_QUORUM, with_contracts=True):
        first = CliRunner().invoke(main)
        arguments = first.output.split()[-2:]
        again = CliRunner().invoke(main, arguments)
    assert (first.exit_code, again.exit_code, again.output) == (1, 1, first.output)
    assert CliRunner().invoke(main, arguments).exit_code == 0
    assert CliRunner().invoke(main, ["--part", "0"]).exit_code == 2


@pytest.mark.slow
@with_each_of_its_bugs
def test_a_bug_in_the_models_replication_is_found(bug):
    with bug.injected(with_contracts=True), pytest.raises(Counterexample, match=bug.shows):
        explore(SMALL)


@pytest.mark.long
@with_each_of_its_bugs
def test_a_bug_in_an_operation_is_found(bug):
    with bug.injected(with_contracts=True), pytest.raises(Counterexample):
        explore(SMALL._replace(nodes="MMMS", all_routes=True))


@pytest.mark.slow
def test_renumbering_keeps_the_states_after_a_write_that_reached_no_disk():
    assert "map onto" in compare_without_renumbering(World("MM", clients=1, writes=2, faults=2))


def test_arithmetic_on_tids_shows_in_the_comparison_without_renumbering():
    world = World("MM", clients=1, writes=2, faults=0)
    compare_without_renumbering(world)
    bug = Edit(
        f"{MODEL}.steps:Model.modify", "if holder.write_tid:", "if holder.write_tid or state.nodes[0].disk.tid > 9:"
    )
    with injected(bug, with_contracts=True), pytest.raises(Counterexample, match="renumbering adds or loses"):
        compare_without_renumbering(world)


def test_every_repair_has_a_stored_result_and_the_manual_counts_them():
    assert tuple(repairs.stored()) == repairs_of(REPAIRED)
    detected = sum(detection is not None for detection in repairs.stored().values())
    assert f"{detected} of the {len(repairs_of(REPAIRED))}" in (ROOT / "docs/explanation/interleavings.md").read_text()


@pytest.mark.slow
def test_a_stored_trace_is_found_again_and_a_wrong_one_is_not(monkeypatch):
    detection = repairs.stored()["majority_tid"]
    monkeypatch.setattr(repairs, "stored", lambda: {"majority_tid": detection, "sound_votes": detection})
    assert repairs.outdated() == ["sound_votes"]


@pytest.mark.long
def test_another_readers_error_excuses_a_refusal_but_no_other_does():
    world = World("MMM", writes=0, faults=2, all_routes=True)
    check_short_runs(world, depth=2)
    bug = Edit(
        f"{MODEL}.client:Client._find_file",
        "first_key = FILE_KEY - 1 if route is LockRoute.SCAN else FILE_KEY",
        "self._expect_success(flags & Lookup.NOLOCK, self.directory); "
        "first_key = FILE_KEY - 1 if route is LockRoute.SCAN else FILE_KEY",
    )
    with injected(bug, with_contracts=True), pytest.raises(Counterexample, match="a_sound_quorum_serves_every_request"):
        check_short_runs(world, depth=1)
