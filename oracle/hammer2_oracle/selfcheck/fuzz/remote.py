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

import msgspec

from hammer2_cluster.core.program import NAME, pasted
from hammer2_oracle.selfcheck.fuzz.record import Campaign
from hammer2_oracle.selfcheck.verify import process
from hammer2_oracle.selfcheck.verify.process import Stopper
from hammer2_oracle.selfcheck.verify.remote import run_on
from hammer2_oracle.selfcheck.verify.step import Result, Step
from hammer2_proofs.support.dask_cluster import DaskCluster


def _round(names: Sequence[str], seed: int, seconds: float) -> Step:
    """Return a round as a command, because contracts must be switched on before the first import."""
    options = [
        f"--minutes={max(seconds, 0.001) / 60}",
        f"--kept={os.devnull}",
        *(f"--machine={name}" for name in names),
    ]
    return Step("fuzz", (NAME, "fuzz", "--json", "--jobs=1", f"--seed={seed}", *options), 60 + int(seconds))


@contextmanager
def beside(names: Sequence[str], seeds: range, campaign: Campaign, seconds: float) -> Iterator[None]:
    """Run rounds on this machine during the block. They are stopped if the block fails or finds a failure."""
    stopper = Stopper()
    has_ended = False
    with ThreadPoolExecutor(len(seeds) or 1) as pool:
        rounds = [pool.submit(process.run, _round(names, seed, seconds), stopper, lambda _: None) for seed in seeds]
        try:
            yield
            if not campaign.failing:
                wait(rounds)
                has_ended = True
        finally:
            if not has_ended:
                stopper.interrupt(0, None)
    if has_ended:
        for round_ in rounds:
            _add(round_.result(), campaign)


def run_rounds(cluster: DaskCluster, names: Sequence[str], seed: int, campaign: Campaign, seconds: float) -> None:
    """Run the rounds and add them to the campaign, which is undecided if one of them is lost."""
    stopper = Stopper()
    count = sum(cluster.threads.values())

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
