"""Write the page of the stored results of `verify`, and the counts in the README that come from stored results."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from hammer2_oracle.selfcheck.claims import evidence
from hammer2_oracle.selfcheck.verify.step import Kind
from hammer2_oracle.selfcheck.verify.steps import DEEP_STEPS, STEPS
from hammer2_spec.findings import FINDINGS
from hammer2_spec.sync import findings as of_sync
from properties import ROOT, replaced

PAGE: Final = ROOT / "docs" / "reference" / "results.md"
HEAD: Final = """# Results of the checks

The steps of [`verify --deep`](verify.md) printed these summaries in the stored run, which ended on {date}.
`make regenerate` writes this page from `data/evidence`. `hammer2-cluster claims` shows whether the sources have changed
since.

With two steps at a time on [two cores](performance.md), those of `make verify` took {standard} CPU-minutes, and the
deep ones {deep}. A search with a time budget gets further on a faster machine.
"""
Records = Mapping[str, evidence.Record]


def _minutes(records: Records, *, deep: bool) -> int:
    return round(sum(records[step.name].cpu_seconds for step in (DEEP_STEPS if deep else STEPS)) / 60)


def _lines(records: Records) -> Iterator[str]:
    date = max(record.date for record in records.values())[:10]
    yield HEAD.format(date=date, standard=_minutes(records, deep=False), deep=_minutes(records, deep=True))
    for kind in Kind:
        yield f"## {kind.value}\n\n| step | result | CPU-s |\n|---|---|---|"
        for step in (it for it in (*STEPS, *DEEP_STEPS) if it.kind is kind):
            record = records[step.name]
            text = ": ".join(filter(None, [step.about, record.said.removeprefix(f"{step.name}: ")]))
            text = text.replace("|", "\\|") if record.outcome == "passed" else f"**{record.outcome}**"
            yield f"| `{step.name}`{' (deep)' * (step in DEEP_STEPS)} | {text} | {record.cpu_seconds:.0f} |"
        yield ""


def pages() -> dict[Path, str]:
    """Return the text of each file. Raise LookupError if a step has no stored result."""
    records = {record.step: record for record in evidence.read(evidence.KEPT)}
    if missing := [step.name for step in (*STEPS, *DEEP_STEPS) if step.name not in records]:
        raise LookupError(f"no stored result: run hammer2-cluster verify --keep {' '.join(missing)}")
    agreed = (records[step.name].said.split()[2] for step in STEPS if step.kind is Kind.RECORDED)
    counts: dict[str, object] = {
        r"[\d,]+(?= recorded calls)": f"{sum(int(it.replace(',', '')) for it in agreed):,}",
        r"\d+(?= defects\]\(docs/reference/findings/)": len(FINDINGS),
        r"\d+(?= defects\]\(docs/reference/current-findings.md#resync)": len(of_sync.FINDINGS),
        r"\d+(?=\sremain when the vote)": sum(not it.of_the_vote for it in of_sync.FINDINGS.values()),
        r"\d+(?=\sproperties hold in every arrival)": len(of_sync.property_table()),
        r"\d+(?= CPU-minutes)": _minutes(records, deep=False),
    }
    return {PAGE: "\n".join(_lines(records)), ROOT / "README.md": replaced(ROOT / "README.md", counts)}


if __name__ == "__main__":
    for path, content in pages().items():
        path.write_text(content, encoding="utf-8")
