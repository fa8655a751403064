"""Break each claim about the front end, failures and resynchronization, and check that its test fails.

The mutants are in data/claim_mutants.toml. The exit status is 1 if one survives, 2 if one no longer applies or a
test fails without any mutation, and 3 if one times out or crashes.
"""

import signal
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

import click

from hammer2_proofs.engines.mutation.injection import Bug, edited_text, read_bugs
from hammer2_proofs.engines.mutation.mutants import Mutant
from hammer2_proofs.engines.mutation.report import Options, Report
from hammer2_proofs.engines.mutation.runner import Draw
from hammer2_proofs.engines.mutation.score import MutationScore, measure
from hammer2_proofs.support.status import ExitStatus
from mutant_tests import judge, problem_without_mutants, unchanged

FILE: Final = Path(__file__).parents[1] / "data" / "claim_mutants.toml"


def claim_of(bug: Bug) -> str:
    """Return the number of the claim that a bug breaks."""
    return bug.name.partition(" ")[0]


def mutant_of(bug: Bug) -> Mutant:
    """Build a bug's mutant. Raises click.UsageError unless its edits fit."""
    try:
        text = edited_text(*bug.edits)
    except ValueError as error:
        raise click.UsageError(f"{bug.name}: {error}") from None
    return replace(unchanged(bug.edits[0].module), name=claim_of(bug), description=bug.name, text=text)


def score_of(draw: Draw[Bug]) -> MutationScore:
    """Run the test of each bug on its mutant. Raises click.UsageError if a test fails without one."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that judge ends the tests
    mutants = {bug: mutant_of(bug) for bug in draw.chosen}
    for module in sorted({mutant.module for mutant in mutants.values()}):
        tests = sorted({bug.check for bug, mutant in mutants.items() if mutant.module == module})
        if problem := problem_without_mutants(module, tests):
            raise click.UsageError(problem)
    results = (judge(mutants[bug], [bug.check]) for bug in draw)
    return measure(f"{len({*map(claim_of, mutants)})} claims", results, draw.count)


def experiment(options: Options) -> Report:
    """Run the target `failures` of `python -m hammer2_oracle.mutation`."""
    draw = options.draw([*read_bugs(FILE).values()])
    return Report(score_of(draw), draw)


@click.command(help=__doc__)
@click.argument("claims", metavar="[CLAIM]...", nargs=-1)
@click.option("--file", type=click.Path(exists=True, path_type=Path), default=FILE, help="Where the mutants are.")
def main(claims: Sequence[str], file: Path) -> None:
    """Run the mutants of the named claims, or of all."""
    chosen = [bug for bug in read_bugs(file).values() if not claims or claim_of(bug) in claims]
    if unknown := sorted({*claims} - {*map(claim_of, chosen)}):
        raise click.UsageError(f"no mutant takes {', '.join(unknown)} away")
    score = score_of(Draw(chosen, sample=None, seed=0, seconds=None))
    print(score.summary)
    unkilled = {*score.survivors, *score.inconclusive}
    if again := dict.fromkeys(claim_of(bug) for bug in chosen if bug.name in unkilled):
        print(f"Reproduce with: .venv/bin/python tools/mutate_claims.py {' '.join(again)}")
    sys.exit(ExitStatus.UNDECIDED if score.inconclusive and not score.survivors else score.status(len(chosen), 100))


if __name__ == "__main__":
    main()
