"""Lemmas for ``theorems``, without which z3 is slow. They are proved in the same way."""

from typing import Any

from hammer2_proofs.votes.theorems import Equal, as_view, specified
from hammer2_spec.quorum_rules import DECIDING_ALONE
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.resolve import members, quorum, votes_at, votes_needed


def with_a_majority(cluster: Any) -> set[int]:
    """Return the members whose tid a majority has."""
    slots, nmasters = as_view(cluster)
    voters = {i for i in members(slots, nmasters, PfsType.MASTER) if slots[i].error == 0}
    needed = votes_needed(slots, nmasters, REPAIRED)
    present = {k for k, slot in enumerate(slots) if slot.present and nmasters is not None}
    return {k for k in present if votes_at(slots, voters, slots[k].tid) >= needed}


def at_most_one_tid_has_a_majority(cluster: Any) -> bool:
    """Any two majorities overlap."""
    slots, _ = as_view(cluster)
    agreeing = with_a_majority(cluster)
    return all(slots[i].tid == slots[j].tid for i in agreeing for j in agreeing)


def the_specification_finds_that_tid(cluster: Any) -> bool:
    """It takes the highest one."""
    slots, nmasters = as_view(cluster)
    return all(slots[k].tid == quorum(slots, nmasters, REPAIRED).tid for k in with_a_majority(cluster))


def the_specification_has_a_quorum_exactly_then(cluster: Any) -> bool:
    """Without a PFS, there is no master to count."""
    slots, nmasters = as_view(cluster)
    return nmasters is None or quorum(slots, nmasters, REPAIRED).reached == bool(with_a_majority(cluster))


ON_THE_QUORUM = (
    at_most_one_tid_has_a_majority,
    the_specification_finds_that_tid,
    the_specification_has_a_quorum_exactly_then,
)


def the_ranking_is_as_specified(cluster: Any, role: int, result: Any) -> Equal:
    """Among members that decide alone, the focus is the slot that the specification chooses."""
    slots, nmasters = as_view(cluster)
    for first in DECIDING_ALONE:
        if members(slots, nmasters, first):
            return result.focus, specified(cluster).focus if first == role else result.focus
    return result.focus, result.focus
