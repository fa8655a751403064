"""Measure the default cases of conform against mutants of the kernel-style example port.

Each mutant is compiled and sent the same requests as the example, and is killed if a reply differs or the port crashes.
The run fails if a mutant survives that is not listed as equivalent, or if a listed one no longer does.
"""

import re
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

import click
import msgspec

from hammer2_oracle.cli.commands.conform import conform
from hammer2_oracle.cli.commands.harness import DIRECTORY
from hammer2_oracle.cli.reports.conform_votes import CASES_PER_EXAMPLE
from hammer2_oracle.vote.profile import Profile
from hammer2_oracle.vote.records import input_of
from hammer2_proofs.support.progress import progress_display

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


class Mutant(NamedTuple):
    """A source file with one changed line."""

    file: str
    number: int
    line: str
    text: str

    def __str__(self) -> str:
        return f"{self.file}:{self.number}: {self.line}"


def mutants() -> Iterator[Mutant]:
    """Apply each operator at each place. The lines of the repaired variant are left alone."""
    for file in SOURCES:
        lines, repaired_until = (DIRECTORY / file).read_text().splitlines(), -1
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
                        name = changed.strip() if replacement != ";" else f"without {line.strip()}"
                        yield Mutant(file, i + 1, name, "\n".join([*lines[:i], changed, *lines[i + 1 :], ""]))


def requests(decision: str) -> bytes:
    """Return the input that conform sends by default, in one batch."""
    default = conform.make_context("conform", ["port"]).params
    count = default["lives"] * CASES_PER_EXAMPLE[decision]
    cases = [*map(input_of, Profile().cases(decision, default["slots"], count, default["seed"]))]
    return msgspec.json.Encoder().encode_lines([{"start": {}}, {"run": 1, decision: cases}, {"stop": {}}])


def compiled(text: str, output: Path) -> Path:
    """Compile a source text to an object file."""
    command = ["cc", "-w", "-c", "-I", str(DIRECTORY), "-o", str(output), "-x", "c", "-"]
    subprocess.run(command, input=text, text=True, check=True)
    return output


def replies(objects: dict[str, Path], sent: bytes, scratch: Path) -> bytes | None:
    """Link and run a port. Return None if it crashes. Raise TimeoutError after two CPU-seconds."""
    link = ["cc", "-o", str(scratch / "port"), *map(str, objects.values())]
    subprocess.run(link, check=True)
    limited = ["sh", "-c", 'ulimit -c 0; ulimit -S -t 2; exec "$0"', str(scratch / "port")]
    finished = subprocess.run(limited, input=sent, capture_output=True, check=False)
    if finished.returncode == -signal.SIGXCPU:
        raise TimeoutError
    return None if finished.returncode else finished.stdout


@click.command(help=__doc__)
def main() -> None:
    """Print the survivors and the score."""
    every, survivors, timed_out = [*mutants()], [], 0
    with tempfile.TemporaryDirectory() as name, progress_display("mutants", len(every)) as update:
        scratch = Path(name)
        files = (*SOURCES, "example_main.c")
        objects = {it: compiled((DIRECTORY / it).read_text(), scratch / f"{it}.o") for it in files}
        sent = {decision: requests(decision) for decision in CASES_PER_EXAMPLE}
        right = {decision: replies(objects, sent[decision], scratch) for decision in sent}
        if None in right.values():
            raise click.ClickException("the example itself fails")
        for it in every:
            mutated = objects | {it.file: compiled(it.text, scratch / "mutant.o")}
            try:
                if all(replies(mutated, sent[decision], scratch) == right[decision] for decision in SOURCES[it.file]):
                    survivors.append(it)
                    click.echo(f"{it}: {EQUIVALENT.get(str(it), 'SURVIVED')}")
            except TimeoutError:
                timed_out += 1
                click.echo(f"{it}: timed out")
            update(1)
    unexplained = {*map(str, survivors)} ^ EQUIVALENT.keys()
    click.echo(
        f"{len(every) - len(survivors) - timed_out} of {len(every)} mutants of the C example killed, "
        f"{len(survivors)} survive, {timed_out} timed out; unexplained: {', '.join(sorted(unexplained)) or 'none'}"
    )
    sys.exit(bool(unexplained))


if __name__ == "__main__":
    main()
