"""Keep Hypothesis from shrinking the failure of a machine, which ``failures.shortened`` does in far fewer runs.

A machine cannot change the settings of its test. But Hypothesis ends a test at once on a ``FailedHealthCheck``: it
saves the example, shrinks nothing, and prints no draws. So the shortened run's error gets that class as a second base.
"""

from hypothesis import Phase, currently_in_test_context, settings
from hypothesis.control import current_build_context
from hypothesis.errors import FailedHealthCheck


def would_hypothesis_shrink() -> bool:
    """Return whether Hypothesis is running a state machine as a test, and would shrink its failure."""
    if not currently_in_test_context() or Phase.shrink not in settings().phases:
        return False
    return current_build_context().wrapped_test.__name__ == "run_state_machine"  # and not a test of the user's own


def ending_the_test(error: BaseException) -> BaseException:
    """Return a copy of an error, of a subclass of its type, on which Hypothesis ends the test."""
    kind = type(error)
    subclass: type[BaseException] = type(kind.__name__, (kind, FailedHealthCheck), {"__module__": kind.__module__})
    copy = subclass.__new__(subclass)
    copy.args = error.args
    vars(copy).update(vars(error))
    return copy.with_traceback(error.__traceback__)
