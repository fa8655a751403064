"""A signal ends a command quietly, wherever it lands. Until then, a log shows that the command runs."""

import ctypes
import gc
import signal
import sys
import threading
from contextlib import suppress
from operator import attrgetter

import click
import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.cli.commands import resolve
from hammer2_oracle.cli.store.log import logged
from hammer2_oracle.terminal import interrupts
from hammer2_oracle.terminal.interrupts import Block, insistent_interrupts
from hammer2_proofs.support import progress
from hammer2_proofs.support.status import ExitStatus
from tests.support.waiting import wait_until


class InterruptedFinalizer:
    def __del__(self):
        signal.raise_signal(signal.SIGINT)


class BrokenFinalizer:
    def __del__(self):
        raise ValueError


@pytest.mark.parametrize("block", Block)
def test_an_interrupt_in_a_finalizer_is_not_printed_and_still_ends_the_block(monkeypatch, block):
    printed = []
    monkeypatch.setattr(interrupts, "_RETRY_SECONDS", 600)
    monkeypatch.setattr(sys, "unraisablehook", lambda unraisable: printed.append(unraisable.exc_type))

    def finalize_both():
        with insistent_interrupts(block):
            InterruptedFinalizer()
            BrokenFinalizer()

    with pytest.raises(KeyboardInterrupt):
        finalize_both()
    assert printed == [ValueError]


class InterruptedArgument:
    @staticmethod
    def from_param(value):
        signal.raise_signal(signal.SIGTERM)
        return value


class InterruptedConstructor:
    def __init__(self):
        signal.raise_signal(signal.SIGTERM)
        self.resources = []

    def __del__(self):
        self.resources.clear()


def signal_in_a_call_of_c():
    function = ctypes.CDLL(None).abs
    function.argtypes = [InterruptedArgument]
    with suppress(ctypes.ArgumentError):
        function(1)


def signal_that_causes_an_error():
    try:
        signal.raise_signal(signal.SIGTERM)
    except KeyboardInterrupt:
        raise RuntimeError from None


@pytest.fixture
def run_as_command(monkeypatch):
    def run(work):
        monkeypatch.setattr(resolve, "resolve", click.command("resolve")(work))
        return CliRunner().invoke(main, ["resolve"])

    return run


@pytest.mark.parametrize(
    "send", [InterruptedFinalizer, InterruptedConstructor, signal_in_a_call_of_c, signal_that_causes_an_error]
)
def test_the_first_signal_stops_a_command(run_as_command, send, monkeypatch):
    ended = []
    monkeypatch.setattr(sys, "unraisablehook", ended.append)

    def work():
        send()
        with suppress(Exception):
            wait_until(lambda: False)
        ended.append(True)

    status, errors = attrgetter("exit_code", "stderr")(
        run_as_command(work)
    )  # the result would keep the traceback alive
    gc.collect(1)
    assert (status, len(errors.splitlines()), ended) == (ExitStatus.UNDECIDED, 1, [])


def test_a_command_that_has_caught_the_interrupt_is_left_to_finish(run_as_command):
    def work():
        with suppress(KeyboardInterrupt):
            signal.raise_signal(signal.SIGTERM)
        print(signal.getitimer(signal.ITIMER_REAL)[0])
        return ExitStatus.DIFFER

    result = run_as_command(work)
    assert (result.exit_code, float(result.stdout)) == (ExitStatus.DIFFER, 0)


def test_a_command_without_a_display_writes_progress_to_a_log(run_as_command, monkeypatch):
    monkeypatch.delenv(progress.NO_PROGRESS)
    monkeypatch.setattr(progress, "LOG_SECONDS", 0.001)
    result = run_as_command(lambda: wait_until(lambda: sys.stderr.buffer.getvalue().count(b"\n") > 1) and None)
    assert (result.exit_code, result.stdout) == (ExitStatus.AGREE, "")


def test_a_service_writes_no_progress(run_as_command, monkeypatch):
    monkeypatch.delenv(progress.NO_PROGRESS)
    threads = {*threading.enumerate()}

    def work():
        with logged():
            print(len({*threading.enumerate()} - threads))

    assert run_as_command(work).stdout == "0\n"
