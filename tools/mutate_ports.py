"""The target `conform` of `python -m hammer2_oracle.mutation`: the score that the author of a port gets.

Each mutant of resolve or the operations runs as a port, under the command `conform` with its defaults. It is killed if
the command exits with 1. Mutants are drawn without regard to the test cases, so equivalent ones count as survivors.
Only assertions and the code of other semantics are left out: where the original asserts, a port may do anything.
"""

import linecache
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final, NamedTuple

import click

import hammer2_cluster.original.resolve
from hammer2_oracle.conform.operation.notices import UNSHOWN
from hammer2_oracle.operations.record import OPERATIONS
from hammer2_oracle.terminal.restrictions import accept_words
from hammer2_proofs.engines.mutation.mutants import Mutant, mutate
from hammer2_proofs.engines.mutation.report import Options, Report
from hammer2_proofs.engines.mutation.score import MutantResult, Outcome, measure
from hammer2_proofs.original.operations.mutation import belongs_to, code_of, mutants
from hammer2_proofs.original.operations.probes import text_of
from hammer2_proofs.original.operations.specialised import Code
from hammer2_proofs.support.paths import ROOT
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.workers import in_workers
from hammer2_spec.original.semantics import parse

PORTS: Final = ROOT / "tests" / "ports"
RESOLVE: Final = hammer2_cluster.original.resolve
SEMANTICS: Final = ("seed", "repaired")


class FaultyPort(NamedTuple):
    """A port with one mutated module."""

    semantics: str
    mutant: Mutant

    @property
    def script(self) -> str:
        """The port that runs the module."""
        return "port.py" if self.mutant.module == RESOLVE.__name__ else "operations_port.py"


def faulty_ports(names: Sequence[str]) -> Iterator[FaultyPort]:
    """Yield each mutant under each of the semantics whose code it changes."""
    of_resolve, of_operations = mutate(RESOLVE).mutants, mutants()
    for name in names:
        try:
            semantics = parse(name)
        except ValueError as error:
            raise click.UsageError(str(error)) from None
        decision = Code({"resolve": text_of(RESOLVE)}, semantics, ["resolve"])
        for code, candidates in ((decision, of_resolve), (code_of(semantics, [*OPERATIONS]), of_operations)):
            for mutant in candidates:
                if not is_in_an_assertion(mutant) and belongs_to(mutant, code):
                    yield FaultyPort(name, mutant)


def is_in_an_assertion(mutant: Mutant) -> bool:
    """Return whether a mutant changes a line that stands for KKASSERT or panic."""
    line = linecache.getline(str(sys.modules[mutant.module].__file__), mutant.line)
    return line.lstrip().startswith(("kkassert(", "raise Kernel"))


def status_of(port: list[str], directory: str) -> int:
    """Run the command as a user does."""
    without_notices = accept_words(UNSHOWN)
    command = [sys.executable, "-m", "hammer2_oracle", "conform", *without_notices, "--", sys.executable, *port]
    return subprocess.run(command, cwd=directory, capture_output=True, check=False).returncode


def result_of(port: FaultyPort) -> MutantResult:
    """Test one port. One that does not start, or leaves the command undecided, is not killed."""
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "mutant.py").write_text(port.mutant.text)
        mutated = [str(PORTS / "mutated.py"), port.mutant.module, "mutant.py"]
        status = status_of([*mutated, str(PORTS / port.script), port.semantics], directory)
    if status == ExitStatus.DIFFER:
        return MutantResult.of(port.mutant, f"conform under {port.semantics}")
    return MutantResult(port.mutant, Outcome.CRASHED if status else Outcome.SURVIVED, detail=port.semantics)


def experiment(options: Options) -> Report:
    """Check that the unchanged ports pass, then test a sample of the mutants."""
    draw = options.draw([*faulty_ports(options.parts or SEMANTICS)])
    for port in {(port.script, port.semantics): port for port in draw.chosen}.values():
        unchanged = replace(port.mutant, text=text_of(sys.modules[port.mutant.module]))
        if result_of(port._replace(mutant=unchanged)).outcome is not Outcome.SURVIVED:
            raise click.ClickException(f"the unchanged {port.script} does not pass under {port.semantics}")
    score = measure("ports of the 2015 code", in_workers(result_of, draw, options.jobs), draw.count)
    tried = Counter(port.semantics for port in draw.chosen[: len(score.results)])
    shares = (
        f"{name}: {score.properties[f'conform under {name}']} of {count}" for name, count in sorted(tried.items())
    )
    return Report(score, draw, ", ".join(shares))
