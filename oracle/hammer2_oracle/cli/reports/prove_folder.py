"""Run ``hammer2-cluster prove --source FOLDER`` on a copy of the plain port, and print the results."""

import json
import time
from collections import Counter
from pathlib import Path
from textwrap import wrap
from typing import Any, Final

import click

from hammer2_cluster.core.program import from_here, pasted, python, quoted
from hammer2_oracle.terminal.restrictions import Restriction, restrictions_json
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.words import counted
from hammer2_proofs.engines.smt.obligations import Status
from hammer2_proofs.plain.goal import Answer, Kind
from hammer2_proofs.plain.run import FEW_SLOTS, QUERY_SECONDS, Proof
from hammer2_proofs.plain.votes.arguments import ANCESTORS
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus
from hammer2_spec.original.semantics import REPAIRED, listed
from hammer2_spec.vocabulary import MAXCLUSTER

WIDTH: Final = 100


def run(folder: Path, slots: int | None, timeout: float | None, *, as_json: bool, verbose: bool) -> ExitStatus:
    """Prove a few slots first, where a mistake shows soonest, and then all."""
    started = time.process_time()
    most = MAXCLUSTER if slots is None else slots
    proof = Proof(folder, timeout or QUERY_SECONDS)
    status, proved_slots = ExitStatus.AGREE, 0
    try:
        with progress_display("proving") as update:
            for size in sorted({min(FEW_SLOTS, most), most}):
                status = proof.run(size, lambda text: update(text=text))
                if status is not ExitStatus.AGREE:
                    break
                proved_slots = size
    except KeyboardInterrupt:
        raise KeyboardInterrupt(
            f"proved for up to {proved_slots} slots" if proved_slots else "nothing is proved"
        ) from None

    restrictions = [Restriction(f"only up to {counted(most, 'slot')}", f"--slots {most}")] * (most < MAXCLUSTER)
    not_proved = None if status else [*proof.not_proved()]
    seconds = time.process_time() - started
    if as_json:
        report = {"source": str(folder), "semantics": listed(REPAIRED), "slots": most, "status": status}
        results = {"results": [*map(_as_json, proof.answers)], "not_proved": not_proved}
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
        options = ["--slots", str(most)] * (slots is not None) + ["--timeout", f"{proof.timeout:g}"] * bool(timeout)
        screen.line(f"Reproduce with: {pasted('prove', '--source', from_here(str(folder)), *options)}")
        return status
    theorems = proof.theorems(most)
    _show_functions(screen, theorems)
    if not_proved:
        for line in wrap(f"No proof covers this code: {', '.join(not_proved)}", WIDTH, subsequent_indent="    "):
            screen.line(line)
        step = [python(), "-m", "hammer2_oracle.selfcheck.verify.plain_port", from_here(str(folder))]
        screen.line(f"Test it with: {' '.join(map(quoted, step))}")
    verdict = f"{len(theorems)} theorems proved for up to {counted(most, 'node')}, on voting and on marking stale nodes"
    verdict += f", with all repairs, {seconds:.0f} CPU-seconds"
    screen.line("; ".join([verdict, *map(str, restrictions)]), "bold green")
    return status


def _show_functions(screen: Screen, theorems: list[Answer]) -> None:
    contracts = Counter(answer.function for answer in theorems if answer.kind is not Kind.REFERENCE)
    for function in dict.fromkeys(answer.function for answer in theorems):
        kept = f"satisfies its {counted(contracts[function], 'contract')}, and " if function in contracts else ""
        bound = f", below at most {ANCESTORS} other chains" if function == "owner_of" else ""
        screen.line(f"proved    {function} {kept}behaves exactly like the reference{bound}")
    screen.line("proved    no contract (icontract decorator) of these functions is weaker than the original's")


def _as_json(answer: Answer) -> dict[str, Any]:
    names = {"function": answer.function, "theorem": answer.theorem, "place": answer.place, "kind": answer.kind.value}
    return names | {"slots": answer.slots, "status": answer.status.value, "detail": answer.detail}
