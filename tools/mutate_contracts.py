"""Do the contracts that CrossHair confirms say anything? Small changes of each confirmed function, and what it says.

A mutant is refuted, or left undecided (which fails `make verify` too, but proves nothing), or still confirmed: then the
contracts do not notice the change, or there is nothing to notice. Each is judged in a process of its own that has so
much CPU time and no more: one that loops where CrossHair does not look ends there, undecided.

Contracts say what matters, not everything, so many mutants keep them. But a function that promises something, and of
which no mutant at all is refuted, promises nothing: then the exit status is 1.
"""

import ast
import sys
from collections import Counter
from collections.abc import Callable, Sequence
from functools import cache
from importlib import import_module

import click

from hammer2_proofs.contracts.check import (
    CONFIRM_SECONDS,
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
from hammer2_proofs.mutation.runner import draw_sample, exit_status, in_workers, print_result, run_mutants
from hammer2_proofs.support.isolation import Died, apart

SECONDS = CONFIRM_SECONDS / 3
LIMIT_SECONDS = 60
"""CPU time of one mutant, all its contracts together. CrossHair keeps to its own limits unless the mutant loops."""


def first_line_of_body(mutant: Mutant) -> int:
    """Where the decorators and the signature of the function end."""
    for node in ast.walk(ast.parse(mutant.text)):
        if isinstance(node, ast.FunctionDef) and node.name == mutant.function.rpartition(".")[2]:
            return node.body[0].lineno
    return 0


mutation_of = cache(mutate)


def mutants_of(name: str, found: Target) -> list[Mutant]:
    """Those of the body of a confirmed function."""
    module = import_module(found.function.__module__)
    inside = name.removeprefix(module.__name__.removeprefix(f"{PACKAGE}.")).removeprefix(".")
    return [x for x in mutation_of(module).mutants if x.function == inside and x.line >= first_line_of_body(x)]


def judged(mutant: Mutant) -> Finding:
    """What CrossHair says of a mutant."""
    owner, _, method = mutant.function.rpartition(".")
    module = load(mutant)
    found = vars(module)[owner] if owner else None
    function = vars(found)[method] if found else vars(module)[method]
    one = target(mutant.function, found, function)
    assert one is not None, mutant.function
    return examine(one, SECONDS)


def within(seconds: int, work: Callable[[], Finding]) -> Finding:
    """What the work finds in a process that may take so many CPU seconds; out of time if it is stopped before that."""
    try:
        return apart(work, seconds)
    except Died as died:
        return Finding(Verdict.OUT_OF_TIME, died.how, died.cpu_seconds)


def _judge(job: tuple[str, Mutant]) -> tuple[str, Mutant, Finding]:
    name, mutant = job
    return name, mutant, within(LIMIT_SECONDS, lambda: judged(mutant))


@click.command()
@click.argument("functions", metavar="[FUNCTION]...", nargs=-1)
@click.option("--most", type=click.IntRange(1), help="So many of each function, drawn at random but always the same.")
def main(functions: Sequence[str], most: int | None) -> None:
    """Mutate what is on the list as confirmed, or only some of it, and list what CrossHair refutes and what not."""
    found = targets_of(PACKAGE)
    confirmed = [name for name, entry in read_list(LIST).items() if not entry.checked_by]
    mutants = [
        (name, x) for name in functions or confirmed for x in draw_sample(mutants_of(name, found[name]), most, 0)
    ]
    counts: Counter[Verdict] = Counter()
    silent = {name for name, _ in mutants if found[name].ensures}

    def report(result: tuple[str, Mutant, Finding]) -> None:
        name, mutant, finding = result
        counts[finding.verdict] += 1
        killed_by = name if finding.verdict is Verdict.REFUTED else ""
        silent.discard(killed_by)
        print_result(killed_by.removeprefix("operations."), mutant.description, finding.verdict.value)

    done = run_mutants(in_workers(_judge, mutants, None), len(mutants), report)
    undecided = counts[Verdict.OUT_OF_TIME] + counts[Verdict.NOT_CONFIRMED]
    print(
        f"{counts[Verdict.REFUTED]} of {len(mutants)} mutants refuted, {undecided} undecided, "
        f"{counts[Verdict.CONFIRMED]} still confirmed; promise nothing: {', '.join(sorted(silent)) or 'none'}"
    )
    sys.exit(exit_status(len(done), len(mutants), passed=not silent))


if __name__ == "__main__":
    main()
