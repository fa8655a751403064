"""A run that left out most of its checks is undecided, and a chosen restriction is named in every report."""

import json
import lzma
import re
import shlex
import sys
import xml.etree.ElementTree as ET
from collections import Counter
from pathlib import Path

import junitparser
import pytest
from click.testing import CliRunner
from junitparser import JUnitXml

from hammer2_oracle.cli import main
from hammer2_oracle.conform.cluster import saved_history
from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.output.junit import document_of, restriction_case
from hammer2_oracle.conform.output.report import Report
from hammer2_oracle.conform.port.messages import Introduction
from hammer2_oracle.history import History
from hammer2_oracle.terminal.restrictions import Gap, Restriction, accept_words, left_out, restricted
from hammer2_proofs.support.status import ExitStatus
from hammer2_spec import SEED
from tests.support.optional_packages import needs_packages
from tests.support.paths import PORTS, ROOT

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
    words = (*VOTES, "--accept", "known-defects", *option.split(), *port("vote_port.py", "upstream"))
    result = run("conform", "--junit", "report.xml", "--html", "report.html", *words)
    assert result.exit_code == ExitStatus.AGREE
    restrictions = json.loads(run("conform", "--json", *words).stdout)["restrictions"]
    assert [suite.time > 0 for suite in JUnitXml.fromfile("report.xml")] == [True]
    expected = {option, "--decision check", "--slots 1", "--examples 0", "--accept known-defects"}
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
    assert_needs_accept("unanswered", "check", "--semantics", "repaired", "records.jsonl")


def write_events(*rows, file="history.jsonl"):
    events = (dict(zip(("process", "type", "f", "value", "time"), row, strict=False)) for row in rows)
    Path(file).write_text("".join(json.dumps(event) + "\n" for event in events))


def operation(f, value, outcome="ok", times=(None, None), process=0):
    return (process, "invoke", f, value, times[0]), (process, outcome, f, value, times[1])


@pytest.mark.parametrize(
    "rows",
    [
        (*operation("write", 1, "fail"), *operation("read", None)),
        (*operation("write", 1, "info"), *operation("read", None, process=1)),
        (*operation("read", None), *operation("write", 1)),
        (*operation("write", 1), *operation("remove", None), *operation("read", None)),
        (*operation("write", 1), *operation("cas", [2, 3], "fail")),
        operation("cas", [None, 1]),
    ],
    ids=["failed write", "timeout", "early read", "removed", "cas misses another value", "cas finds nothing"],
)
def test_a_history_that_a_store_without_memory_would_give_is_undecided(rows):
    write_events(*rows)
    assert_needs_accept("unanswered", "check", "history.jsonl")


@pytest.mark.parametrize("seen", [("read", 1), ("cas", [1, 2]), ("cas", [None, 2], "fail")])
def test_one_answer_that_shows_a_change_decides_a_history(seen):
    write_events(*operation("write", 1, "info", process=1), *operation(*seen))
    assert run("check", "history.jsonl").exit_code == ExitStatus.AGREE


@pytest.mark.parametrize(
    "time", [int, float, str, lambda n: 2**62 + n, lambda n: f"2027-01-01T00:00:{n:02}Z"], ids=range(5)
)
def test_times_that_contradict_the_lines_leave_a_history_undecided(time):
    write = operation("write", 1, times=(time(10), time(20)))
    stale, fresh = (operation("read", value, times=(time(50), time(59)), process=1) for value in (None, 1))
    write_events(*stale, *write, *operation("read", 1))
    assert_needs_accept("line-order", "check", "history.jsonl")
    write_events(*write, *stale)
    assert run("check", "history.jsonl").exit_code == ExitStatus.DIFFER
    write_events(*fresh, *write)  # only the order of the lines is wrong
    assert run("check", "history.jsonl").exit_code == ExitStatus.UNDECIDED
    assert run("check", "--accept", "line-order", "history.jsonl").exit_code == ExitStatus.DIFFER


@pytest.mark.parametrize("form", ["10:00:0{}", "2027/01/08 10:00:0{}", "2027-01-08 10:00:0{}.123456789 +0000 UTC"])
def test_times_that_cannot_be_read_are_a_gap(form):
    write, read = operation("write", 1, times=(form.format(1), form.format(2))), operation("read", 1)
    write_events(*write, *read)
    assert_needs_accept("unreadable-times", "check", "history.jsonl")


def test_times_that_change_no_order_of_operations_are_harmless():
    write, read = operation("write", 1, times=(2, 5)), operation("read", 1, times=(1, 4), process=1)
    write_events(
        write[0], read[0], ("nemesis", "info", "stop", None, 99), write[1], read[1], (0, "invoke", "read", None, 5)
    )
    assert run("check", "history.jsonl").exit_code == ExitStatus.AGREE


def named_defects(*words):
    restrictions = json.loads(run(words[0], "--json", *words[1:]).stdout)["restrictions"]
    return {number for entry in restrictions for number in re.findall(r"\b[QRS]\d\d\b", entry["what"])}


@pytest.mark.slow
def test_a_port_with_the_defects_of_upstream_is_undecided_until_the_user_names_them():
    upstream = port("vote_port.py", "upstream")
    assert_needs_accept("known-defects", "conform", *VOTES, *upstream)
    of_check = {f"Q{number:02}" for number in range(1, 14)} - {"Q02", "Q06", "Q11"}
    assert named_defects("conform", *VOTES, *upstream) == of_check
    assert "Q01" not in named_defects("conform", *VOTES, "--profile", "one-node", *upstream)
    for option in ("--properties-only", "--semantics=auto", "--accept=skipped"):
        assert run("conform", *VOTES, option, *upstream).exit_code == ExitStatus.UNDECIDED
    assert run("conform", *VOTES, "--semantics", "upstream", *upstream).exit_code == ExitStatus.AGREE
    assert not named_defects("conform", *VOTES, "--semantics", "repaired", *port("vote_port.py", "repaired"))


def test_records_with_the_defects_of_upstream_are_undecided_until_the_user_names_them():
    with lzma.open(ROOT / "data/golden/sync-public.jsonl.xz") as lines:
        Path("pass.jsonl").write_bytes(next(lines))
    assert_needs_accept("known-defects", "check", "pass.jsonl")
    assert_needs_accept("known-defects", "check", "--decision", "sync", "pass.jsonl")
    assert run("check", "--semantics", "upstream", "pass.jsonl").exit_code == ExitStatus.AGREE
    all_defects = named_defects("check", "pass.jsonl")
    assert all_defects - named_defects("check", "--decision=sync", "--semantics=+resize", "pass.jsonl") == {"S02"}


def write_history(name, *processes, key="x"):
    """Write a linearizable history, in which the processes read a new value at the same time."""
    events = [event | {"process": processes[0], "key": key} for event in WRITE] + [
        {"process": process, "type": kind, "f": "read", "key": key, "value": 1}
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
    result = run("conform", *VOTES, "--accept", "known-defects", *command)
    assert result.exit_code == ExitStatus.AGREE
    assert "--semantics follows the port's command" in last_line(result)
    assert "--of-the-port" not in last_line(result)


@pytest.mark.slow
def test_a_failed_start_leaves_no_earlier_report():
    needs_packages("llvmlite")  # for the step locking
    reports = ("--junit", "report.xml", "--html", "report.html")
    write_history("history.jsonl", 0, 1)
    for passing, failing in [
        (
            ("conform", *reports, *VOTES, "--semantics", "upstream", *port("vote_port.py", "upstream")),
            ("conform", *reports, "--", "./absent"),
        ),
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


def test_junit_has_only_the_attributes_that_jenkins_allows():
    suite = junitparser.TestSuite("suite")
    suite.add_testcase(restriction_case(Restriction("left out")))
    root = ET.fromstring(document_of(suite, 1.23456))  # noqa: S314 - our own output
    counts = {"name": "suite", "time": "1.235", "tests": "1", "failures": "0", "errors": "0"}
    assert [root.attrib, root[0].attrib] == [counts, counts | {"skipped": "1"}]


def test_a_failed_start_keeps_a_file_that_is_no_report():
    Path("port").write_text("#!/bin/sh\n")
    assert run("conform", "--junit", "port", "./absent").exit_code == ExitStatus.BAD_INPUT
    assert Path("port").read_text() == "#!/bin/sh\n"


def test_a_minimum_score_is_not_ignored():
    assert run("vectors", "--out", "vectors", "--min-score", "90").exit_code == ExitStatus.BAD_INPUT
