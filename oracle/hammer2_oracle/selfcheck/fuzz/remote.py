"""Fuzzing rounds in other processes, on further cores or on a Dask cluster. Each has a seed of its own.

A *round* gives each state machine one turn. Here it is a child ``fuzz --json`` command, run as a step of ``verify`` to
reuse its time limits and its handling of Ctrl-C. The child keeps no file of failures. It prints its record as its last
line, and the parent adds that to its own.
"""

import os
import shlex
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from typing import Final

import msgspec

from hammer2_cluster.core.program import NAME, pasted
from hammer2_oracle.selfcheck.fuzz.record import Campaign
from hammer2_oracle.selfcheck.verify import process
from hammer2_oracle.selfcheck.verify.process import Stopper
from hammer2_oracle.selfcheck.verify.remote import run_on
from hammer2_oracle.selfcheck.verify.step import Result, Step
from hammer2_proofs.support.dask_cluster import DaskCluster

UNTIMED_ROUND_SECONDS: Final = 30
"""The CPU time that a round without a time limit is expected to take, at most."""


def _round(names: Sequence[str], seed: int, seconds: float | None) -> Step:
    """Return a round as a command, because contracts must be switched on before the first import."""
    options = [
        "--rounds=1" if seconds is None else f"--minutes={max(seconds, 0.001) / 60}",
        f"--kept={os.devnull}",
        *(f"--machine={name}" for name in names),
    ]
    cpu_budget = 60 + int(UNTIMED_ROUND_SECONDS if seconds is None else seconds)
    return Step("fuzz", (NAME, "fuzz", "--json", "--jobs=1", f"--seed={seed}", *options), cpu_budget)


@contextmanager
def beside(names: Sequence[str], seeds: range, campaign: Campaign, seconds: float | None) -> Iterator[None]:
    """Run rounds on this machine during the block. They are stopped if the block raises an exception."""
    stopper = Stopper()
    with ThreadPoolExecutor(len(seeds) or 1) as pool:
        rounds = [pool.submit(process.run, _round(names, seed, seconds), stopper, lambda _: None) for seed in seeds]
        try:
            yield
            wait(rounds)
        except BaseException:
            stopper.interrupt(0, None)
            raise
    for round_ in rounds:
        _add(round_.result(), campaign)


def run_rounds(
    cluster: DaskCluster,
    names: Sequence[str],
    seed: int,
    campaign: Campaign,
    seconds: float | None,
    count: int | None = None,
) -> None:
    """Run rounds, by default one per worker thread, and add them to the campaign. It is undecided if one is lost."""
    stopper = Stopper()
    count = count or sum(cluster.threads.values())

    def run(seed: int) -> Result:
        return run_on(cluster, _round(names, seed, seconds), stopper, lambda _: None)

    with stopper.listening(), ThreadPoolExecutor(count) as pool:
        for result in pool.map(run, range(seed, seed + count)):
            _add(result, campaign)
    if stopper.interrupted:
        raise KeyboardInterrupt


def _add(result: Result, campaign: Campaign) -> None:
    try:
        part = msgspec.json.decode(result.summary, type=Campaign)
    except msgspec.DecodeError:
        print(f"  round lost: {result.summary}", flush=True)
        campaign.outcome = "undecided"
        return
    print(f"  seed {part.seed}: {part.outcome}, {part.passed:,} runs passed", flush=True)
    if part.failing:
        print(result.output.partition("\nfuzz: failed")[0], flush=True)
    elif part.outcome != "passed":
        campaign.outcome = "undecided"
    campaign.rounds += part.outcome == "passed"
    campaign.passed += part.passed
    campaign.failed += part.failed
    campaign.runs = dict(Counter(campaign.runs) + Counter(part.runs))
    campaign.steps = dict(Counter(campaign.steps) + Counter(part.steps))
    campaign.counts = dict(Counter(campaign.counts) + Counter(part.counts))
    campaign.failing += [pasted(*shlex.split(command)[1:]) for command in part.failing]
