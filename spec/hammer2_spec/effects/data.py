"""The results of rdata, wdata and load_async."""

from collections.abc import Collection, Sequence
from typing import Final, Protocol

from hammer2_spec.breach import (
    Breach,
    Holds,
    Stage,
    all_hold,
    chain_text,
    equal,
    error_text,
    set_text,
    slot_text,
)
from hammer2_spec.cluster_rules import ChainView, ClusterView, RunnerView, focus_of, members_of
from hammer2_spec.effects.entry import Old
from hammer2_spec.quorum_rules import (
    DECIDING_ALONE,
    readable_slots,
    slots_at_the_tid_of,
    slots_with,
    specified_verdict,
    type_in,
    validated_slots,
)
from hammer2_spec.vocabulary import CLUSTER_RDOK, ChainFlag, ClusterFlag, PfsType

Sources = dict[ChainView, bool]
"""Members with valid data, and whether each can deliver it without a read."""


class ControlBlock(Protocol):
    """The fields of an iocb."""

    cluster: ClusterView
    chain: ChainView | None
    ptr: object
    lbase: int
    error: int
    dio: bytes | None


def the_result_is_the_focus(cluster: ClusterView, result: ChainView) -> Holds:
    """It is the data of that member, which alone the callers read and edit."""
    return equal(Stage.RESULT, "the owner of the returned data", result, focus_of(cluster), chain_text)


# ---- the sources of a load


def _valid_slots(on: RunnerView, cluster: ClusterView) -> Sequence[int]:
    slots = validated_slots(on, cluster)
    alone = [slot for slot in members_of(cluster) if type_in(cluster, slot) in DECIDING_ALONE]
    focus = focus_of(cluster)
    if focus is not None and (alone or cluster.flags & ClusterFlag.RDSOFT):
        readable = readable_slots(on, cluster)
        slots = [slot for slot in slots_at_the_tid_of(on, cluster, focus) if slot in alone and slot in readable]
    if focus is None and on.semantics.no_soft_fallback:
        held = [slot for slot, item in enumerate(cluster.array) if item.chain is not None or item.owes]
        soft_masters = [slot for slot in held if type_in(cluster, slot) == PfsType.SOFT_MASTER]
        slots = [slot for slot in slots if slot in soft_masters or not soft_masters]
    return slots


def _with_the_last_write(cluster: ClusterView, slots: Collection[int]) -> Sources:
    """The flag does not show that a member has missed one write and taken the next. Only a mark does (finding F47)."""
    valid = [chain for slot, chain in members_of(cluster).items() if slot in slots]
    written = [chain for chain in valid if chain.flags & ChainFlag.MODIFIED]
    return {chain: chain.data is not None or chain.flags & ChainFlag.INITIAL != 0 for chain in written or valid}


def sources(on: RunnerView, cluster: ClusterView) -> Sources:
    """Return the sources that the reference uses."""
    return _with_the_last_write(cluster, _valid_slots(on, cluster))


def choices_of_sources(on: RunnerView, cluster: ClusterView) -> list[Sources]:
    """Return each set of sources that a load may use, beginning with that of the reference."""
    choices = [sources(on, cluster)]
    if cluster.error:
        choices.append({})
    if focus_of(cluster) is not None:
        return choices
    _, best, error, flags = specified_verdict(on, cluster)
    if error:
        choices.append({})
    elif best is not None and type_in(cluster, best) in DECIDING_ALONE:
        newest = slots_at_the_tid_of(on, cluster, members_of(cluster)[best])
        readable = slots_with(on, cluster, flags & CLUSTER_RDOK)
        voted = {slot for slot in readable if slot in newest and type_in(cluster, slot) in DECIDING_ALONE}
        choices.append(_with_the_last_write(cluster, voted))
        choices.append(_with_the_last_write(cluster, voted.intersection(_valid_slots(on, cluster))))
    return choices


def _slots_of(chains: Collection[ChainView | None], cluster: ClusterView, old: Old) -> list[int]:
    return [slot for slot, chain in old.entry.before[cluster].members.items() if chain in chains]


def _all_sources(old: Old) -> dict[ChainView | None, bool]:
    return {chain: is_in_memory for choice in old.sources for chain, is_in_memory in choice.items()}


def _control_blocks(old: Old, *calls: str) -> list[ControlBlock]:
    return [call.target for call in old.entry.calls(*calls)]


def _is_a_source(block: ControlBlock, cluster: ClusterView, old: Old) -> Holds:
    valid, own_slots = _all_sources(old), _slots_of([block.chain], cluster, old)
    if block.chain in valid:
        return equal(Stage.RESULT, "iocb.lbase", block.lbase, own_slots[0])
    slots = _slots_of(valid, cluster, old)
    found = " in ".join([chain_text(block.chain), *map(slot_text, own_slots)])
    allowed = f"the member in {slot_text(*slots)}" if slots else "NULL, with an error, because there is no source"
    return Breach(Stage.CALLS, "iocb.chain", found, allowed)


def _has_read_all(read: Collection[ChainView | None], cluster: ClusterView, old: Old) -> Holds:
    if any(choice.keys() <= set(read) for choice in old.sources):
        return True
    least = min(old.sources, key=len)
    subject = "the set of slots that were read before the load failed"
    allowed = f"at least {set_text(_slots_of(least, cluster, old))}, the sources"
    return Breach(Stage.DECISION, subject, set_text(_slots_of(read, cluster, old)), allowed)


# ---- until load_async returns


def the_data_comes_from_a_trusted_member_with_the_last_write(cluster: ClusterView, OLD: Old) -> Holds:
    """The control block has a source in `chain`, and its slot in `lbase`. The sources are the trusted members.

    If the focus decides alone, they are only the readable members that decide alone and have its tid.
    A cluster with soft masters and no focus has only those (F50). If any of these members is MODIFIED,
    only such members count, because a tid changes only at a flush. A load from a cluster without a focus may also take
    the sources that a vote would give, and a load from a cluster with an error may take none.
    """
    blocks = _control_blocks(OLD, "callback", "io_getblk")
    return all_hold(_is_a_source(block, cluster, OLD) for block in blocks if block.chain is not None)


def a_load_calls_back_once_or_starts_a_read(OLD: Old) -> Holds:
    """It calls the caller's callback itself, or passes the control block to `io_getblk`, but not both."""
    callbacks, reads = len(OLD.entry.calls("callback")), len(OLD.entry.calls("io_getblk"))
    allowed = "0, because a read has begun" if reads else "1, because no read has begun"
    return callbacks == (0 if reads else 1) or Breach(Stage.CALLS, "the number of callbacks", callbacks, allowed)


def data_in_memory_is_delivered_at_once(cluster: ClusterView, OLD: Old) -> Holds:
    """No read begins if a source has data, or has the flag INITIAL."""
    for block in _control_blocks(OLD, "io_getblk"):
        on_disk = [choice for choice in OLD.sources if choice and not any(choice.values())]
        if block.chain in _all_sources(OLD) and (not on_disk or _all_sources(OLD)[block.chain]):
            ready = _slots_of([chain for chain, is_ready in _all_sources(OLD).items() if is_ready], cluster, OLD)
            allowed = f"left out, because the data of {slot_text(*ready)} is in memory"
            return Breach(Stage.CALLS, f"io_getblk of {chain_text(block.chain)}", "called", allowed)
    return True


def data_that_is_not_in_memory_is_read(cluster: ClusterView, OLD: Old) -> Holds:
    """A load delivers at once only a source with data or INITIAL. It fails at once only if it has no source."""
    for block in _control_blocks(OLD, "callback"):
        if block.chain is None:
            return _has_read_all([], cluster, OLD)
        if not _all_sources(OLD).get(block.chain, True):
            return Breach(Stage.CALLS, chain_text(block.chain), "delivered without data", "read with io_getblk first")
    return True


def _has_an_error_or_a_chain(block: ControlBlock) -> Holds:
    if block.chain is None:
        return block.error != 0 or Breach(Stage.RESULT, "iocb.error", 0, "an error, because iocb.chain is NULL")
    allowed = f"NULL, because iocb.error is {error_text(block.error)}"
    return not block.error or Breach(Stage.RESULT, "iocb.chain", chain_text(block.chain), allowed)


def the_callback_gets_an_error_or_a_chain(OLD: Old) -> Holds:
    """A failure has any error in the control block, and NULL in `chain`. A success has a chain, and the error 0."""
    return all_hold(map(_has_an_error_or_a_chain, _control_blocks(OLD, "callback")))


def an_unwritten_block_is_delivered_as_zeros(OLD: Old) -> Holds:
    """If the source has INITIAL and no data, `dio` points to a buffer of zeros, and not to the old content (F36)."""
    for block in _control_blocks(OLD, "callback"):
        if block.chain is not None and block.chain.data is None and block.dio != bytes(block.chain.bytes):
            return Breach(Stage.RESULT, "iocb.dio", "NULL" if block.dio is None else "other data", "a buffer of zeros")
    return True


def _belongs_to(block: ControlBlock, cluster: ClusterView, ptr: object) -> Holds:
    if block.cluster is not cluster:
        return Breach(Stage.RESULT, "iocb.cluster", "another cluster", "the argument")
    return block.ptr is ptr or Breach(Stage.RESULT, "iocb.ptr", "another pointer", "the caller's")


def the_control_block_belongs_to_this_call(cluster: ClusterView, ptr: object, OLD: Old) -> Holds:
    """It has the cluster and the caller's pointer. During a read, a port may use `ptr` and `lbase` for its own ends."""
    return all_hold(_belongs_to(block, cluster, ptr) for block in _control_blocks(OLD, "callback", "io_getblk"))


# ---- once all reads have ended. reads: the control block at the end of each. deliveries: those of the callback.


def a_load_reads_only_its_sources(cluster: ClusterView, reads: Sequence[ControlBlock], OLD: Old) -> Holds:
    """This also holds for the attempts after a failed read."""
    return all_hold(_is_a_source(read, cluster, OLD) for read in reads)


def the_callback_runs_once(cluster: ClusterView, ptr: object, deliveries: Sequence[ControlBlock]) -> Holds:
    """It gets the caller's pointer, and either an error or a chain."""
    if len(deliveries) != 1:
        return Breach(Stage.DECISION, "the number of calls of the caller's callback", len(deliveries), 1)
    return _belongs_to(deliveries[0], cluster, ptr) and _has_an_error_or_a_chain(deliveries[0])


def a_load_delivers_its_first_good_read(
    reads: Sequence[ControlBlock], deliveries: Sequence[ControlBlock], OLD: Old
) -> Holds:
    """The control block has that member in `chain`, and its slot in `lbase`. A failed read delivers no data."""
    good = next((read for read in reads if not read.error), None)
    for block in deliveries:
        if good is None and block.chain is not None and not _all_sources(OLD).get(block.chain):
            return Breach(Stage.DECISION, "iocb.chain", chain_text(block.chain), "NULL, because all reads have failed")
        if good and (block.chain, block.lbase, block.error) != (good.chain, good.lbase, 0):
            found = f"({chain_text(block.chain)}, {block.lbase}, {block.error})"
            allowed = f"({chain_text(good.chain)}, {good.lbase}, 0), from the first good read"
            return Breach(Stage.DECISION, "(chain, lbase, error) of the delivered iocb", found, allowed)
    return True


def a_load_fails_only_after_reading_every_source(
    cluster: ClusterView, reads: Sequence[ControlBlock], deliveries: Sequence[ControlBlock], OLD: Old
) -> Holds:
    """After a failed read, it tries the next source (F30). So it stores a callback of its own in the control block."""
    has_failed = any(block.error for block in deliveries) and all(read.error for read in reads)
    return not has_failed or _has_read_all([read.chain for read in reads], cluster, OLD)


AFTER_THE_READS: Final = (
    a_load_reads_only_its_sources,
    a_load_fails_only_after_reading_every_source,
    the_callback_runs_once,
    a_load_delivers_its_first_good_read,
)
"""No postcondition can see these events, so only ``conform`` evaluates the clauses."""
