"""A port may repair resolve in its own way, and is then held to the properties."""

import json
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.conform.judging import AS_UPSTREAM, HOLDS, ONLY_HERE
from hammer2_oracle.conform.plan import Plan
from hammer2_oracle.conform.port.messages import Introduction
from hammer2_oracle.conform.resolve import campaigns
from hammer2_oracle.conform.vote.baseline import Baseline
from hammer2_proofs.support.status import ExitStatus
from hammer2_spec.vote.configuration import Configuration
from hammer2_spec.vote.properties import PROPERTIES
from tests.support.paths import PORTS

pytestmark = pytest.mark.slow

PORT = """
from hammer2_cluster.original.resolve import resolve as reference
from hammer2_spec.semantics import REPAIRED, SEED

def resolve(slots, nmasters, prior, flags, semantics):
    verdict = reference(slots, {nmasters}, prior, flags, {semantics})
    if verdict.focus is None or verdict.focus < 0:
        return verdict
    equals = [i for i, slot in enumerate(slots) if slot == slots[verdict.focus]]
    return verdict._replace(focus={focus})
"""


@pytest.fixture(autouse=True)
def few_cases_in_an_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(campaigns, "edges", list)
    monkeypatch.setattr(campaigns, "rivals", list)


def port(claimed="repaired", nmasters="nmasters", semantics="semantics", focus="verdict.focus"):
    Path("own.py").write_text(PORT.format(nmasters=nmasters, semantics=semantics, focus=focus))
    return ["--", sys.executable, str(PORTS / "port.py"), claimed, "own.py"]


def run(*words):
    return CliRunner().invoke(main, words)


def conform(*words):
    return json.loads(run("conform", "--slots", "1", "--examples", "5", "--json", *words).stdout)


@pytest.mark.parametrize("claimed", ["repaired", "-counted_masters"])
def test_another_choice_among_equals_differs_but_has_every_property(claimed):
    command = port(claimed, focus="equals[-1]")
    assert conform(*command)["status"] == ExitStatus.DIFFER
    report = conform("--properties-only", *command)
    assert report["status"] == ExitStatus.AGREE
    assert report["properties"] == {prop.name: HOLDS for prop in PROPERTIES}


@pytest.mark.parametrize(
    ("bug", "violated"),
    [
        ({"nmasters": "nmasters and nmasters - 1"}, "hard_access_needs_a_majority_of_sound_masters_at_one_tid"),
        ({"focus": "prior if prior in equals else equals[0]"}, "the_past_plays_no_part"),
        ({"focus": "200"}, "the_focus_is_none_or_a_member"),
        ({"semantics": "SEED"}, "no_configuration_ends_in_an_assertion"),
    ],
)
def test_a_violation_fails_until_the_port_repairs_it_in_its_own_way(bug, violated):
    report = conform("--properties-only", "--html", "page.html", "--junit", "junit.xml", *port(**bug))
    assert report["status"] == ExitStatus.DIFFER
    assert report["properties"][violated] != HOLDS
    assert "--properties-only" in report["reproduce"]
    saved = str(min(Path("divergences").iterdir()))
    assert run("replay", saved, *port(**bug)).exit_code == ExitStatus.DIFFER
    assert run("replay", saved, *port(focus="equals[-1]")).exit_code == ExitStatus.AGREE


def test_the_violations_of_the_original_excuse_no_others():
    name = "hard_access_needs_a_majority_of_sound_masters_at_one_tid"
    report = conform("--properties-only", *port("seed"))
    assert (report["status"], report["properties"][name]) == (ExitStatus.AGREE, AS_UPSTREAM)
    report = conform("--properties-only", *port("seed", nmasters="nmasters and nmasters - 1"))
    assert (report["status"], report["properties"][name]) == (ExitStatus.DIFFER, ONLY_HERE)


def test_a_baseline_allows_its_violations_and_no_others():
    baseline = ["--baseline", "known.json"]
    sticky = {"focus": "prior if prior in equals else equals[0]"}
    assert conform(*baseline, "--update-baseline", *port(**sticky))["status"] == ExitStatus.AGREE
    assert [*json.loads(Path("known.json").read_text())] == ["the_past_plays_no_part"]
    assert conform(*baseline, *port(**sticky))["status"] == ExitStatus.AGREE
    assert conform(*baseline, *port(nmasters="nmasters and 1", **sticky))["status"] == ExitStatus.DIFFER
    assert conform(*baseline, *port())["status"] == ExitStatus.UNDECIDED


@pytest.mark.parametrize(
    ("semantics", "accept", "accepted"),
    [("repaired", (), []), ("seed", (), [False]), ("seed", ("no-operations",), [True])],
)
def test_a_baseline_leaves_out_only_operations_without_contracts_and_that_needs_accept(semantics, accept, accepted):
    plan = Plan(baseline=Baseline(Path("known.json"), is_updated=True), accept=accept)
    whole = Introduction(1, "port", "C", "1", ["resolve", "operations"], semantics)
    assert [restriction.accepted for restriction in plan.restrictions(whole)] == accepted


def test_a_port_without_resolve_has_no_properties():
    result = run("conform", "--properties-only", "--", sys.executable, str(PORTS / "operations_port.py"))
    assert result.exit_code == ExitStatus.BAD_INPUT


def test_a_report_does_not_overwrite_the_baseline():
    Path("known.json").write_text("{}")
    assert (
        run("conform", "--baseline", "known.json", "--junit", "known.json", *port()).exit_code == ExitStatus.BAD_INPUT
    )
    assert Path("known.json").read_text() == "{}"


def test_a_port_that_crashes_until_it_is_given_up_differs(monkeypatch):
    monkeypatch.setattr(campaigns, "rivals", lambda: [Configuration((), 77, None, flags) for flags in range(30)])
    command = port(nmasters="__import__('os')._exit(1) if nmasters == 77 else nmasters")
    assert conform("--properties-only", *command)["status"] == ExitStatus.DIFFER
