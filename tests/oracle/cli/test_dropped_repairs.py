"""`-NAME` subtracts from `repaired`, and each command names the later repairs that are therefore off too."""

import json
import sys

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_spec.original.semantics import ACROSS_CALLS, VERSION_2_REPAIRS
from tests.support.paths import PORTS

LATER_REPAIRS = (*VERSION_2_REPAIRS, *ACROSS_CALLS)
ONE_MASTER_AHEAD = ("--nmasters", "0", "master:6", "master:5", "master:5")
PORT = ("--slots", "0", "--examples", "0", "--", sys.executable, str(PORTS / "fake_implementation.py"))


@pytest.fixture(autouse=True)
def _in_an_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(*words):
    return CliRunner().invoke(main, words)


def named_repairs(result):
    return [name for name in LATER_REPAIRS if f" {name}" in result.stderr]


def test_one_master_of_three_may_write_and_the_output_names_the_cause():
    result = run("resolve", "--semantics=-fresh_focus", *ONE_MASTER_AHEAD)
    assert result.exit_code == 0
    assert "readable and writable" in result.stdout
    assert named_repairs(result) == [*LATER_REPAIRS]


def test_the_advised_value_drops_only_the_named_repair():
    given = run("resolve", "--json", "--semantics=-fresh_focus", *ONE_MASTER_AHEAD)
    advised = run("resolve", "--json", "--semantics", given.stderr.split()[-1], *ONE_MASTER_AHEAD)
    assert (json.loads(given.stdout)["focus"], json.loads(advised.stdout)["focus"]) == (0, 1)
    assert advised.stderr == ""


def test_a_later_repair_that_was_named_is_not_reported():
    result = run("resolve", "--semantics=-counted_masters", *ONE_MASTER_AHEAD)
    assert named_repairs(result) == ["isolated_errors", "cleared_access", *ACROSS_CALLS]


@pytest.mark.parametrize(
    "options",
    [
        ("--semantics=repaired",),
        ("--semantics=+fresh_focus",),
        ("--semantics=" + ",".join(f"-{name}" for name in LATER_REPAIRS),),
        ("--semantics=-top_tid", "--decision", "check"),
    ],
)
def test_a_value_that_drops_nothing_unasked_gets_no_note(options):
    result = run("resolve", *options, "--nmasters", "1", "master:5")
    assert (result.exit_code, result.stderr) == (0, "")


@pytest.mark.parametrize("command", ["check", "prove", "store", "vectors"])
def test_each_command_names_the_dropped_repairs_when_it_reads_the_option(command, capsys):
    arguments = {"check": ["-"], "store": ["status"], "vectors": ["--out", "out"]}.get(command, [])
    main.get_command(None, command).make_context(command, ["--semantics=-fresh_focus", *arguments])
    assert capsys.readouterr().err.count("counted_masters") == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    "words",
    [("--semantics=-fresh_focus", *PORT, "-fresh_focus", "repaired-2"), (*PORT, "-fresh_focus", "-fresh_focus")],
    ids=["given", "claimed"],
)
def test_conform_names_the_dropped_repairs(words):
    result = run("conform", *words)
    assert result.exit_code == 0, result.output
    assert named_repairs(result) == [*LATER_REPAIRS]
