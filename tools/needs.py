"""Find all properties that fail without each repair of the operations and of the protocol.

The search continues past the first counterexample, and takes a few CPU-minutes. It writes data/findings/needs.json or,
with --check, compares with it. Arguments such as P24 select findings. The stored matrix covers the decision.
"""

import json
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final, TypedDict

import click

from hammer2_models.replication.protocol.findings import PROTOCOL_FINDINGS
from hammer2_oracle.findings import protocol as protocol_report
from hammer2_oracle.operations.counterexamples import cases_for, evidence
from hammer2_proofs.engines.explorer.report import traces
from hammer2_proofs.engines.explorer.search import search as explore
from hammer2_proofs.original.operations.programs import PROGRAMS
from hammer2_proofs.original.operations.search import Coverage, search
from hammer2_proofs.replication.protocol import findings as protocol_findings
from hammer2_proofs.support.words import counted
from hammer2_spec.findings import FINDINGS
from hammer2_spec.semantics import (
    RESOLVE_REPAIRS,
    all_but,
)

STORED: Final = Path(__file__).parent.parent / "data" / "findings" / "needs.json"
MEMORY: Final = 64 * 1024 * 1024
"""The memory limit of one exploration, in bytes."""


class Needs(TypedDict):
    """The failures when only one repair is missing."""

    fail: list[str]
    """The violated properties."""
    seen: str
    """The extent of the search."""


def numbers() -> list[str]:
    """Return the findings of the operations and of the protocol."""
    return [number for number, finding in FINDINGS.items() if finding.repair not in RESOLVE_REPAIRS] + [
        *PROTOCOL_FINDINGS
    ]


def search_needs(number: str) -> Needs:
    """Search for the properties that fail without a finding's repair."""
    if number in FINDINGS:
        return _of_the_operations(FINDINGS[number].repair)
    return _of_the_protocol(protocol_report.by_number(protocol_findings.load())[number])


def _of_the_operations(repair: str) -> Needs:
    """Run all programs without faults or, if the defect needs faults, its program with that many."""
    found = evidence(repair)
    if found is None:
        raise click.ClickException(f"{repair} is not needed any more")
    example = found.counterexample
    every = cases_for(repair)
    coverage = Coverage()
    if example.answers:
        every = [case for case in every if case.program_name == example.program]
    without = all_but(repair)
    fail = sorted({violation.rule for violation in search(every, without, len(example.answers), coverage)})
    programs = f"the program {example.program!r}" if example.answers else f"{len(PROGRAMS)} programs"
    worlds = {case.world_name for case in every}
    return {"fail": fail, "seen": f"{counted(coverage.runs, 'run')} of {programs} in {len(worlds)} worlds"}


def _of_the_protocol(row: Mapping[str, Any]) -> Needs:
    """Find all invariants that fail within the bounds of the shortest counterexample."""
    if row["standing"] == protocol_findings.STUCK:
        goal = row["sentence"].rpartition(": ")[2]
        return {"fail": [goal], "seen": f"all {row['states']:,} states"}
    model = protocol_findings.model_of(row)
    found = explore(model, symmetry=row["model"] == "protocol", keep_going=True, memory=MEMORY)
    seen = f"{'all' if found.complete else 'the first'} {found.states:,} states"
    return {"fail": sorted(traces(found)), "seen": seen}


@click.command(help=__doc__)
@click.argument("some", nargs=-1, metavar="[NUMBER]...", type=click.Choice(numbers()))
@click.option("--check", is_flag=True, help="Store nothing; exit status 1 if something else is found than is stored.")
def main(some: tuple[str, ...], *, check: bool) -> None:
    """Search, and store or compare."""
    stored: dict[str, Needs] = json.loads(STORED.read_text(encoding="utf-8")) if some or check else {}
    wanted = some or numbers()
    different = []
    for number in wanted:
        found = search_needs(number)
        click.echo(f"{number}  {found['seen']}: {'; '.join(found['fail'])}")
        if not check:
            stored[number] = found
            STORED.write_text(json.dumps(dict(sorted(stored.items())), indent=1) + "\n", encoding="utf-8")
        elif found != stored.get(number):
            different.append(number)
    if check:
        rows = protocol_report.by_number(protocol_findings.load())
        copied = [rule for rule in wanted if rule in rows and rows[rule]["standing"] == protocol_findings.STUCK]
        not_run = f"; not searched, but read from their stored counterexamples: {', '.join(copied)}" if copied else ""
        searched = len(wanted) - len(copied)
        click.echo(f"needs: {searched} searched again; {', '.join(different) or 'none'} differ{not_run}")
    sys.exit(bool(different))


if __name__ == "__main__":
    main()
