"""The checks of the recommended repairs find harmful advice, and the findings say what was computed."""

import pytest
from click.testing import CliRunner

from hammer2_models.upstream.vote.advice import GROUPS
from hammer2_models.upstream.vote.callers import effect
from hammer2_models.upstream.vote.constants import MASTER
from hammer2_models.upstream.vote.findings import FINDINGS
from hammer2_models.upstream.vote.reach import NOT_REACHED, REACHED
from hammer2_models.upstream.vote.repairs import REPAIRED, UPSTREAM, Repairs
from hammer2_oracle.cli import main
from hammer2_oracle.findings.vote import in_words
from hammer2_proofs.original.decision import advice as of_resolve
from hammer2_proofs.upstream.vote import advice, reach
from hammer2_proofs.upstream.vote.evaluation import violated
from hammer2_proofs.upstream.vote.exploration import Bounds


def test_the_one_line_fix_is_rejected():
    [found] = advice.planner().unsafe([("wait_for_pending",)], lambda _case, _switches: "")
    assert found.startswith("wait_for_pending breaks the_scan_terminates")


@pytest.mark.slow
def test_the_exploration_alone_finds_the_hang():
    after = Repairs(wait_for_pending=True)
    runs = advice.compared_scans(Bounds((MASTER,) * 3, 3, (1,), 2), UPSTREAM, after)
    assert any("the_scan_terminates" in violated(run, after) - violated(run, UPSTREAM) for run in runs)


@pytest.mark.slow
def test_the_solver_alone_finds_a_worse_call():
    after = Repairs(counted_masters=True)
    call = next(advice.worse_calls(UPSTREAM, after))
    assert violated(call, after) - violated(call, UPSTREAM)


@pytest.mark.slow
def test_a_repair_of_2015_is_unsafe_alone():
    assert of_resolve.planner(2).regression(frozenset(), frozenset({"ranked_soft"}))


def test_the_finding_warns_of_its_repair_alone():
    text = " ".join(CliRunner().invoke(main, ["findings", "Q01"]).stdout.split())
    assert "Alone, it breaks the_scan_terminates" in text
    assert all(name in text for group in GROUPS for name in group)


@pytest.mark.parametrize("number", REACHED)
def test_each_effect_shows_upstream_and_not_when_repaired(number):
    for caller, wrong, _, run in REACHED[number]:
        assert effect(caller, reach.finished(caller, run, UPSTREAM)[1]) is wrong
        assert effect(caller, reach.finished(caller, run, REPAIRED)[1]) is None
        assert number in reach.causes(caller, run)


def test_a_wrong_ranking_is_reported():
    assert not [*reach.problems(REACHED)]
    assert [*reach.problems(dict(reversed(REACHED.items())))]


def test_every_finding_is_either_reached_or_not():
    assert sorted([*REACHED, *NOT_REACHED]) == [*FINDINGS]


@pytest.mark.slow
@pytest.mark.parametrize("number", REACHED)
def test_a_finding_reports_each_of_its_computed_effects(number):
    text = " ".join(CliRunner().invoke(main, ["findings", number]).stdout.split())
    assert [reached for reached in REACHED[number] if in_words(reached) not in text] == []
