"""The lemmas that justify ``abstraction``. Each is a function of the dialect that must return True for all inputs."""

from collections.abc import Callable, Hashable
from typing import Any, Final, NamedTuple

import z3

from hammer2_cluster.original.resolve import choose, quorum, resolve, votes_for
from hammer2_cluster.original.votes import agreeing
from hammer2_cluster.original.votes import is_more_than_half as counts_more_than_half
from hammer2_models.votes import properties
from hammer2_models.votes.situation import Roster
from hammer2_models.votes.terms import is_more_than_half, within_reach
from hammer2_proofs.original.votes.facts import (
    a_quorum_is_an_error_free_majority,
    a_winner_has_a_majority,
    fits,
    holders,
    is_no_majority,
    is_no_quorum,
    the_focus_is_the_best_candidate,
)
from hammer2_proofs.original.votes.inputs import BOOL, INT, Field, any_set, any_slot, for_each_node
from hammer2_proofs.quorum.inputs import any_configuration, any_quorum, within
from hammer2_proofs.smt.unbounded import Domain, Element
from hammer2_proofs.smt.values import Optional, Truth, Value
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.configuration import Quorum, Slot

_ANSWER: Final = Domain("Answer")
"""The callers' answers are of several types, so the lemma allows nothing but to compare them."""


def majorities_overlap(roster: Roster, one: set[int], other: set[int]) -> bool:
    """Both counts of more than half agree and hold of every superset. Two such sets of masters overlap."""
    is_large = is_more_than_half(one, roster.nmasters)
    is_other_large = is_more_than_half(other, roster.nmasters)
    are_masters = all(roster.types[i] == PfsType.MASTER for i in one | other)
    return (
        counts_more_than_half(one, roster.nmasters) == is_large
        and (is_other_large or not is_large or not one <= other)
        and (bool(one & other) or not (is_large and is_other_large and are_masters))
    )


def agreeing_finds_the_majority(
    roster: Roster, voters: set[int], answers: tuple[Hashable, ...], helpers: set[int], one: int, half: set[int]
) -> bool:
    """The vote on answers of the implementation and that of the properties both meet their facts."""
    running, specified = agreeing(roster, voters, answers, helpers), within_reach(roster, voters, answers, helpers)
    is_right = _meets_the_facts(roster, voters, answers, helpers, running, one, half)
    return is_right and _meets_the_facts(roster, voters, answers, helpers, specified, one, half)


def _meets_the_facts(
    roster: Roster,
    voters: set[int],
    answers: tuple[Hashable, ...],
    helpers: set[int],
    result: set[int],
    one: int,
    half: set[int],
) -> bool:
    """Each voter ``one`` of an agreeing majority ``half`` is in the result, which is therefore not empty."""
    is_agreed = not is_no_majority(roster, voters, answers, helpers, half)
    is_complete = (
        not (is_agreed and is_more_than_half(half, roster.nmasters)) or one not in half - helpers or one in result
    )
    return is_complete and a_winner_has_a_majority(roster, voters, answers, helpers, result, one)


def votes_for_counts_the_holders(roster: Roster, slots: tuple[Slot, ...], tid: int) -> bool:
    """The votes for a tid are those of the error-free masters that have it."""
    counted = votes_for(tid, slots, roster.nmasters, REPAIRED)
    return not fits(roster, slots) or counted == len(holders(roster, slots, tid))


def quorum_finds_the_majority(roster: Roster, slots: tuple[Slot, ...], half: set[int]) -> bool:
    """The quorum is reached exactly at the tid of an error-free majority."""
    agreed = quorum(slots, roster.nmasters, REPAIRED)
    is_justified = any(a_quorum_is_an_error_free_majority(roster, slots, agreed, one) for one in range(len(slots)))
    is_complete = agreed.reached or not is_more_than_half(half, roster.nmasters) or is_no_quorum(slots, half)
    # These instances of the lemmas above save z3 from counting again.
    lemmas_hold = all(
        votes_for_counts_the_holders(roster, slots, slot.tid)
        and majorities_overlap(roster, half, holders(roster, slots, slot.tid))
        for slot in slots
    )
    return not (fits(roster, slots) and lemmas_hold) or (is_justified and is_complete)


def choose_finds_the_best(
    roster: Roster, slots: tuple[Slot, ...], prior: int | None, flags: int, agreed: Quorum
) -> bool:
    """The verdict is that of the best candidate, whatever the quorum, the previous focus and the flags."""
    verdict = choose(slots, roster.nmasters, prior, flags, agreed, REPAIRED)
    return not fits(roster, slots) or the_focus_is_the_best_candidate(slots, agreed, verdict)


def resolve_chooses_by_the_quorum(roster: Roster, slots: tuple[Slot, ...], prior: int | None, flags: int) -> bool:
    """resolve does nothing but quorum and choose."""
    verdict = choose(slots, roster.nmasters, prior, flags, quorum(slots, roster.nmasters, REPAIRED), REPAIRED)
    return resolve(slots, roster.nmasters, prior, flags, REPAIRED) == verdict


class Instance(NamedTuple):
    """The symbolic arguments of a lemma after the roster, and their ranges."""

    arguments: tuple[Value, ...]
    domain: tuple[Truth, ...] = ()


class Lemma(NamedTuple):
    """A lemma, and its inputs for a number of members."""

    holds: Callable[..., bool]
    instance: Callable[[Any], Instance]
    needed_for: Callable[..., bool]
    """One of the properties whose proofs rest on it."""
    is_for_any_size: bool = False
    """Whether it follows from ``majorities_overlap`` in first-order logic. The others are proved for each size."""


def _two_sets(count: int) -> Instance:
    return Instance((any_set(count, "one"), any_set(count, "other")))


def _a_vote(count: int | None) -> Instance:
    def answer(field: Field) -> Optional:
        name = Element(_ANSWER, field("answer", _ANSWER.sort)) if count is None else field("answer", INT)
        return Optional(field("nothing", BOOL), name)

    one = any_slot(count, "one")
    voters, helpers, half = (any_set(count, name) for name in ("voters", "helpers", "half"))
    arguments = voters, for_each_node(count, answer), helpers, one, half
    return Instance(arguments, () if count is None else (within(one, 0, count - 1),))


def _slots_and_a_tid(count: int) -> Instance:
    configuration, domain = any_configuration(count)
    return Instance((tuple(configuration.slots), z3.Int("tid")), domain)


def _slots_and_a_set(count: int) -> Instance:
    configuration, domain = any_configuration(count)
    return Instance((tuple(configuration.slots), any_set(count, "half")), domain)


def _a_configuration(count: int) -> Instance:
    configuration, domain = any_configuration(count)
    return Instance((tuple(configuration.slots), configuration.prior, configuration.flags), domain)


def _a_configuration_and_a_quorum(count: int) -> Instance:
    return Instance((*_a_configuration(count).arguments, any_quorum()))  # z3 is faster without their ranges


LEMMAS: Final = (
    Lemma(majorities_overlap, _two_sets, properties.two_clients_get_the_same_answer),
    Lemma(agreeing_finds_the_majority, _a_vote, properties.the_answer_has_won_a_vote, is_for_any_size=True),
    Lemma(votes_for_counts_the_holders, _slots_and_a_tid, properties.a_majority_agrees_with_the_focus),
    Lemma(quorum_finds_the_majority, _slots_and_a_set, properties.a_majority_agrees_with_the_focus),
    Lemma(choose_finds_the_best, _a_configuration_and_a_quorum, properties.the_focus_is_the_best_member),
    Lemma(resolve_chooses_by_the_quorum, _a_configuration, properties.the_focus_is_the_best_member),
)
