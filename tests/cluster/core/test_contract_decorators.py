"""The decorators check what icontract would."""

import icontract
import pytest

from hammer2_cluster.core import contracts
from hammer2_cluster.core.waiting import at_once


def test_every_kind_of_contract_is_checked_however_the_arguments_are_passed():
    @icontract.require(lambda count: count != 5, "outer")
    @contracts.require(lambda count: count >= 0, "first")
    @contracts.snapshot(lambda items: len(items), name="length")  # noqa: PLW0108 - it names the argument
    @contracts.ensure(lambda items, count, OLD: len(items) == OLD.length + count, "second")
    @contracts.ensure(lambda result: result < 9, "third")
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
    @contracts.snapshot(lambda number: number, name="number")
    @contracts.ensure(lambda OLD, result: result > OLD.number)
    async def doubled(number):
        return 2 * number

    assert at_once(doubled(2)) == 4
    with pytest.raises(icontract.ViolationError, match="result was -6"):
        at_once(doubled(-3))


def is_positive(result):
    return result > 0


def test_a_costly_contract_is_checked_only_in_a_checker(monkeypatch):
    monkeypatch.setattr(contracts, "CHECKS_COSTLY", False)
    assert contracts.ensure(is_positive, costly=True)(lambda: 0)() == 0
    monkeypatch.setattr(contracts, "CHECKS_COSTLY", True)
    with pytest.raises(icontract.ViolationError, match="failed to ensure: is positive\nresult was 0"):
        contracts.ensure(is_positive, costly=True)(lambda: 0)()


def test_a_contract_that_is_added_after_the_first_call_is_checked():
    identity = contracts.ensure(is_positive)(lambda number: number)
    assert identity(3) == 3
    icontract.require(lambda number: number != 3, error=KeyError("three"))(identity)
    with pytest.raises(KeyError):
        identity(3)


@pytest.mark.parametrize(("arguments", "keywords"), [((), {}), ((1, 2), {}), ((), {"other": 1}), ((1,), {"number": 1})])
def test_a_wrong_call_is_a_type_error(arguments, keywords):
    @contracts.require(lambda number: number == 1)
    def identity(number):
        return number

    with pytest.raises(TypeError):
        identity(*arguments, **keywords)
