"""Choose the directed cases of conform: ``python -O tools/direct_cases.py [--add] [OPERATION]...``.

The wrong ports are the listed rewrites of the plain port, and its mutants. If no case that is already chosen fails one,
the smallest candidate that does is added. ``-O`` switches off the plain port's own contracts, which would fail first.

All operations take about 30 CPU-minutes. ``--add`` keeps the present cases and tries no mutant, in a sixth of the time.
"""

import signal
import sys
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager
from functools import cache, partial
from importlib import import_module
from pathlib import Path
from types import FrameType
from typing import Any, Final, NamedTuple

from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.operation.by_contracts.checker import is_specified, judge_by_contracts
from hammer2_oracle.conform.operation.by_contracts.clauses import ENDS_NORMALLY
from hammer2_oracle.conform.operation.calls import CALLS
from hammer2_oracle.conform.operation.case import ModelledCase
from hammer2_oracle.conform.operation.checker import judge_performance
from hammer2_oracle.conform.operation.directed import CHOSEN, candidate, chosen_numbers, rare_setting
from hammer2_proofs.engines.mutation.injection import compiled, read_bugs, running
from hammer2_proofs.engines.mutation.mutants import Mutant, mutate
from hammer2_spec.semantics import REPAIRED

ROOT: Final = Path(__file__).parent.parent
LISTS: Final = [ROOT / "tests/oracle/conform/operation" / name for name in ("clause_bugs.toml", "rewrites.toml")]
NAMES = ("accessors", "ascent", "loading", "locking", "lookups", "marks", "snapshots", "topology", "vote", "writes")
MODULES: Final = [f"hammer2_plain.{name}" for name in NAMES]
OF_RESOLVE: Final = ("access_of", "outranks", "best_focus", "synced_flags", "decide", "is_quorum", "with_the_quorum")
"""Every operation votes, so the mutants of these functions are tried on resolve alone."""
CANDIDATES: Final = 4_000
"""For an operation of weight 1."""
TRIED_ON_A_MUTANT: Final = 400
SECONDS_FOR_A_CASE: Final = 1
IN_RARE_SETTINGS: Final = "(the paths of the rare settings)"
HEAD: Final = "# The numbers of the directed cases, by operation and by the clause that decides. See directed.py.\n"

Line = tuple[str, int]


class Candidate(NamedTuple):
    """A case, with the lines of the plain port that it runs."""

    number: int
    case: ModelledCase
    lines: frozenset[Line]


@cache
def port() -> Any:  # noqa: ANN401 - it stands for an Examination
    """Return the plain port, without a pipe."""
    sys.path.insert(0, str(ROOT))
    return import_module("tests.support.port_kit").InProcess(import_module("examples.repaired.port"))


def lines_of(case: ModelledCase) -> frozenset[Line]:
    """Run the plain port."""
    lines = set()

    def trace(frame: FrameType, *_: object) -> Callable[..., Any] | None:
        if frame.f_globals["__name__"] not in MODULES:
            return None
        lines.add((frame.f_globals["__name__"], frame.f_lineno))
        return trace

    sys.settrace(trace)
    judge_performance(case, port(), REPAIRED)
    sys.settrace(None)
    return frozenset(lines)


def candidates(operation: str) -> list[Candidate]:
    """Return first the smallest candidate of each path, then the second of each, and so on."""
    numbers = range(int(CANDIDATES * CALLS[operation].weight))
    cases = [(number, case) for number in numbers for case in candidate(operation, number, REPAIRED)]
    cases.sort(key=lambda pair: (not pair[1].is_real, pair[1].size))
    ranked, seen = [], Counter[frozenset[Line]]()
    for number, case in cases:
        if is_specified(case):
            lines = lines_of(case)
            seen[lines] += 1
            ranked.append((seen[lines], Candidate(number, case, lines)))
    return [each for _, each in sorted(ranked, key=lambda pair: pair[0])]


def broken_clause(case: ModelledCase) -> str | None:
    """Return the clause that the port now breaks. A port that answers as the reference does breaks none."""
    signal.setitimer(signal.ITIMER_VIRTUAL, SECONDS_FOR_A_CASE, SECONDS_FOR_A_CASE)
    try:
        if judge_performance(case, port(), REPAIRED).standing is CaseResult.AGREES:
            return None
        judgement = judge_by_contracts(case, port(), REPAIRED)
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
    return None if judgement.standing is CaseResult.AGREES else judgement.field or ENDS_NORMALLY.name


@cache
def mutants() -> list[Mutant]:
    """Return the mutants of the plain port."""
    return [mutant for module in MODULES for mutant in mutate(import_module(module))]


def applied(mutant: Mutant) -> AbstractContextManager[None]:
    """Let the plain port run a mutant."""
    return running(compiled(mutant.text, mutant.function), import_module(mutant.module), mutant.function)


WrongPort = tuple[Callable[[], AbstractContextManager[None]], Iterable[Candidate], str]
"""A way to apply it, the candidates to try, and a part of the name of the clause that must decide."""


def rewrites(operation: str, pool: list[Candidate]) -> Iterator[WrongPort]:
    """Yield the listed wrong ports of an operation."""
    for file in LISTS:
        for name, bug in read_bugs(file).items():
            if bug.check == operation and (shows := name if file is LISTS[0] else bug.shows):
                yield bug.injected, pool, shows


def mutated_ports(operation: str, pool: list[Candidate]) -> Iterator[WrongPort]:
    """Yield the mutants that an operation runs."""
    for mutant in mutants():
        reaching = [each for each in pool if (mutant.module, mutant.line) in each.lines]
        if reaching and (operation == "resolve" or mutant.function not in OF_RESOLVE):
            yield partial(applied, mutant), reaching[:TRIED_ON_A_MUTANT], ""


def covering_the_rare_settings(operation: str, pool: list[Candidate]) -> Iterator[int]:
    """Yield candidates that run every line that each rare setting reaches. They find bugs that no mutant resembles."""
    by_setting: dict[object, list[Candidate]] = {}
    for each in pool:
        if setting := rare_setting(operation, each.number)[0]:
            by_setting.setdefault(setting, []).append(each)
    for group in by_setting.values():
        missing = set[Line]().union(*(each.lines for each in group))
        while missing:
            best = max(group, key=lambda each: len(each.lines & missing))
            missing -= best.lines
            yield best.number


def choose(operation: str, present: dict[str, list[int]] | None) -> dict[str, list[int]]:
    """Return the numbers of an operation's directed cases by clause, beginning with the present ones if given."""
    by_clause, all_candidates = present or {}, candidates(operation)
    by_clause.pop(IN_RARE_SETTINGS, None)
    chosen = [each for each in all_candidates if any(each.number in numbers for numbers in by_clause.values())]
    mutated = mutated_ports(operation, all_candidates) if present is None else ()
    for apply, pool, shows in (*rewrites(operation, all_candidates), *mutated):
        with apply():
            answers = ((each, broken_clause(each.case)) for each in (*chosen, *pool))
            found = next(((each, clause) for each, clause in answers if clause and shows in clause), None)
        if found:
            each, clause = found
            if clause not in by_clause or each not in chosen:
                by_clause.setdefault(clause, []).append(each.number)
            if each not in chosen:
                chosen.append(each)
    return by_clause | {IN_RARE_SETTINGS: sorted(covering_the_rare_settings(operation, all_candidates))}


def _time_out(*_: object) -> None:
    raise TimeoutError


def main(operations: Iterable[str], *, only_adds: bool) -> None:
    """Rewrite the entries of these operations, one at a time."""
    signal.signal(signal.SIGVTALRM, _time_out)
    port()
    for operation in operations:
        by_clause = choose(operation, chosen_numbers().get(operation, {}) if only_adds else None)
        tables = chosen_numbers() | {operation: by_clause}
        lines = [HEAD]
        for name in (name for name in CALLS if name in tables):
            lines.append(f"\n[{name}]\n")
            lines += (f'"{clause}" = {numbers}\n' for clause, numbers in sorted(tables[name].items()) if numbers)
        CHOSEN.write_text("".join(lines), encoding="utf-8")
        print(f"{operation}: {len(set[int]().union(*by_clause.values()))} cases, {len(by_clause)} clauses", flush=True)


if __name__ == "__main__":
    main([word for word in sys.argv[1:] if word != "--add"] or CALLS, only_adds="--add" in sys.argv)
