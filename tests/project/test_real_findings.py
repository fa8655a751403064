"""The advice and the evidence of the findings follow from the recorded outcomes."""

import json
import re

import pytest
from click.testing import CliRunner

import real_findings
from hammer2_oracle.cli import main
from hammer2_oracle.findings import observed, rendering, sync, vote
from hammer2_oracle.findings.catalogue import entries
from hammer2_oracle.findings.real.changes import CHANGES, MASTER_SET, SLAVE_SET
from hammer2_oracle.findings.real.figures import FIGURES, MOUNTED
from tests.support.paths import ROOT


def findings(*arguments):
    return CliRunner().invoke(main, ["findings", *arguments])


@pytest.mark.slow
def test_the_pages_are_current():
    assert {path: path.read_text() for path in real_findings.pages()} == real_findings.pages(), "make pages"


def test_every_counted_outcome_occurs_in_its_file():
    for name, figure in FIGURES.items():
        assert {run.outcome for run in real_findings.load(figure.experiment.file)} & {*figure.outcomes}, name


def test_an_untried_set_has_no_figure():
    with pytest.raises(LookupError, match="no history"):
        MOUNTED.histories(frozenset({"resize"}))


def test_each_change_of_a_set_has_its_file_function_and_lines():
    for name in SLAVE_SET | MASTER_SET:
        assert re.match(r"\w+\.c, `\w+`, (after )?\d+", CHANGES[name].place)


@pytest.mark.slow
def test_each_finding_of_upstream_shows_its_evidence_and_calls_no_repair_safe():
    for entry in entries(sync.KIND, observed.KIND, vote.KIND).values():
        text = " ".join(rendering.text(entry))
        assert "Evidence:" in text
        assert not re.search(r"\bsafe\b|[{}]", text), entry.number


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "levels"),
    [
        ("R1", "model userland"),
        ("R04", "userland kernel"),
        ("R10", "userland"),
        ("S02", "model userland kernel"),
        ("Q04", "model"),
    ],
)
def test_json_has_the_evidence(number, levels):
    evidence = json.loads(findings(number, "--json").stdout)["evidence"]
    assert [level for level, text in evidence.items() if text] == [*levels.split(), "repair"]


def test_the_catalogue_of_the_vote_has_the_same_evidence():
    [line] = re.findall(r".*\[the real code in userland\].*", (ROOT / "docs/reference/vote-findings.md").read_text())
    shown = {number for number, entry in entries(vote.KIND).items() if entry.evidence().userland}
    assert {*re.findall(r"Q\d\d", line)} == shown


def test_an_observed_finding_needs_its_data_and_is_not_called_reproduced(monkeypatch):
    assert findings("R10", "--reproduce").exit_code == 2
    assert [problem for entry in observed.KIND.entries() for problem in entry.problems()] == []
    monkeypatch.setitem(FIGURES, "torn_harsh", FIGURES["torn_after"])
    assert [*entries(observed.KIND)["R10"].problems()] == ["no recorded history shows it"]


def test_the_explorer_finds_the_crash_that_step_3_leaves():
    record = json.loads(findings("S19", "--json").stdout)["after_step_3"]
    assert (record["end"], record["halfway"], record["log"][-1]) == ("crash", True, ["scan", 2])
