"""At the border to C, no exception of a callback is lost, and an abort leaves the program of its run."""

import ctypes
import errno
import os
import signal
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from threading import Barrier

import pytest

from hammer2_cluster.original.resolve import resolve
from hammer2_oracle.testing import DecisionMachine
from hammer2_proofs.common.callbacks import with_callback_errors
from hammer2_proofs.original.interleavings import Refused, check_implementation
from tests.reference.proofs.original.interleavings.test_exceptions import both_ways, design_with, rules_in, search
from tests.reference.proofs.original.interleavings.test_implementation import PLAIN_GAPS, Plain
from tests.support.paths import ROOT

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _in_an_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def logs(directory="."):
    return [path.read_text() for path in Path(directory).glob("hammer2-run-*")]


def raise_in_a_callback(kind=AssertionError):
    def callback():
        raise kind("two leaders")

    ctypes.CFUNCTYPE(None)(callback)()


@both_ways
@pytest.mark.parametrize("kind", [AssertionError, Refused])
def test_the_exception_of_a_callback_is_shortened_and_repeated(check, kind):
    def modify(*_):
        raise_in_a_callback(kind)
        raise KeyError("a consequence")

    design, hook = design_with(modify=modify), sys.unraisablehook
    with pytest.raises(kind, match="two leaders") as caught:
        check(design)
    assert rules_in(caught.value) == ["lock", "modify", "check"]
    with pytest.raises(kind, match="two leaders"):
        exec(next(note for note in caught.value.__notes__ if "machine.start" in note), {"Design": design})  # noqa: S102 - the printed program
    assert (logs(), sys.unraisablehook) == ([], hook)


@pytest.mark.parametrize("method", ["__init__", "use_faults", "leaks", "fail", "close"])
def test_a_callback_fails_the_run_from_any_method(method):
    with pytest.raises(AssertionError, match="two leaders"):
        search(design_with(**{method: lambda *_: raise_in_a_callback()}))
    assert not logs()


def test_a_callback_fails_a_port_of_resolve():
    class Port(DecisionMachine):
        def decide(self, configuration):
            raise_in_a_callback()
            return resolve(*configuration, self.semantics)

    with pytest.raises(AssertionError, match="two leaders"):
        Port().is_resolved()


def test_a_callback_fails_the_call_of_its_own_thread_or_else_any():
    both = Barrier(2)

    def overlapping(work):
        both.wait()
        work()
        both.wait()

    with ThreadPoolExecutor(2) as pool:
        calls = [pool.submit(with_callback_errors, overlapping, work) for work in (raise_in_a_callback, int)]
        assert [call.exception() is None for call in calls] == [False, True]
        with pytest.raises(AssertionError, match="two leaders"):
            with_callback_errors(lambda: pool.submit(raise_in_a_callback).result())


def test_the_exception_of_a_finalizer_goes_to_the_earlier_hook(monkeypatch):
    class Garbage:
        def __del__(self):
            raise KeyError

    reports = []
    monkeypatch.setattr(sys, "unraisablehook", lambda report: reports.append(report.exc_type))
    with_callback_errors(lambda: bool(Garbage()))
    assert reports == [KeyError]


@both_ways
def test_the_log_repeats_the_calls_of_each_run_and_of_each_shorter_one(check):
    runs, instances = [], []

    class Design(Plain):
        def __init__(self, masters):
            super().__init__(masters)
            self.written = []
            instances.append(self)

        def modify(self, client, data):
            self.written.append((client, data))
            assert len(self.written) < 4
            super().modify(client, data)

        def close(self):
            runs.append((logs(), self.written))

    with pytest.raises(AssertionError):
        check(Design)
    assert len(runs) > 10
    for [program], written in runs[::5]:
        with suppress(AssertionError):
            exec(program, {"Design": Design})  # noqa: S102 - the printed program
        assert instances[-1].written[: len(written)] == written


def test_two_searches_have_a_log_each_and_leave_none():
    seen = []
    inner = design_with(close=lambda _: seen.append(len(logs())))
    outer = design_with(close=lambda _: check_implementation(inner, masters=[3], runs=1, seed=1, accept=PLAIN_GAPS))
    check_implementation(outer, masters=[3], runs=1, seed=1, accept=PLAIN_GAPS)
    assert (seen, logs()) == ([2], [])


@pytest.mark.parametrize("read_only", [["."], [".", "temporary"]])
def test_a_search_needs_no_writable_directory(read_only, tmp_path, monkeypatch):
    def refusing(path, *arguments, real=os.open):
        if any(map(Path(path).parent.samefile, read_only)):
            raise OSError(errno.EROFS, "read-only")
        return real(path, *arguments)

    seen = set()
    Path("temporary").mkdir()
    with monkeypatch.context() as patch:
        patch.setattr(tempfile, "tempdir", str(tmp_path / "temporary"))
        patch.setattr(os, "open", refusing)
        search(design_with(close=lambda _: seen.add(len(logs("temporary")))))
    assert seen == {2 - len(read_only)}


ABORTING = f"""
import os, resource, sys
sys.path.insert(0, {str(ROOT)!r})
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
from tests.reference.proofs.original.interleavings.test_implementation import Plain, check_implementation

class Design(Plain):
    def reconnect(self, node):
        os.abort()
"""


def test_an_abort_leaves_the_seed_and_a_program_that_aborts_again():
    def status_of(program):
        return subprocess.run([sys.executable, "-c", ABORTING + program], check=False).returncode

    assert status_of("check_implementation(Design, seed=4711)") == -signal.SIGABRT
    [program] = logs()
    assert "seed=4711" in program
    assert status_of(program) == -signal.SIGABRT
    assert logs() == [program]
