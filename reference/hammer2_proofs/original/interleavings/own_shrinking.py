"""Keep Hypothesis from shrinking the failure of a machine, which ``failures.shortened`` does in far fewer runs.

A machine cannot change the settings of its test. But Hypothesis ends a test at once on a ``FailedHealthCheck``: it
saves the example, shrinks nothing, and prints no draws. So one of those carries the shortened run's error out.
"""

from types import TracebackType
from typing import NoReturn

from hypothesis import Phase, currently_in_test_context, settings
from hypothesis.control import current_build_context
from hypothesis.errors import FailedHealthCheck

from hammer2_proofs.original.interleavings.raising import make_visible, raise_unchanged


def would_hypothesis_shrink() -> bool:
    """Return whether Hypothesis is running a state machine as a test, and would shrink its failure."""
    if not currently_in_test_context() or Phase.shrink not in settings().phases:
        return False
    return current_build_context().wrapped_test.__name__ == "run_state_machine"  # and not a test of the user's own


class EndOfTest(FailedHealthCheck):
    """Ends a test of Hypothesis, whose caller then gets the given error itself."""

    def __init__(self, error: BaseException) -> None:
        super().__init__("the machine has found a failure, and has shortened it")
        self._error = error

    def with_traceback(self, _traceback: TracebackType | None, /) -> NoReturn:
        """Raise the error. Hypothesis calls this last, to trim the exception that it is about to pass on."""
        __tracebackhide__ = True  # for pytest
        make_visible(self._error)
        raise_unchanged(self._error)
