"""Write conformance results as JUnit XML."""

from collections.abc import Sequence
from io import BytesIO
from pathlib import Path

from junitparser import Error, Failure, JUnitXml, Skipped, TestCase, TestSuite

from hammer2_oracle.conform.cluster.report import FAILED, PASSED
from hammer2_oracle.conform.judging import CaseResult, bad
from hammer2_oracle.conform.output.divergence import AnyDivergence, Divergence, OperationDivergence
from hammer2_oracle.conform.output.page import title
from hammer2_oracle.conform.output.report import Report, campaign_title, drawn, in_counts
from hammer2_oracle.conform.port.messages import Introduction
from hammer2_oracle.conform.vote.checker import HOLDS, VoteReport
from hammer2_oracle.terminal.files import write_whole
from hammer2_oracle.terminal.words import escaped


def write(path: Path, report: Report, divergences: Sequence[AnyDivergence]) -> None:
    """Write a test case for each verdict, campaign and divergence. Raise OSError."""
    port = report.introduction
    suite = TestSuite(printable(f"conform {port.name} {port.version}"))
    for name, value in (("semantics", report.described), ("language", port.language)):
        suite.add_property(name, printable(value))
    suite.add_testcases(_campaigns(report))
    for judgement, divergence in zip(report.tally.first, divergences, strict=True):
        case = TestCase(title(divergence), "conform.divergences")
        failure = Failure(printable(divergence.detail or _failure_message(divergence)), divergence.standing)
        failure.text = printable("\n".join(drawn(judgement, report.semantics)))
        case.result = [failure]
        suite.add_testcase(case)
    _write_suite(path, suite)


def write_votes(path: Path, who: Introduction, reports: Sequence[VoteReport]) -> None:
    """Write a test case for each function and each property. A known violation is skipped. Raise OSError."""
    suite = TestSuite(printable(f"conform {who.name} {who.version}"))
    for report in reports:
        for name in (None, *report.properties):
            case = TestCase(name or "answers", f"conform.{report.decision}")
            if found := next((it for it in report.counterexamples if it.violates == name), None):
                failure = Failure(printable(found.title))
                failure.text = printable("\n".join(found.lines))
                case.result = [failure]
            elif name and report.properties[name] != HOLDS:
                case.result = [Skipped(report.properties[name])]
            elif report.stopped and not name:
                case.result = [Error(printable(report.stopped), "stopped")]
            suite.add_testcase(case)
    _write_suite(path, suite)


def _write_suite(path: Path, suite: TestSuite) -> None:
    xml = JUnitXml("hammer2-cluster conform")
    xml.add_testsuite(suite)
    xml.update_statistics()
    text = BytesIO()
    xml.write(text, pretty=True)
    write_whole(path, text.getvalue())


def _failure_message(divergence: AnyDivergence) -> str:
    if isinstance(divergence, Divergence):
        return f"{', '.join(divergence.fields)} differ"
    if isinstance(divergence, OperationDivergence):
        return f"{divergence.field} differ"
    return f"expected {divergence.expected}, got {divergence.got}"


def printable(text: str) -> str:
    """Escape the characters that XML does not allow, keeping line ends."""
    return "\n".join(map(escaped, text.split("\n")))


def _campaigns(report: Report) -> list[TestCase]:
    cases = []
    for name, verdict in report.verdicts.items():
        case = TestCase(name, "conform.cluster")
        case.system_out = printable(
            "\n".join([*report.cluster.lines(), *report.cluster.commands()] if report.cluster else ())
        )
        if verdict != PASSED:
            case.result = [Failure(f"{name} {verdict}") if verdict == FAILED else Skipped(verdict)]
        cases.append(case)
    for name, counts in report.tally.campaigns.items():
        case = TestCase(campaign_title(name), "conform.campaigns")
        case.system_out = in_counts(counts) or "no test cases"
        if bad(counts):
            case.result = [Failure(in_counts(counts), "campaign")]
        elif counts[CaseResult.SKIPPED] and not counts[CaseResult.AGREES]:
            case.result = [Skipped(printable("; ".join(report.tally.reasons)))]
        cases.append(case)
    if report.stopped:
        case = TestCase("the test is complete", "conform.campaigns")
        case.result = [Error(printable(report.stopped), "stopped")]
        cases.append(case)
    return cases
