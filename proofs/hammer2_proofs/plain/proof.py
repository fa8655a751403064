"""Prove vote.py and marks.py of the plain port, from the text that runs.

The lifter turns a function and a theorem into formulas. z3 then shows, for all arguments, that

    theorem(arguments, function(arguments)) is true, and neither call raises an exception

The theorems are the function's own icontract decorators, and those of ``reference``, which say that it equals the
reference. A precondition is proved too, and not assumed, so it can hide no input. ``prover`` has the mechanics.
"""

from collections.abc import Iterator
from typing import Final

from hammer2_cluster.original.votes import DECIDING_ALONE
from hammer2_proofs.plain import lemmas, reference
from hammer2_proofs.plain.folder import Port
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
    vote = Prover(port, original, slots)
    yield vote.theorem(OWNER_OF, reference.it_returns_the_owner)  # all other goals rest on this one
    yield from vote.contracts(DECIDE)
    for lemma in lemmas.ON_THE_QUORUM:
        yield vote.theorem(TRUSTED, lemma)
    yield vote.theorem(TRUSTED, reference.it_trusts_as_the_reference_does)
    for role in DECIDING_ALONE:
        yield vote.theorem(DECIDE, lemmas.it_ranks_as_specified, is_alone=True, preferred=None, role=role)
    yield vote.theorem(DECIDE, reference.it_equals_the_specification, preferred=None)
    yield vote.theorem(DECIDE, reference.it_prefers_as_the_reference_does)
    yield vote.theorem(RESOLVE, reference.it_stores_the_verdict)
    yield vote.theorem(RESOLVE._replace(arguments=("cluster",)), reference.it_stores_the_verdict, preferred=None)
    yield vote.theorem(USABLE, reference.it_uses_the_members_of_the_reference)
    yield vote.theorem(REFUSE, reference.it_ends_the_access)
    yield vote.theorem(HEED_MARKS, reference.it_votes_again_if_a_node_is_marked)

    search = Prover(port, original, slots)
    yield search.theorem(IDENTITY_OF, reference.it_tells_elements_apart)
    yield from search.contracts(WINNERS)
    yield search.theorem(WINNERS, reference.it_picks_the_winners_of_the_reference)

    marks = Prover(port, original, slots)
    yield from marks.contracts(NEW_MARKS)
    yield marks.theorem(NEW_MARKS, reference.it_marks_as_the_reference_does)
    yield marks.theorem(NEW_MARKS, reference.the_unmarked_nodes_stay_alike)
    yield marks.theorem(NOTE_WRITE, reference.it_adds_the_new_marks)
    yield marks.theorem(NOTE_DAMAGE, reference.it_flags_a_damaged_super_root)
    yield marks.theorem(NOTE_DAMAGE, reference.it_flags_no_other_chain)

    # A contract of a copy must reject every result that the original's contract of that name rejects.
    copy = Prover(port, original, slots)
    for subject in (DECIDE, WINNERS, NEW_MARKS):
        yield from copy.strength_of_contracts(subject)
