"""The checks of read-only locks on the reference cluster. The common invariants check the data that they show."""

from collections.abc import Iterable
from typing import Final

from hammer2_cluster import reference
from hammer2_cluster.reference import FILE_NAME, NodeState, NoQuorumError, NotFoundError, WouldBlockError
from hammer2_cluster.reference.contents import elements_in, listed_name
from hammer2_cluster.reference.inspection import disks_of
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_proofs.original.interleavings.cluster.disk_errors import is_down_or_faulted
from hammer2_proofs.original.interleavings.invariants import violation
from hammer2_proofs.original.interleavings.subject import majority_of
from hammer2_spec.vocabulary import PfsType

RETAINS: Final = "a_read_only_lock_retains_a_complete_member"
PREFERS: Final = "a_read_only_lock_prefers_a_cache_and_a_slave"
NO_ABSENCE: Final = "a_miss_never_means_absence"


def _nodes_of(cluster: reference.ReferenceCluster, pfs_type: PfsType, *states: NodeState) -> list[int]:
    return [number for number, node in enumerate(cluster.nodes) if node.type == pfs_type and node.state in states]


def _version_on(cluster: reference.ReferenceCluster, node: int, name: bytes) -> tuple[int, int] | None:
    """Return the key and the tid of an entry on a node's disk."""
    elements = elements_in(disks_of(cluster)[node].durable)[dirhash(LABEL)].below or ()
    named = (each for each in elements if each.content and listed_name(each.key, each.content) == name)
    return next(((each.key, each.tid) for each in named), None)


def is_idle(cluster: reference.ReferenceCluster) -> bool:
    """Return whether no lock and no resync can keep a new lock from a node."""
    return not cluster.locks and all(node.state is not NodeState.RESYNCING for node in cluster.nodes)


def check_members(cluster: reference.ReferenceCluster, lock: reference.ReadOnlyLock) -> None:
    """A lock has at most one error-free member that is no cache, and a focus exactly while it has that one."""
    members = [node for node, chain in lock.cluster.members() if not chain.error]
    complete = [node for node in members if cluster.nodes[node].type != PfsType.CACHE]
    is_served = lock.focus in members if complete else lock.focus is None
    if complete != ([] if lock.retained is None else [lock.retained]) or not is_served:
        raise violation(RETAINS, f"client {lock.client} has the members {members} and the focus {lock.focus}")


def check_loss(cluster: reference.ReferenceCluster, retained: int) -> None:
    """A lock loses a slave only by its fault. Other members also remount, to discard a write or to take a soft one."""
    node = cluster.nodes[retained]
    if node.type == PfsType.SLAVE and not is_down_or_faulted(cluster, retained):
        raise violation(RETAINS, f"a lock has lost slave {retained}, which is {node.state}")


def check_choice(cluster: reference.ReferenceCluster, lock: reference.ReadOnlyLock, name: bytes = FILE_NAME) -> None:
    """A lock on an idle cluster takes a slave in sync, and a cache exactly if that has the same version."""
    if lock.retained is None:
        return
    slaves = _nodes_of(cluster, PfsType.SLAVE, NodeState.IN_SYNC)
    if lock.retained not in slaves and not all(is_down_or_faulted(cluster, slave) for slave in slaves):
        raise violation(PREFERS, f"node {lock.retained} is retained, although slaves {slaves} are in sync")
    caches = _nodes_of(cluster, PfsType.CACHE, NodeState.IN_SYNC, NodeState.OUT_OF_SYNC)
    version = _version_on(cluster, lock.retained, name)
    current = [cache for cache in caches if _version_on(cluster, cache, name) == version]
    may_pass_over = all(is_down_or_faulted(cluster, cache) for cache in current)
    if lock.focus not in ([*current, lock.retained] if may_pass_over else current):
        raise violation(PREFERS, f"the focus is node {lock.focus}, and caches {current} have the version")


def read_entries(cluster: reference.ReferenceCluster, client: int, names: Iterable[bytes]) -> None:
    """Lock each name read-only. It must have the content that a majority of the masters has, or be absent there."""
    for name in names:
        was_idle = is_idle(cluster)
        try:
            with cluster.lock_read_only(client, name=name) as lock:
                check_members(cluster, lock)
                if was_idle:
                    check_choice(cluster, lock, name)
                data = lock.data
        except NotFoundError:
            data = None
        except NoQuorumError, WouldBlockError:
            return
        masters = _nodes_of(cluster, PfsType.MASTER, *NodeState)
        stored = [cluster.entries(master).get(name) for master in masters]
        if stored.count(data) < majority_of(len(masters)):
            raise violation(NO_ABSENCE, f"{name!r} is read as {data!r}, but the masters have {stored}")
