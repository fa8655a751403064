"""Prove vote.py and marks.py of the plain port, from the text that runs.

Our translator, the *lifter*, turns a function and a theorem into formulas. z3 then shows, for all arguments, that

    theorem(arguments, function(arguments)) is true, and neither call raises an exception

The theorems are the function's own icontract decorators, and those of ``reference``, which say that it equals the
reference. A precondition is proved too, and not assumed, so it can hide no input. ``prover`` has the mechanics.
"""

from collections.abc import Iterator
from functools import partial
from typing import Final

from hammer2_cluster.original.votes import DECIDING_ALONE
from hammer2_proofs.plain import lemmas, reference
from hammer2_proofs.plain.folder import Port
from hammer2_proofs.plain.majority import MajorityLemma
from hammer2_proofs.plain.prover import Goal, Prover, Subject

VOTE: Final = ("Cluster.focus", "Cluster.error", "Cluster.flags")

# Each has its function, its arguments in ``inputs``, and the only fields to which it may assign.
OWNER_OF: Final = Subject("structures.owner_of", ("child",))
DECIDE: Final = Subject("vote.decide", ("cluster", "preferred"))
TRUSTED: Final = Subject("vote.trusted", ("cluster",))
USABLE: Final = Subject("vote.usable", ("cluster", "access"))
RESOLVE: Final = Subject("vote.resolve", ("cluster", "preferred"), VOTE)
HEED_MARKS: Final = Subject("vote.heed_marks", ("cluster",), VOTE)
REFUSE: Final = Subject("vote.refuse", ("cluster",), VOTE)
IDENTITY_OF: Final = Subject("vote.identity_of", ("chain",))
WINNERS: Final = Subject("vote.winners", ("cluster", "voters", "answers"))
NEW_MARKS: Final = Subject("marks.new_marks", ("pfs", "took", "touched"))
NOTE_WRITE: Final = Subject("marks.note_write", ("pmp", "took", "touched"), ("Pfs.behind",))
NOTE_DAMAGE: Final = Subject("marks.note_damage", ("cluster", "slot", "written"), ("Chain.flags",))


def goals(port: Port, original: Port, slots: int) -> Iterator[Goal]:
    """Yield the goals for up to so many slots. Each may use the earlier ones of its prover, so stop at a failure."""
    new_prover = partial(Prover, port, original, slots, MajorityLemma(port, slots))

    vote = new_prover()
    yield vote.theorem(OWNER_OF, reference.the_owner_is_found)  # all other goals rest on this one
    yield from vote.contracts(DECIDE)  # such as a_master_is_the_focus_only_with_a_majority
    for lemma in lemmas.ON_THE_QUORUM:
        yield vote.theorem(TRUSTED, lemma)
    yield vote.theorem(TRUSTED, reference.the_trusted_members_are_those_of_the_reference)
    for role in DECIDING_ALONE:
        yield vote.theorem(DECIDE, lemmas.the_ranking_is_as_specified, is_alone=True, preferred=None, role=role)
    yield vote.theorem(DECIDE, reference.the_verdict_equals_the_specification, preferred=None)
    yield vote.theorem(DECIDE, reference.a_preferred_slot_wins_as_in_the_reference)
    yield vote.theorem(RESOLVE, reference.the_verdict_is_stored)
    yield vote.theorem(RESOLVE._replace(arguments=("cluster",)), reference.the_verdict_is_stored, preferred=None)
    yield vote.theorem(USABLE, reference.the_usable_members_are_those_of_the_reference)
    yield vote.theorem(REFUSE, reference.a_refusal_ends_the_access)
    yield vote.theorem(HEED_MARKS, reference.a_mark_causes_a_new_vote)

    search = new_prover()
    yield search.theorem(IDENTITY_OF, reference.answers_tell_elements_apart)
    yield from search.contracts(WINNERS)
    yield search.theorem(WINNERS, reference.the_winners_are_those_of_the_reference)

    marks = new_prover()
    yield from marks.contracts(NEW_MARKS)
    yield marks.theorem(NEW_MARKS, reference.the_new_marks_are_those_of_the_reference)
    yield marks.theorem(NEW_MARKS, reference.the_unmarked_nodes_stay_alike)
    yield marks.theorem(NOTE_WRITE, reference.the_new_marks_are_added)
    yield marks.theorem(NOTE_DAMAGE, reference.a_damaged_super_root_is_flagged)
    yield marks.theorem(NOTE_DAMAGE, reference.no_other_chain_is_flagged)

    # A contract of a copy must reject every result that the original's contract of that name rejects.
    copy = new_prover()
    for subject in (DECIDE, WINNERS, NEW_MARKS):
        yield from copy.strength_of_contracts(subject)
