"""`make fuzz` runs rounds of property-based tests, each with its own seed, and can repeat a failed one."""

import os
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
from hypothesis import settings

from hammer2_oracle.selfcheck.fuzz import campaign as campaigns
from hammer2_oracle.selfcheck.fuzz import pytest_rounds as rounds
from hammer2_oracle.selfcheck.fuzz import record as records
from hammer2_proofs.support.paths import HOMES
from tests.support.marks import first_in_ci
from tests.support.paths import PROGRAM, ROOT, TESTS
from tests.support.waiting import wait_until

PROPERTY = """
from hypothesis import given, strategies

WRONG = 43
NUMBERS = strategies.integers(0, 100)

@given(NUMBERS)
def test_numbers_are_right(number):
    assert number != WRONG
"""
MACHINE = """
import pytest
from hypothesis import settings, strategies
from hypothesis.stateful import RuleBasedStateMachine, rule, run_state_machine_as_test

WRONG = 3
NUMBERS = strategies.integers(0, 9)

class Machine(RuleBasedStateMachine):
    @rule(number=NUMBERS)
    def step(self, number):
        assert number != WRONG

@pytest.mark.hypothesis
def test_machine():
    run_state_machine_as_test(Machine, settings=settings(max_examples=20, stateful_step_count=5))
"""
SLOW = """
import os, pathlib, time
from hypothesis import given, strategies

@given(strategies.integers(0, 100))
def test_takes_long(number):
    pathlib.Path("process").write_text(str(os.getpid()))
    time.sleep(1)
"""
INTERRUPTED = """
import pathlib, time
from contextlib import suppress
from hypothesis import given, strategies

@given(strategies.integers(0, 100))
def test_comes_to_an_end(number):
    ended = False
    try:
        with suppress(KeyboardInterrupt if number % 2 else ValueError):
            pathlib.Path("hanging").touch()
            time.sleep(60)
            ended = True
    finally:
        assert ended
"""
FAILS_AND_HANGS = """
import pathlib, time
from hypothesis import given, strategies

FAILED = []

@given(strategies.integers(0, 100))
def test_takes_long_to_make_small(number):
    if FAILED:
        pathlib.Path("hanging").touch()
        time.sleep(60)
    FAILED.append(number)
    assert not FAILED
"""
TIMERS_START_WHEN_HANGING = """
import os, runpy, sys, threading

class Timer(threading.Timer):
    def run(self):
        while not (os.path.exists("hanging") or self.finished.wait(0.01)):
            pass
        super().run()

threading.Timer = Timer
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
"""
"""Runs a script whose time limit expires only after a test has begun to hang, however long pytest takes to start."""


def run_script(kept: Path, *arguments: str, launcher: str = "") -> subprocess.CompletedProcess[str]:
    command = [sys.executable, *["-c", launcher] * bool(launcher), PROGRAM, "fuzz", "--kept", str(kept), *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def recorded(kept: Path) -> list[records.Campaign]:
    return [msgspec.json.decode(line, type=records.Campaign) for line in kept.read_bytes().splitlines()]


@pytest.fixture
def suite(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a test file in a separate directory, whose property fails for one number in a hundred."""
    (tmp_path / ".venv").symlink_to(Path(sys.executable).parent.parent)
    monkeypatch.chdir(tmp_path)
    path = tmp_path / "tests" / "test_numbers.py"
    path.parent.mkdir()
    (path.parent / "conftest.py").write_text((TESTS / "conftest.py").read_text())
    shutil.copytree(TESTS / "support", path.parent / "support")
    for home in HOMES:
        (tmp_path / home).symlink_to(ROOT / home)
    path.write_text(PROPERTY)
    return path


@pytest.mark.long
def test_a_failure_is_reproduced_by_the_printed_command_and_the_next_campaign(suite: Path, tmp_path: Path) -> None:
    kept = tmp_path / "kept" / "campaigns.jsonl"
    finished = run_script(kept, "--seed", "5", "-n0", str(suite))
    assert finished.returncode == 1, finished.stdout
    assert "assert 43 != 43" in finished.stdout
    *_, last = finished.stdout.splitlines()
    assert last.startswith("Reproduce with: ")
    command = last.partition(": ")[2]
    (tmp_path / ".hypothesis" / "examples").rename(tmp_path / "elsewhere")
    again = subprocess.run(shlex.split(command), capture_output=True, text=True, check=False)
    assert again.returncode == 1
    assert "number=43" in again.stdout, "the seed is enough where no example is saved"

    finished = run_script(kept, "--seed", "6", "-n0", str(suite))
    assert finished.returncode == 1, finished.stdout
    assert f"failed in an earlier campaign: {command}" in finished.stdout
    assert rounds.REPLAYED in finished.stdout
    assert "round 1, seed 6" in finished.stdout
    first, second = recorded(kept)
    assert (first.seed, first.arguments, first.failed) == (5, ["-n0", str(suite)], 1)
    assert (first.outcome, first.failing) == ("failed", [command])
    assert (second.outcome, second.rounds, second.failing) == ("failed", 0, [command])
    assert records.failing_before(kept) == [command]


@pytest.mark.slow
def test_saved_choices_that_pass_are_never_called_fixed(suite: Path) -> None:
    suite.write_text(MACHINE)
    command = f"{sys.executable} -m pytest {suite} --hypothesis-profile=fuzz --hypothesis-seed=5"
    assert rounds.again(shlex.split(command)[3:], campaign(), 60) == records.FAILS
    saved = Path(".hypothesis/examples").rename("saved")
    for before, after, expected in (
        ("", "", records.UNCONFIRMED),
        ("(0, 9)", "(0, 9).map(str)", records.UNCONFIRMED),  # the same choices are another example
        ("(0, 9)", "(4, 9)", records.CHANGED),  # the strategy changed
        (
            "def step",
            "def another_step",
            records.CHANGED,
        ),  # the test changed, and with it the key of its saved examples
    ):
        shutil.copytree(saved, ".hypothesis/examples", dirs_exist_ok=True)
        suite.write_text(MACHINE.replace("WRONG = 3", "WRONG = -1").replace(before, after))
        assert rounds.again(shlex.split(command)[3:], campaign(), 60) == expected


def test_fixed_and_unreplayable_failures_are_not_repeated(tmp_path: Path) -> None:
    kept = tmp_path / "campaigns.jsonl"
    results = [records.FAILS, records.FIXED, records.CHANGED, records.UNFINISHED]
    earlier = campaign()
    later = campaign()
    earlier.failing = [*results, "another"]
    later.repeated = dict(zip(results, results, strict=True))
    kept.write_bytes(b"".join(msgspec.json.encode(record) + b"\n" for record in (earlier, later)))
    assert records.failing_before(kept) == [records.FAILS, records.UNFINISHED, "another"]


@pytest.mark.slow
def test_a_replay_that_runs_out_of_time_stays_on_the_list(suite: Path, tmp_path: Path) -> None:
    kept = tmp_path / "campaigns.jsonl"
    suite.write_text(SLOW)
    earlier = campaign()
    earlier.failing = [f"{sys.executable} -m pytest {suite}"]
    kept.write_bytes(msgspec.json.encode(earlier) + b"\n")
    finished = run_script(kept, "--minutes", "0.05", "--seed", "5", "-n0", str(suite))
    assert finished.returncode == 3, finished.stdout
    _, record = recorded(kept)
    assert (record.outcome, record.rounds, record.passed) == ("undecided", 0, 0)
    assert record.repeated == dict.fromkeys(earlier.failing, records.UNFINISHED)
    assert record.seconds >= 3
    assert records.failing_before(kept) == earlier.failing


@pytest.mark.slow
@pytest.mark.parametrize("seed", first_in_ci("5", "6", "7"))
def test_a_failure_caused_by_the_time_limit_is_undecided(suite: Path, tmp_path: Path, seed: str) -> None:
    kept = tmp_path / "campaigns.jsonl"
    suite.write_text(INTERRUPTED)
    finished = run_script(
        kept, "--minutes", "0.01", "--seed", seed, "-n0", str(suite), launcher=TIMERS_START_WHEN_HANGING
    )
    assert finished.returncode == 3, finished.stdout
    assert not [*Path(".hypothesis").rglob("examples/*/*")]
    [record] = recorded(kept)
    assert (record.outcome, record.rounds, record.passed, record.failing) == ("undecided", 0, 0, [])
    assert finished.stdout.splitlines()[-1] == "fuzz: undecided; tests passed: 0, whole rounds: 0"


@pytest.mark.slow
def test_a_failure_found_before_the_time_limit_is_reported(suite: Path, tmp_path: Path) -> None:
    kept = tmp_path / "campaigns.jsonl"
    suite.write_text(FAILS_AND_HANGS)
    finished = run_script(
        kept, "--minutes", "0.01", "--seed", "5", "-n0", str(suite), launcher=TIMERS_START_WHEN_HANGING
    )
    assert finished.returncode == 1, finished.stdout
    [record] = recorded(kept)
    [command] = record.failing
    assert finished.stdout.splitlines()[-1] == f"Reproduce with: {command}"
    assert "test_numbers.py::test_takes_long_to_make_small --hypothesis-seed=5 --hypothesis-profile=fuzz" in command


@pytest.mark.slow
def test_each_round_shuffles_the_tests(suite: Path) -> None:
    suite.write_text("".join(f"def test_{number}(): pass\n" for number in range(9)))

    def order(seed: int, profile: str) -> list[str]:
        options = [f"--hypothesis-seed={seed}", f"--hypothesis-profile={profile}"]
        command = [sys.executable, "-m", "pytest", "--collect-only", "-q", *options, str(suite)]
        printed = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        return [line for line in printed.splitlines() if "::" in line]

    first = order(5, "fuzz")
    second = order(6, "fuzz")
    assert first != second
    assert sorted(first) == sorted(second) == order(5, "test")


@pytest.mark.slow
@pytest.mark.parametrize("number", first_in_ci(signal.SIGINT, signal.SIGTERM))
def test_a_signal_stops_the_tests_and_records_the_campaign(suite: Path, tmp_path: Path, number: signal.Signals) -> None:
    kept = tmp_path / "campaigns.jsonl"
    running = tmp_path / "process"
    suite.write_text(SLOW)
    command = [sys.executable, PROGRAM, "fuzz", "--kept", str(kept), "--seed", "5", "-n0", str(suite)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        wait_until(lambda: (running.exists() and running.read_text()) or process.poll() is not None)
        assert process.poll() is None
        process.send_signal(number)
        printed, _ = process.communicate()
    assert process.returncode == 3, printed
    with pytest.raises(ProcessLookupError):
        os.kill(int(running.read_text()), 0)
    [record] = recorded(kept)
    assert (record.seed, record.outcome, record.rounds, record.failing) == (5, "stopped", 0, [])


@pytest.mark.slow
def test_selecting_no_property_test_is_a_usage_error(suite: Path, tmp_path: Path) -> None:
    suite.write_text("def test_nothing_random():\n    pass\n")
    finished = run_script(tmp_path / "kept", "-n0", str(suite))
    assert finished.returncode == 2
    assert finished.stderr == "hammer2-cluster: no property-based test was selected\n"


@pytest.mark.slow
def test_a_mistyped_option_is_not_recorded_as_a_failure(suite: Path, tmp_path: Path) -> None:
    finished = run_script(tmp_path / "kept", "-n0", str(suite), "--sed=3")
    assert (finished.returncode, "--sed" in finished.stderr) == (2, True)
    assert not (tmp_path / "kept").exists()


@pytest.mark.slow
def test_a_malformed_campaign_file_is_rejected_and_left_unchanged(suite: Path, tmp_path: Path) -> None:
    kept = tmp_path / "kept"
    kept.write_text('{"seed": "five"}\n')
    finished = run_script(kept, "-n0", str(suite))
    assert finished.returncode == 2
    assert finished.stderr.splitlines()[-1] == f"hammer2-cluster: {kept}:1: Expected `int`, got `str` - at `$.seed`"
    assert kept.read_text() == '{"seed": "five"}\n'


Endings = list[int | KeyboardInterrupt | None]


@pytest.fixture
def statuses(monkeypatch: pytest.MonkeyPatch) -> Iterator[Endings]:
    """Make rounds end with these statuses after 25 simulated seconds each. All statuses must be used."""
    endings: Endings = []
    now = 0

    def fake_run(command: list[str], campaign: records.Campaign, _seconds: float) -> rounds.Ending:
        nonlocal now
        assert f"--hypothesis-seed={campaign.seed + campaign.rounds}" in command
        now += 25
        ending = endings.pop(0)
        if isinstance(ending, KeyboardInterrupt):
            raise ending
        campaign.passed += 10
        return rounds.Ending(ending, [], replayed=False)

    monkeypatch.setattr(rounds, "run", fake_run)
    monkeypatch.setattr(campaigns, "time", SimpleNamespace(monotonic=lambda: now))
    yield endings
    assert endings == []


def campaign() -> records.Campaign:
    return records.Campaign(7, ["tests"], datetime.now(UTC))


def test_rounds_follow_each_other_until_the_time_is_up(statuses: Endings, capsys: pytest.CaptureFixture[str]) -> None:
    statuses += [0, 0, None]
    assert campaigns.fuzz(1, campaign()) == 0
    assert capsys.readouterr().out.splitlines() == [
        "round 1, seed 7",
        "round 2, seed 8",
        "round 3, seed 9",
        "fuzz: tests passed: 30, whole rounds: 2, seeds from 7",
        "passed with restrictions: only the selected tests (tests)",
    ]


def test_a_campaign_without_a_whole_round_is_undecided(statuses: Endings, capsys: pytest.CaptureFixture[str]) -> None:
    statuses += [None]
    assert campaigns.fuzz(0.1, campaign()) == 3
    assert capsys.readouterr().out.splitlines()[-1] == "fuzz: undecided; tests passed: 10, whole rounds: 0"


@pytest.mark.parametrize(("skipped", "accepted", "status"), [(10, (), 0), (11, (), 3), (11, ["skipped"], 0)])
def test_a_campaign_that_skips_most_tests_is_undecided_until_that_is_accepted(
    statuses, capsys, skipped, accepted, status
):
    statuses += [0]
    skipping = campaign()
    skipping.skipped = skipped
    assert campaigns.fuzz(0.1, skipping, accepted=accepted) == status
    assert skipping.outcome == ("undecided" if status else "passed")
    last = capsys.readouterr().out.splitlines()[-1]
    assert f"{skipped} of {skipped + 10} tests were skipped" in last
    assert ("--accept skipped" in last) == (skipped > 10)


def test_replays_and_rounds_get_only_the_remaining_time(monkeypatch: pytest.MonkeyPatch) -> None:
    limits: list[float] = []

    def use_all_time(_command: list[str], _campaign: records.Campaign, seconds: float) -> rounds.Ending:
        limits.append(seconds)
        return rounds.Ending(None, [], replayed=False)

    monkeypatch.setattr(rounds, "run", use_all_time)
    monkeypatch.setattr(campaigns, "time", SimpleNamespace(monotonic=lambda: sum(limits)))
    assert campaigns.fuzz(1, campaign(), ["python -m pytest test_numbers.py"]) == 3
    assert limits == [30, 30]


def test_interrupt_reports_the_completed_rounds(statuses: Endings, capsys: pytest.CaptureFixture[str]) -> None:
    statuses += [0, 0, KeyboardInterrupt()]
    stopped = campaign()
    assert campaigns.fuzz(60, stopped) == 3
    assert (stopped.outcome, stopped.rounds) == ("stopped", 2)
    assert capsys.readouterr().out.splitlines()[-1] == "fuzz: stopped; tests passed: 20, whole rounds: 2"


def test_the_fuzz_profile_draws_more_examples_than_the_default() -> None:
    assert settings.get_profile("fuzz").max_examples > 10 * settings.get_profile("default").max_examples


def test_no_test_imports_conftest_which_would_reset_the_profile() -> None:
    tests = TESTS.rglob("*.py")
    assert not [path.name for path in tests if "from tests" + ".conftest" in path.read_text()]


@pytest.mark.parametrize("saved", ["-p plugin", "--basetemp=.", "other.py", "other.py::test[1]", ".", "@options"])
def test_a_kept_failure_cannot_choose_what_pytest_runs(
    saved: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    commands = []
    monkeypatch.chdir(tmp_path)
    Path("other.py").touch()
    monkeypatch.setattr(rounds, "run", lambda command, *_: commands.append(command) or rounds.Ending(None, [], False))
    this = records.Campaign(5, [str(TESTS / "spec")], datetime.now(UTC))
    campaigns.fuzz(0, this, [f"python -m pytest {saved}", f"python -m pytest {__file__} --hypothesis-seed=5"])
    assert [command[3:] for command in commands[:-1]] == [[__file__, "--hypothesis-seed=5"]]
