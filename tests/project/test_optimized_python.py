"""No verdict depends on anything that PYTHONOPTIMIZE switches off."""

import ast
import os
import subprocess
import sys

import pytest

from hammer2_proofs.support.paths import HOMES
from tests.support.paths import ROOT

SOURCES = [path for folder in HOMES for path in (ROOT / folder).rglob("*.py")]
DECORATORS = {f"icontract.{name}" for name in ("require", "ensure", "snapshot", "invariant")}
WRONG_PORT = """
from hypothesis import settings
from hypothesis.stateful import run_state_machine_as_test
from hammer2_oracle.testing import DecisionMachine
from hammer2_spec import Outcome, Verdict

class Port(DecisionMachine):
    def decide(self, configuration):
        return Verdict(Outcome.OK, None, 0, 0)

run_state_machine_as_test(Port, settings=settings(max_examples=1, database=None, phases=["generate"]))
"""
BROKEN_CONTRACT = """
from hammer2_cluster.core import contracts

def is_positive(result):
    return result > 0

contracts.ensure(is_positive, costly={costly})(lambda: 0)()
"""


def only_narrows_a_type(condition):
    text = ast.unparse(condition)
    return (isinstance(condition, ast.Compare) and text.endswith(" is not None")) or (
        isinstance(condition, ast.Call) and ast.unparse(condition.func) == "isinstance"
    )


def checks_that_can_be_switched_off(text):
    """Yield their lines. An assertion at the top level is about constants, which every ordinary import checks."""
    module = ast.parse(text)
    for node in ast.walk(module):
        if isinstance(node, ast.Assert) and node not in module.body and not only_narrows_a_type(node.test):
            yield node.lineno
        if isinstance(node, ast.Name) and node.id == "__debug__":
            yield node.lineno
        is_contract = isinstance(node, ast.Call) and ast.unparse(node.func) in DECORATORS
        if is_contract and "enabled" not in [keyword.arg for keyword in node.keywords]:
            yield node.lineno


def optimized(level, *arguments):
    environment = os.environ | {"PYTHONOPTIMIZE": level, "ICONTRACT_SLOW": "1"}
    return subprocess.run([sys.executable, *arguments], env=environment, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("line", "is_found"),
    [
        ("assert got == expected", True),
        ("assert got == expected and got is not None", True),
        ("icontract.ensure(holds)", True),
        ("if __debug__: check()", True),
        ("assert got is not None", False),
        ("icontract.ensure(holds, enabled=True)", False),
    ],
)
def test_a_check_that_can_be_switched_off_is_recognised(line, is_found):
    assert [*checks_that_can_be_switched_off(f"def judge():\n    {line}")] == [2] * is_found


@pytest.mark.slow
def test_the_packages_have_no_check_that_can_be_switched_off():
    found = [
        f"{path.relative_to(ROOT)}:{line}"
        for path in SOURCES
        if not {"hammer2_plain", "theorem", "sequences", "threads", "disks"} & {*path.relative_to(ROOT).parts}
        and path.parent.parts[-2:] != ("hammer2_proofs", "contracts")
        for line in checks_that_can_be_switched_off(path.read_text())
    ]
    assert found == []


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [
        "hammer2_oracle prove --source impl",
        "hammer2_oracle test impl",
        "hammer2_oracle fuzz --machine plain --kept /dev/null",
        "hammer2_oracle fuzz --machine disks --kept /dev/null",
        "hammer2_proofs.confirming",
    ],
)
def test_the_checks_of_the_plain_port_are_plain_assertions_and_so_refuse_to_run(command, monkeypatch):
    monkeypatch.chdir(ROOT)
    finished = optimized("1", "-m", *command.split())
    assert (finished.returncode, finished.stderr.count("\n"), "PYTHONOPTIMIZE" in finished.stderr) == (2, 1, True)


@pytest.mark.slow
def test_the_decision_machine_rejects_a_wrong_port_in_its_first_example():
    assert "AssertionError" in optimized("1", "-c", WRONG_PORT).stderr


@pytest.mark.slow
@pytest.mark.parametrize("costly", [False, True])
def test_contracts_stay_on(costly):
    assert "ViolationError" in optimized("1", "-c", BROKEN_CONTRACT.format(costly=costly)).stderr


@pytest.mark.slow
def test_missing_docstrings_are_reported_in_one_line():
    finished = optimized("2", "-m", "hammer2_oracle", "conform", "--", "true")
    assert (finished.returncode, finished.stderr.count("\n")) == (2, 1)
    assert "PYTHONOPTIMIZE" in finished.stderr
