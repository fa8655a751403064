"""The parts of a reference cluster that its checkers see, but its users do not."""

from collections.abc import Hashable, Sequence
from copy import copy

from hammer2_cluster.reference.cluster import ReferenceCluster
from hammer2_cluster.reference.contents import elements_in, miscounts_in
from hammer2_cluster.reference.disk import Disk
from hammer2_cluster.reference.stepping import SteppedEngine


def disks_of(cluster: ReferenceCluster) -> Sequence[Disk]:
    """Return the disk of each node."""
    return cluster._disks  # noqa: SLF001 - private to this package


def engine_of(cluster: ReferenceCluster) -> SteppedEngine:
    """Return the present engine. A restart replaces it."""
    return cluster._engine  # noqa: SLF001 - private to this package


def restart_from(cluster: ReferenceCluster, other: ReferenceCluster) -> None:
    """Restart a cluster from copies of the disks of another, which may be closed."""
    for disk, original in zip(disks_of(cluster), disks_of(other), strict=True):
        disk.durable = original.durable
    cluster._snapshot_ids = copy(other._snapshot_ids)  # noqa: SLF001 - private to this package
    cluster.restart()


def trees_of(cluster: ReferenceCluster, node: int) -> Hashable:
    """Return each element of the directory and of the snapshots on a node's disk, with its tid and its attributes."""
    return tuple(sorted(elements_in(disks_of(cluster)[node].durable).items()))


def miscounts_of(cluster: ReferenceCluster, node: int) -> tuple[str, ...]:
    """Describe the blocks on a node's disk that have a wrong reference count."""
    return miscounts_in(disks_of(cluster)[node].durable)
