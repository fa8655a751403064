"""A terminal shows progress at each update, and a log at regular times. No thread runs beside a fork."""

import os
import subprocess
import sys

import pytest

from hammer2_proofs.support.progress import NO_PROGRESS
from tests.support.terminal_kit import shown_on_a_terminal

pytestmark = pytest.mark.slow

FORKING = """
import os, threading
from hammer2_proofs.common.pieces import results_of

os.register_at_fork(before=lambda: print(threading.active_count(), flush=True))
list(results_of(abs, range(3)))
"""
UPDATING = """
import time
from hammer2_proofs.support import progress

time.monotonic = lambda: now
now = 0
with progress.progress_display("start") as update:
    update(text="short work")
    update(text="long work")
    for count in range(1000):
        update(text=f"case {count}")
    now = 7
    update(text="later")
    update(text="end")
"""
LOGGING = """
import os, threading

os.register_at_fork(before=lambda: print(threading.active_count(), flush=True))  # the first hook runs last
from hammer2_proofs.support import progress
from hammer2_proofs.support.isolation import in_subprocess

def work():
    with progress.progress_display("in a fork"):
        os.read(0, 1)
    return threading.active_count()

progress.LOG_SECONDS = 0.01
with progress.progress_log("command"), progress.progress_display("outer", 4) as update:
    update(1)
    with progress.progress_display("inner"):
        print(in_subprocess(work))
print(threading.active_count())
"""


@pytest.fixture(autouse=True)
def capable_terminal(monkeypatch):
    monkeypatch.setenv("TERM", "xterm")


def test_no_thread_runs_beside_a_fork():
    shown, printed = shown_on_a_terminal([sys.executable, "-W", "error", "-c", FORKING])
    assert printed.split() == ["1"] * 3
    assert "1/3" in shown


@pytest.mark.parametrize("start", ["", "import sys; sys.modules['rich'] = None"], ids=["rich", "plain"])
def test_updates_are_shown_at_once_unless_they_are_too_many(start):
    shown, _ = shown_on_a_terminal([sys.executable, "-c", start + UPDATING])
    assert "long work" in shown
    assert 0 < shown.count("case") < 20
    assert "7 s" in shown.partition("later")[2].partition("end")[0]


def test_a_log_gets_one_line_for_all_displays_while_a_fork_works():
    pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
    environment = os.environ | {NO_PROGRESS: ""}
    with subprocess.Popen([sys.executable, "-c", LOGGING], env=environment, text=True, **pipes) as process:
        threads_at_the_fork = process.stdout.readline()
        lines = [next(line for line in process.stderr if "inner" in line) for _ in range(3)]
        printed, _ = process.communicate("x")
    assert all("outer, 25%" in line and "fork" not in line for line in lines)
    assert [threads_at_the_fork.strip(), *printed.split()] == ["1"] * 3
