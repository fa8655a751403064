"""An output option replaces an earlier output of its kind, and no other file."""

import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.terminal.earlier_outputs import Output
from tests.support.paths import ROOT

HISTORY = '{"process":0,"type":"invoke","f":"read","value":null}\n{"process":0,"type":"ok","f":"read","value":null}\n'
FOREIGN = [HISTORY, "<!DOCTYPE html>\n<title>mine</title>", '<?xml version="1.0" ?>\n<testsuites name="pytest"/>']
PORT = ("--", sys.executable, "-c", "")


@pytest.fixture(autouse=True)
def _in_an_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("run.jsonl").write_text(HISTORY)


def run(*words):
    return CliRunner().invoke(main, words)


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("mine", ("check", "--html", "mine", "run.jsonl")),
        ("mine", ("check", "--vectors", ".", "--receipt", "mine")),
        ("mine", ("conform", "--html", "mine", *PORT)),
        ("mine", ("conform", "--junit", "mine", *PORT)),
        ("mine", ("conform", "--vectors", ".", "--receipt", "mine", *PORT)),
        ("mine", ("conform", "--baseline", "mine", "--update-baseline", "--decision", "check", *PORT)),
        ("history.jsonl", ("conform", "--save", ".", *PORT)),
        ("mine", ("verify", "--json", "mine", "--junit", "other", "no-such-step")),
        ("mine", ("verify", "--junit", "mine", "no-such-step")),
        ("mine", ("verify", "--html", "mine", "no-such-step")),
        ("mine", ("explore", "--itf", "mine")),
        ("check.jsonl", ("vectors", "--decision", "check", "--out", ".")),
        ("manifest.json", ("vectors", "--out", ".")),
    ],
)
def test_a_file_of_another_kind_is_left_alone(name, words):
    for content in FOREIGN:
        Path(name).write_text(content)
        result = run(*words)
        [line] = result.stderr.splitlines()
        assert (result.exit_code, name in line, Path(name).read_text()) == (2, True, content)


@pytest.mark.parametrize(
    ("kind", "template"),
    [
        (Output.TIMELINE, "history/timeline.html"),
        (Output.CONFORM_PAGE, "conform/output/page.html"),
        (Output.VERIFY_PAGE, "selfcheck/verify/report.html"),
    ],
    ids=["check", "conform", "verify"],
)
def test_each_page_is_recognized(kind, template):
    assert [other for other in Output if other.is_in(ROOT / "oracle" / "hammer2_oracle" / template)] == [kind]
