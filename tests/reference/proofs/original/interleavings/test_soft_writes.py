"""The checks of soft writes fail with a bug in the rules, or in the code that stores and merges the writes."""

import pytest

from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine
from hammer2_proofs.original.interleavings.failures import Failure
from hammer2_proofs.original.interleavings.fixed_point import Counterexample, explore
from hammer2_proofs.original.interleavings.model.values import World
from hammer2_proofs.original.interleavings.subject import Step
from tests.support.bug_kit import with_each_of_its_bugs

SOFT_WRITE, MERGE = (Step.of(rule, client=0, node=1) for rule in ("soft_write", "merge"))
SECOND_SAVE = Step.of("soft_write", client=0, node=1, from_memory=True)
HALF_MERGE = Step.of("merge", client=0, node=1, halfway=True)
WRITE = [Step.of(rule, client=0) for rule in ("lock", "modify", "unlock")]


@pytest.mark.slow
@with_each_of_its_bugs
def test_the_fixed_point_finds_a_wrong_rule(bug):
    with bug.injected(with_contracts=True), pytest.raises(Counterexample, match=bug.shows):
        explore(World("MMS", clients=1, writes=3, faults=1, merges=True))


@pytest.mark.slow
@with_each_of_its_bugs
def test_the_reference_cluster_shows_a_bug_of_the_outbox(bug):
    def run():
        machine = InterleavingMachine()
        machine.start(Bounds(masters=1, soft_masters=1, clients=1))
        return machine.replay(
            [], prepared=[SOFT_WRITE, MERGE, SOFT_WRITE, *WRITE, HALF_MERGE, MERGE, SECOND_SAVE, MERGE]
        )

    assert not isinstance(run(), Failure)
    with bug.injected(with_contracts=True):
        assert bug.shows in str(run().error)
