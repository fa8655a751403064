"""Which failures count as the same, and which exceptions are a machine's own."""

import json

import pytest

from hammer2_cluster.core.contracts import require
from hammer2_proofs.original.interleavings.invariants import violation
from hammer2_proofs.original.interleavings.raising import raised_by
from hammer2_proofs.original.operations.judge import CONTRACTS, Violation
from hammer2_proofs.store.stateful import model
from hammer2_proofs.store.stateful.machine import ClusterMachine
from hammer2_proofs.support.broken_rule import first_exception, identity_of


def throw(error, cause=None):
    raise error from cause


@require(lambda number: number > 0, "it is positive")
@require(lambda number: number < 9, "it is small")
def contracted(number):
    return number


FAILURES = [
    lambda n: throw(KeyError(n)),
    lambda n: throw(IndexError(n)),
    lambda n: {}[n],
    lambda n: pytest.fail(str(n)),
    lambda n: pytest.fail(str(n)),
    lambda n: json.loads(" " * n),
    lambda n: json.loads(" " * n),
    lambda n: model.LINEARIZABLE.require(0, "word " * n),
    lambda n: model.LINEARIZABLE.require(0, "word " * n),
    lambda n: throw(violation("one", str(n))),
    lambda n: throw(violation("another", str(n))),
    lambda n: throw(Violation("one", str(n))),
    lambda n: throw(Violation("another", str(n))),
    lambda n: contracted(-n),
    lambda n: contracted(9 + n),
    lambda n: throw(Violation(CONTRACTS, str(n)), raised_by(lambda: contracted(-n))),
    lambda n: throw(Violation(CONTRACTS, str(n)), raised_by(lambda: contracted(9 + n))),
    lambda n: throw(ExceptionGroup("tasks", [KeyError()] * n)),
    lambda n: throw(ExceptionGroup("tasks", [IndexError()] * n)),
]


def test_failures_differ_by_their_place_or_rule_and_not_by_their_text():
    def identities(number):
        return [identity_of(raised_by(lambda fail=fail: fail(number))) for fail in FAILURES]

    assert identities(1) == identities(2)
    assert len(set(identities(1))) == len(FAILURES)


def test_a_report_does_not_lead_to_the_callers_exception():
    def fail_twice():
        try:
            {}[0]
        finally:
            raise OSError

    try:
        int("the caller's")
    except ValueError:
        error = raised_by(fail_twice)
    assert isinstance(first_exception(error), KeyError)


def test_the_stores_machine_checks_the_recovery_inside_a_callers_handler(monkeypatch):
    finished = []
    machine = ClusterMachine()
    monkeypatch.setattr(machine, "finish", lambda: finished.append(machine))
    try:
        int("the caller's")
    except ValueError:
        machine.teardown()
    assert finished == [machine]
