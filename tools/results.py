"""Write the page of the results that the last release stored, and the counts in the README."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from hammer2_oracle.findings import observed, sync
from hammer2_oracle.findings.catalogue import entries
from hammer2_oracle.selfcheck.claims import evidence
from hammer2_oracle.selfcheck.claims.evidence import Record
from hammer2_oracle.selfcheck.verify.steps import ORIGINAL_RECORDINGS
from hammer2_spec.original.findings import FINDINGS
from properties import ROOT, replaced

PAGE: Final = ROOT / "docs" / "reference" / "results.md"
TEMPLATE: Final = ROOT / "tools" / "templates" / "results.md"
ROW: Final = re.compile(r"\| `([a-z-]+)` \|")
FIGURE: Final = re.compile(r"\{([^{}]*#[^{}]*)\}")
"""A quote from a step's summary, in which ``#`` stands for the wanted number and ``*`` for any text."""


def _figure(record: Record, quote: str) -> str:
    pattern = re.escape(quote).replace(r"\#", r"(?<![\d,.])(\d+(?:[,.]\d+)*)").replace(r"\*", ".*?")
    match = re.search(pattern, record.said)
    if match is None:
        raise LookupError(f"{TEMPLATE}: the stored result of {record.step} does not say {quote!r}: {record.said}")
    return match[1]


def _row(template: str, step: str, record: Record | None) -> str:
    if record is None:
        return f"| `{step}` | | no stored result | |"
    if record.outcome != "passed":
        return f"| `{step}` | | **{record.outcome}** | |"
    filled = FIGURE.sub(lambda match: _figure(record, match[1]), template)
    return f"{filled} {record.cpu_seconds:.0f} |"


def page(records: Sequence[Record]) -> str:
    """Fill the template with the figures of these records. Raises LookupError if a record lacks a figure."""
    by_step = {record.step: record for record in records}
    versions = ", ".join(sorted({record.version for record in records}))
    lines = []
    for line in TEMPLATE.read_text(encoding="utf-8").replace("{version}", versions).splitlines():
        if row := ROW.match(line):
            lines.append(_row(line, row[1], by_step.get(row[1])))
        else:
            lines.append(line)
    return "\n".join(lines) + "\n"


def pages() -> dict[Path, str]:
    """Return the text of each file."""
    counts: dict[str, object] = {
        r"[\d,]+(?=\srecorded\scalls)": f"{ORIGINAL_RECORDINGS:,}",
        r"\d+(?= defects\]\(docs/reference/findings/)": len(FINDINGS),
        r"\d+(?= defects\]\(docs/reference/sync-findings)": len(entries(sync.KIND, observed.KIND)),
    }
    readme = ROOT / "README.md"
    return {PAGE: page([*evidence.read(evidence.KEPT)]), readme: replaced(readme, counts)}


if __name__ == "__main__":
    for path, content in pages().items():
        path.write_text(content, encoding="utf-8")
