"""Random sequences of calls of resolve on a cluster whose members change.

``conform`` runs these after a port has passed the fixed cases. ``resolve`` reads the focus and flags that its last call
left, so some calls start from the port's own previous answer. Each call is still a complete input, and a failing one
can be saved alone.
"""

from collections.abc import Callable
from typing import Final

from hypothesis import strategies as st

from hammer2_oracle.conform.judging import Criterion, Judgement, asserts, by_comparison, judge, judge_one
from hammer2_oracle.conform.port.examination import Examination, Skipped
from hammer2_oracle.conform.port.messages import Answer
from hammer2_oracle.conform.searching import Notes, smallest_bad
from hammer2_oracle.decision.record import focus_read
from hammer2_oracle.decision.rules import member_or_foreign
from hammer2_oracle.testing import configurations
from hammer2_spec.semantics import Semantics
from hammer2_spec.vote.configuration import Configuration, Outcome

LIFE: Final = 24
"""The maximum number of calls in a sequence."""


def run_call_sequence(calls: list[tuple[Configuration, bool]], ask: Callable[[Configuration], Judgement]) -> None:
    """Run a sequence of calls. A marked call starts from the focus and flags that the previous one returned."""
    left: Answer | None = None
    for drawn, goes_on in calls:
        slots, pfs_nmasters, prior, flags = drawn
        if goes_on and left is not None:
            flags = left.g
            prior = member_or_foreign(drawn, focus_read(left.F))  # the focus may have left the cluster
        judgement = ask(Configuration(slots, pfs_nmasters, prior, flags))
        left = judgement.reply if isinstance(judgement.reply, Answer) and judgement.reply.o == Outcome.OK.text else None


def search(
    examination: Examination,
    semantics: Semantics,
    examples: int,
    seed_number: int,
    spare: bool,
    note: Callable[[Judgement], None],
    criterion: Criterion = by_comparison,
) -> Judgement | None:
    """Run random sequences, and return the shrunk failure or None. Raise GivenUp.

    Args:
        examination: the implementation.
        semantics: the expected semantics.
        examples: the number of sequences.
        seed_number: the random seed.
        spare: leave out the cases on which the original asserts.
        note: receives each result before the first failure.
        criterion: judges the answers.
    """
    notes: Notes[Judgement] = Notes(note)

    def ask(configuration: Configuration) -> Judgement:
        if spare and asserts(configuration, semantics):
            return judge(configuration, Skipped("the implementation exits where the original asserts"), semantics)
        return notes.take(judge_one(configuration, examination, semantics, criterion))

    lives = st.lists(st.tuples(configurations(), st.booleans()), min_size=1, max_size=LIFE)
    found: Judgement | None = smallest_bad(lives, lambda calls: run_call_sequence(calls, ask), examples, seed_number)
    return found
