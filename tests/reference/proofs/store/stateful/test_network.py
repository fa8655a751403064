"""The simulated network reorders messages only where a fault says so."""

import math
from functools import partial
from random import Random

import pytest

from hammer2_proofs.store.stateful.programs import Program
from hammer2_proofs.store.stateful.simulator.network import Network
from hammer2_proofs.store.stateful.simulator.scheduler import Scheduler


@pytest.mark.parametrize("bytes_per_second", [math.inf, 1e4])
def test_the_end_of_faults_keeps_the_order_of_messages(bytes_per_second):
    network = Network(Scheduler(Random(1)))
    network.routes[0, 0].bytes_per_second = bytes_per_second
    arrived = []
    for number in range(20):
        if number == 10:
            network.end_faults()
        network.carry(network.routes[0, 0], 1000, partial(arrived.append, number))
    network.scheduler.run(10)
    assert arrived == [*range(20)]


RESTART = ("crash", (1, "kill")), ("heal", ()), ("change", ("put", "bb", 200000))
RIVAL = ("change", ("put", "bb", 700, 1))


@pytest.mark.slow
def test_a_put_after_a_restart_must_release_its_lock(monkeypatch):
    steps = *RESTART, ("start", (0, "put", "aa", 200000, 0.3, None, "slow")), RIVAL
    program = Program((3, 0, 0, "network"), steps)
    assert program.failure() is None
    monkeypatch.setattr("hammer2_cluster.store.network.remote.RemoteNode.unlock", lambda *_, **__: None)
    assert "neither renewed nor released" in str(program.failure())
