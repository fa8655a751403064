"""`hammer2-cluster fuzz` gives every machine a turn, and keeps, replays and clears failures."""

import itertools
import json
import shlex
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from click.testing import CliRunner
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, rule

from hammer2_oracle.cli import main
from hammer2_oracle.selfcheck.fuzz import machines, record
from hammer2_oracle.selfcheck.fuzz.registry import MACHINES

KEPT = Path(".hypothesis/campaigns.jsonl")


class Counter(RuleBasedStateMachine):
    fault = "step"
    total = 0

    @rule(number=st.integers(0, 9))
    def add(self, number):
        self.total += number
        if self.total > 20:
            assert self.fault != "step"
            while self.fault == "loop":
                pass
            if self.fault == "swallowed loop":
                with suppress(Exception):
                    while True:
                        pass
            if self.fault == "swallowed signal":
                with suppress(KeyboardInterrupt):
                    signal.raise_signal(signal.SIGTERM)
            if self.fault == "interrupt":
                raise KeyboardInterrupt

    def teardown(self):
        assert self.total <= 20 or self.fault not in ("teardown", "interrupt")


@pytest.fixture(autouse=True)
def counter(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("ICONTRACT_SLOW", "")  # restored afterwards
    monkeypatch.setitem(MACHINES, "resolve", f"{__name__}:Counter")


def fuzz(minutes=0.001):
    return CliRunner().invoke(main, ["fuzz", "--machine=resolve", "--jobs=1", "--seed=1", f"--minutes={minutes}"])


@pytest.mark.parametrize("fault", ["step", pytest.param("teardown", marks=pytest.mark.slow)])
def test_a_failure_is_shrunk_kept_and_replayed_until_it_is_fixed(monkeypatch, fault):
    monkeypatch.setattr(Counter, "fault", fault)
    monkeypatch.setattr("time.perf_counter", itertools.count(step=60.0).__next__)  # a very busy machine
    found = fuzz(60)
    assert (found.exit_code, found.stdout.count("state.add(")) == (1, 3)
    program = found.stdout[found.stdout.index(f"from {__name__} import") : found.stdout.index("fuzz: failed")]
    with pytest.raises(AssertionError):
        exec(program, {})  # noqa: S102 - the printed program is under test
    command = found.stdout.splitlines()[-1].removeprefix("Reproduce with: ")
    assert CliRunner().invoke(main, shlex.split(command)[1:]).exit_code == 1
    again = fuzz()
    assert (again.exit_code, "round 1" in again.stdout, record.failing_before(KEPT)) == (1, False, [command])
    monkeypatch.setattr(Counter, "fault", "")
    assert CliRunner().invoke(main, shlex.split(command)[1:]).exit_code == 0
    fixed = fuzz()
    assert (fixed.exit_code, f"fixed: {command}" in fixed.stdout, record.failing_before(KEPT)) == (0, True, [])


@pytest.mark.parametrize("fault", ["interrupt", "swallowed signal"])
def test_ctrl_c_inside_a_step_is_recorded_and_is_no_failure(monkeypatch, fault):
    monkeypatch.setattr(Counter, "fault", fault)
    assert fuzz(1).exit_code == 3
    assert [(campaign.outcome, campaign.failing) for campaign in record.read_campaigns(KEPT)] == [("stopped", [])]


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["loop", "swallowed loop"])
def test_an_endless_loop_is_a_failure(monkeypatch, fault):
    monkeypatch.setattr(Counter, "fault", fault)
    monkeypatch.setattr(machines, "RUN_CPU_SECONDS", 0.5)
    monkeypatch.setattr(machines, "SHRINK_SECONDS", 0)
    result = fuzz(1)
    assert (result.exit_code, "a loop without an end" in result.stdout) == (1, True)


@pytest.mark.parametrize("text", ["garbage", "", "AXicc2RgZAAA", "\udcff"])
def test_a_mistyped_example_is_a_usage_error(text):
    result = CliRunner().invoke(main, ["fuzz", "--machine=resolve", f"--replay={text}"])
    assert (result.exit_code, "this is not an example" in result.output) == (2, True)


def test_an_example_that_no_longer_fits_is_not_called_fixed():
    assert machines.replay("resolve", "AAAA") == (record.CHANGED, None)


@pytest.mark.slow
def test_the_shortest_campaign_runs_every_machine_with_contracts_on():
    code = (
        "import atexit, hammer2_oracle.cli as c; atexit.register(lambda: print(__import__('icontract').SLOW)); c.main()"
    )
    printed = subprocess.check_output(
        [sys.executable, "-c", code, "fuzz", "--minutes=1e-6", "--seed=1", "--jobs=2", "--json"]
    )
    report, contracts = printed.splitlines()
    assert (json.loads(report)["runs"], contracts) == (dict.fromkeys(MACHINES, 4), b"True")
    assert json.loads(report)["steps"].keys() == MACHINES.keys()
    assert 0 < json.loads(report)["counts"]["strict reads"] <= json.loads(report)["counts"]["reads"]
