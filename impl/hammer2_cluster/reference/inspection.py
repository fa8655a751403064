"""The parts of a reference cluster that its checkers see, but its users do not."""

from collections.abc import Hashable, Sequence
from typing import Any, NamedTuple

from hammer2_cluster.reference.cluster import ReferenceCluster
from hammer2_cluster.reference.contents import elements_in, miscounts_in
from hammer2_cluster.reference.disk import Disk, Image
from hammer2_cluster.reference.stepping import SteppedEngine


class StrictCluster(ReferenceCluster):
    """A step raises AssertionError if a commit leaves a node out for its content. A resync would hide that bug."""

    def _start_engine(self, clients: int) -> None:
        super()._start_engine(clients)
        self._engine.observers.append(_NoDifferences(self._engine.differences))


class _NoDifferences(NamedTuple):
    differences: list[str]

    def before_a_step(self) -> None:
        """Only a step commits."""

    def after_a_step(self) -> None:
        if self.differences:
            first = self.differences[0]
            self.differences.clear()
            raise AssertionError(first)


class ClusterOnImages(StrictCluster):
    """Nodes that start from the images of an earlier cluster with the same types."""

    _first_snapshot_id = 1 << 64  # beyond those in the images

    def __init__(self, images: Sequence[Image], **options: Any) -> None:  # noqa: ANN401 - passed on unchanged
        self._images = images
        super().__init__(**options)

    def _new_disks(self) -> list[Disk]:
        return [Disk(image) for image in self._images]


def disks_of(cluster: ReferenceCluster) -> Sequence[Disk]:
    """Return the disk of each node."""
    return cluster._disks  # noqa: SLF001 - private to this package


def engine_of(cluster: ReferenceCluster) -> SteppedEngine:
    """Return the present engine. A restart replaces it."""
    return cluster._engine  # noqa: SLF001 - private to this package


def trees_of(cluster: ReferenceCluster, node: int) -> Hashable:
    """Return each element of the directory and of the snapshots on a node's disk, with its tid and its attributes."""
    return tuple(sorted(elements_in(disks_of(cluster)[node].durable).items()))


def miscounts_of(cluster: ReferenceCluster, node: int) -> tuple[str, ...]:
    """Describe the blocks on a node's disk that have a wrong reference count."""
    return miscounts_in(disks_of(cluster)[node].durable)
