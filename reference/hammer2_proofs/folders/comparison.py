"""The theorems that the votes and the marks of the plain port equal those of the reference.

They have the form of those in ``votes.theorems``, and are proved between them.
"""

from typing import Any, Final

import hammer2_cluster.original.resolve
import hammer2_spec.vote.resolve
from hammer2_cluster.original.votes import followed, to_mark, trusted, usable, winners
from hammer2_models.votes.situation import Roster
from hammer2_proofs.votes import goals
from hammer2_proofs.votes.theorems import GROUPS, Equal, Vote, as_view, specified, unmarked, vote_in
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import (
    PfsType,
)


def as_roster(cluster: Any) -> Roster:
    """The reference's operations take the number of masters after the repair of F44."""
    slots, nmasters = as_view(cluster)
    if nmasters is not None:
        nmasters = max(nmasters, len({k for k, slot in enumerate(slots) if slot.type == PfsType.MASTER}))
    return Roster(tuple(slot.type for slot in slots), nmasters)


def preferring(cluster: Any, preferred: int | None) -> Vote:
    """Return the focus, error and flags of the reference, in which a preferred slot changes only the focus."""
    slots, nmasters = as_view(cluster)
    verdict = specified(cluster)
    return Vote(followed(slots, nmasters, verdict.focus, preferred, REPAIRED), verdict.error, verdict.flags)


def the_trusted_members_are_those_of_the_reference(cluster: Any, result: set[int]) -> Equal:
    """The operations read and write only these members."""
    slots, nmasters = as_view(cluster)
    return result, trusted(slots, nmasters, REPAIRED)


def a_preferred_slot_wins_as_in_the_reference(cluster: Any, preferred: int | None, result: Any) -> Equal:
    """A preferred slot changes only the focus, and only if it is as good."""
    return vote_in(result), preferring(cluster, preferred)


def the_verdict_is_stored(cluster: Any, preferred: int | None, result: Any) -> Equal:
    """The cluster gets the focus, error and flags of the reference."""
    return vote_in(result[0]), preferring(cluster, preferred)


def a_mark_causes_a_new_vote(focused: Any, result: Any) -> Equal:
    """The focus is preferred. A cluster with an error keeps its focus, error and flags."""
    is_due = focused.pmp is not None and bool(focused.pmp.behind) and not focused.error
    return vote_in(result[0]), preferring(focused, focused.focus) if is_due else vote_in(focused)


def the_usable_members_are_those_of_the_reference(cluster: Any, access: int, result: list[int]) -> Equal:
    """These are the trusted members whose role has the access, if the cluster has it too."""
    slots, nmasters = as_view(cluster)
    believed = trusted(slots, nmasters, REPAIRED)
    return result, sorted(usable(as_roster(cluster), believed, set(), cluster.flags & access))


def the_winners_are_those_of_the_reference(cluster: Any, voters: set[int], answers: Any, result: set[int]) -> Equal:
    """The winners answer as a majority of the masters does, or as a focus that decides alone."""
    return result, winners(as_roster(cluster), voters, answers, cluster.focus)


def marked_by(pfs: Any, took: set[int], touched: set[int]) -> set[int]:
    """Apply the reference's rule to each group."""
    groups = tuple(unmarked(pfs, roles) for roles in GROUPS)
    return {k for group in groups for k in to_mark(group, group & took, group & touched)}


def the_new_marks_are_those_of_the_reference(pfs: Any, took: set[int], touched: set[int], result: set[int]) -> Equal:
    """If a node of a group took the write, the others get a mark. Otherwise those that it touched do."""
    return result, marked_by(pfs, took, touched)


def the_new_marks_are_added(pmp: Any, took: set[int], touched: set[int], result: Any) -> Equal:
    """Afterwards ``behind`` has the old marks and the new ones."""
    if pmp is None:
        return set(), set()
    return result[0].behind, pmp.behind | marked_by(pmp, took, touched)


WITH_THE_REFERENCE: Final = goals.Comparison(
    theorems={
        goals.TRUSTED: the_trusted_members_are_those_of_the_reference,
        goals.DECIDE: a_preferred_slot_wins_as_in_the_reference,
        goals.RESOLVE: the_verdict_is_stored,
        goals.USABLE: the_usable_members_are_those_of_the_reference,
        goals.HEED_MARKS: a_mark_causes_a_new_vote,
        goals.WINNERS: the_winners_are_those_of_the_reference,
        goals.NEW_MARKS: the_new_marks_are_those_of_the_reference,
        goals.NOTE_WRITE: the_new_marks_are_added,
    },
    # The step `proofs` shows that the reference counts the votes as its specification does.
    equals={hammer2_cluster.original.resolve.quorum: hammer2_spec.vote.resolve.quorum},
)
