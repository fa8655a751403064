"""The parts of a reference cluster that its checkers see, but its users do not."""

from collections.abc import Hashable, Sequence
from functools import partial
from typing import Any, Final

from hammer2_cluster.reference.cluster import ReferenceCluster
from hammer2_cluster.reference.contents import elements_in, miscounts_in
from hammer2_cluster.reference.disk import Disk, Image
from hammer2_cluster.reference.stepping import CALLER, SteppedEngine
from hammer2_cluster.runners.inline import Inline

NO_DEADLOCK: Final = "no step ends in a deadlock"


class StrictCluster(ReferenceCluster):
    """A step raises AssertionError after a deadlock, or if a commit leaves a node out for its content.

    A remount and a resync would hide those bugs.
    """

    def _start_engine(self, clients: int) -> None:
        super()._start_engine(clients)
        self._engine.checks.append(partial(_require_no_difference, self._engine.differences))
        self._engine.checks.append(partial(_require_no_deadlock, self._engine.deadlocks, self._engine.runner))


def _require_no_difference(differences: list[str]) -> None:
    if differences:
        first = differences[0]
        differences.clear()
        raise AssertionError(first)


def _require_no_deadlock(deadlocks: list[str], runner: Inline) -> None:
    """A wait at a node that no unlock can end is a deadlock too, even if no remount has ended it."""
    may_unlock = any(wait is not None and wait.why == CALLER for wait in runner.waits_of_clients())
    if not may_unlock and any(node.waiting_clients() for node in runner.nodes):
        deadlocks.append(runner.describe_waits())
    if deadlocks:
        error = AssertionError("\n".join([f"{NO_DEADLOCK}:", *deadlocks[0].split("; ")]))
        vars(error)["rule"] = NO_DEADLOCK  # it identifies the failure while a run is shortened
        deadlocks.clear()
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
