"""Say where an error of a run comes from, and refuse a copy whose only fault is a call that the chain layer lacks."""

import sysconfig
import traceback
from types import FrameType
from typing import Final

from hammer2_proofs.port.copies import PACKAGE, Unfit
from hammer2_proofs.support.broken_rule import FRAMES_SHOWN, first_exception
from hammer2_proofs.support.command_lines import from_here

LIBRARIES: Final = tuple(sysconfig.get_path(name) for name in ("stdlib", "purelib", "platlib"))
CHECKS: Final = "hammer2_proofs"


def lacking_call(name: str) -> str:
    """Return the cause and the remedy for an attribute that the chain layer lacks."""
    return (
        f"{name} is no call of this check's chain layer; use only the calls of Below and Disks that the plain port "
        "makes in this operation, or move this one to its caller"
    )


def unfit_call(name: str, error: TypeError) -> str:
    """Return the same for arguments that a call does not take."""
    return f"{name} of this check's chain layer does not take these arguments ({error}); call it as the plain port does"


def refuse_a_lacking_call(error: BaseException) -> None:
    """Raise Unfit if the error only shows that the port has asked the chain layer for something that it lacks."""
    error = first_exception(error)
    if error.__traceback__ is None:
        return
    *_, (frame, line) = traceback.walk_tb(error.__traceback__)
    if _package_of(frame) != PACKAGE:
        return
    file = from_here(frame.f_code.co_filename)
    for layer in filter(_is_layer, frame.f_locals.values()):
        if isinstance(error, AttributeError) and error.obj is layer:
            raise Unfit(file, line, lacking_call(str(error.name))) from None
        for name in frame.f_code.co_names:
            call = getattr(getattr(type(layer), name, None), "__qualname__", None)
            if isinstance(error, TypeError) and str(error).startswith(f"{call}() "):
                raise Unfit(file, line, unfit_call(name, error)) from None


def _is_layer(value: object) -> bool:
    return type(value).__module__.startswith((CHECKS, "real_disks")) and hasattr(value, "chain_lock")


def origin_of(error: BaseException) -> str:
    """Name the line that has raised an error, and the user's last lines before it. Then give its message."""
    error = first_exception(error)
    frames = [each for each in traceback.walk_tb(error.__traceback__) if not _is_of_a_library(each[0])]
    callers = [each for each in reversed(frames[:-1]) if _package_of(each[0]) != CHECKS]
    lines = [f"{type(error).__name__} at {_place(*each)}" for each in frames[-1:]]
    lines += [f"  called from {_place(*each)}" for each in callers[:FRAMES_SHOWN]]
    return "\n".join([*lines, *(f"  {line}" for line in str(error).splitlines())])


def _is_of_a_library(frame: FrameType) -> bool:
    return frame.f_code.co_filename.startswith(LIBRARIES) and _package_of(frame) not in (PACKAGE, CHECKS)


def _place(frame: FrameType, line: int) -> str:
    return f"{from_here(frame.f_code.co_filename)}:{line}, in {frame.f_code.co_name}"


def _package_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]
