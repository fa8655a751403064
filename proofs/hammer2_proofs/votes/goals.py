"""The goals on vote.py, marks.py and ``copy_inode``.

From the text that runs, z3 shows for all valid arguments that

    theorem(arguments, function(arguments)) is true, and neither call raises an exception

The theorems are the function's own icontract decorators, those of ``theorems``, and those of a ``Comparison``.
A precondition is proved too, and not assumed, so it can hide no input. ``prover`` has the mechanics.
"""

import inspect
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Final, NamedTuple

from hammer2_proofs.interpreter.circuit import solve
from hammer2_proofs.port.folder import Port
from hammer2_proofs.port.goal import Goal
from hammer2_proofs.votes import lemmas, theorems
from hammer2_proofs.votes.counterexample import Function, Subject
from hammer2_proofs.votes.prover import SIMPLE_SECONDS, Prover
from hammer2_proofs.votes.sizes import a_law_is_broken
from hammer2_spec.quorum_rules import DECIDING_ALONE

VOTE: Final = ("focus", "error", "flags")

# Each has its function, its arguments in ``arguments``, and the only fields or arguments that it may change.
OWNER_OF: Final = Subject("structures.owner_of", ("child",))
DECIDE: Final = Subject("vote.decide", ("cluster", "preferred"))
TRUSTED: Final = Subject("vote.trusted", ("cluster",))
USABLE: Final = Subject("vote.usable", ("cluster", "access"))
RESOLVE: Final = Subject("vote.resolve", ("cluster", "preferred"), VOTE, keywords=("preferred",))
HEED_MARKS: Final = Subject("vote.heed_marks", ("focused",), VOTE)
REFUSE: Final = Subject("vote.refuse", ("cluster",), VOTE)
IDENTITY_OF: Final = Subject("vote.identity_of", ("chain",))
WINNERS: Final = Subject("vote.winners", ("cluster", "voters", "answers"))
NEW_MARKS: Final = Subject("marks.new_marks", ("pfs", "took", "touched"))
NOTE_WRITE: Final = Subject(
    "marks.note_write", ("pmp", "took", "touched"), ("behind", "unflushed"), keywords=("took", "touched")
)
NOTE_DAMAGE: Final = Subject("marks.note_damage", ("cluster", "slot", "written"), ("flags",))
COPY_INODE: Final = Subject("writes.copy_inode", ("edited", "own"), ("own",))


class Comparison(NamedTuple):
    """Further theorems, which compare the port with other code. They need the lemmas of the goals before them."""

    theorems: Mapping[Subject, Function]
    equals: Mapping[Function, Function]
    """For a function of that code, one that is proved elsewhere to equal it. z3 reads the second in its place."""

    def goals(self, prover: Prover, subject: Subject) -> Iterator[Goal]:
        """Yield the goal on a function, if there is one."""
        if subject in self.theorems:
            yield prover.theorem(subject, self.theorems[subject])


def goals(port: Port, original: Port, slots: int, comparison: Comparison) -> Iterator[Goal]:
    """Yield the goals for up to so many slots. Each may use the earlier ones of its prover, so stop at a failure."""
    if solve([a_law_is_broken()], SIMPLE_SECONDS):
        raise AssertionError("the laws of the sizes of sets are false")
    new_prover = partial(Prover, port, original, comparison.equals, slots)

    yield new_prover("child").theorem(OWNER_OF, theorems.the_owner_is_found)  # the other goals rest on this one

    vote = new_prover("cluster", "preferred", "focused", "access", "any_verdict", valid=theorems.is_valid_vote)
    yield from vote.preconditions(DECIDE)
    for lemma in lemmas.ON_THE_QUORUM:
        yield vote.theorem(TRUSTED, lemma)
    yield from vote.postconditions(DECIDE)  # such as a_master_is_the_focus_only_with_a_majority
    yield from comparison.goals(vote, TRUSTED)
    for role in DECIDING_ALONE:
        yield vote.theorem(DECIDE, lemmas.the_ranking_is_as_specified, preferred=None, role=role)
    yield vote.theorem(DECIDE, theorems.the_verdict_equals_the_specification, preferred=None)
    yield from comparison.goals(vote, DECIDE)
    yield from comparison.goals(vote, RESOLVE)
    default = inspect.signature(port.function(RESOLVE.name)).parameters["preferred"].default
    if default is not None and RESOLVE in comparison.theorems:
        yield vote.theorem(RESOLVE._replace(arguments=("cluster",)), comparison.theorems[RESOLVE], preferred=None)
    yield from comparison.goals(vote, USABLE)
    yield vote.theorem(REFUSE, theorems.a_refusal_ends_the_access)
    yield from comparison.goals(vote, HEED_MARKS)
    yield from vote.strength(DECIDE, "any_verdict")

    yield new_prover("chain", "other").theorem(IDENTITY_OF, theorems.answers_tell_elements_apart)

    search = new_prover("cluster", "voters", "answers", "any_slots", valid=theorems.is_valid_search)
    yield from search.preconditions(WINNERS)
    yield from search.postconditions(WINNERS)
    yield from comparison.goals(search, WINNERS)
    yield from search.strength(WINNERS, "any_slots")

    marks = new_prover("pfs", "pmp", "took", "touched", "old", "new", "any_slots", valid=theorems.is_valid_write)
    yield from marks.preconditions(NEW_MARKS)
    yield from marks.postconditions(NEW_MARKS)
    yield from comparison.goals(marks, NEW_MARKS)
    yield marks.theorem(NEW_MARKS, theorems.the_unmarked_nodes_stay_alike)
    yield from comparison.goals(marks, NOTE_WRITE)
    yield from marks.strength(NEW_MARKS, "any_slots")

    damage = new_prover("cluster", "slot", "written", "chains", valid=theorems.is_valid_damage)
    yield damage.theorem(NOTE_DAMAGE, theorems.a_damaged_super_root_is_flagged)
    yield damage.theorem(NOTE_DAMAGE, theorems.no_other_chain_is_flagged)

    yield new_prover("edited", "own").theorem(COPY_INODE, theorems.the_inode_is_copied)
