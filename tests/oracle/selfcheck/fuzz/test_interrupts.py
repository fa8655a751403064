"""A signal ends a campaign quietly, wherever it lands."""

import signal
import sys

import pytest

from hammer2_oracle.selfcheck.fuzz.interrupts import insistent_interrupts


class InterruptedFinalizer:
    def __del__(self):
        signal.raise_signal(signal.SIGINT)


class BrokenFinalizer:
    def __del__(self):
        raise ValueError


def test_an_interrupt_in_a_finalizer_is_not_printed_and_still_ends_the_block(monkeypatch):
    printed = []
    monkeypatch.setattr(sys, "unraisablehook", lambda unraisable: printed.append(unraisable.exc_type))

    def finalize_both():
        with insistent_interrupts():
            InterruptedFinalizer()
            BrokenFinalizer()

    with pytest.raises(KeyboardInterrupt):
        finalize_both()
    assert printed == [ValueError]
