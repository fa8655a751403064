"""The machine and the search of examples/repaired can fail, and the reductions lose no state."""

import importlib
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.paths import ROOT

pytestmark = pytest.mark.long

EXAMPLE = ROOT / "examples" / "repaired"
MARK = "pfs.behind |= new_marks(pfs, took, touched)"
RULE = "nodes - took if took else touched"
FLUSH = "    flush(disks, pfs, is_soft)"
COPY = "error = disks.copy(source, slot)"
WEAKER_RULES = {
    "no-marks": ("marks.py", MARK, ""),
    "only-accepted-writes-mark": ("marks.py", RULE, "nodes - took if len(took) > 1 else set()"),
    "refusal-marks-only-failed": ("marks.py", RULE, "nodes - took if len(took) > 1 else touched - took"),
    "refusal-is-discarded": ("marks.py", RULE, "nodes - took if len(took) > 1 or nodes <= touched else touched"),
    "damage-is-not-marked": ("marks.py", RULE, "nodes - took if took else set()"),
    "disconnect-does-not-mark": ("failures.py", '"""\n    pfs.behind.add(slot)', '"""'),
    "marked-nodes-are-flushed": ("failures.py", "sorted(masters - pfs.behind)", "sorted(masters)"),
    "failed-flush-does-not-mark": ("failures.py", "pfs.behind.add(slot)\n    quorum", "masters -= {slot}\n    quorum"),
    "minority-acknowledges-flush": ("failures.py", "// 2 + 1", "// 2"),
    "resync-does-not-flush": ("failures.py", FLUSH, ""),
    "resync-needs-a-quorum": ("failures.py", FLUSH, "    if flush(disks, pfs, is_soft): return 1"),
    "resync-only-if-marked": ("failures.py", FLUSH, f"    if slot not in pfs.behind: return 0\n{FLUSH}"),
    "resync-tries-one-source": ("failures.py", "continue  #", "break  #"),
    "resync-marks-before-the-copy": ("failures.py", COPY, f"pfs.behind.add(slot); {COPY}"),
    "mount-does-not-mark": ("failures.py", "if tid == newest", "if True"),
    "mount-by-a-majority": ("failures.py", "len(tids) < count", "2 * len(tids) <= count"),
}


def failing_steps(folder, bug, *options):
    """Run pytest on a copy of the example with a bug, and return the steps of its counterexample."""
    name, old, new = WEAKER_RULES[bug]
    file = shutil.copytree(EXAMPLE, folder / "copy", ignore=shutil.ignore_patterns("__pycache__")) / name
    assert file.read_text().count(old) == 1
    text = file.read_text().replace(old, new)
    if name == "marks.py":  # its contracts would fail before an invariant does
        text = re.sub(r"@icontract.*\n", "", text)
    file.write_text(text)
    command = [sys.executable, "-m", "pytest", "-rN", "copy", *options]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    assert re.search(r"(?m)^E .*(AssertionError|ViolationError)", done.stdout), done.stdout
    return re.findall(r"state\.(lock|modify|unlock|fail|reconnect|flush|resync|restart|heal)\(", done.stdout)


@pytest.mark.parametrize("seed", range(5))
def test_without_the_marks_the_machine_fails_within_ten_steps(seed, tmp_path):
    assert 0 < len(failing_steps(tmp_path, "no-marks", "-k", "three_masters", f"--hypothesis-seed={seed}")) <= 10


@pytest.mark.parametrize("bug", WEAKER_RULES)
def test_the_search_refutes_a_weaker_rule_within_ten_steps(bug, tmp_path):
    assert 0 < len(failing_steps(tmp_path, bug, "-k", "MMM")) <= 10


def test_the_tutorial_breaks_the_vote_and_loses_a_write(tmp_path):
    page = (ROOT / "docs/tutorial/first-steps.md").read_text()
    breaking, refutation, passing, failing, program = re.findall(r"(?s)```(?:sh|text|python)\n(.*?)```", page)
    shutil.copytree(EXAMPLE, tmp_path / "examples/repaired")
    environment = os.environ | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}

    def run(*command, folder=tmp_path):
        return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False).stdout

    assert run("/bin/sh", "-c", breaking).startswith(refutation)
    assert "1 passed" in run("/bin/sh", "-c", passing)
    assert "lacks the last write, and has no mark" in run("/bin/sh", "-c", failing)
    program = f"from test_machine import *\n{program}state.unlock(); state.lock(); print(accessors.rdata(state.file))"
    assert "b'bb'" in run(sys.executable, "-c", program, folder=tmp_path / "examples/repaired")
    assert "b'aa'" in run(sys.executable, "-c", program, folder=tmp_path / "build/repaired")


@pytest.fixture
def searching(monkeypatch):
    monkeypatch.syspath_prepend(EXAMPLE)
    return importlib.import_module("test_search")


def test_the_reductions_lose_no_state_of_two_masters(searching):
    roles = [searching.ROLES["M"]] * 2
    machine = searching.Machine(roles)
    unreduced = searching.search(machine, reduced=False)
    reduced_afterwards = set()
    for state in unreduced.values():
        searching.load(machine, state)
        searching.reduce(machine)
        reduced_afterwards.add(searching.summary(machine))
    assert reduced_afterwards == set(searching.search(searching.Machine(roles)))
    assert len(unreduced) == 11_200


@pytest.mark.parametrize(("roles", "states"), [("SMM", 726), ("smm", 2276)])
def test_every_order_on_two_masters_and_a_slave(searching, roles, states):
    searching.test_every_order_of_the_rules_keeps_the_invariants(roles, states)
