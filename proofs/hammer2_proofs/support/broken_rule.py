"""What identifies a failure, and the line with which a checker begins its report, by which `verify` finds that."""

import sys
import traceback
from types import FrameType
from typing import Final, NamedTuple

BROKEN_RULE: Final = "Broken rule: "
NO_CRASH: Final = "no step raises an unexpected error"
FRAMES_SHOWN: Final = 3
_CONTRACT_CHECKERS: Final = ("hammer2_cluster.core.enforcement", "icontract._checkers")


class Identity(NamedTuple):
    """Equal for two failures that count as the same."""

    type_name: str
    origin: str
    """The invariant, rule or contract, or else the file and line of the raise."""
    members: frozenset["Identity"] = frozenset()
    """Those of an exception group, whose order and number may depend on the run."""


def identity_of(error: BaseException) -> Identity:
    """Identify a failure without its message, which may hold an address, a tick or a content.

    An AssertionError names its invariant or rule in the attribute ``rule``. A helper that raises for its caller
    sets the local variable ``__tracebackhide__``, as for pytest.
    """
    type_name = f"{type(error).__module__}.{type(error).__qualname__}"
    if isinstance(error, BaseExceptionGroup):
        return Identity(type_name, _place_of(error), frozenset(map(identity_of, error.exceptions)))
    if isinstance(error, RecursionError | MemoryError):  # any line may be the one that meets the limit
        return Identity(type_name, "")
    if isinstance(error, AssertionError) and isinstance(rule := vars(error).get("rule"), str):
        return Identity(type_name, _contract_of(error.__cause__) or rule)
    return Identity(type_name, _contract_of(error) or _place_of(error))


def _contract_of(error: BaseException | None) -> str | None:
    """One line raises for all contracts. It puts the contract's name in the first line, and the values below."""
    if not isinstance(error, AssertionError):
        return None
    modules = [frame.f_globals.get("__name__") for frame, _ in traceback.walk_tb(error.__traceback__)]
    return rule_broken_by(error) if modules and modules[-1] in _CONTRACT_CHECKERS else None


def _place_of(error: BaseException) -> str:
    for frame, line in reversed(list(traceback.walk_tb(error.__traceback__))):
        if not _raises_for_its_caller(frame):
            return f"{frame.f_code.co_filename}:{line}"
    return ""


def _raises_for_its_caller(frame: FrameType) -> bool:
    package = str(frame.f_globals.get("__name__")).partition(".")[0]
    return package in sys.stdlib_module_names or bool(frame.f_locals.get("__tracebackhide__"))


def rule_broken_by(error: BaseException) -> str:
    """Name the invariant or contract that an error reports. Any other error is a crash of the code under test."""
    headline, _, rest = str(error).partition("\n")
    if headline.startswith("File ") and isinstance(error, AssertionError):  # icontract names a contract's place first
        headline = rest.partition("\n")[0].partition(": ")[0]
    headline = headline.removesuffix(":")
    if isinstance(error, AssertionError) and headline:  # icontract's ViolationError is one too
        return headline
    return f"{NO_CRASH}: {type(error).__name__}: {headline}".removesuffix(": ")


def note_crash(error: BaseException, run: str) -> None:
    """Let the traceback of an error that no checker catches end with a report, which names the run."""
    error.add_note(f"{BROKEN_RULE}{rule_broken_by(error)}\n{run}\n{first_frames(error)}")


def first_frames(error: BaseException) -> str:
    """Return the innermost frames and the message of the first exception in an error's chain.

    A later exception usually comes from cleaning up after the first, so its frames lead away from the fault.
    """
    return "".join(traceback.format_exception(first_exception(error), limit=-FRAMES_SHOWN, chain=False)).rstrip("\n")


def first_exception(error: BaseException) -> BaseException:
    """Follow an error's chain back, but not to an exception that a caller of the check was handling."""
    caller = error.__traceback__.tb_frame.f_back if error.__traceback__ else None
    callers = [frame for frame, _ in traceback.walk_stack(caller)] if caller else []
    visited = set()
    while id(error) not in visited:
        visited.add(id(error))
        if error.__cause__ is not None:
            error = error.__cause__
        elif (context := error.__context__) is not None and not error.__suppress_context__:
            if context.__traceback__ is None or context.__traceback__.tb_frame not in callers:
                error = context
    return error
