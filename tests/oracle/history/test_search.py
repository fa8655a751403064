"""The checker against brute force, and on histories too large for that."""

import random
from functools import cache, partial

import pytest

from hammer2_oracle.history import History, budget, check_history, search, witness
from hammer2_oracle.history.budget import Budget
from hammer2_oracle.history.explanation import prefix
from hammer2_oracle.history.model import FUNCTIONS
from hammer2_oracle.history.plan import Plan
from hammer2_oracle.history.simulation import simulate

REGISTER, STRINGS = ("read", "write", "cas"), ("read", "write", "append")
MIXES = [REGISTER, STRINGS, FUNCTIONS, ("read", "write"), ("read", "append"), (*REGISTER, "cas", "remove")]


def brute_force(operations, probe=None, initial=None):
    """Try every order. Return the values at the probe in the valid ones; the set is empty if none is valid."""

    @cache
    def orders(left, value):
        if all(other.outcome == "info" for other in left):
            return {None}
        found = set()
        deadline = min(other.end for other in left if other.outcome != "info")
        for operation in left:
            if operation.start > deadline:
                continue
            rest = left - {operation}
            if operation == probe:
                found |= {value for _ in orders(rest, value)}
            elif operation.f == "read" or operation.outcome == "mismatch":
                if value == operation.value if operation.f == "read" else value != operation.expected:
                    found |= orders(rest, value)
            elif operation.f == "append":
                found |= orders(rest, ("" if value is None else str(value)) + operation.value)
            elif operation.f != "cas" or value == operation.expected:
                found |= orders(rest, operation.value)
            if found and not probe:
                break
        return found

    return orders(frozenset(operations), initial)


def small_history(seed):
    draw = random.Random(seed)
    shape = draw.randint(3, 12), draw.randint(2, 5), draw.choice(MIXES)
    history = simulate(seed, *shape, values=draw.choice([2, 3, None]), timeouts=draw.choice([0, 0.25]), stale=0.5)
    if seed % 4 == 0:  # values that are empty, of mixed types, and prefixes of each other
        values = [None, "", 1, "1", "11"]
        history.operations = [
            operation._replace(
                value=draw.choice(["", "1"] if operation.f == "append" else values), expected=draw.choice(values)
            )
            for operation in history.operations
        ]
    if seed % 3 == 0:
        history.initial = draw.choice([operation.value for operation in history.operations] + ["unused"])
        history.operations = [
            operation._replace(value=history.initial) if operation.value is None else operation
            for operation in history.operations
        ]
    return history


def cross_check(seed):
    history = small_history(seed)
    # Not History.by_key(), which is under test too.
    operations = [
        operation
        for operation in history.operations
        if operation.outcome != "fail" and (operation.f, operation.outcome) != ("read", "info")
    ]
    verdict = check_history(history)
    orders = partial(brute_force, initial=history.initial)
    assert verdict.linearizable == bool(orders(operations)), seed
    if verdict.linearizable:
        assert not search.obstacle(operations, Budget(), initial=history.initial), seed
        plan = Plan(operations, history.initial)
        for first in range(len(plan.steps)):
            assert not search.window_refuted(
                plan, first, len(plan.steps) - 1, search.Beam(999, -(first % 2)), Budget()
            ), seed
        return True
    culprit, possible, exhaustive, reduced = verdict.violation
    assert orders(prefix(operations, culprit.end - 1)), seed
    assert not orders(prefix(operations, culprit.end)), seed
    assert not orders(reduced), seed
    assert orders(prefix(reduced, culprit.end - 1)), seed
    values = orders(prefix(operations, culprit.end), culprit)
    assert set(possible) == values if exhaustive else set(possible) <= values, seed
    return False


@pytest.mark.long
@pytest.mark.parametrize("narrow", [False, True])
def test_verdicts_and_explanations_match_brute_force(monkeypatch, narrow):
    if narrow:
        monkeypatch.setattr(witness, "EFFORT", 0)
        monkeypatch.setattr(search, "WIDTH", 1)
        monkeypatch.setattr(search, "STRIDE", 1)
    assert 500 < sum(cross_check(seed + 2000 * narrow) for seed in range(2000)) < 1500


@pytest.mark.slow
@pytest.mark.parametrize(("functions", "values"), [(REGISTER, 5), (REGISTER, None), (STRINGS, None)])
@pytest.mark.parametrize(("clients", "timeouts"), [(5, 0.2), (50, 0.05)])
def test_large_histories_are_decided(functions, values, clients, timeouts):
    history = simulate(1, 1000, clients, functions, values=values, timeouts=timeouts)
    assert check_history(history).linearizable
    history.invoke("writer", "write", "k0", "once")
    for f, value in [("read", "once"), ("write", "other"), ("read", "once")]:
        history.invoke("client", f, "k0", value)
        history.complete("client", "ok", value)
    assert check_history(history, explain=False).linearizable is False


@pytest.mark.slow
def test_the_beam_search_matches_an_exhaustive_sweep(monkeypatch):
    monkeypatch.setattr(search, "WIDTH", 1)
    monkeypatch.setattr(search, "STRIDE", 1)
    verdicts = set()
    for seed in range(200):
        operations = simulate(seed, 80, 5, MIXES[seed % 6], values=8, timeouts=0.08, stale=0.05).by_key()["k0"]
        if not (plan := Plan(operations)).unexplained:
            refuted = search.window_refuted(plan, 0, len(plan.steps) - 1, search.Beam(10**6), Budget())
            assert bool(search.obstacle(operations, Budget())) is refuted, seed
            verdicts.add(refuted)
    assert verdicts == {False, True}


def test_the_short_search_confirms_a_history_of_few_clients():
    assert witness.has_witness(simulate(1, 2000, 3).by_key()["k0"], None, Budget())


def test_timeouts_may_take_effect_late_and_in_either_order():
    history = History()
    for process in (1, 2):
        history.invoke(process, "write", "a", process)
        history.complete(process, "info")
    for value, legal in [(None, True), (2, True), (1, True), (2, False)]:
        history.invoke(0, "read", "a")
        history.complete(0, "ok", value)
        assert check_history(history).linearizable is legal


def test_the_first_violation_of_all_keys_is_reported():
    history = History()
    for key, value in [("a", None), ("b", 1), ("a", 1)]:
        history.invoke(0, "read", key)
        history.complete(0, "ok", value)
    assert check_history(history).key == "b"


def test_the_memory_limit_leaves_a_history_undecided(monkeypatch):
    monkeypatch.setattr(budget, "peak_megabytes", iter(range(99)).__next__)
    verdict = check_history(simulate(1, 2000), megabytes=2)
    assert (verdict.linearizable, verdict.limit) == (None, "the memory limit of 2 MB was reached")
