"""Run every test program against every answer of the chain layer, up to bounds.

    python -m hammer2_proofs.original.operations [MAX_BAD [SHARE]] [--quick]

A "bad" answer is a fault, or any other answer but the usual one. MAX_BAD limits the bad answers in one run. Only one
in SHARE of the cases gets the full limit; the others get one less.
"""

# A *program* is a short sequence of cluster operations, a *world* a small initial cluster, and a *case* one program on
# one world. Wherever the model of the chain layer can behave in several ways, it asks the search a *question*. Trying
# all answers is too slow for most cases, so the sets below select the limit for each. A *late* node answers after the
# others.

import sys
import time
from collections.abc import Sequence

import click

from hammer2_proofs.original.operations.programs import PROGRAMS, UNDER_A_PARENT, WORLDS, WRITES_THAT_NEED_A_PARENT
from hammer2_proofs.original.operations.search import Case, Counterexample, Coverage, cases, late_cases, search
from hammer2_spec.original.semantics import REPAIRED_2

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
        "scan on while a node is late",
        "with more references",
        "move under an older parent",
        "next under an older parent, without locks",
        "rename under an older parent",
        "delete under an older parent",
        "resize under an older parent",
        "resize under another parent",
        "attach while another looks",
        "delete two",
        *(f"{write} while a node is late" for write in WRITES_THAT_NEED_A_PARENT),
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
LATE_AND_BAD = frozenset({"three masters", "a master and a slave", "two soft masters"})
"""The worlds on which a run may have both a late member and a bad answer."""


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


def main(most_bad: int = MAX_BAD, share: int = SHARE, *, quick: bool = False) -> int:
    """Run all cases. Return 0 if every rule held and every possible answer was given, else 1."""

    def up_to(bad: int, some: Sequence[Case], coverage: Coverage) -> list[Counterexample]:
        """Search one in ``share`` of the cases with ``bad`` bad answers, and the rest with one less."""
        rest = [case for n, case in enumerate(some) if n % share]
        return [*search(some[::share], REPAIRED_2, bad, coverage), *search(rest, REPAIRED_2, max(bad - 1, 0), coverage)]

    began = time.process_time()
    small, plain, variants = list[Case](), list[Case](), list[Case]()
    for case in cases(PROGRAMS, WORLDS):
        if is_small(case) and (not quick or case.world_name == SMALLEST):
            small.append(case)
        else:
            (variants if varies_another(case) and not quick else plain).append(case)
    stride = share if quick else 1
    complete, bounded, late = Coverage(), Coverage(), Coverage()
    broken = [*search(small, REPAIRED_2, None, complete), *up_to(most_bad, plain, bounded)]
    broken += search(variants, REPAIRED_2, min(1, most_bad), bounded)
    late_only = {name: world for name, world in WORLDS.items() if name not in LATE_AND_BAD}
    late_and_bad = {name: world for name, world in WORLDS.items() if name in LATE_AND_BAD}
    broken += search(late_cases(PROGRAMS, late_only)[::stride], REPAIRED_2, 0, late)
    broken += up_to(min(1, most_bad), late_cases(PROGRAMS, late_and_bad), late)
    for counterexample in broken[:10]:
        print(counterexample)
    never = set(complete.never_given()) & set(bounded.never_given())
    for question, answer in sorted(never):
        print(f"never answered: {question}: {answer}")
    print(f"The last fault is injected in one of {share} cases.")
    print(f"One of {share} cases has a late node." if quick else "A variation of another case gets at most 1 fault.")
    print(
        f"operations, repaired-2: {len(PROGRAMS)} programs, {len(broken)} violations in "
        f"{complete.runs:,} runs that exhaust small clusters, {bounded.runs:,} with up to {most_bad} injected faults, "
        f"and {late.runs:,} with a late node; {time.process_time() - began:.0f} CPU-seconds"
    )
    return 1 if broken or never or not complete.complete else 0


@click.command(help=__doc__)
@click.argument("most_bad", type=click.IntRange(min=0), default=MAX_BAD)
@click.argument("share", type=click.IntRange(min=1), default=SHARE)
@click.option("--quick", is_flag=True, help="Exhaust one world only, and give one in SHARE of the cases a late node.")
def command(most_bad: int, share: int, quick: bool = False) -> None:
    """Run all cases and exit with the result."""
    sys.exit(main(most_bad, share, quick=quick))


if __name__ == "__main__":
    command()
