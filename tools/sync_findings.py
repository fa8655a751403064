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
from hammer2_oracle.findings.sync import KIND, semantics_after, step_of
from hammer2_oracle.sync.examples import STORED, showing
from hammer2_oracle.sync.records import decode, record_of
from hammer2_proofs.support.paths import DATA
from hammer2_proofs.sync.examples import smallest
from hammer2_spec.sync.findings import FINDINGS, GROUPS, property_table
from hammer2_spec.sync.repairs import applying

PAGE: Final = Path(__file__).parent.parent / "docs" / "reference" / "sync-findings.md"
HEAD: Final = """# Findings in the resynchronization thread

These are the details of the S findings in [current HAMMER2](current-findings.md), most severe first. They come from a
[reference](sync.md) that agrees with 6,000 recorded runs of DragonFly BSD f875a8eec7. No kernel was run.
`hammer2-cluster findings S01` shows the same in a terminal, and `make regenerate` writes this page.

In a drawing, `>` starts a request and `*` marks an event. The root is inode 1, and has the key 0. A run is the smallest
that [the search](sync.md#verification) found, shrunk until nothing more can go. A recording is cited if it
violates the same property, would still do so with all other repairs, and would not with this repair alone.

## The safe order

No step lets a property fail on an explored input where it held before, so a port may stop after any of them. `vote`
stands for all repairs of the vote. Alone they are not safe here: a thread that used to hang reports success instead.
To try a repair, search for its name in [the reference](../../impl/hammer2_cluster/decision/sync/thread.py).

| step | repairs | findings |
|---|---|---|"""


def page() -> str:
    """Return the text of the page."""
    lines = [HEAD]
    for step, group in enumerate(GROUPS, 1):
        numbers = ", ".join(number for number, it in FINDINGS.items() if step_of(it) == step)
        lines.append(f"| {step} | {', '.join(f'`{it}`' for it in group)} | {numbers} |")
    lines += ["", f"`--decision sync --semantics {semantics_after(2)}` selects the first two steps."]
    lines += [
        "",
        "## Properties",
        "",
        "| property | upstream | vote repaired | all repairs | findings |",
        "|---" * 5 + "|",
    ]
    lines += [f"| `{name}` | {' | '.join(cells)} |" for name, *cells in property_table()]
    lines += ["", *(re.sub(r"(?m)^#", "##", markdown(entry)) for entry in KIND.entries())]
    return "\n".join(lines)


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
