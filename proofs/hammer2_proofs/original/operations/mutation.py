"""Mutation testing of the operations.

A Judge is a set of test cases that all pass without a mutation. A mutant counts against it only if it changes code that
is live under the judge's semantics (see ``specialised``). The mutant runs the cases that cover its line, simplest
first, until one fails.
"""

import ast
import resource
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from typing import Final, NamedTuple, Protocol

from hammer2_proofs.engines.mutation.mutants import Mutant, load, mutate
from hammer2_proofs.engines.mutation.score import Outcome
from hammer2_proofs.original.operations.probes import (
    STATEMENT_KIND,
    Place,
    Way,
    modules,
    note_ways,
    place,
    replace,
    text_of,
    ways_of,
)
from hammer2_proofs.original.operations.specialised import Code, functions_of
from hammer2_proofs.support.cpu_timer import cpu_limit
from hammer2_proofs.support.isolation import Died, in_subprocess
from hammer2_proofs.support.workers import in_workers
from hammer2_spec.original.semantics import Semantics

MUTANT_SECONDS: Final = 60
"""CPU time after which the remaining cases are skipped, and the mutant has timed out."""
CASE_SECONDS: Final = 5
"""CPU time after which one case, and with it the mutant, has timed out. Normal cases take milliseconds."""
MEMORY_BYTES: Final = 4 * 2**30


class Judge(Protocol):
    """A set of test cases that may kill mutants."""

    name: str
    semantics: Semantics
    straight: bool
    """Whether it uses only the sequential runner."""

    def parts(self) -> Mapping[str, int]:
        """Return the kinds of its cases in order, each with the index at which it ends."""

    def count(self) -> int:
        """Return the number of cases."""

    def wrong_in(self, case: int) -> str | None:
        """Run one case. Return None if it passes, or else the wrong operation's name ("" if unknown).

        A wrong operation may also raise any exception.
        """


class Trial(NamedTuple):
    """The result for one mutant, and the case that killed it."""

    mutant: Mutant
    outcome: Outcome
    case: int | None
    tried: int
    """The number of cases that were run."""
    operation: str = ""
    """The operation in which it was detected, if known."""


class StoppedError(BaseException):
    """A case timed out. This is not an Exception, so that the code under test cannot catch it."""


def code_of(semantics: Semantics, roots: Sequence[str], *, straight: bool = True) -> Code:
    """Return the live code of the operations named in ``roots``, for one semantics and kind of runner."""
    return Code({name: text_of(module) for name, module in modules().items()}, semantics, roots, straight=straight)


def ways_through(code: Code) -> set[Way]:
    """Return every branch direction in the live code."""
    return {way for module, functions in code.functions.items() for way in ways_of(module, functions.values())}


def belongs_to(mutant: Mutant, code: Code) -> bool:
    """Return whether a mutant changes the live code."""
    return code.is_changed_by(mutant.module.rpartition(".")[2], outermost(mutant.function), mutant.text)


def outermost(function: str) -> str:
    """Return the top-level function or method that contains this one."""
    owner, _, inner = function.partition(".")
    return f"{owner}.{inner.partition('.')[0]}" if owner[:1].isupper() else owner


def mutants() -> list[Mutant]:
    """Return every mutant of the operations, in source order."""
    return [mutant for module in modules().values() for mutant in mutate(module).mutants]


# ---------------------------------------------------------------- coverage


@dataclass(frozen=True)
class Coverage:
    """The coverage of a judge's cases."""

    ways: frozenset[Way]
    """The branch directions taken."""
    cases: Mapping[Place, Sequence[int]]
    """The cases that reach each statement, in order."""


def coverage_of(judge: Judge) -> Coverage:
    """Run all cases once with coverage probes. Raises ValueError if one fails without any mutation."""

    def work() -> tuple[Coverage, int | None]:
        seen: set[Way] = set()
        note_ways(seen)
        ways: set[Way] = set()
        cases: dict[Place, list[int]] = {}
        for case in range(judge.count()):
            seen.clear()
            if judge.wrong_in(case) is not None:
                return Coverage(frozenset(), {}), case
            ways |= seen
            for where, _ in seen:
                if where.kind == STATEMENT_KIND:
                    cases.setdefault(where, []).append(case)
        return Coverage(frozenset(ways), cases), None

    coverage, broken = in_subprocess(work)
    if broken is not None:
        raise ValueError(f"case {broken} of the judge {judge.name!r} is broken with nothing mutated")
    return coverage


@cache
def _heads(module: str) -> list[tuple[int, int, Place]]:
    """Return a module's statements with their line ranges. For a compound statement, that is its header."""
    found = []
    for function in functions_of(ast.parse(text_of(modules()[module]))).values():
        for node in ast.walk(function):
            if isinstance(node, ast.stmt):
                inner = [x.lineno for x in ast.iter_child_nodes(node) if isinstance(x, ast.stmt) and x is not node]
                cases = [x.pattern.lineno for x in getattr(node, "cases", ())]
                last = min([*inner, *cases], default=(node.end_lineno or node.lineno) + 1) - 1
                found.append((node.lineno, max(last, node.lineno), place(module, node, STATEMENT_KIND)))
    return found


def cases_for(mutant: Mutant, coverage: Coverage) -> Sequence[int]:
    """Return the cases that reach the mutated line or, if there are none, its function."""
    module = mutant.module.rpartition(".")[2]
    on_line = [where for first, last, where in _heads(module) if first <= mutant.line <= last]
    if not on_line or not any(where in coverage.cases for where in on_line):
        name = outermost(mutant.function)
        function = functions_of(ast.parse(text_of(modules()[module])))[name]
        on_line = [
            where for first, _, where in _heads(module) if function.lineno <= first <= (function.end_lineno or 0)
        ]
    return sorted({case for where in on_line for case in coverage.cases.get(where, ())})


# ---------------------------------------------------------------- running mutants


def run_mutant(judge: Judge, mutant: Mutant, cases: Sequence[int]) -> Trial:
    """Run the cases in a subprocess in which the mutant replaces the original."""

    def work() -> Trial:
        with suppress(ValueError, OSError):  # macOS refuses it, and so does a lower hard limit
            resource.setrlimit(resource.RLIMIT_AS, (MEMORY_BYTES, MEMORY_BYTES))
        modules_ = modules()
        replace(modules_[mutant.module.rpartition(".")[2]], vars(load(mutant)), outermost(mutant.function))
        began = resource.getrusage(resource.RUSAGE_SELF).ru_utime
        for tried, case in enumerate(cases, 1):
            try:
                with cpu_limit(CASE_SECONDS, StoppedError):
                    operation = judge.wrong_in(case)
            except StoppedError:
                return Trial(mutant, Outcome.TIMED_OUT, None, tried)
            except MemoryError:
                return Trial(mutant, Outcome.CRASHED, None, tried)
            except Exception:  # noqa: BLE001 - a mutant may raise anything
                operation = ""
            if operation is not None:
                return Trial(mutant, Outcome.KILLED, case, tried, operation)
            if resource.getrusage(resource.RUSAGE_SELF).ru_utime - began > MUTANT_SECONDS:
                return Trial(mutant, Outcome.TIMED_OUT, None, tried)
        return Trial(mutant, Outcome.SURVIVED, None, len(cases))

    try:
        return in_subprocess(work)
    except Died:  # out of memory, or a crash
        return Trial(mutant, Outcome.CRASHED, None, 0)


def run_all(judge: Judge, coverage: Coverage, chosen: Iterable[Mutant], processes: int) -> Iterator[Trial]:
    """Yield the result of each mutant, in order."""
    jobs = ((mutant, cases_for(mutant, coverage)) for mutant in chosen)
    return in_workers(lambda job: run_mutant(judge, *job), jobs, processes)
