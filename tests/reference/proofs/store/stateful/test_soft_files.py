"""The simulation's checker of soft writes passes on the store, and fails with a bug in the merge."""

import pytest

from hammer2_proofs.common.promises import Violation
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.store.stateful.programs import Program
from hammer2_proofs.store.stateful.scenarios import Setup
from tests.support.bug_kit import BUGS

LAPTOP = Setup(3, 1, seed=1, layout="mixed", disks="laptop")
WRITE, READ, RIVAL = ("soft_write", (0, 0, 700)), ("soft_read", (0, 0)), ("rival_put", (0, 0, 8))
OTHER_RIVAL = "rival_put", (1, 0, 8)
CHECKER_FORGETS_OWN_PUTS = Edit(
    "hammer2_proofs.store.stateful.checks.soft_files:SoftFiles.begin", "self._last_puts.get((process, name))", "None"
)
REPLACE_MERGES_NOTHING = Edit(
    "hammer2_cluster.store.api.maintenance.repair:Repair.swap", "self._merge_for_the_last_time(node)", "pass"
)


def killed_in_a_merge(after):
    return WRITE, RIVAL, ("cut_power", (after, True)), ("merge", ()), ("restart", ())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edits", "steps", "promise"),
    [
        (BUGS["unseen content is overwritten"].edits, (WRITE, RIVAL), "overwrites nothing"),
        (BUGS["every soft write is a conflict"].edits, (WRITE, WRITE, ("merge", ())), "has no rival"),
        (BUGS["the mark is ignored"].edits, (WRITE, RIVAL, ("merge", ())), "exactly once"),
        ([REPLACE_MERGES_NOTHING], (WRITE, ("replace", (3,)), READ), "stays readable"),
        ([REPLACE_MERGES_NOTHING], (WRITE, ("replace", (3,))), "exactly once"),
    ],
)
def test_a_bug_breaks_its_promise(edits, steps, promise):
    program = Program(LAPTOP._replace(layout="local"), steps)
    assert program.failure() is None
    with injected(*edits, with_contracts=True):
        failure = program.failure()
    assert isinstance(failure, Violation)
    assert promise in str(failure)


def missed_by_the_soft_master(*rivals):
    """The soft master returns when there is no quorum, so it cannot catch up before the write."""
    absence = ("away", (3,)), *rivals, ("away", (0,)), ("away", (1,)), ("away", (3,))
    steps = READ, *absence, WRITE, ("recover", ()), ("merge", ())
    return Program(LAPTOP._replace(layout="network"), steps)


@pytest.mark.slow
def test_a_soft_write_may_replace_its_client_s_own_put_that_the_node_has_missed():
    program = missed_by_the_soft_master(RIVAL)
    assert program.failure() is None
    with injected(CHECKER_FORGETS_OWN_PUTS):
        assert "overwrites nothing" in str(program.failure())


@pytest.mark.slow
@pytest.mark.parametrize("rivals", [(OTHER_RIVAL,), (RIVAL, OTHER_RIVAL)])
def test_a_soft_write_may_not_replace_another_client_s_put_that_the_node_has_missed(rivals):
    program = missed_by_the_soft_master(*rivals)
    assert program.failure() is None
    with injected(*BUGS["unseen content is overwritten"].edits, with_contracts=True):
        assert "overwrites nothing" in str(program.failure())


@pytest.mark.long
@pytest.mark.parametrize("after", range(0, 120, 12))
def test_a_client_may_die_anywhere_in_a_merge(after):
    assert Program(LAPTOP, killed_in_a_merge(after)).failure() is None


@pytest.mark.slow
def test_only_an_image_that_was_taken_away_may_lose_its_writes():
    steps = WRITE, ("fail", (3, "gone")), ("replace", (3,)), READ
    assert Program(LAPTOP._replace(layout="local"), steps).failure() is None


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edit", "promise"),
    [
        (
            Edit("hammer2_cluster.store.api.monitoring.roles:away_members", "roles.soft_members", "unreachable"),
            "misses",
        ),
        (
            Edit(
                "hammer2_cluster.store.api.client.diagnosis:Diagnosis.health",
                "Observation(tid, faults, is_master)",
                "Observation(current_tid, {}, is_master)",
            ),
            "warned",
        ),
    ],
)
def test_only_a_soft_member_may_be_absent_without_a_report(edit, promise):
    def failure_without(node):
        steps = ("fail", (node, "gone")), ("restart", ()), ("change", ("put", "a")), ("status", (0,))
        return Program(LAPTOP._replace(layout="local"), steps).failure()

    assert failure_without(0) is None
    with injected(edit, with_contracts=True):
        assert failure_without(3) is None
        assert promise in str(failure_without(0))


@pytest.mark.slow
def test_a_served_soft_master_waits_for_the_late_unlock_of_another_client():
    cut = "aim", (3, "mount", "read of a header", "cut", 0, 0)
    steps = cut, ("soft_write", (0, 1, 700)), ("link", (0, 2, "slow")), WRITE, ("soft_read", (1, 0))
    assert Program(LAPTOP._replace(seed=56427, layout="network"), steps).failure() is None
