"""The conclusions that status, errors and the healer share."""

import pytest

from hammer2_cluster.store.api.monitoring.node_health import Observation, Problem, judge


def master(tid, *problems):
    return Observation(tid, {problem: problem.name for problem in problems}, is_master=True)


@pytest.mark.parametrize(
    ("third", "to_copy", "to_check"),
    [
        (master(5, Problem.LOCKED_OUT), set(), set()),
        (master(5, Problem.UNWRITABLE), {2}, set()),
        (master(5, Problem.LACKS_SNAPSHOT), set(), {2}),
        (master(4, Problem.LACKS_SNAPSHOT), {2}, set()),
        (master(4, Problem.DAMAGED), {2}, {2}),
    ],
)
def test_each_problem_gets_its_own_repair(third, to_copy, to_check):
    health = judge([master(5), master(5), third], current_tid=5, masters=3)
    assert (health.writable, health.to_copy, health.to_check) == (True, to_copy, to_check)


def test_a_full_majority_can_only_be_read():
    health = judge([master(5), master(5, Problem.FULL), master(5, Problem.DAMAGED, Problem.FULL)], 5, masters=3)
    assert (health.readable, health.writable, health.lacks_space) == (True, False, True)
    assert health.left_out == {1: "FULL", 2: "FULL"}


def test_a_majority_below_a_committed_version_serves_nothing():
    health = judge([master(4), master(4), master(5, Problem.ABSENT)], 5, masters=3, committed_tid=5)
    assert (health.readable, health.writable) == (False, False)
