"""References and locks: of a whole cluster, and of a member that leaves it or is replaced."""

import icontract
from structures import Below, Chain, Cluster
from vote import resolve, trusted

from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, BrefType, ClusterFlag, Resolve


def is_locked(cluster: Cluster) -> bool:
    """Return whether the cluster holds the locks of its members."""
    return cluster.flags & ClusterFlag.LOCKED != 0


def allocate_like(below: Below, model: Cluster) -> Cluster:
    """Return a cluster of the same PFS, with one reference and as many empty slots."""
    cluster = below.kmalloc()
    cluster.pmp = model.pmp
    cluster.nchains = model.nchains
    cluster.refs = 1
    return cluster


def from_chain(below: Below, chain: Chain) -> Cluster:
    """Return a cluster of one locked chain, which takes over the caller's reference and lock."""
    cluster = below.kmalloc()
    cluster.pmp = chain.pmp
    cluster.nchains = 1
    cluster.refs = 1
    cluster.array[0].chain = chain
    cluster.focus = 0
    cluster.ddflag = int(chain.bref.type == BrefType.INODE)  # F32: a new cluster knows whether it holds inodes
    cluster.flags = ClusterFlag.LOCKED | ClusterFlag.MSYNCED | ClusterFlag.SSYNCED
    cluster.error = chain.error  # F31: a failed chain gives its error, and no access
    if not chain.error:
        cluster.flags |= ClusterFlag.RDHARD | ClusterFlag.WRHARD
    return cluster


def copy(below: Below, cluster: Cluster) -> Cluster:
    """Return an unlocked cluster of the same members."""
    duplicate = allocate_like(below, cluster)
    duplicate.ddflag = cluster.ddflag  # F32: a copy knows whether it holds inodes
    for slot, chain in cluster.members().items():
        duplicate.array[slot].chain = chain
        below.chain_ref(chain)
    return duplicate


def ref(below: Below, cluster: Cluster) -> None:
    """Add a reference."""
    cluster.refs += 1
    for chain in cluster.members().values():
        below.chain_ref(chain)


def drop(below: Below, cluster: Cluster) -> None:
    """Release a reference, and free the cluster with its last one."""
    for chain in cluster.members().values():
        below.chain_drop(chain)
    cluster.refs -= 1
    if cluster.refs == 0:
        below.kfree(cluster)


def wait(below: Below, cluster: Cluster) -> None:
    """Sleep on the focus for one tick."""
    below.tsleep(None if cluster.focus is None else cluster.member(cluster.focus), 1)


@icontract.require(lambda cluster: not is_locked(cluster), "a cluster is locked only once")
@icontract.ensure(lambda cluster, result: is_locked(cluster) == (result == 0), "it is locked exactly on success")
@icontract.ensure(lambda cluster, result: result or cluster.focus in trusted(cluster), "success gives a trusted focus")
def lock(below: Below, cluster: Cluster, how: int) -> int:
    """Lock all members and vote. Add a reference, unless ``how`` has Resolve.NOREF. Return an error or 0."""
    if not how & Resolve.NOREF:
        cluster.refs += 1
    cluster.flags |= ClusterFlag.LOCKED
    for chain in cluster.members().values():
        below.chain_lock(chain, how)
    resolve(cluster)  # F10: a lookup without locks has left a focus, which is simply replaced
    error = cluster.error
    if error:  # F09: a failed lock holds nothing, and tells the caller
        if how & Resolve.NOREF:
            ref(below, cluster)  # the caller keeps its reference
        unlock(below, cluster)
    return error


def unlock(below: Below, cluster: Cluster) -> None:
    """Release the lock and one reference."""
    for chain in cluster.members().values():
        below.chain_unlock(chain)
    cluster.focus = None
    cluster.flags &= ~(ClusterFlag.LOCKED | CLUSTER_ZFLAGS)  # F46: the access ends with the focus
    cluster.refs -= 1
    if cluster.refs == 0:
        below.kfree(cluster)


def remove_members(below: Below, cluster: Cluster, slots: list[int]) -> None:
    """Release all that the cluster holds in these slots. No disk changes, and the caller must vote again."""
    for slot in slots:
        chain = cluster.array[slot].chain
        if chain is None:
            continue
        references = cluster.refs
        if is_locked(cluster):
            below.chain_unlock(chain)
            references -= 1
        for _ in range(references):
            below.chain_drop(chain)
        cluster.array[slot].chain = None  # F19: a released chain does not stay in its slot


def carry_references(below: Below, cluster: Cluster, slot: int, previous: Chain | None) -> None:
    """F37: when the chain layer replaces a slot's chain, it moves only one reference. Move the others.

    If the chain is still the same, these calls cancel each other, but ``conform`` expects them.
    """
    chain = cluster.array[slot].chain
    for _ in range(cluster.refs - 1):
        if chain is not None:
            below.chain_ref(chain)
        if previous is not None:
            below.chain_drop(previous)
