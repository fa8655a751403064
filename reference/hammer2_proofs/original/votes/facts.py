"""The facts that ``abstraction`` assumes of the functions that it replaces. ``lemmas`` proves them of the source.

They are in the dialect, so the same text is assumed, proved, and run on a counterexample.
"""

from collections.abc import Hashable

from hammer2_models.votes.situation import Roster
from hammer2_models.votes.terms import (
    ACCESS,
    ALONE,
    REPLICAS,
    access_through,
    error_free,
    is_majority,
    is_more_than_half,
    precedes,
)
from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.configuration import Outcome, Quorum, Slot, Verdict
from hammer2_spec.vote.resolve import outranks

# ---- votes.agreeing and terms.within_reach


def _camp(voters: set[int], answers: tuple[Hashable, ...], one: int) -> set[int]:
    return {j for j in voters if answers[j] == answers[one]}


def a_winner_has_a_majority(
    roster: Roster, voters: set[int], answers: tuple[Hashable, ...], helpers: set[int], result: set[int], one: int
) -> bool:
    """If ``one`` is in the result, so are all voters with its answer, and no others unless there are helpers."""
    camp = _camp(voters, answers, one)
    is_whole = camp <= result
    has_no_others = result <= (voters if helpers else camp)
    return one not in result or (is_whole and has_no_others and is_majority(roster, helpers | camp))


def is_no_majority(
    roster: Roster, voters: set[int], answers: tuple[Hashable, ...], helpers: set[int], half: set[int]
) -> bool:
    """If the result is empty, no set ``half`` of more than half consists of masters that agree, or agree and help."""
    able = voters | helpers
    others = half - helpers
    is_split = any(
        roster.types[i] != PfsType.MASTER or i not in able or (i in others and answers[i] != answers[j])
        for i in half
        for j in others
    )
    return not others or is_split


# ---- resolve.quorum and resolve.resolve


def fits(roster: Roster, slots: tuple[Slot, ...]) -> bool:
    """Return whether the slots have the types of the nodes. This is the precondition of the facts below."""
    are_typed = all(slot.type == (roster.types[i] if slot.present else 0) for i, slot in enumerate(slots))
    return are_typed and (roster.nmasters is not None or all(each == PfsType.SUPROOT for each in roster.types))


def holders(roster: Roster, slots: tuple[Slot, ...], tid: int) -> set[int]:
    """Return the error-free masters at a tid."""
    return {i for i in error_free(slots) if roster.types[i] == PfsType.MASTER and slots[i].tid == tid}


def a_quorum_is_an_error_free_majority(roster: Roster, slots: tuple[Slot, ...], agreed: Quorum, one: int) -> bool:
    """In a PFS, a quorum is an error-free majority at its tid, which slot ``one`` has. This holds for some slot."""
    tid = slots[one].tid
    is_held = tid == agreed.tid and is_more_than_half(holders(roster, slots, tid), roster.nmasters)
    return is_held or not agreed.reached or roster.nmasters is None


def is_no_quorum(slots: tuple[Slot, ...], half: set[int]) -> bool:
    """If the quorum is not reached, no set ``half`` of more than half consists of error-free masters at one tid."""
    return any(slots[i] != Slot(True, PfsType.MASTER, slots[j].tid, 0) for i in half for j in half)


def _is_a_candidate(slot: Slot, agreed: Quorum) -> bool:
    is_at_the_quorum = slot.type in REPLICAS and slot.error == 0 and agreed.reached and slot.tid == agreed.tid
    return slot.present and (slot.type in ALONE or is_at_the_quorum)


def the_focus_is_the_best_candidate(slots: tuple[Slot, ...], agreed: Quorum, verdict: Verdict) -> bool:
    """The focus is the best candidate of the first type, and gives the cluster its error and its access."""
    if verdict.outcome != Outcome.OK:
        return False
    candidates = {i for i, slot in enumerate(slots) if _is_a_candidate(slot, agreed)}
    if verdict.focus is None:
        return not candidates and verdict.error != 0 and verdict.flags & ACCESS == 0
    focus = slots[verdict.focus]
    is_best = not any(
        precedes(slots[i].type, focus.type) or (slots[i].type == focus.type and outranks(slots[i], focus))
        for i in candidates
    )
    access = access_through(focus.type) if focus.error == 0 else 0
    return verdict.focus in candidates and is_best and verdict.error == focus.error and verdict.flags & ACCESS == access
