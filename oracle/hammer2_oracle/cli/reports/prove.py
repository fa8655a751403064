"""Run ``hammer2-cluster prove`` and print the results.

An *obligation* is a goal with hypotheses, and a *question* is one obligation for one solver. It is proved if the
hypotheses and the negated goal cannot hold together. It is *vacuous* if the hypotheses alone contradict each other.
That would prove any goal, so it counts as a failure. A *lemma* bears the name of a property, but proves only a step
towards it, so its line never says "proved".
"""

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import click

from hammer2_cluster.core.program import pasted, quoted
from hammer2_cluster.decisions import SEED_DECISION, Decision, Vote
from hammer2_oracle.terminal.options import complain, semantics_name
from hammer2_oracle.terminal.restrictions import ONLY_THE_REFERENCE, Restriction, restrictions_json
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.status import ExitStatus, worst
from hammer2_oracle.terminal.words import counted
from hammer2_proofs.engines.smt.obligations import Obligation, Result, Solver, script
from hammer2_proofs.engines.smt.obligations import Status as Answer
from hammer2_proofs.engines.smt.values import negation
from hammer2_proofs.original.votes.obligations import FAMILY as OPERATION_VOTES
from hammer2_proofs.original.votes.obligations import ONLY_TESTED
from hammer2_proofs.proving import NOT_PROVED, Tally, questions
from hammer2_proofs.support.jobs import announce_failure
from hammer2_proofs.support.progress import progress_display
from hammer2_spec.original.semantics import REPAIRED, REPAIRED_2, REPAIRED_3, Semantics
from hammer2_spec.upstream.vote.repairs import Repairs

STATUS: Final = {
    Answer.PROVED: ExitStatus.AGREE,
    Answer.REFUTED: ExitStatus.DIFFER,
    Answer.VACUOUS: ExitStatus.DIFFER,
    Answer.UNDECIDED: ExitStatus.UNDECIDED,
}
FILE_NAME_LENGTH: Final = 100
IN_SIGHT: Final = 3
"""The number of results that surely stay on the screen."""
Z3_STATUS: Final = "(set-info :status unknown)\n"
"""A line that z3 adds to every script, and that exported scripts omit."""


def prove(
    asked: Sequence[Obligation],
    names: Sequence[str],
    solvers: Sequence[Solver],
    timeout: float,
    semantics: Semantics | Repairs,
    decision: Decision | Vote,
    as_json: bool,
    lifting_seconds: float = 0.0,
) -> ExitStatus:
    """Run the solvers, printing each result. After Ctrl-C, summarize the results so far."""
    to_ask = questions(asked, solvers)
    tally = Tally(len(to_ask), lifting_seconds=lifting_seconds)
    screen = Screen()
    with progress_display("proving", len(to_ask)) as update:
        try:
            before = ""
            for result in tally.ask(to_ask, timeout):
                if STATUS[result.status] is ExitStatus.DIFFER:
                    announce_failure(result.name)
                if not as_json:
                    _show(result, screen, before)
                before = result.detail
                update(1)
        except KeyboardInterrupt:
            complain("stopped before all obligations were tried")
    status = worst(
        *(STATUS[result.status] for result in tally.results), *([] if tally.complete else [ExitStatus.UNDECIDED])
    )
    again = _reproduction(tally, names, solvers, timeout, semantics, decision) if status else None
    restrictions = [*_restrictions(asked, names, solvers, semantics), ONLY_THE_REFERENCE]
    if as_json:
        more = {"restrictions": restrictions_json(restrictions), "reproduce": again}
        click.echo(json.dumps(_as_json(tally, semantics, decision, status) | more))
        return status
    failed = [result for result in tally.results if STATUS[result.status] is not ExitStatus.AGREE]
    if failed and failed[0] not in tally.results[-IN_SIGHT:]:
        screen.line("The first failure again:")
        _show(failed[0], screen, before="")
    screen.line("; ".join([tally.sentence, *map(str, restrictions)]), "bold red" if status else "bold green")
    if again:
        screen.line(f"Reproduce with: {again}")
    return status


def needs_more_repairs(obligation: Obligation, semantics: Semantics | Repairs) -> bool:
    """Return whether an obligation needs repaired-2 or later, and so says nothing about the chosen repairs."""
    return obligation.name.startswith(f"{OPERATION_VOTES}: ") and semantics not in (REPAIRED_2, REPAIRED_3)


def _restrictions(
    asked: Sequence[Obligation], names: Sequence[str], solvers: Sequence[Solver], semantics: Semantics | Repairs
) -> Iterator[Restriction]:
    if names:
        yield Restriction("only the named obligations", " ".join(map(quoted, names)))
    if any(needs_more_repairs(obligation, semantics) for obligation in asked):
        yield Restriction(f"{OPERATION_VOTES} only under repaired-2")
    for family, rest in NOT_PROVED.items():
        if any(obligation.name.startswith(f"{family}: ") for obligation in asked):
            yield Restriction(f"{family}: {rest}")
    if semantics == REPAIRED_3 and any(obligation.name.startswith(f"{OPERATION_VOTES}: ") for obligation in asked):
        yield Restriction(f"{OPERATION_VOTES}: only tested under repaired-3 are {ONLY_TESTED}")
    if len(solvers) == 1:
        yield Restriction("only one solver", f"--solver {solvers[0]}")
    if semantics_name(semantics) != semantics_name(REPAIRED):
        yield Restriction("other repairs than the default", f"--semantics {semantics_name(semantics)}")


def list_obligations(asked: Sequence[Obligation], as_json: bool) -> None:
    """Print the names, and which solvers must prove each."""
    if as_json:
        click.echo(json.dumps({"obligations": [{"name": prop.name, "solvers": prop.solvers} for prop in asked]}))
        return
    for obligation in asked:
        click.echo(f"{'+'.join(obligation.solvers):<8} {obligation.name}")


def export(asked: Sequence[Obligation], directory: Path, as_json: bool) -> None:
    """Write each obligation as an SMT-LIB script: a solver that answers unsat proves it."""
    directory.mkdir(parents=True, exist_ok=True)
    for number, obligation in enumerate(asked, 1):
        name = re.sub(r"[^a-z0-9]+", "-", obligation.name.lower()).strip("-")[:FILE_NAME_LENGTH]
        text = script([*obligation.hypotheses, negation(obligation.goal)]).replace(Z3_STATUS, "")
        if_sat = "undecided, because the script abstracts from definitions" if obligation.refinement else "refuted"
        head = f"; {obligation.name}\n; unsat: proved, sat: {if_sat}\n"
        (directory / f"{number:04}-{name}.smt2").write_text(head + text)
    if as_json:
        click.echo(json.dumps({"command": "prove --smt2", "directory": str(directory), "scripts": len(asked)}))
        return
    click.echo(f"{counted(len(asked), 'script')} in {directory}: unsat is proved")


def _show(result: Result, screen: Screen, before: str) -> None:
    bad = STATUS[result.status] is not ExitStatus.AGREE
    answer, name = result.status.value, result.name
    if result.lemma and not bad:
        answer, name = "lemma", f"{name} (shows only {result.lemma})"
    if result.needed_for:
        name += f" (needed for {result.needed_for})"
    line = f"{answer:<9} {result.solver:<4} {result.seconds:7.2f} s  {name}"
    screen.line(line, "bold red" if bad else "")
    several_lines = "\n" in result.detail
    for detail in ["as above"] if several_lines and result.detail == before else result.detail.splitlines():
        screen.line(f"    {detail}")


def _as_json(
    tally: Tally, semantics: Semantics | Repairs, decision: Decision | Vote, status: ExitStatus
) -> dict[str, Any]:
    return {
        "command": "prove",
        "decision": decision.name,
        "semantics": semantics_name(semantics),
        "status": status,
        "questions": tally.total,
        "complete": tally.complete,
        **{answer.value: tally.counts[answer] for answer in Answer},
        "cpu_seconds": round(tally.seconds, 3),
        "answers": [
            {
                "name": result.name,
                "solver": result.solver,
                "answer": result.status.value,
                "cpu_seconds": round(result.seconds, 3),
                "lemma": result.lemma or None,
                "detail": result.detail or None,
            }
            for result in tally.results
        ],
    }


def _reproduction(
    tally: Tally,
    names: Sequence[str],
    solvers: Sequence[Solver],
    timeout: float,
    semantics: Semantics | Repairs,
    decision: Decision | Vote,
) -> str:
    words = ["prove"]
    if semantics != REPAIRED:
        words += ["--semantics", semantics_name(semantics)]
    if decision.name != SEED_DECISION:
        words += ["--decision", decision.name]
    if solvers:
        words += ["--solver", "both" if len(solvers) > 1 else solvers[0]]
    words += ["--timeout", f"{timeout:g}"]
    failed = [result.name for result in tally.results if STATUS[result.status] is not ExitStatus.AGREE]
    return pasted(*words, *(failed[:1] or names))


@contextmanager
def lifting() -> Iterator[None]:
    """Show progress while the sources are lifted, which takes several seconds."""
    with progress_display("lifting the sources"):
        yield
