"""Break each claim about the front end, failures and resynchronization, and check that its test fails.

The mutants are in data/claim_mutants.toml. The exit status is 1 if one survives, 2 if one no longer applies or a
test fails without any mutation, and 3 if one times out or crashes.
"""

import sys
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import click
import pytest

from hammer2_oracle.mutation import TIMEOUT_SECONDS, judge_by_command
from hammer2_oracle.selfcheck.claims import ledger
from hammer2_proofs.engines.mutation.driver import measure, print_judgement
from hammer2_proofs.engines.mutation.injection import Bug, edited_text, read_bugs
from hammer2_proofs.engines.mutation.mutants import Mutant, unchanged
from hammer2_proofs.engines.mutation.score import Judgement, Outcome

FILE: Final = Path(__file__).parents[1] / "data" / "claim_mutants.toml"
RUN_TESTS: Final = "from tools.mutate_claims import run_tests; run_tests()"


def run_tests() -> None:
    """Run the tests that the command line names, in a mutant's copy of the project."""
    vars(ledger)["digest"] = str  # hashing the sources takes longer than most tests, and these results are not kept
    sys.exit(pytest.main(["-x", "--timeout=0", *sys.argv[1:]]))  # pytest would report its own timeout as a failure


def claim_of(name: str) -> str:
    """Return the number of the claim that the bug of this name breaks."""
    return name.partition(" ")[0]


def function_of(test: str) -> str:
    """Strip the file and parameters from a pytest node id."""
    return test.partition("::")[2].partition("[")[0]


def mutant_of(bug: Bug) -> Mutant:
    """Build a bug's mutant. Raises click.UsageError unless its edits fit."""
    try:
        text = edited_text(*bug.edits)
    except ValueError as error:
        raise click.UsageError(f"{bug.name}: {error}") from None
    return Mutant(bug.name, bug.edits[0].function, 0, "listed", bug.name, bug.edits[0].module, text)


@click.command(help=__doc__)
@click.argument("claims", metavar="[CLAIM]...", nargs=-1)
@click.option("--file", type=click.Path(exists=True, path_type=Path), default=FILE, help="Where the mutants are.")
def main(claims: Sequence[str], file: Path) -> None:
    """Run the mutants of the named claims, or of all."""
    bugs = {name: bug for name, bug in read_bugs(file).items() if not claims or claim_of(name) in claims}
    if unknown := sorted({*claims} - {*map(claim_of, bugs)}):
        raise click.UsageError(f"no mutant takes {', '.join(unknown)} away")

    def judge(mutant: Mutant) -> Judgement:
        tests = [bugs[mutant.name].check]
        if mutant == unchanged(mutant):
            tests = sorted({bug.check for bug in bugs.values() if bug.edits[0].module == mutant.module})
        outcome = judge_by_command([sys.executable, "-c", RUN_TESTS, *tests], scratch, TIMEOUT_SECONDS, mutant).outcome
        return Judgement(outcome, tuple(map(function_of, tests)) if outcome is Outcome.KILLED else ())

    with TemporaryDirectory(ignore_cleanup_errors=True) as scratch:
        score = measure([*map(mutant_of, bugs.values())], judge, report=print_judgement)
    print(score.summary)
    if again := dict.fromkeys(claim_of(mutant.name) for mutant in (*score.survivors, *score.inconclusive)):
        print(f"Reproduce with: .venv/bin/python tools/mutate_claims.py {' '.join(again)}")
    sys.exit(score.status(100))


if __name__ == "__main__":
    main()
