"""Break each claim about the front end, failures and resynchronization, and check that its test fails.

The mutants are in data/claim_mutants.toml. The exit status is 1 if one survives, 2 if one no longer applies or a
test fails without any mutation, and 3 if one times out or crashes.
"""

import signal
import sys
import tomllib
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final, NamedTuple

import click

from hammer2_proofs.engines.mutation.injection import rewritten
from hammer2_proofs.engines.mutation.mutants import Mutant
from hammer2_proofs.engines.mutation.score import measure
from hammer2_proofs.support.status import ExitStatus
from mutate_store import function_of, judge, problem_without_mutants, unchanged

FILE: Final = Path(__file__).parents[1] / "data" / "claim_mutants.toml"


class Removal(NamedTuple):
    """A mutant that breaks one claim, and the test that must kill it."""

    claim: str
    without: str
    module: str
    old: str
    new: str
    test: str

    @property
    def check(self) -> str:
        """The test's name in the list of claims."""
        return function_of(self.test)

    def mutant(self) -> Mutant:
        """Build the mutant. Raises click.UsageError unless the old piece occurs exactly once."""
        original = unchanged(self.module)
        description = f"{self.claim} without {self.without}"
        try:
            text = rewritten(original.text, self.old, self.new)
        except ValueError as error:
            raise click.UsageError(f"{description} in {FILE.name}: {self.module} has {error}") from None
        return replace(original, name=self.claim, description=description, text=text)


def removals(file: Path = FILE) -> list[Removal]:
    """Read the mutants from a file."""
    return [Removal(**entry) for entry in tomllib.loads(file.read_text(encoding="utf-8"))["mutant"]]


@click.command(help=__doc__)
@click.argument("claims", metavar="[CLAIM]...", nargs=-1)
@click.option("--file", type=click.Path(exists=True, path_type=Path), default=FILE, help="Where the mutants are.")
def main(claims: Sequence[str], file: Path) -> None:
    """Run the mutants of the named claims, or of all."""
    chosen = {removal: removal.mutant() for removal in removals(file) if not claims or removal.claim in claims}
    tried = {removal.claim for removal in chosen}
    if unknown := sorted({*claims} - tried):
        raise click.UsageError(f"no mutant takes {', '.join(unknown)} away")
    for module in sorted({removal.module for removal in chosen}):
        if problem := problem_without_mutants(
            module, sorted({removal.test for removal in chosen if removal.module == module})
        ):
            raise click.UsageError(problem)

    results = (judge(mutant, [removal.test]) for removal, mutant in chosen.items())
    score = measure(f"{len(tried)} claims", results, len(chosen))
    print(score.summary)
    unkilled = {*score.survivors, *score.inconclusive}
    if again := dict.fromkeys(removal.claim for removal, mutant in chosen.items() if mutant.description in unkilled):
        print(f"Reproduce with: .venv/bin/python tools/mutate_claims.py {' '.join(again)}")
    sys.exit(ExitStatus.UNDECIDED if score.inconclusive and not score.survivors else score.status(len(chosen), 100))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that judge ends the tests
    main()
