"""The result of shrinking still fails, and none of its candidates does."""

from collections.abc import Iterator

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hammer2_proofs.support.shrinking import shrink


def without_a_letter(word: str) -> list[str]:
    return [word[:i] + word[i + 1 :] for i in range(len(word))]


@pytest.mark.slow
@given(st.sets(st.text("ab", max_size=4), min_size=8), st.booleans())
def test_the_result_is_a_failing_local_minimum(failing: set[str], is_large: bool) -> None:
    result = shrink(max(sorted(failing), key=len), without_a_letter, failing.__contains__, is_large=lambda _: is_large)
    assert result in failing
    assert failing.isdisjoint(without_a_letter(result))


def test_the_first_failing_candidate_is_taken_and_later_ones_are_not_made() -> None:
    def candidates(number: int) -> Iterator[int]:
        if number == 9:
            yield from (1, 5)
            raise AssertionError("a candidate after the failing one was asked for")

    assert shrink(9, candidates, lambda number: number > 1) == 5


def test_a_candidate_that_equals_its_case_is_not_tested() -> None:
    def fails(_: str) -> bool:
        raise AssertionError("the case was tested again")

    assert shrink("a", lambda word: [word], fails) == "a"


def test_a_large_case_takes_a_linear_number_of_tests() -> None:
    tested = []

    def fails(word: str) -> bool:
        tested.append(word)
        return word.count("a") == 50

    assert shrink("a" * 50 + "b" * 50, without_a_letter, fails, is_large=lambda _: True) == "a" * 50
    assert len(tested) == 150


def test_a_large_case_returns_to_the_candidates_that_it_skipped() -> None:
    assert shrink("ab", without_a_letter, {"a", ""}.__contains__, is_large=lambda _: True) == ""
