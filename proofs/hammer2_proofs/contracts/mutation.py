"""Mutation testing of the contracts that CrossHair confirms.

A mutant is refuted, undecided, or still confirmed. Each runs in its own process with a CPU limit, so one that loops
forever ends as undecided.

Contracts are partial specifications, so many mutants satisfy them. But if a function has postconditions and none of its
mutants is refuted, they are vacuous, and the exit status is 1.
"""

import ast
import sys
from collections.abc import Callable, Sequence
from functools import cache
from importlib import import_module

import click

from hammer2_proofs.contracts.check import (
    EASY_SECONDS,
    LIST,
    PACKAGE,
    Finding,
    Target,
    Verdict,
    examine,
    read_list,
    target,
)
from hammer2_proofs.contracts.check import targets_in as targets_of
from hammer2_proofs.mutation.mutants import Mutant, load, mutate
from hammer2_proofs.mutation.runner import draw_sample, exit_status, in_workers
from hammer2_proofs.mutation.score import MutantResult, Outcome, measure
from hammer2_proofs.support.isolation import Died, in_subprocess

SECONDS = EASY_SECONDS
LIMIT_SECONDS = 60
"""The CPU limit for all contracts of one mutant. CrossHair stays below it unless the mutant loops."""


def first_line_of_body(mutant: Mutant) -> int:
    """Return the first line after the function's decorators and signature."""
    for node in ast.walk(ast.parse(mutant.text)):
        if isinstance(node, ast.FunctionDef) and node.name == mutant.function.rpartition(".")[2]:
            return node.body[0].lineno
    return 0


mutation_of = cache(mutate)


def mutants_of(name: str, found: Target) -> list[Mutant]:
    """Return the mutants of a confirmed function's body."""
    module = import_module(found.function.__module__)
    inside = name.removeprefix(module.__name__.removeprefix(f"{PACKAGE}.")).removeprefix(".")
    return [x for x in mutation_of(module).mutants if x.function == inside and x.line >= first_line_of_body(x)]


def judged(mutant: Mutant) -> Finding:
    """Run CrossHair on a mutant."""
    owner, _, method = mutant.function.rpartition(".")
    module = load(mutant)
    found = vars(module)[owner] if owner else None
    function = vars(found)[method] if found else vars(module)[method]
    one = target(mutant.function, found, function)
    assert one is not None, mutant.function  # noqa: S101 - for the type checker
    return examine(one, SECONDS)


def within(seconds: int, work: Callable[[], Finding]) -> Finding:
    """Run the work in a subprocess with a CPU limit, and report OUT_OF_TIME if that process dies."""
    try:
        return in_subprocess(work, seconds)
    except Died as died:
        return Finding(Verdict.OUT_OF_TIME, died.how, died.cpu_seconds)


def _judge(job: tuple[str, Mutant]) -> MutantResult:
    name, mutant = job
    verdict = within(LIMIT_SECONDS, lambda: judged(mutant)).verdict
    check = name.removeprefix("operations.") if verdict is Verdict.REFUTED else ""
    return MutantResult.of(mutant, check, Outcome.SURVIVED if verdict is Verdict.CONFIRMED else Outcome.INCONCLUSIVE)


@click.command()
@click.argument("functions", metavar="[FUNCTION]...", nargs=-1)
@click.option("--most", type=click.IntRange(1), help="So many of each function, drawn at random but always the same.")
def main(functions: Sequence[str], most: int | None) -> None:
    """Mutate the named functions, or all confirmed ones, and list which mutants CrossHair refutes."""
    found = targets_of(PACKAGE)
    confirmed = [name for name, entry in read_list(LIST).items() if not entry.checked_by]
    mutants = [
        (name, x) for name in functions or confirmed for x in draw_sample(mutants_of(name, found[name]), most, 0)
    ]
    score = measure("the functions with contracts", in_workers(_judge, mutants, None), len(mutants))
    vacuous = {it for it, _ in mutants if found[it].ensures and not score.properties[it.removeprefix("operations.")]}
    print(f"{score.summary}; contracts that kill none: {', '.join(sorted(vacuous)) or 'none'}")
    sys.exit(exit_status(score.mutants, len(mutants), passed=not vacuous))


if __name__ == "__main__":
    main()
