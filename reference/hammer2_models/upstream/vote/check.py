"""The guarantees that a caller of hammer2_cluster_check needs.

They follow from the purpose of a quorum and from the claims, not from the code. Each applies to the calls that
``assumed`` accepts. A return code that is not named here is a failure, so a port may add its own codes.

A set of slots is a tuple with one bool for each slot. Most properties are implications: ``result.code != OK or X`` says
that X holds after success.

The *voters* are the masters and super-roots. The key ``TOP`` is a wildcard. With CHECK_NULL (``call.end``), the vote is
on the end of a scan. The codes in ``NO_AGREEMENT`` mean: wait for more answers (EINPROGRESS), skip this key (ESRCH),
and the copies conflict (EDEADLK).
"""

from typing import Final

from hammer2_models.upstream.vote.calls import Call, Chain, Result, Slot
from hammer2_models.upstream.vote.constants import (
    EDEADLK,
    EINPROGRESS,
    EIO,
    ENOENT,
    ESRCH,
    FEMOD,
    HARD,
    INVALID,
    MSYNCED,
    NO_AGREEMENT,
    NULL,
    OK,
    PFSBOUNDARY,
    SLAVE,
    SSYNCED,
    TOP,
    VOTERS,
)  # fmt: skip

# ---- definitions


def assumed(call: Call) -> bool:
    """Accept a call if it has a PFS, CHECK_NULL is truthful, and no node imitates the vote's codes."""
    return (
        call.nmasters is not None
        and call.end == all(slot.chain.key is None for slot in call.slots)
        and all(
            slot.error not in NO_AGREEMENT and (slot.chain.key is None or slot.error != ENOENT) for slot in call.slots
        )
    )


def count(members: tuple[bool, ...]) -> int:
    """Count a set of slots."""
    return sum(1 for member in members if member)


def votes_of(call: Call, members: tuple[bool, ...]) -> int:
    """Count the voters in a set of slots."""
    return count(tuple(slot.type in VOTERS and members[i] for i, slot in enumerate(call.slots)))


def voters(call: Call) -> int:
    """Count all voters."""
    return count(tuple(slot.type in VOTERS for slot in call.slots))


def masters(call: Call) -> int:
    """Count the masters of the PFS, including those that have no slot."""
    return max(voters(call), 0 if call.nmasters is None else call.nmasters)


def is_quorum(call: Call, members: tuple[bool, ...]) -> bool:
    """Test whether the voters in a set of slots are more than half of the masters."""
    return votes_of(call, members) > masters(call) // 2


def holds(call: Call, slot: Slot) -> bool:
    """Test whether a slot has a chain for the key of the call."""
    return slot.chain.key is not None and call.key in (slot.chain.key, TOP)


def error_free(slot: Slot) -> bool:
    """Test whether neither the node nor its chain has an error."""
    return slot.error == 0 and slot.chain.error == 0


def pending(slot: Slot) -> bool:
    """Test whether a node has yet to answer."""
    return slot.chain.key is None and not slot.flags & NULL


def finished(slot: Slot) -> bool:
    """Test whether a node has reached the end of its scan without a failure."""
    return slot.chain.key is None and not pending(slot) and slot.error in (OK, ENOENT)


def failed(slot: Slot) -> bool:
    """Test whether a node's scan has ended with a failure."""
    return slot.chain.key is None and not pending(slot) and not finished(slot)


def same_version(a: Chain, b: Chain) -> bool:
    """Test whether two copies are interchangeable. The roots of a PFS may differ in layout."""
    if a.tid != b.tid or a.key != b.key or a.flags & PFSBOUNDARY != b.flags & PFSBOUNDARY:
        return False
    return a.flags & PFSBOUNDARY != 0 or (a.type == b.type and a.keybits == b.keybits and a.bytes == b.bytes)


def at_tid(call: Call, tid: int) -> tuple[bool, ...]:
    """Select the slots that hold the key at a tid."""
    return tuple(holds(call, slot) and slot.chain.tid == tid for slot in call.slots)


def has_quorum(call: Call, tid: int) -> bool:
    """Test whether more than half of nmasters hold the key at a tid."""
    return call.nmasters is not None and votes_of(call, at_tid(call, tid)) > call.nmasters // 2


def outcome(code: int | None) -> int | None:
    """Map all failures to EIO."""
    return code if code in (OK, ENOENT, EINPROGRESS, EDEADLK, ESRCH) else EIO


# ---- safety


def success_needs_a_quorum(call: Call, result: Result) -> bool:
    """Success means that a quorum holds the key at one tid (C34)."""
    return result.code != OK or any(has_quorum(call, slot.chain.tid) for slot in call.slots)


def quorums_overlap(call: Call, result: Result) -> bool:
    """Success needs a majority of the voters, even if nmasters is lower than their number (C34)."""
    return result.code != OK or any(is_quorum(call, at_tid(call, slot.chain.tid)) for slot in call.slots)


def a_failed_node_is_no_vote(call: Call, result: Result) -> bool:
    """Success means that a quorum holds the key without node errors (C05)."""
    return result.code != OK or is_quorum(call, tuple(holds(call, slot) and slot.error == 0 for slot in call.slots))


def valid_slots_are_current(call: Call, result: Result) -> bool:
    """After success, every slot without INVALID holds the key at the quorum's tid (C31)."""
    return result.code != OK or all(
        flags & INVALID or (holds(call, slot) and has_quorum(call, slot.chain.tid))
        for slot, flags in zip(call.slots, result.slot_flags, strict=True)
    )


def a_quorum_stays_valid(call: Call, result: Result) -> bool:
    """After success, the valid slots are a quorum (C34)."""
    return result.code != OK or is_quorum(call, tuple(not flags & INVALID for flags in result.slot_flags))


def only_valid_slots_are_writable(_call: Call, result: Result) -> bool:
    """No slot has both FEMOD and INVALID."""
    return not any(flags & FEMOD and flags & INVALID for flags in result.slot_flags)


# ---- focus


def the_focus_is_the_agreed_copy(call: Call, result: Result) -> bool:
    """After success, the focus is an error-free copy at the quorum's tid (C35)."""
    return result.code != OK or any(
        result.focus == i and holds(call, slot) and error_free(slot) and has_quorum(call, slot.chain.tid)
        for i, slot in enumerate(call.slots)
    )


def the_focus_is_a_voter(call: Call, result: Result) -> bool:
    """After success, the focus is a master or super-root (C36)."""
    return result.code != OK or any(result.focus == i and slot.type in VOTERS for i, slot in enumerate(call.slots))


# ---- tolerance of a faulty minority


def a_sound_quorum_succeeds(call: Call, result: Result) -> bool:
    """A quorum of error-free, equal copies succeeds, whatever the other nodes report (C02)."""
    return result.code == OK or not any(
        is_quorum(
            call,
            tuple(
                holds(call, slot) and error_free(slot) and same_version(slot.chain, candidate.chain)
                for slot in call.slots
            ),
        )
        for candidate in call.slots
    )


def a_finished_quorum_ends_the_scan(call: Call, result: Result) -> bool:
    """The end of a scan is ENOENT if a quorum has finished, whatever the other nodes report (C02)."""
    return result.code == ENOENT or not (call.end and is_quorum(call, tuple(finished(slot) for slot in call.slots)))


# ---- truthful codes and flags


def a_skipped_key_has_no_quorum(call: Call, result: Result) -> bool:
    """ESRCH means that the key has no quorum even if all pending, failed and missing masters hold it (C04)."""
    possible = votes_of(call, tuple(holds(call, slot) or pending(slot) or failed(slot) for slot in call.slots))
    return result.code != ESRCH or possible + masters(call) - voters(call) <= masters(call) // 2


def a_conflict_is_final(call: Call, result: Result) -> bool:
    """EDEADLK means that a quorum holds the key, and that pending answers cannot produce agreement."""
    return result.code != EDEADLK or (
        is_quorum(call, tuple(holds(call, slot) for slot in call.slots))
        and not any(
            is_quorum(
                call,
                tuple(
                    pending(slot)
                    or (holds(call, slot) and error_free(slot) and same_version(slot.chain, candidate.chain))
                    for slot in call.slots
                ),
            )
            for candidate in call.slots
        )
    )


def the_end_needs_a_quorum(call: Call, result: Result) -> bool:
    """ENOENT means that a quorum has finished (C04)."""
    return result.code != ENOENT or is_quorum(call, tuple(finished(slot) for slot in call.slots))


def a_failure_is_recorded(_call: Call, result: Result) -> bool:
    """The cluster's error equals the return code, unless that is EINPROGRESS, ESRCH or EDEADLK (C33)."""
    return result.code in NO_AGREEMENT or result.code == result.error


def access_needs_agreement(_call: Call, result: Result) -> bool:
    """Without agreement, the cluster has neither RDHARD nor WRHARD (C41)."""
    return result.code not in NO_AGREEMENT or not result.flags & HARD


def synced_means_valid(call: Call, result: Result) -> bool:
    """After success, MSYNCED means that all voters are valid, and SSYNCED that all slaves are (C40)."""
    return result.code != OK or not any(
        (slot.type in VOTERS and result.flags & MSYNCED) or (slot.type == SLAVE and result.flags & SSYNCED)
        for slot, flags in zip(call.slots, result.slot_flags, strict=True)
        if flags & INVALID
    )


# ---- termination and order


def waiting_needs_a_pending_voter(call: Call, result: Result) -> bool:
    """EINPROGRESS means that a voter has yet to answer."""
    return result.code != EINPROGRESS or any(slot.type in VOTERS and pending(slot) for slot in call.slots)


def reorderings(call: Call) -> tuple[Call, ...]:
    """Swap the first two slots, and rotate all slots. These two steps generate every permutation."""
    slots = call.slots
    return call._replace(slots=slots[1:2] + slots[:1] + slots[2:]), call._replace(slots=slots[1:] + slots[:1])


def slot_order_is_irrelevant(result: Result, reordered: Result) -> bool:
    """The outcome does not depend on the order of the slots (C42)."""
    return outcome(result.code) == outcome(reordered.code)


FLAG_PROPERTIES: Final = (
    valid_slots_are_current,
    a_quorum_stays_valid,
    only_valid_slots_are_writable,
    access_needs_agreement,
    synced_means_valid,
)
PROPERTIES: Final = (
    success_needs_a_quorum,
    quorums_overlap,
    a_failed_node_is_no_vote,
    the_focus_is_the_agreed_copy,
    the_focus_is_a_voter,
    a_sound_quorum_succeeds,
    a_finished_quorum_ends_the_scan,
    a_skipped_key_has_no_quorum,
    a_conflict_is_final,
    the_end_needs_a_quorum,
    a_failure_is_recorded,
    waiting_needs_a_pending_voter,
    *FLAG_PROPERTIES,
)
"""The properties of a single call. ``slot_order_is_irrelevant`` compares two."""
