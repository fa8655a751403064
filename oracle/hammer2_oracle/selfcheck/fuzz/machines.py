"""Run a packaged state machine for a time or a number of runs, shrink its failure, and replay a kept one.

Hypothesis stops after a number of examples, not after a time, so the factory of the machines raises ``_TurnOver`` when
the time is up. A failure is first found without shrinking, and the same seed is then run again to shrink it. A *blob*
is Hypothesis's encoding of a run's choices. A replay gives CHANGED if the blob no longer fits the machine.
"""

import re
import sys
import time
import traceback
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from pkgutil import resolve_name
from types import SimpleNamespace
from typing import Any, Final, NamedTuple, cast
from unittest.mock import patch

import hypothesis
from hypothesis import HealthCheck, Phase, settings
from hypothesis.core import decode_failure, encode_failure
from hypothesis.errors import DidNotReproduce, HypothesisException, InvalidArgument, UnsatisfiedAssumption
from hypothesis.reporting import with_reporter
from hypothesis.stateful import RuleBasedStateMachine, run_state_machine_as_test

from hammer2_cluster.core.program import pasted
from hammer2_oracle.conform.searching import BACKEND
from hammer2_oracle.selfcheck.fuzz.interrupts import insistent_interrupts
from hammer2_oracle.selfcheck.fuzz.record import CHANGED, FAILS, FIXED
from hammer2_oracle.selfcheck.fuzz.registry import MACHINES
from hammer2_proofs.support.cpu_timer import check_cpu_limit, cpu_limit, restart_cpu_limit

LEAST_RUNS: Final = 2
"""Runs in every turn, however short. The first one that Hypothesis draws is trivial."""
SHRINK_SECONDS: Final = 30
"""The limit for shrinking. It is in CPU time, so that a busy machine prints the same program as a quiet one."""
RUN_CPU_SECONDS: Final = 60
"""A run that takes longer has an endless loop."""
BLOB: Final = re.compile(r"\s*You can reproduce .*@reproduce_failure\('[^']*', b'([^']*)'\).*", re.DOTALL)
OWN_PROGRAM: Final = "\n# "
"""The start of a note in which a machine gives a plainer program than that of Hypothesis."""
SETTINGS: Final = settings(
    settings.get_profile("default"),
    max_examples=10**9,  # _TurnOver ends a turn
    stateful_step_count=100,
    database=None,
    deadline=None,
    print_blob=True,
    report_multiple_bugs=False,
    suppress_health_check=list(HealthCheck),
)


class Failure(NamedTuple):
    """A failing run."""

    report: str
    """The traceback, and the run as a Python program."""
    command: str
    """The command line that reproduces it."""


class EndlessLoopError(Exception):
    """A run has used its CPU time. A TimeoutError would pass for the OSError of a disk."""


class _TurnOver(BaseException):
    """Ends a turn between two runs. Hypothesis would take an Exception for a failure."""


class Turn:
    """One machine with one seed."""

    def __init__(self, name: str, seed: int) -> None:
        self.name = name
        self.seed = seed
        self.passed = 0
        self.counts: Final = Counter[str]()
        """The steps, and whatever else the machine counts."""
        self.failure: Failure | None = None
        """Set as soon as one is found, so that Ctrl-C during shrinking does not lose it."""

    @property
    def steps(self) -> int:
        """The number of steps in all runs so far."""
        return self.counts["steps"]

    def run(self, seconds: float) -> None:
        """Generate runs until one fails or the time is up, and shrink a failure."""
        self.generate(seconds)
        if self.failure:
            self.shrink()

    def generate(self, seconds: float) -> None:
        """Generate runs until one fails or the time is up."""
        deadline = time.monotonic() + seconds
        self._generate(lambda: self.passed >= LEAST_RUNS and time.monotonic() >= deadline)

    def generate_runs(self, runs: int) -> None:
        """Generate runs until one fails or so many have passed. They depend on the seed alone."""
        self._generate(lambda: self.passed >= runs)

    def _generate(self, is_enough: Callable[[], bool]) -> None:
        def is_over(passed: int) -> bool:
            self.passed = passed
            return is_enough()

        self._search(is_over, self.counts, Phase.generate)

    def shrink(self) -> None:
        """Repeat the runs up to the failure, and shrink it."""
        # Hypothesis has no setting for this limit, and would warn of "five minutes" when it is reached.
        cpu_clock = SimpleNamespace(**vars(time) | {"perf_counter": time.process_time})
        limit = patch.multiple(
            "hypothesis.internal.conjecture.engine", MAX_SHRINKING_SECONDS=SHRINK_SECONDS, time=cpu_clock
        )
        with limit, with_reporter(lambda _: None):
            self._search(lambda passed: passed > self.passed, Counter(), Phase.generate, Phase.shrink)

    def _search(self, is_over: Callable[[int], bool], counts: Counter[str], *phases: Phase) -> None:
        try:
            with suppress(_TurnOver):
                limits = settings(SETTINGS, phases=phases, backend=BACKEND)
                _run(self.name, hypothesis.seed(self.seed), limits, is_over, counts)
        except Exception as error:  # noqa: BLE001 - any exception is a failure of the code under test
            self.failure = _failure(self.name, error, f"--seed={self.seed}")


def is_example(blob: str) -> bool:
    """Return whether a text encodes the choices of a run."""
    try:
        decode_failure(blob.encode())
    except (InvalidArgument, UnicodeError):
        return False
    return True


def replay(name: str, blob: str) -> tuple[str, Failure | None]:
    """Repeat the run that a blob encodes. Return FAILS with the failure, FIXED or CHANGED."""
    printed: list[str] = []
    try:
        # A run that failed in a step lacks the last choice, "stop here", which it needs once it passes.
        example = encode_failure([*decode_failure(blob.encode()), True])
        source = hypothesis.reproduce_failure(hypothesis.__version__, example)
        # Hypothesis would call the run a failing one before it has run.
        with with_reporter(lambda line: printed.append(str(line))):
            _run(name, source, SETTINGS, lambda _: False, Counter())
    except (DidNotReproduce, InvalidArgument) as error:
        return FIXED if "completed successfully" in str(error) else CHANGED, None
    except Exception as error:  # noqa: BLE001 - any exception is a failure of the code under test
        return FAILS, _failure(name, error, f"--replay={blob}", printed)
    return FIXED, None


def _run(
    name: str,
    source: Callable[[Any], Any],
    limits: settings,
    is_over: Callable[[int], bool],
    counts: Counter[str],
) -> None:
    """Run a machine.

    It may set its own ``rules_per_run``, keep ``counts`` of its own, with those of its steps, and offer a
    ``shortened_error`` that improves on Hypothesis's shrinking.
    """
    machine_class = resolve_name(MACHINES[name])
    passed = 0
    failed = False
    latest: Any = None
    limits = settings(limits, stateful_step_count=getattr(machine_class, "rules_per_run", limits.stateful_step_count))

    def make() -> RuleBasedStateMachine:
        nonlocal latest
        check_interrupts()
        if not failed and is_over(passed):
            raise _TurnOver
        restart_cpu_limit()
        machine = latest = machine_class()
        teardown = machine.teardown
        check_invariants = machine.check_invariants

        def after_step(*arguments: object, **options: object) -> None:
            check_interrupts()
            check_cpu_limit()
            counts["steps"] += not hasattr(machine, "counts")
            check_invariants(*arguments, **options)

        def finish() -> None:
            nonlocal passed, failed
            error = sys.exception()
            failed_so_far, failed = failed, True  # teardown checks too
            try:
                if error is not None:
                    restart_cpu_limit()
                teardown()
                check_cpu_limit()
            finally:
                counts.update(getattr(machine, "counts", ()))
                if isinstance(error, KeyboardInterrupt):  # it leaves the machine in the middle of a step
                    raise error
            failed = failed_so_far or (isinstance(error, Exception) and not isinstance(error, UnsatisfiedAssumption))
            passed += error is None

        machine.teardown = finish
        machine.check_invariants = after_step
        return cast("RuleBasedStateMachine", machine)

    with insistent_interrupts() as check_interrupts, cpu_limit(RUN_CPU_SECONDS, EndlessLoopError):
        try:
            run_state_machine_as_test(source(make), settings=limits)
        except (EndlessLoopError, HypothesisException):
            raise
        except Exception as error:
            may_shorten = Phase.shrink in limits.phases and hasattr(latest, "shortened_error")
            shorter = latest.shortened_error() if may_shorten else None
            if shorter is None or shorter is error:
                raise
            for blob in filter(BLOB.fullmatch, error.__notes__):
                shorter.add_note(blob)
            raise shorter from None


def _failure(name: str, error: Exception, fallback: str, printed: Sequence[str] = ()) -> Failure:
    """Describe an error. ``printed`` has the lines that Hypothesis has reported instead of adding them as notes."""
    notes = [*getattr(error, "__notes__", []), *printed]
    option = next((f"--replay={blob[1]}" for blob in map(BLOB.fullmatch, notes) if blob), fallback)
    program = [note for note in notes if note.startswith(OWN_PROGRAM)]
    if not program:
        program = [note for note in notes if not BLOB.fullmatch(note)]
        start = next((i for i, line in enumerate(program) if line.startswith("state = ")), len(program))
        program.insert(start, "from {} import *".format(MACHINES[name].partition(":")[0]))
    error.__notes__ = program
    return Failure("".join(traceback.format_exception(error, limit=-6)), pasted("fuzz", f"--machine={name}", option))
