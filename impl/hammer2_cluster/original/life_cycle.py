"""Creating, referencing, copying and releasing clusters (L240-325, L556-584)."""

from hammer2_cluster.core.outcomes import deref, kkassert
from hammer2_cluster.original.contracts import ensure, require, snapshot
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.sequential import Sequential
from hammer2_spec.original import cluster_rules as rules
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, BrefType, ClusterFlag


@ensure(lambda result: rules.is_locked(result), "the cluster is locked")
@ensure(
    lambda chain, result: result.focus is chain and rules.chains_of(result) == [chain],
    "the chain is the focus and the only member",
)
@ensure(
    lambda result: rules.without_an_error_there_is_a_focus_without_error(result),
    "there is an error or a sound focus",
    needs=["reported_chain"],
)
def from_chain(on: Runner, chain: Chain | None) -> Cluster:
    """Wrap one chain in a locked, focused cluster with one reference (L240-269).

    The cluster takes over the caller's reference and lock. Its flags claim full access and synchronization without any
    check. When repaired, a chain's error becomes the cluster's and denies access.

    The port of hammer2_cluster_from_chain.

    Args:
        on: the runner.
        chain: a locked and referenced chain.

    Raises:
        NullDereference: the chain is NULL.
    """
    # Always slot 0: a chain does not know its slot, and this is only used for super-roots (L260), which have one node.
    cluster = on.chains.kmalloc()
    cluster.array[0].chain = chain
    cluster.nchains = 1
    cluster.focus = chain
    cluster.pmp = deref(chain).pmp
    cluster.refs = 1
    cluster.flags = (
        ClusterFlag.LOCKED | ClusterFlag.WRHARD | ClusterFlag.RDHARD | ClusterFlag.MSYNCED | ClusterFlag.SSYNCED
    )
    if on.semantics.known_ddflag:
        cluster.ddflag = int(deref(chain).bref.type == BrefType.INODE)
    if on.semantics.reported_chain and deref(chain).error:
        cluster.error = deref(chain).error
        cluster.flags &= ~(CLUSTER_RDOK | CLUSTER_WROK)
    return cluster


@require(rules.is_referenced, "a referenced cluster")
@snapshot(lambda cluster: cluster.refs, name="refs")
@ensure(lambda cluster, OLD: cluster.refs == OLD.refs + 1, "one reference is added")
async def ref(on: Runner, cluster: Cluster | None) -> None:
    """Add a reference to the cluster and to each of its chains, so that it can be locked again (L271-289).

    The port of hammer2_cluster_ref.

    Args:
        on: the runner.
        cluster: a referenced cluster.

    Raises:
        NullDereference: the cluster is NULL.
    """
    cluster = deref(cluster)
    items = cluster.array
    cluster.refs += 1

    async def ref_member(i: int) -> None:
        on.chains.ref(deref(items[i].chain))

    await on.tell(cluster, ref_member)


@require(rules.is_referenced, "a referenced cluster")
@require(
    rules.is_unlocked_before_its_last_reference_is_dropped,
    "a cluster that is unlocked, or has another reference",
    needs=["carried_references"],
)
@snapshot(lambda cluster: cluster.refs, name="refs")
@ensure(lambda cluster, OLD: cluster.refs == OLD.refs - 1, "one reference is released")
@ensure(lambda cluster: cluster.refs > 0 or cluster.focus is None, "a freed cluster has no focus")
async def drop(on: Runner, cluster: Cluster | None) -> None:
    """Drop a reference from the cluster and from each of its chains. The last one frees it (L291-319).

    The port of hammer2_cluster_drop.

    Args:
        on: the runner.
        cluster: a referenced cluster, which must be unlocked if this is its last reference.

    Raises:
        KernelAssert: L305 if there is no reference.
    """
    cluster = deref(cluster)
    items = cluster.array
    kkassert(cluster.refs > 0, "L305")
    last = cluster.refs == 1

    async def drop_member(i: int) -> None:
        on.chains.drop(deref(items[i].chain))
        if last:
            items[i].chain = None

    await on.tell(cluster, drop_member)
    cluster.refs -= 1
    if last:
        cluster.focus = None
        on.chains.kfree(cluster)


@require(rules.is_referenced, "a referenced cluster")
def wait(on: Runner, cluster: Cluster | None) -> None:
    """Sleep for a clock tick, on the focus (L321-325).

    The port of hammer2_cluster_wait.

    Args:
        on: the runner.
        cluster: a referenced cluster.

    Raises:
        NullDereference: the cluster is NULL.
    """
    on.chains.tsleep(deref(cluster).focus, 1)


@require(lambda ocluster: rules.is_referenced(ocluster), "a referenced cluster")
@ensure(lambda result: rules.is_not_locked(result) and result.focus is None, "the copy is unlocked, and has no focus")
@ensure(
    lambda ocluster, result: rules.chains_of(result) == rules.chains_of(ocluster),
    "it has the same members",
    runner=Sequential,
)
async def copy(on: Runner, ocluster: Cluster | None) -> Cluster:
    """Return a referenced, unlocked cluster of the same chains, without a focus (L556-584).

    The port of hammer2_cluster_copy.

    Args:
        on: the runner.
        ocluster: the referenced cluster to copy.

    Raises:
        NullDereference: the cluster is NULL.
    """
    old = deref(ocluster)
    new = on.chains.kmalloc()
    new.pmp = old.pmp
    new.nchains = old.nchains
    new.refs = 1
    if on.semantics.known_ddflag:
        new.ddflag = old.ddflag

    async def copy_member(i: int) -> None:
        chain = deref(old.array[i].chain)
        new.array[i].chain = chain
        on.chains.ref(chain)

    await on.tell(old, copy_member, fills=new)
    return new
