"""The mutation score of operation traces.

The score, called *strength* in the code, estimates how well these test vectors would detect a faulty port of the 2015
operations. A generated trace has an id such as ``PROGRAM on WORLD, [0, 1]``, from which ``case_of`` recovers its run.
"""

import ast
from collections.abc import Mapping, Sequence
from functools import cache

from hammer2_oracle.conform.operation.generation import every_case
from hammer2_oracle.operations.record import Trace
from hammer2_oracle.operations.replay import check_trace
from hammer2_oracle.vectors.branches import live_code, traces_by_way
from hammer2_proofs.engines.mutation.driver import limit_memory, measure
from hammer2_proofs.engines.mutation.mutants import Mutant, load, mutate, unchanged
from hammer2_proofs.engines.mutation.score import Judgement, MutationScore, Outcome
from hammer2_proofs.original.operations.probes import Way, modules, replace, text_of
from hammer2_proofs.original.operations.search import Case
from hammer2_proofs.original.operations.specialised import functions_of
from hammer2_proofs.support.isolation import Died, in_subprocess
from hammer2_spec.semantics import Semantics

CASE_SECONDS = 5
"""The CPU limit for the search of the invariant that a killed mutant violates."""


def mutants() -> list[Mutant]:
    """Return every mutant of the operations, in source order."""
    return [mutant for module in modules().values() for mutant in mutate(module)]


def place_of(mutant: Mutant) -> tuple[str, str]:
    """Return the short name of a mutant's module, and the top-level function or method that contains the change."""
    owner, _, inner = mutant.function.partition(".")
    return mutant.module.rpartition(".")[2], f"{owner}.{inner.partition('.')[0]}" if owner[:1].isupper() else owner


def reaching(mutant: Mutant, coverage: Mapping[Way, Sequence[int]]) -> list[int]:
    """Return the numbers of the traces that reach the mutated line or, if there are none, its function."""
    module, name = place_of(mutant)
    function = functions_of(ast.parse(text_of(modules()[module])))[name]

    def between(first: int, last: int) -> list[int]:
        ways = [way for way in coverage if way[0].module == module and first <= way[0].line <= last]
        return sorted({number for way in ways for number in coverage[way]})

    return between(mutant.line, mutant.line) or between(function.lineno, function.end_lineno or 0)


@cache
def _cases() -> dict[str, Case]:
    return {f"{case.program_name} on {case.world_name}": case for case in every_case()}


def case_of(trace: Trace) -> tuple[Case, list[int]] | None:
    """Return the program and the injected faults behind a trace, or None if it has no program."""
    name, _, picks = trace.id.partition(", [")
    case = _cases().get(name)
    return None if case is None else (case, [int(pick) for pick in picks.rstrip("]").split(", ") if pick])


def _apply(mutant: Mutant) -> None:
    module, function = place_of(mutant)
    replace(modules()[module], vars(load(mutant)), function)


def broken(mutant: Mutant, trace: Trace, semantics: Semantics) -> tuple[str, ...]:
    """Return the invariant, if any, that a mutant violates in a trace's program and the unchanged code does not."""
    if (known := case_of(trace)) is None:
        return ()
    case, picks = known

    def violated(version: Mutant) -> str | None:
        _apply(version)
        violation = case.run(semantics, picks)[2]
        return None if violation is None else violation.rule

    try:
        rule = in_subprocess(lambda: violated(mutant), CASE_SECONDS)
    except Died:  # a crash violates no named invariant
        return ()
    return (rule,) if rule and rule != violated(unchanged(mutant)) else ()


def strength(
    right: Sequence[Trace], wrong: Sequence[Trace], semantics: Semantics, every: int = 1, processes: int = 1
) -> MutationScore:
    """Replay the traces on every n-th mutant that changes the operations under these semantics.

    A mutant is killed if it raises, if a valid trace diverges, or if an invalid one agrees.
    """
    traces = [*right, *wrong]
    coverage = traces_by_way(right, wrong, semantics)
    _cases()  # once, and not in each mutant's process

    def judge(mutant: Mutant) -> Judgement:
        limit_memory()
        _apply(mutant)
        for number in reaching(mutant, coverage):
            try:
                if (check_trace(traces[number], semantics) is None) == (number < len(right)):
                    continue
            except MemoryError:
                raise
            except Exception:  # noqa: BLE001, S110 - a mutant may raise anything, which kills it
                pass
            return Judgement(Outcome.KILLED, broken(mutant, traces[number], semantics))
        return Judgement(Outcome.SURVIVED)

    code = live_code(semantics)
    chosen = [mutant for mutant in mutants()[::every] if code.is_changed_by(*place_of(mutant), mutant.text)]
    return measure(chosen, judge, processes)
