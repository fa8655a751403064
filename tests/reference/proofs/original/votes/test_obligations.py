"""The proofs of the operations' votes can fail, and the real operations confirm their counterexamples."""

from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from hammer2_models.votes.properties import PROPERTIES
from hammer2_proofs import proving
from hammer2_proofs.common.pieces import NotPassed
from hammer2_proofs.engines.mutation.injection import Edit, injected, read_bugs
from hammer2_proofs.original.votes import obligations as module
from hammer2_proofs.original.votes.__main__ import prove_group
from hammer2_proofs.original.votes.obligations import counterexample, obligations, of_size
from hammer2_proofs.smt.obligations import NotReproduced, Status, discharge
from hammer2_spec.semantics import REPAIRED, SEED
from tests.support.marks import first_in_ci

BUGS = read_bugs(Path(__file__).with_name("property_bugs.toml"))
LARGE_BUGS = read_bugs(Path(__file__).with_name("large_bugs.toml"))
INPUT_BUGS = read_bugs(Path(__file__).with_name("input_bugs.toml"))
BY_NAME = {prop.holds.__name__: prop for prop in PROPERTIES}
VOTES = "hammer2_cluster.original.votes"
FACTS = "hammer2_proofs.original.votes.facts"
FOLLOWS = "lookup, next: the_focus_follows"


def named(name):
    [obligation] = obligations(name.__eq__)
    return obligation


def test_every_property_has_a_bug():
    assert {name: bug.check in BY_NAME[name].operations for name, bug in BUGS.items()} == dict.fromkeys(BY_NAME, True)


@pytest.mark.parametrize("name", first_in_ci(*BUGS))
@pytest.mark.slow
def test_the_real_operation_breaks_the_property_in_the_counterexample(name):
    bug, prop = BUGS[name], BY_NAME[name]
    with bug.injected():
        run = counterexample(partial(of_size, bug.check, prop))
    assert run.startswith(prop.sentence)
    assert "raises" not in run.removeprefix(prop.sentence)


@pytest.mark.slow
@pytest.mark.parametrize(("name", "bug"), first_in_ci(*BUGS.items()), ids=[*BUGS])
def test_the_abstraction_proves_no_false_property(name, bug):
    with bug.injected():
        obligation = replace(named(f"{bug.check}: {name}"), illustrate=None)
    assert discharge(obligation, timeout=5).status is Status.UNDECIDED


@pytest.mark.parametrize("name", first_in_ci(*[name for name, bug in LARGE_BUGS.items() if bug.check]))
@pytest.mark.slow
def test_z3_refutes_a_bug_that_needs_a_large_cluster(name):
    with LARGE_BUGS[name].injected():
        assert discharge(named(LARGE_BUGS[name].check), timeout=5).status is Status.REFUTED


@pytest.mark.parametrize("name", INPUT_BUGS)
@pytest.mark.slow
def test_z3_refutes_a_bug_that_needs_the_inputs_of_real_calls(name):
    with INPUT_BUGS[name].injected():
        assert discharge(named(INPUT_BUGS[name].check), timeout=5).status is Status.REFUTED


VOTE = "agreeing(roster, voters, answers, set())"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("function", "old", "new", "cause"),
    [
        ("followed", "return wanted", "return wanted + 0", "where a number is needed"),
        ("winners", VOTE, f"{{k for k in voters if k in {VOTE}}}", "agreeing within a comprehension"),
        ("winners", VOTE, VOTE.replace("roster", "roster._replace(nmasters=None)"), "among other nodes"),
        ("trusted", "semantics", "semantics._replace()", "under other repairs"),
    ],
    ids=["arithmetic on a slot", "a vote for each member", "another roster", "other semantics"],
)
def test_code_that_the_abstraction_does_not_cover_is_undecided(function, old, new, cause, monkeypatch):
    monkeypatch.setattr(module, "SIZES", range(1, 2))
    with injected(Edit(f"{VOTES}:{function}", old, new)):
        result = discharge(named(FOLLOWS))
    assert result.status is Status.UNDECIDED
    assert cause in result.detail


@pytest.mark.slow
def test_an_exception_of_a_decision_is_refuted():
    with injected(Edit(f"{VOTES}:winners", "focus is not None", "True")):
        result = discharge(named("lookup, next: a_result_has_a_focus_and_its_access"), timeout=2)
    assert result.status is Status.REFUTED
    assert "the real operation raises TypeError" in result.detail


@pytest.mark.slow
def test_a_fact_that_allows_no_result_fails_its_lemma_and_proves_nothing():
    with injected(Edit(f"{FACTS}:the_focus_is_the_best_candidate", "verdict.error == focus.error", "False")):
        assert discharge(named("lemma: choose_finds_the_best, 1 member")).status is Status.REFUTED
        assert discharge(named(FOLLOWS)).status is Status.VACUOUS


def test_a_counterexample_of_a_wrong_outline_is_not_reported_as_one_of_the_operation():
    with (
        injected(Edit("hammer2_proofs.original.votes.outlines:_resolved", "wanted", "None")),
        pytest.raises(NotReproduced),
    ):
        counterexample(partial(of_size, "parent", BY_NAME["the_focus_follows"]))


def test_the_properties_are_not_offered_for_the_original():
    assert len(proving.obligations(["operation-votes: parent: two_clients"], REPAIRED, lift=False)) == 1
    with pytest.raises(ValueError, match=r"operation-votes.* need --semantics repaired"):
        proving.obligations(["operation-votes: parent: two_clients"], SEED, lift=False)


@pytest.mark.slow
def test_a_failing_lemma_names_a_property_that_rests_on_it(monkeypatch):
    monkeypatch.setattr(module, "LEMMAS", [lemma for lemma in module.LEMMAS if "best" in lemma.holds.__name__])
    with injected(Edit(f"{FACTS}:the_focus_is_the_best_candidate", "verdict.error == focus.error", "False")):
        with pytest.raises(NotPassed, match="the_focus_is_the_best_member"):
            prove_group("lemma")
        assert discharge(named("lock: the_focus_is_the_best_member")).status is not Status.PROVED
