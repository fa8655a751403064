"""Prove the votes and the focus of the repaired operations for 1 to 8 members, and test their outlines and marks.

The first failure ends the run. `hammer2-cluster prove operation-votes` lists and selects the single obligations.
"""

import sys
from collections import Counter
from typing import Final

import click

from hammer2_models.votes.properties import PROPERTIES
from hammer2_proofs.common.pieces import NotPassed, results_of
from hammer2_proofs.engines.mutation.runner import cpu_seconds
from hammer2_proofs.original.votes.comparison import RUNS, first_failure
from hammer2_proofs.original.votes.obligations import FAMILY, ONLY_TESTED, obligations
from hammer2_proofs.smt.obligations import Status, discharge
from hammer2_proofs.support.broken_rule import BROKEN_RULE
from hammer2_proofs.support.command_lines import pasted, python, quoted
from hammer2_proofs.support.options import seed_option
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted
from hammer2_spec.vocabulary import MAXCLUSTER

MORE_RUNS: Final = 10
"""Without a proof, so many times as many runs look for a failure."""
QUERY_SECONDS: Final = 60
"""The CPU time for one query, which is twenty times that of the slowest."""


def compare(runs: int, seed: int) -> ExitStatus:
    """Run the real operations in random situations."""
    print(f"votes: running the real operations in {runs:,} situations, seed {seed}", file=sys.stderr, flush=True)
    failure = first_failure(runs, seed)
    if failure is None:
        return ExitStatus.AGREE
    print(BROKEN_RULE + failure.rule, failure.run, sep="\n")
    print(f"votes: violated: {failure.rule}")
    print(f"Reproduce with: {quoted(python())} -m {__package__} --runs {runs} --seed {seed}")
    return ExitStatus.DIFFER


def prove_group(group: str) -> int:
    """Discharge the obligations of the lemmas or of one operation, and count them. Raises NotPassed."""
    print(f"votes: proving {'the lemmas that the properties rest on' if group == 'lemma' else group}")
    count = 0
    for obligation in obligations(lambda name: _group_of(name) == group):
        result = discharge(obligation, timeout=QUERY_SECONDS)
        if result.status is not Status.PROVED:
            verdict = f"{result.status.value}: {result.name}"
            if result.status is Status.REFUTED:
                verdict = f"violated: {result.detail.splitlines()[0]}"
            if result.needed_for:
                verdict += f" (a lemma for {result.needed_for})"
            raise NotPassed(
                f"{BROKEN_RULE * (result.status is Status.REFUTED)}{result.detail}\n"
                f"votes: {verdict}\n"
                f"Reproduce with: {pasted('prove', f'{FAMILY}: {result.name}')}",
                ExitStatus.UNDECIDED if result.status is Status.UNDECIDED else ExitStatus.DIFFER,
            )
        count += 1
    return count


def _group_of(name: str) -> str:
    return name.partition(":")[0]


def _groups() -> list[str]:
    """Return the groups of all obligations, without lifting any."""
    groups: dict[str, None] = {}

    def note(name: str) -> bool:
        groups[_group_of(name)] = None
        return False

    next(obligations(note), None)
    return [*groups]


def prove(proved: Counter[str]) -> ExitStatus:
    """Discharge each group of obligations as a piece, and count them."""
    groups = _groups()
    try:
        proved.update(dict(zip(groups, results_of(prove_group, groups), strict=True)))
    except NotPassed as failure:
        print(failure)
        return failure.status
    return ExitStatus.AGREE


def _report(proved: Counter[str], runs: int, seed: int) -> None:
    """Print what a pass has shown."""
    lemmas = proved.pop("lemma")
    print(*(f"{count:3} proved of {group}" for group, count in proved.items()), sep="\n")
    print(
        "Tested, not proved: the operations do as their outlines and the model of the marks do "
        f"({counted(runs, 'run')}, seed {seed})"
    )
    print(f"Only tested, because the outlines lack them: {ONLY_TESTED}")
    print(
        f"votes: {len(PROPERTIES)} properties of the outlines proved for 1 to {MAXCLUSTER} members "
        f"({proved.total()} obligations, {lemmas} lemmas); outlines and marks tested in {counted(runs, 'run')}; "
        f"{cpu_seconds():.0f} CPU-seconds"
    )


@click.command(help=__doc__)
@click.option(
    "--runs", type=click.IntRange(1), default=RUNS, show_default=True, help="The number of random situations."
)
@seed_option()
def main(runs: int, seed: int) -> None:
    """Exit with status 1 if a rule is violated, and 3 if z3 gives up."""
    proved = Counter[str]()
    try:
        status = compare(runs, seed) or prove(proved)
        if status is ExitStatus.UNDECIDED:
            status = compare(MORE_RUNS * runs, seed) or status
    except KeyboardInterrupt:
        print("votes: interrupted")
        status = ExitStatus.UNDECIDED
    if status is ExitStatus.AGREE:
        _report(proved, runs, seed)
    sys.exit(status)


if __name__ == "__main__":
    main()
