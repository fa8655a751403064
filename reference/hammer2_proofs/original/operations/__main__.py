"""Run every test program against the answers of the chain layer, under the sequential runner.

    python -m hammer2_proofs.original.operations [MAX_BAD [SHARE]] [--quick]

A "bad" answer is a fault, or any other answer but the usual one. MAX_BAD limits the bad answers in one run. Only one
in SHARE of the cases gets the full limit; the others get one less. The output lists the cases by their limit.
Sequences of whole steps follow, with their own bounds. The larger ones need MAX_BAD 2, and no --quick.
"""

# A *program* is a short sequence of cluster operations, a *world* a small initial cluster, and a *case* one program on
# one world. Wherever the model of the chain layer can behave in several ways, it asks the search a *question*. Trying
# all answers is too slow for most cases, so ``limits`` selects a limit for each. Late nodes are left to ``lateness``.

import sys
from collections import defaultdict
from collections.abc import Callable, Iterable
from functools import partial
from typing import NamedTuple

import click

from hammer2_proofs.common.pieces import NotPassed, results_of
from hammer2_proofs.engines.mutation.runner import cpu_seconds
from hammer2_proofs.original.operations import extras, sequences
from hammer2_proofs.original.operations.programs import ATTACHING, PROGRAMS, UNDER_A_PARENT, WORLDS
from hammer2_proofs.original.operations.search import Case, Counterexample, Coverage, cases, search
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import REPAIRED

MAX_BAD = 2
SHARE = 4

MAX_QUESTIONS = frozenset({"climb", "use the parent"})
"""Programs with too many choices to explore completely, even on one node."""
MANY_QUESTIONS = MAX_QUESTIONS | {
    "create during a scan",
    "snapshot",
    "snapshot of what was not read",
    "resize under an older parent",
    "with more references",
    "attach while another looks",
    "delete two",
    "delete an older element",
    "resize after a lookup",
    *(f"{write} up and down" for write in ATTACHING),
    *(f"{write} after a modify" for write in UNDER_A_PARENT),
    *(f"{write} under a parent that is behind" for write in UNDER_A_PARENT),
}
"""Programs with too many choices to explore completely on two nodes, or that need three."""
VARIANTS = frozenset(
    {
        "use the parent",
        "climb out of the PFS",
        "snapshot of what was not read",
        "find and load",
        "find what some lack",
        "scan without locks",
        "rename to the same key",
        "with more references",
        "move under an older parent",
        "next under an older parent, without locks",
        "rename under an older parent",
        "delete under an older parent",
        "resize under an older parent",
        "resize under another parent",
        "attach while another looks",
        "delete two",
        "edit twice",
        "resize down",
        "delete an older element",
        "resize after a lookup",
        *(f"{write} up and down" for write in ATTACHING),
        *(f"{write} after a modify" for write in UNDER_A_PARENT),
        *(f"{write} under a parent that is behind" for write in UNDER_A_PARENT),
    }
)
"""Variations of other programs. Unless explored completely, they get one bad answer."""
SMALLEST = "a master"
"""The only world that a quick run explores completely."""
AGAIN = "no PFS"
"""The one-node world without a PFS, on which programs with many choices are not explored completely."""
PAIRS = frozenset({"two masters", "a master and a slave", "two masters, an indirect block on one"})
"""The two-node worlds on which the other programs are explored completely."""
UP_AGAIN_AND_AGAIN = frozenset(
    {
        ("scan", "two masters, an indirect block on one"),
        ("scan without locks", "two masters, an indirect block on one"),
    }
)
"""Small cases that still have too many choices, because every step of the scan ascends and relocks."""
MUCH_LIKE_OTHERS = frozenset(
    {
        "a slave and a master",
        "three masters, the first lacks a key",
        "three masters, the first has a key too many",
        "three masters, the first is behind",
        "three masters and a slave",
        "three masters with a count of 0, the last is ahead",
    }
)
"""Worlds that reorder or extend others. They get one bad answer."""


def is_small(case: Case) -> bool:
    """Return whether a case is explored completely."""
    if (case.program_name, case.world_name) in UP_AGAIN_AND_AGAIN:
        return False
    if len(case.world.specs) == 1:
        return case.program_name not in (MANY_QUESTIONS if case.world_name == AGAIN else MAX_QUESTIONS)
    return case.world_name in PAIRS and case.program_name not in MANY_QUESTIONS


def varies_another(case: Case) -> bool:
    """Return whether a case's program or world is a variation of another."""
    return case.program_name in VARIANTS or case.world_name in MUCH_LIKE_OTHERS


def limits(most_bad: int, share: int, *, quick: bool) -> dict[int | None, list[Case]]:
    """Return the cases by their most bad answers in one run. None is no limit."""
    by_limit = defaultdict[int | None, list[Case]](list)
    others = []
    for case in cases(PROGRAMS, WORLDS):
        if is_small(case) and (not quick or case.world_name == SMALLEST):
            by_limit[None].append(case)
        elif varies_another(case) and not quick:
            by_limit[min(1, most_bad)].append(case)
        else:
            others.append(case)
    for number, case in enumerate(others):
        by_limit[max(most_bad - 1, 0) if number % share else most_bad].append(case)
    return by_limit


class Piece(NamedTuple):
    """A search that needs no other."""

    counterexamples: Callable[[Coverage], Iterable[Counterexample]]
    total: Coverage
    """The coverage to which its own is added."""
    summary: str = ""


def _searched(piece: Piece) -> Coverage:
    """Run a piece, and raise NotPassed at its first counterexample."""
    coverage = Coverage()
    for counterexample in piece.counterexamples(coverage):
        raise NotPassed(str(counterexample))
    if piece.summary:
        print(piece.summary)
    return coverage


def main(most_bad: int = MAX_BAD, share: int = SHARE, *, quick: bool = False) -> int:
    """Run all cases, until a rule is violated. Return 0 if none is and every possible answer was given, else 1."""
    began = cpu_seconds()
    complete, bounded, across = Coverage(), Coverage(), Coverage()
    pieces = []
    by_limit = limits(most_bad, share, quick=quick)
    for limit in sorted(by_limit, key=lambda limit: -1 if limit is None else limit):
        answers = "every combination of answers" if limit is None else f"up to {limit} bad answers in a run"
        summary = f"{counted(len(by_limit[limit]), 'case')} with {answers}"
        total = complete if limit is None else bounded
        pieces.append(Piece(partial(search, by_limit[limit], REPAIRED, limit), total, summary))
    for bounds in sequences.QUICK if quick or most_bad < MAX_BAD else sequences.FULL:
        of_this_size = bounds.cases()
        summary = (
            f"{counted(len(of_this_size), 'sequence')} of {counted(bounds.length, 'step')} and a read of everything, "
            f"with up to {bounds.most_bad} bad answers in a run"
        )
        pieces.append(Piece(partial(search, of_this_size, REPAIRED, bounds.most_bad), across, summary))
    pieces.append(Piece(extras.counterexamples, bounded))
    try:
        for piece, coverage in zip(pieces, results_of(_searched, pieces), strict=True):
            piece.total.runs += coverage.runs
            piece.total.given.update(coverage.given)
    except NotPassed as failure:
        print(failure)
        return failure.status
    never = set(complete.never_given()) & set(bounded.never_given())
    for question, answer in sorted(never):
        print(f"never answered: {question}: {answer}")
    print(
        f"operations: {len(PROGRAMS)} programs on {len(WORLDS)} clusters, 0 violations in "
        f"{complete.runs:,} runs that exhaust small clusters, and {bounded.runs:,} with up to "
        f"{counted(most_bad, 'injected fault')}, the last in one of {counted(share, 'case')}; "
        f"{across.runs:,} runs of sequences; {cpu_seconds() - began:.0f} CPU-seconds"
    )
    return 1 if never else 0


@click.command(help=__doc__)
@click.argument("most_bad", type=click.IntRange(min=0), default=MAX_BAD)
@click.argument("share", type=click.IntRange(min=1), default=SHARE)
@click.option("--quick", is_flag=True, help="Try every answer in one world only.")
def command(most_bad: int, share: int, quick: bool = False) -> None:
    """Run all cases and exit with the result."""
    sys.exit(main(most_bad, share, quick=quick))


if __name__ == "__main__":
    command()
