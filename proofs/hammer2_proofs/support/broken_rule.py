"""The line with which a checker begins the report of a failure, and by which `verify` finds that report."""

from typing import Final

BROKEN_RULE: Final = "Broken rule: "
NO_CRASH: Final = "no step raises an unexpected error"


def rule_broken_by(error: BaseException) -> str:
    """Name the invariant or contract that an error reports. Any other error is a crash of the code under test."""
    headline = str(error).partition("\n")[0].removesuffix(":")
    if isinstance(error, AssertionError) and headline:  # icontract's ViolationError is one too
        return headline
    return f"{NO_CRASH}: {type(error).__name__}: {headline}".removesuffix(": ")
