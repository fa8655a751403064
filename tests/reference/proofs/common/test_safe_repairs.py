"""The derivation of safe groups, on a subject whose answer is known."""

import pytest

from hammer2_proofs.common.safe_repairs import Checker, NoSafePlan, Planner

NEEDS = {"a": "bc", "b": "a", "c": "", "d": ""}
"""Each switch breaks its own input unless these are on too."""


def planner(needs=NEEDS):
    def violated(name, switches):
        return {"p"} if name in switches and not switches >= {*needs[name]} else set()

    return Planner(Checker(violated, lambda _before, _after: needs))


def test_the_wanted_switch_comes_with_its_prerequisites_in_the_smallest_steps():
    assert planner().plan("abcd") == [("c",), ("a", "b"), ("d",)]
    assert planner().plan("dabc") == [("d",), ("c",), ("a", "b")]


@pytest.mark.parametrize(
    ("recommended", "problem"),
    [
        (["c", "ab", "d"], None),
        (["c", "a", "b", "d"], "a breaks p: a with ac"),
        (["abc", "d"], "the smallest groups without a regression are"),
        (["c", "ab"], "the smallest groups without a regression are"),
    ],
)
def test_a_recommendation_must_be_safe_smallest_and_complete(recommended, problem):
    found = planner().problems(
        [*map(tuple, recommended)], "abcd", lambda name, on: f"{name} with {''.join(sorted(on))}"
    )
    assert [message[: len(problem or "")] for message in found] == ([problem] if problem else [])


def test_a_switch_that_is_always_harmful_has_no_plan():
    with pytest.raises(NoSafePlan, match="a makes an input worse"):
        planner({"a": "z"}).plan("a")
