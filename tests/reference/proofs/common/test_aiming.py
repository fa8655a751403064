"""The choice of faults by place."""

from collections import Counter

import pytest

from hammer2_proofs.common.aiming import Aim, History, Sort, Subject, function_of, merge

POSSIBLE = {sort.name: sort for sort in Sort}
LONG_STEP = [f"access {number}" for number in range(40)]


def first_fault(aim, stacks):
    """A fault ends the step."""
    aim.begin_step("a step")
    return next((stack for stack in stacks if aim.choose(stack, "a state", POSSIBLE)), None)


@pytest.mark.parametrize("seed", range(5))
def test_the_faults_walk_through_a_long_step_and_then_take_turns(seed):
    aim = Aim({}, seed)
    assert [first_fault(aim, LONG_STEP) for _ in LONG_STEP] == LONG_STEP
    later = Counter(first_fault(aim, LONG_STEP) for _ in range(500))
    counts = [later[stack] for stack in LONG_STEP]
    assert 0 < min(counts) >= max(counts) - 1


def test_another_turn_begins_with_the_place_that_has_never_failed():
    places = {}
    aim = Aim(places, 1)
    for _ in LONG_STEP:
        first_fault(aim, LONG_STEP)
    assert first_fault(Aim(places, 2), [*LONG_STEP, "a new one"]) == "a new one"


def test_a_spared_step_fails_only_at_a_new_place():
    aim = Aim({"old (a state)": History({"SINGLE"})}, 1)
    aim.begin_step("a step", is_spared=True)
    assert [bool(aim.choose(stack, "a state", POSSIBLE)) for stack in ("old", "new")] == [False, True]


def test_only_some_runs_let_a_read_fail_on_all_its_copies():
    repeated = set()
    aim = Aim({}, 1)
    for run in range(30):
        aim.begin_run()
        aim.begin_step("a step")
        faults = [aim.choose(f"read {run}", "a state", {"an error": Sort.SINGLE}) for _ in range(3)]
        repeated.add(all(faults))
    assert repeated == {False, True}


def test_a_place_depends_on_the_callers_but_not_on_the_depth_of_a_recursion():
    def descend(depth):
        return descend(depth - 1) if depth else Subject((__name__,)).stack()

    shallow, deep = [descend(depth) for depth in (1, 5)]
    assert shallow == deep != descend(1)
    assert function_of(f"{deep} (a state)").endswith("descend")


def test_a_merge_keeps_the_faults_of_both_tables_and_can_be_repeated():
    places = {"a": History({"x"}, {"step": 2})}
    for _ in range(2):
        merge(places, {"a": History({"y"}, {"step": 1, "other": 3}), "b": History()})
    assert places == {"a": History({"x", "y"}, {"step": 2, "other": 3}), "b": History()}
