"""The parts of a reference cluster that its checkers see, but its users do not."""

from collections.abc import Hashable, Iterator, Sequence
from functools import partial
from typing import Any, Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.reference.cluster import ReferenceCluster
from hammer2_cluster.reference.contents import elements_in, miscounts_in
from hammer2_cluster.reference.deadlocks import name_of
from hammer2_cluster.reference.disk import Disk, Image
from hammer2_cluster.reference.stepping import CALLER, SteppedEngine
from hammer2_cluster.runners.node import Node
from hammer2_cluster.storage.tree.chain import StoredChain

NO_DEADLOCK: Final = "no step ends in a deadlock"


class StrictCluster(ReferenceCluster):
    """A step raises AssertionError after a deadlock, or if a commit leaves a node out for its content.

    A resync would hide the second kind of bug.
    """

    allows_differences = False
    """For a caller that edits only some of the nodes."""

    def _start_engine(self, clients: int) -> None:
        super()._start_engine(clients)
        if not self.allows_differences:
            self._engine.checks.append(partial(_require_no_difference, self._engine.differences))
        self._engine.checks.append(partial(_require_no_deadlock, self._engine))


def _require_no_difference(differences: list[str]) -> None:
    if differences:
        first = differences[0]
        differences.clear()
        raise AssertionError(first)


def _require_no_deadlock(engine: SteppedEngine) -> None:
    """A wait at a node is a deadlock if no client that has a lock there is free to release it."""
    is_any_free = any(wait is not None and wait.why == CALLER for wait in engine.runner.waits_of_clients())
    for node, root in engine.roots().items():
        if waiting := engine.runner.nodes[node].waiting_clients():
            holders = {holder for chain in root.top().subtree() for holder in chain.lock.holders}
            if holders <= waiting or not is_any_free:
                lines = _waits_and_locks(engine.runner.nodes[node], root)
                error = AssertionError("\n".join([f"{NO_DEADLOCK}:", *lines]))
                vars(error)["rule"] = NO_DEADLOCK  # it identifies the failure while a run is shortened
                raise error


def _waits_and_locks(node: Node, root: StoredChain) -> Iterator[str]:
    """Yield a line for each client that waits at a node, with the locks that it holds there."""
    names = {chain.name: chain.name.partition(": ")[2] for chain in root.top().subtree()}
    names |= {root.name: "the directory", deref(root.volume.super_root).name: "the super-root"}
    for client, wait in node.waits():
        held = [names[chain.name] for chain in root.top().subtree() if chain.lock.is_held_by(client)]
        wanted = next((plain for name, plain in names.items() if wait.why.endswith(name)), wait.why)
        holds = " and ".join(held) or "nothing"
        yield f"at node {node.number}, {name_of(client)} holds {holds}, and waits for {wanted}"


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
