"""The contracts accept harmless rewrites of the plain port, and name the rule that a harmful one breaks."""

import inspect
from functools import cache
from pathlib import Path

import coverage
import pytest

from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.operation.answers import answers
from hammer2_oracle.conform.operation.by_contracts.checker import is_specified, judge_by_contracts, smallest
from hammer2_oracle.conform.operation.checker import judge_performance
from hammer2_oracle.conform.operation.directed import directed_cases
from hammer2_oracle.conform.operation.generation import cases_with_faults, fault_free_cases
from hammer2_oracle.conform.plan import Plan
from hammer2_oracle.operations.record import OPERATIONS
from hammer2_plain import vote
from hammer2_proofs.engines.mutation.injection import read_bugs
from hammer2_proofs.support.paths import PLAIN_PORT
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import PfsType
from tests.support.marks import first_in_ci

pytestmark = pytest.mark.slow

REWRITES = read_bugs(Path(__file__).with_name("rewrites.toml"))
HARMFUL = [name for name, rewrite in REWRITES.items() if rewrite.shows]
HARMLESS = [name for name in REWRITES if name not in HARMFUL]
DEFAULT = Plan()


@cache
def cases_of(operation, examples=DEFAULT.examples, seed=DEFAULT.seed):
    fault_free = fault_free_cases(REPAIRED, DEFAULT.programs, [operation])
    with_faults = *directed_cases(REPAIRED, [operation]), *cases_with_faults(REPAIRED, examples, seed, [operation])
    return [*filter(is_specified, (*fault_free, *with_faults))]


def failures(judge, port, cases):
    judgements = (judge(case, port, REPAIRED) for case in cases)
    return (judgement for judgement in judgements if judgement.standing is not CaseResult.AGREES)


@pytest.mark.parametrize("name", first_in_ci(*HARMLESS))
def test_a_harmless_rewrite_differs_and_keeps_the_contracts(name, port):
    cases = cases_of(REWRITES[name].check)
    with REWRITES[name].injected():
        assert any(failures(judge_performance, port, cases))
        assert {failure.field or failure.reply for failure in failures(judge_by_contracts, port, cases)} == set()


@pytest.mark.long
@pytest.mark.parametrize("name", HARMFUL)
def test_a_harmful_rewrite_differs_and_breaks_its_rule(name, port):
    rewrite = REWRITES[name]
    cases = cases_of(rewrite.check)
    with rewrite.injected():
        assert any(failures(judge_performance, port, cases))
        assert any(rewrite.shows in failure.field for failure in failures(judge_by_contracts, port, cases))


def test_a_failure_keeps_only_the_faults_that_it_needs(port):
    with REWRITES["a deletion always succeeds"].injected():
        found = max(failures(judge_by_contracts, port, cases_of("delete")), key=lambda one: len(one.case.layer.faults))
        shrunk = smallest(found, port, REPAIRED)
    assert shrunk.kind == found.kind
    assert 0 < len(shrunk.case.layer.faults) < len(found.case.layer.faults)


@pytest.mark.parametrize("operation", ["rename", "delete"])
def test_a_report_shows_the_calls_that_a_fault_has_left_undone(operation, port):
    outcomes = set()
    for case in cases_of(operation):
        judged = judge_by_contracts(case, port, REPAIRED)
        lines = [line for of_call in answers(judged.performance.question, judged.made) for line in of_call]
        is_shown = any(line.startswith("injected fault") and "deleted" in line for line in lines)
        has_fault = "not done" in str(case.layer.faults)
        assert is_shown >= has_fault
        assert bool(case.layer.faults) >= is_shown
        outcomes.add(is_shown)
    assert outcomes == {False, True}


# ---- the branches of the plain port

MODULES = ("accessors", "ascent", "loading", "locking", "lookups", "marks", "snapshots", "topology", "vote", "writes")


def untaken_branches(port, cases):
    """Return the file, the number and the text of each line with a way out that no case takes.

    The rows of the table in ``access_of`` are data. They are written as cases only because z3 takes no dictionary.
    """
    files = [PLAIN_PORT / f"{module}.py" for module in MODULES]
    measurement = coverage.Coverage(data_file=None, config_file=False, branch=True, include=[*map(str, files)])
    with measurement.collect():
        assert not any(failures(judge_performance, port, cases))
    table, first_row = inspect.getsourcelines(vote.access_of)
    rows = {("vote", line) for line in range(first_row, first_row + len(table))}
    return {
        (file.stem, line, file.read_text().splitlines()[line - 1].strip())
        for file in files
        for line, (ways, taken) in measurement.branch_stats(str(file)).items()
        if taken < ways and (file.stem, line) not in rows
    }


def beside_a_slave(case):
    """A cluster without a PFS, or of super-roots, can have none."""
    return not {PfsType.SLAVE, PfsType.SUPROOT}.isdisjoint(case.question.world.pmps[0].types)


@pytest.mark.long
def test_the_default_cases_with_a_slave_take_every_branch_of_a_legal_call(port):
    cases = [case for operation in OPERATIONS for case in cases_of(operation) if beside_a_slave(case)]
    assert {(module, text) for module, _, text in untaken_branches(port, cases)} == {
        ("accessors", "if not modified(cluster):"),  # a check against misuse
        ("writes", "if edited is None:"),  # likewise
        ("snapshots", "if source.data is None:"),  # parent has loaded it, or has given it an error
    }


@pytest.mark.long
@pytest.mark.parametrize("operation", OPERATIONS)
def test_further_cases_of_one_operation_take_no_further_branch(operation, port):
    by_default = untaken_branches(port, filter(beside_a_slave, cases_of(operation)))
    assert by_default <= untaken_branches(port, cases_of(operation, 400, 1))
