"""Released names of ``generation`` that ``conform`` does not use."""

from collections.abc import Callable, Iterator
from typing import Final, TypeAlias

from hammer2_oracle.conform.judging import GOOD
from hammer2_oracle.conform.operation.case import OperationCase
from hammer2_oracle.conform.operation.checker import OperationJudgement, judge_performance, performances
from hammer2_oracle.conform.operation.generation import fault_free_cases, random_cases
from hammer2_oracle.conform.port.examination import Examination
from hammer2_oracle.operations.recorder import record_case
from hammer2_proofs.original.operations.search import Case
from hammer2_spec.original.semantics import Semantics

MAX_ANSWERS = MOST_ANSWERS = 60
LARGEST_ANSWER: Final = 3
DRAWERS: Final = 1
Run: TypeAlias = list[tuple[bytes, OperationCase]]
Day: TypeAlias = Run
drawn_ahead: Final = fault_free_cases


def of_case(case: Case, picks: list[int], semantics: Semantics) -> Iterator[OperationCase]:
    """Yield the operations of a checked program, up to its first violation, as independent test cases."""
    trace, _ = record_case(case, picks, semantics, "")
    return performances(trace)


def search(
    examination: Examination,
    semantics: Semantics,
    examples: int,
    seed_number: int,
    spare: bool,  # noqa: ARG001 - the original asserts in no random case
    note: Callable[[OperationJudgement], None],
) -> OperationJudgement | None:
    """Run the random cases, the smallest first. Return the first failure, and give ``note`` each result before it."""
    for case in sorted(random_cases(semantics, examples, seed_number), key=lambda case: case.size):
        judgement = judge_performance(case, examination)
        if judgement.standing not in GOOD:
            return judgement
        note(judgement)
    return None
