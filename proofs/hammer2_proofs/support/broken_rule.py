"""The line with which a checker begins the report of a failure, and by which `verify` finds that report."""

import traceback
from typing import Final

BROKEN_RULE: Final = "Broken rule: "
NO_CRASH: Final = "no step raises an unexpected error"
FRAMES_SHOWN: Final = 3


def rule_broken_by(error: BaseException) -> str:
    """Name the invariant or contract that an error reports. Any other error is a crash of the code under test."""
    headline = str(error).partition("\n")[0].removesuffix(":")
    if isinstance(error, AssertionError) and headline:  # icontract's ViolationError is one too
        return headline
    return f"{NO_CRASH}: {type(error).__name__}: {headline}".removesuffix(": ")


def first_frames(error: BaseException) -> str:
    """Return the innermost frames and the message of the first exception in an error's chain.

    A later exception usually comes from cleaning up after the first, so its frames lead away from the fault.
    """
    first = traceback.TracebackException.from_exception(error, limit=-FRAMES_SHOWN, compact=True)
    while earlier := first.__cause__ or first.__context__:
        first = earlier
    return "".join(first.format(chain=False)).rstrip("\n")
