"""A fuzzing campaign: replay the kept failures, then run rounds with new seeds.

This is the main loop of the command ``fuzz``. In a *round*, each Hypothesis state machine gets a *turn* with the same
seed. A turn has a share of the time, or, where the seconds are None, a fixed number of runs. A failure is kept as the
command line that reproduces it, and does not keep the other machines from running. A campaign without a whole round is
undecided.
"""

import shlex
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import count
from typing import Final

import click

from hammer2_oracle.selfcheck.fuzz import machines, pytest_rounds, remote
from hammer2_oracle.selfcheck.fuzz.record import CHANGED, FAILS, FIXED, REPRODUCE, UNFINISHED, Campaign
from hammer2_oracle.selfcheck.fuzz.registry import MACHINES, RUNS, WEIGHTS
from hammer2_oracle.terminal.restrictions import (
    ONLY_THE_REFERENCE,
    Gap,
    Restriction,
    closing_lines,
    left_out,
    restricted,
    restrictions_json,
)
from hammer2_oracle.terminal.status import ExitStatus
from hammer2_oracle.terminal.words import counted, escaped
from hammer2_proofs.support.dask_cluster import DaskCluster
from hammer2_proofs.support.progress import progress_display

TURN_SECONDS: Final = 30
"""The longest turn of a machine. Shrinking first repeats the turn."""
STATUS: Final = {"passed": ExitStatus.AGREE, "failed": ExitStatus.DIFFER}


def fuzz(
    minutes: float,
    campaign: Campaign,
    before: Sequence[str] = (),
    names: Sequence[str] = (),
    cluster: DaskCluster | None = None,
    jobs: int = 1,
    *,
    rounds: int | None = None,
    accepted: Collection[str] = (),
) -> ExitStatus:
    """Run a campaign over the named machines, or over the tests that its arguments select, and fill in its record.

    With ``rounds``, the machines run that many rounds, and the minutes limit only the replays of tests.
    """
    started = time.monotonic()
    names = [*dict.fromkeys(names or MACHINES)]

    def left() -> float:
        return max(0, 60 * minutes - (time.monotonic() - started))

    try:
        for number, command in enumerate(before):
            print(f"failed in an earlier campaign: {escaped(command)}", flush=True)
            share = left() / (len(before) - number + 1)  # one share is for the rounds
            campaign.repeated[command] = _again(command, campaign, share)
            campaign.failing += [command] * (campaign.repeated[command] == FAILS)
        repeated = campaign.passed
        at_once = sum(cluster.threads.values()) if cluster else jobs
        if campaign.arguments:
            _run_tests(campaign, left)
        elif rounds is None:
            _run_for_a_time(names, campaign, left, cluster, at_once)
        else:
            seeds = range(campaign.seed, campaign.seed + rounds)
            for first in range(0, rounds, at_once):
                _run_at_once(names, seeds[first : first + at_once], campaign, None, cluster)
        if not campaign.rounds or campaign.passed == repeated or UNFINISHED in campaign.repeated.values():
            campaign.outcome = "undecided"
    except KeyboardInterrupt:
        campaign.outcome = "stopped"
    campaign.seconds = round(time.monotonic() - started, 1)
    campaign.failing = [*dict.fromkeys(campaign.failing)]
    if campaign.failing:
        campaign.outcome = "failed"
    return _conclude(campaign, [*_restrictions(campaign, names, accepted)])


def _restrictions(campaign: Campaign, names: Sequence[str], accepted: Collection[str]) -> Iterator[Restriction]:
    if campaign.arguments:
        yield Restriction("only the selected tests", shlex.join(campaign.arguments))
        total = campaign.passed + campaign.failed + campaign.skipped
        yield from left_out(campaign.skipped, total, "tests were skipped", Gap.SKIPPED, accepted)
    elif len(names) < len(MACHINES):
        options = " ".join(f"--machine {name}" for name in names)
        yield Restriction(f"only {len(names)} of {len(MACHINES)} machines", options)


def _conclude(campaign: Campaign, restrictions: Sequence[Restriction]) -> ExitStatus:
    """Apply the restrictions to the outcome, and print it."""
    for command, result in campaign.repeated.items():
        click.echo(escaped(f"fuzz: {'fixed' if result == FIXED else result}: {command}"))
    if campaign.outcome == "undecided":
        click.echo("fuzz: a round or the replay of a kept failure did not finish, or nothing ran")
    status = restricted(STATUS.get(campaign.outcome, ExitStatus.UNDECIDED), restrictions)
    if campaign.outcome == "passed" and status is ExitStatus.UNDECIDED:
        campaign.outcome = "undecided"
    campaign.restrictions = restrictions_json(restrictions)
    for line in (*_summary(campaign), *closing_lines(status, restrictions)):
        click.echo(escaped(line))
    return status


def _run_tests(campaign: Campaign, left: Callable[[], float]) -> None:
    """Run rounds of tests until the time is up or a round has a failure. That round still runs its other tests."""
    known = len(campaign.failing)
    for number in count():
        print(f"round {number + 1}, seed {campaign.seed + number}", flush=True)
        pytest_rounds.run_round(campaign.seed + number, campaign, left())
        if not left() or campaign.failing[known:]:
            break
    campaign.failing = pytest_rounds.one_for_each_test(campaign.failing)


def _run_for_a_time(
    names: Sequence[str], campaign: Campaign, left: Callable[[], float], cluster: DaskCluster | None, at_once: int
) -> None:
    """Run rounds until the time is up. A machine that fails drops out, because it would find the same defect again."""
    for seed in count(campaign.seed, at_once):
        weights = [WEIGHTS[name] for name in names]
        seconds = min(left(), TURN_SECONDS * sum(weights) / max(weights))
        known = len(campaign.failing)
        _run_at_once(names, range(seed, seed + at_once), campaign, seconds, cluster)
        words = {word for command in campaign.failing[known:] for word in shlex.split(command)}
        names = [name for name in names if f"--machine={name}" not in words]
        if not left() or not names or campaign.outcome != "passed":
            return


def _run_at_once(
    names: Sequence[str], seeds: range, campaign: Campaign, seconds: float | None, cluster: DaskCluster | None
) -> None:
    """Run a round for each seed, side by side."""
    print(f"round {seeds[0] - campaign.seed + 1}, seed {seeds[0]}", flush=True)
    if cluster:
        remote.run_rounds(cluster, names, seeds[0], campaign, seconds, len(seeds))
    else:
        with remote.beside(names, seeds[1:], campaign, seconds):
            _run_round(names, seeds[0], campaign, seconds)


def _run_round(names: Sequence[str], seed: int, campaign: Campaign, seconds: float | None) -> None:
    began = time.monotonic()
    known = len(campaign.failing)
    for number, name in enumerate(names):
        share = WEIGHTS[name] / sum(WEIGHTS[later] for later in names[number:])
        limit = None if seconds is None else share * (began + seconds - time.monotonic())
        _take_turn(machines.Turn(name, seed), campaign, limit)
    campaign.rounds += not campaign.failing[known:]


def _take_turn(turn: machines.Turn, campaign: Campaign, seconds: float | None) -> None:
    began = time.monotonic()
    try:
        with progress_display(turn.name):
            if seconds is None:
                turn.generate_runs(RUNS[turn.name])
            else:
                turn.generate(seconds)
            if turn.failure:
                print(f"  {turn.name}: a run has failed; shrinking it, which can take a minute", flush=True)
                turn.shrink()
    finally:
        campaign.passed += turn.passed
        campaign.runs[turn.name] = campaign.runs.get(turn.name, 0) + turn.passed
        campaign.steps[turn.name] = campaign.steps.get(turn.name, 0) + turn.steps
        counts = {name: number for name, number in turn.counts.items() if name != "steps"}
        campaign.counts = dict(Counter(campaign.counts) + Counter(counts))
        speed = f"{counted(round(turn.steps / (time.monotonic() - began)), 'step')} per second"
        print(f"  {turn.name}: {counted(turn.passed, 'run')} passed, {speed}", flush=True)
        if turn.failure:
            print(turn.failure.report, flush=True)
            campaign.failed += 1
            campaign.failing.append(turn.failure.command)


def _again(command: str, campaign: Campaign, seconds: float) -> str:
    """Replay a kept failure. The record is data: its program is never executed."""
    try:
        _, *words = shlex.split(command)
    except ValueError:
        return CHANGED
    match [word.split("=", 1) for word in words]:
        case [["-m"], ["pytest"], *_]:
            return pytest_rounds.again(words[2:], campaign, seconds)
        case [["fuzz"], ["--machine", name], ["--replay", blob]] if name in MACHINES:
            result, failure = machines.replay(name, blob)
        case [["fuzz"], ["--machine", name], ["--seed", seed]] if name in MACHINES and seed.isdecimal():
            turn = machines.Turn(name, int(seed))  # the failure was flaky, so Hypothesis gave no example
            turn.run(TURN_SECONDS)
            result = FAILS if turn.failure else CHANGED
            failure = turn.failure
        case _:
            return CHANGED
    if failure:
        print(failure.report, flush=True)
        campaign.failed += 1
    return result


def _summary(campaign: Campaign) -> Iterator[str]:
    totals = {calls: campaign.counts[calls] for calls in ("changes", "reads", "repairs") if calls in campaign.counts}
    shares = [
        f"{campaign.counts.get(f'strict {calls}', 0) / total:.0%} of {counted(total, calls.removesuffix('s'))}"
        for calls, total in totals.items()
    ]
    if shares:
        yield f"fuzz: share of calls that had to succeed, because no fault permitted a failure: {', '.join(shares)}"
    if whole_runs := campaign.counts.get("whole runs"):
        share = campaign.counts.get("productive runs", 0) / whole_runs
        yield f"fuzz: share of the runs of interleavings with at least two commits and two crashes: {share:.0%}"
        from hammer2_proofs.original.interleavings import coverage

        called = [name for name in coverage.NAMES if coverage.CALLERS + name in campaign.counts]
        yield f"fuzz: the runs of interleavings called {coverage.described(called)}"
    counts = f"{'tests' if campaign.arguments else 'runs'} passed: {campaign.passed}, whole rounds: {campaign.rounds}"
    subject = "" if campaign.arguments else f"; {ONLY_THE_REFERENCE}"
    yield (
        f"fuzz: {counts}, seeds from {campaign.seed}{subject}"
        if campaign.outcome == "passed"
        else f"fuzz: {campaign.outcome}; {counts}"
    )
    yield from (REPRODUCE + command for command in campaign.failing)
