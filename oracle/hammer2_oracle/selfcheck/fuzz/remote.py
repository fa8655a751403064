"""Fuzzing rounds on a Dask cluster: every worker thread runs one round with a seed of its own."""

import os
import shlex
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

import msgspec

from hammer2_cluster.core.program import NAME, pasted
from hammer2_oracle.selfcheck.fuzz.record import Campaign
from hammer2_oracle.selfcheck.verify.process import Stopper
from hammer2_oracle.selfcheck.verify.remote import run_on
from hammer2_oracle.selfcheck.verify.step import Result, Step
from hammer2_proofs.support.dask_cluster import DaskCluster


def run_rounds(cluster: DaskCluster, names: Sequence[str], seed: int, campaign: Campaign, seconds: float) -> None:
    """Run the rounds and add them to the campaign, which is undecided if one of them is lost."""
    stopper, count = Stopper(), sum(cluster.threads.values())
    options = [f"--minutes={max(seconds, 0.001) / 60}", f"--kept={os.devnull}", *(f"--machine={it}" for it in names)]

    def run(seed: int) -> Result:
        # In a process of its own, because contracts must be switched on before the first import.
        step = Step("fuzz", (NAME, "fuzz", "--json", f"--seed={seed}", *options), 60 + int(seconds))
        return run_on(cluster, step, stopper, lambda _: None)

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
    campaign.failing += [pasted(*shlex.split(it)[1:]) for it in part.failing]
