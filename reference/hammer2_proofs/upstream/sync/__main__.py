"""The verification steps for the resynchronization thread. Each must reproduce its part of the property table.

The steps run the Python model of upstream's thread. The *property table* in ``hammer2_models.upstream.sync.findings``
says which properties are refuted upstream, with the vote repaired, and with all repairs. The *three patches* are the
groups of repairs, ``GROUPS``, that must make no input worse when they are applied in order.
"""

import shlex
import sys
from collections.abc import Sequence
from functools import partial
from time import monotonic
from typing import Final, NoReturn

import click

from hammer2_models.upstream.sync.findings import GROUPS, REMAINING, THREE_PATCHES, VOTE, property_table, repairs_of
from hammer2_models.upstream.sync.repairs import REPAIRED, UPSTREAM, describe
from hammer2_proofs.support.options import seed_option
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.upstream.sync.advice import further_step, planner, problems_with
from hammer2_proofs.upstream.sync.evaluation import violates
from hammer2_proofs.upstream.sync.exploration import BOUNDS, DEEP_BOUNDS, MOUNTED, SMALL_BOUNDS, explore
from hammer2_proofs.upstream.sync.random_cases import numbered_case
from hammer2_proofs.upstream.sync.shrinking import shrink

SAMPLES: Final = 3000
"""The number of random cases among which a further step must make none worse."""


def finish(
    problems: list[str], summary: str, status: ExitStatus = ExitStatus.DIFFER, arguments: Sequence[str] = ()
) -> NoReturn:
    """Print the summary, or the problems and the arguments that reproduce them, and exit."""
    if problems:
        command = [sys.executable, "-m", "hammer2_proofs.upstream.sync", *(arguments or sys.argv[1:])]
        print("Reproduce with:", shlex.join(command))
    print("\n".join(problems) or summary)
    sys.exit(status if problems else ExitStatus.AGREE)


class Steps(click.Group):
    """A group whose commands are undecided after Ctrl-C."""

    def invoke(self, ctx: click.Context) -> None:
        """Run the step."""
        try:
            super().invoke(ctx)
        except KeyboardInterrupt:
            finish(["interrupted"], "", ExitStatus.UNDECIDED)


@click.group(cls=Steps)
def main() -> None:
    """Verify the resynchronization thread of upstream HAMMER2."""


@main.command("explore")
@click.option("--deep", is_flag=True, help="Use the larger bounds.")
def explore_all(deep: bool) -> None:
    """Explore small clusters in every arrival order, with disturbances at every point."""
    table = property_table()
    total = 0
    counts = {}
    for column, repairs in (("repaired", REPAIRED), ("upstream", UPSTREAM), ("repaired_vote", repairs_of([VOTE]))):
        expected = {row.name for row in table if getattr(row, column) == "refuted"}
        refuted: set[str] = set()
        for bounds in DEEP_BOUNDS if deep else BOUNDS:
            runs, found = explore(bounds, repairs)
            print(f"{describe(repairs)}: {bounds}: {runs:,} runs", flush=True)
            for name in sorted(found.keys() - expected):
                print(shrink(found[name], partial(violates, name, repairs)))
                finish([f"{name} is refuted with the semantics {describe(repairs)}, contrary to the findings"], "")
            refuted |= found.keys()
            total += runs
        if not deep and (held := sorted(expected - refuted)):
            finish(
                [f"{name} holds with the semantics {describe(repairs)}, contrary to the findings" for name in held], ""
            )
        counts[column] = len(refuted)
    patched = explore(MOUNTED, THREE_PATCHES)
    total += patched.runs
    for number, name in REMAINING.items():
        if name not in patched.counterexamples:
            finish([f"{name} holds after the three patches, contrary to {number}"], "")
        print(f"{describe(THREE_PATCHES)}: {MOUNTED}: {name} is still refuted ({number})")
    finish(
        [],
        f"sync: {counts['upstream']} of {len(table)} properties refuted upstream, {counts['repaired_vote']} with the "
        f"vote repaired, none with all repairs, in the reference; {total:,} runs "
        "of 1 to 4 masters in every arrival order",
    )


@main.command
@click.option("--derive", is_flag=True, help="Use larger bounds, and also look for a further such step.")
@seed_option()
def advice(derive: bool, seed: int) -> None:
    """Check that none of the three patches makes any property fail on an input where it held, in the reference."""
    plans = planner(BOUNDS if derive else SMALL_BOUNDS)
    with progress_display("checking the steps") as update:
        for problem in plans.unsafe(GROUPS, lambda case, _: str(case)):
            finish([problem], "")
        update(text="looking for a further step")
        if derive and (group := further_step(planner(BOUNDS, [*map(numbered_case, range(seed, seed + SAMPLES))]))):
            finish([f"no input was found that {' + '.join(group)} makes worse after the three patches"], "")
    summary = f"sync: in the reference, none of the {len(GROUPS)} steps makes an input worse"
    finish([], summary + ", and every group of the other patches does" * derive)


@main.command("random")
@click.option("--examples", type=click.IntRange(1), default=600, show_default=True, help="Number of cases.")
@click.option("--minutes", type=click.IntRange(1), help="Go on for this long instead.")
@seed_option()
def random_runs(examples: int, minutes: int | None, seed: int) -> None:
    """Check the three patches and the property table on large random cases."""
    deadline = monotonic() + 60 * (minutes or 0)
    done = 0
    with progress_display("random cases") as update:
        while monotonic() < deadline if minutes else done < examples:
            case = numbered_case(seed + done)
            if problems := [*problems_with(case)]:
                print(shrink(case, lambda smaller: problems[0] in problems_with(smaller)))
                finish(problems, "", arguments=["random", "--examples=1", f"--seed={seed + done}"])
            done += 1
            update(text=f"{done:,} random cases")
    finish(
        [],
        f"sync: in the reference, no step makes any of {done:,} random cases worse, "
        f"and the property table holds (seed {seed})",
    )


if __name__ == "__main__":
    main()
