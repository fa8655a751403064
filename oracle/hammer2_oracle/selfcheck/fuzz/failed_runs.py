"""Take the steps of an example without Hypothesis, and describe a run that fails."""

import time
import traceback
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from typing import Final, NamedTuple

from hammer2_oracle.selfcheck.fuzz.examples import Draws, Example, Step, token_of
from hammer2_oracle.selfcheck.fuzz.player import Player
from hammer2_oracle.terminal.interrupts import Block, insistent_interrupts
from hammer2_proofs.support.broken_rule import identity_of, rule_broken_by
from hammer2_proofs.support.cpu_timer import check_cpu_limit, cpu_limit, restart_cpu_limit
from hammer2_proofs.support.machines import StaleStepError

RUN_CPU_SECONDS: Final = 60
"""A run that takes longer has an endless loop."""
PROGRAM_HEADING: Final = "\n# This program repeats the failure.\n"


class EndlessLoopError(Exception):
    """A run has used its CPU time. A TimeoutError would pass for the OSError of a disk."""


class FailedRun(NamedTuple):
    """A failure as plain text, so that it can pass between processes."""

    kind: str
    """Equal for failures that probably have one cause."""
    report: str
    """The traceback, and the run as a Python program."""
    token: str | None
    """None if no steps repeat the failure."""
    rule: str = ""
    """One line with the invariant or contract that was broken, or with the crash."""
    program: str = ""


def failed_run(error: Exception, player: Player | None = None, steps: Sequence[Step] = ()) -> FailedRun:
    """Describe the error that these steps of a player have led to."""
    if player is None or not steps:
        return FailedRun(kind_of(error), _traceback(error), None, rule_broken_by(error))
    notes = [note for note in getattr(error, "__notes__", ()) if not note.startswith(PROGRAM_HEADING)]
    program = player.program(steps)
    error.__notes__ = [*notes, PROGRAM_HEADING + program]
    example = Example(player.name, tuple(steps), Draws.of(player.drawn()))
    return FailedRun(kind_of(error), _traceback(error), token_of(example), rule_broken_by(error), program)


def _traceback(error: Exception) -> str:
    return "".join(traceback.format_exception(error, limit=-6))


def kind_of(error: Exception) -> str:
    """Return the identity of an error as text."""
    if isinstance(error, EndlessLoopError):  # the timer strikes anywhere
        return EndlessLoopError.__name__
    identity = identity_of(error)
    return f"{identity.type_name} {identity.origin}"


class Played(NamedTuple):
    """The end of a run without Hypothesis."""

    steps: tuple[Step, ...]
    """Those that have begun."""
    error: Exception | None
    has_taken_all_steps: bool
    """If so, an error is one of the final checks."""
    cpu_seconds: float = 0


def play(player: Player, steps: Iterable[Step], *, skips_stale_steps: bool = False, finishes: bool = True) -> Played:
    """Take steps, and run the final checks. Raise StaleStepError at a step that cannot be taken."""
    began = time.process_time()
    taken: tuple[Step, ...] | None = None
    try:
        with (
            insistent_interrupts(Block.CODE_UNDER_TEST) as check_interrupts,
            cpu_limit(RUN_CPU_SECONDS, EndlessLoopError),
            _closed(player),
        ):
            for step in steps:
                try:
                    player.take(step)
                except StaleStepError:
                    if not skips_stale_steps:
                        raise
                check_interrupts()
                check_cpu_limit()
            taken = player.steps()  # the final checks may take further ones
            if finishes:
                player.finish()
                check_cpu_limit()
    except StaleStepError:
        raise
    except Exception as error:  # noqa: BLE001 - any exception is a failure of the code under test
        steps = player.steps() if taken is None else taken
        return Played(steps, error, taken is not None, time.process_time() - began)
    return Played(taken, None, has_taken_all_steps=True)


@contextmanager
def _closed(player: Player) -> Iterator[None]:
    with closing(player):
        try:
            yield
        finally:
            restart_cpu_limit()  # an expired limit would strike again in the cleanup
