"""Each client has its own marks, which keep a write within one transaction, and do not outlast it."""

import pytest

from hammer2_cluster.reference import ReferenceCluster
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.disk import Phase
from hammer2_cluster.reference.inspection import disks_of
from hammer2_cluster.storage.device.device import ReadError

pytestmark = pytest.mark.slow


def after_a_write_and_a_rename(failing_read, **options):
    """Return the file's content. The slave's unfinished resync keeps the workers from evicting master 0 in time."""
    with ReferenceCluster(slaves=1, clients=1, **options) as cluster:
        with cluster.lock_directory() as directory:
            directory.create(b"a", b"old")
        cluster.restart()  # empties the caches
        cluster.lock_directory().unlock()
        cluster.resync(3, halfway=True)
        phases = []

        def fail_once(phase):
            phases.append(phase)
            if phase is Phase.READ and phases.count(phase) == failing_read:
                raise ReadError("a transient error")

        disks_of(cluster)[0].on_phase = fail_once
        with cluster.lock_directory() as directory:
            directory.modify(b"a", b"new")
            directory.rename(b"a", b"b")
        with cluster.lock_directory(shared=True) as directory:
            return directory.read(b"b")


@pytest.mark.parametrize(("options", "contents"), [({}, {b"new"}), ({"semantics": "-marked_nodes"}, {b"new", b"old"})])
def test_only_the_marks_keep_a_write_from_a_transient_read_error(options, contents):
    assert {after_a_write_and_a_rename(read, **options) for read in range(1, 7)} == contents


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
