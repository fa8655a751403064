"""The rule for recovery on examples, and beside the abstract protocol's own election."""

from itertools import product

import pytest

from hammer2_models.replication import survival as abstract
from hammer2_models.replication.recovery import NONE, Master, choose
from hammer2_models.replication.survival import Epoch, Tid, Version

ABSENT = Master(is_seen=False, votes=False)


def voter(tid, *, is_whole=True):
    return Master(True, True, tid, tid, is_whole, takers=8)


@pytest.mark.parametrize(
    ("masters", "committed", "chosen"),
    [
        ((voter(5, is_whole=False), voter(4), voter(4)), 4, 1),
        ((voter(5, is_whole=False), voter(4), ABSENT), 4, 0),
        ((voter(5, is_whole=False), voter(4), voter(4)), 5, 0),
        ((voter(5, is_whole=False), voter(4)), 4, 0),
        ((voter(5, is_whole=False), voter(4), voter(4)._replace(votes=False)), 4, NONE),
    ],
    ids=["outvoted", "perhaps acknowledged", "two restored images", "half lack it", "the majority cannot promise"],
)
def test_damaged_version_is_chosen_only_if_no_majority_lacks_it(masters, committed, chosen):
    assert choose(masters, committed) == chosen


@pytest.mark.parametrize("count", [1, 2, 3, 4])
def test_abstract_protocol_adopts_the_choice_with_the_voters_that_are_not_ahead(count):
    conditions = (ABSENT, voter(1), voter(2), voter(2, is_whole=False), voter(3, is_whole=False))
    choices = [(masters, n) for masters in product(conditions, repeat=count) if (n := choose(masters, 0)) != NONE]
    assert choices
    for masters, chosen in choices:
        versions = [Version(Tid(Epoch(1), master.tid), frozenset(range(master.tid))) for master in masters]
        disks = tuple(abstract.Master(Epoch(1), version, version) for version in versions)
        state = abstract.elect(abstract.State(disks, (abstract.Client(),)), 0, Epoch(2))
        for n, master in enumerate(masters):
            if master.votes and master.tid <= masters[chosen].tid:
                state = abstract.promise(state, 0, n)
        assert abstract.win(state, 0, Tid(Epoch(2), 0)).clients[0].prior == versions[chosen]
