"""Creating, referencing, copying and releasing clusters (L240-325, L556-584)."""

from hammer2_cluster.core.contracts import ensure, require, snapshot
from hammer2_cluster.core.outcomes import deref, kkassert
from hammer2_cluster.original.contracts import (
    SEQUENTIAL,
    mark_contracts,
    operation,
)
from hammer2_cluster.original.elements import own_error
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner, reach
from hammer2_spec import cluster_rules as rules
from hammer2_spec.effects import entry, reference
from hammer2_spec.effects import life_cycle as effects
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, BrefType, ClusterFlag


@ensure(effects.the_result_takes_over_the_reference_of_the_chain)
@ensure(effects.the_chain_is_the_focus_and_the_only_member)
@ensure(effects.only_a_chain_without_an_error_gives_access, needs=["reported_chain"])
@ensure(effects.ddflag_marks_an_inode, needs=["known_ddflag"])
@ensure(lambda result: rules.is_locked(result), "the cluster is locked")
@operation
def from_chain(on: Runner, chain: Chain | None) -> Cluster:
    """Wrap one chain in a locked, focused cluster with one reference (L240-269).

    The cluster takes over the caller's reference and lock. Its flags claim full access and synchronization without any
    check. When repaired, a chain's error becomes the cluster's and denies access.

    Implements hammer2_cluster_from_chain.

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
    if on.semantics.reported_chain and (error := own_error(on.semantics, deref(chain))):
        cluster.error = error
        cluster.flags &= ~(CLUSTER_RDOK | CLUSTER_WROK)
    return cluster


@require(rules.is_referenced, "a referenced cluster")
@snapshot(effects.refs, name="refs")
@ensure(effects.one_reference_is_added)
@operation
async def ref(on: Runner, cluster: Cluster | None) -> None:
    """Add a reference to the cluster and to each of its chains, so that it can be locked again (L271-289).

    Implements hammer2_cluster_ref.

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
@snapshot(effects.refs, name="refs")
@snapshot(lambda cluster: cluster.focus, name="focus")
@ensure(reference.the_focus_stays_until_the_cluster_is_freed)
@ensure(effects.one_reference_is_released)
@operation
async def drop(on: Runner, cluster: Cluster | None) -> None:
    """Drop a reference from the cluster and from each of its chains. The last one frees it (L291-319).

    Implements hammer2_cluster_drop.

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
@snapshot(entry.Entry, name="entry", costly=True)
@ensure(effects.the_caller_sleeps_on_the_focus_for_one_tick, costly=True)
@operation
def wait(on: Runner, cluster: Cluster | None) -> None:
    """Sleep for a clock tick, on the focus (L321-325).

    Implements hammer2_cluster_wait.

    Args:
        on: the runner.
        cluster: a referenced cluster.

    Raises:
        NullDereference: the cluster is NULL.
    """
    on.chains.tsleep(deref(cluster).focus, 1)


@require(lambda ocluster: rules.is_referenced(ocluster), "a referenced cluster")
@mark_contracts(reference.no_node_gains_or_loses_a_mark, derives=True)
@ensure(effects.the_copy_is_unresolved)
@ensure(effects.the_copy_is_a_new_cluster_of_the_same_pfs)
@ensure(effects.the_copy_has_the_same_members, needs=SEQUENTIAL)
@ensure(effects.the_copy_has_the_same_ddflag, needs=["known_ddflag"])
@operation
async def copy(on: Runner, ocluster: Cluster | None) -> Cluster:
    """Return a referenced, unlocked cluster of the same chains, without a focus (L556-584).

    Implements hammer2_cluster_copy.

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

    def take_member(i: int) -> None:
        new.array[i].chain = old.array[i].chain

    async def ref_member(i: int) -> None:
        on.chains.ref(deref(new.array[i].chain))

    reach(old, take_member, range(old.nchains), fills=new)
    await on.tell(new, ref_member)
    return new
