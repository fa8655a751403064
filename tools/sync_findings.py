"""Write docs/reference/sync-findings.md and the pages of real_findings.py.

With ``--search``, first find the smallest run of each finding again, store them in data/findings/sync.jsonl, and print
the shortest public recording that shows each finding.
"""

import lzma
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import click
import msgspec

import real_findings
from hammer2_cluster.upstream.sync.thread import synchronize
from hammer2_models.upstream.sync.findings import FINDINGS, property_table
from hammer2_models.upstream.sync.repairs import applying
from hammer2_oracle.findings.entry import Entry
from hammer2_oracle.findings.real.changes import CHANGES, MASTER_SET, SLAVE_SET
from hammer2_oracle.findings.real.defects import DEFECTS
from hammer2_oracle.findings.rendering import markdown
from hammer2_oracle.findings.sync import repair_text, semantics_after, step_of
from hammer2_oracle.sync.examples import STORED, showing
from hammer2_oracle.sync.records import decode, record_of
from hammer2_oracle.terminal.words import listed
from hammer2_proofs.support.paths import DATA
from hammer2_proofs.upstream.sync.examples import smallest

PAGE: Final = Path(__file__).parent.parent / "docs" / "reference" / "sync-findings.md"
IN_A_SET: Final = SLAVE_SET | MASTER_SET
HEAD: Final = """# Findings in the resynchronization thread

This is the catalogue of defects. To decide what to change, read [Fix clustering](../how-to/fix-clustering.md).
**A part of a tested set of changes can do harm**, so choose a whole set from that page.
`hammer2-cluster findings S02` prints a whole finding: the trees and steps of its example, its evidence, and the results
of its repair on the real code. `make pages` writes this page.

## Who is affected

[An ordinary installation](../how-to/fix-clustering.md#one-node), with one node, never resynchronizes.
These defects are in and around the thread that brings one member of a
clustered PFS up to date. `hammer2_pfsalloc` starts it for every member except a lone master (`hammer2_vfsops.c`, lines
569-591), so it runs as soon as a PFS has a second member. According to hammer2(8), these commands add a slave to the
PFS `DATA` on another mounted volume, and `-t MASTER` adds a master instead:

    hammer2 -s /mnt/a pfs-clid DATA              # prints the cluster id
    hammer2 -s /mnt/b -u CLUSTER_ID pfs-create DATA

Most defects lose the copy on the thread's *own* node, usually while that node claims to be up to date, or they hang or
panic the kernel. R10 can also damage the master. Upstream calls clustering unfinished.

Line numbers are those of `sys/vfs/hammer2` in DragonFly BSD f875a8eec7 (2020-07-24). `hammer2_synchro.c` is meant where
no file is named. There are three kinds of evidence:

- *model*: a counterexample in the [reference](sync.md), which runs over a model of the chain layer, writes and flushes.
  The repair was checked there.
- *userland*: a run of [the whole filesystem's real code](real-code.md). R02 to R10 are *observed* findings, which have
  recorded outcomes and no counterexample. All R findings need only healthy nodes.
- *kernel*: a report of the [Linux port](https://github.com/jdmanring/linux_hammer2). We ran no kernel ourselves.

Upstream's vote, which the thread relies on, has [its own findings](vote-findings.md). Write their repairs from
[the decision table](decision-table.md).

A *tid* is a `modify_tid`. In each *pass*, the thread asks the other nodes about an inode, and stops if its own tid is
the same. Otherwise it *scans* the children, changes its own to match the masters' vote, and takes the inode's tid last.
"""
ORDER: Final = """
## The steps in the reference

These *three patches* are not advice, because they
[fail on the real code](real-code.md#a-master-with-slaves). All R findings remain after them,
and so does S19's crash on a full disk.
Pass a step's options to `check FILE` to compare your records with it.

{steps}

In the reference, no step makes a property fail on an input where it held before,
[within bounds and on large random inputs](sync.md#verification); a panic counts as the worst result.

The reference repairs {design} by a change of design. Without it, every group of the other patches makes some
input worse, because the thread gets further and meets another defect.

`--semantics repaired` has all patches, and an idealized design in which writes wait for the end of each pass and leave
stale nodes out. It shows that the properties can be met together, and is not advice.
"""
PROPERTY_TABLE: Final = """## Properties

*Explored* means that a property holds in the reference, [within the bounds](sync.md#verification).
`hammer2-cluster findings S02 --json`
has a run for each property that a finding violates.

| property | upstream | vote repaired | `repaired` | findings |
|---|---|---|---|---|"""


def link(number: str) -> str:
    """Link to a finding on the page."""
    return real_findings.link(number, page="")


def section(entry: Entry) -> Iterator[str]:
    """Yield a finding's heading, its defect, and list items with one example and the repair."""
    finding = FINDINGS.get(entry.number) or DEFECTS[entry.number]
    yield f"## {entry.number}: {entry.title}"
    yield f"{finding.place}. {finding.cause}"
    yield f"- **It takes:** {finding.needs}."
    yield f"- **Loss:** {finding.loss}"
    yield f"- **Evidence:** {', '.join(entry.evidence().levels)}."
    if entry.number in FINDINGS:
        yield f"- **Example:** {FINDINGS[entry.number].example}"
        yield repair_text(FINDINGS[entry.number])
    else:
        yield f"- **Observed:** {entry.evidence().userland}"
        in_sets = [name for name, change in CHANGES.items() if change.finding == entry.number and name in IN_A_SET]
        links = (f"[`{name}`](../how-to/fix-clustering.md#the-changes)" for name in in_sets)
        yield f"- **Repair:** {', '.join(links)}."


def page() -> str:
    """Return the text of the page."""
    entries = sorted(real_findings.FINDINGS.values(), key=lambda entry: entry.number[0])
    lines = [HEAD, *(markdown(section(entry)) for entry in entries)]
    steps = [
        f"{step}. The patch of {link(number)}: `--decision sync --semantics {semantics_after(step)}`"
        for number, finding in FINDINGS.items()
        if (step := step_of(finding))
    ]
    design = listed(sorted(number for number, finding in FINDINGS.items() if finding.needs_design))
    lines.append(ORDER.format(steps="\n".join(steps), design=design).lstrip())
    lines.append(PROPERTY_TABLE)
    lines += [f"| `{name}` | {' | '.join(cells)} |" for name, *cells in property_table()]
    return "\n".join(lines) + "\n"


def search_again() -> None:
    """Store the smallest runs, and print the recordings."""
    lines = []
    for number, finding in FINDINGS.items():
        for name in finding.breaks:
            if (found := smallest(finding, name)) is None:
                raise click.ClickException(f"{number}: no run violates {name}")
            record = record_of(found[0], synchronize(found[0], applying(finding.shown_with)))
            lines.append(msgspec.json.encode({"k": f"{number} {name}"} | record))
    STORED.write_bytes(b"\n".join([*lines, b""]))
    with lzma.open(DATA / "golden" / "sync-public.jsonl.xz") as file:
        records = [decode(line) for line in sorted(file, key=len)]
    for number, finding in FINDINGS.items():
        click.echo(f"{number}: {next((record.id for record in records if showing(record, finding)), None)}")


@click.command()
@click.option("--search", is_flag=True, help="Search for the runs again, which takes a few minutes.")
def main(*, search: bool) -> None:
    """Write the pages."""
    if search:
        search_again()
    PAGE.write_text(page(), encoding="utf-8")
    for path, text in real_findings.pages().items():
        path.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
