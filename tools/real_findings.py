"""Fill the pages in tools/templates with the changes and the figures from the real code."""

import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Final

from hammer2_oracle.findings import observed, sync
from hammer2_oracle.findings.catalogue import entries
from hammer2_oracle.findings.real import figures
from hammer2_oracle.findings.real.changes import (
    CHANGES,
    FOUR_MORE,
    MASTER_SET,
    SLAVE_SET,
    THREE_PATCHES,
    UPSTREAM,
    VOTE,
)
from hammer2_oracle.findings.real.evidence import IN_USERLAND
from hammer2_oracle.findings.real.outcomes import Experiment, Figure, load
from hammer2_oracle.terminal.words import listed

TEMPLATES: Final = Path(__file__).parent / "templates"
DOCS: Final = Path(__file__).parent.parent / "docs"
FINDINGS: Final = entries(sync.KIND, observed.KIND)


def link(number: str, page: str = "../reference/sync-findings.md") -> str:
    """Link to a finding in the catalogue."""
    anchor = re.sub(r"[^\w -]", "", f"{number} {FINDINGS[number].title}".lower()).replace(" ", "-")
    return f"[{number}]({page}#{anchor})"


def _table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join(f"| {' | '.join(row)} |" for row in (head, ["---"] * len(head), *rows))


def _changes(names: frozenset[str]) -> str:
    rows = []
    for name, change in CHANGES.items():
        if name in names:
            finding = f" ({link(change.finding)})" if change.finding else ""
            rows.append([f"`{name}`{finding}", change.place, change.edit])
    return _table(["name", "file, function and lines", "change"], rows)


def _results(file: str, columns: Mapping[str, frozenset[str]]) -> str:
    """Tabulate each configuration of a file that was run with all these sets of changes."""
    tried = {(run.configuration, run.changes) for run in load(file)}
    rows = [
        [
            re.sub(r"^1 masters", "1 master", configuration),  # the recorded name
            *(str(Figure(Experiment(file, configuration), changes)) for changes in columns.values()),
        ]
        for configuration in dict.fromkeys(run.configuration for run in load(file))
        if all((configuration, changes) in tried for changes in columns.values())
    ]
    return _table(["configuration", *columns], rows)


def pages() -> dict[Path, str]:
    """Return the text of each page."""
    partial_sets = {"three patches": THREE_PATCHES, "four more": FOUR_MORE}
    parts = {number: link(number) for number in FINDINGS} | {
        "slave_changes": _changes(SLAVE_SET),
        "vote_changes": _changes(VOTE),
        "shared_changes": ", ".join(f"`{name}`" for name in CHANGES if name in MASTER_SET & SLAVE_SET),
        "master_changes": _changes(MASTER_SET - SLAVE_SET - VOTE),
        "queue_harm": str(figures.UNMOUNTS.spoiled(THREE_PATCHES, FOUR_MORE)),
        "tried": listed(sorted(IN_USERLAND.keys() - {"R01"})),
        "ordinary_table": _results("quiescent.jsonl.xz", {"upstream": UPSTREAM} | partial_sets),
        "disturbed_table": _results("harm.jsonl.xz", partial_sets | {"slave set": SLAVE_SET}),
        "final_table": _results("final.jsonl.xz", {"slave set": SLAVE_SET}),
        "masters_table": _results("vote.jsonl.xz", {"upstream": UPSTREAM, "vote": VOTE, "master set": MASTER_SET}),
    }
    paths = DOCS / "how-to" / "fix-clustering.md", DOCS / "reference" / "real-code.md"
    return {path: figures.filled((TEMPLATES / path.name).read_text(encoding="utf-8"), **parts) for path in paths}
