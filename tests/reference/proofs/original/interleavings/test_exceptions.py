"""The user gets a design's own exception with a short program, whatever its class and its text."""

import asyncio
import sys
from concurrent.futures import Future
from dataclasses import dataclass
from functools import partial, partialmethod, wraps
from itertools import count

import pytest
from hypothesis import Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from hammer2_proofs.original.interleavings import Bounds, ImplementationMachine, Refused, check_implementation
from tests.reference.proofs.original.interleavings.test_implementation import PLAIN_GAPS, Plain

pytestmark = pytest.mark.slow


def search(design):
    check_implementation(design, masters=[3, 4, 5], seed=1, runs=2, accept=PLAIN_GAPS)


def under_hypothesis(design):
    limits = settings(database=None, max_examples=20, phases=[Phase.generate, Phase.shrink])
    run_state_machine_as_test(lambda: ImplementationMachine(design), settings=limits)


both_ways = pytest.mark.parametrize("check", [search, under_hypothesis])


def design_with(**methods):
    return type("Design", (Plain,), methods)


def rules_in(error):
    [program] = [note for note in error.__notes__ if "This program repeats" in note]
    calls = [line.removeprefix("machine.") for line in program.splitlines() if line.startswith("machine.")]
    return [call.partition("(")[0] for call in calls[1:]]


@dataclass(frozen=True)
class FrozenError(Exception):
    term: int


class OddError(Exception):
    __slots__ = ("term",)

    def __new__(cls, *, term):
        return super().__new__(cls, term)

    def __init__(self, *, term):
        self.term = term

    def __init_subclass__(cls):
        raise TypeError("final")

    def __len__(self):
        return 0


@both_ways
@pytest.mark.parametrize(
    "make",
    [
        AssertionError,
        asyncio.CancelledError,
        pytest.fail.Exception,
        SystemExit,
        GeneratorExit,
        StopIteration,
        lambda text: OddError(term=text),
        lambda text: FileNotFoundError(2, "missing", text),
        lambda text: ExceptionGroup(text, [KeyError(text)]),
        lambda text: BaseExceptionGroup(text, [asyncio.CancelledError()]),
    ],
    ids=count(),
)
def test_the_exception_itself_arrives_with_its_cause_and_a_short_program(check, make):
    raised, cause = [], LookupError()

    def reconnect(*_):
        raised.append(make(f"at tick {len(raised)}"))
        raise raised[-1] from cause

    with pytest.raises(type(make(""))) as caught:
        check(design_with(reconnect=reconnect))
    assert any(caught.value is error for error in raised)
    assert caught.value.__cause__ is cause
    assert rules_in(caught.value) == ["fail", "reconnect", "check"]


@both_ways
def test_the_context_survives_a_callers_handler_and_a_failing_close(check):
    def reconnect(self, node):
        self.close = lambda: 1 / 0
        try:
            {}[node]
        finally:
            raise OSError

    try:
        int("the caller's")
    except ValueError:
        with pytest.raises(OSError, match="repeats") as caught:
            check(design_with(reconnect=reconnect))
    assert isinstance(caught.value.__context__, KeyError)
    assert rules_in(caught.value) == ["fail", "reconnect", "check"]


def test_a_frozen_exception_gets_a_program():
    """Not under Hypothesis, because no context manager of ``contextlib`` can pass such an exception on."""

    def fail(_, node):
        raise FrozenError(node)

    with pytest.raises(FrozenError) as caught:
        search(design_with(fail=fail))
    assert rules_in(caught.value) == ["fail", "check"]


def test_a_failing_close_gets_a_program():
    with pytest.raises(ZeroDivisionError) as caught:
        search(design_with(close=lambda _: 1 / 0))
    assert rules_in(caught.value) == ["teardown"]


@pytest.mark.parametrize("error", [SystemExit(0), pytest.fail.Exception("bug", pytrace=False)])
def test_the_program_is_printed_if_no_traceback_would_show_it(error, capsys):
    def fail(*_):
        raise error

    with pytest.raises(type(error)):
        search(design_with(fail=fail))
    assert "machine.fail(" in capsys.readouterr().err


def test_a_design_that_exits_with_0_ends_a_script_with_1():
    with pytest.raises(SystemExit) as caught:
        search(design_with(fail=lambda *_: sys.exit(0)))
    assert caught.value.code == 1


@both_ways
def test_a_skip_ends_the_search_at_once(check):
    calls = count()
    with pytest.raises(pytest.skip.Exception):
        check(design_with(fail=lambda *_: pytest.skip(str(next(calls)))))
    assert next(calls) == 1


def test_a_skip_in_a_shorter_run_does_not_hide_the_failure():
    calls = count()
    with pytest.raises((ZeroDivisionError, pytest.skip.Exception)) as caught:
        search(design_with(fail=lambda *_: pytest.skip() if next(calls) else 1 / 0))
    assert caught.type is ZeroDivisionError


@pytest.mark.parametrize("way", ["search", "hypothesis", "teardown"])
def test_the_recovery_is_checked_inside_a_callers_handler(way):
    def lock(*_):
        raise Refused

    design = design_with(lock=lock)
    machine = ImplementationMachine(design)
    machine.start(Bounds())
    only_the_start = settings(database=None, stateful_step_count=1)
    checks = {
        "search": partial(search, design),
        "hypothesis": partial(
            run_state_machine_as_test, lambda: ImplementationMachine(design), settings=only_the_start
        ),
        "teardown": machine.teardown,
    }
    try:
        int("the caller's")
    except ValueError as error:
        callers = error
        with pytest.raises(AssertionError, match="is violated"):
            checks[way]()
    assert not hasattr(callers, "__notes__")


async def coroutine(*_):
    pass


async def async_generator(*_):
    yield


def generator(*_):
    yield


@pytest.mark.parametrize("name", ["unlock", "fail", "restart", "use_faults", "close"])
@pytest.mark.parametrize("function", [coroutine, async_generator, generator])
@pytest.mark.parametrize("wrap", [staticmethod, partialmethod, lambda function: lambda *_: function()])
def test_a_method_whose_body_would_not_run_is_refused_by_name(name, function, wrap):
    with pytest.raises(TypeError, match=f"^{name} must"):
        search(design_with(**{name: wrap(function)}))


def test_an_async_factory_and_a_pending_commit_are_refused():
    with pytest.raises(TypeError, match=r"^factory must"):
        search(coroutine)
    with pytest.raises(TypeError, match=r"^unlock must"):
        search(design_with(unlock=lambda *_: Future()))


def test_a_wrapper_that_runs_its_coroutine_is_accepted():
    def leaks(_):
        yield from ()

    design = design_with(close=wraps(coroutine)(lambda _: asyncio.run(coroutine())), leaks=leaks)
    assert check_implementation(design, masters=[3], runs=1, seed=1, accept=PLAIN_GAPS).runs == 1
