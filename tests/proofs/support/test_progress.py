"""The progress display is redrawn by its updates, and not by a thread."""

import sys

import pytest

from tests.support.terminal_kit import shown_on_a_terminal

pytestmark = pytest.mark.slow

FORKING = """
import os, threading
from hammer2_proofs.support.pieces import results_of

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
