"""A fuzzing campaign: replay the kept failures, then run rounds with new seeds.

This is the main loop of the command ``fuzz``. In a *round*, each Hypothesis state machine gets a *turn* with the same
seed. A turn has a share of the time, or a fixed number of runs. A failure is kept as the command line that reproduces
it, and does not keep the other machines from running. A campaign without a whole round is undecided, and so is one that
cannot tell whether a kept failure is fixed.
"""

import shlex
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import count
from typing import Final

import click

from hammer2_oracle.selfcheck.fuzz import closing, machines, pytest_rounds, reach, remote
from hammer2_oracle.selfcheck.fuzz.examples import NoExampleError
from hammer2_oracle.selfcheck.fuzz.record import (
    CHANGED,
    FAILS,
    FIXED,
    REPLACED,
    REPRODUCE,
    UNCONFIRMED,
    UNFINISHED,
    Campaign,
)
from hammer2_oracle.selfcheck.fuzz.registry import MACHINES, OF_THE_ORIGINAL
from hammer2_oracle.selfcheck.fuzz.schedule import TURN_SECONDS, Schedule
from hammer2_oracle.selfcheck.fuzz.tally import Tally
from hammer2_oracle.terminal.restrictions import (
    Gap,
    Restriction,
    closing_lines,
    left_out,
    restricted,
    restrictions_json,
)
from hammer2_oracle.terminal.words import escaped
from hammer2_proofs.common.dask_cluster import DaskCluster
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted

STATUS: Final = {"passed": ExitStatus.AGREE, "failed": ExitStatus.DIFFER}
_UNDECIDED_REPLAYS: Final = frozenset({CHANGED, UNCONFIRMED, UNFINISHED})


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
    lists_gaps: bool = False,
) -> ExitStatus:
    """Run a campaign over the named machines, or over the tests that its arguments select, and fill in its record.

    With ``rounds``, the machines run that many rounds, and the minutes limit only the replays of tests.
    """
    started = time.monotonic()
    names = [*dict.fromkeys(names or MACHINES)]

    def left() -> float:
        return max(0, 60 * minutes - (time.monotonic() - started))

    tally = Tally(campaign)
    try:
        for number, command in enumerate(before):
            print(f"failed in an earlier campaign: {escaped(command)}", flush=True)
            share = left() / (len(before) - number + 1)  # one share is for the rounds
            campaign.repeated[command] = _again(command, tally, share)
        repeated = campaign.passed
        if campaign.arguments:
            _run_tests(campaign, left)
        elif rounds is None:
            _run_machines(Schedule(names, count(campaign.seed), left), tally, cluster, jobs)
        else:
            _run_machines(Schedule(names, range(campaign.seed, campaign.seed + rounds), None), tally, cluster, jobs)
        if not campaign.rounds or campaign.passed == repeated or _UNDECIDED_REPLAYS & {*campaign.repeated.values()}:
            campaign.outcome = "undecided"
    except KeyboardInterrupt:
        campaign.outcome = "stopped"
    campaign.seconds = round(time.monotonic() - started, 1)
    campaign.failing = [*dict.fromkeys(campaign.failing)]
    if campaign.failing:
        campaign.outcome = "failed"
    for line in _reach(tally, lists_gaps=lists_gaps):
        click.echo(line)
    return _conclude(tally, [*_restrictions(campaign, names, accepted)])


def _restrictions(campaign: Campaign, names: Sequence[str], accepted: Collection[str]) -> Iterator[Restriction]:
    if campaign.arguments:
        yield Restriction("only the selected tests", shlex.join(campaign.arguments))
        total = campaign.passed + campaign.failed + campaign.skipped
        yield from left_out(campaign.skipped, total, "tests were skipped", Gap.SKIPPED, accepted)
    elif len(names) < len(MACHINES):
        options = " ".join(f"--machine {name}" for name in names)
        yield Restriction(f"only {len(names)} of {len(MACHINES)} machines", options)
        if {*names} == {*OF_THE_ORIGINAL}:
            others = ", ".join(name for name in MACHINES if name not in names)
            yield Restriction(f"upstream and the store were left out ({others}), which `make fuzz-all` runs too")


def _conclude(tally: Tally, restrictions: Sequence[Restriction]) -> ExitStatus:
    """Apply the restrictions to the outcome, and print it."""
    campaign = tally.campaign
    for command, result in campaign.repeated.items():
        click.echo(escaped(f"fuzz: {'fixed' if result == FIXED else result}: {command}"))
    if {CHANGED, UNCONFIRMED} & {*campaign.repeated.values()}:
        click.echo("fuzz: a kept failure may not be fixed, and is not replayed again; keep its program as a test")
    elif campaign.outcome == "undecided":
        click.echo("fuzz: a round or the replay of a kept failure did not finish, or nothing ran")
    status = restricted(STATUS.get(campaign.outcome, ExitStatus.UNDECIDED), restrictions)
    if campaign.outcome == "passed" and status is ExitStatus.UNDECIDED:
        campaign.outcome = "undecided"
    campaign.restrictions = restrictions_json(restrictions)
    for line in (*_summary(campaign), *_failures(tally), *closing_lines(status, restrictions)):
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


def _run_machines(schedule: Schedule, tally: Tally, cluster: DaskCluster | None, jobs: int) -> None:
    """Run the rounds of a schedule on a cluster, or else in this process and in further jobs."""
    spent = defaultdict[str, float](float)
    round_ = None if cluster else schedule.next_round(spent)
    others = remote.Jobs(schedule, tally, cluster)
    first_rounds = [schedule.next_round({}) for _ in range(sum(cluster.threads.values()) if cluster else jobs - 1)]
    with others.running([*filter(None, first_rounds)]):
        while round_:
            print(remote.heading(tally.campaign, round_.seed), flush=True)
            turns = [machines.Turn(name, round_.seed, places=round_.places.get(name, {})) for name in round_.turns]
            for turn in turns:
                _take_turn(turn, round_.turns[turn.name], schedule, tally)
                spent[turn.name] += turn.seconds
            tally.campaign.rounds += not any(turn.failed for turn in turns)
            others.collect()
            round_ = schedule.next_round(spent)


def _take_turn(turn: machines.Turn, seconds: float | None, schedule: Schedule, tally: Tally) -> None:
    try:
        with progress_display(turn.name):
            turn.generate(seconds)
    except KeyboardInterrupt:
        tally.add([turn], shrinks=False)
        raise
    schedule.note_places(turn.name, turn.places)
    if turn.failed:
        schedule.note_failure(turn.name)
    tally.add([turn])


def _again(command: str, tally: Tally, seconds: float) -> str:
    """Replay a kept failure, and keep it if it fails. The record is data: its program is never executed."""
    try:
        _, *words = shlex.split(command)
    except ValueError:
        return CHANGED
    match [word.split("=", 1) for word in words]:
        case [["-m"], ["pytest"], *_]:
            if foreign := pytest_rounds.foreign(words[2:], tally.campaign.arguments):
                print(escaped(f"  it is repeated only if you pass these arguments yourself: {shlex.join(foreign)}"))
                return UNFINISHED
            result = pytest_rounds.again(words[2:], tally.campaign, seconds)
            tally.campaign.failing += [command] * (result == FAILS)
            return result
        case [["fuzz"], ["--machine", name], ["--replay", text]] if name in MACHINES:
            replayed = _replay(name, text)
            if not replayed.failed:
                return replayed.result
            kept = tally.keep(name, replayed.failed)
        case [["fuzz"], ["--machine", name], ["--seed", seed]] if name in MACHINES and seed.isdecimal():
            turn = machines.Turn(name, int(seed))  # the failure was flaky, so it has no example
            turn.run(TURN_SECONDS)
            if not turn.failed:
                return UNCONFIRMED
            kept = tally.keep(name, turn.failed, turn.seed)
        case _:
            return CHANGED
    return FAILS if kept == command else REPLACED


def _replay(name: str, text: str) -> machines.Replay:
    try:
        replayed = machines.replay_example(name, text)
    except NoExampleError:
        replayed = machines.Replay(CHANGED, cause="its example is damaged, or is of a later release")
    if replayed.cause:
        print(escaped(f"  cannot be replayed: {replayed.cause}"), flush=True)
    return replayed


def _reach(tally: Tally, *, lists_gaps: bool) -> Iterator[str]:
    """Add what the runs have reached to the record, and describe it."""
    campaign = tally.campaign
    for name, places in sorted(tally.places.items()):
        campaign.places[name] = len(places)
        campaign.faulted_places[name] = sum(bool(history.faults) for history in places.values())
    shares = [
        f"{name} {campaign.faulted_places[name] / seen:.0%} of {seen:,}" for name, seen in campaign.places.items()
    ]
    if shares:
        yield f"fuzz: share of the places that have had a fault: {', '.join(shares)}"
    if lists_gaps:
        yield from reach.gaps_in_places(tally.places)
    functions = reach.functions_of(campaign.runs)
    not_entered = {name: lines for name, lines in functions.items() if name not in tally.entered}
    campaign.functions, campaign.functions_not_entered = len(functions), len(not_entered)
    if functions:
        hint = "" if lists_gaps else "; --verbose lists the largest gaps"
        count = f"{len(not_entered):,} of {len(functions):,}"
        yield f"fuzz: functions that no run has entered, in the packages that these machines test: {count}{hint}"
    if lists_gaps:
        yield from reach.gaps_in_functions(not_entered)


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
    if campaign.runs:
        programs = (f"{name} {campaign.runs[name]:,}" for name in MACHINES if name in campaign.runs)
        yield f"fuzz: programs that passed: {', '.join(programs)}"
    rounds = "whole rounds without a failure" if campaign.failing else "whole rounds"
    counts = f"{'tests' if campaign.arguments else 'runs'} passed: {campaign.passed}, {rounds}: {campaign.rounds}"
    subject = "" if campaign.arguments else "; this tests our code, not yours"
    yield (
        f"fuzz: {counts}, seeds from {campaign.seed}{subject}"
        if campaign.outcome == "passed"
        else f"fuzz: {campaign.outcome}; {counts}"
    )


def _failures(tally: Tally) -> Iterator[str]:
    for command in tally.campaign.failing:
        if failure := tally.failures.get(command):  # the command of a pytest failure names its test
            yield closing.headline(*failure)
            yield closing.save_program(*failure)
        yield REPRODUCE + command
