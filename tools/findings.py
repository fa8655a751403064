"""Write a page for each finding to docs/reference/findings.

With ``--measure``, first search for each finding again, and store the result and its CPU time in
data/findings/effort.json. ``tools/needs.py`` computes which properties fail without each repair.
"""

import json
import shlex
import subprocess
import sys
import textwrap
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import cache
from pathlib import Path
from resource import RUSAGE_CHILDREN, getrusage
from typing import Any, Final

import click

from hammer2_cluster.core.program import NAME, program
from hammer2_oracle.cli.reports import findings as findings_report
from hammer2_oracle.cli.reports import protocol as protocol_report
from hammer2_oracle.cli.reports.findings import EFFORT, Shown, efforts
from hammer2_oracle.cli.reports.protocol import Row
from hammer2_oracle.operations.counterexamples import MOST_BAD
from hammer2_oracle.terminal.words import counted
from hammer2_proofs.decision.examples import drawn
from hammer2_proofs.protocol import findings as protocol_findings
from hammer2_spec.claims import CLAIMS
from hammer2_spec.findings import FINDINGS, Finding
from hammer2_spec.literal_findings import LiteralFinding
from hammer2_spec.protocol.findings import PROTOCOL_FINDINGS
from hammer2_spec.semantics import RESOLVE_REPAIRS
from hammer2_spec.transition_system import for_display, stable_name
from needs import STORED as NEEDS
from needs import Needs

ROOT: Final = Path(__file__).parent.parent
PAGES: Final = ROOT / "docs" / "reference" / "findings"
WIDTH: Final = 110
HEAD: Final = """# Findings in the 2015 code

Each page has the broken claims, the smallest counterexample and the repair. `hammer2-cluster findings F01` shows the
same in a terminal. `make regenerate` writes these pages. Current HAMMER2 has [its own list](../current-findings.md).

- **F** findings are defects in the code of [the original](../../explanation/trusted-base.md#the-original).
- **P** findings are mechanisms that the [replication protocol](../../explanation/protocol.md) needs.
- **V** findings are invariants that fail if the original's comments on failure handling are implemented literally.

The [glossary](../../glossary.md) explains HAMMER2's terms. The last two columns give the size of the counterexample,
and the time that `findings --reproduce` takes to find it.

| finding | defect | claims | steps or slots | CPU-seconds |
| --- | --- | --- | --- | --- |"""
NOTATION: Final = {
    "protocol": "A tid is written `epoch.number`. A content has one letter for each write: `-` is empty, and `!` is a "
    "mixture of versions. `volatile` is a node's memory and `durable` its disk. `known` is the set of acknowledged or "
    "read writes. A node that is not `eligible` is write-disabled.",
    "tree": "On the resync target, element 0 is the root, 1 and 2 are directories, 3 and 4 are leaves in "
    "the first, and 5 is a leaf in the second. `durable` is its disk, and `tids` the other nodes' newest tid.",
}
TAIL: Final = """
## Suspicious code that is not a defect

- `parent` relocks a shared child exclusively (L1232-1233). It unlocks the child first, so it cannot deadlock with
  itself. The [model](../../../proofs/hammer2_proofs/operations/chain_model.py) checks that no client
  upgrades a lock that it holds.
- `parent` retries for as long as the child keeps moving (L1229-1238). Each retry means that another client made
  progress.
- `drop` and `unlock` read the reference count before they decrement it (L310, L608). A caller that reads 1 is the only
  holder.
- `lookup` and `next` compare whatever the nodes return (L863, L953). With MATCHIND that includes block tables, which
  differ between nodes (L36-38), but that flag is meant for chains.
- `modify` promises accessible data (L670). With OPTDATA the caller has waived that.
- `from_chain` always uses slot 0 (L257). It is meant for super-roots, which have one node (L260).
- A snapshot's root directory is owned by root with mode 0755, whatever the source has (L1149-1152). Owners and modes
  are not modelled.
- A snapshot copies the in-memory block table (L1193), which shows deletions at once and insertions only after a flush.
  A file renamed between the caller's sync and its lock (L1098-1100) would be lost, so the caller must prevent that.
- `modsync` copies data but not the check or compression method (L740-742). `setmethod_check` sets the former, and the
  code that compresses must set the latter on each chain."""


# ---------------------------------------------------------------- the parts of a page


def wrapped(text: str) -> Iterator[str]:
    """Wrap a paragraph or list item."""
    yield from textwrap.wrap(
        text,
        WIDTH,
        subsequent_indent="  " if text.startswith("- ") else "",
        break_long_words=False,
        break_on_hyphens=False,
    )


def block(lines: Iterator[str] | list[str]) -> Iterator[str]:
    """Yield a code block, with the program's path replaced by its name."""
    yield "```text"
    yield from (line.replace(program(), NAME).rstrip() for line in lines)
    yield "```"


def introduction(finding: Finding | LiteralFinding) -> Iterator[str]:
    """Yield the sections on the claims and the defect."""
    yield "## Claims\n"
    for name in finding.claims:
        claim = CLAIMS[name]
        where = f"lines {claim.lines}" if claim.lines else "derived"
        yield from wrapped(f"- **{name}** ({where}) {claim.promise}")
    yield "\n## Defect\n"
    yield from [*wrapped(finding.story), ""]
    yield f"See lines {finding.lines} of [the original](../../explanation/trusted-base.md#the-original)."


def repair_section(finding: Finding, kind: str) -> Iterator[str]:
    """Yield the section on the repair."""
    yield "\n## Repair\n"
    yield from wrapped(f"{finding.mended} This is the {kind} `{finding.repair}`.")


def links(numbers: Collection[str]) -> str:
    """Format links to findings."""
    return ", ".join(f"[{number}]({number}.md)" for number in numbers)


def effort(number: str, how: str, *search: str) -> Iterator[str]:
    """Yield the section on reproducing a finding, with optional commands that run the search directly."""
    kept = efforts()[number]
    yield "\n## Reproduce\n"
    shows = " The second command runs the search directly." if search else ""
    yield from [*wrapped(f"{how} That takes {kept['cpu_seconds']:.1f} CPU-seconds ({kept['seen']}).{shows}"), ""]
    yield from block([f"$ {NAME} findings {number} --reproduce", *(f"$ {command}" for command in search)])


# ---------------------------------------------------------------- which properties need a repair


@cache
def needs() -> Mapping[str, Needs]:
    """Return the properties that fail without each repair of the operations and the protocol."""
    kept: dict[str, Needs] = json.loads(NEEDS.read_text(encoding="utf-8"))
    return kept


def findings_needed_by(name: str) -> list[str]:
    """Return the findings whose repairs a property needs."""
    return [number for number, kept in needs().items() if name in kept["fail"]]


def affected_properties(number: str, meanings: Mapping[str, str]) -> Iterator[str]:
    """Yield the section on the properties that fail without a repair, and the other repairs that they need."""
    kept = needs()[number]
    yield "\n## Affected properties\n"
    yield from [*wrapped(f"With only this repair missing, these properties fail ({kept['seen']}):"), ""]
    for name in sorted(kept["fail"], key=lambda name: not efforts()[number]["breaks"].startswith(name)):
        others = [other for other in findings_needed_by(name) if other != number]
        meaning = f" {meanings[name]}" if name in meanings else ""
        also = f" It also needs the repairs of {links(others)}." if others else ""
        yield from wrapped(f"- **{for_display(name).removesuffix('.')}**.{meaning}{also}")


# ---------------------------------------------------------------- the decision


def of_the_decision(number: str, finding: Finding) -> Iterator[str]:
    """Yield the page of a defect in resolve."""
    stored = findings_report.current_matrix()
    yield from introduction(finding)
    if in_the_original := findings_report.broken_in_the_original(stored, finding):
        yield from _example("Counterexample in the original", in_the_original)
    without = findings_report.broken_without(stored, finding)
    yield from repair_section(finding, "repair")
    yield "\n## Affected properties\n"
    yield f"With only this repair missing, z3 refutes {counted(len(without), 'property')}:\n"
    enough = {row["property"]: row["enough"] for row in stored["rows"]}
    for shown in without:
        sets = " or ".join(" + ".join(f"`{name}`" for name in names) for names in enough[shown.prop.name])
        yield f"- `{shown.prop.name}` ({', '.join(shown.prop.claims)}); holds with {sets}"
    yield from _example("Counterexample without this repair", without[0])
    yield from effort(
        number,
        "z3 finds the smallest cluster that violates the property, and CPython confirms it.",
        f"{NAME} prove --semantics -{finding.repair} {without[0].prop.name}",
    )


def _example(title: str, shown: Shown) -> Iterator[str]:
    yield f"\n## {title}\n"
    yield f"This violates `{shown.prop.name}`: {shown.prop.sentence}\n"
    yield from block(list(drawn(*shown)))


# ---------------------------------------------------------------- the operations


def of_the_operations(number: str, finding: Finding) -> Iterator[str]:
    """Yield the page of a defect in an operation."""
    yield from introduction(finding)
    yield "\n## Counterexample without this repair\n"
    yield from block(findings_report.stored_trace(finding.repair))
    yield from repair_section(finding, "repair")
    yield from affected_properties(number, {})
    yield from effort(
        number,
        f"The search runs every test program on every initial cluster (world), with up to {MOST_BAD} faults or other "
        "unusual answers from the chain layer, smallest runs first.",
    )


# ---------------------------------------------------------------- the protocol


def of_the_protocol(number: str, row: Row) -> Iterator[str]:
    """Yield the page of a P or V finding."""
    finding = protocol_report.finding_of(number, row)
    yield from introduction(finding)
    yield f"\n## Counterexample ({row['situation']})\n"
    if isinstance(finding, LiteralFinding):
        yield from original_mechanisms(row)
    meanings = invariant_meanings(row)
    name = row["sentence"].rpartition(": ")[2]
    yield from [
        *wrapped(f"The last step {protocol_report.ends(row)}: {for_display(row['sentence'])}. {meanings[name]}"),
        "",
    ]
    yield from block(list(protocol_report.drawn(row)))
    yield from steps_in_words(row)
    if isinstance(finding, LiteralFinding):
        yield from needed_repairs(row)
    else:
        yield from repair_section(finding, "mechanism")
        yield from affected_properties(number, meanings)
    command = [NAME, *protocol_report.command(row)[1:]]
    yield from effort(number, "The model checker searches all states breadth first.", shlex.join(command))


def original_mechanisms(row: Row) -> Iterator[str]:
    """List the protocol mechanisms that the original's comments describe."""
    yield "The comments, read literally, describe only these mechanisms:\n"
    for name in protocol_report.mechanisms_of_the_original(row):
        yield from wrapped(f"- {protocol_report.mechanisms()[name]} (`{name}`)")
    yield ""


def invariant_meanings(row: Row) -> Mapping[str, str]:
    """Return the description of each invariant of a row's model."""
    model = protocol_findings.model_of(row)
    functions: list[Callable[..., object]] = [*model.invariants, *(step.holds for step in model.step_invariants)]
    functions += [model.goal] if model.goal else []
    return {stable_name(function): first_paragraph(function.__doc__) for function in functions}


def first_paragraph(doc: str | None) -> str:
    """Return a docstring's first paragraph on one line."""
    return " ".join((doc or "").partition("\n\n")[0].split())


def steps_in_words(row: Row) -> Iterator[str]:
    """Explain each action of a counterexample, in order of first use."""
    actions = {action.name: action for action in protocol_findings.model_of(row).actions}
    ways = protocol_findings.ways({"also": [], **row})
    yield "\nIn the repaired protocol, these actions mean:\n"
    for name in dict.fromkeys(name for way in ways for name, _ in (*way["steps"], *way.get("cycle", ()))):
        yield from wrapped(f"- `{name}`: {first_paragraph(actions[name].step.__doc__)}")
    yield ""
    yield from wrapped(NOTATION[row["model"]])


def needed_repairs(row: Row) -> Iterator[str]:
    """Yield the section on the repairs that a V finding's invariant needs."""
    yield "\n## Repair\n"
    needed = findings_needed_by(row["sentence"])
    enough = [number for number in needed if closes(row, PROTOCOL_FINDINGS[number].repair)]
    closing = f" The trace above is prevented by {' or '.join(links([it]) for it in enough)}." if enough else ""
    text = f"With all repairs, this invariant holds in every explored state. It needs each one below.{closing}"
    yield from [*wrapped(text), ""]
    for number in needed:
        repair = PROTOCOL_FINDINGS[number]
        yield from wrapped(f"- {links([number])} `{repair.repair}`: {repair.mended}")


def closes(row: Row, mechanism: str) -> bool:
    """Return whether adding this mechanism to the original blocks the trace, or makes it harmless."""
    switches = [switch for switch in row["switches"] if switch != f"without-{mechanism}"]
    with_it = {**row, "switches": switches}
    possible = {action.name for action in protocol_findings.model_of(with_it).actions}
    return any(name not in possible for name, _ in row["steps"]) or any(protocol_findings.problems_of(with_it))


# ---------------------------------------------------------------- all pages


@cache
def protocol_rows() -> dict[str, Row]:
    """Return the protocol's counterexamples by finding number."""
    return protocol_report.by_number(protocol_findings.load())


@cache
def everything() -> dict[str, Finding | LiteralFinding]:
    """Return all findings by number."""
    return {**FINDINGS, **{number: protocol_report.finding_of(number, row) for number, row in protocol_rows().items()}}


def titles() -> dict[str, str]:
    """Return each finding's title."""
    return {number: finding.title for number, finding in everything().items()}


def page(number: str) -> str:
    """Return the text of one page."""
    if number not in FINDINGS:
        body = of_the_protocol(number, protocol_rows()[number])
    elif FINDINGS[number].repair in RESOLVE_REPAIRS:
        body = of_the_decision(number, FINDINGS[number])
    else:
        body = of_the_operations(number, FINDINGS[number])
    end = "\n[All findings](README.md)\n"
    return "\n".join([f"# {number}: {titles()[number]}\n", *body, end])


def pages() -> dict[str, str]:
    """Return all pages by file name."""
    return {"README.md": overview(), **{f"{number}.md": page(number) for number in titles()}}


def overview() -> str:
    """Return the index page."""
    kept, lines = efforts(), [HEAD]
    for number, finding in everything().items():
        claims = ", ".join(finding.claims)
        took = f"{kept[number]['cpu_seconds']:.1f}"
        lines.append(f"| [{number}]({number}.md) | {finding.title} | {claims} | {kept[number]['size']} | {took} |")
    return "\n".join([*lines, TAIL]) + "\n"


def measured(number: str) -> dict[str, Any]:
    """Run the command on a finding's page, and return its result and CPU time."""
    command = [str(Path(sys.executable).with_name(NAME)), "findings", number, "--reproduce", "--json"]
    before = getrusage(RUSAGE_CHILDREN)
    found: dict[str, Any] = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)["again"]
    after = getrusage(RUSAGE_CHILDREN)
    del found["number"]
    return found | {
        "cpu_seconds": round(after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, 1),
    }


@click.command()
@click.option("--measure", is_flag=True, help="Search for each finding again, and store the time taken.")
def main(*, measure: bool) -> None:
    """Write the pages of the findings."""
    if wanted := [number for number in titles() if measure or number not in efforts()]:
        kept = dict(efforts())
        for number in wanted:
            kept[number] = measured(number)
            click.echo(f"{number}  {kept[number]['cpu_seconds']:6.1f} CPU-seconds  {titles()[number]}")
        EFFORT.write_text(json.dumps({it: kept[it] for it in titles()}, indent=1) + "\n", encoding="utf-8")
        efforts.cache_clear()
    written = pages()
    PAGES.mkdir(parents=True, exist_ok=True)
    for old in {path.name for path in PAGES.glob("*.md")} - {*written}:
        (PAGES / old).unlink()
    for name, text in written.items():
        (PAGES / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
