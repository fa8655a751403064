"""The verification steps for check and collect. Each must reproduce its part of the property table.

*Check* is ``cluster_check``, a single vote, and is proved with z3. *Collect* is ``xop_collect``, which votes repeatedly
while the nodes' results arrive, and is explored. The *property table* says that upstream violates exactly the
properties that have a finding, and the repaired code none. So a step also fails if an expected violation is missing.
"""

import shlex
import sys
from collections.abc import Collection, Iterator
from typing import Any, NoReturn

import click

from hammer2_models.upstream.vote.advice import GROUPS
from hammer2_models.upstream.vote.findings import FINDINGS, findings_of
from hammer2_models.upstream.vote.notation import arguments
from hammer2_models.upstream.vote.repairs import REPAIRED, UPSTREAM, describe
from hammer2_proofs.support.options import seed_option
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted
from hammer2_proofs.upstream.vote import reach
from hammer2_proofs.upstream.vote.evaluation import PROPERTIES, decision_of, violated
from hammer2_proofs.upstream.vote.exploration import BOUNDS, explore
from hammer2_proofs.upstream.vote.shrinking import shrink


class Steps(click.Group):
    """A group whose commands are undecided after Ctrl-C."""

    def invoke(self, ctx: click.Context) -> None:
        """Run the step."""
        try:
            super().invoke(ctx)
        except KeyboardInterrupt:
            finish(["interrupted"], "", ExitStatus.UNDECIDED)


def finish(problems: list[str], summary: str, status: ExitStatus = ExitStatus.DIFFER) -> NoReturn:
    """Print the summary, or the problems, and exit."""
    if problems:
        print("Reproduce with:", shlex.join([sys.executable, "-m", "hammer2_proofs.upstream.vote", *sys.argv[1:]]))
    print("\n".join(problems) or summary)
    sys.exit(status if problems else ExitStatus.AGREE)


def table_errors(decision: str, refuted: Collection[str]) -> Iterator[str]:
    """Compare the refuted properties with the findings, and run each example with and without its repair."""
    for name in {*PROPERTIES[decision], *refuted}:
        if (name in refuted) != bool(findings_of(name)):
            yield f"{name} {'is refuted' if name in refuted else 'holds'} upstream, contrary to the findings"
    for number, finding in FINDINGS.items():
        for name, case in finding.examples.items():
            if decision_of(case) == decision:
                if name not in violated(case, UPSTREAM) - violated(case, UPSTREAM._replace(**{finding.repair: True})):
                    yield f"{number}: {name} does not fail upstream, or {finding.repair} does not fix it"
        if not any(violated(case, REPAIRED._replace(**{finding.repair: False})) for case in finding.examples.values()):
            yield f"{number}: {finding.repair} is not needed"


@click.group(cls=Steps)
def main() -> None:
    """Verify hammer2_cluster_check and hammer2_xop_collect."""


@main.command
def prove() -> None:
    """Prove or refute each property of check for 0 to 8 slots."""
    from hammer2_proofs.smt import obligations as smt  # noqa: PLC0415 - slow to import
    from hammer2_proofs.upstream.vote.obligations import obligations, property_of  # noqa: PLC0415 - slow to import

    refuted: set[str] = set()
    proved = 0
    with progress_display("proving") as update:
        for repairs, wanted in ((UPSTREAM, lambda name: property_of(name) not in refuted), (REPAIRED, smt.anything)):
            for obligation in obligations(repairs, wanted):
                update(text=obligation.name)
                result = smt.discharge(obligation)
                name = property_of(obligation.name)
                line = f"{describe(repairs)} {result.name}: {result.status.value}: {result.detail}"
                if result.status is smt.Status.PROVED:
                    proved += 1
                elif result.status is smt.Status.REFUTED and repairs == UPSTREAM and findings_of(name):
                    refuted.add(name)
                    print(line)
                else:
                    finish(
                        [line], "", ExitStatus.UNDECIDED if result.status is smt.Status.UNDECIDED else ExitStatus.DIFFER
                    )
    summary = f"check: {len(refuted)} of {len(PROPERTIES['check'])} properties refuted upstream, none when repaired"
    finish([*table_errors("check", refuted)], f"{summary}; {proved} proofs for 0 to 8 slots")


@main.command("explore")
@click.option("--more-faults", type=click.IntRange(0, 1), default=0, help="Raise every bound on faults.")
def explore_all(more_faults: int) -> None:
    """Explore every interleaving of small scans."""
    refuted: set[str] = set()
    states = 0
    scans = [bounds._replace(faults=bounds.faults + more_faults) for bounds in BOUNDS]
    for bounds in scans:
        upstream, repaired = explore(bounds, UPSTREAM), explore(bounds, REPAIRED)
        print(f"{bounds}: {upstream.states:,} states upstream, {repaired.states:,} repaired", flush=True)
        for name, run in repaired.counterexamples.items():
            finish([f"{name} fails: hammer2-cluster resolve --semantics repaired {' '.join(arguments(run))}"], "")
        refuted |= upstream.counterexamples.keys()
        states += upstream.states + repaired.states
    summary = f"collect: {len(refuted)} of {len(PROPERTIES['collect'])} properties refuted upstream, none when repaired"
    finish([*table_errors("collect", refuted)], f"{summary}; {states:,} states of {'; '.join(map(str, scans))}")


@main.command
def advice() -> None:
    """Check that the groups of repairs are the smallest that make nothing worse in the reference."""
    from hammer2_proofs.smt.regressions import Undecided  # noqa: PLC0415 - slow to import
    from hammer2_proofs.upstream.vote.advice import SCANS, problems  # noqa: PLC0415 - slow to import

    try:
        wrong = [*problems()]
    except Undecided as reason:
        finish([f"z3 gave up: {reason}"], "", ExitStatus.UNDECIDED)
    bounds = f"any call of 0 to 8 slots, or any scan of {'; '.join(map(str, SCANS))}"
    finish(wrong, f"{len(GROUPS)} groups of repairs, of which none can be split, and none breaks {bounds}")


@main.command
def callers() -> None:
    """Compute which findings the real callers reach."""
    found, runs = reach.computed()
    summary = f"the callers reach {len(found)} of {len(FINDINGS)} findings, in {counted(runs, 'run')} on up to 3 nodes"
    finish([*reach.problems(found)], summary)


@main.command("random")
@click.option("--examples", type=click.IntRange(1), default=70, show_default=True, help="Number of scans.")
@seed_option()
def random_scans(examples: int, seed: int) -> None:
    """Run the Hypothesis state machine."""
    import hypothesis.stateful  # noqa: PLC0415 - slow to import

    from hammer2_proofs.upstream.vote.machine import VoteMachine, WrongAnswerError, is_wrong  # noqa: PLC0415 - slow to import

    checks = list(hypothesis.HealthCheck)
    settings = hypothesis.settings(
        max_examples=examples,
        stateful_step_count=25,
        database=None,
        deadline=None,
        suppress_health_check=checks,
        report_multiple_bugs=False,
        phases=[hypothesis.Phase.generate],  # shrinking the case is much quicker than shrinking the machine's run
    )
    run: Any = hypothesis.stateful.run_state_machine_as_test
    try:
        run(hypothesis.seed(seed)(VoteMachine), settings=settings)
    except WrongAnswerError as error:
        finish([str(WrongAnswerError(shrink(error.case, is_wrong)))], "")
    except AssertionError as error:
        finish([str(error)], "")
    summary = "collect: no step makes anything worse, and the property table holds"
    finish([], f"{summary}, in {examples:,} random scans of up to 8 nodes (seed {seed})")


if __name__ == "__main__":
    main()
