"""The machine and the search can fail, their reports can be run, and the reductions lose no state."""

import os
import re
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from hammer2_proofs.plain.sequences import Run, search
from hammer2_proofs.port.copies import importing
from hammer2_proofs.theorem.invariant import check_invariant
from tests.proofs.wrong_copies import WRONG_COPIES, edited_copy
from tests.support.paths import ROOT

SEQUENCES = "hammer2_proofs.plain.sequences"
long = pytest.mark.long
IN_CI = ("flush-reads-the-marks-once", "mount-needs-all-masters", "resync-tries-one-source", "no-marks")


def report_of(package, check, *arguments):
    with importing(package), pytest.raises(import_module(f"{SEQUENCES}.program").Broken) as broken:
        getattr(import_module(f"{SEQUENCES}.checks"), check)(*arguments)
    return str(broken.value)


def program_in(report):
    return "\n".join(line for line in report.splitlines() if line.startswith(("from ", "run")))


def summaries(states):
    return {search.summary(state.run().client) for state in states}


@pytest.mark.slow
@pytest.mark.parametrize(
    "name",
    [
        name if name in IN_CI else pytest.param(name, marks=long)
        for name, edit in WRONG_COPIES.items()
        if edit.get("roles") != ""
    ],
)
def test_the_search_refutes_a_wrong_copy_with_a_short_program(name, tmp_path):
    edit = WRONG_COPIES[name]
    report = report_of(edited_copy(tmp_path, edit), "run_search", ("MMM",), edit.get("file_type", "DATA"))
    assert 0 < report.count("run.take(") <= 10
    exec(program_in(report), {})  # noqa: S102 - the program must pass on the port itself


@pytest.mark.long
@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=long) for seed in range(1, 5))])
@pytest.mark.parametrize(
    "name",
    ["no-marks", "flush-reads-the-marks-once", "move-puts-nothing-back", pytest.param("mount-is-naive", marks=long)],
)
def test_the_machine_finds_a_wrong_copy_and_its_program_fails_in_that_folder(name, seed, tmp_path):
    report = report_of(edited_copy(tmp_path, WRONG_COPIES[name]), "run_machine", seed, 1000)
    assert 0 < report.count("run.take(") <= 15
    command = [sys.executable, "-B", "-c", program_in(report)]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert report.splitlines()[0] in done.stderr


@pytest.mark.parametrize(
    ("roles", "count"),
    [
        *[("M", 12), ("MM", 76), ("SM", 73), ("sm", 87), ("mm", 154)],
        *(pytest.param(*case, marks=long) for case in [("SMM", 430), ("smm", 1049), ("MMM", 4210)]),
    ],
)
def test_every_state_has_the_invariant_on_which_the_reductions_rely(roles, count):
    states = list(search.Search(roles).states())
    for state in states:
        check_invariant(state.run().client)
    assert len(states) == count


@pytest.mark.slow
@pytest.mark.parametrize(("roles", "steps"), [("M", 4), ("mm", 3)])
def test_every_state_of_the_directories_has_the_invariant(roles, steps):
    states = list(search.DirectorySearch(roles, search.Bound(steps, faults=1)).states())
    for state in states:
        check_invariant(state.run().client)
    assert {step.name for state in states for step in state.steps} >= {"create", "delete", "move", "scan_on"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "roles"),
    [("a-marked-node-votes", "M"), ("create-ignores-the-child-error", "M"), ("move-puts-nothing-back", "MM")],
)
def test_the_search_of_the_directories_refutes_a_wrong_copy(name, roles, tmp_path):
    report = report_of(edited_copy(tmp_path, WRONG_COPIES[name]), "search_directories", (roles,), search.Bound(4, 1))
    exec(program_in(report), {})  # noqa: S102 - the program must pass on the port itself


def test_a_printed_run_shows_what_a_step_has_changed_and_the_faults_that_had_no_chance():
    run = Run()
    before = str(run)
    run.take("delete")  # nothing is locked
    assert (run.allows("delete"), str(run)) == (False, before)
    run.take("flush", faults=[(0, "flush fails", 1), (1, "load fails", 1)])
    assert ("not sound" in str(run), "flush fails" in str(run), "load fails" in str(run)) == (True, False, True)


@pytest.mark.parametrize(
    "start",
    [
        *({"roles": roles} for roles in ("", "MX", "SS", "Mm", "Ms", "M" * 9)),
        *({"places": places} for places in ([], [(2, 0)], [(0, 1), (0, 0)], [(0, 0), (0, 0)], [(0, -1)])),
        *({"file_type": "data"}, {"nmasters": -1}),
    ],
    ids=str,
)
def test_a_start_that_the_theorem_does_not_cover_is_refused_by_name(start):
    with pytest.raises(ValueError, match=next(iter(start))):
        Run(**start)


@pytest.mark.parametrize(
    "step", [("flsh",), ("resync", 3), ("lock_directory", -1), ("write", 7), ("move", 1), ("create", 5)], ids=str
)
def test_a_mistyped_step_is_refused_by_name(step):
    with pytest.raises(ValueError, match=step[0]):
        Run().take(*step)


@pytest.mark.parametrize(
    "fault", [(0, "flush fail", 1), (3, "flush fails", 1), (0, "flush fails", 0), (0, "flush fails"), 0], ids=str
)
def test_a_mistyped_fault_is_refused(fault):
    with pytest.raises(ValueError, match="fault"):
        Run().take("flush", faults=[fault])


@pytest.mark.slow
@pytest.mark.parametrize("roles", ["MM", "mm", pytest.param("SMM", marks=long), pytest.param("MMM", marks=long)])
def test_trying_all_faults_in_every_state_finds_no_further_state(roles, monkeypatch):
    reduced = summaries(search.Search(roles).states())
    monkeypatch.setattr(search.Search, "view_of", lambda *_: object())
    assert summaries(search.Search(roles).states()) == reduced


@long
def test_a_search_that_tells_more_states_apart_finds_no_further_class(monkeypatch):
    """It keeps the memory of marked nodes, the distances of the epochs up to 3, and all restarts."""
    summary = search.summary

    def finer(client):
        nodes = client.nodes
        memory = [(slot in nodes.lost, nodes.contents(slot) == client.expected) for slot in nodes.slots]
        distance = (nodes.volume_tids[0] >> 32) - (nodes.volume_tids[1] >> 32)
        return summary(client), tuple(memory), max(-3, min(distance, 3))

    reduced = summaries(search.Search("MM").states())
    with monkeypatch.context() as patch:
        patch.setattr(search, "summary", finer)
        patch.setattr(search, "_scramble", lambda _: ())
        patch.setattr(search, "_spacings", lambda _: [[]])
        patch.setattr(search.Search, "view_of", lambda *_: object())
        patch.setattr(search.Search, "is_first_restart", lambda *_: True)
        states = list(search.Search("MM", faults_per_node=99).states())
    assert len(states) > 3 * len(reduced)
    assert summaries(states) == reduced


@long
def test_the_tutorial_breaks_the_vote_and_loses_a_write(tmp_path):
    page = (ROOT / "docs/tutorial/first-steps.md").read_text()
    _, breaking, refutation, failing, program = re.findall(r"(?s)```(?:sh|text|python)\n(.*?)```", page)
    environment = os.environ | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}

    def run(*command, folder=tmp_path):
        return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)

    assert run("/bin/sh", "-c", breaking).stdout.startswith(refutation)
    assert "run.take(" in run("/bin/sh", "-c", failing).stdout
    assert run(sys.executable, "-c", program).returncode == 0
    assert "lacks the last write" in run(sys.executable, "-c", program, folder=tmp_path / "unmarked").stderr


@pytest.mark.slow
@pytest.mark.parametrize("check", [("run_machine", 0, 100), ("run_search", ("MM",))])
def test_an_endless_loop_is_a_failure(check, tmp_path):
    edit = {"file": "failures.py", "old": "    pfs.tid += 1\n", "new": "    while True:\n        pass\n"}
    assert "failures.py" in report_of(edited_copy(tmp_path, edit), *check)


@pytest.mark.slow
def test_a_broken_contract_is_named_in_the_first_line(tmp_path):
    edit = {"file": "marks.py", "old": "nodes - took if took else touched", "new": "nodes"}
    assert report_of(edited_copy(tmp_path, edit), "run_search", ("MM",)).startswith("no_mark_is_needless\n")
