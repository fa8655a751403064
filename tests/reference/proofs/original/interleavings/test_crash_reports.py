"""The report of an unexpected exception leads to its line, even if the cleanup raises another."""

from collections import Counter

import pytest

from hammer2_cluster.reference import ReferenceCluster
from hammer2_cluster.reference.transaction import Transaction
from hammer2_oracle.selfcheck.fuzz.failed_runs import failed_run
from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine
from hammer2_proofs.original.interleavings import __main__ as command
from hammer2_proofs.original.interleavings.fixed_point import Counterexample, explore
from hammer2_proofs.original.interleavings.model.client import Client
from hammer2_proofs.original.interleavings.model.values import World

pytestmark = pytest.mark.slow


def first_fault(*_):
    raise KeyError("first")


@pytest.fixture
def crashing_commit(monkeypatch):
    close = ReferenceCluster.close

    def later_fault(cluster):
        is_locked = cluster.locks
        close(cluster)
        if is_locked:
            raise IndexError("later")

    monkeypatch.setattr(Transaction, "release", first_fault)
    monkeypatch.setattr(ReferenceCluster, "close", later_fault)


@pytest.mark.usefixtures("crashing_commit")
@pytest.mark.parametrize("kind", [command.Replay, command.Absences, command.Trees, command.Interface])
def test_a_part_on_the_real_cluster(kind):
    sample, rest = command.sample_and_rest(next(part for part in command.STANDARD if isinstance(part, kind)))
    with pytest.raises(command.NotPassed) as refuted:
        (sample + rest)[0].run(Counter())
    assert "in first_fault" in str(refuted.value)
    assert "in later_fault" not in str(refuted.value)


@pytest.mark.usefixtures("crashing_commit")
def test_the_recovery_of_the_random_machine():
    machine = InterleavingMachine()
    machine.start(Bounds())
    with pytest.raises(LookupError) as raised:
        machine.teardown()
    assert "in first_fault" in failed_run(raised.value).report


def test_the_model(monkeypatch):
    monkeypatch.setattr(Client, "_check_written", first_fault)
    with pytest.raises(Counterexample) as found:
        explore(World("M"))
    assert "in first_fault" in found.value.report()
