"""Try to get a false proof: generate ports, and compare the verdict of the C prover with the compiled port.

A port that differs from the reference must never be proved, with either preprocessor. An ordinary port must be proved
with the compiler's, and a counterexample must fail on the compiled port too.
"""

# Each port is the example ``cluster_check`` in C, rewritten at random. An *ordinary* port has only harmless rewrites.
# The prover can preprocess with ``cc`` or with its built-in preprocessor. A *hazard* is undefined behaviour.

import os
import shutil
import subprocess
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path
from random import Random, SystemRandom
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple
from unittest import mock

import click

from hammer2_models.upstream.vote.calls import Call
from hammer2_models.upstream.vote.repairs import UPSTREAM
from hammer2_oracle.conform.port.examination import Examination
from hammer2_oracle.conform.vote.checker import NoAnswer, Port
from hammer2_oracle.selfcheck.fuzz.port_rewrites import generate
from hammer2_oracle.vote.profile import Profile
from hammer2_proofs.c_prover.calling import Function
from hammer2_proofs.c_prover.claims import Standard
from hammer2_proofs.c_prover.program import Unsupported
from hammer2_proofs.c_prover.proof import Proof
from hammer2_proofs.smt.obligations import Status
from hammer2_proofs.support.optional import NEEDS_COMPILER, has_compiler
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.upstream.vote.cases import TYPES, cases, random_call

HARNESSES: Final = Path(__file__).parents[2] / "harnesses"
RANDOM_CALLS: Final = 400
QUERY_SECONDS: Final = 10
TOO_SLOW: Final = "ordinary and undecided in time"
WORKS_BY_LUCK: Final = "refuted for undefined behaviour that the compiled port did not show"
MAX_TOO_SLOW_SHARE: Final = 0.05
"""Arithmetic on flags can be hard for the solver. Beyond this share of the ports, the run is undecided."""
PREPROCESSORS: Final = {"cc": "cc", "built-in": "built-in"}
"""The value of $CC that selects each."""


class Verdict(NamedTuple):
    """The prover's answer for a port."""

    word: str
    """proved, refuted, undecided, or refused if the port is outside the supported subset of C."""
    detail: str = ""
    counterexample: Call | None = None


class Trial(NamedTuple):
    """The result for one generated port."""

    outcome: str
    fault: str = ""
    """How the prover was wrong, if it was."""


def verdict_on(source: Path, compiler: str) -> Verdict:
    """Prove a port for up to one slot."""
    standard = Standard(UPSTREAM)
    try:
        with mock.patch.dict(os.environ, CC=compiler):
            proof = Proof(Function(source, "check"), standard, standard.claims(), range(2), lambda case, _: case)
        list(proof.run(QUERY_SECONDS))
    except Unsupported as error:
        return Verdict("refused", str(error))
    for standing in proof.standings:
        if found := standing.counterexample:
            call = found.calls[0][0]
            can_replay = not found.hazard and not found.variables  # the harness sets no global variable
            return Verdict("refuted", found.hazard, call if isinstance(call, Call) and can_replay else None)
    return Verdict("proved" if all(standing.status is Status.PROVED for standing in proof.standings) else "undecided")


class Workshop:
    """A directory in which ports are built and judged."""

    def __init__(self, directory: Path) -> None:
        self.source = directory / "port.c"
        self._directory = directory
        self._example = (HARNESSES / "example_cluster.c").read_text()
        shutil.copy(HARNESSES / "example_hammer2.h", directory)
        random = Random(0)  # noqa: S311 - not a secret
        self._calls = [case for case in cases("check", 1, 0, 0) if isinstance(case, Call) and len(case.slots) <= 1]
        self._calls += [random_call(random, (random.choice(TYPES),), random.randrange(3)) for _ in range(RANDOM_CALLS)]
        if not self._compiles("-c", "-DH2P_CHECK_ONLY", "-o", "main.o", str(HARNESSES / "example_main.c")):
            raise click.ClickException("cc cannot compile the example's harness")

    def _compiles(self, *arguments: str) -> bool:
        done = subprocess.run(["cc", "-w", *arguments], cwd=self._directory, capture_output=True, check=False)  # noqa: S603, S607 - from PATH
        return done.returncode == 0

    def _differs(self, calls: Sequence[Call]) -> bool:
        quiet = ["/bin/sh", "-c", 'exec "$0" 2> /dev/null', str(self._directory / "port")]
        with closing(Examination(quiet, QUERY_SECONDS)) as examination:
            port = Port(examination, Profile())
            try:
                port.fetch(calls)
            except NoAnswer:
                return True
            return any(map(port.fails, calls))

    def trial(self, seed: int) -> Trial:
        """Generate, run and prove one port."""
        random = Random(seed)  # noqa: S311 - not a secret
        text, is_ordinary = generate(self._example, random)
        self.source.write_text(text)
        if not self._compiles(random.choice(("-O0", "-O2")), "-o", "port", "port.c", "main.o"):
            return Trial("did not compile", "an ordinary port does not compile" * is_ordinary)
        differs = self._differs(self._calls)
        # A wrong port is quick to refute, so both preprocessors read it.
        names = [*PREPROCESSORS] if differs else ["cc" if is_ordinary else random.choice([*PREPROCESSORS])]
        verdicts = {name: verdict_on(self.source, PREPROCESSORS[name]) for name in names}
        differs |= any(
            verdict.counterexample and self._differs([verdict.counterexample]) for verdict in verdicts.values()
        )
        for name, verdict in verdicts.items():
            if differs and verdict.word == "proved":
                return Trial("false proofs", f"the port differs from the reference, but is proved with {name}")
            if is_ordinary and verdict.word == "undecided":
                return Trial(TOO_SLOW)
            if is_ordinary and verdict.word != "proved":
                return Trial("ordinary but not proved", f"an ordinary port is {verdict.word}: {verdict.detail}")
            if verdict.counterexample and not self._differs([verdict.counterexample]):
                return Trial("false counterexamples", f"with {name}, {verdict.counterexample} does not fail")
        if differs:
            return Trial("wrong and not proved")
        word = verdicts[names[0]].word
        return Trial(WORKS_BY_LUCK if word == "refuted" else f"right and {word}")


def _seeds(first: int, ports: int | None, seconds: float) -> Iterator[int]:
    deadline = time.monotonic() + seconds
    seed = first
    while seed == first or (time.monotonic() < deadline and seed - first != ports):
        yield seed
        seed += 1


@click.command(help=__doc__)
@click.option("--seed", type=int, help="The seed of the first port; the others count up.  [default: random]")
@click.option("--seconds", type=click.FloatRange(0), default=60, show_default=True, help="The time budget.")
@click.option("--ports", type=click.IntRange(1), help="Stop after this many ports.")
def main(seed: int | None, seconds: float, ports: int | None) -> None:
    """Run trials, and stop at the first fault."""
    seed = SystemRandom().randrange(2**32) if seed is None else seed
    if not has_compiler():
        click.echo(f"not run: {NEEDS_COMPILER}")
        raise SystemExit(ExitStatus.UNDECIDED)
    click.echo(f"seed {seed}")
    outcomes = Counter[str]()
    status = ExitStatus.AGREE
    with TemporaryDirectory(prefix="hammer2-ports-") as scratch, progress_display("generated ports") as update:
        workshop = Workshop(Path(scratch))
        try:
            for current in _seeds(seed, ports, seconds):
                outcome, fault = workshop.trial(current)
                if fault:
                    click.echo(f"{workshop.source.read_text()}\n{fault}")
                    click.echo(f"Reproduce with: python -m {__package__}.ports --seed {current} --ports 1")
                    raise SystemExit(ExitStatus.DIFFER)
                outcomes[outcome] += 1
                update(text=f"{outcomes.total()} generated ports")
        except KeyboardInterrupt:
            status = ExitStatus.UNDECIDED
    if outcomes[TOO_SLOW] > MAX_TOO_SLOW_SHARE * outcomes.total():
        status = ExitStatus.UNDECIDED
    counts = ", ".join(f"{count} {outcome}" for outcome, count in outcomes.most_common())
    click.echo(f"no false proof in {outcomes.total()} generated ports of up to 1 slot: {counts}")
    raise SystemExit(status)


if __name__ == "__main__":
    main()
