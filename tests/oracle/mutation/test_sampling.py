"""An unlucky sample of mutants does not fail, and weak checks do."""

from bisect import bisect
from collections import Counter
from math import comb

import pytest

from hammer2_oracle.mutation.sampling import MOST_SAMPLES, is_beyond_chance, judge_samples
from hammer2_oracle.mutation.targets import TARGETS
from hammer2_proofs.engines.mutation.report import Report
from hammer2_proofs.engines.mutation.runner import Draw
from hammer2_proofs.engines.mutation.score import MutationScore


@pytest.mark.parametrize(
    ("kills", "status", "is_restricted"),
    [([132], 0, False), ([128, 137], 0, False), ([130] * 4, 0, True), ([120] * 3, 1, False), ([100], 1, False)],
)
def test_samples_are_added_until_their_total_decides(kills, status, is_restricted, capsys):
    by_seed = dict(enumerate(kills, 7))

    def run_sample(seed):
        return Report(MutationScore(150, by_seed.pop(seed)), Draw(range(2000), 150, seed, None))

    assert judge_samples(run_sample, 7, 88) == status
    assert not by_seed
    assert ("passed with restrictions" in capsys.readouterr().out) == is_restricted


def chance_of_failure(target, percent):
    """Return the exact chance that checks with this true score fail."""
    size, share = target.sample, percent / 100
    sample = [comb(size, kills) * share**kills * (1 - share) ** (size - kills) for kills in range(size + 1)]
    undecided, failure = {0: 1.0}, 0.0
    for tried in range(size, MOST_SAMPLES * size + 1, size):
        totals = Counter()
        for before, chance in undecided.items():
            totals.update({before + kills: chance * further for kills, further in enumerate(sample)})
        enough = bisect(
            range(tried), 0, key=lambda kills, tried=tried: not is_beyond_chance(kills, tried, target.least)
        )
        failure += sum(totals[kills] for kills in range(enough))
        undecided = {kills: totals[kills] for kills in totals if enough <= kills < target.least * tried / 100}
    return failure


@pytest.mark.long
@pytest.mark.parametrize("name", [name for name, target in TARGETS.items() if target.sample])
def test_checks_that_meet_the_minimum_hardly_ever_fail(name):
    assert 0 < chance_of_failure(TARGETS[name], TARGETS[name].least) < 1 / 10_000


@pytest.mark.slow
@pytest.mark.parametrize(("name", "percent"), [("operations", 79), ("operation-votes", 58)])
def test_weak_checks_fail(name, percent):
    assert chance_of_failure(TARGETS[name], percent) > 0.95
