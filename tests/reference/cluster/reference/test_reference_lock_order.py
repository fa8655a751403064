"""Whatever order its callers lock in, a cluster without a fault has no deadlock, and keeps every master in sync."""

from contextlib import suppress
from random import Random

import pytest
from icontract import ViolationError

import hammer2_cluster.reference.operations as op
from hammer2_cluster.reference import KernelPanic, WouldBlockError
from hammer2_cluster.reference.inspection import ClusterOnImages, StrictCluster, disks_of

NAMES = [b"file", *(b"f%d" % number for number in range(11))]
"""Enough entries for indirect blocks, so that a lookup leaves the directory, and climbs back."""


@pytest.fixture(scope="module")
def images():
    with StrictCluster(slaves=1) as cluster:
        with cluster.lock_directory() as directory:
            for name in NAMES[1:]:
                directory.create(name, b"x")
        return [disk.durable for disk in disks_of(cluster)]


class Callers:
    """Four clients that take random locks, and make random calls under them."""

    def __init__(self, cluster, seed):
        self.cluster = cluster
        self.dice = Random(seed)
        self.held = {}
        self.log = []

    def step(self):
        client = self.dice.randrange(4)
        lock = next((lock for lock in self.cluster.locks if lock.client == client), None)
        with suppress(WouldBlockError, ViolationError, ValueError, KernelPanic):
            if lock is None:
                self.begin(client)
            elif lock.state == "held" and self.dice.random() < 0.85:
                self.call(lock, self.held.setdefault(lock, [lock.cluster]))
            else:
                self.do(f"client {client}", self.dice.choice([lock.unlock, lock.unlock, lock.rollback]))

    def do(self, who, method, *arguments, **options):
        self.log.append(f"{who}: {method.__name__} {[getattr(each, '__name__', each) for each in arguments]} {options}")
        return method(*arguments, **options)

    def begin(self, client):
        cluster, dice = self.cluster, self.dice
        if dice.random() < 0.05:
            self.do("the cluster", cluster.resync, 3)
        elif dice.random() < 0.4:
            self.do("the cluster", cluster.lock_read_only, client, name=dice.choice(NAMES[:1] * 8 + NAMES))
        else:
            lock = dice.choice([cluster.lock, cluster.lock_directory])
            self.do("the cluster", lock, client, shared=dice.random() < 0.4, queue=dice.random() < 0.2)

    def call(self, lock, held):
        dice = self.dice
        cluster = dice.choice(held)
        flags = dice.choice([0, op.Lookup.SHARED, op.Lookup.SHARED if lock.shared else 0])
        key = op.dirhash(dice.choice(NAMES[:1] * 8 + NAMES))
        calls = [(op.lookup_init, cluster, flags), (op.lookup, cluster, 0, key, key, flags)] * 2
        calls += [(op.lookup, cluster, 0, key, op.KEY_MAX, flags), (op.parent, cluster), (op.parent, cluster)]
        if cluster is not lock.cluster:
            calls.append((op.unlock, cluster))
        if not lock.shared:
            calls += [(op.modify, cluster, 0), (op.snapshot, cluster, f"s{len(self.log)}")]
        operation, *arguments = dice.choice(calls)
        result = self.do(f"client {lock.client}", lock.call, operation, *arguments)
        if operation is op.unlock:
            held.remove(cluster)
        elif operation is op.modify:
            lock.call(op.modsync, cluster)
        elif operation is op.lookup and result[0] is not None:
            held.append(result[0])
        elif operation in (op.lookup_init, op.parent) and result is not None:
            held.append(result)


def test_a_reader_climbs_only_while_it_is_alone():
    with StrictCluster() as cluster:
        with cluster.lock_read_only(0):
            reader = cluster.lock(1, shared=True)
            with pytest.raises(WouldBlockError, match="client 0"):
                reader.call(op.parent, reader.cluster)
        with cluster.lock(1, shared=True) as reader:
            assert reader.call(op.parent, reader.cluster).error == 0


def test_of_two_readers_that_ask_for_an_exclusive_lock_the_second_gets_it():
    with StrictCluster() as cluster:
        first, second = (cluster.lock_read_only(client) for client in (0, 1))
        with pytest.raises(WouldBlockError):
            first.call(op.lookup_init, first.cluster, 0)
        assert second.call(op.lookup_init, second.cluster, 0) is not None
        second.unlock()
        assert [node.state for node in cluster.nodes] == ["in sync"] * 3


def test_a_snapshot_of_the_volume_header_is_refused():
    with StrictCluster() as cluster, cluster.lock_directory() as directory:
        header = directory.call(op.parent, directory.call(op.parent, directory.cluster))
        with pytest.raises(ValueError, match="volume header"):
            directory.call(op.snapshot, header, "all")


def run(images, seed):
    with ClusterOnImages(images, slaves=1, clients=4) as cluster:
        cluster.lock().unlock()
        callers = Callers(cluster, seed)
        try:
            for _ in range(50):
                callers.step()
            while cluster.locks:
                with suppress(ViolationError):
                    callers.do("the end", callers.dice.choice(cluster.locks).unlock)
            assert [node.state for node in cluster.nodes[:3]] == ["in sync"] * 3
            assert (cluster.resync(3), cluster.late_nodes, cluster.leaks()) == (True, [], [])
        except Exception as error:
            error.add_note("\n".join([f"seed {seed}", *callers.log]))
            raise


@pytest.mark.parametrize(
    "seeds", [pytest.param(range(20), marks=pytest.mark.slow), pytest.param(range(20, 1000), marks=pytest.mark.long)]
)
def test_random_callers_leave_every_master_in_sync(images, seeds):
    for seed in seeds:
        run(images, seed)
