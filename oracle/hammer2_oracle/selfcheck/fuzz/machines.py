"""Let Hypothesis generate runs of a packaged state machine, shrink a failure, and replay a kept one.

Hypothesis stops after a number of examples, not after a time, and would run a failure again. So ``_SearchOver`` ends
its search. From then on a failure is only its steps, which are shrunk and replayed without Hypothesis.
"""

import base64
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pkgutil import resolve_name
from typing import Any, Final, NamedTuple, cast

import hypothesis
from hypothesis import HealthCheck, Phase, settings
from hypothesis.control import current_build_context
from hypothesis.core import decode_failure, encode_failure
from hypothesis.errors import DidNotReproduce, InvalidArgument, UnsatisfiedAssumption
from hypothesis.reporting import with_reporter
from hypothesis.stateful import RuleBasedStateMachine, run_state_machine_as_test

from hammer2_oracle.selfcheck.fuzz import failed_runs, reach
from hammer2_oracle.selfcheck.fuzz.examples import (
    MAX_TOKEN_CHARACTERS,
    NoExampleError,
    decompressed,
    example_in,
)
from hammer2_oracle.selfcheck.fuzz.failed_runs import EndlessLoopError, FailedRun, failed_run, play
from hammer2_oracle.selfcheck.fuzz.player import Player, new_player
from hammer2_oracle.selfcheck.fuzz.record import CHANGED, FAILS, FIXED, UNCONFIRMED
from hammer2_oracle.selfcheck.fuzz.registry import MACHINES, RUNS
from hammer2_oracle.selfcheck.fuzz.shrinking import shrink_steps
from hammer2_oracle.terminal.interrupts import Block, insistent_interrupts
from hammer2_proofs.common.aiming import Aim, Places
from hammer2_proofs.common.backend import BACKEND
from hammer2_proofs.support.command_lines import pasted
from hammer2_proofs.support.cpu_timer import check_cpu_limit, cpu_limit, restart_cpu_limit
from hammer2_proofs.support.machines import StaleStepError, own_exception

LEAST_RUNS: Final = 1
"""Runs in every turn, however short."""
SETTINGS: Final = settings(
    settings.get_profile("default"),
    max_examples=10**9,  # _SearchOver ends a turn
    stateful_step_count=100,
    phases=[Phase.generate],
    database=None,
    deadline=None,
    report_multiple_bugs=False,
    suppress_health_check=list(HealthCheck),
)


class Failure(NamedTuple):
    """A failing run."""

    report: str
    """The traceback, and the run as a Python program."""
    command: str
    """The command line that reproduces it."""


def failure_of(name: str, failed: FailedRun, seed: int = 0) -> Failure:
    """Add the command to the failure of a machine. It names the seed of the turn if no steps repeat the failure."""
    option = f"--replay={failed.token}" if failed.token else f"--seed={seed}"
    return Failure(failed.report, pasted("fuzz", f"--machine={name}", option))


@dataclass(eq=False)
class Turn:
    """One machine with one seed. Its fields are plain data, which a job sends to the campaign."""

    name: str
    seed: int
    passed: int = 0
    seconds: float = 0.0
    """The real time in which it has generated runs."""
    counts: Counter[str] = field(default_factory=Counter)
    """The steps, and whatever else the machine counts."""
    failed: FailedRun | None = None
    """Set as soon as a run fails, and replaced by each smaller one, so that Ctrl-C does not lose it."""
    places: Places = field(default_factory=dict)
    """Those that earlier turns have passed on, and its own."""
    entered: set[str] = field(default_factory=set)
    """The functions of the implementation that its process has entered."""

    @property
    def steps(self) -> int:
        """The number of steps in all runs so far."""
        return self.counts["steps"]

    @property
    def failure(self) -> Failure | None:
        """The report and the command of the failed run, if there is one."""
        return failure_of(self.name, self.failed, self.seed) if self.failed else None

    def run(self, seconds: float) -> None:
        """Generate runs until one fails or the time is up, and shrink a failure."""
        self.generate(seconds)
        self.shrink()

    def generate(self, seconds: float | None) -> None:
        """Generate runs until one fails or the time is up. Without a time, generate those of a fixed round."""
        if seconds is None:
            self.generate_runs(RUNS[self.name])
            return
        deadline = time.monotonic() + seconds
        self._generate(lambda: self.passed >= LEAST_RUNS and time.monotonic() >= deadline)

    def generate_runs(self, runs: int) -> None:
        """Generate runs until one fails or so many have passed. They depend on the seed alone."""
        self._generate(lambda: self.passed >= runs)

    def _generate(self, is_enough: Callable[[], bool]) -> None:
        has_begun = False

        def before_run() -> None:
            nonlocal has_begun
            if not has_begun:  # Hypothesis begins with its simplest example, which is the same for every seed
                has_begun = True
                current_build_context().data.draw_boolean()  # or it would conclude that there is no other
                hypothesis.reject()
            if is_enough():
                raise _SearchOver

        reach.note_functions()
        began = time.monotonic()
        try:
            _search(self, hypothesis.seed(self.seed), settings(SETTINGS, backend=BACKEND), before_run)
        except Exception as error:  # noqa: BLE001 - the machine cannot even be created
            self.failed = failed_run(error)
        finally:
            self.seconds += time.monotonic() - began
            self.entered = {*reach.ENTERED}

    def shrink(self) -> None:
        """Shrink the failure, if there is one. If its steps do not repeat it, they are no test of a fix."""
        if not (self.failed and self.failed.token) or self.failed.kind == EndlessLoopError.__name__:
            return
        player = new_player(self.name)
        with suppress(StaleStepError):
            played = play(player, example_in(self.failed.token).steps)
            if played.error:
                shrink_steps(player, played, lambda smaller: setattr(self, "failed", smaller))
                return
        self.failed = self.failed._replace(token=None)


class _SearchOver(BaseException):
    """Ends a search between two runs. Hypothesis would take an Exception for a failure."""


def _search(turn: Turn, source: Callable[[Any], Any], limits: settings, before_run: Callable[[], None]) -> None:
    """Let Hypothesis run a machine until a run fails, and note the results in the turn.

    The machine may set its own ``rules_per_run``, and keep ``counts`` of its own, with those of its steps.
    If it has the attribute ``aim``, it gets one.
    """
    machine_class = resolve_name(MACHINES[turn.name])
    limits = settings(limits, stateful_step_count=getattr(machine_class, "rules_per_run", limits.stateful_step_count))
    aim = Aim(turn.places, turn.seed)

    def make() -> RuleBasedStateMachine:
        check_interrupts()
        before_run()
        restart_cpu_limit()
        player = new_player(turn.name)
        if hasattr(player.machine, "aim"):
            aim.begin_run()
            player.machine.aim = aim
        _watch(player, turn, check_interrupts)
        return cast("RuleBasedStateMachine", player.machine)

    with (
        suppress(_SearchOver),
        insistent_interrupts(Block.CODE_UNDER_TEST) as check_interrupts,
        cpu_limit(failed_runs.RUN_CPU_SECONDS, EndlessLoopError),
    ):
        run_state_machine_as_test(source(make), settings=limits)


def _watch(player: Player, turn: Turn, check_interrupts: Callable[[], None]) -> None:
    """Hook into the two methods that Hypothesis calls after each step and after each run."""
    machine = player.machine
    teardown = machine.teardown
    check_invariants = machine.check_invariants

    def after_step(*arguments: object, **options: object) -> None:
        check_interrupts()
        check_cpu_limit()
        check_invariants(*arguments, **options)

    def after_run() -> None:
        error = own_exception(machine)
        steps = player.steps()
        try:
            if error is not None:
                restart_cpu_limit()
            teardown()
            check_cpu_limit()
        except Exception as final_error:  # noqa: BLE001 - any exception is a failure of the code under test
            error = error or final_error
        finally:
            turn.counts.update(getattr(machine, "counts", {"steps": len(steps)}))
        check_interrupts()
        if isinstance(error, Exception) and not isinstance(error, UnsatisfiedAssumption):
            turn.failed = failed_run(error, player, steps)
            raise _SearchOver
        turn.passed += error is None and len(steps) > 1  # the first step only sets the run up

    machine.check_invariants = after_step
    machine.teardown = after_run


class Replay(NamedTuple):
    """The result of repeating a kept failure."""

    result: str
    """FAILS, FIXED, CHANGED or UNCONFIRMED."""
    failed: FailedRun | None = None
    cause: str = ""
    """Why it cannot be replayed."""


def replay(name: str, blob: str) -> tuple[str, Failure | None]:
    """Repeat the run that a token or a blob encodes. Return the result, and the failure if it is FAILS."""
    try:
        result, failed, _ = replay_example(name, blob)
    except NoExampleError:
        return CHANGED, None
    return result, failure_of(name, failed) if failed else None


def replay_example(name: str, text: str) -> Replay:
    """Repeat the run that a token or a blob encodes. Raise NoExampleError if the text is neither."""
    try:
        return _replay_steps(name, text) if "." in text else _replay_choices(name, text)
    except StaleStepError as error:
        return Replay(CHANGED, cause=str(error))


def _replay_steps(name: str, token: str) -> Replay:
    example = example_in(token)
    if example.machine != name:
        return Replay(CHANGED, cause=f"it is an example of the machine {example.machine!r}")
    player = new_player(name)
    for step in example.steps:
        player.check_types(step)
    played = play(player, example.steps)
    if played.error:  # the token stays, because this error may have come before its last step
        return Replay(FAILS, failed_run(played.error, player, played.steps)._replace(token=token))
    if not example.draws.begin(player.drawn()):
        return Replay(CHANGED, cause="its steps pass, but their seeds now give other values")
    return Replay(FIXED)


def _replay_choices(name: str, blob: str) -> Replay:
    """Run the blob of an earlier release. A changed generator reads its choices as another program, unnoticed."""
    # A run that failed in a step lacks the last choice, "stop here", which it needs once it passes.
    source = hypothesis.reproduce_failure(hypothesis.__version__, encode_failure([*_choices_in(blob), True]))
    turn = Turn(name, seed=0)
    # Hypothesis would call the run a failing one before it has run.
    with suppress(DidNotReproduce, InvalidArgument), with_reporter(lambda _: None):
        _search(turn, source, SETTINGS, lambda: None)
    if turn.failed:
        return Replay(FAILS, turn.failed._replace(token=turn.failed.token or blob))
    if turn.passed:
        return Replay(UNCONFIRMED)
    return Replay(CHANGED, cause="an earlier release kept it as choices, which no longer fit the machine")


def _choices_in(blob: str) -> list[Any]:
    if len(blob) > MAX_TOKEN_CHARACTERS:
        raise NoExampleError
    try:
        if (data := base64.b64decode(blob)).startswith(b"\1"):
            decompressed(data[1:])  # Hypothesis sets no limit
        return [*decode_failure(blob.encode())]
    except InvalidArgument, ValueError:
        raise NoExampleError from None
