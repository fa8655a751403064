"""Write docs/reference/sync-findings.md.

With ``--search``, first find the smallest run of each finding again, store them in data/findings/sync.jsonl, and print
the shortest public recording that shows each finding.
"""

import lzma
import re
from pathlib import Path
from typing import Final

import click
import msgspec

from hammer2_cluster.decision.sync.thread import synchronize
from hammer2_oracle.findings.rendering import markdown
from hammer2_oracle.findings.sync import KIND, advice, semantics_after, step_of
from hammer2_oracle.sync.examples import STORED, showing
from hammer2_oracle.sync.records import decode, record_of
from hammer2_oracle.terminal.words import listed
from hammer2_proofs.support.paths import DATA
from hammer2_proofs.sync.examples import smallest
from hammer2_spec.sync.findings import FINDINGS, property_table
from hammer2_spec.sync.repairs import applying

PAGE: Final = Path(__file__).parent.parent / "docs" / "reference" / "sync-findings.md"
HEAD: Final = """# Findings in the resynchronization thread

## Who is affected

**An ordinary HAMMER2 installation is not affected.** These defects are in the thread that brings one member of a
clustered PFS up to date. `hammer2_pfsalloc` starts it for every member except a lone master (`hammer2_vfsops.c`, lines
569-591), so it runs as soon as a PFS has a second member. According to hammer2(8), these commands add a slave to the
PFS `DATA` on another mounted volume, and `-t MASTER` adds a master instead:

    hammer2 -s /mnt/a pfs-clid DATA              # prints the cluster id
    hammer2 -s /mnt/b -u CLUSTER_ID pfs-create DATA

The thread changes only its *own* node. What is lost is that node's copy of a file, usually while the node claims to be
up to date; or the kernel panics. Upstream calls clustering unfinished.

Line numbers are those of `sys/vfs/hammer2` in DragonFly BSD f875a8eec7 (2020-07-24). `hammer2_synchro.c` is meant where
no file is named. The examples come from a [reference](sync.md) that agrees with 6,000 recorded runs of that file, over
stand-ins for the chain layer, writes and flushes. We ran no kernel, and compiled none of the patches. The
[Linux port](https://github.com/jdmanring/linux_hammer2) has met some of the defects in a real kernel.
The vote, which the thread relies on, has [its own findings](current-findings.md).

A *tid* is a `modify_tid`. In each *pass*, the thread asks the other nodes about an inode, and stops if its own tid is
the same. Otherwise it *scans* the children, changes its own to match the masters' vote, and takes the inode's tid last.
If your time is short, read the table, the safe order and the first three findings, which you can patch today.

| finding | defect | it takes | repair |
|---|---|---|---|"""
ORDER: Final = """
## The safe order

Apply these steps in order. You may stop after any of them.
Pass a step's options to `check FILE` to compare your records with it.

{steps}

Each step changes only what the thread does at the moment of the defect. None makes a property fail on an input where it
held before, [within bounds and on large random inputs](sync.md#verification); a panic counts as the worst result. After
the last step, none of those inputs panics. **A replica can still be silently wrong**, so
[compare it with its master](../how-to/check-a-sync-thread.md#from-real-disks) before you rely on it.

We recommend nothing more. {design} need a change of design. Until then, every group of the other patches makes some
input worse, because the thread gets further and meets another defect. For example, with the vote repaired, a thread
that used to hang goes on to copy files, and a flush then marks its half-copied node as up to date.

`--semantics repaired` has all patches, and an idealized design in which writes wait for the end of each pass and leave
stale nodes out. It shows that the properties can be met together, and is not advice.
"""
PROPERTY_TABLE: Final = """## Properties

*Explored* means that a property holds [within the bounds](sync.md#verification). `hammer2-cluster findings S02 --json`
has a run for each property that a finding violates. `make regenerate` writes this page.

| property | upstream | vote repaired | `repaired` | findings |
|---|---|---|---|---|"""


def link(number: str) -> str:
    """Link to a finding on the page."""
    anchor = re.sub(r"[^\w -]", "", f"{number} {FINDINGS[number].title}".lower()).replace(" ", "-")
    return f"[{number}](#{anchor})"


def page() -> str:
    """Return the text of the page."""
    lines = [HEAD]
    lines += [f"| {link(number)} | {it.title} | {it.needs} | {advice(it)} |" for number, it in FINDINGS.items()]
    steps = [
        f"{step}. The patch of {link(number)}: `--decision sync --semantics {semantics_after(step)}`"
        for number, it in FINDINGS.items()
        if (step := step_of(it))
    ]
    design = listed(sorted(number for number, it in FINDINGS.items() if it.needs_design))
    lines.append(ORDER.format(steps="\n".join(steps), design=design))
    lines += ["#" + re.sub(r"(?m)^## .*\n\n", "", markdown(entry)) for entry in KIND.entries()]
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
        click.echo(f"{number}: {next((it.id for it in records if showing(it, finding)), None)}")


@click.command()
@click.option("--search", is_flag=True, help="Search for the runs again, which takes a few minutes.")
def main(*, search: bool) -> None:
    """Write the page."""
    if search:
        search_again()
    PAGE.write_text(page(), encoding="utf-8")


if __name__ == "__main__":
    main()
