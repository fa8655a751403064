"""A run that left out most of its checks is undecided, and a chosen restriction is named in every report."""

import json
import shlex
import sys
from collections import Counter
from pathlib import Path

import pytest
from click.testing import CliRunner
from junitparser import JUnitXml

from hammer2_oracle.cli import main
from hammer2_oracle.conform.cluster import saved_history
from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.output.report import Report
from hammer2_oracle.conform.port.messages import Introduction
from hammer2_oracle.history import History
from hammer2_oracle.terminal.restrictions import Gap, accept_words, left_out, restricted
from hammer2_proofs.support.status import ExitStatus
from hammer2_spec import SEED
from tests.support.optional_packages import needs_packages
from tests.support.paths import PORTS

VOTES = ("--decision", "check", "--slots", "1", "--examples", "0")
WRITE = [{"process": 0, "type": kind, "f": "write", "value": 1} for kind in ("invoke", "ok")]


@pytest.fixture(autouse=True)
def _in_scratch_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(*words):
    return CliRunner().invoke(main, words, catch_exceptions=False)


def port(name, *arguments):
    return "--", sys.executable, str(PORTS / name), *arguments


def last_line(result):
    return result.stdout.splitlines()[-1]


def junit_results():
    [suite] = JUnitXml.fromfile("report.xml")
    return [case.result[0] for case in suite if case.classname == "restrictions"]


def assert_needs_accept(gap, command, *words):
    undecided = run(command, *words)
    assert undecided.exit_code == ExitStatus.UNDECIDED
    assert f"--accept {gap}" in undecided.stdout
    again = shlex.split(last_line(undecided).removeprefix("Reproduce with: "))[1:]
    assert run(*again).exit_code == ExitStatus.UNDECIDED
    accepted = run(command, "--accept", gap, *words)
    assert accepted.exit_code == ExitStatus.AGREE
    assert f"(--accept {gap})" in last_line(accepted)
    restrictions = json.loads(run(command, "--json", *words).stdout)["restrictions"]
    assert {entry["option"] for entry in restrictions if not entry["accepted"]} == {f"--accept {gap}"}


@pytest.mark.parametrize(
    ("count", "accepted", "named", "status"), [(0, [], 0, 0), (5, [], 1, 0), (6, [], 1, 3), (6, ["skipped"], 1, 0)]
)
def test_more_than_half_is_undecided_unless_accepted(count, accepted, named, status):
    found = [*left_out(count, 10, "cases were skipped", Gap.SKIPPED, accepted)]
    assert (len(found), restricted(ExitStatus.AGREE, found)) == (named, status)
    assert restricted(ExitStatus.DIFFER, found) is ExitStatus.DIFFER


def test_many_calls_of_resolve_do_not_hide_a_skipped_part():
    campaign = "operations without faults"
    report = Report(Introduction(1, "port", "C", "1", ["resolve", "operations"], "seed"), SEED)
    report.tally.campaigns = {"smoke": Counter({CaseResult.AGREES: 9000}), campaign: Counter({CaseResult.SKIPPED: 9})}
    assert report.status is ExitStatus.UNDECIDED


@pytest.mark.slow
@pytest.mark.parametrize("gap", ["no-delayed-fault", "skipped"])
def test_an_adapter_without_delayed_faults_is_undecided_although_it_declares_capabilities(gap):
    gaps = {"no-concurrency", "no-partition", "no-unknown-outcome", "no-delayed-fault", "no-replace", "skipped"}
    words = ["--examples", "0", *accept_words(sorted(gaps - {gap}))]
    adapter = port("dictionary_cluster.py", "skips-delayed-faults", "clients", "replace")
    assert_needs_accept(gap, "conform", *words, *adapter)
    result = run("conform", *words, "--junit", "report.xml", *adapter)
    assert "safety undecided" in result.stdout
    assert "undecided" in [result.type for result in junit_results()]


@pytest.mark.slow
@pytest.mark.parametrize(
    "option", ["--profile one-node", "--profile synchronous", "--properties-only", "--semantics auto"]
)
def test_a_chosen_restriction_is_in_the_last_line_and_in_every_report(option):
    words = (*VOTES, *option.split(), *port("vote_port.py", "upstream"))
    result = run("conform", "--junit", "report.xml", "--html", "report.html", *words)
    assert result.exit_code == ExitStatus.AGREE
    restrictions = json.loads(run("conform", "--json", *words).stdout)["restrictions"]
    expected = {option, "--decision check", "--slots 1", "--examples 0"}
    assert {entry["option"] for entry in restrictions} == expected
    for text in (last_line(result), str([skip.message for skip in junit_results()]), Path("report.html").read_text()):
        assert all(f"({chosen})" in text for chosen in expected)


@pytest.mark.slow
def test_a_baseline_must_follow_the_repairs():
    words = (*VOTES, "--baseline", "known.json")
    old, new = (port("vote_port.py", semantics) for semantics in ("upstream", "repaired"))
    assert run("conform", *words, "--update-baseline", *old).exit_code == ExitStatus.AGREE
    assert run("conform", *words, *old).exit_code == ExitStatus.AGREE
    assert_needs_accept("stale-baseline", "conform", *words, *new)
    assert run("conform", *words, "--update-baseline", *new).exit_code == ExitStatus.AGREE
    assert run("conform", *words, *new).exit_code == ExitStatus.AGREE
    assert run("conform", *words, *old).exit_code == ExitStatus.DIFFER


@pytest.mark.slow
@pytest.mark.parametrize("repairs", ["repaired", "+sound_copies"])
def test_the_properties_require_the_expected_repairs(repairs):
    words = ("conform", *VOTES, "--properties-only", "--semantics", repairs)
    assert run(*words, *port("vote_port.py", repairs)).exit_code == ExitStatus.AGREE
    assert run(*words, *port("vote_port.py", "upstream")).exit_code == ExitStatus.DIFFER


@pytest.mark.slow
def test_a_crash_that_became_a_wrong_answer_is_not_fixed():
    assert run("conform", *VOTES, "--save", "saved", *port("vote_port.py", "repaired")).exit_code == ExitStatus.DIFFER
    file = min(Path("saved").iterdir())
    file.write_text(json.dumps(json.loads(file.read_text()) | {"standing": "misbehaved", "got": None}))
    assert run("replay", str(file), *port("vote_port.py", "repaired")).exit_code == ExitStatus.UNDECIDED
    assert run("replay", str(file), *port("vote_port.py", "upstream")).exit_code == ExitStatus.AGREE


@pytest.mark.slow
def test_fixed_divergences_do_not_hide_a_failed_concurrent_test():
    assert run("conform", *VOTES, "--save", "saved", *port("vote_port.py", "repaired")).exit_code == ExitStatus.DIFFER
    saved_history.save(History(), saved_history.Rerun([], ["adapter"]), Path("saved"))
    assert_needs_accept("skipped", "replay", "saved", *port("vote_port.py", "upstream"))


@pytest.mark.parametrize(
    "records",
    [
        WRITE,
        [*WRITE, {"process": 1, "type": "invoke", "f": "read"}, {"process": 1, "type": "fail", "f": "read"}],
        [{"m": 1, "t": [6], "ev": [["end", 0, 0]]}],
        [{"id": "no events", "cluster": {"masters": 3}, "events": []}],
    ],
    ids=["only writes", "failed reads", "no collect", "no events"],
)
def test_records_without_an_answer_are_undecided(records):
    Path("records.jsonl").write_text("".join(json.dumps(record) + "\n" for record in records))
    assert_needs_accept("unanswered", "check", "records.jsonl")


def write_history(name, *processes, key="x"):
    """Write a linearizable history, in which the processes read at the same time."""
    events = [
        {"process": process, "type": kind, "f": "read", "key": key, "value": None}
        for kind in ("invoke", "ok")
        for process in processes
    ]
    Path(name).write_text("".join(json.dumps(event) + "\n" for event in events))


@pytest.mark.parametrize(("first", "second"), [([0], [1]), ([0, 1], [2, 3])], ids=["clients", "nodes"])
def test_the_parts_of_one_history_are_undecided(first, second):
    write_history("a.jsonl", *first)
    write_history("b.jsonl", *second)
    assert_needs_accept("separate-histories", "check", "a.jsonl", "b.jsonl")
    write_history("b.jsonl", *second, key="y")
    assert run("check", "a.jsonl", "b.jsonl").exit_code == ExitStatus.AGREE


def test_independent_histories_pass_and_a_sequential_one_is_named():
    write_history("a.jsonl", 0, 1)
    write_history("b.jsonl", 0, 1)
    write_history("c.jsonl", 0)
    concurrent = json.loads(run("check", "--json", "a.jsonl", "b.jsonl").stdout)
    assert (concurrent["status"], concurrent["restrictions"]) == (ExitStatus.AGREE, [])
    sequential = run("check", "c.jsonl")
    assert sequential.exit_code == ExitStatus.AGREE
    assert "no operations overlapped in c.jsonl" in last_line(sequential)
    write_history("d.jsonl", 0)
    of_one_client = run("check", "c.jsonl", "d.jsonl")
    assert of_one_client.exit_code == ExitStatus.AGREE
    assert "no operations overlapped in 2 of 2 histories" in last_line(of_one_client)


@pytest.mark.slow
def test_replay_reads_subdirectories():
    fixed = port("vote_port.py", "upstream")
    run("conform", *VOTES, "--save", "saved", *port("vote_port.py", "repaired"))
    assert "went to the port" in last_line(run("replay", "saved", *fixed, "--json"))
    saved_history.save(History(), saved_history.Rerun([], ["adapter"]), Path("saved/cluster"))
    assert run("replay", "saved", *fixed).exit_code == ExitStatus.UNDECIDED
    run("conform", *VOTES, "--semantics", "repaired", "--save", "elsewhere/night", *fixed)
    Path("saved/link").symlink_to("../elsewhere")
    Path("saved/loop").symlink_to(".")
    assert run("replay", "saved", *fixed).exit_code == ExitStatus.DIFFER


@pytest.mark.slow
@pytest.mark.parametrize("words", [("--semantics", "repaired"), ("--semantics=repaired",)])
def test_an_option_that_went_to_the_port_is_named(words):
    command = ("--", "sh", "-c", shlex.join(port("vote_port.py", "upstream")[1:]), "port", "--of-the-port", *words)
    result = run("conform", *VOTES, *command)
    assert result.exit_code == ExitStatus.AGREE
    assert "--semantics follows the port's command" in last_line(result)
    assert "--of-the-port" not in last_line(result)


@pytest.mark.slow
def test_a_failed_start_leaves_no_earlier_report():
    needs_packages("llvmlite")  # for the step locking
    reports = ("--junit", "report.xml", "--html", "report.html")
    write_history("history.jsonl", 0, 1)
    for passing, failing in [
        (("conform", *reports, *VOTES, *port("vote_port.py", "upstream")), ("conform", *reports, "--", "./absent")),
        (("check", *reports[2:], "history.jsonl"), ("check", *reports[2:], "absent.jsonl")),
        (
            ("verify", *reports, "--json", "report.json", "locking"),
            ("verify", *reports, "--json", "report.json", "absent"),
        ),
    ]:
        files = [Path(word) for word in passing if word.startswith("report.")]
        assert run(*passing).exit_code == ExitStatus.AGREE
        assert all(file.read_bytes() for file in files)
        assert run(*failing).exit_code == ExitStatus.BAD_INPUT
        assert not any(file.read_bytes() for file in files)


def test_a_failed_start_keeps_a_file_that_is_no_report():
    Path("port").write_text("#!/bin/sh\n")
    assert run("conform", "--junit", "port", "./absent").exit_code == ExitStatus.BAD_INPUT
    assert Path("port").read_text() == "#!/bin/sh\n"


def test_a_minimum_score_is_not_ignored():
    assert run("vectors", "--out", "vectors", "--min-score", "90").exit_code == ExitStatus.BAD_INPUT
