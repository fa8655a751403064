"""Mutate a module, and judge each mutant by a command, such as a step of `verify`.

\b
python -m hammer2_oracle.mutation hammer2_cluster.original.votes --sample 5 -- hammer2-cluster verify votes

The command runs in a copy of the project, and must pass on the unchanged module. It kills a mutant only by exiting
with 1. The exit status is 1 if too many mutants survive, and 3 if undecided ones leave that open or after Ctrl-C.
"""  # noqa: D301 - click reads the \b

import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from functools import partial
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import click

from hammer2_oracle.selfcheck.verify.process import GUARDED
from hammer2_oracle.terminal.options import SECONDS
from hammer2_proofs.engines.mutation.driver import draw_sample, measure, print_judgement
from hammer2_proofs.engines.mutation.mutants import Mutant, file_of, mutate
from hammer2_proofs.engines.mutation.score import Judgement, MutationScore, Outcome
from hammer2_proofs.support import paths
from hammer2_proofs.support.command_lines import python, quoted
from hammer2_proofs.support.options import seed_option
from hammer2_proofs.support.paths import INSTALLED, PACKAGES, ROOT
from hammer2_proofs.support.status import ExitStatus

HOMES: Final = (".",) if INSTALLED else paths.HOMES
COPIED: Final = PACKAGES if INSTALLED else (*HOMES, "data", "docs", "examples", "tests", "tools")
TIMEOUT_SECONDS: Final = 900
OUTCOMES: Final[dict[int, Outcome]] = {
    ExitStatus.AGREE: Outcome.SURVIVED,
    ExitStatus.DIFFER: Outcome.KILLED,
    ExitStatus.UNDECIDED: Outcome.UNDECIDED,
}


def judge_by_command(command: Sequence[str], scratch: str, timeout: float, mutant: Mutant) -> Judgement:
    """Run a command in a new copy of the project below ``scratch``, so that nothing of the mutant outlasts it."""
    with TemporaryDirectory(dir=scratch) as directory:
        copy = Path(directory)
        _copy_project(copy, mutant)
        environment = os.environ | {
            "PYTHONPATH": os.pathsep.join(str(copy / home) for home in HOMES),
            "PATH": os.pathsep.join([str(Path(sys.executable).parent), *os.get_exec_path()]),
            "HAMMER2_CACHE": str(copy / "cache"),
        }
        with subprocess.Popen(  # noqa: S603 - the user's own command
            [*GUARDED, *command],
            cwd=copy,
            env=environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        ) as process:
            try:
                return Judgement(OUTCOMES.get(process.wait(timeout), Outcome.CRASHED))
            except subprocess.TimeoutExpired:
                return Judgement(Outcome.TIMED_OUT)


def _copy_project(copy: Path, mutant: Mutant) -> None:
    for name in COPIED:
        shutil.copytree(ROOT / name, copy / name)
    if not INSTALLED:
        shutil.copy(ROOT / "pyproject.toml", copy)
    file = copy / file_of(mutant.module).resolve().relative_to(ROOT)
    file.write_text(mutant.text, encoding="utf-8")
    for compiled in file.parent.glob(f"__pycache__/{file.stem}.*"):  # it may have the mutant's size and time
        compiled.unlink()


def print_ending(score: MutationScore, command: Sequence[str]) -> None:
    """Print the summary, and the command that judges the first mutant that was not killed."""
    print(score.summary)
    if unkilled := [*score.survivors, *score.inconclusive]:
        arguments = [unkilled[0].module, "--mutant", unkilled[0].name, "--", *command]
        print("Reproduce with:", *map(quoted, [python(), "-m", "hammer2_oracle.mutation", *arguments]))


def _mutants_of(module: str) -> Sequence[Mutant]:
    if module.partition(".")[0] not in PACKAGES:
        raise click.UsageError(f"{module} is no module of this project; give one of {', '.join(PACKAGES)} or below")
    try:
        return mutate(import_module(module))
    except ModuleNotFoundError as error:
        raise click.UsageError(f"{error}; give a dotted name, such as hammer2_cluster.original.votes") from None


@click.command(help=__doc__)
@click.argument("module")
@click.argument("command", nargs=-1, required=True)
@click.option("--sample", type=click.IntRange(1), metavar="N", help="Test only N of the mutants.")
@seed_option()
@click.option("--mutant", "name", metavar="NAME", help="Test only this mutant, or those of this function.")
@click.option("--min-score", "least", type=click.IntRange(0, 100), default=100, help="In percent.  [default: 100]")
@click.option("--timeout", type=SECONDS, default=TIMEOUT_SECONDS, show_default=True, help="Seconds for each mutant.")
def main(
    module: str, command: Sequence[str], sample: int | None, seed: int, name: str | None, least: int, timeout: float
) -> None:
    """Run the command on a module's mutants."""
    try:
        mutants = [mutant for mutant in _mutants_of(module) if name in (None, mutant.name, mutant.function)]
        if not mutants:
            raise click.UsageError(f"{name or module} has no mutants; name a module with functions, or one of those")
        chosen = draw_sample(mutants, sample, seed)
        print(f"{len(chosen)} of {len(mutants)} mutants, seed {seed}", flush=True)
        with TemporaryDirectory(ignore_cleanup_errors=True) as scratch:
            score = measure(chosen, partial(judge_by_command, command, scratch, timeout), report=print_judgement)
    except KeyboardInterrupt:
        print("stopped before the first mutant", file=sys.stderr)
        sys.exit(ExitStatus.UNDECIDED)
    print_ending(score, command)
    sys.exit(score.status(least))


if __name__ == "__main__":
    main()
