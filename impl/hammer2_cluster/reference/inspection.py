"""The parts of a reference cluster that its checkers see, but its users do not."""

from collections.abc import Hashable, Sequence
from functools import partial
from typing import Any, Final

from hammer2_cluster.reference.cluster import ReferenceCluster
from hammer2_cluster.reference.contents import elements_in, miscounts_in
from hammer2_cluster.reference.deadlocks import waits_and_locks
from hammer2_cluster.reference.disk import Disk, Image
from hammer2_cluster.reference.stepping import CALLER, SteppedEngine

NO_DEADLOCK: Final = "no step ends in a deadlock"


class StrictCluster(ReferenceCluster):
    """A step raises AssertionError after a deadlock, or if a commit leaves a node out for its content.

    A remount and a resync would hide those bugs.
    """

    def _start_engine(self, clients: int) -> None:
        super()._start_engine(clients)
        self._engine.checks.append(partial(_require_no_difference, self._engine.differences))
        self._engine.checks.append(partial(_require_no_deadlock, self._engine))


def _require_no_difference(differences: list[str]) -> None:
    if differences:
        first = differences[0]
        differences.clear()
        raise AssertionError(first)


def _require_no_deadlock(engine: SteppedEngine) -> None:
    """A wait at a node that no unlock can end is a deadlock too, even if no remount has ended it."""
    lines = engine.deadlocks[:1]
    engine.deadlocks.clear()
    if not any(wait is not None and wait.why == CALLER for wait in engine.runner.waits_of_clients()):
        for node in engine.runner.nodes:
            if node.waiting_clients():
                lines += waits_and_locks(node, engine.failures.root(node.number))
    if lines:
        error = AssertionError("\n".join([f"{NO_DEADLOCK}:", *lines]))
        vars(error)["rule"] = NO_DEADLOCK  # it identifies the failure while a run is shortened
        raise error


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
