"""A fuzzing campaign: replay the kept failures, then run rounds with new seeds until the time is up.

This is the main loop of the command ``fuzz``. In a *round*, each Hypothesis state machine gets a *turn* with the same
seed, and a share of the time by its weight. A failure is kept as the command line that reproduces it. No new round
starts once anything fails, and a campaign without a whole round is undecided.
"""

import shlex
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

import click

from hammer2_oracle.selfcheck.fuzz import machines, pytest_rounds, remote
from hammer2_oracle.selfcheck.fuzz.record import CHANGED, FAILS, FIXED, REPRODUCE, UNFINISHED, Campaign
from hammer2_oracle.selfcheck.fuzz.registry import MACHINES, WEIGHTS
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
) -> ExitStatus:
    """Run a campaign over the named machines, or over the tests that its arguments select, and fill in its record."""
    started = time.monotonic()
    names = names or [*MACHINES]

    weights = [WEIGHTS[name] for name in names]

    def left() -> float:
        return max(0, 60 * minutes - (time.monotonic() - started))

    try:
        for number, command in enumerate(before):
            print(f"failed in an earlier campaign: {escaped(command)}", flush=True)
            share = left() / (len(before) - number + 1)  # one share is for the rounds
            campaign.repeated[command] = _again(command, campaign, share)
            campaign.failing += [command] * (campaign.repeated[command] == FAILS)
        repeated = campaign.passed
        while not campaign.failing:
            seed = campaign.seed + campaign.rounds
            seconds = min(left(), TURN_SECONDS * sum(weights) / max(weights))
            print(f"round {campaign.rounds + 1}, seed {seed}", flush=True)
            if campaign.arguments:
                pytest_rounds.run_round(seed, campaign, left())
            elif cluster:
                remote.run_rounds(cluster, names, seed, campaign, seconds)
            else:
                with remote.beside(names, range(seed + 1, seed + jobs), campaign, seconds):
                    _run_round(names, seed, campaign, seconds)
            if not left() or campaign.outcome != "passed":
                break
        if not campaign.rounds or campaign.passed == repeated or UNFINISHED in campaign.repeated.values():
            campaign.outcome = "undecided"
    except KeyboardInterrupt:
        campaign.outcome = "stopped"
    campaign.seconds = round(time.monotonic() - started, 1)
    if campaign.failing:
        campaign.outcome = "failed"
    for line in _conclusion(campaign):
        click.echo(escaped(line))
    return STATUS.get(campaign.outcome, ExitStatus.UNDECIDED)


def _run_round(names: Sequence[str], seed: int, campaign: Campaign, seconds: float) -> None:
    end = time.monotonic() + seconds
    for number, name in enumerate(names):
        share = WEIGHTS[name] / sum(WEIGHTS[later] for later in names[number:])
        _take_turn(machines.Turn(name, seed), campaign, share * (end - time.monotonic()))
    campaign.rounds += not campaign.failing


def _take_turn(turn: machines.Turn, campaign: Campaign, seconds: float) -> None:
    began = time.monotonic()
    try:
        with progress_display(turn.name):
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


def _conclusion(campaign: Campaign) -> Iterator[str]:
    for command, result in campaign.repeated.items():
        yield f"fuzz: {'fixed' if result == FIXED else result}: {command}"
    if campaign.outcome == "undecided":
        yield "fuzz: a round or the replay of a kept failure did not finish"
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
    counts = f"{'tests' if campaign.arguments else 'runs'} passed: {campaign.passed}, whole rounds: {campaign.rounds}"
    if steps := sum(campaign.steps.values()):
        counts += f", steps per second: {steps / max(campaign.seconds, 0.1):,.0f}"
    yield (
        f"fuzz: {counts}, seeds from {campaign.seed}"
        if campaign.outcome == "passed"
        else f"fuzz: {campaign.outcome}; {counts}"
    )
    yield from (REPRODUCE + command for command in campaign.failing)
