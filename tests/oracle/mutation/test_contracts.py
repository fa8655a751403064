"""Mutation testing of contracts terminates, whatever a mutant does."""

import subprocess
import sys

import pytest

PROGRAM = """
import itertools, os, signal
from hammer2_oracle.mutation import contracts as mutation
from hammer2_proofs.original.contracts.check import Finding, Verdict

def cpu_seconds_left():
    return max(signal.getitimer(timer)[0] for timer in (signal.ITIMER_PROF, signal.ITIMER_VIRTUAL))

mutation.LIMIT_SECONDS, mutation.judged = {}, lambda _: {}
print(mutation._judge(("function", None)).outcome.name)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("judged", "outcome"),
    [
        ("next(n for n in itertools.count() if n < 0)", "TIMED_OUT"),
        ("os._exit(1)", "CRASHED"),
        ("Finding(Verdict.CONFIRMED, 'died', 0.1)", "SURVIVED"),
        ("Finding(Verdict.REFUTED, 'stopped', 0.1)", "KILLED"),
    ],
)
def test_only_a_refuted_mutant_is_killed(judged, outcome):
    """Use a subprocess, because loading CrossHair disables icontract."""
    assert subprocess.check_output([sys.executable, "-c", PROGRAM.format(1, judged)], text=True).strip() == outcome


@pytest.mark.slow
def test_a_mutant_gets_the_whole_cpu_limit():
    program = PROGRAM.format(60, "print(round(cpu_seconds_left()), flush=True) or Finding(Verdict.CONFIRMED, '', 0.1)")
    assert subprocess.check_output([sys.executable, "-c", program], text=True).split() == ["60", "SURVIVED"]


UNLUCKY_SAMPLE = """
from hammer2_oracle.mutation import contracts as mutation
from hammer2_proofs.engines.mutation.report import Options
from hammer2_proofs.engines.mutation.score import MutantResult

name = next(name for name, target in mutation.targets_of(mutation.PACKAGE).items() if target.ensures)
mutants = [mutation.Mutant("", "", line, "", str(line), "", "") for line in range(3)]
mutation.mutants_of = lambda *_: mutants
mutation.draw_sample = lambda *_: mutants[:1]
for killed in (mutants[2], None):
    mutation._judge = lambda job: MutantResult.of(job[1], name if job[1] == killed else "")
    mutation.in_workers = lambda judge, jobs, _: map(judge, jobs)
    assert mutation.experiment(Options("contracts", [name], 1, 0)).passed == (killed is not None)
"""


@pytest.mark.slow
def test_a_contract_is_vacuous_only_if_it_kills_no_mutant_outside_the_sample_either():
    subprocess.run([sys.executable, "-c", UNLUCKY_SAMPLE], check=True)
