"""Tell a weak check from an unlucky sample of mutants.

A score below the minimum gets further samples, and fails only if chance cannot explain their total. The binomial tail
also bounds that of a draw without replacement, or of one draw for each function (Hoeffding, 1956).
"""

from collections.abc import Callable
from fractions import Fraction
from math import comb
from typing import Final

from hammer2_oracle.terminal.restrictions import QUALIFIED
from hammer2_proofs.engines.mutation.report import Report
from hammer2_proofs.support.status import ExitStatus

MOST_SAMPLES: Final = 4
FALSE_FAILURE: Final = Fraction(1, 10_000)
"""The highest chance that checks which meet their minimum fail. Each sample gets an equal share of it."""


def is_beyond_chance(killed: int, tried: int, least: int) -> bool:
    """Return whether so few kills are too unlikely for checks that kill ``least`` percent of all mutants."""
    ways = sum(comb(tried, kills) * least**kills * (100 - least) ** (tried - kills) for kills in range(killed + 1))
    return Fraction(ways, 100**tried) <= FALSE_FAILURE / MOST_SAMPLES


def judge_samples(run_sample: Callable[[int], Report], first_seed: int, least: int) -> ExitStatus:
    """Run samples with successive seeds until their total decides, and print the result."""
    killed = tried = 0
    for seed in range(first_seed, first_seed + MOST_SAMPLES):
        report = run_sample(seed)
        if status := report.conclude(least=0):
            return status
        killed += report.score.killed
        tried += report.score.mutants
        total = f"{killed} of {tried} sampled mutants of {report.score.subject} killed"
        if 100 * killed >= least * tried:
            if seed != first_seed:
                print(f"{total} (seeds {first_seed} to {seed})")
            return ExitStatus.AGREE
        if is_beyond_chance(killed, tried, least):
            print(f"{total}, which is further below the minimum of {least}% than chance explains")
            return ExitStatus.DIFFER
        print(f"{total}, which is below the minimum of {least}%, but may be chance")
    print(f"{QUALIFIED}{MOST_SAMPLES} samples neither confirm nor refute the minimum of {least}%")
    return ExitStatus.AGREE
