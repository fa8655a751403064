"""The slow contracts check what icontract would."""

import icontract
import pytest

from hammer2_cluster.core import slow_contracts
from hammer2_cluster.core.waiting import at_once


@pytest.fixture(autouse=True)
def enabled(monkeypatch):
    monkeypatch.setattr(slow_contracts, "ENABLED", True)


def test_every_kind_of_contract_is_checked_however_the_arguments_are_passed():
    @icontract.require(lambda count: count != 5, "outer")
    @slow_contracts.require(lambda count: count >= 0, "first")
    @slow_contracts.snapshot(lambda items: len(items), name="length")  # noqa: PLW0108 - it names the argument
    @slow_contracts.ensure(lambda items, count, OLD: len(items) == OLD.length + count, "second")
    @slow_contracts.ensure(lambda result: result < 9, "third")
    @icontract.require(lambda count: count != 6, "inner")
    def grow(items, count=1, *, extra=0):
        items += [0] * (count + extra)
        return len(items)

    assert (grow([]), grow([0], 2), grow(count=3, items=[])) == (1, 3, 3)
    for description, count, extra in (
        ("first", -1, 0),
        ("second", 1, 1),
        ("third", 9, 0),
        ("outer", 5, 0),
        ("inner", 6, 0),
    ):
        with pytest.raises(icontract.ViolationError, match=description):
            grow([], count, extra=extra)


def test_a_coroutine_is_checked_and_the_error_shows_the_values():
    @slow_contracts.snapshot(lambda number: number, name="number")
    @slow_contracts.ensure(lambda OLD, result: result > OLD.number)
    async def doubled(number):
        return 2 * number

    assert at_once(doubled(2)) == 4
    with pytest.raises(icontract.ViolationError, match="result was -6"):
        at_once(doubled(-3))
