"""The saved history of a failed concurrent test, and the commands that check it and rerun the test.

A *history* lists the calls and answers of all clients in order. It depends on timing, so ``replay`` cannot repeat it as
it does a divergence. The user can check the saved history again, or rerun the same workload with the options that are
saved beside it.
"""

import json
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from hammer2_cluster.core.nesting import shallow
from hammer2_oracle.history import History
from hammer2_oracle.history.reading import is_history
from hammer2_oracle.records.reading import DOCUMENT_LIMIT, Lines, read_exactly
from hammer2_oracle.terminal.earlier_outputs import Output, require_replaceable
from hammer2_oracle.terminal.files import files_below, write_whole
from hammer2_proofs.support.command_lines import from_here, pasted

HISTORY_FILE: Final = "history.jsonl"
RERUN_SUFFIX: Final = ".rerun.json"


class Rerun(NamedTuple):
    """The arguments of ``conform`` that repeat a concurrent test."""

    options: Sequence[str]
    implementation: Sequence[str]

    @property
    def command(self) -> str:
        """The command line, quoted for a shell."""
        return pasted("conform", *self.options, "--", *self.implementation)


def require_place(directory: Path) -> None:
    """Raise OSError if ``save`` would overwrite a file that it has not written."""
    rerun = (directory / HISTORY_FILE).with_suffix(RERUN_SUFFIX)
    for path in (directory / HISTORY_FILE, rerun):
        require_replaceable(path, Output.RERUN, witness=rerun)


def save(history: History, rerun: Rerun, directory: Path) -> Path:
    """Write a history and, beside it, the arguments that rerun its test. Return the history's path. Raise OSError."""
    path = directory / HISTORY_FILE
    directory.mkdir(parents=True, exist_ok=True)
    write_whole(path, "".join(f"{json.dumps(event)}\n" for event in history.events()).encode())
    write_whole(path.with_suffix(RERUN_SUFFIX), json.dumps(rerun._asdict()).encode() + b"\n")
    return path


def find(place: Path) -> Path | None:
    """Return the history that a file or directory holds or refers to, if any. Raise Unreadable or OSError."""
    if place.is_dir():
        return next((path for path in files_below(place) if path.name == HISTORY_FILE), None)
    if place.name.endswith(RERUN_SUFFIX):
        path = place.parent / HISTORY_FILE
        return path if path.is_file() else None
    if not place.is_file():  # Reading the start of a pipe would consume it.
        return None
    with Lines(str(place), DOCUMENT_LIMIT) as lines:
        return place if is_history(lines) else None


def check_command(history: Path) -> str:
    """Return the command line that checks a history for linearizability and draws it."""
    return pasted("check", from_here(str(history)), "--html", "timeline.html")


def advice(history: Path, implementation: Sequence[str]) -> str:
    """Say in one line what to run instead of ``replay``. A non-empty ``implementation`` replaces the saved one."""
    line = (
        f"{from_here(str(history))} depends on timing and cannot be replayed. Check it with `{check_command(history)}`"
    )
    with suppress(OSError, ValueError, TypeError, KeyError, RecursionError, msgspec.ValidationError):
        saved = json.loads(shallow(read_exactly(history.with_suffix(RERUN_SUFFIX))))
        rerun = msgspec.convert([saved["options"], implementation or saved["implementation"]], Rerun)
        return f"{line}, or rerun its workload and faults with `{rerun.command}`"
    return line
