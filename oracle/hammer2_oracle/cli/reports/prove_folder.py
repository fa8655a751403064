"""Run ``hammer2-cluster prove --source FOLDER`` on a copy of the plain port, and print the results."""

import json
import os
from collections import Counter
from collections.abc import Callable, Iterator
from enum import Enum
from pathlib import Path
from textwrap import wrap
from typing import Any, Final

import click

from hammer2_oracle.terminal.restrictions import Restriction, restrictions_json
from hammer2_oracle.terminal.screen import Screen
from hammer2_proofs.confirming import BEYOND_THE_THEOREM, MASTERS, OTHER_MODULES, gaps, summary
from hammer2_proofs.folders.proof import FEW_NODES, FEW_SLOTS, KEYS, QUERY_SECONDS, Proof, cases_for
from hammer2_proofs.port.copies import how_to_run_on
from hammer2_proofs.port.goal import Answer, GoalKind
from hammer2_proofs.port.reach import Reach, Standing
from hammer2_proofs.smt.obligations import Status
from hammer2_proofs.support.command_lines import from_here, pasted
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted
from hammer2_proofs.votes.arguments import ANCESTORS
from hammer2_spec.semantics import REPAIRED, listed
from hammer2_spec.vocabulary import MAXCLUSTER

WIDTH: Final = 100
SUMMARY: Final = (
    "in any order of lock, search, write, create, delete, move, failure, flush, resync and restart, with one client "
    "and two directories: a search finds exactly the entries that stand, a read returns the last write, a restart "
    "keeps whatever a successful flush has stored, a lock, search, write or flush succeeds exactly if a quorum is "
    "sound and readable, and no lock or reference is left over"
)


class Stage(Enum):
    """A part of the proof, with its words in the display of progress."""

    VOTES = "the votes"
    FIRST_CONTRACTS = "the contracts of the writes, loads and snapshots"
    INDUCTION = "the theorem"
    OTHER_CONTRACTS = "the other contracts"


def run(folder: Path, slots: int | None, timeout: float | None, *, as_json: bool, verbose: bool) -> ExitStatus:
    """Prove a few slots first, where a mistake shows soonest. By default, only the votes then take all."""
    started = _cpu_seconds()
    most, nodes = slots or MAXCLUSTER, slots or FEW_NODES
    proof = Proof(folder, timeout or QUERY_SECONDS)
    status, proved_slots = ExitStatus.AGREE, 0
    try:
        with progress_display("proving") as update:

            def announce(text: str) -> None:
                update(text=text)

            for stage, size in _stages(most, nodes):
                announce(stage.value)
                status = _run_stage(proof, stage, size, announce)
                if status is not ExitStatus.AGREE:
                    break
                if stage is Stage.INDUCTION:
                    proved_slots = size
            else:
                proof.require_all_operations()
                if slots is None:
                    announce("testing larger clusters, and indirect blocks")
                    status = proof.run_tests()
    except KeyboardInterrupt:
        raise KeyboardInterrupt(
            f"proved for up to {counted(proved_slots, 'slot')}" if proved_slots else "nothing is proved"
        ) from None

    restrictions = [Restriction(f"only up to {counted(most, 'slot')}", f"--slots {most}")] * (most < MAXCLUSTER)
    reach = proof.reach
    seconds = _cpu_seconds() - started
    if as_json:
        report = {"source": str(folder), "semantics": listed(REPAIRED), "slots": most, "status": status}
        report |= {"nodes": nodes, "keys": KEYS}
        results: dict[str, Any] = {"results": [*map(_as_json, proof.answers)]}
        results |= {name: None if status else value for name, value in _reach_as_json(reach).items()}
        results["contracts"] = [each._asdict() | {"verdict": each.verdict.value} for each in proof.findings]
        click.echo(
            json.dumps(
                report | results | {"restrictions": restrictions_json(restrictions), "cpu_seconds": round(seconds, 3)}
            )
        )
        return status

    screen = Screen()
    if verbose:
        for answer in proof.answers:
            name = f"{answer.function}: {answer.theorem} ({answer.kind.value}, {counted(answer.slots, 'slot')})"
            screen.line(f"{answer.status.value:9} {answer.seconds:5.1f} s  {name}")
    if status:
        last = proof.answers[-1]
        screen.line(f"{'refuted' if last.status is Status.REFUTED else 'undecided'}: {last.headline}", "bold red")
        for line in last.explanation:
            screen.line(line)
        if last.kind is GoalKind.INDUCTION and last.status is Status.REFUTED:
            screen.line(how_to_run_on(folder))
        options = ["--slots", str(most)] * (slots is not None) + ["--timeout", f"{proof.timeout:g}"] * bool(timeout)
        if last.kind is not GoalKind.TEST:  # a test has printed a quicker command
            screen.line(f"Reproduce with: {pasted('prove', '--source', from_here(str(folder)), *options)}")
        return status
    theorems = proof.theorems(most)
    _show_functions(screen, theorems)
    for line in wrap(f"proved    {SUMMARY}", WIDTH, subsequent_indent=" " * 10):
        screen.line(line)
    for paragraph in (f"confirmed by CrossHair: {summary(proof.findings, min(MASTERS, nodes))}", *gaps(proof.findings)):
        for line in wrap(paragraph, WIDTH, subsequent_indent="    "):
            screen.line(line)
    _show_reach(screen, reach, folder)
    if slots is None:
        screen.line(
            f"Only tested in random runs: indirect blocks, and {nodes + 1} to {most} nodes; --slots proves more"
        )
    verdict = f"the theorem on sequences of calls is proved for up to {counted(nodes, 'node')} and any {KEYS} keys, and"
    verdict += f" {len(theorems)} on votes and marks for up to {counted(most, 'slot')}, in {seconds:.0f} CPU-seconds"
    screen.line("; ".join([verdict, *map(str, restrictions)]), "bold green")
    return status


def _cpu_seconds() -> float:
    """Return the time of this process and of its finished workers."""
    return sum(os.times()[:4])


def _stages(slots: int, nodes: int) -> Iterator[tuple[Stage, int]]:
    """Yield each stage with its bound. CrossHair begins with the modules in which the induction finds least."""
    few, masters = min(FEW_NODES, nodes), min(MASTERS, nodes)
    yield Stage.VOTES, min(FEW_SLOTS, slots)
    yield Stage.INDUCTION, 1
    yield Stage.FIRST_CONTRACTS, masters
    if few > 1:
        yield Stage.INDUCTION, few
    yield Stage.OTHER_CONTRACTS, masters
    if slots > FEW_SLOTS:
        yield Stage.VOTES, slots
    if nodes > few:
        yield Stage.INDUCTION, nodes


def _run_stage(proof: Proof, stage: Stage, size: int, announce: Callable[[str], None]) -> ExitStatus:
    """A mistake that needs many nodes usually shows on the most, so those come before the sizes in between."""
    match stage:
        case Stage.VOTES:
            return proof.run(size, announce)
        case Stage.FIRST_CONTRACTS:
            return proof.run_contracts(BEYOND_THE_THEOREM, size)
        case Stage.OTHER_CONTRACTS:
            return proof.run_contracts(OTHER_MODULES, size)
    sizes = range(min(2, size), size + 1) if size <= FEW_NODES else [size, *range(FEW_NODES + 1, size)]
    return proof.run_induction(cases_for(sizes), announce)


def _show_functions(screen: Screen, theorems: list[Answer]) -> None:
    contracts = Counter(answer.function for answer in theorems if answer.kind is not GoalKind.REFERENCE)
    for function in dict.fromkeys(answer.function for answer in theorems):
        kept = f"satisfies its {counted(contracts[function], 'contract')}, and " if function in contracts else ""
        bound = f", below at most {ANCESTORS} other chains" if function == "owner_of" else ""
        screen.line(f"proved    {function} {kept}behaves exactly like the reference{bound}")
    screen.line("proved    no contract (icontract decorator) of these functions is weaker than the original's")


def _show_reach(screen: Screen, reach: Reach, folder: Path) -> None:
    unreached = {
        "Partly proved, because z3 has found no run to these lines": [*reach.partly_proved()],
        "Only tested, apart from the contracts that CrossHair confirms": [*reach.not_proved()],
    }
    paragraphs = [f"Within these bounds, {reach.summary()}"]
    paragraphs += [f"{title}: {', '.join(names)}" for title, names in unreached.items() if names]
    for paragraph in paragraphs:
        for line in wrap(paragraph, WIDTH, subsequent_indent="    "):
            screen.line(line)
    if any(unreached.values()):
        screen.line(f"Test it with: {pasted('test', from_here(str(folder)))}, and with conform")


def _reach_as_json(reach: Reach) -> dict[str, Any]:
    partly_proved = [
        {"file": function.file.name, "function": function.name, "lines": reach.unreached_lines(function)}
        for function in reach.having(Standing.PARTLY_PROVED)
    ]
    statements = dict(zip(("reached", "total"), reach.counts, strict=True))
    return {"not_proved": [*reach.not_proved()], "partly_proved": partly_proved, "statements": statements}


def _as_json(answer: Answer) -> dict[str, Any]:
    names = {"function": answer.function, "theorem": answer.theorem, "place": answer.place, "kind": answer.kind.value}
    return names | {"slots": answer.slots, "status": answer.status.value, "detail": answer.detail}
