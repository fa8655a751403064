"""The CPU time of each call of ``ReferenceCluster``, at its usual size and at ten times that, and its memory."""

import gc
import time
import tracemalloc
from collections.abc import Callable, Iterator
from functools import partial

import hammer2_cluster.reference.operations as op
from bench import Figure
from hammer2_cluster.reference import LockedDirectory, ReferenceCluster

USUAL = 12
SLAVE = SOFT_MASTER = 3
Job = Callable[[ReferenceCluster, list[bytes]], Callable[[], object]]
"""Prepares a cluster for so many names, and returns the work to time."""


def _write(cluster: ReferenceCluster, data: bytes = b"x") -> None:
    with cluster.lock() as file:
        file.modify(data)


def _read(cluster: ReferenceCluster) -> None:
    cluster.lock(shared=True).unlock()


def _roll_back(cluster: ReferenceCluster) -> None:
    file = cluster.lock()
    file.modify(b"y")
    file.rollback()


def _fail_and_resync(cluster: ReferenceCluster) -> None:
    cluster.fail(2)
    _write(cluster)
    cluster.reconnect(2)
    if not cluster.resync(2):
        raise AssertionError("the master has not caught up")


def _restart(cluster: ReferenceCluster) -> None:
    cluster.restart()
    _write(cluster)


def _write_softly(cluster: ReferenceCluster) -> None:
    with cluster.lock(soft=SOFT_MASTER) as file:
        file.modify(b"soft")
    cluster.merge(SOFT_MASTER)


def _snapshot(directory: LockedDirectory, name: bytes) -> None:
    directory.call(op.snapshot, directory.cluster, name.decode())


def _look_up(directory: LockedDirectory, name: bytes) -> None:
    parent = directory.call(op.lookup_init, directory.cluster, 0)
    found, _ = directory.call(op.lookup, parent, 0, op.dirhash(name), op.dirhash(name), 0)
    directory.call(op.unlock, found)
    directory.call(op.lookup_done, parent)


def _for_each(call: Callable[[LockedDirectory, bytes], object], cluster: ReferenceCluster, names: list[bytes]) -> None:
    with cluster.lock_directory() as directory:
        for name in names:
            call(directory, name)


def _repeated(call: Callable[[ReferenceCluster], object]) -> Job:
    """The job is one call for each name."""
    return lambda cluster, names: lambda: [call(cluster) for _ in names]


def _under_one_lock(call: Callable[[LockedDirectory, bytes], object]) -> Job:
    return lambda cluster, names: partial(_for_each, call, cluster, names)


def _with_entries(job: Job) -> Job:
    def prepare(cluster: ReferenceCluster, names: list[bytes]) -> Callable[[], object]:
        _for_each(LockedDirectory.create, cluster, names)
        return job(cluster, names)

    return prepare


def _beside_a_late_node(work: Callable[[ReferenceCluster, list[bytes]], object]) -> Job:
    """The work begins with a write to the file, which waits behind the reader at one master."""

    def run(cluster: ReferenceCluster, names: list[bytes]) -> None:
        _write(cluster)  # the slave is then outdated, so the reader takes a master
        with cluster.lock_read_only(1):
            work(cluster, names)

    return lambda cluster, names: partial(run, cluster, names)


def _write_and_read(cluster: ReferenceCluster, names: list[bytes]) -> None:
    _write(cluster)
    for _ in names:
        _read(cluster)


def _write_and_create(cluster: ReferenceCluster, names: list[bytes]) -> None:
    with cluster.lock_directory() as directory:
        directory.modify(b"file", b"y")
        for name in names:
            directory.create(name)


def _once(call: Callable[[ReferenceCluster], object]) -> Job:
    return lambda cluster, _names: partial(call, cluster)


def _beside_snapshots(cluster: ReferenceCluster, names: list[bytes]) -> Callable[[], object]:
    _for_each(_snapshot, cluster, names[::2])
    return partial(_fail_and_resync, cluster)


def _list(cluster: ReferenceCluster) -> None:
    with cluster.lock_directory(shared=True) as directory:
        directory.entries()


_SOFT = _repeated(_write_softly)
JOBS: dict[str, Job] = {
    "commits": _repeated(_write),
    "shared locks": _repeated(_read),
    "read-only locks": _repeated(lambda cluster: cluster.lock_read_only().unlock()),
    "rollbacks": _repeated(_roll_back),
    "failures with a resync": _repeated(_fail_and_resync),
    "restarts": _repeated(_restart),
    "soft writes with a merge": _SOFT,
    "create": _under_one_lock(LockedDirectory.create),
    "read": _with_entries(_under_one_lock(LockedDirectory.read)),
    "modify": _with_entries(_under_one_lock(lambda directory, name: directory.modify(name, b"y"))),
    "rename": _with_entries(_under_one_lock(lambda directory, name: directory.rename(name, name + b"'"))),
    "delete": _with_entries(_under_one_lock(LockedDirectory.delete)),
    "call of lookup": _with_entries(_under_one_lock(_look_up)),
    "call of snapshot": _under_one_lock(_snapshot),
    "a list of the entries": _with_entries(_once(_list)),
    "a copy of the entries": _with_entries(_once(lambda cluster: cluster.resync(SLAVE))),
    "a look at each disk": _with_entries(_once(lambda cluster: (repr(cluster), cluster.leaks(), cluster.snapshots(0)))),
    "a resync of one change beside snapshots": _with_entries(_beside_snapshots),
    "shared locks beside a late node": _beside_a_late_node(_write_and_read),
    "create beside a late node": _beside_a_late_node(_write_and_create),
}


def seconds(job: Job, size: int) -> float:
    """Return the CPU time of a job on a new cluster."""
    with ReferenceCluster(soft_masters=1) if job is _SOFT else ReferenceCluster(slaves=1) as cluster:
        work = job(cluster, [b"f%d" % number for number in range(size)])
        began = time.process_time()
        work()
        return time.process_time() - began


def _bytes_kept(call: Callable[[ReferenceCluster], object]) -> float:
    """Return the growth of the memory for each call, after the caches have filled."""
    sizes = []
    with ReferenceCluster() as cluster:
        tracemalloc.start()
        for _ in range(2):
            for _ in range(5 * USUAL):
                call(cluster)
            gc.collect()
            sizes.append(tracemalloc.get_traced_memory()[0])
        tracemalloc.stop()
    return (sizes[1] - sizes[0]) / (5 * USUAL)


def figures() -> Iterator[Figure]:
    """Measure each job at both sizes, and the memory that a remount keeps."""
    for name, job in JOBS.items():
        usual, larger = (min(seconds(job, size) for _ in range(3)) for size in (USUAL, 10 * USUAL))
        yield Figure(f"{name}, size {USUAL}", 1000 * usual, "ms")
        yield Figure(f"{name}, at ten times that size", larger / usual, "times", at_most=15)
    for name, call in ("rollback", _roll_back), ("resync", _fail_and_resync), ("restart", _restart):
        yield Figure(f"memory kept by each {name}", _bytes_kept(call) / 1000, "kB", at_most=5)
