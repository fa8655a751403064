"""The faults of ``operations`` stay with their steps."""

from collections import Counter

import pytest

from hammer2_oracle.selfcheck.fuzz import machines, record
from hammer2_oracle.selfcheck.fuzz.examples import Step, example_in
from hammer2_oracle.selfcheck.fuzz.failed_runs import play
from hammer2_oracle.selfcheck.fuzz.player import new_player
from hammer2_proofs.original.operations.client import Client
from hammer2_proofs.original.operations.judge import Judge, Violation
from hammer2_proofs.original.operations.machine import OperationsMachine
from hammer2_proofs.support.machines import StaleStepError
from hammer2_spec.semantics import ACROSS_CALLS, IN_DIRECTORIES, REPAIRED, all_but

SEEDED = (
    "steps1.eNqlUtFuwyAM_BXkZx7Sae22_EpUIUJMiUpxBERRNu3fR1jaZtPabt0bxsed70wF1KGXsSUXgFcV1LhrHfA3CIgNlJvHouAwkLepgGg"
    "8IjvIENEHzqJBplsfIjMyMMn2OLJIlABuBA61TG_W71tegfZ0EMrITJ1vsGmjIC90YnxFkaiEJ4pZ2ckumHQutbQBMzxN6cTQRiPIoXDUoNA4o"
    "D_SKUsBj8UEzkRG-snEmSYomTv1KNKwc4eDI0tqfw0Yfb_ATdVfZJVHGSccZLJNcYrgUyP1yhTzztNwmkkZnKRcb-1ZSkjXpIGwy4Ep06a1zOo"
    "_R_x7_rtDuxzGtYVZon3fZVrcQbn6yschRGlxaZ-68bTs5fkvov2UoJifJ0GPemn0RvsW-_2W50S_e77jg1z-Df_cbwKuigcO-PSsdd284Eo1B"
    "a4L2G4_AAAUe8E"
)
"""A long run in the form of 0.8.0, with its answers as a seed. Its last scan lacks a member."""


def test_a_token_with_a_seed_still_replays():
    assert machines.replay("operations", SEEDED) == (record.FIXED, None)


def test_the_named_faults_give_the_answers_of_the_seed_in_a_replay_and_in_the_program():
    seeded, named, names = new_player("operations"), new_player("operations"), {}
    steps = play(seeded, example_in(SEEDED).steps).steps
    assert (steps[0].arguments["bad"], play(named, steps).steps) == (0, steps)
    exec(named.program(steps), names)  # noqa: S102 - our own output
    assert seeded.drawn() == named.drawn() == names["state"].drawn


@pytest.mark.slow
def test_a_failure_that_needs_two_faults_in_a_long_run_is_shrunk_to_them(monkeypatch):
    first_of_quorum = Judge.first_of_quorum

    def counting_absent_members(judge, cluster, beg, end, scanning=None):
        is_enough = scanning is None or len(scanning) >= judge.needed()
        return first_of_quorum(judge, cluster, beg, end, None if is_enough else scanning)

    monkeypatch.setattr(Judge, "first_of_quorum", counting_absent_members)
    turn = machines.Turn("operations", 0, failed=machines.replay_example("operations", SEEDED).failed)
    turn.shrink()
    steps = example_in(turn.failed.token).steps
    assert len(steps) <= 10
    assert sum(len(step.arguments.get("faults", ())) for step in steps) <= 2
    with pytest.raises(Violation):
        exec(turn.failed.program, {})  # noqa: S102 - our own output


def test_without_its_repair_a_master_takes_over_from_a_soft_member_that_an_ascent_cannot_read():
    """That is finding F48, which the contracts must allow for a saved run that lacks the repair."""
    state = OperationsMachine()
    state.begin(seed=0, world="a soft slave and a master", bad=0, without=ACROSS_CALLS)
    state.open(shared=False)
    state.with_faults({"node 0: block on the way": "one that cannot be read"}).lookup(beg=0, nolock=False, stale=None)
    state.close()
    state.open(shared=False)
    state.with_faults({"node 0: parent when nothing is found": "a block below"}).lookup(beg=3, nolock=False, stale=None)
    state.with_faults({"node 0: load": "read error"}).lookup(beg=0, nolock=False, stale=None)
    assert state.child.focus.hmp == 1


@pytest.mark.slow
def test_new_runs_have_all_repairs(monkeypatch):
    sets = Counter()

    def client(specs, nmasters, semantics, answers):
        sets[semantics] += 1
        return Client(specs, nmasters, semantics, answers)

    monkeypatch.setattr("hammer2_proofs.original.operations.machine.Client", client)
    turn = machines.Turn("operations", seed=1)
    turn.generate_runs(20)
    assert turn.failed is None
    assert [*sets] == [REPAIRED]


@pytest.mark.parametrize(
    ("version", "semantics"),
    [
        ({}, all_but(*ACROSS_CALLS)),
        ({"version": 1, "as_in_the_store": False}, all_but(*ACROSS_CALLS)),
        ({"version": 2, "as_in_the_store": True}, all_but(*ACROSS_CALLS)),
        ({"version": 2}, all_but(*IN_DIRECTORIES)),
        ({"without": ()}, all_but(*IN_DIRECTORIES)),
        ({"without": (), "known": len(REPAIRED)}, REPAIRED),
    ],
)
def test_only_a_saved_run_without_the_marks_lacks_the_rule_across_calls(version, semantics):
    player = new_player("operations")
    player.take(Step("begin", {"seed": 0, "world": "a master", "bad": 0, **version}))
    player.machine.client.model.nodes[0].elements()[0].parent = None
    error = play(player, [Step("open", {"shared": False}), Step("scan", {"by_key": False, "nolock": False})]).error
    assert player.machine.client.on.semantics == semantics
    assert isinstance(error, Violation) == semantics.marked_nodes


@pytest.mark.parametrize("unknown", [{"version": 3}, {"without": ("patience",)}, {"without": (), "known": 99}])
def test_a_run_with_unknown_repairs_is_stale(unknown):
    with pytest.raises(StaleStepError):
        new_player("operations").take(Step("begin", {"seed": 0, "world": "a master", "bad": 0, **unknown}))
