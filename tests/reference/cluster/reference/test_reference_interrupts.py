"""Ctrl-C at any moment loses no acknowledged write, acknowledges no lost one, and leaves a cluster that serves."""

import gc
import sys
from contextlib import contextmanager
from random import Random

import pytest
from icontract import ViolationError

from hammer2_cluster.reference import ReferenceCluster
from hammer2_cluster.reference import operations as op
from tests.support.reference_kit import assert_healthy


def test_an_interrupted_callback_ends_only_its_lock(cluster):
    def interrupt(_):
        raise KeyboardInterrupt

    with cluster.lock_read_only(1) as reader:
        file = cluster.lock()
        file.modify(b"new")
        with pytest.raises(KeyboardInterrupt):
            file.call(op.load_async, file.cluster, interrupt, None)
        with pytest.raises(ViolationError, match="interrupted"):
            file.unlock()
        assert reader.data == b""
    with cluster.lock() as file:
        assert file.data == b""


@contextmanager
def interrupted_at(number):
    """Raise KeyboardInterrupt at the start of one of our functions, as a signal would. Yield the calls so far."""
    calls = []

    def trace(frame, _event, _argument):
        if (
            "hammer2_cluster" in frame.f_code.co_filename
            and frame.f_lineno == frame.f_code.co_firstlineno
            and frame.f_code.co_name != "<genexpr>"
        ):
            calls.append(frame.f_code)
            if len(calls) == number:
                raise KeyboardInterrupt

    before = sys.gettrace()
    gc.disable()  # Python ignores an interrupt in a finalizer
    sys.settrace(trace)
    try:
        yield calls
    finally:
        sys.settrace(before)
        gc.enable()


def run(number, links):
    with ReferenceCluster(soft_masters=1, links=links) as cluster:
        possible = {b""}
        is_reported = False
        try:
            with interrupted_at(number) as calls:
                cluster.fail(0)
                file = cluster.lock()
                possible.add(b"new")
                file.modify(b"new")
                file.unlock()
                possible = {b"new"}
                cluster.reconnect(0)
                cluster.resync(0)
                cluster.resync(3)
                soft = cluster.lock(soft=3)
                soft.modify(b"soft", base=soft.data)
                soft.unlock()
                possible.add(b"soft")
                cluster.merge(3)
                possible = {b"soft"}
                cluster.restart()
        except KeyboardInterrupt:
            is_reported = True
        assert is_reported == (len(calls) == number)
        for lock in cluster.locks:
            possible = {lock.data}
        for lock in (*cluster.locks, *cluster.soft_locks):
            lock.unlock()
        if cluster.nodes[0].state == "failed":
            cluster.reconnect(0)
        for node in [*range(4)] * 2:
            cluster.resync(node)
        assert cluster.nodes[0].data in possible
        assert_healthy(cluster)
        return len(calls)


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize("links", [False, True])
@pytest.mark.parametrize("runs", [pytest.param(10, marks=pytest.mark.slow), pytest.param(300, marks=pytest.mark.long)])
def test_an_interrupt_at_any_call_is_survived(runs, links):
    for number in Random(1).sample(range(1, run(0, links)), runs):
        run(number, links)
