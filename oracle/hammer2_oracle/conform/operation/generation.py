"""Test cases for operations: fault-free runs of all programs, then runs with random faults.

A *program* is a short use of the cluster operations, and a *world* is the cluster on which it runs. The reference runs
it over a model of the chain layer, whose answers ``picks`` selects. Each recorded operation becomes a test case of its
own, called a *performance*: a state, the expected calls of the chain layer, and the result.
"""

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from hashlib import sha256
from itertools import chain, zip_longest
from typing import Final, TypeAlias

import msgspec

from hammer2_oracle.conform.operation.case import OperationCase
from hammer2_oracle.conform.operation.checker import OperationJudgement, judge_performance, performances
from hammer2_oracle.conform.port.examination import Examination
from hammer2_oracle.operations.recorder import record_case
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import Case, cases
from hammer2_proofs.support.isolation import ahead
from hammer2_spec.original.semantics import Semantics

MAX_ANSWERS: Final = 60
"""The maximum number of random chain-layer answers in a run. Later calls succeed."""
LARGEST_ANSWER: Final = 3
DRAWERS: Final = 2
"""The number of generator processes. One is slower than a port can answer."""


def every_case() -> list[Case]:
    """Return every program in every world."""
    return cases(PROGRAMS, WORLDS)


def of_case(case: Case, picks: list[int], semantics: Semantics) -> Iterator[OperationCase]:
    """Yield the operations of one run as independent test cases."""
    trace, _ = record_case(case, picks, semantics, "")
    return performances(trace)


Run: TypeAlias = list[tuple[bytes, OperationCase]]
"""The operations of one program, each with its digest."""


def _fault_free_runs(cases: Iterable[Case], semantics: Semantics) -> Iterator[Run]:
    """Yield the operations of each program's fault-free run."""
    for case in cases:
        asked = of_case(case, [], semantics)
        yield [(sha256(msgspec.msgpack.encode([case.question, case.calls])).digest(), case) for case in asked]


def _without_duplicates(runs: Iterable[Run]) -> Iterator[OperationCase]:
    seen = set()
    for digest, performance in chain.from_iterable(runs):
        if digest not in seen:
            seen.add(digest)
            yield performance


def fault_free_cases(semantics: Semantics, most: int) -> Iterator[OperationCase]:
    """Yield the distinct operations of up to ``most`` fault-free runs, simple worlds first."""
    return _without_duplicates(_fault_free_runs(every_case()[:most], semantics))


def drawn_ahead(semantics: Semantics, most: int) -> Iterator[OperationCase]:
    """Yield the same cases as ``fault_free_cases``, generating them in background processes."""
    programs = every_case()[:most]
    shares = [ahead(partial(_fault_free_runs, programs[n::DRAWERS], semantics)) for n in range(DRAWERS)]
    return _without_duplicates(chain.from_iterable(zip_longest(*shares, fillvalue=[])))


def search(
    examination: Examination,
    semantics: Semantics,
    examples: int,
    seed_number: int,
    spare: bool,
    note: Callable[[OperationJudgement], None],
) -> OperationJudgement | None:
    """Run programs with random faults, and return the shrunk failure or None. Raise GivenUp.

    Args:
        examination: the implementation.
        semantics: the expected semantics.
        examples: the number of runs.
        seed_number: the random seed.
        spare: leave out the cases on which the original asserts.
        note: receives each result before the first failure.
    """
    from hypothesis import strategies as st

    from hammer2_oracle.conform.searching import Notes, smallest_bad

    notes = Notes(note)

    def faulty_run(drawn: tuple[Case, list[int]]) -> None:
        for performance in of_case(*drawn, semantics):
            if not (spare and performance.asserts):
                notes.take(judge_performance(performance, examination))

    answers = st.lists(st.integers(0, LARGEST_ANSWER), max_size=MAX_ANSWERS)
    runs = st.tuples(st.sampled_from(every_case()), answers)
    found: OperationJudgement | None = smallest_bad(runs, faulty_run, examples, seed_number)
    return found
