"""A campaign aims its faults, keeps them as ordinary steps, and reports what it has reached."""

import json
import random
import subprocess
import sys

import pytest

from hammer2_oracle.selfcheck.fuzz import job, machines, reach
from hammer2_oracle.selfcheck.fuzz.failed_runs import play
from hammer2_oracle.selfcheck.fuzz.player import new_player
from hammer2_oracle.selfcheck.fuzz.schedule import Round, Schedule
from hammer2_proofs.common.aiming import History
from hammer2_proofs.original.interleavings.cluster.step_faults import failing_disks

PLACES = {"a place": History({"a fault"}, {"a step": 1})}
END_STATES = {
    "interleavings": lambda machine: [dict(disk.durable.pages) for disk in failing_disks(machine.cluster)],
    "disks": lambda machine: [dict(drive.durable.pages) for drive in machine.run.cluster.drives],
    "cluster": lambda machine: (machine.counts, machine.drawn),
}


@pytest.mark.slow
@pytest.mark.parametrize(("name", "seed"), [("interleavings", 1), ("disks", 1), ("cluster", 2)])
def test_the_steps_of_an_aimed_run_repeat_it_without_the_places(name, seed, monkeypatch):
    ends = []
    watch = machines._watch  # noqa: SLF001 - only it sees each run

    def note_the_end(player, *arguments):
        def teardown():
            steps = player.steps()
            usual_teardown()
            ends.append((steps, END_STATES[name](player.machine)))

        usual_teardown, player.machine.teardown = player.machine.teardown, teardown
        watch(player, *arguments)

    monkeypatch.setattr(machines, "_watch", note_the_end)
    turn = machines.Turn(name, seed)
    turn.generate_runs(1)
    assert turn.failed is None
    assert sum(bool(history.faults) for history in turn.places.values()) >= 5

    [(steps, state)] = ends
    player = new_player(name)
    assert play(player, steps).error is None
    if name == "cluster":  # the faults are steps of the replay alone
        player.machine.counts["steps"] = state[0]["steps"]
    assert END_STATES[name](player.machine) == state


def test_later_rounds_get_the_places_unless_they_are_fixed():
    timed, fixed = Schedule(["disks"], range(2), lambda: 10), Schedule(["disks"], range(2), None)
    for schedule in (timed, fixed):
        schedule.note_places("disks", PLACES)
    assert (timed.next_round({}).places, fixed.next_round({}).places) == ({"disks": PLACES}, {})


def test_a_job_gets_more_places_than_fit_into_one_argument():
    dice = random.Random(1)
    round_ = Round(1, {"disks": 1.0}, {"disks": {dice.randbytes(8).hex(): History({"x"}) for _ in range(20_000)}})
    arguments = job.arguments_for(round_)
    assert len(arguments) > 1
    assert max(map(len, arguments)) < 128 << 10
    assert job.round_in(arguments) == round_


def test_the_gaps_name_only_what_was_not_reached():
    places = {"disks": {"hit 1 (x)": History({"x"}), "missed 2 (x)": History(), "missed 3 (x)": History()}}
    [of_places] = reach.gaps_in_places(places)
    [of_functions] = reach.gaps_in_functions({"module:first": 3, "module:second": 4})
    assert ("2" in of_places, "missed" in of_places, "hit" in of_places) == (True, True, False)
    assert all(word in of_functions for word in ("7", "module", "first", "second"))


@pytest.mark.slow
def test_the_record_counts_the_places_and_the_functions_of_all_jobs():
    options = ["--machine=disks", "--minutes=1e-9", "--jobs=2", "--seed=1", "--kept=/dev/null", "--json", "--verbose"]
    result = subprocess.run([sys.executable, "-m", "hammer2_oracle", "fuzz", *options], capture_output=True, check=True)
    record = json.loads(result.stdout)
    assert 0 < record["faulted_places"]["disks"] <= record["places"]["disks"]
    assert 0 < record["functions_not_entered"] < record["functions"] / 2
    assert b"hammer2_plain." in result.stderr
