"""Write a page for each finding to docs/reference/findings.

With ``--measure``, first search for each finding again, and store the result and its CPU time in
data/findings/effort.json. ``tools/needs.py`` computes which properties fail without each repair.
"""

import json
import subprocess
import sys
from collections.abc import Iterator, Sequence
from itertools import takewhile
from pathlib import Path
from resource import RUSAGE_CHILDREN, getrusage
from typing import Any, Final

import click

from hammer2_oracle.findings import original, protocol
from hammer2_oracle.findings.advice import index_of_step
from hammer2_oracle.findings.catalogue import entries
from hammer2_oracle.findings.entry import EFFORT, Block, Entry, efforts
from hammer2_oracle.findings.rendering import markdown
from hammer2_oracle.findings.sections import links
from hammer2_oracle.operations.counterexamples import MAX_BAD
from hammer2_proofs.engines.explorer.trace import titled
from hammer2_proofs.replication.protocol import findings as protocol_findings
from hammer2_proofs.support.command_lines import NAME
from hammer2_spec.findings import FINDINGS
from hammer2_spec.vote.advice import GROUPS

ROOT: Final = Path(__file__).parent.parent
PAGES: Final = ROOT / "docs" / "reference" / "findings"
HEAD: Final = """# Findings in the 2015 code

Each page has a defect, its repair and one counterexample. `hammer2-cluster findings F01` prints the whole finding: the
text of the broken claims, the states of the counterexample, the other affected properties, and the commands that
reproduce it. `make pages` writes these pages. Upstream has [its own list](../vote-findings.md).

- **F** findings are defects in the code of [the original](../../explanation/trusted-base.md#the-original).
  There are {defects}. F48 and F50 to F54 are not among them, because they
  [correct our own repairs](#corrections-of-our-own-repairs).
- **P** findings are mechanisms that the [replication protocol](../../explanation/protocol.md) needs.
- **V** findings are invariants that fail if the original's comments on failure handling are implemented literally.

Each finding was shown in the reference, and its repair was checked there. None was tried on the real code.
[A plain port](../../../impl/hammer2_plain/README.md) has the repairs of all F findings, each marked by its number.

## The findings
"""
CORRECTIONS: Final = """
## Corrections of our own repairs

The original does not have these defects, but a port with the repairs in parentheses does, until it has these too.
"""
ORDER: Final = """
## The order in the reference

A repair can break a property on an input where the original was right. In the reference, these steps do not.
`verify original-advice` checks each on every cluster of up to 6 slots (3 for the properties that compare two calls),
and on the fault-free runs of the operations.

{steps}

The steps of `resolve` cannot be split further. The last step gives `repaired`, under which every rule holds.
It is not split, because a run of the operations
stops at its first violation, which would hide a new one."""
SEARCHES: Final = """
## The searches

- For a defect of `resolve`, z3 finds the smallest cluster that violates the property, and CPython confirms it.
- For a defect of another operation, the search runs every test program on every initial cluster (world), with up to
  {faults} faults or other unusual answers from the chain layer, smallest runs first.
- For F47 to F54, it runs one of [the sequences](../../explanation/across-calls.md#the-search) in their worlds.
- For a P or V finding, the model checker searches all states breadth first. The trace has the actions of
  [the protocol](../protocol-results.md#actions) or of [the tree](../protocol-results.md#below-the-root)."""
TAIL: Final = """
## Suspicious code that is not a defect

- `parent` relocks a shared child exclusively (L1232-1233). It unlocks the child first, so it cannot deadlock with
  itself. The [model](../../../reference/hammer2_proofs/original/operations/chain_model.py) checks that no client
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


def described() -> dict[str, Entry]:
    """Return the findings that have a generated page."""
    return entries(original.KIND, protocol.KIND)


def actions(row: protocol.Row) -> Iterator[str]:
    """Yield the lines of a protocol's counterexample, without the values that its actions change."""
    over = {action.name: action.over for action in protocol_findings.model_of(row).actions}
    for position, (name, index) in enumerate([*row["steps"], *row.get("cycle", ())]):
        if position == len(row["steps"]):
            yield "From there this cycle can repeat forever:"
        yield titled(name, [*zip(over[name], index, strict=True)])


def counterexample(entry: Entry, sections: dict[str, Sequence[Block]]) -> Iterator[Block]:
    """Yield the section on a finding's first counterexample, without the states of a run or a trace."""
    blocks = next(
        blocks
        for title, blocks in sections.items()
        if title.startswith("Counterexample") and any(isinstance(block, list) for block in blocks)
    )
    if row := protocol.by_number(protocol_findings.load()).get(entry.number):
        yield from (f"## Counterexample ({row['situation']})", blocks[0], [*actions(row)])
        return
    yield "## Counterexample"
    for block in blocks:
        if isinstance(block, list):
            yield [*takewhile(lambda line: not line.startswith(original.LAST_STEP), block)]
        elif block != original.REPLAY:
            yield block


def page(entry: Entry) -> str:
    """Return a finding's page: its defect, its repair and one counterexample."""
    sections = dict(entry.sections())
    repair = [*sections["Repair"]]
    if entry.number in FINDINGS:
        step = index_of_step(entry.repair, GROUPS) + 1
        repair.append(f"Apply it only in [step {step}](README.md#the-order-in-the-reference).")
    story, place = sections["Defect"]
    return markdown(
        [
            f"# {entry.number}: {entry.title}",
            story,
            f"{place} It breaks [{', '.join(entry.claims)}](../claims.md).",
            "## Repair",
            *repair,
            *counterexample(entry, sections),
            f"`{NAME} findings {entry.number}` prints the rest.",
        ]
    )


def pages() -> dict[str, str]:
    """Return all pages by file name."""
    corrected = {number: finding.corrects for number, finding in FINDINGS.items() if finding.corrects}
    index = [HEAD.format(defects=len(FINDINGS) - len(corrected))]
    corrections = [CORRECTIONS]
    for number, entry in described().items():
        item = f"- {links([number])}: {entry.title}"
        if number in corrected:
            corrections.append(f"{item} ({links(corrected[number])})")
        else:
            index.append(item)
    numbers = {entry.repair: number for number, entry in entries(original.KIND).items()}
    steps = (f"{i}. {links(sorted(numbers[repair] for repair in group))}" for i, group in enumerate(GROUPS, 1))
    index += [*corrections, ORDER.format(steps="\n".join(steps)), SEARCHES.format(faults=MAX_BAD), TAIL]
    return {"README.md": "\n".join(index) + "\n"} | {f"{number}.md": page(each) for number, each in described().items()}


def measured(number: str) -> dict[str, Any]:
    """Repeat a finding's search, and return its result and CPU time."""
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
    if wanted := [number for number in described() if measure or number not in efforts()]:
        kept = dict(efforts())
        for number in wanted:
            kept[number] = measured(number)
            click.echo(f"{number}  {kept[number]['cpu_seconds']:6.1f} CPU-seconds  {described()[number].title}")
        EFFORT.write_text(json.dumps({key: kept[key] for key in described()}, indent=1) + "\n", encoding="utf-8")
        efforts.cache_clear()
    written = pages()
    PAGES.mkdir(parents=True, exist_ok=True)
    for old in {path.name for path in PAGES.glob("*.md")} - {*written}:
        (PAGES / old).unlink()
    for name, text in written.items():
        (PAGES / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
