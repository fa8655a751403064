"""ReferenceCluster loses no file in a refused rename, and has none of the faults F51 to F54.

Each test lets its fault strike at every moment of one call.
"""

from contextlib import contextmanager, suppress
from functools import partial
from itertools import count, product

import pytest

from hammer2_cluster.reference import NoQuorumError, NoSpaceError, ReferenceCluster, UnknownOutcomeError
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.disk import Phase
from hammer2_cluster.reference.inspection import disks_of, engine_of
from hammer2_cluster.storage.device.device import FullError, ReadError, WriteError
from tests.support.reference_kit import assert_healthy

pytestmark = pytest.mark.slow
REFUSALS = (NoQuorumError, NoSpaceError, UnknownOutcomeError)
NAMES = [b"%d" % number for number in range(7)]
"""With the first file, they fill the root's block table."""
OLD_KEY, NEW_KEY = op.dirhash(b"0"), op.dirhash(b"0") ^ 1 << 40


@contextmanager
def started(masters, names=NAMES, **options):
    with ReferenceCluster(masters, clients=1, **options) as cluster:
        with cluster.lock_directory() as directory:
            for name in names:
                directory.create(name, b"old")
        cluster.restart()  # empties the caches
        cluster.lock_directory().unlock()
        yield cluster


def fail_once(cluster, node, phases, error, number):
    """Let a node's disk fail at one of its next calls. The result counts those."""
    calls = count()

    def on_phase(phase):
        if phase in phases and next(calls) == number:
            raise error("a transient error")

    disks_of(cluster)[node].on_phase = on_phase
    return calls


def entries_after_recovery(cluster):
    cluster.cancel_planned_failures()
    for node, disk in enumerate(disks_of(cluster)):
        disk.on_phase = lambda _: None
        if not disk.has_power:
            cluster.reconnect(node)
    for node in [*range(len(cluster.nodes))] * 2:
        cluster.resync(node)
    assert_healthy(cluster)
    return cluster.entries(0)


def under_a_lock(cluster, change):
    """Return whether the change has succeeded. The lock commits whatever a refused operation has left."""
    with suppress(*REFUSALS):
        with cluster.lock_directory() as directory:
            error = change(directory)
        return not error
    return False


def rename_by_name(directory):
    directory.rename(b"0", b"moved")


def find(directory, key):
    parent = directory.call(op.lookup_init, directory.cluster, 0)
    return parent, parent and directory.call(op.lookup, parent, 0, key, key, op.Lookup.ALWAYS)[0]


def rename_by_operations(directory, key=NEW_KEY):
    parent, entry = find(directory, OLD_KEY)
    if entry is None or directory.call(op.delete, parent, entry, 0):
        return True
    directory.call(op.lookup, parent, 0, key, key, 0)
    return directory.call(op.rename, parent, entry, 0, (key, 0))


def create(directory):
    parent, _ = find(directory, 100)
    error, _ = directory.call(op.create, None, parent, None, 100, 0, op.BrefType.DATA, 1024, 0)
    return error


def after_each_cut(masters, change):
    for messages in count():
        with started(masters, links=True) as cluster:
            cluster.cut(masters - 1, after=messages)
            succeeded = under_a_lock(cluster, change)
            if cluster.planned_cuts:
                return
            yield succeeded, entries_after_recovery(cluster)


def after_each_error(masters, phases, error, change):
    for number in count():
        with started(masters) as cluster:
            calls = fail_once(cluster, 0, phases, error, number)
            succeeded = under_a_lock(cluster, change)
            if next(calls) <= number:
                return
            yield succeeded, entries_after_recovery(cluster)


WRITES = (Phase.WRITE, Phase.BLOCKS, Phase.HEADER, Phase.CONFIRMATION)
SWEEPS = {
    "cut": partial(after_each_cut, 2),
    "read error": partial(after_each_error, 2, [Phase.READ], ReadError),
    "write error": partial(after_each_error, 2, WRITES, WriteError),
}


@pytest.mark.parametrize("rename", [rename_by_name, rename_by_operations])
@pytest.mark.parametrize("fault", [pytest.param("cut", marks=pytest.mark.long), "read error", "write error"])
def test_a_refused_rename_leaves_the_file_under_exactly_one_name(fault, rename):
    outcomes = [*SWEEPS[fault](rename)]
    assert not all(succeeded for succeeded, _ in outcomes)
    for _, entries in outcomes:
        assert [*entries.values()].count(b"old") == len(NAMES)


@pytest.mark.parametrize("masters", [1, 3])
def test_an_unlock_commits_no_delete_whose_rename_could_not_read_the_new_table(masters):
    names, outcomes = [b"%d" % number for number in range(30)], set()
    for number in range(5):
        with started(masters, names) as cluster:
            for node in range(masters // 2 + 1):
                fail_once(cluster, node, [Phase.READ], ReadError, number)
            outcomes.add(under_a_lock(cluster, partial(rename_by_operations, key=op.dirhash(b"17") + 1)))
            assert [*entries_after_recovery(cluster).values()].count(b"old") == len(names)
    assert outcomes == {False, True}


@pytest.mark.long
def test_a_node_that_is_cut_off_during_a_search_hides_no_new_file():
    def create_and_list(directory):
        directory.create(b"new")
        listings.append(directory.entries())

    listings = []
    assert len([*after_each_cut(1, create_and_list)]) > len(NAMES)
    assert {frozenset(entries) for entries in listings} == {frozenset([b"file", b"new", *NAMES])}


def test_a_creation_that_one_of_two_masters_has_no_space_for_leaves_equal_tids(monkeypatch):
    def allocate(radix):
        if next(calls) == number:
            raise FullError("the disk is full")
        return real(radix)

    for number in count():
        with started(2) as cluster:
            volume, calls = engine_of(cluster).roots()[1].volume, count()
            real = volume.allocate
            monkeypatch.setattr(volume, "allocate", allocate)
            succeeded = under_a_lock(cluster, create)
            if next(calls) <= number:
                break
            assert not succeeded
            assert entries_after_recovery(cluster).keys() >= {*NAMES}
    assert number > 1


@pytest.mark.parametrize("masters", [1, 3])
def test_a_new_file_that_a_node_could_not_write_is_never_read_unfilled(masters):
    def create_and_read(directory):
        directory.create(b"new", b"data")
        assert directory.read(b"new") == b"data"

    outcomes = [*after_each_error(masters, WRITES, WriteError, create_and_read)]
    assert outcomes
    for succeeded, entries in outcomes:
        assert entries.get(b"new") == b"data" or (b"new" not in entries and not succeeded)


def delete(directory):
    parent, entry = find(directory, OLD_KEY)
    return entry is None or directory.call(op.delete, parent, entry, 0)


def after_two_read_errors(reads):
    """Return whether a delete has succeeded, and whether the file is left."""
    with started(3) as cluster:
        for node, number in enumerate(reads):
            fail_once(cluster, node, [Phase.READ], ReadError, number)
        succeeded = under_a_lock(cluster, delete)
        entries = entries_after_recovery(cluster)
        assert entries.keys() >= {*NAMES[1:]}
        return succeeded, b"0" in entries


def test_two_read_errors_in_a_delete_cost_no_file_and_no_quorum():
    outcomes = {after_two_read_errors(reads) for reads in product(range(4), repeat=2)}
    assert outcomes == {(True, False), (False, True)}
