"""The base of the public state machines. Hypothesis only skips a test without examples, so pytest would exit with 0."""

import sys
import traceback
import unittest
from collections.abc import Callable, Iterable, Mapping
from functools import cache, wraps
from typing import Any

from hypothesis import Phase
from hypothesis.stateful import RuleBasedStateMachine

Simplifications = Mapping[str, Callable[[Any], Iterable[object]]]
"""For the name of a rule's argument: a function that yields simpler values, all of which the rule accepts."""


class StaleStepError(Exception):
    """A recorded step is not one that the machine can take now. This is no failure of the code under test."""


def own_exception(machine: RuleBasedStateMachine) -> BaseException | None:
    """For ``teardown``: return the exception that is ending the machine's run, if there is one.

    ``sys.exception()`` may also be one that a caller is handling. The machine's own has come through one of its
    methods, or through the loop in which Hypothesis runs it.
    """
    error = sys.exception()
    if error is None:
        return None
    for frame, _ in traceback.walk_tb(error.__traceback__):
        variables = frame.f_locals
        is_hypothesis = frame.f_globals.get("__name__") == RuleBasedStateMachine.__module__
        if variables.get("self") is machine or (is_hypothesis and any(v is machine for v in variables.values())):
            return error
    return None


class _TestCaseProperty:
    """As in Hypothesis, the test case is made on first use, so it has the profile that is loaded by then."""

    def __get__(self, _instance: object, machine: type) -> type[unittest.TestCase]:
        return _test_case(machine)


class MachineThatMustRun(RuleBasedStateMachine):
    """A state machine whose ``TestCase`` fails if the settings let it run no example."""

    TestCase: Any = _TestCaseProperty()


@cache
def _test_case(machine: type[MachineThatMustRun]) -> type[unittest.TestCase]:
    original: Any = super(MachineThatMustRun, machine).TestCase

    @wraps(original.runTest)
    def run_test(test: Any) -> None:  # noqa: ANN401 - Hypothesis has no public type for it
        try:
            original.runTest(test)
        except unittest.SkipTest:
            if Phase.generate in test.settings.phases:  # the user's own skip
                raise
            cause = f"{machine.__name__} ran no example, because the Hypothesis settings lack Phase.generate"
            raise AssertionError(f"{cause}; add it to their phases") from None

    return type(original.__name__, (original,), {"runTest": run_test})
