"""A verification run as JSON, JUnit XML and a self-contained HTML page.

These are the reports of ``verify --json``, ``--junit`` and ``--html``; ``summary`` has the text for a terminal. In
JUnit, a failed step is a failure, a broken or undecided one an error, and a reused result is skipped. The JSON keys
``said`` and ``noticed`` hold a step's summary and the mutants that it killed.
"""

import json

from jinja2 import Environment, PackageLoader, StrictUndefined
from junitparser import Error, Failure, Skipped, TestCase, TestSuite

from hammer2_oracle.conform.output.junit import document_of, printable, restriction_case
from hammer2_oracle.selfcheck.verify import results, summary
from hammer2_oracle.selfcheck.verify.runner import Run
from hammer2_oracle.selfcheck.verify.step import WORDS, Step
from hammer2_oracle.terminal.restrictions import closing_lines, restrictions_json
from hammer2_proofs.support.status import ExitStatus


def _skipped(run: Run) -> dict[Step, str]:
    return {**run.not_run, **dict.fromkeys(run.left_out, "left out by --quick")}


def as_json(run: Run) -> bytes:
    """Return the JSON report."""
    steps = [
        {
            "name": result.step.name,
            "kind": result.step.kind.name.lower(),
            "subject": result.step.subject.name.lower() if result.step.subject else None,
            "narrowed": result.step.is_narrowed,
            "sample": result.step.is_sample,
            "command": result.step.shown,
            "status": result.status,
            "result": result.word,
            "reused": result.reused or None,
            "said": result.summary,
            "seconds": result.seconds,
            "cpu_seconds": result.cpu_seconds,
            "cpu_budget": result.step.cpu_budget,
            "over_budget": result.over_budget,
            "memory": result.memory,
            "noticed": result.killed,
            "output": result.output,
        }
        for result in run.results
    ]
    reasons = {step.name: reason for step, reason in _skipped(run).items()}
    document = {
        "command": "verify",
        "status": run.status,
        "seconds": run.seconds,
        "cpu_seconds": run.cpu_seconds,
        "steps": steps,
        "not_run": [*reasons],
        "not_run_reasons": reasons,
        "restrictions": restrictions_json(run.restrictions),
    }
    return json.dumps(document, indent=2).encode() + b"\n"


def as_junit(run: Run) -> bytes:
    """Return JUnit XML with one test case per step."""
    suite = TestSuite("hammer2-cluster verify")
    for result in run.results:
        case = TestCase(result.step.name, "verify", round(result.seconds, 3))
        case.system_out = printable(result.output)
        if result.status:
            problem = (Failure if result.status is ExitStatus.DIFFER else Error)(
                printable(result.summary), WORDS[result.status]
            )
            problem.text = f"Reproduce with: {result.reproduction}"
            case.result = [problem]
        elif result.reused:
            case.result = [Skipped(f"reused: passed on the same inputs at {result.reused}")]
        suite.add_testcase(case)
    for step, reason in _skipped(run).items():
        case = TestCase(step.name, "verify")
        case.result = [Skipped(reason)]
        suite.add_testcase(case)
    suite.add_testcases([*map(restriction_case, run.restrictions)])
    return document_of(suite, sum(result.seconds for result in run.results))


def as_html(run: Run) -> bytes:
    """Return the page. It shows only the properties and counterexamples that this run confirmed."""
    templates = Environment(
        loader=PackageLoader("hammer2_oracle.selfcheck", "verify"), autoescape=True, undefined=StrictUndefined
    )
    page = templates.get_template("report.html").render(
        run=run,
        summary=summary,
        closing_lines=closing_lines(run.status, run.restrictions),
        skipped=_skipped(run),
        tables=[*results.property_tables(run)],
        counterexamples=[*results.counterexamples(run)],
    )
    return page.encode(errors="backslashreplace")
