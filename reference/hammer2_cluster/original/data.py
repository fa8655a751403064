"""The data of a cluster (L1250-1372)."""

from collections.abc import Callable

from hammer2_cluster.core.contracts import ensure, require, snapshot
from hammer2_cluster.core.outcomes import deref, kkassert
from hammer2_cluster.original import accessors, votes
from hammer2_cluster.original.contracts import (
    ONE_CALL,
    ensure_ideally,
    mark_contracts,
    operation,
    requires_a_focus,
)
from hammer2_cluster.original.locking import error_of, focus_of
from hammer2_cluster.original.membership import soft_masters, view_of
from hammer2_cluster.original.objects import Chain, Cluster, Iocb
from hammer2_cluster.original.runner import Runner
from hammer2_spec import cluster_rules as rules
from hammer2_spec.effects import data as effects
from hammer2_spec.effects import entry, reference
from hammer2_spec.vocabulary import ChainFlag, Error
from hammer2_spec.vote.configuration import ABSENT


@requires_a_focus
@ensure(effects.the_result_is_the_focus)
def rdata(cluster: Cluster | None) -> Chain:
    """Return the chain to read data from: the focus (L1265-1269). Its data may be NULL.

    Implements hammer2_cluster_rdata.

    Args:
        cluster: a cluster with a focus.

    Raises:
        NullDereference: the cluster is NULL, or has no focus.
    """
    # The wait of L1260-1262 is not needed: a lock returns with the data loaded, and a late member cannot be the focus.
    return focus_of(cluster)


@requires_a_focus
@ensure(effects.the_result_is_the_focus)
@ensure(reference.the_result_is_modified)
def wdata(cluster: Cluster | None) -> Chain:
    """Return the chain to write data to: the focus (L1271-1276).

    Implements hammer2_cluster_wdata.

    Args:
        cluster: a modified cluster.

    Raises:
        KernelAssert: L1274 if the focus is not MODIFIED.
        NullDereference: the cluster is NULL, or has no focus.
    """
    focus_of(cluster)  # a call without a focus ends here, and so breaks no precondition of the other accessors
    kkassert(accessors.modified(cluster), "L1274")
    return rdata(cluster)


def is_resolved(on: Runner, chain: Chain) -> bool:
    """Return whether a chain's data is available. When repaired, a block that was never written reads as zeros."""
    return chain.data is not None or (on.semantics.zero_filled and bool(chain.flags & ChainFlag.INITIAL))


def members_to_load(on: Runner, cluster: Cluster) -> list[int]:
    """Return the members to load from, in order of preference.

    The original tries one: the first member with data, or else slot 0 (L1300-1311). When repaired, all members with
    valid data are tried, those that have it in memory first.
    """
    if on.semantics.valid_data:
        chains = dict(cluster.members())
        modified = {i for i, chain in chains.items() if chain.flags & ChainFlag.MODIFIED}
        view = view_of(on, cluster)
        if on.semantics.no_soft_fallback and view.tid is None and (soft := soft_masters(cluster)):
            view = view._replace(slots=tuple(slot if i in soft else ABSENT for i, slot in enumerate(view.slots)))
        valid = votes.sources(view, modified, on.semantics)
        return sorted(valid, key=lambda i: (not is_resolved(on, chains[i]), i))
    return [next((i for i, chain in cluster.members() if chain.data is not None), 0)]


def is_still_a_source(on: Runner, cluster: Cluster, i: int, chain: Chain | None) -> bool:
    """With marked_nodes, a member that is marked, fails or leaves during a load no longer counts."""
    return not on.semantics.marked_nodes or (chain is not None and not error_of(on.semantics, cluster, i, chain))


def discard_if_invalid(on: Runner, read: Iocb) -> None:
    """Let a finished read fail if its member has meanwhile ceased to be a source."""
    if not read.error and not is_still_a_source(on, read.cluster, read.lbase, read.chain):
        read.error = Error.INCOMPLETE
        read.dio = None


@require(rules.is_referenced, "a referenced cluster")
@snapshot(entry.Entry, name="entry", costly=True)
@snapshot(effects.choices_of_sources, name="sources", costly=True)
@mark_contracts(reference.no_node_gains_or_loses_a_mark)
@ensure_ideally(effects.a_load_calls_back_once_or_starts_a_read, reference.a_load_uses_every_valid_copy)
@ensure(effects.an_unwritten_block_is_delivered_as_zeros, needs=ONE_CALL, costly=True)
@ensure(effects.the_callback_gets_an_error_or_a_chain, needs=ONE_CALL, costly=True)
@ensure(effects.data_that_is_not_in_memory_is_read, needs=ONE_CALL, costly=True)
@ensure(effects.data_in_memory_is_delivered_at_once, needs=ONE_CALL, costly=True)
@ensure(effects.the_data_comes_from_a_trusted_member_with_the_last_write, needs=ONE_CALL, costly=True)
@ensure(effects.the_control_block_belongs_to_this_call, costly=True)
@ensure(reference.the_cluster_has_a_control_block)
@operation
def load_async(on: Runner, cluster: Cluster | None, callback: Callable[[Iocb], None], ptr: object) -> None:
    """Load the cluster's data and call back exactly once (L1278-1372), immediately if a member already has the data.

    This never waits: the callback follows a read. When repaired, it gets the first valid data, or if all reads fail a
    control block with an ``error`` and no chain. The sequential runner reads one member after the other. The
    asynchronous runner reads all of one version at once, and ignores later replies (L295-297). It also puts the data
    into the block's ``dio``, because a chain keeps its data only while it is locked. With marked_nodes, a node that
    is marked during the load is not read after that, and its data is not delivered.

    Implements hammer2_cluster_load_async.

    Args:
        on: the runner.
        cluster: a referenced cluster.
        callback: gets the control block of the read.
        ptr: any value, which the callback finds in that block.

    Raises:
        NullDereference: no member has data, and slot 0 is empty.
    """
    cluster = deref(cluster)
    unread = members_to_load(on, cluster)

    def loaded(iocb: Iocb) -> None:
        """Deliver the result of a read, or try the next member if it failed."""
        discard_if_invalid(on, iocb)
        if iocb.error:
            unread[:] = [i for i in unread if is_still_a_source(on, cluster, i, cluster.array[i].chain)]
            if unread:
                load_next()
                return
            iocb.chain = None
        callback(iocb)

    def load_next() -> None:
        i = unread.pop(0)
        iocb = Iocb(loaded if on.semantics.valid_data else callback, cluster, cluster.array[i].chain, ptr, i)
        cluster.iocb = iocb
        chain = deref(iocb.chain)
        if is_resolved(on, chain):
            if on.semantics.zero_filled and chain.data is None:
                iocb.dio = bytes(chain.bytes)
            on.chains.callback(iocb)
        else:
            on.chains.adjreadcounter(chain)
            on.read(iocb, unread)

    if on.semantics.valid_data and not unread:
        cluster.iocb = Iocb(callback, cluster, None, ptr, error=cluster.error or Error.INCOMPLETE)
        on.chains.callback(cluster.iocb)
    else:
        load_next()
