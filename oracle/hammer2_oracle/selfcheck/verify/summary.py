"""The summary of a verification run, for a terminal."""

from collections import Counter
from collections.abc import Iterator
from itertools import zip_longest
from textwrap import shorten, wrap
from typing import Final

from hammer2_oracle.selfcheck.verify.results import property_tables
from hammer2_oracle.selfcheck.verify.runner import Run
from hammer2_oracle.selfcheck.verify.step import Kind, Result
from hammer2_oracle.terminal.status import ExitStatus

WIDTH: Final = 120
INDENT: Final = " " * 4
STYLES: Final = {ExitStatus.AGREE: "", ExitStatus.UNDECIDED: "yellow"}
FAILURE_LINES: Final = 20
"""Lines of output that are shown of the first step that did not pass."""


def duration(seconds: float) -> str:
    """Format a duration: 4.2 s, 3 min 07 s."""
    return f"{seconds:.1f} s" if seconds < 59.95 else "{} min {:02} s".format(*divmod(round(seconds), 60))


def described(result: Result) -> str:
    """Return the subject and summary of a result."""
    return ": ".join(filter(None, [result.step.about, result.summary.removeprefix(f"{result.step.name}: ")]))


def conclusion(run: Run) -> str:
    """Return the last line of the summary."""
    counts = Counter(it.word for it in sorted(run.results, key=lambda it: (it.status, bool(it.reused))))
    counts.update({"not run": len(run.not_run), "left out": len(run.left_out)})
    counted = ", ".join(f"{count} {word}" for word, count in counts.items() if count)
    return f"verify: {counted} in {duration(run.seconds)} ({duration(run.cpu_seconds)} of CPU time)"


def lines(run: Run) -> Iterator[tuple[str, str]]:
    """Yield each line with its style."""
    failed = [it for it in run.results if it.status]
    for result in failed[:1]:
        yield f"End of the output of {result.step.name}", "bold"
        yield from ((INDENT + line, "") for line in result.output.splitlines()[-FAILURE_LINES:])
    if not failed:
        yield from _properties(run)
    for kind in Kind:
        if results := [it for it in run.results if it.step.kind is kind]:
            yield kind.value, "bold"
        for result in results:
            text = f"  {result.step.name}: {result.word}. {described(result)}"
            yield from _wrapped(text, STYLES.get(result.status, "red"))
    for step, reason in run.not_run.items():
        yield f"{step.name}: not run ({reason})", "yellow"
    if run.left_out:
        yield from _wrapped(f"Left out by --quick: {', '.join(step.name for step in run.left_out)}", "yellow")
    if slow := [it.step.name for it in run.results if it.over_budget]:
        yield from _wrapped(f"More CPU time than expected: {', '.join(slow)}", "dim")
    yield conclusion(run), "bold red" if run.status else "bold green"
    yield from ((f"Reproduce with: {it.step.shown}", "") for it in failed)


def _properties(run: Run) -> Iterator[tuple[str, str]]:
    """Yield the property tables in two columns."""
    cells = []
    for title, rows in property_tables(run):
        cells.append(f"{title}: {sum(it.repaired for it in rows)} of {len(rows)} hold when repaired")
        for row in rows:
            name = shorten(row.name.replace("_", " "), WIDTH // 2 - 10, placeholder="...")
            cells.append(f"  {'holds ' if row.upstream else 'defect'} {name}")
    if cells:
        yield "Properties of the C code", "bold"
    half = -(-len(cells) // 2)
    for left, right in zip_longest(cells[:half], cells[half:], fillvalue=""):
        yield f"{left:{WIDTH // 2}}{right}".rstrip(), ""


def _wrapped(text: str, style: str) -> Iterator[tuple[str, str]]:
    return ((line, style) for line in wrap(text, WIDTH, subsequent_indent=INDENT, break_on_hyphens=False, max_lines=4))
