"""The record of a fuzzing campaign. A file holds one per line.

A *campaign* is one run of the command ``fuzz``. The file carries failures from one campaign to the next, as the command
lines that reproduce them. A failure stays open until a later record says that it is fixed, that it can no longer be
replayed or confirmed, or that its steps have replaced it.
"""

from datetime import datetime
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from hammer2_cluster.core.nesting import shallow
from hammer2_oracle.records.framing import json_texts
from hammer2_oracle.records.reading import DOCUMENT_LIMIT, PIECE, Lines, Unreadable
from hammer2_oracle.terminal.files import write_whole

REPRODUCE: Final = "Reproduce with: "

# The results of replaying a failure, as records store them.
FAILS: Final = "fails"
FIXED: Final = "mended"
CHANGED: Final = "cannot be replayed: its test has changed, or no example was saved"
UNCONFIRMED: Final = "passes, but was not kept as its steps, so it cannot be confirmed that the same program ran"
REPLACED: Final = "fails, and is kept under a new command"
UNFINISHED: Final = "not repeated to its end, and stays on the list"
_CLOSED: Final = (FIXED, CHANGED, UNCONFIRMED, REPLACED)


class Campaign(msgspec.Struct):
    """The result of one invocation."""

    seed: int
    """Of the first round. Each round takes the next number."""
    arguments: list[str]
    """For pytest; empty if the packaged machines ran."""
    began: datetime
    outcome: str = "passed"
    """passed, failed, stopped (by a signal) or undecided (something did not finish, or most tests were skipped)."""
    rounds: int = 0
    """Complete rounds without a failure."""
    seconds: float = 0.0
    passed: int = 0
    failed: int = 0
    repeated: dict[str, str] = {}
    """The result of each command that had failed in an earlier campaign."""
    failing: list[str] = []
    """Commands that reproduce the failures."""
    runs: dict[str, int] = {}
    """Passed runs per machine."""
    steps: dict[str, int] = {}
    """Steps per machine."""
    counts: dict[str, int] = {}
    """The calls of the simulated store, those that had to succeed, and the rare situations."""
    skipped: int = 0
    """Tests that pytest skipped."""
    restrictions: list[dict[str, Any]] = []
    """What the campaign left out, as every command writes it."""
    machine_seconds: dict[str, float] = {}
    """Real time per machine, summed over the jobs, without shrinking."""
    places: dict[str, int] = {}
    """For each machine that aims its faults: the places that its runs have passed."""
    faulted_places: dict[str, int] = {}
    """Those of them that have had a fault."""
    functions: int = 0
    """The functions of the implementation that the machines are meant to test."""
    functions_not_entered: int = 0


def read_campaigns(kept: Path) -> list[Campaign]:
    """Read a file of records, which may be missing or empty. Raise click.ClickException if it holds anything else."""
    if not kept.exists() or _is_blank(kept):
        return []
    try:
        with Lines(str(kept), DOCUMENT_LIMIT) as lines:
            try:
                return [msgspec.json.decode(shallow(text), type=Campaign) for _, text in json_texts(lines)]
            except (msgspec.DecodeError, UnicodeDecodeError) as error:
                raise lines.unreadable(str(error)) from None
    except Unreadable as error:
        raise click.ClickException(str(error)) from None


def _is_blank(kept: Path) -> bool:
    with kept.open("rb") as file:
        start = file.read(PIECE)
    return len(start) < PIECE and not start.strip()


def append(kept: Path, campaign: Campaign) -> None:
    """Add a record. The file is replaced atomically, as JSON Lines."""
    write_whole(kept, msgspec.json.Encoder().encode_lines([*read_campaigns(kept), campaign]))


def failing_before(kept: Path) -> list[str]:
    """Return the commands of earlier failures that no later campaign has cleared."""
    found: dict[str, None] = {}
    for campaign in read_campaigns(kept):
        found = {command: None for command in found if campaign.repeated.get(command) not in _CLOSED}
        found |= dict.fromkeys(campaign.failing)
    return list(found)
