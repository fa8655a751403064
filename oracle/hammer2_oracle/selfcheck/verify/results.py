"""The stored property tables and counterexamples that the passed steps of a run have confirmed.

The reports of ``verify`` take these from stored data instead of parsing the steps' output. That is valid because each
step named here fails if its results differ from that data. A table is left out unless its step has passed.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from hammer2_models.upstream.sync import findings as of_sync
from hammer2_models.upstream.vote.findings import property_table
from hammer2_oracle.findings.catalogue import KINDS
from hammer2_oracle.selfcheck.verify.runner import Run
from hammer2_oracle.vote.timeline import Timeline
from hammer2_proofs.original.decision import stored_matrix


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
    timeline: Timeline | None = None


def property_tables(run: Run) -> Iterator[tuple[str, list[PropertyRow]]]:
    """Yield the title and rows of each table."""
    for step, verdict, title in (
        ("check-proofs", "proved", "cluster_check"),
        ("collect-interleavings", "explored", "xop_collect"),
    ):
        if run.passed(step):  # which fails unless every property holds when repaired
            rows = [
                PropertyRow(row.name, row.upstream == verdict, True)
                for row in property_table()
                if row.repaired == verdict
            ]
            yield f"{title} (upstream)", rows
    if run.passed("sync-orders"):
        rows = [PropertyRow(row.name, row.upstream == "explored", True) for row in of_sync.property_table()]
        yield "sync_slaves (upstream)", rows
    if run.passed("properties"):
        rows = [
            PropertyRow(row["property"], row["seed"]["standing"] == "holds", row["repaired"]["standing"] == "holds")
            for row in stored_matrix.load()["rows"]
        ]
        yield "cluster_resolve (2015)", rows


def counterexamples(run: Run) -> Iterator[Counterexample]:
    """Yield the counterexamples by group."""
    if not run.passed("findings"):
        return
    for kind in KINDS:
        if kind.can_be_replayed():
            for entry in kind.entries():
                yield Counterexample(
                    kind.subject, entry.number, entry.title, entry.description, entry.drawing(), entry.timeline()
                )
