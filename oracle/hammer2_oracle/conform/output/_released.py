"""The former writers of each kind of port. No command uses them; they remain for released programs."""

from collections.abc import Sequence
from pathlib import Path

from hammer2_oracle.conform.output import vote_report
from hammer2_oracle.conform.output.divergence import AnyDivergence
from hammer2_oracle.conform.output.junit import xml
from hammer2_oracle.conform.output.page import html
from hammer2_oracle.conform.output.report import Report, results
from hammer2_oracle.conform.port.messages import Introduction
from hammer2_oracle.conform.vote.checker import VoteReport
from hammer2_oracle.terminal.files import write_whole


def write(path: Path, report: Report, divergences: Sequence[AnyDivergence]) -> None:
    """Write JUnit XML for a port of the 2015 code or a cluster. Raise OSError."""
    write_whole(path, xml(results(report, divergences, [])))


def write_votes(path: Path, who: Introduction, reports: Sequence[VoteReport]) -> None:
    """Write JUnit XML for a port of the vote. Raise OSError."""
    write_whole(path, xml(vote_report.results(who, reports, [], [])))


def page(report: Report, divergences: Sequence[AnyDivergence], kept: Sequence[Path]) -> str:
    """Return the page for a port of the 2015 code or a cluster."""
    return html(results(report, divergences, kept))
