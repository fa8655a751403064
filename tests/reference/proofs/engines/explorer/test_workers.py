"""Threads that share one table give the results of a single thread, however the search ends."""

import threading
from concurrent.futures import ThreadPoolExecutor
from functools import cache

import numpy as np
import pytest

from hammer2_proofs.engines.explorer import calibration, pool
from hammer2_proofs.engines.explorer.generate import Kernels, mix
from hammer2_proofs.engines.explorer.progress import check
from hammer2_proofs.engines.explorer.report import as_object, traces
from hammer2_proofs.engines.explorer.search import search
from hammer2_proofs.replication.protocol.models import build
from tests.support.naive_search import contribution

MODEL = calibration.model(3, 1, 2)
BUGGY = calibration.model(3, 1, 3, bug=True)


def results(found):
    """Everything that a search reports, with only the lengths of its counterexamples."""
    broken = traces(found)
    report = as_object(found, broken) | {"violations": {name: len(trace.steps) for name, trace in broken.items()}}
    return {key: value for key, value in report.items() if key not in ("workers", "seconds", "stored_bytes")}


@cache
def alone(**options):
    return results(search(MODEL, few=0, **options))


@pytest.mark.slow
@pytest.mark.parametrize("symmetry", [False, True])
@pytest.mark.parametrize("workers", [2, 3, 17])
def test_result_is_independent_of_the_number_of_workers(symmetry, workers):
    assert results(search(MODEL, symmetry=symmetry, workers=workers)) == alone(symmetry=symmetry)


@pytest.mark.slow
def test_table_grows_in_the_middle_of_levels(monkeypatch):
    expected = alone()
    monkeypatch.setattr(pool, "FIRST_TABLE", 4)
    monkeypatch.setattr("hammer2_proofs.engines.explorer.search.BUFFER", 256)
    found = search(MODEL, workers=3)
    assert results(found) == expected
    assert np.count_nonzero(found.pools[0].table) == found.states


@pytest.mark.slow
@pytest.mark.parametrize("memory", [1, 2**12, 2**20, 2**22])
def test_memory_limit_ends_the_search_at_the_same_point(memory):
    one, *several = (search(BUGGY, workers=workers, memory=memory, keep_going=True) for workers in (1, 2, 17))
    assert (one.stopped, bool(one.broken)) == ("out of memory", memory >= 2**20)
    for found in several:
        assert results(found) == results(one)
        assert found.pools[0].known <= found.pools[0].most
    if memory > 1:
        within = search(BUGGY, depth=one.depth, keep_going=True)
        assert (one.states, one.frontier, one.hash) == (within.states, within.frontier, within.hash)


@pytest.mark.slow
def test_threads_that_insert_the_same_states_at_once_store_each_once():
    kernels, count = Kernels(MODEL), 200_000
    machine, rows = kernels.load(), np.arange(count, dtype=np.uint64)
    expected = sum(contribution(mix((number,))) for number in range(count)) % 2**64
    together = threading.Barrier(2)

    def insert(shared):
        together.wait()
        shared.insert(machine, rows, rows.astype(np.uint32))

    with ThreadPoolExecutor(2) as threads:
        for _ in range(20):
            shared = pool.Pool(kernels.layout, 2 * count, kernels.instances)
            shared.make_room(machine, 2 * count)
            list(threads.map(insert, [shared] * 2))
            assert (shared.known, int(shared.total[0])) == (count, expected)
            assert np.array_equal(shared.store[:count], shared.parents[:count])


def fail_once(monkeypatch, error, *, on_main_thread):
    """Make one thread raise an error in the middle of the search."""
    expand, raised = pool.Expander.expand, threading.Event()

    def failing(self, machine, states):
        if self.first > 100_000 and not raised.is_set():
            if (threading.current_thread() is threading.main_thread()) == on_main_thread:
                raised.set()
                raise error
            raised.wait(0.1)  # leave a slice to the other thread
        return expand(self, machine, states)

    monkeypatch.setattr(pool.Expander, "expand", failing)


@pytest.mark.slow
@pytest.mark.parametrize("workers", [1, 3])
def test_ctrl_c_keeps_every_state_within_the_reported_depth(monkeypatch, workers):
    before = set(threading.enumerate())
    fail_once(monkeypatch, KeyboardInterrupt, on_main_thread=True)
    found = search(MODEL, workers=workers)
    assert found.stopped == "interrupted"
    assert set(threading.enumerate()) <= before
    within = alone(depth=found.depth)
    assert within["states"] <= found.states <= alone(depth=found.depth + 1)["states"]
    reached = {name: steps for name, steps in within["witnesses"].items() if steps is not None}
    assert reached
    assert reached.items() <= results(found)["witnesses"].items()


@pytest.mark.slow
@pytest.mark.parametrize("on_main_thread", [False, True])
def test_search_in_which_a_worker_dies_has_no_result(monkeypatch, on_main_thread):
    before = set(threading.enumerate())
    fail_once(monkeypatch, OSError("the worker died"), on_main_thread=on_main_thread)
    with pytest.raises(OSError, match="the worker died"):
        search(MODEL, workers=2)
    assert set(threading.enumerate()) <= before


@pytest.mark.slow
def test_liveness_is_independent_of_the_number_of_workers():
    switches = frozenset({"stay-away", "without-disabled_is_evidence"})
    model = build("protocol", {"writes": 1, "elections": 15, "faults": 1}, switches)
    one, three = (
        [(stall.what, stall.states, len(stall.trace.steps)) for stall in check(search(model, workers=n))]
        for n in (1, 3)
    )
    assert one == three != []
