"""The checks of soft writes fail with a bug in the rules, or in the code that stores and merges the writes."""

import pytest

from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine
from hammer2_proofs.original.interleavings.failures import Failure
from hammer2_proofs.original.interleavings.fixed_point import Counterexample, explore
from hammer2_proofs.original.interleavings.model.values import World
from hammer2_proofs.original.interleavings.subject import Step
from tests.support.bug_kit import MARK_IS_IGNORED, UNSEEN_CONTENT_IS_OVERWRITTEN, Bug

RULES = "hammer2_spec.store.merging"
OUTBOX = "hammer2_cluster.store.replication.outbox"
SOFT_WRITE, MERGE = (Step.of(rule, client=0, node=1) for rule in ("soft_write", "merge"))
HALF_MERGE = Step.of("merge", client=0, node=1, halfway=True)
WRITE = [Step.of(rule, client=0) for rule in ("lock", "modify", "unlock")]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "invariant"),
    [
        (UNSEEN_CONTENT_IS_OVERWRITTEN, "a_merge_overwrites_only_what_was_seen|only_commits_reach_a_disk"),
        (Bug(f"{RULES}:verdict", "return Verdict.APPLY", "return Verdict.CONFLICT"), "a_merge_overwrites_only"),
        (Bug(f"{RULES}:verdict", "return Verdict.CONFLICT", "return Verdict.SKIP"), "a_soft_write_takes_effect_once"),
        (MARK_IS_IGNORED, "a_soft_write_takes_effect_once|a_merge_overwrites_only"),
        (Bug(f"{RULES}:covered", MARK_IS_IGNORED.right, "len(ids)"), "stays_readable"),
    ],
)
def test_the_fixed_point_finds_a_wrong_rule(bug, invariant):
    with bug.injected(), pytest.raises(Counterexample, match=invariant):
        explore(World("MMS", clients=1, writes=3, faults=1, merges=True))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "invariant"),
    [
        (Bug(f"{OUTBOX}.direct:DirectMount.annotate", "inode.pfs_clid = base", "pass"), "a_merge_overwrites_only"),
        (Bug(f"{OUTBOX}.merging:_plan", "conflicts.append(Conflict(name, copy))", "pass"), "takes_effect_once"),
        (Bug(f"{OUTBOX}.writing:write", "await _sync(volume)", "pass"), "a_soft_write_stays_readable"),
        (Bug(f"{OUTBOX}.merging:merge_into", "old_mark and old_mark.batch_id", "None"), "takes_effect_once"),
        (
            Bug(f"{OUTBOX}.member:Member._drop_merged", "view.mark and view.mark.batch_id", "committed.batch_id"),
            "stays_readable",
        ),
    ],
)
def test_the_reference_cluster_shows_a_bug_of_the_outbox(bug, invariant):
    def run():
        machine = InterleavingMachine()
        machine.start(Bounds(masters=1, soft_masters=1, clients=1))
        return machine.replay([], prepared=[SOFT_WRITE, MERGE, SOFT_WRITE, *WRITE, HALF_MERGE, MERGE])

    assert not isinstance(run(), Failure)
    with bug.injected():
        assert invariant in str(run().error)
