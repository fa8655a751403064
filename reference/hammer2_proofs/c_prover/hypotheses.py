"""The hypothesis of each property of check: the calls and results about which it says anything.

"Success means that a quorum holds the key" is true of a port that never succeeds. So a proof counts only if some call
reaches the hypothesis. The predicates are lifted for the solver, and keep to the dialect.
"""

from collections.abc import Callable, Mapping
from typing import Final

from hammer2_models.upstream.vote import check
from hammer2_models.upstream.vote.calls import Call, Result
from hammer2_models.upstream.vote.check import a_finished_quorum_ends_the_scan, a_sound_quorum_succeeds
from hammer2_models.upstream.vote.constants import (
    EDEADLK,
    EINPROGRESS,
    EIO,
    ENOENT,
    ESRCH,
    FEMOD,
    INVALID,
    MSYNCED,
    NO_AGREEMENT,
    OK,
    SSYNCED,
)


def succeeds(_call: Call, result: Result) -> bool:
    """The call succeeds."""
    return result.code == OK


def validates_a_slot(_call: Call, result: Result) -> bool:
    """The call succeeds with a valid slot."""
    return result.code == OK and any(not flags & INVALID for flags in result.slot_flags)


def is_synced(_call: Call, result: Result) -> bool:
    """The call succeeds with MSYNCED or SSYNCED."""
    return result.code == OK and result.flags & (MSYNCED | SSYNCED) != 0


def has_a_writable_slot(_call: Call, result: Result) -> bool:
    """The call returns with FEMOD in a slot."""
    return result.code is not None and any(flags & FEMOD != 0 for flags in result.slot_flags)


def has_an_error_free_quorum(call: Call, result: Result) -> bool:
    """A quorum has error-free, equal copies."""
    return not a_sound_quorum_succeeds(call, result._replace(code=EIO))


def has_a_finished_quorum(call: Call, result: Result) -> bool:
    """A quorum has finished."""
    return not a_finished_quorum_ends_the_scan(call, result._replace(code=EIO))


def skips(_call: Call, result: Result) -> bool:
    """The call returns ESRCH."""
    return result.code == ESRCH


def reports_a_conflict(_call: Call, result: Result) -> bool:
    """The call returns EDEADLK."""
    return result.code == EDEADLK


def ends(_call: Call, result: Result) -> bool:
    """The call returns ENOENT."""
    return result.code == ENOENT


def waits(_call: Call, result: Result) -> bool:
    """The call returns EINPROGRESS."""
    return result.code == EINPROGRESS


def finds_no_agreement(_call: Call, result: Result) -> bool:
    """The call returns EINPROGRESS, ESRCH or EDEADLK."""
    return result.code in NO_AGREEMENT


def decides(_call: Call, result: Result) -> bool:
    """The call returns a code other than EINPROGRESS, ESRCH and EDEADLK."""
    return result.code is not None and result.code not in NO_AGREEMENT


def has_an_order(call: Call, result: Result) -> bool:
    """The call has at least two slots, and returns."""
    return len(call.slots) > 1 and result.code is not None


HYPOTHESES: Final[Mapping[object, Callable[[Call, Result], bool]]] = {
    check.success_needs_a_quorum: succeeds,
    check.quorums_overlap: succeeds,
    check.a_failed_node_is_no_vote: succeeds,
    check.the_focus_is_the_agreed_copy: succeeds,
    check.the_focus_is_a_voter: succeeds,
    check.a_quorum_stays_valid: succeeds,
    check.valid_slots_are_current: validates_a_slot,
    check.synced_means_valid: is_synced,
    check.only_valid_slots_are_writable: has_a_writable_slot,
    check.a_sound_quorum_succeeds: has_an_error_free_quorum,
    check.a_finished_quorum_ends_the_scan: has_a_finished_quorum,
    check.a_skipped_key_has_no_quorum: skips,
    check.a_conflict_is_final: reports_a_conflict,
    check.the_end_needs_a_quorum: ends,
    check.waiting_needs_a_pending_voter: waits,
    check.access_needs_agreement: finds_no_agreement,
    check.a_failure_is_recorded: decides,
    check.slot_order_is_irrelevant: has_an_order,
}
OF_SEVERAL_NODES: Final = (skips, reports_a_conflict, waits, has_an_order)
"""A correct port for one node need not reach these."""
