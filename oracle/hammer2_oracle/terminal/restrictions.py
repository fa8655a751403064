"""The rule by which every command treats checks that a run left out.

A *restriction* is something that a run did not check. If the user chose it, or it affects only a small part of the run,
the verdict stands and the last line names the restriction. Otherwise a run that found no failure is undecided, until
the user accepts the restriction with ``--accept``.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from enum import StrEnum
from typing import Any, Final, NamedTuple

import click

from hammer2_oracle.terminal.screen import Screen
from hammer2_proofs.support.status import ExitStatus, worst


class Gap(StrEnum):
    """A kind of restriction that leaves a run undecided. The values are those of ``--accept``."""

    ONE_CLIENT = "one-client"
    NO_CONCURRENCY = "no-concurrency"
    NO_PARTITION = "no-partition"
    NO_CRASH = "no-crash"
    NO_DELAYED_FAULT = "no-delayed-fault"
    NO_UNKNOWN_OUTCOME = "no-unknown-outcome"
    NO_REPLACE = "no-replace"
    NO_PAUSE = "no-pause"
    SKIPPED = "skipped"
    UNANSWERED = "unanswered"
    STALE_BASELINE = "stale-baseline"
    SAME_IMAGE = "same-image"
    SEPARATE_HISTORIES = "separate-histories"
    KNOWN_DEFECTS = "known-defects"
    LINE_ORDER = "line-order"
    NO_OPERATIONS = "no-operations"
    NO_REFERENCE_COUNTS = "no-reference-counts"
    NO_FLUSHED_DATA = "no-flushed-data"
    NO_RETURNED_ERRORS = "no-returned-errors"
    NO_FAILED_READS = "no-failed-reads"
    NO_MARKS_AT_CALLS = "no-marks-at-calls"
    NO_RESERVATIONS = "no-reservations"
    PARTIAL = "partial"
    NO_RECOVERY = "no-recovery"
    NO_MOVE = "no-move"
    NO_HEAL = "no-heal"
    UNREADABLE_TIMES = "unreadable-times"
    NO_LOG = "no-log"
    NO_TREE = "no-tree"
    NO_ACTIONS = "no-actions"
    NO_STATES = "no-states"


class Restriction(NamedTuple):
    """Something that a run did not check."""

    what: str
    option: str | None = None
    """The option that chose or accepts it. None if it needs none."""
    accepted: bool = True

    def __str__(self) -> str:
        if not self.accepted:
            return f"{self.what}; to accept that, use {self.option}"
        return f"{self.what} ({self.option})" if self.option else self.what


QUALIFIED: Final = "passed with restrictions: "
ONLY_THE_REFERENCE: Final = Restriction("only the reference was tested, and no port")


def unless_accepted(what: str, gap: Gap, accepted: Collection[str]) -> Restriction:
    """Return a restriction that needs ``--accept``. ``accepted`` has the values that the user gave."""
    return Restriction(what, f"--accept {gap}", gap in accepted)


def is_most(count: int, total: int) -> bool:
    """Return whether a run that leaves out so many of its checks is undecided."""
    return 2 * count > total


def left_out(count: int, total: int, what: str, gap: Gap, accepted: Collection[str]) -> Iterator[Restriction]:
    """Yield the restriction of a run that left out some of its checks. ``what`` follows the two numbers."""
    text = f"{count:,} of {total:,} {what}"
    if is_most(count, total):
        yield unless_accepted(text, gap, accepted)
    elif count:
        yield Restriction(text)


def misplaced_options(command: Sequence[str]) -> list[Restriction]:
    """Name the running command's own options among the arguments of a port. The port may have them too."""
    running = click.get_current_context().command
    own = {name for option in running.params for name in option.opts if name.startswith("--")}
    names = dict.fromkeys(word.partition("=")[0] for word in command[1:])
    return [
        Restriction(f"{name} follows the port's command, so it went to the port and not to {running.name}")
        for name in names
        if name in own
    ]


def restricted(status: ExitStatus, restrictions: Iterable[Restriction]) -> ExitStatus:
    """Return the status of a run, given that of the checks which it made."""
    is_founded = all(restriction.accepted for restriction in restrictions)
    return status if is_founded else worst(status, ExitStatus.UNDECIDED)


def closing_lines(status: ExitStatus, restrictions: Sequence[Restriction]) -> list[str]:
    """Return the lines that qualify a verdict. A failure needs none: it stands whatever was left out."""
    if status is ExitStatus.UNDECIDED:
        return [f"undecided: {restriction}" for restriction in restrictions if not restriction.accepted]
    if status is ExitStatus.AGREE and restrictions:
        return [f"{QUALIFIED}{'; '.join(map(str, restrictions))}"]
    return []


def show_restrictions(status: ExitStatus, restrictions: Sequence[Restriction]) -> None:
    """Print the lines that qualify a verdict."""
    screen = Screen()
    for line in closing_lines(status, restrictions):
        screen.line(line, "bold yellow")


def restrictions_json(restrictions: Iterable[Restriction]) -> list[dict[str, Any]]:
    """Return the value of the JSON key ``restrictions``."""
    return [restriction._asdict() for restriction in restrictions]


def accept_option[F: Callable[..., Any]](*gaps: Gap, text: str) -> Callable[[F], F]:
    """Add ``--accept``, with the kinds of restriction that a command can meet."""
    return click.option("--accept", type=click.Choice([gap.value for gap in gaps]), multiple=True, help=text)


def accept_words(accepted: Iterable[str]) -> list[str]:
    """Write the values of ``--accept`` as arguments, for a command that repeats a run."""
    return [word for gap in accepted for word in ("--accept", gap)]
