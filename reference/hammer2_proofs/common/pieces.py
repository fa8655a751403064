"""Run the independent pieces of a long check in parallel, with the output of a run that takes them in order.

The pieces of a search begin with its *sample*, which is all that it runs under ``--quick``.
"""

import signal
from collections.abc import Callable, Generator, Sequence
from contextlib import closing, redirect_stderr, redirect_stdout
from functools import partial
from io import StringIO
from math import ceil
from random import Random
from typing import Final

from hammer2_proofs.support.broken_rule import BROKEN_RULE, NO_CRASH, first_frames, rule_broken_by
from hammer2_proofs.support.isolation import Died
from hammer2_proofs.support.jobs import Message, announce_failure, connection
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.workers import in_workers

CRASHES: Final = (signal.SIGSEGV, signal.SIGBUS, signal.SIGABRT, signal.SIGILL, signal.SIGFPE)


class NotPassed(Exception):
    """A piece has failed, or is undecided. The message is its report, whose first line names the rule."""

    def __init__(self, report: str, status: ExitStatus = ExitStatus.DIFFER) -> None:
        super().__init__(report)
        self.status = status


def drawn_and_rest[Piece](items: Sequence[Piece], one_in: int) -> tuple[list[Piece], list[Piece]]:
    """Draw one in so many items, rounded up, with the default seed. Both lists keep the order of the items."""
    drawn = set(Random(DEFAULT_SEED).sample(range(len(items)), ceil(len(items) / one_in)))  # noqa: S311 - no secret
    rest = [item for position, item in enumerate(items) if position not in drawn]
    return [items[position] for position in sorted(drawn)], rest


def results_of[Piece, Result](
    check: Callable[[Piece], Result], pieces: Sequence[Piece], sampled: int = 0
) -> Generator[Result]:
    """Print the output of each piece, and yield its result. The first ``sampled`` pieces are the sample.

    Raises NotPassed for the first piece that raises anything, or is killed.
    """

    def lost(death: Died) -> tuple[str, Result | NotPassed]:
        if death.signal_number in CRASHES:
            return "", NotPassed(f"{BROKEN_RULE}{NO_CRASH}: {signal.strsignal(death.signal_number)}")
        report = f"a piece is undecided: {death}, perhaps at a limit of memory or time"
        return "", NotPassed(report, ExitStatus.UNDECIDED)

    outcomes = in_workers(partial(_with_output, check), pieces, None, lost, sampled)
    with progress_display("checking", len(pieces)) as update, closing(outcomes):
        for ended, (output, result) in enumerate(outcomes, start=1):
            print(output, end="", flush=True)
            if isinstance(result, NotPassed):
                raise result
            if ended == sampled and (queue := connection()):
                queue.send(Message.SAMPLE_PASSED)
            update(1)
            yield result


def _with_output[Piece, Result](check: Callable[[Piece], Result], piece: Piece) -> tuple[str, Result | NotPassed]:
    output = StringIO()
    result: Result | NotPassed
    try:
        with redirect_stdout(output), redirect_stderr(output):
            result = check(piece)
    except NotPassed as failure:
        result = failure
    except BaseException as error:  # noqa: BLE001 - any crash is a failure, also one that cannot be pickled
        result = NotPassed(f"{BROKEN_RULE}{rule_broken_by(error)}\n{first_frames(error)}")
    if isinstance(result, NotPassed) and result.status is ExitStatus.DIFFER:
        announce_failure(str(result))
    return output.getvalue(), result
