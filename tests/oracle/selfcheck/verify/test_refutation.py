"""The report of a failed step begins with its first broken rule, in each form of output that a checker has."""

import traceback
from pkgutil import resolve_name

import pytest
from click.testing import CliRunner

from hammer2_oracle.selfcheck.verify import process, runner, summary
from hammer2_oracle.selfcheck.verify.refutation import first_refutation
from hammer2_oracle.selfcheck.verify.step import Step
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.support.broken_rule import FRAMES_SHOWN, NO_CRASH

TRACEBACK = 'Traceback (most recent call last):\n  File "x.py", line 1, in f\n    g()\n'
FORMS = [
    ("progress\nBroken rule: a is violated: why\nthe example\n", "a is violated: why"),
    (
        "proved z3 0.01 s x\nrefuted z3 0.03 s first: focus\n    the example\nrefuted z3 0.03 s second\n    another\n",
        "first: focus",
    ),
    ("proved one\nthe example\ntwo is refuted with all repairs\n", "two is refuted with all repairs"),
    ("lock: refuted: the example\n    the broken contract: it locks\n", "lock breaks its contract: it locks"),
    ("the example; below: all is well\n  It ends; violated after f\n", "It ends; violated after f"),
    ("It ends; violated after f: nodes [2]\n  the example\n", "It ends; violated after f: nodes [2]"),
    (
        "a.jsonl.xz:26: flags\n    the example\na.jsonl.xz:27: focus\n    another\n",
        "a.jsonl.xz:26; it differs in: flags",
    ),
    (f"{TRACEBACK}icontract.errors.ViolationError: f failed to ensure: x\nthe example\n", "f failed to ensure: x"),
]


@pytest.mark.parametrize(("output", "rule"), FORMS)
def test_the_first_rule_and_only_its_example_are_found(output, rule):
    refutation = first_refutation(output)
    assert refutation.rule.endswith(rule)
    assert "Every contract" not in refutation.rule
    [line] = refutation.example
    assert "the example" in line


@pytest.mark.parametrize("status", [1, 3])
def test_a_long_program_does_not_push_the_rule_out_of_the_summary(status):
    program = f"print('Broken rule: a is violated'); print(*range(40), sep='\\n'); raise SystemExit({status})"
    result = process.run(Step("long", ("python", "-c", program), 60), process.Stopper(), lambda _: None)
    lines = [line.strip() for line, _ in summary.lines(runner.Run([result], {}, 1))]
    is_refuted = status == 1
    assert (lines[:41] == ["Broken rule: a is violated", *map(str, range(40))]) == is_refuted
    assert (result.summary == "a is violated") == is_refuted


@pytest.mark.parametrize(
    ("later", "rule"),
    [
        ("", f"{NO_CRASH}: KeyError: 3"),
        ("OSError: 4", f"{NO_CRASH}: KeyError: 3"),
        ("AssertionError: it ends", "it ends"),
    ],
)
def test_a_traceback_is_cut_to_the_innermost_frames_of_its_first_exception(later, rule):
    frames = [f'  File "first.py", line {line}, in f\n    f()\n' for line in range(100)]
    output = f"Traceback (most recent call last):\n{''.join(frames)}KeyError: 3\n"
    if later:
        output += f"\nDuring handling of the above exception, another exception occurred:\n\n{TRACEBACK}{later}\n"
    innermost = "".join(frames[-FRAMES_SHOWN:]).splitlines()
    assert first_refutation(f"{output}\nthe example\n") == (rule, [*innermost, "KeyError: 3", "the example"])


@pytest.mark.parametrize(
    ("command", "condition"),
    [
        ("operations.__main__:command", "True"),
        ("operations.lateness.__main__:main", "True"),
        ("operations.lateness.__main__:main", "cluster.late()"),
        ("votes.__main__:main", "True"),
    ],
)
@pytest.mark.parametrize("later", ["int('later')", "kkassert(False, 'L1')"])
@pytest.mark.slow
def test_an_unexpected_exception_in_a_step_leads_to_its_line(command, condition, later):
    crash = f"if {condition}:\n try:\n  cluster.array[99]\n finally:\n  {later}"
    with injected(Edit("hammer2_cluster.original.locking:resolve", "cluster.lost_focus = None", crash)):
        result = CliRunner().invoke(resolve_name(f"hammer2_proofs.original.{command}"))
    uncaught = [] if isinstance(result.exception, SystemExit) else traceback.format_exception(result.exception)
    shown = "\n".join(first_refutation(result.stdout + "".join(uncaught)).example)
    assert result.exit_code == 1
    assert "cluster.array[99]" in shown
    assert later not in shown
