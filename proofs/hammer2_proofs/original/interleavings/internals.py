"""The parts of a reference cluster that the invariants read, and that its users do not need."""

from hammer2_cluster.reference import LockedFile, ReferenceCluster
from hammer2_cluster.reference.contents import Version, data_in
from hammer2_cluster.reference.stepping import SteppedEngine
from hammer2_cluster.store.tree.promises import EPOCH_BITS
from hammer2_proofs.support.references import unaccounted


def engine_of(cluster: ReferenceCluster) -> SteppedEngine:
    """Return the engine that a cluster runs."""
    return cluster._engine  # noqa: SLF001 - it is private to users, not to its checker


def locked_copies(file: LockedFile) -> dict[int, Version]:
    """Return the file as each node that has granted the lock holds it in memory."""
    return {
        node: Version(chain.bref.mirror_tid, data_in(chain.data))
        for node, chain in file.cluster.members()
        if chain.data is not None and not chain.error
    }


def is_late(cluster: ReferenceCluster, node: int) -> bool:
    """Return whether a node has steps that wait behind a client's lock."""
    return engine_of(cluster).runner.nodes[node].owes > 0


def is_first_of_session(tid: int) -> bool:
    """Return whether a tid is that of the version which a session has adopted, before any commit of its own."""
    return tid % (1 << EPOCH_BITS) == 0


def leaks(cluster: ReferenceCluster) -> list[str]:
    """Describe the locks and references on the mounted nodes that an idle cluster does not explain."""
    engine = engine_of(cluster)
    roots = [engine.failures.root(node) for node in range(len(engine.disks)) if engine.failures.is_mounted(node)]
    return list(unaccounted([root.volume for root in roots], roots, [client.root for client in engine.clients]))


def cancel_planned_faults(cluster: ReferenceCluster) -> None:
    """Take back each ``fail`` whose phase has not come yet."""
    for disk in engine_of(cluster).disks:
        disk.fails_during = None
