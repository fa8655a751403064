"""The results of rdata, wdata and load_async."""

from typing import Any, Protocol

from hammer2_spec.original.cluster_rules import ChainView, ClusterView, RunnerView, members_of
from hammer2_spec.original.effects.entry import Old
from hammer2_spec.original.quorum_rules import trusted_slots
from hammer2_spec.vocabulary import ChainFlag


class LoadingView(ClusterView, Protocol):
    """A cluster with the control block of a read."""

    iocb: Any


def the_result_is_the_focus(cluster: ClusterView, result: ChainView) -> bool:
    """Callers read and edit only that member."""
    return result is cluster.focus


def the_result_is_modified(result: ChainView) -> bool:
    """Only a MODIFIED chain may be edited (L1274)."""
    return result.flags & ChainFlag.MODIFIED != 0


def the_control_block_belongs_to_this_call(cluster: LoadingView, ptr: object) -> bool:
    """It has the cluster and the caller's pointer."""
    return cluster.iocb is not None and cluster.iocb.cluster is cluster and cluster.iocb.ptr is ptr


def sources(on: RunnerView, cluster: ClusterView) -> dict[ChainView, bool]:
    """Return the members with valid data, and whether each can deliver it without a read.

    Until a flush, a slave has the tid of a written master. So if a trusted member is MODIFIED, only such members count.
    """
    members = members_of(cluster)
    trusted = [members[slot] for slot in trusted_slots(on, cluster)]
    written = [chain for chain in trusted if chain.flags & ChainFlag.MODIFIED]
    return {chain: chain.data is not None or chain.flags & ChainFlag.INITIAL != 0 for chain in written or trusted}


def the_data_comes_from_a_trusted_member_with_the_last_write(cluster: LoadingView, OLD: Old) -> bool:
    """The control block names that member's slot."""
    chain = cluster.iocb.chain
    return chain is None or (
        chain in OLD.sources and OLD.entry.before[cluster].members.get(cluster.iocb.lbase) is chain
    )


def data_in_memory_is_delivered_at_once(cluster: LoadingView, OLD: Old) -> bool:
    """A block that was never written counts as in memory, and is delivered as zeros. Any other block is read."""
    calls = [call.name for call in OLD.entry.calls("callback", "io_getblk")]
    chain = cluster.iocb.chain
    if not any(OLD.sources.values()):
        return chain is None or set(calls) == {"io_getblk"}
    is_delivered = calls == ["callback"] and OLD.sources.get(chain, False)
    return is_delivered and (chain.data is not None or cluster.iocb.dio == bytes(chain.bytes))


def a_load_fails_only_after_reading_every_source(cluster: LoadingView, OLD: Old) -> bool:
    """The control block then has an error and no chain. A read that ends after the call is not covered."""
    if cluster.iocb.chain is not None:
        return True
    return bool(cluster.iocb.error and OLD.entry.last_calls("io_getblk").keys() == OLD.sources.keys())
