"""Each client has its own marks, which keep a write within one transaction, and do not outlast it."""

from contextlib import contextmanager, suppress
from functools import partial
from itertools import count, product

import pytest

from hammer2_cluster.reference import NoQuorumError, ReferenceCluster, UnknownOutcomeError
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.disk import Phase
from hammer2_cluster.reference.inspection import disks_of
from hammer2_cluster.storage.device.device import ReadError

pytestmark = pytest.mark.slow


@contextmanager
def with_read_errors(*failing_reads, **options):
    """Let one read of each of the first masters fail. The slave's unfinished resync delays their eviction."""
    with ReferenceCluster(slaves=1, clients=1, **options) as cluster:
        with cluster.lock_directory() as directory:
            directory.create(b"a", b"old")
            directory.create(b"z", b"old")
        cluster.restart()  # empties the caches
        cluster.lock_directory().unlock()
        cluster.resync(3, halfway=True)
        for node, failing_read in enumerate(failing_reads):
            disks_of(cluster)[node].on_phase = partial(fail_once, failing_read, count(1))
        yield cluster


def fail_once(failing_read, reads, phase):
    if phase is Phase.READ and next(reads) == failing_read:
        raise ReadError("a transient error")


def after_a_write_and_a_rename(failing_read, **options):
    with with_read_errors(failing_read, **options) as cluster:
        with cluster.lock_directory() as directory:
            directory.modify(b"a", b"new")
            directory.rename(b"a", b"b")
        with cluster.lock_directory(shared=True) as directory:
            return directory.read(b"b")


@pytest.mark.parametrize(("options", "contents"), [({}, {b"new"}), ({"semantics": "-marked_nodes"}, {b"new", b"old"})])
def test_only_the_marks_keep_a_write_from_a_transient_read_error(options, contents):
    assert {after_a_write_and_a_rename(read, **options) for read in range(1, 7)} == contents


def after_two_writes(*failing_reads):
    """Return whether they were acknowledged, and how many masters have both."""
    with with_read_errors(*failing_reads) as cluster:
        is_acknowledged = False
        with suppress(NoQuorumError, UnknownOutcomeError):
            with cluster.lock_directory() as directory:
                directory.modify(b"z", b"new")
                directory.modify(b"a", b"new")
            is_acknowledged = True
        return is_acknowledged, sum(
            cluster.entries(node).items() >= {(b"a", b"new"), (b"z", b"new")} for node in range(3)
        )


def test_two_masters_that_each_miss_a_write_make_no_majority():
    results = [after_two_writes(*reads) for reads in product([4, 5, 99], repeat=2)]
    assert {is_acknowledged for is_acknowledged, _ in results} == {False, True}
    assert all(masters >= 2 for is_acknowledged, masters in results if is_acknowledged)


def test_create_accepts_the_pfs_of_a_chain():
    with ReferenceCluster() as cluster, cluster.lock_directory() as directory:
        parent = directory.call(op.lookup_init, directory.cluster, 0)
        error, entry = directory.call(op.create, parent.focus.pmp, parent, None, 100, 0, op.BrefType.DATA, 1024, 0)
        assert (error, entry.focus.bref.key) == (0, 100)


def modify_the_focus_alone(cluster):
    with cluster.lock() as file:
        alone = file.call(op.from_chain, file.cluster.focus)
        marks_before = {*alone.pmp.behind}
        return marks_before, file.call(op.modify, alone, 0), {*file.cluster.pmp.behind}


def test_a_cluster_of_one_chain_shares_the_marks_of_its_transaction_and_of_no_other():
    with ReferenceCluster(masters=1, slaves=1) as cluster:
        for _ in range(2):
            assert modify_the_focus_alone(cluster) == (set(), 0, {1})
            assert cluster.resync(1)
            cluster.fail(0)
            cluster.reconnect(0)
            assert cluster.resync(0)
