"""A search shows its seed and its progress, keeps its time limit, and explains an interrupt."""

import signal
from itertools import count

import pytest

from hammer2_proofs.original.interleavings import UndecidedError, check_implementation
from hammer2_proofs.original.interleavings.designs import search_clock
from tests.reference.proofs.original.interleavings.test_exceptions import both_ways, design_with, search
from tests.reference.proofs.original.interleavings.test_implementation import PLAIN_GAPS, Plain

pytestmark = pytest.mark.slow


@pytest.fixture
def slow_design(monkeypatch):
    """Each instance takes ten seconds of a simulated clock."""

    class Slow(Plain):
        now = 0

        def __init__(self, masters):
            super().__init__(masters)
            Slow.now += 10

    monkeypatch.setattr(search_clock, "monotonic", lambda: Slow.now)
    return Slow


def test_the_seed_comes_before_the_first_run_and_the_progress_during_the_runs(slow_design, capsys):
    printed = []

    def factory(masters):
        printed.append(capsys.readouterr().err)
        return slow_design(masters)

    report = check_implementation(factory, runs=1, seed=77, seconds=100, accept=PLAIN_GAPS)
    assert "seed=77" in printed[0]
    assert "run 2 of 4" in printed[2]
    assert "left out" not in str(report)


def test_the_report_counts_the_runs_that_the_limit_left_out(slow_design):
    report = check_implementation(slow_design, runs=2, seed=1, seconds=35, accept=[*PLAIN_GAPS, "untried-size"])
    assert report.runs == 3
    assert "left out 5 runs: 1 on 4 masters, 2 on 5 masters, 2 on 2 masters" in str(report)
    assert "on 3, 4 masters" in str(report)


def test_a_size_without_any_run_is_a_gap(slow_design):
    assert check_implementation(slow_design, masters=[3, 4], runs=2, seed=1, seconds=35, accept=PLAIN_GAPS).runs == 3
    with pytest.raises(UndecidedError, match="untried-size"):
        check_implementation(slow_design, masters=[3, 4], runs=2, seed=1, seconds=25, accept=PLAIN_GAPS)


def test_no_finished_run_is_no_pass(slow_design):
    with pytest.raises(TimeoutError, match="seed=1"):
        check_implementation(slow_design, seed=1, seconds=5)


@pytest.mark.parametrize("seconds", [15, 35])
def test_the_limit_ends_the_shortening_and_keeps_the_failure(slow_design, seconds):
    slow_design.reconnect = lambda *_: 1 / 0
    with pytest.raises(ZeroDivisionError) as caught:
        check_implementation(slow_design, seed=1, seconds=seconds)
    assert slow_design.now == seconds + 5
    with pytest.raises(ZeroDivisionError):
        exec(caught.value.__notes__[0], {"Slow": slow_design})  # noqa: S102 - our own output


@pytest.mark.parametrize("seconds", [0, -1, float("nan"), True, "1"])
def test_an_impossible_limit_is_an_error(seconds):
    with pytest.raises((TypeError, ValueError), match="seconds must"):
        check_implementation(Plain, seconds=seconds)


@both_ways
@pytest.mark.parametrize("handler", [signal.default_int_handler, lambda *_: pytest.fail("Timeout")])
def test_a_signal_ends_the_search_at_once_with_the_present_steps(check, handler):
    calls = count()

    def fail(*_):
        next(calls)
        signal.raise_signal(signal.SIGUSR1)

    earlier = signal.signal(signal.SIGUSR1, handler)
    try:
        with pytest.raises((KeyboardInterrupt, pytest.fail.Exception)) as caught:
            check(design_with(fail=fail))
    finally:
        signal.signal(signal.SIGUSR1, earlier)
    assert next(calls) == 1
    assert "machine.fail(" in caught.value.__notes__[0]
    assert "repeats" not in caught.value.__notes__[0]


def test_an_interrupt_of_the_shortening_shows_the_failure():
    errors = iter([OSError("the bug"), KeyboardInterrupt()])

    def fail(*_):
        raise next(errors)

    with pytest.raises(KeyboardInterrupt, match=r"(?s)OSError: the bug.*machine.fail.*seed=1"):
        search(design_with(fail=fail))
