"""Write conformance results as JUnit XML."""

from io import BytesIO

from junitparser import Error, Failure, JUnitXml, Skipped, TestCase, TestSuite

from hammer2_oracle.conform.output.results import Results, Row, Verdict
from hammer2_oracle.terminal.restrictions import Restriction
from hammer2_oracle.terminal.words import escaped


def xml(results: Results, seconds: float) -> bytes:
    """Return a test suite with a test case for each row and each restriction."""
    port = results.introduction
    suite = TestSuite(printable(f"conform {port.name} {port.version}"))
    for name, value in (("semantics", results.semantics), ("language", port.language)):
        suite.add_property(name, printable(value))
    suite.add_testcases([*map(_test_case, results.rows), *map(restriction_case, results.restrictions)])
    return document_of(suite, seconds)


def document_of(suite: TestSuite, seconds: float) -> bytes:
    """Return a file that fits the schema of Jenkins, which has no count of skipped tests at the root."""
    suite.update_statistics()
    document = JUnitXml(suite.name)
    document.add_testsuite(suite)
    document.tests, document.failures, document.errors = suite.tests, suite.failures, suite.errors
    document.time = suite.time = round(seconds, 3)
    text = BytesIO()
    document.write(text, pretty=True)
    return text.getvalue()


def _test_case(row: Row) -> TestCase:
    case = TestCase(row.name, f"conform.{row.group}")
    text = printable("\n".join(row.lines))
    if row.verdict is not Verdict.PASSED:
        kind = {Verdict.FAILED: Failure, Verdict.SKIPPED: Skipped, Verdict.STOPPED: Error}[row.verdict]
        result = kind(printable(row.message), row.category)
        if row.verdict is Verdict.FAILED and text:
            result.text = text
        case.result = [result]
    if text and not row.divergence:
        case.system_out = text
    return case


def restriction_case(restriction: Restriction) -> TestCase:
    """Return a skipped test case, or an error if the restriction leaves the run undecided."""
    case = TestCase(printable(restriction.what), "restrictions")
    message = printable(str(restriction))
    case.result = [Skipped(message) if restriction.accepted else Error(message, "undecided")]
    return case


def printable(text: str) -> str:
    """Escape the characters that XML does not allow, keeping line ends."""
    return "\n".join(map(escaped, text.split("\n")))
