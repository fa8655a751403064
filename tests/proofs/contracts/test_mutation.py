"""Mutation testing of contracts terminates, whatever a mutant does."""

import subprocess
import sys

import pytest

PROGRAM = """
import itertools, os
from hammer2_proofs.contracts import mutation
from hammer2_proofs.contracts.check import Finding, Verdict

mutation.LIMIT_SECONDS, mutation.judged = 1, lambda _: {}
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
    assert subprocess.check_output([sys.executable, "-c", PROGRAM.format(judged)], text=True).strip() == outcome
