"""A single-node filesystem uses no task and no queue (C08)."""

import threading

import pytest

from hammer2_cluster.replication.local import Store
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.runners.node import Node
from tests.support.sim_kit import FILES, devices_with
from tests.support.store_kit import content_of, mounted, put


@pytest.mark.claims("C08")
def test_single_node_needs_no_task_and_no_queue(monkeypatch: pytest.MonkeyPatch) -> None:
    def never(*_args: object, **_more: object) -> None:
        raise AssertionError("a task or a queue")

    devices = devices_with(1)
    monkeypatch.setattr(threading.Thread, "start", never)
    monkeypatch.setattr(Node, "accept", never)
    monkeypatch.setattr(FrontEnd, "ask", never)
    store = Store.open(devices, lambda: bytes(16))
    filesystem = mounted(store)
    put(store, filesystem, b"c", b"new")
    store.run(filesystem.flush())
    assert content_of(store, mounted(store)) == {**FILES, b"c": b"new"}
