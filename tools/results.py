"""Write the page of the results that the last release stored, and the counts in the README."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from hammer2_oracle.findings import observed, sync
from hammer2_oracle.findings.catalogue import entries
from hammer2_oracle.selfcheck.claims import evidence
from hammer2_oracle.selfcheck.claims.evidence import Record
from hammer2_oracle.selfcheck.verify.step import Kind
from hammer2_oracle.selfcheck.verify.steps import CURRENT_RECORDINGS, ORIGINAL_RECORDINGS, level
from hammer2_spec.findings import FINDINGS
from properties import ROOT, replaced

PAGE: Final = ROOT / "docs" / "reference" / "results.md"
HEAD: Final = """# Stored results

This page has the exact bounds and scores that the steps of [`verify --deep`](verify.md) printed in their stored runs.
[What is verified](../explanation/trusted-base.md) explains what they show. `make pages` writes it from `data/evidence`.

Results are [stored only for a release](verify.md#stored-results). A step may have changed since the version in its row,
and a newer step has no row. Results about repairs hold in the model;
[the real code has its own](real-code.md).
The times are from [two cores](performance.md), with two steps running at once.
"""


def _row(record: Record) -> str:
    said = record.said.removeprefix(f"{record.step}: ").replace("|", "\\|")
    said = said.replace("today's", "upstream's")  # the wording of results that were stored by 0.4.0
    result = said if record.outcome == "passed" else f"**{record.outcome}**"
    version = f"{record.version} {record.commit}".strip() or "before 0.4.0"
    return f"| `{record.step}` | {result} | {record.cpu_seconds:.0f} | {version} |"


def _lines(records: Sequence[Record]) -> Iterator[str]:
    yield HEAD
    kinds = {step.name: step.kind for step in level()}
    for kind in Kind:
        yield f"## {kind.value}\n\n| step | result | CPU-s | version |\n|---|---|---|---|"
        yield from (_row(record) for record in records if kinds.get(record.step) is kind)
        yield ""


def pages() -> dict[Path, str]:
    """Return the text of each file."""
    counts: dict[str, object] = {
        r"[\d,]+(?=\srecorded\scalls)": f"{CURRENT_RECORDINGS + ORIGINAL_RECORDINGS:,}",
        r"\d+(?= defects\]\(docs/reference/findings/)": len(FINDINGS),
        r"\d+(?= defects\]\(docs/reference/sync-findings)": len(entries(sync.KIND, observed.KIND)),
    }
    readme = ROOT / "README.md"
    return {PAGE: "\n".join(_lines([*evidence.read(evidence.KEPT)])), readme: replaced(readme, counts)}


if __name__ == "__main__":
    for path, content in pages().items():
        path.write_text(content, encoding="utf-8")
