"""The results of rdata, wdata and load_async."""

from collections.abc import Sequence
from typing import Any, Protocol

from hammer2_spec.original.cluster_rules import ChainView, ClusterView, RunnerView, focus_of, members_of
from hammer2_spec.original.effects.entry import Old
from hammer2_spec.original.quorum_rules import (
    DECIDING_ALONE,
    readable_slots,
    slots_at_the_tid_of,
    type_in,
    validated_slots,
)
from hammer2_spec.vocabulary import ChainFlag, ClusterFlag, Error, PfsType


class LoadingView(ClusterView, Protocol):
    """A cluster with the control block of a read."""

    iocb: Any


def the_result_is_the_focus(cluster: ClusterView, result: ChainView) -> bool:
    """Callers read and edit only that member."""
    return result is focus_of(cluster)


def the_result_is_modified(result: ChainView) -> bool:
    """Only a MODIFIED chain may be edited (L1274)."""
    return result.flags & ChainFlag.MODIFIED != 0


def the_cluster_has_a_control_block(cluster: LoadingView) -> bool:
    """The callback may change it, so the other rules read the copies in the log."""
    return cluster.iocb is not None


def the_control_block_belongs_to_this_call(cluster: ClusterView, ptr: object, OLD: Old) -> bool:
    """It has the cluster and the caller's pointer."""
    return all(iocb.cluster is cluster and iocb.ptr is ptr for iocb in _control_blocks(OLD, "callback", "io_getblk"))


def _control_blocks(old: Old, *calls: str) -> list[Any]:
    return [call.target for call in old.entry.calls(*calls)]


def sources(on: RunnerView, cluster: ClusterView) -> dict[ChainView, bool]:
    """Return the members with valid data, and whether each can deliver it without a read.

    Until a flush, a slave has the tid of a written master. So if a trusted member is MODIFIED, only such members count.
    If the focus decides alone, only members at its tid do, and only those that decide alone and may be read.

    With no_soft_fallback, a cluster that has soft masters and no focus reads only those.

    The flag does not show that a member has missed one write and taken the next. Only a mark does (finding F47).
    """
    members = members_of(cluster)
    slots = validated_slots(on, cluster)
    alone = [slot for slot in members if type_in(cluster, slot) in DECIDING_ALONE]
    focus = focus_of(cluster)
    if focus is not None and (alone or cluster.flags & ClusterFlag.RDSOFT):
        readable = readable_slots(on, cluster)
        slots = [slot for slot in slots_at_the_tid_of(on, cluster, focus) if slot in alone and slot in readable]
    if focus is None and on.semantics.no_soft_fallback:
        held = [slot for slot, item in enumerate(cluster.array) if item.chain is not None or item.owes]
        soft_masters = [slot for slot in held if type_in(cluster, slot) == PfsType.SOFT_MASTER]
        slots = [slot for slot in slots if slot in soft_masters or not soft_masters]
    trusted = [members[slot] for slot in slots]
    written = [chain for chain in trusted if chain.flags & ChainFlag.MODIFIED]
    return {chain: chain.data is not None or chain.flags & ChainFlag.INITIAL != 0 for chain in written or trusted}


def the_data_comes_from_a_trusted_member_with_the_last_write(cluster: ClusterView, OLD: Old) -> bool:
    """The control block names that member's slot."""
    members = OLD.entry.before[cluster].members
    used = [iocb for iocb in _control_blocks(OLD, "callback", "io_getblk") if iocb.chain is not None]
    return all(iocb.chain in OLD.sources and members.get(iocb.lbase) is iocb.chain for iocb in used)


def data_in_memory_is_delivered_at_once(cluster: ClusterView, OLD: Old) -> bool:
    """A block that was never written counts as in memory, and is delivered as zeros. No source gives an error."""
    delivered, read = _control_blocks(OLD, "callback"), _control_blocks(OLD, "io_getblk")
    if OLD.sources and not any(OLD.sources.values()):
        return not delivered
    if read or len(delivered) != 1:
        return False
    [iocb] = delivered
    if not OLD.sources:
        return iocb.chain is None and iocb.error == (OLD.entry.before[cluster].error or Error.INCOMPLETE)
    is_in_memory: bool = OLD.sources.get(iocb.chain, False)
    return is_in_memory and not iocb.error and (iocb.chain.data is not None or iocb.dio == bytes(iocb.chain.bytes))


def data_that_is_not_in_memory_is_read(OLD: Old) -> bool:
    """The read goes to the I/O layer."""
    return not OLD.sources or any(OLD.sources.values()) or bool(_control_blocks(OLD, "io_getblk"))


def a_load_fails_only_after_reading_every_source(cluster: LoadingView, OLD: Old) -> bool:
    """The control block then has an error and no chain. A read that ends after the call is not covered."""
    read = {iocb.chain for iocb in _control_blocks(OLD, "io_getblk")}
    has_failed = read and cluster.iocb.error and cluster.iocb.chain is None
    return not has_failed or read == OLD.sources.keys()


def a_load_delivers_its_first_good_read_once(
    ptr: object, reads: Sequence[Any], deliveries: Sequence[Any], OLD: Old
) -> bool:
    """It delivers an error only after every source has failed. This holds later, once all reads have ended.

    reads: the control block at the end of each read. deliveries: those that the caller's callback has got.
    """
    if len(deliveries) != 1 or any(read.chain not in OLD.sources for read in reads):
        return False
    [delivered] = deliveries
    if delivered.ptr is not ptr:
        return False
    if good := [read for read in reads if not read.error]:
        return not delivered.error and (delivered.chain, delivered.lbase) == (good[0].chain, good[0].lbase)
    return delivered.error != 0 and delivered.chain is None and {read.chain for read in reads} == OLD.sources.keys()
