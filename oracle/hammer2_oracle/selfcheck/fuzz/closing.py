"""The lines that close the output for each failure, so that a reader of a CI log need not search for its report."""

from hashlib import sha256
from pathlib import Path
from textwrap import shorten
from typing import Final

from hammer2_oracle.selfcheck.fuzz.failed_runs import FailedRun
from hammer2_oracle.terminal.files import write_whole

PROGRAMS: Final = Path(".hypothesis/failures")
_MAX_RULE_CHARACTERS: Final = 300
_WITH_ALL_CONTRACTS: Final = 'import os\n\nos.environ["ICONTRACT_SLOW"] = "1"  # all contracts, as in the campaign\n\n'


def headline(name: str, failed: FailedRun) -> str:
    """Name the machine, and the rule that it has found broken."""
    return f"fuzz: the machine {name} has failed: {shorten(failed.rule, _MAX_RULE_CHARACTERS)}"


def save_program(name: str, failed: FailedRun) -> str:
    """Write the program of a failure to a file, and return a line that says where it is."""
    if not failed.program:
        return "fuzz: it has no program, because it came before the first step"
    content = f"{_WITH_ALL_CONTRACTS}{failed.program}\n".encode()
    path = PROGRAMS / f"{name}-{sha256(content).hexdigest()[:8]}.py"
    try:
        PROGRAMS.mkdir(parents=True, exist_ok=True)
        write_whole(path, content)
    except OSError as error:  # the verdict and the record matter more
        return f"fuzz: its program is printed above, and cannot be saved as {path}: {error.strerror}"
    return f"fuzz: its program is in {path}"
