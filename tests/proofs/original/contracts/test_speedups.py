"""The caches for CrossHair take effect, and keep nothing of a single path."""

from collections.abc import Callable

import icontract
import pytest
from crosshair.fnutil import FunctionInfo

from hammer2_proofs.original.contracts.speedups import without_repeated_work


def plain(number: int) -> int:
    return number


def closure_over(number: int) -> Callable[[], int]:
    return lambda: number


@pytest.mark.parametrize(
    ("function", "is_cached"), [(plain, True), (len, True), (closure_over(1), False), ([1].count, False)]
)
def test_only_a_function_without_state_has_its_signature_cached(function: Callable[..., int], is_cached: bool) -> None:
    with without_repeated_work():
        first, second = (FunctionInfo.from_fn(function).callable()[1] for _ in range(2))
    assert first == second
    assert (first is second) == is_cached


def test_icontract_has_an_ordinary_set_before_crosshair_can_trace_its_making() -> None:
    with without_repeated_work():
        assert type(icontract._checkers._IN_PROGRESS.get()) is set  # noqa: SLF001 - the name under test
