"""Measure the default cases of conform against mutants of the kernel-style example port.

Each mutant is compiled and sent the same requests as the example, and is killed if a reply differs or the port crashes.
The run fails if a mutant survives that is not listed as equivalent, or if a listed one no longer does.
"""

import re
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import click
import msgspec

from hammer2_oracle.cli.commands.conform import conform
from hammer2_oracle.cli.commands.harness import DIRECTORY
from hammer2_oracle.cli.reports.conform_votes import CASES_PER_EXAMPLE
from hammer2_oracle.vote.profile import Profile
from hammer2_oracle.vote.records import input_of
from hammer2_proofs.engines.mutation.mutants import Mutant
from hammer2_proofs.engines.mutation.report import Options, Report
from hammer2_proofs.engines.mutation.score import MutantResult, Outcome, measure
from hammer2_proofs.support.optional import NEEDS_COMPILER, has_compiler
from hammer2_proofs.support.status import ExitStatus

SOURCES: Final = {"example_cluster.c": ("check", "collect"), "example_xop.c": ("collect",)}
"""The mutated files, and the functions that run them."""
OPERATORS: Final = (
    *((" == ", " != "), (" != ", " == "), (" < ", " <= "), (" <= ", " < "), (" > ", " >= "), (" >= ", " > ")),
    *((" && ", " || "), (r" \|\| ", " && "), (r" \+ ", " - "), (r" \|= ", " = "), (r"\bi = 0", "i = 1")),
    (r"(?<=\t)[a-z][^;]*(?:=|\+\+|hold\()[^;]*;$|(?<=\t)(?:continue|break);", ";"),
    (r"i < [\w>.-]+nchains", r"\g<0> && i < 7"),
    (r"HAMMER2_XOPMASK_CLUSTER", "0x7f"),
    (r"HAMMER2_XOPMASK_CLUSTER", "0xfe"),
    (r"& HAMMER2_XOPFIFO_MASK", "& 7"),
    (r"& HAMMER2_XOPFIFO_MASK", "% 15"),
    (r"& HAMMER2_XOPFIFO_MASK", "& 31"),
    (r"== HAMMER2_XOPFIFO\b", "== 15"),
    (r"([\w>-]+bref\.(?:key|modify_tid)) ([<>]=?) ([\w>-]+)", r"(int64_t)\1 \2 (int64_t)\3"),
    (r"([\w>-]+bref\.(?:key|modify_tid)) ([<>!=]=|[<>]) ([\w>.-]+)", r"(uint32_t)\1 \2 (uint32_t)\3"),
)
NOT_CODE: Final = re.compile(r"\s*(/?\*|#|$)")
EQUIVALENT: Final = {
    "example_cluster.c:68: without break;": "the next case is empty",
    "example_cluster.c:70: without break;": "it ends the switch",
    "example_cluster.c:89: without holders++;": "at the end of a scan, holders below a quorum give ESRCH either way",
    "example_xop.c:96: without continue;": "it follows a sleep, which conform does not test",
}
"""The mutants that change no answer, with the reason."""


def mutants() -> Iterator[Mutant]:
    """Apply each operator at each place. The lines of the repaired variant are left alone."""
    for file in SOURCES:
        lines = (DIRECTORY / file).read_text().splitlines()
        repaired_until = -1
        for i, line in enumerate(lines):
            if "if (REPAIRED &&" in line:
                repaired_until = lines.index(f"{line.partition('if')[0]}}}", i)
            if (
                i > repaired_until
                and "past_max =" not in line
                and not NOT_CODE.match(line)
                and not re.match(r"\s*(int|\w+_t) ", line)
            ):
                for pattern, replacement in OPERATORS:
                    for match in re.finditer(pattern, line):
                        changed = line[: match.start()] + match.expand(replacement) + line[match.end() :]
                        change = changed.strip() if replacement != ";" else f"without {line.strip()}"
                        name = f"{file}:{i + 1}: {change}"
                        text = "\n".join([*lines[:i], changed, *lines[i + 1 :], ""])
                        yield Mutant(name, "", i + 1, pattern, name, file, text)


def requests(decision: str) -> bytes:
    """Return the input that conform sends by default, in one batch."""
    default = conform.make_context("conform", ["port"]).params
    count = default["lives"] * CASES_PER_EXAMPLE[decision]
    cases = [*map(input_of, Profile().cases(decision, default["slots"], count, default["seed"]))]
    return msgspec.json.Encoder().encode_lines([{"start": {}}, {"run": 1, decision: cases}, {"stop": {}}])


def compiled(text: str, output: Path) -> Path:
    """Compile a source text to an object file."""
    command = ["cc", "-w", "-c", "-I", str(DIRECTORY), "-o", str(output), "-x", "c", "-"]
    subprocess.run(command, input=text, text=True, check=True)  # noqa: S603 - our own source
    return output


def replies(objects: dict[str, Path], sent: bytes, scratch: Path) -> bytes | None:
    """Link and run a port. Return None if it crashes. Raise TimeoutError after two CPU-seconds."""
    link = ["cc", "-o", str(scratch / "port"), *map(str, objects.values())]
    subprocess.run(link, check=True)  # noqa: S603 - our own objects
    limited = ["sh", "-c", 'ulimit -c 0; ulimit -S -t 2; exec "$0"', str(scratch / "port")]
    finished = subprocess.run(limited, input=sent, capture_output=True, check=False)  # noqa: S603 - our own port
    if finished.returncode == -signal.SIGXCPU:
        raise TimeoutError
    return None if finished.returncode else finished.stdout


def experiment(options: Options) -> Report:
    """Compare the replies of each mutant with those of the example."""
    if not has_compiler():
        click.echo(f"not run: {NEEDS_COMPILER}")
        raise SystemExit(ExitStatus.UNDECIDED)
    all_mutants = [*mutants()]
    draw = options.draw(all_mutants)
    with tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        files = (*SOURCES, "example_main.c")
        objects = {file: compiled((DIRECTORY / file).read_text(), scratch / f"{file}.o") for file in files}
        sent = {decision: requests(decision) for decision in CASES_PER_EXAMPLE}
        expected = {decision: replies(objects, sent[decision], scratch) for decision in sent}
        if None in expected.values():
            raise click.ClickException("the example itself fails")

        def result_of(mutant: Mutant) -> MutantResult:
            mutated = objects | {mutant.module: compiled(mutant.text, scratch / "mutant.o")}
            differing = (
                function
                for function in SOURCES[mutant.module]
                if replies(mutated, sent[function], scratch) != expected[function]
            )
            try:
                return MutantResult.of(mutant, next((f"conform's cases of {decision}" for decision in differing), ""))
            except TimeoutError:
                return MutantResult(mutant, Outcome.TIMED_OUT)

        score = measure("the C example", map(result_of, draw), draw.count)
    untried = {*all_mutants} - {result.mutant for result in score.results}
    unexplained = {*score.survivors} ^ (EQUIVALENT.keys() - {mutant.description for mutant in untried})
    return Report(score, draw, f"unexplained: {', '.join(sorted(unexplained)) or 'none'}", passed=not unexplained)
