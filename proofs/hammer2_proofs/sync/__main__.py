"""The verification steps for the resynchronization thread. Each must reproduce its part of the property table."""

import shlex
import sys
from functools import partial
from typing import Any, NoReturn

import click

from hammer2_proofs.support.options import seed_option
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.sync.advice import planner
from hammer2_proofs.sync.evaluation import violates
from hammer2_proofs.sync.exploration import BOUNDS, SMALL_BOUNDS, explore
from hammer2_proofs.sync.shrinking import shrink
from hammer2_spec.sync.findings import GROUPS, PRIORITY, VOTE, property_table, repairs_of
from hammer2_spec.sync.repairs import REPAIRED, UPSTREAM, describe


def finish(problems: list[str], summary: str, status: ExitStatus = ExitStatus.DIFFER) -> NoReturn:
    """Print the summary, or the problems, and exit."""
    if problems:
        print("Reproduce with:", shlex.join([sys.executable, "-m", "hammer2_proofs.sync", *sys.argv[1:]]))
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
    """Verify the resynchronization thread of current HAMMER2."""


@main.command("explore")
@click.option("--more-faults", type=click.IntRange(0, 1), default=0, help="Raise the bounds on faults.")
def explore_all(more_faults: int) -> None:
    """Explore small clusters in every arrival order, with disturbances at every point."""
    table, total, counts = property_table(), 0, {}
    for column, repairs in (("repaired", REPAIRED), ("upstream", UPSTREAM), ("repaired_vote", repairs_of([VOTE]))):
        expected = {row.name for row in table if getattr(row, column) == "refuted"}
        refuted: set[str] = set()
        for bounds in (it._replace(faults=it.faults + more_faults * (it.disturbances < 2)) for it in BOUNDS):
            runs, found = explore(bounds, repairs)
            print(f"{describe(repairs)}: {bounds}: {runs:,} runs", flush=True)
            for name in sorted(found.keys() - expected):
                print(shrink(found[name], partial(violates, name, repairs)))
                finish([f"{name} is refuted with the semantics {describe(repairs)}, contrary to the findings"], "")
            refuted |= found.keys()
            total += runs
        if held := sorted(expected - refuted):
            finish([f"{it} holds with the semantics {describe(repairs)}, contrary to the findings" for it in held], "")
        counts[column] = len(refuted)
    finish(
        [],
        f"sync: {counts['upstream']} of {len(table)} properties refuted upstream, {counts['repaired_vote']} with the "
        "vote "
        f"repaired, none with all repairs; {total:,} runs of 1 to 4 masters in every arrival order",
    )


@main.command
@click.option("--derive", is_flag=True, help="Use all bounds, and also derive the smallest steps.")
def advice(derive: bool) -> None:
    """Check that no recommended step makes any property fail on an input where it held."""
    plans, applied = planner(BOUNDS if derive else SMALL_BOUNDS), frozenset[str]()
    with progress_display("checking the steps") as update:
        for group in GROUPS:
            update(text=" + ".join(group))
            if found := plans.regression(applied, applied | {*group}):
                print(found.input)
                finish([f"{' + '.join(group)} breaks {found.property}"], "")
            applied |= {*group}
        update(text="deriving the steps")
        if derive and (derived := plans.plan(PRIORITY)) != [*GROUPS]:
            finish([f"the smallest safe steps are {derived}"], "")
    if repairs_of(applied) != REPAIRED:
        finish(["the steps leave out a repair"], "")
    finish([], f"sync: none of the {len(GROUPS)} recommended steps makes an input worse" + ", or can be split" * derive)


@main.command("random")
@click.option("--examples", type=click.IntRange(1), default=40, show_default=True, help="Number of clusters.")
@seed_option()
def random_runs(examples: int, seed: int) -> None:
    """Run the Hypothesis state machine."""
    import hypothesis.stateful  # noqa: PLC0415 - slow to import

    from hammer2_proofs.sync.machine import SyncMachine  # noqa: PLC0415 - slow to import

    settings = hypothesis.settings(
        max_examples=examples,
        stateful_step_count=15,
        database=None,
        deadline=None,
        suppress_health_check=list(hypothesis.HealthCheck),
        report_multiple_bugs=False,
    )
    run: Any = hypothesis.stateful.run_state_machine_as_test
    try:
        run(hypothesis.seed(seed)(SyncMachine), settings=settings)
    except AssertionError as error:
        print(error)
        finish([str(error).partition(":")[0]], "")
    finish([], f"sync: the property table holds on {examples:,} random clusters of up to 8 nodes (seed {seed})")


if __name__ == "__main__":
    main()
