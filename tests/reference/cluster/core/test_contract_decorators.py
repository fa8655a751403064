"""The decorators check what icontract would."""

import subprocess
import sys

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


def is_odd(number):
    return number % 2 == 1


@pytest.mark.parametrize(
    ("condition", "description", "shown"), [(is_odd, None, "is_odd"), (lambda number: number % 2, "odd", "odd")]
)
def test_the_violation_of_an_added_contract_names_it(condition, description, shown):
    identity = contracts.ensure(is_positive)(lambda number: number)
    icontract.require(condition, description)(identity)
    with pytest.raises(icontract.ViolationError, match=f"requires {shown}\nnumber was 2"):
        identity(2)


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


async def never(number):
    return number is None


@pytest.mark.parametrize("condition", [never, lambda number: never(number)])  # noqa: PLW0108 - no coroutine function
@pytest.mark.parametrize("declare", [icontract.require, icontract.ensure, icontract.snapshot])
def test_an_added_contract_that_would_have_to_be_awaited_is_refused(declare, condition):
    @contracts.ensure(is_positive)
    async def identity(number):
        return number

    assert at_once(identity(1)) == 1
    declare(condition)(identity)
    with pytest.raises(TypeError, match="coroutine"):
        at_once(identity(1))


@pytest.mark.parametrize(
    "condition",
    [
        lambda least=5, number=9: number >= least,
        lambda _ARGS=(): not _ARGS,  # noqa: N803 - icontract's name
        lambda result: result is None,
        lambda OLD: OLD is None,
    ],
    ids=["after another default", "all arguments", "result", "OLD"],
)
def test_an_added_precondition_that_would_not_get_its_values_is_refused(condition):
    identity = contracts.ensure(is_positive)(lambda number: number)
    icontract.require(condition)(identity)
    with pytest.raises(TypeError):
        identity(1)


AFTER_AN_IMPORT = """
import {module}
import icontract, pytest
from hammer2_cluster import ReferenceCluster
from hammer2_cluster.original.checked import decide
from hammer2_spec.vote.configuration import Configuration

with pytest.raises(ValueError, match="pfs_nmasters is -7"):
    decide(Configuration((), -7, None, 0))

def has_masters(configuration):
    return configuration.pfs_nmasters > 0

with pytest.raises(icontract.ViolationError):
    icontract.require(has_masters)(decide)(Configuration((), 0, None, 0))

with ReferenceCluster(masters=3) as cluster:
    with cluster.lock() as file:
        pass
    with pytest.raises(icontract.ViolationError, match="^modify requires a locked cluster"):
        file.modify(b"late")
"""


@pytest.mark.slow
@pytest.mark.parametrize("module", ["crosshair.core_and_libs", "hammer2_proofs.original.contracts.check"])
def test_no_import_switches_contracts_off(module):
    command = [sys.executable, "-c", AFTER_AN_IMPORT.format(module=module)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
