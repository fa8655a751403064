"""Safety and availability of whole clusters: profiles, the concurrent test, etcd and our own cluster."""

import json
import shlex
import sys
from contextlib import closing
from pathlib import Path
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.conform.cluster import concurrent
from hammer2_oracle.conform.cluster.faults import schedule
from hammer2_oracle.conform.cluster.generation import story
from hammer2_oracle.conform.cluster.scenario_checker import Guarantees, ScenarioChecker
from hammer2_oracle.conform.cluster.scenarios import judge_program
from hammer2_oracle.conform.port.examination import Examination
from hammer2_oracle.conform.port.messages import Crash, Get, Partition, Pause, Put, ScenarioQuestion, StepResult
from hammer2_oracle.terminal.restrictions import accept_words
from tests.support.marks import first_in_ci
from tests.support.paths import PORTS, ROOT
from tests.support.toolchain_kit import needs

DICTIONARY = [sys.executable, str(PORTS / "dictionary_cluster.py")]
THREADED = str(PORTS / "threaded_cluster.py")
ETCD = [sys.executable, str(ROOT / "examples" / "etcd" / "adapter.py")]
PASSED = ("passed", "passed")
SEQUENTIAL = {"no-concurrency", "no-partition"}


@pytest.fixture(autouse=True)
def _in_scratch_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(ROOT / "oracle" / "hammer2_oracle" / "harnesses"), prepend=":")
    monkeypatch.setattr(concurrent, "HOLD_SECONDS", 0.1)


def run(*words):
    return CliRunner().invoke(main, list(words), catch_exceptions=False)


def conform(options, command):
    result = run("conform", "--json", "--examples", "0", *options.split(), "--", *command)
    report = json.loads(result.stdout)
    assert result.exit_code == report["status"]
    return report, (report["cluster"]["safety"], report["cluster"]["availability"])


def accepting(*gaps):
    return " ".join(accept_words(gaps))


def timed_out(name, content):
    return Put(name, content), StepResult("unknown")


def read(name, content):
    return Get(name), StepResult("read", content)


@pytest.mark.parametrize(
    "steps",
    [
        [timed_out("a", "1"), (Put("b", "2"), StepResult("acknowledged")), read("a", None), read("a", "1")],
        [timed_out("a", "1"), timed_out("a", "2"), read("a", "2"), read("a", "1")],
    ],
    ids=["late", "reordered"],
)
def test_only_the_strict_profile_orders_timed_out_changes(steps):
    for strict in (True, False):
        ghost = ScenarioChecker(ScenarioQuestion(["master"] * 3, 3), strict=strict)
        breaches = [ghost.judge(*step) for step in steps]
        assert any(breach and not breach.unavailable for breach in breaches) == strict
    assert not ghost.judge(*read("a", None)).unavailable, "a value cannot disappear in either profile"


@pytest.mark.slow
@pytest.mark.parametrize("behaviour", ["election", "late", "reordered"])
def test_legal_timeouts_pass_by_default_and_fail_the_strict_profile(behaviour):
    report, verdicts = conform(accepting("one-client", *SEQUENTIAL), [*DICTIONARY, behaviour])
    assert (report["status"], verdicts) == (0, PASSED)
    assert min(report["cluster"]["faults_applied"], report["cluster"]["acknowledged"]) > 20
    with closing(Examination([*DICTIONARY, behaviour], 30)) as examination:
        assert judge_program(story("crash 0, put a 1"), examination, Guarantees(strict=True)).unavailable


@pytest.mark.slow
@pytest.mark.parametrize(
    "bug", first_in_ci("stale", "early", "lost-on-crash", "minority", "refused-but-done", "cached")
)
def test_the_default_profile_detects_unsafe_clusters(bug):
    report, (safety, _) = conform("--recovery-window 0.1", [sys.executable, str(PORTS / "small_cluster.py"), bug])
    assert (report["status"], safety) == (1, "failed")
    assert run("replay", "divergences", "--", sys.executable, str(PORTS / "small_cluster.py"), bug).exit_code == 1


@pytest.mark.slow
def test_a_divergence_is_replayed_with_its_profile():
    report, _ = conform("--profile strict", [*DICTIONARY, "election"])
    assert "--profile strict" in report["reproduce"]
    assert run("replay", "divergences", "--", *DICTIONARY, "election").exit_code == 1


@pytest.mark.slow
@pytest.mark.parametrize("options", ["--fault-rounds 0", "--concurrent-only"])
def test_a_run_without_faults_is_undecided(options):
    report, verdicts = conform(options, [*DICTIONARY, "skips-faults", "concurrent"])
    assert (report["status"], verdicts) == (3, ("undecided", "undecided"))
    assert report["cluster"]["faults_applied"] == 0 < report["cluster"]["acknowledged"]
    assert "every fault was skipped" in report["stopped"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "adapter", "gaps"),
    [
        ("", "election", {"one-client", *SEQUENTIAL}),
        ("", "election clients partition", SEQUENTIAL),
        ("", "election clients replace pause", {"no-replace", "no-pause", *SEQUENTIAL}),
        ("", "skips-client-1 clients", {"one-client", "no-unknown-outcome", *SEQUENTIAL}),
        ("", "skips-crashes clients", {"no-crash", "no-unknown-outcome", *SEQUENTIAL}),
        ("--fault-rounds 0", "election concurrent", {"no-partition"}),
        ("--concurrent-only --fault-rounds 3", "correct concurrent partition pause", {"no-partition", "no-pause"}),
    ],
)
def test_each_gap_leaves_a_cluster_undecided_until_it_is_accepted_by_name(options, adapter, gaps):
    command = [*DICTIONARY, *adapter.split()]
    report, verdicts = conform(options, command)
    assert (report["status"], verdicts) == (3, ("undecided", "undecided"))
    open_gaps = {entry["option"] for entry in report["restrictions"] if not entry["accepted"]}
    assert open_gaps == {f"--accept {gap}" for gap in gaps}
    report, verdicts = conform(f"{options} {accepting(*gaps)}", command)
    assert (report["status"], verdicts) == (0, PASSED)


@pytest.mark.slow
@pytest.mark.parametrize("options", ["--fault-rounds 0", "--concurrent-only --fault-rounds 1"])
def test_safety_does_not_pass_without_an_answered_read(options):
    options += f" --recovery-window 0.01 {accepting('no-partition', 'no-unknown-outcome')}"
    _, verdicts = conform(options, [*DICTIONARY, "refuses-reads", "concurrent"])
    assert verdicts == ("undecided", "failed")


@pytest.mark.slow
@pytest.mark.parametrize("options", ["--fault-rounds 0", "--concurrent-only --fault-rounds 1"])
def test_availability_is_a_separate_verdict(options, tmp_path):
    options += " --recovery-window 0.5 --junit report.xml --html report.html "
    options += accepting("no-partition", "no-unknown-outcome")
    report, verdicts = conform(options, [*DICTIONARY, "stays-down", "concurrent"])
    assert (report["status"], verdicts) == (1, ("passed", "failed"))
    assert '<failure message="availability failed"' in (tmp_path / "report.xml").read_text()
    assert "safety passed, availability failed" in (tmp_path / "report.html").read_text()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("behaviour", "timeout", "reason"), [("hangs", 2, "no reply to "), ("raises", 60, "out of luck")]
)
def test_a_broken_adapter_fails_while_other_clients_continue(behaviour, timeout, reason):
    report, verdicts = conform(f"--concurrent-only --timeout {timeout}", [*DICTIONARY, behaviour, "concurrent"])
    assert (report["status"], verdicts) == (1, ("undecided", "undecided"))
    assert reason in report["stopped"]


STAYS_DOWN = [*DICTIONARY, "stays-down", "concurrent"]
OUTAGE = ["--concurrent-only", "--fault-rounds", "1", "--recovery-window", "0.5"]


def run_printed(command):
    return run(*shlex.split(command)[1:])


def saved_faults():
    events = map(json.loads, Path("divergences/history.jsonl").read_text().splitlines())
    return [event["f"] for event in events if event["process"] == "nemesis"]


@pytest.mark.slow
def test_a_failure_ends_with_commands_that_check_the_history_and_rerun_the_test():
    *_, check, rerun = run("conform", *OUTAGE, "--", *STAYS_DOWN).stdout.splitlines()
    assert "history.jsonl: linearizable" in run_printed(check.removeprefix("Check the saved history with: ")).stdout
    assert " --seed 20150330 " in rerun
    faults = saved_faults()
    Path("divergences/history.jsonl").unlink()
    assert run_printed(rerun.removeprefix("Reproduce with: ")).exit_code == 1
    assert saved_faults() == faults != []


@pytest.mark.slow
def test_replay_of_a_history_prints_what_to_run_in_one_line():
    rerun = json.loads(run("conform", "--json", *OUTAGE, "--seed", "7", "--", *STAYS_DOWN).stdout)["reproduce"]
    for place in ("divergences", "divergences/history.jsonl", "divergences/history.rerun.json"):
        result = run("replay", place)
        [line] = result.stderr.splitlines()
        assert result.exit_code == 2
        assert " check divergences/history.jsonl " in line
        assert line.endswith(f"`{rerun}`")
    assert run("replay", "divergences", "--", "./fixed").stderr.endswith("--concurrent-only -- ./fixed`\n")
    Path("divergences/history.rerun.json").write_text("[]")
    assert run("replay", "divergences").stderr.endswith(" --html timeline.html`\n")


@pytest.mark.slow
def test_replay_runs_the_divergences_beside_a_history():
    conform("--profile strict", [*DICTIONARY, "election"])
    Path("divergences/history.jsonl").write_text('{"process": 0, "type": "invoke", "f": "read"}\n')
    result = run("replay", "divergences", "--", *DICTIONARY, "election")
    assert result.exit_code == 1
    assert "history.jsonl depends on timing" in result.stderr


def test_the_choices_of_a_client_do_not_depend_on_the_order_of_replies():
    def choices(order):
        result = concurrent.ConcurrentResult()
        driver = concurrent._Driver(Mock(), concurrent.Workload(2, 1, 1.0, seed=5), result)  # noqa: SLF001 - no public way to fix the order
        for client in order:
            driver._invoke(client)  # noqa: SLF001 - as above
            driver._complete(Get("a", client), "fail", None, counts=False)  # noqa: SLF001 - as above
        return [
            [(operation.f, operation.key) for operation in result.history.operations if operation.process == client]
            for client in (0, 1)
        ]

    assert choices([0, 1] * 10) == choices([1] * 10 + [0] * 10)


def test_the_concurrent_test_needs_the_capability():
    result = run("conform", "--concurrent-only", "--", *DICTIONARY, "correct")
    assert result.exit_code == 2
    assert "capability concurrent" in result.stderr


@pytest.mark.parametrize(
    ("capabilities", "kinds"), [([], {Crash}), (["pause"], {Crash, Pause}), (["partition"], {Crash, Partition})]
)
def test_only_declared_faults_are_scheduled(capabilities, kinds):
    rounds = list(schedule(3, ["concurrent", *capabilities], 7, seed=1))
    assert rounds == list(schedule(3, ["concurrent", *capabilities], 7, seed=1))
    assert {type(phases[0].steps[0]) for phases in rounds} == kinds
    assert all(phases[-1].available for phases in rounds)


@pytest.mark.long
def test_our_cluster_passes_with_eight_threads():
    report, verdicts = conform("--concurrent-only --recovery-window 60 --timeout 60", [sys.executable, THREADED])
    assert (report["status"], verdicts) == (0, PASSED), report
    assert report["cluster"]["faults_applied"] == 7


def assert_stale_read(report, verdicts):
    assert (report["status"], verdicts[0]) == (1, "failed"), report
    assert report["cluster"]["concurrent"]["violation"]["operation"]["f"] == "read"
    assert run("check", "divergences/history.jsonl").exit_code == 1


@pytest.mark.long
def test_our_cluster_fails_with_a_quorum_of_one():
    command = [sys.executable, THREADED, "quorum-of-one"]
    options = "--concurrent-only --fault-rounds 2 --recovery-window 60 --timeout 60 --seed"
    # The stale read depends on timing, so repeat the test until it occurs.
    runs = (conform(f"{options} {seed}", command) for seed in range(20))
    assert_stale_read(*next(run for run in runs if run[1][0] == "failed"))


@pytest.mark.long
def test_etcd_passes_with_default_reads():
    needs("etcd")
    gaps = accepting("no-delayed-fault", "skipped")
    report, verdicts = conform(f"--fault-rounds 4 --recovery-window 60 --timeout 60 {gaps}", ETCD)
    assert (report["status"], verdicts) == (0, PASSED), report
    assert report["cluster"]["concurrent"]["faults_applied"] == 4
    assert report["cluster"]["concurrent"]["timeouts"] > 0


@pytest.mark.slow
def test_etcd_fails_with_serializable_reads_under_a_partition():
    needs("etcd")
    options = "--concurrent-only --fault-rounds 1 --recovery-window 60 --timeout 60"
    assert_stale_read(*conform(options, [*ETCD, "--serializable"]))
