"""Each clause decides a directed case, and its report says what to change."""

import re
from functools import cache
from inspect import signature
from operator import attrgetter
from pathlib import Path
from random import Random

import pytest

from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.operation import _edges
from hammer2_oracle.conform.operation.by_contracts import WITH_CONTRACTS, clauses
from hammer2_oracle.conform.operation.by_contracts.checker import is_specified, judge_by_contracts, smallest
from hammer2_oracle.conform.operation.by_contracts.clauses import binds_a_port, clauses_of
from hammer2_oracle.conform.operation.by_contracts.performance import Performance
from hammer2_oracle.conform.operation.calls import CALLS
from hammer2_oracle.conform.operation.checker import judge_performance
from hammer2_oracle.conform.operation.directed import candidate, chosen_numbers, directed_cases
from hammer2_oracle.conform.operation.generation import VOTING, if_defined
from hammer2_oracle.conform.operation.saved_case import require_possible
from hammer2_oracle.conform.output.operation_text import drawn_operation
from hammer2_proofs.engines.mutation.injection import Edit, injected, read_bugs
from hammer2_spec.breach import Holds
from hammer2_spec.semantics import REPAIRED, SEED
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow

BUGS = read_bugs(Path(__file__).with_name("clause_bugs.toml"))
REWRITES = read_bugs(Path(__file__).with_name("rewrites.toml"))
AT_AN_EDGE = read_bugs(Path(__file__).with_name("edge_bugs.toml"))
CLAUSES = {clause.name: clause for operation in CALLS for clause in clauses_of(operation)}
PAGE = (ROOT / clauses.PAGE).read_text()
ANCHORS = {heading.lower().replace(" ", "-") for heading in re.findall(r"^#+ (.*)", PAGE, re.MULTILINE)}


@cache
def directed(operation):
    return [*directed_cases(REPAIRED, [operation])]


def failure_of(bug, port, words):
    """Return the first report on a directed case whose clause has these words."""
    with bug.injected():
        judgements = (judge_by_contracts(case, port, REPAIRED) for case in directed(bug.check))
        return next(each for each in judgements if each.standing is CaseResult.DIFFERS and words in each.field)


def test_every_clause_has_a_wrong_port_and_a_name_of_its_own():
    assert BUGS.keys() == CLAUSES.keys()
    assert len({clause for operation in CALLS for clause in clauses_of(operation)}) == len(CLAUSES)


@pytest.mark.parametrize("name", BUGS)
def test_a_clause_decides_a_directed_case(name, port):
    clause = failure_of(BUGS[name], port, name).clause
    assert CLAUSES[name] in clauses_of(BUGS[name].check)
    assert (clause.name, clause.text) == (name, CLAUSES[name].text)
    assert clause.subject != "the reply"
    assert clause.found != clause.allowed
    assert clause.entry.removeprefix(f"{clauses.PAGE}#") in ANCHORS


@pytest.mark.parametrize("name", [name for name, rewrite in REWRITES.items() if rewrite.shows])
def test_a_harmful_rewrite_fails_a_directed_case(name, port):
    assert failure_of(REWRITES[name], port, REWRITES[name].shows).clause.entry.partition("#")[2] in ANCHORS


@pytest.mark.parametrize("name", AT_AN_EDGE)
def test_a_bug_at_an_edge_fails_a_directed_case_in_both_modes(name, port):
    bug = AT_AN_EDGE[name]
    cases = directed(bug.check)[::-1]  # the edges come last
    with bug.injected():
        assert any(judge_performance(case, port, REPAIRED).standing is CaseResult.DIFFERS for case in cases)
        if bug.shows:
            assert any(bug.shows in judge_by_contracts(case, port, REPAIRED).field for case in cases)


@pytest.mark.parametrize("semantics", [SEED, REPAIRED], ids=["original", "repaired"])
def test_every_edge_is_reached(semantics):
    assert all(any(if_defined(setting, semantics, Random(0))) for setting in _edges.settings(semantics))
    assert any(directed_cases(semantics, ["modsync"]))


@pytest.mark.parametrize("operation", CALLS)
def test_the_directed_cases_exist_and_the_reference_passes_them(operation):
    numbers = {number for group in chosen_numbers()[operation].values() for number in group}
    assert all(any(any(candidate(operation, number, each)) for each in WITH_CONTRACTS) for number in numbers)
    for semantics in WITH_CONTRACTS:
        cases = [*filter(is_specified, directed_cases(semantics, [operation]))]
        assert len(cases) > len(numbers) / 2
        for case in cases:
            assert Performance(case, semantics).run_the_reference().expected.result == case.expected.result


def test_every_postcondition_that_binds_a_port_says_what_it_has_found():
    declared = [contract.condition for call in CALLS.values() for contract in call.operation.__postconditions__]
    rules = {getattr(condition, "unguarded", condition) for condition in declared}
    assert {signature(rule).return_annotation for rule in rules if binds_a_port(rule)} == {Holds}
    assert Holds not in {signature(rule).return_annotation for rule in rules if not binds_a_port(rule)}


def test_a_report_has_the_value_found_the_value_allowed_and_the_answer_of_the_reference(port):
    unmarked = [case for case in directed("parent") if not case.question.world.pmps[0].behind]
    with BUGS["the parent follows the focus of the child"].injected():
        failure = next(filter(attrgetter("clause"), (judge_by_contracts(case, port, REPAIRED) for case in unmarked)))
    child = failure.case.question.world.clusters[failure.case.question.args["cluster"]]
    allowed, clause = f"slot {child.slots.index(child.focus)}", failure.clause
    assert (clause.subject, re.split("[,;]", clause.allowed)[0]) == ("result.focus", allowed)
    assert failure.in_the_reference == [f"result.focus: {allowed} (the port: {clause.found})"]
    assert all(part in "\n".join(drawn_operation(failure)) for part in (failure.got, *failure.in_the_reference))


def test_a_report_shows_each_failed_read(port):
    failure = failure_of(REWRITES["a load tries no second member"], port, "every source")
    assert sum("fails with the injected error" in line for line in drawn_operation(failure)) == 1


def test_a_report_shows_the_flag_of_a_chain_that_is_no_member(port):
    failure = failure_of(REWRITES["damage above a block table is ignored"], port, "")
    world = failure.case.question.world
    members = world.clusters[failure.case.question.args["cluster"]].slots
    flagged = [line for line in drawn_operation(failure) if "DAMAGED" in line and line.lstrip().startswith("chain")]
    assert any(int(re.search(r"\d+", line)[0]) not in members for line in flagged)


def test_a_shrunk_case_has_the_answer_of_the_reference_to_its_own_faults(port):
    with REWRITES["a deletion always succeeds"].injected():
        judgements = [judge_by_contracts(case, port, REPAIRED) for case in directed("delete")]
        failures = [each for each in judgements if each.standing is CaseResult.DIFFERS]
        pairs = [(found.case, smallest(found, port, REPAIRED).case) for found in failures]
    assert any(found.calls != shrunk.calls for found, shrunk in pairs)
    for _, shrunk in pairs:
        require_possible(shrunk, REPAIRED)


# Before modsync and rename, another write has already marked the node with the other tid.
@pytest.mark.parametrize("operation", [name for name in VOTING if name not in ("modsync", "rename")])
def test_a_vote_on_32_bits_of_the_tids_fails_a_directed_case(operation, port):
    with injected(Edit("hammer2_plain.vote:trusted", "tid_at(cluster, slot)", "tid_at(cluster, slot) % 2**32")):
        results = {judge_by_contracts(case, port, REPAIRED).standing for case in directed(operation)}
    assert results > {CaseResult.AGREES}
