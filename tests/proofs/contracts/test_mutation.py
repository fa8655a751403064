"""Mutation testing of contracts terminates, whatever a mutant does."""

import subprocess
import sys

import pytest

from tests.support.paths import ROOT

TOOLS = ROOT / "tools"
BEGIN = """
import itertools, signal
from hammer2_proofs.contracts.check import Finding, Verdict
from hammer2_proofs.contracts.mutation import within

CONFIRMED = Finding(Verdict.CONFIRMED, "", 0.1)

def loops():
    return next(CONFIRMED for n in itertools.count() if n < 0)

def dies():
    raise SystemExit

def cpu_seconds_left():
    return max(signal.getitimer(timer)[0] for timer in (signal.ITIMER_PROF, signal.ITIMER_VIRTUAL))

def ends():
    return CONFIRMED

"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("within(1, loops).verdict is Verdict.OUT_OF_TIME", "True"),
        ("(stopped := within(1, loops)).message, stopped.seconds > 0", "('stopped', True)"),
        ("round(within(60, cpu_seconds_left))", "60"),
        ("within(5, dies).message", "'died'"),
        ("within(5, ends) == CONFIRMED", "True"),
    ],
)
def test_a_looping_or_crashing_mutant_is_undecided_and_others_return_their_result(
    expression: str, expected: str
) -> None:
    """Use a subprocess, because loading CrossHair disables icontract."""
    program = f"{BEGIN}print(repr(({expression})))"
    ended = subprocess.run([sys.executable, "-c", program], cwd=TOOLS, capture_output=True, text=True, check=True)
    assert ended.stdout.strip() == expected
