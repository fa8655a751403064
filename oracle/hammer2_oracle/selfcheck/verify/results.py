"""The stored property tables and counterexamples that the passed steps of a run have confirmed."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from hammer2_oracle.cli.reports import findings as findings_report
from hammer2_oracle.cli.reports import protocol as protocol_report
from hammer2_oracle.selfcheck.verify.runner import Run
from hammer2_oracle.vote.explanation import drawn_findings
from hammer2_proofs.decision import stored_matrix
from hammer2_proofs.decision.examples import drawn
from hammer2_proofs.protocol import findings as protocol_findings
from hammer2_spec.findings import FINDINGS
from hammer2_spec.semantics import RESOLVE_REPAIRS
from hammer2_spec.vote.findings import property_table


class PropertyRow(NamedTuple):
    """Whether a property holds in the C code and with all repairs."""

    name: str
    upstream: bool
    repaired: bool


class Counterexample(NamedTuple):
    """A finding and a drawing of its smallest counterexample."""

    group: str
    number: str
    title: str
    cause: str
    drawing: Sequence[str]


def property_tables(run: Run) -> Iterator[tuple[str, list[PropertyRow]]]:
    """Yield the title and rows of each table."""
    for step, verdict, title in (
        ("check-proofs", "proved", "cluster_check"),
        ("collect-interleavings", "explored", "xop_collect"),
    ):
        if run.passed(step):  # which fails unless every property holds when repaired
            rows = [
                PropertyRow(it.name, it.upstream == verdict, True) for it in property_table() if it.repaired == verdict
            ]
            yield f"{title} (today)", rows
    if run.passed("properties"):
        rows = [
            PropertyRow(it["property"], it["seed"]["standing"] == "holds", it["repaired"]["standing"] == "holds")
            for it in stored_matrix.load()["rows"]
        ]
        yield "cluster_resolve (2015)", rows


def counterexamples(run: Run) -> Iterator[Counterexample]:
    """Yield the counterexamples by group."""
    if not run.passed("findings"):
        return
    for number, (title, drawing) in drawn_findings().items():
        yield Counterexample("today's HAMMER2", number, title, "", drawing)
    stored = stored_matrix.load()
    for number, finding in FINDINGS.items():
        if finding.repair in RESOLVE_REPAIRS:
            shown = findings_report.broken_in_the_original(stored, finding)
            drawing = [*drawn(*(shown or findings_report.broken_without(stored, finding)[0]))]
        else:
            drawing = findings_report.stored_trace(finding.repair)
        yield Counterexample("the 2015 code", number, finding.title, finding.story, drawing)
    if protocol_findings.is_current():
        for number, row in protocol_report.by_number(protocol_findings.load()).items():
            gap = protocol_report.finding_of(number, row)
            yield Counterexample(
                "the 2015 protocol design", number, gap.title, gap.story, [*protocol_report.drawn(row)]
            )
