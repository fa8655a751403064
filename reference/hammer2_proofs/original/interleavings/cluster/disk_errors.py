"""Transient disk errors of a node that stays up, and the pause of the resync worker that would evict that node."""

from collections.abc import Callable
from itertools import count
from typing import Any, Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.reference import NodeState, ReferenceCluster
from hammer2_cluster.reference.inspection import engine_of
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.storage.tree.inode_data import TABLE_AT
from hammer2_proofs.original.interleavings.cluster.failing_disk import FailingDisk
from hammer2_proofs.original.interleavings.failures import Failure, failure_of

_FLIPPED_BIT: Final = 8 * TABLE_AT
"""The first bit of a small file, so that a flip that passes its check code shows as wrong data."""


def plan_disk_error(engine: Engine[Any], node: int, kind: str, after: int = 0) -> None:
    """Let one access of a disk fail, after so many of its kind have passed. This replaces the node's earlier plan."""
    cancel_disk_error(engine, node)
    _faults_of(engine, node).append(Fault(Kind(kind), times=1, after=after, bit=_FLIPPED_BIT))


def cancel_disk_error(engine: Engine[Any], node: int) -> None:
    """Take back an error that has not struck yet."""
    _faults_of(engine, node)[:] = [fault for fault in _faults_of(engine, node) if not fault.times]


def is_faulted(engine: Engine[Any], node: int) -> bool:
    """Return whether an error has struck a node since ``forget_disk_errors``."""
    disk = deref(engine.devices[node]).below
    if isinstance(disk, FailingDisk) and disk.errors:
        return True
    return any(not fault.times for fault in _faults_of(engine, node))


def is_down_or_faulted(cluster: ReferenceCluster, node: int) -> bool:
    """Return whether a call that needs this one node may fail."""
    return cluster.nodes[node].state is NodeState.FAILED or is_faulted(engine_of(cluster), node)


def forget_disk_errors(engine: Engine[Any], node: int) -> None:
    """Let the errors that have struck a node excuse nothing any more, unless its root has one until the next lock."""
    if not engine.failures.root(node).error:
        _faults_of(engine, node)[:] = [fault for fault in _faults_of(engine, node) if fault.times]
        if isinstance(disk := deref(engine.devices[node]).below, FailingDisk):
            disk.forget_errors()


def first_failure(run: Callable[[int], bool], source: str) -> Failure | None:
    """Let each access of a disk fail in turn, and return the first failure, if any.

    run: lets an error strike after so many accesses, and returns whether it has. source: a program for its object.
    """
    results: list[bool] = []
    for after in count():
        if failure := failure_of(lambda: results.append(run(len(results))), f"{source}.run(after={after})"):
            return failure
        if not results[-1]:
            break
    return None


def _faults_of(engine: Engine[Any], node: int) -> list[Fault]:
    return deref(engine.devices[node]).faults


def pause_worker(engine: Engine[Any], node: int) -> None:
    """Keep a master's worker from beginning any work, as a slow thread does."""
    engine.failures.lend(node)


def resume_worker(engine: Engine[Any], node: int) -> None:
    """Let a paused worker go on with the next step."""
    engine.failures.take_back(node)
