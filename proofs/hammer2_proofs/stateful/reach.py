"""List the replication functions that neither the state machine nor the schedule explorer calls."""

import inspect
import math
import sys
from collections.abc import Iterator
from pathlib import Path
from types import CodeType, FrameType
from typing import Final

from hammer2_cluster import replication
from hammer2_proofs.schedules.scenarios import STANDARD
from hammer2_proofs.schedules.search import search
from hammer2_proofs.stateful.programs import RESYNC_WITHOUT_SPACE, drawn
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import Status

_PACKAGE: Final = Path(replication.__file__).parent
_PROGRAMS: Final = 200
NOT_CALLED_BY_COMMANDS: Final = (
    "_released_writer.",
    "soft.",
    "control.Control.forget ",
    "sessions.Session.write ",
    "engine.Engine.leave_protocol ",
    "engine.Engine.as_of",
    "engine.Engine.is_in_sync",
    "engine.Served.flush",
    "control.Control.take ",
    "resync_worker.SynchronizationThread.is_idle",
)
"""Prefixes of the functions that only ``Store``, ``Service`` and their users call."""


def _name(code: CodeType) -> str:
    return f"{Path(code.co_filename).stem}.{code.co_qualname} "


def _functions(code: CodeType) -> Iterator[str]:
    for inner in filter(inspect.iscode, code.co_consts):
        if inner.co_flags & inspect.CO_OPTIMIZED and not inner.co_name.startswith("<"):
            yield _name(inner)
        yield from _functions(inner)


def unreached() -> list[str]:
    """Run both checkers under a tracer, and return the functions that they did not call."""
    called: dict[int, CodeType] = {}

    def trace(frame: FrameType, _event: str, _argument: object) -> None:
        called[id(frame.f_code)] = frame.f_code

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        with progress_display("checkers", 1 + _PROGRAMS + len(STANDARD)) as update:
            for program in (RESYNC_WITHOUT_SPACE, *map(drawn, range(_PROGRAMS))):
                program.failure()
                update(1)
            for scenario in STANDARD:
                search(scenario, seconds=math.inf if scenario.checkpoints else 0.5)  # its resyncs start late
                update(1)
    finally:
        sys.settrace(before)
    defined = {name for path in _PACKAGE.glob("*.py") for name in _functions(compile(path.read_bytes(), path, "exec"))}
    return sorted(defined - {_name(code) for code in called.values() if Path(code.co_filename).parent == _PACKAGE})


if __name__ == "__main__":
    missed = [name for name in unreached() if not name.startswith(NOT_CALLED_BY_COMMANDS)]
    print(*missed, f"reach: neither checker calls {len(missed)} of the commands' replication functions", sep="\n")
    sys.exit(Status.DIFFER if missed else Status.AGREE)
