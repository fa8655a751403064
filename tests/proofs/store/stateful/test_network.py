"""The simulated network reorders messages only where a fault says so."""

import math
from functools import partial
from random import Random

import pytest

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
