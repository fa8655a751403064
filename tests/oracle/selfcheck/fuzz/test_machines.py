"""`hammer2-cluster fuzz` gives every machine a turn, and keeps, replays and clears failures."""

import itertools
import json
import os
import re
import runpy
import shlex
import signal
import subprocess
import sys
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import ClassVar

import msgspec
import pytest
from click.testing import CliRunner
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, rule, run_state_machine_as_test

from hammer2_oracle.cli import main
from hammer2_oracle.selfcheck.fuzz import closing, failed_runs, job, machines, record, remote, shrinking
from hammer2_oracle.selfcheck.fuzz.examples import example_in
from hammer2_oracle.selfcheck.fuzz.registry import MACHINES, PLAYERS, RUNS
from hammer2_proofs.support.status import ExitStatus

KEPT = Path(".hypothesis/campaigns.jsonl")


class Counter(RuleBasedStateMachine):
    fault = "step"
    total = 0
    simplifications: ClassVar = {"number": lambda _: [9]}

    @rule(number=st.integers(0, 9))
    def add(self, number):
        self.total += number
        if self.total > 20:
            assert self.fault != "step"
            while self.fault == "loop":
                pass
            if self.fault == "swallowed loop":
                with suppress(Exception):
                    while True:
                        pass
            if self.fault == "swallowed signal":
                with suppress(KeyboardInterrupt):
                    signal.raise_signal(signal.SIGTERM)
            if self.fault == "interrupt":
                raise KeyboardInterrupt

    def teardown(self):
        assert self.total <= 20 or self.fault not in ("teardown", "interrupt")


class CorrectCounter(Counter):
    fault = ""


@pytest.fixture(autouse=True)
def counter(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ICONTRACT_SLOW", "")  # restored afterwards
    monkeypatch.setitem(MACHINES, "resolve", f"{__name__}:Counter")


def fuzz(minutes=0.001):
    return CliRunner().invoke(main, ["fuzz", "--machine=resolve", "--jobs=1", "--seed=1", f"--minutes={minutes}"])


@pytest.mark.parametrize("fault", ["step", pytest.param("teardown", marks=pytest.mark.slow)])
def test_a_failure_is_shrunk_kept_and_replayed_until_it_is_fixed(monkeypatch, fault):
    monkeypatch.setattr(Counter, "fault", fault)
    found = fuzz(60)
    assert (found.exit_code, found.stdout.count("state.add(")) == (1, 3)
    program = found.stdout[found.stdout.index(f"from {__name__} import") : found.stdout.index("fuzz: programs")]
    with pytest.raises(AssertionError):
        exec(program, {})  # noqa: S102 - the printed program is under test
    command = found.stdout.splitlines()[-1].removeprefix("Reproduce with: ")
    assert CliRunner().invoke(main, shlex.split(command)[1:]).exit_code == 1
    again = fuzz()
    assert (again.exit_code, "round 1" in again.stdout, record.failing_before(KEPT)) == (1, True, [command])
    monkeypatch.setattr(Counter, "fault", "")
    assert CliRunner().invoke(main, shlex.split(command)[1:]).exit_code == 0
    fixed = fuzz()
    assert (fixed.exit_code, f"fixed: {command}" in fixed.stdout, record.failing_before(KEPT)) == (0, True, [])


def test_the_output_ends_with_the_machine_the_rule_and_a_file_that_fails():
    *_, headline, saved, _command = fuzz(60).stdout.splitlines()
    assert "resolve" in headline
    assert "'step' != 'step'" in headline
    with pytest.raises(AssertionError):
        runpy.run_path(saved.split()[-1])


def test_a_failure_is_kept_although_its_program_cannot_be_saved():
    closing.PROGRAMS.parent.mkdir(exist_ok=True)
    closing.PROGRAMS.touch()
    found = fuzz(60)
    assert (found.exit_code, "cannot be saved" in found.stdout, len(record.failing_before(KEPT))) == (1, True, 1)


def test_the_exception_of_a_caller_is_no_failure_of_a_machine(monkeypatch):
    monkeypatch.setattr(Counter, "fault", "")
    turn = machines.Turn("resolve", 1)
    try:
        int("the caller's own")
    except ValueError:
        turn.generate_runs(3)
    assert (turn.passed, turn.failed) == (3, None)


def campaign_of(*options):
    return json.loads(CliRunner().invoke(main, ["fuzz", "--jobs=1", "--seed=1", "--json", *options]).stdout)


@pytest.mark.slow
def test_a_kept_failure_is_reported_and_the_other_machines_run(monkeypatch):
    monkeypatch.setitem(MACHINES, "vote", f"{__name__}:CorrectCounter")
    [command] = campaign_of("--machine=resolve", "--rounds=1")["failing"]
    later = campaign_of("--machine=vote", "--rounds=2")
    assert (later["status"], later["failing"], later["runs"]) == (1, [command], {"vote": 2 * RUNS["vote"]})


@pytest.mark.slow
def test_a_machine_that_fails_drops_out_and_the_others_use_the_time(monkeypatch):
    monkeypatch.setitem(MACHINES, "vote", f"{__name__}:CorrectCounter")
    turns = []

    def generate(turn, _seconds):
        turns.append((turn.name, turn.seed))
        turn.generate_runs(RUNS[turn.name])
        turn.seconds = 15

    monkeypatch.setattr(machines.Turn, "generate", generate)
    monkeypatch.setattr("time.monotonic", lambda: 15 * len(turns) + next(ticks))
    ticks = itertools.count(step=1e-9)
    assert campaign_of("--machine=resolve", "--machine=vote", "--minutes=1")["status"] == 1
    assert turns == [("resolve", 1), ("vote", 1), ("vote", 2), ("vote", 3)]


def test_a_choice_of_machines_is_named_in_the_last_line_and_in_json(monkeypatch):
    monkeypatch.setattr(Counter, "fault", "")
    assert fuzz().stdout.endswith(f"only 1 of {len(MACHINES)} machines (--machine resolve)\n")
    [restriction] = record.read_campaigns(KEPT)[0].restrictions
    assert restriction["option"] == "--machine resolve"


@pytest.fixture
def correct_machines(monkeypatch):
    for name in MACHINES:
        monkeypatch.setitem(MACHINES, name, f"{__name__}:CorrectCounter")
        monkeypatch.setitem(RUNS, name, 2)
        monkeypatch.delitem(PLAYERS, name, raising=False)


@pytest.mark.slow
@pytest.mark.usefixtures("correct_machines")
@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ([], {*MACHINES}),
        (["--original-by-default"], {"plain", "disks", "resolve", "operations", "interleavings"}),
        (["--original-by-default", "--machine=cluster"], {"cluster"}),
    ],
)
def test_make_fuzz_runs_the_2015_code_unless_a_machine_is_named(options, expected):
    assert campaign_of("--rounds=1", *options)["runs"].keys() == expected


@pytest.mark.usefixtures("correct_machines")
def test_make_fuzz_leaves_pytest_arguments_their_meaning(monkeypatch):
    selections = []
    monkeypatch.setattr(
        "hammer2_oracle.selfcheck.fuzz.pytest_rounds.run_round",
        lambda _seed, campaign, _seconds: selections.append(campaign.arguments),
    )
    assert campaign_of("--original-by-default", "--minutes=1e-9", "tests")["runs"] == {}
    assert selections == [["tests"]]


@pytest.mark.slow
@pytest.mark.usefixtures("correct_machines")
def test_make_fuzz_names_the_machines_that_it_left_out_and_still_replays_their_failures(monkeypatch):
    passed = CliRunner().invoke(main, ["fuzz", "--original-by-default", "--rounds=1", "--jobs=1"])
    assert passed.exit_code == 0
    assert all(word in passed.stdout.splitlines()[-1] for word in ("vote", "sync", "cluster", "make fuzz-all"))
    monkeypatch.setitem(MACHINES, "cluster", f"{__name__}:Counter")
    monkeypatch.setitem(RUNS, "cluster", 25)
    [command] = campaign_of("--machine=cluster", "--rounds=1")["failing"]
    later = campaign_of("--original-by-default", "--rounds=1")
    assert (later["status"], later["failing"]) == (1, [command])


def test_the_default_number_of_jobs_follows_the_cpu_affinity(monkeypatch):
    monkeypatch.setattr(Counter, "fault", "")
    monkeypatch.setattr(os, "cpu_count", lambda: 3)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {2}, raising=False)
    done = CliRunner().invoke(main, ["fuzz", "--machine=resolve", "--minutes=1e-9", "--json"])
    assert json.loads(done.stdout)["rounds"] == 1


@pytest.mark.parametrize("other", ["--minutes=1", "tests"])
def test_rounds_exclude_a_time_limit_and_tests(other):
    assert CliRunner().invoke(main, ["fuzz", "--rounds=1", other]).exit_code == 2


@pytest.mark.long
def test_counted_rounds_are_the_same_with_any_number_of_jobs():
    def counts(jobs):
        options = ["--rounds=3", "--seed=1", f"--jobs={jobs}", "--machine=operations", "--machine=resolve", "--json"]
        command = [sys.executable, "-m", "hammer2_oracle", "fuzz", *options]
        report = json.loads(subprocess.check_output(command, env=os.environ | {"PYTHONHASHSEED": str(jobs)}))
        return report["rounds"], report["runs"], report["steps"]

    alone = counts(1)
    assert alone[:2] == (3, {name: 3 * RUNS[name] for name in ("operations", "resolve")})
    assert counts(2) == alone


@pytest.mark.parametrize("fault", ["interrupt", "swallowed signal"])
def test_ctrl_c_inside_a_step_is_recorded_and_is_no_failure(monkeypatch, fault):
    monkeypatch.setattr(Counter, "fault", fault)
    assert fuzz(1).exit_code == 3
    assert [(campaign.outcome, campaign.failing) for campaign in record.read_campaigns(KEPT)] == [("stopped", [])]


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["loop", "swallowed loop"])
def test_an_endless_loop_is_a_failure(monkeypatch, fault):
    monkeypatch.setattr(Counter, "fault", fault)
    monkeypatch.setattr(failed_runs, "RUN_CPU_SECONDS", 0.5)
    result = fuzz(1)
    assert (result.exit_code, "a loop without an end" in result.stdout) == (1, True)


@pytest.mark.parametrize("text", ["garbage", "", "AXicc2RgZAAA", "\udcff"])
def test_a_mistyped_example_is_a_usage_error(text):
    result = CliRunner().invoke(main, ["fuzz", "--machine=resolve", f"--replay={text}"])
    assert (result.exit_code, "this is not an example" in result.output) == (2, True)


def test_an_example_that_no_longer_fits_is_not_called_fixed():
    assert machines.replay("resolve", "AAAA") == (record.CHANGED, None)


def keep(option):
    command = f"hammer2-cluster fuzz --machine=resolve {option}"
    KEPT.parent.mkdir()
    record.append(KEPT, record.Campaign(1, [], datetime.now(UTC), "failed", failing=[command]))
    return command


@pytest.fixture(params=["seed", "blob"])
def option(request):
    """The two ways in which earlier releases kept a failure."""
    if request.param == "seed":
        return "--seed=1"
    with pytest.raises(AssertionError) as caught:
        run_state_machine_as_test(Counter, settings=settings(machines.SETTINGS, print_blob=True))
    return "--replay=" + re.search(r"b'(.*)'", caught.value.__notes__[-1])[1]


@pytest.mark.slow
def test_an_old_record_that_fails_is_kept_as_its_steps(option):
    old = keep(option)
    campaign = campaign_of("--machine=resolve", "--rounds=1")
    [command] = record.failing_before(KEPT)
    assert (campaign["status"], campaign["repeated"]) == (1, {old: record.REPLACED})
    assert len(example_in(command.partition("--replay=")[2]).steps) >= 3


@pytest.mark.slow
def test_an_old_record_that_passes_leaves_one_campaign_undecided(monkeypatch, option):
    monkeypatch.setattr(Counter, "fault", "")
    monkeypatch.setattr("hammer2_oracle.selfcheck.fuzz.campaign.TURN_SECONDS", 0)
    old = keep(option)
    first = fuzz()
    assert (first.exit_code, f"{record.UNCONFIRMED}: {old}" in first.stdout) == (3, True)
    assert (record.failing_before(KEPT), fuzz().exit_code) == ([], 0)


def test_a_failure_that_its_steps_do_not_repeat_is_kept_as_its_seed(monkeypatch):
    turn = machines.Turn("resolve", 5)
    turn.generate_runs(10)
    monkeypatch.setattr(Counter, "fault", "")
    turn.shrink()
    assert turn.failure.command.endswith("--seed=5")


def test_ctrl_c_during_shrinking_keeps_the_failure(monkeypatch):
    monkeypatch.setattr(shrinking, "play", lambda *_, **__: signal.raise_signal(signal.SIGINT))
    assert fuzz().exit_code == 1
    [command] = record.failing_before(KEPT)
    assert CliRunner().invoke(main, shlex.split(command)[1:]).exit_code == 1


def test_shrinking_ends_with_its_cpu_time(monkeypatch):
    monkeypatch.setattr(shrinking, "SHRINK_SECONDS", 0)
    turn = machines.Turn("resolve", 1)
    turn.generate_runs(10)
    found = turn.failure
    turn.shrink()
    assert turn.failure == found


def test_a_failure_that_all_jobs_meet_is_shrunk_and_kept_once(monkeypatch):
    def output_of(seed):
        turn = machines.Turn("resolve", seed)
        turn.generate(None)
        return msgspec.json.encode(turn).decode()

    def run(step, *_):
        output = outputs[job.round_in(step.command[-1:]).seed]
        return SimpleNamespace(status=ExitStatus.AGREE, output=output)

    outputs = {seed: output_of(seed) for seed in range(1, 5)}
    assert all(job.turns_in(output)[0].failed for output in outputs.values())
    monkeypatch.setattr(remote.process, "run", run)
    result = CliRunner().invoke(main, ["fuzz", "--machine=resolve", "--jobs=3", "--seed=1", "--rounds=4"])
    counts = [result.stdout.count(text) for text in ("shrinking it", "Traceback", "Reproduce with", "in the same way")]
    assert (result.exit_code, counts) == (1, [1, 1, 1, 3])


def test_a_lost_round_is_undecided(monkeypatch):
    monkeypatch.setattr(Counter, "fault", "")
    lost = SimpleNamespace(status=ExitStatus.UNDECIDED, output="", summary="killed by SIGKILL")
    monkeypatch.setattr(remote.process, "run", lambda *_: lost)
    result = CliRunner().invoke(main, ["fuzz", "--machine=resolve", "--jobs=2", "--minutes=1e-9"])
    assert (result.exit_code, "round lost: killed by SIGKILL" in result.stdout) == (3, True)


def test_the_shortest_turn_has_one_full_program_and_the_summary_counts_it(monkeypatch):
    monkeypatch.setattr(Counter, "fault", "")
    totals = []
    monkeypatch.setattr(Counter, "teardown", lambda machine: totals.append(machine.total))
    assert "fuzz: programs that passed: resolve 1\n" in fuzz(1e-9).stdout
    assert (len(totals), all(totals)) == (1, True)


@pytest.mark.long
def test_the_shortest_campaign_runs_every_machine_with_contracts_on():
    code = (
        "import atexit, hammer2_oracle.cli as c; atexit.register(lambda: print(__import__('icontract').SLOW)); c.main()"
    )
    printed = subprocess.check_output(
        [sys.executable, "-c", code, "fuzz", "--minutes=1e-6", "--seed=1", "--jobs=2", "--json"]
    )
    report, contracts = printed.splitlines()
    assert (json.loads(report)["runs"], contracts) == (dict.fromkeys(MACHINES, 2), b"True")
    assert json.loads(report)["steps"].keys() == MACHINES.keys()
    assert 0 < json.loads(report)["counts"]["strict reads"] <= json.loads(report)["counts"]["reads"]
