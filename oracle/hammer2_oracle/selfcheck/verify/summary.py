"""The summary of a verification run, for a terminal.

Steps are grouped by their subject, beginning with the plain port, and then by the strength of their result, so that a
random test is not mistaken for a proof. The first broken rule and its counterexample come first. The verdict and the
commands that reproduce failures come last, where they stay on the screen.
"""

import re
from collections import Counter
from collections.abc import Iterator
from textwrap import wrap
from typing import Final

from hammer2_oracle.selfcheck.verify.refutation import Refutation, first_refutation
from hammer2_oracle.selfcheck.verify.results import property_tables
from hammer2_oracle.selfcheck.verify.runner import Run
from hammer2_oracle.selfcheck.verify.step import Kind, Result, Step, Subject
from hammer2_oracle.terminal.restrictions import QUALIFIED, closing_lines
from hammer2_proofs.support.broken_rule import BROKEN_RULE
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted

WIDTH: Final = 100
NAME_WIDTH: Final = 25
TITLE_WIDTH: Final = len("passed  ") + NAME_WIDTH
"""Aligns the counts of properties with the statements of the steps."""
INDENT: Final = " " * 4
STYLES: Final = {ExitStatus.AGREE: "", ExitStatus.UNDECIDED: "yellow"}
PLAIN_PORT: Final = "The plain port"
TITLES: Final = {
    Subject.ORIGINAL: "The reference for the 2015 code",
    Subject.UPSTREAM: "The reference for upstream",
    Subject.STORE: "The store",
    None: "Several subjects",
}
"""A heading must not suggest that the C code itself is proved."""
FAILURE_LINES: Final = 20
"""Lines of output that are shown of a step that did not pass, and has named no rule."""
EXAMPLE_LINES: Final = 60
NOTABLE_SECONDS: Final = 2
"""A smaller saving is not worth a line."""


def duration(seconds: float) -> str:
    """Format a duration: 4.2 s, 3 min 07 s."""
    if seconds < 59.95:  # more would be rounded to "60.0 s"
        return f"{seconds:.1f} s"
    minutes, remainder = divmod(round(seconds), 60)
    return f"{minutes} min {remainder:02} s"


def described(result: Result) -> str:
    """Return the step's own summary, which has its exact figures and bounds."""
    return result.summary.removeprefix(f"{result.step.name}: ")


def conclusion(run: Run) -> str:
    """Return the counts and the time of a run."""
    counts = Counter(
        result.word for result in sorted(run.results, key=lambda result: (result.status, bool(result.reused)))
    )
    counts.update({"not run": len(run.not_run), "left out": len(run.left_out)})
    counted = ", ".join(f"{count} {word}" for word, count in counts.items() if count)
    return f"verify: {counted} in {duration(run.seconds)} ({duration(run.cpu_seconds)} of CPU time)"


def announcement(result: Result, count: str) -> list[str]:
    """Return the lines that a step gets as soon as it ends: its finding, or the reason why it did not pass."""
    start = f"[{count}] {result.step.name}: {result.word} in {duration(result.seconds)}"
    if result.status:
        return [f"{start}: {described(result)}", *_evidence(result)]
    return [f"{start}: {result.step.about or described(result)}"]


def _refutation(result: Result) -> Refutation | None:
    return first_refutation(result.output) if result.status is ExitStatus.DIFFER else None


def _evidence(result: Result) -> list[str]:
    """Return the counterexample to the first broken rule, or else the end of the output."""
    refutation = _refutation(result)
    if refutation is None:
        shown = result.output.splitlines()[-FAILURE_LINES:]
    elif (omitted := len(refutation.example) - EXAMPLE_LINES) > 0:
        shown = [*refutation.example[:EXAMPLE_LINES], f"... and {counted(omitted, 'more line')}, which --verbose shows"]
    else:
        shown = refutation.example
    return [INDENT + line for line in shown]


def _title_of(step: Step) -> str:
    return PLAIN_PORT if step.is_of_the_plain_port else TITLES[step.subject]


def groups(run: Run) -> Iterator[tuple[str, list[Result]]]:
    """Yield each heading with its results."""
    for title in (PLAIN_PORT, *TITLES.values()):
        results = [result for result in run.results if _title_of(result.step) == title]
        for kind in Kind:
            if passed := [result for result in results if result.step.kind is kind and not result.status]:
                yield f"{title}: {kind.value[0].lower()}{kind.value[1:]}", passed
        if others := [result for result in results if result.status]:
            yield f"{title}: not passed", others


def lines(run: Run, *, verbose: bool = False) -> Iterator[tuple[str, str]]:
    """Yield each line with its style. ``verbose`` adds the property tables and each step's own summary."""
    failed = [result for result in run.results if result.status]
    for result in ([result for result in failed if _refutation(result)] or failed)[:1]:
        if refutation := _refutation(result):
            yield f"{BROKEN_RULE}{refutation.rule}", "bold"
        elif result.output:
            yield f"End of the output of {result.step.name}", "bold"
        yield from ((line, "") for line in _evidence(result))
    if verbose and not failed:
        yield from _property_tables(run)
    for heading, results in groups(run):
        yield heading, "bold"
        for result in results:
            yield from _step(result, verbose=verbose)
    if not failed:
        yield from _property_counts(run)
    for step, reason in run.not_run.items():
        yield f"{step.name}: not run ({reason})", "yellow"
    if run.left_out:
        yield from _wrapped(f"Left out by --quick: {', '.join(step.name for step in run.left_out)}", "yellow")
    if verbose and (slow := [result.step.name for result in run.results if result.over_budget]):
        yield from _wrapped(f"More CPU time than expected, which does not affect the result: {', '.join(slow)}", "dim")
    if not verbose and not failed:
        has_defects = any(property_tables(run)) or any(result.step.kind is Kind.DEFECTS for result in run.results)
        defects = "`hammer2-cluster findings` explains the C code's defects. " if has_defects else ""
        yield f"{defects}--verbose adds the exact bounds.", "dim"
    saving = sum(result.cpu_seconds for result in run.repeated)
    if saving >= NOTABLE_SECONDS and not failed:
        unchanged = f"{counted(len(run.repeated), 'step')} had already passed on the same inputs"
        yield f"{unchanged}: --changed would have saved {duration(saving)} of CPU time.", "dim"
    yield conclusion(run), "bold red" if run.status else "bold green"
    yield from ((line, "bold yellow") for line in closing_lines(run.status, run.restrictions))
    yield from ((f"Reproduce with: {result.reproduction}", "") for result in failed)


def _step(result: Result, *, verbose: bool) -> Iterator[tuple[str, str]]:
    """Yield a step's lines. Its statement is shown only if it holds, and then with the checks that it left out."""
    statement = "" if result.status else result.step.about
    style = STYLES.get(result.status, "red")
    start = f"  {result.word}  {result.step.name:{NAME_WIDTH}} "
    yield from _wrapped(start + (statement or described(result)), style, " " * len(start) if statement else INDENT)
    if statement and verbose:
        yield from _wrapped(INDENT + described(result), "dim")
    elif statement:
        left_out = re.findall(f"{QUALIFIED}(.*)", result.output or result.summary)
        if restrictions := "; ".join(dict.fromkeys(each for line in left_out for each in line.split("; "))):
            yield from _wrapped(f"{INDENT}with restrictions: {restrictions}", "dim")


def _property_counts(run: Run) -> Iterator[tuple[str, str]]:
    tables = [*property_tables(run)]
    if tables:
        yield "Properties that the C code violates", "bold"
    for title, rows in tables:
        violated = sum(not row.upstream for row in rows)
        remaining = sum(not row.repaired for row in rows) or "none"
        yield f"  {title:{TITLE_WIDTH}} {violated} of {len(rows)}; {remaining} in the repaired reference", ""
    if tables:
        yield "  The repairs hold in the reference. The real code needs more: see docs/how-to/fix-clustering.md.", ""


def _property_tables(run: Run) -> Iterator[tuple[str, str]]:
    for title, rows in property_tables(run):
        yield f"Properties of {title}, in the C code", "bold"
        for row in rows:
            yield f"  {'holds' if row.upstream else 'violated':8} {row.name.replace('_', ' ')}", ""


def _wrapped(text: str, style: str, indent: str = INDENT) -> Iterator[tuple[str, str]]:
    return ((line, style) for line in wrap(text, WIDTH, subsequent_indent=indent, break_on_hyphens=False, max_lines=8))
