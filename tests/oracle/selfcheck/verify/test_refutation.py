"""The report of a failed step begins with its first broken rule, in each form of output that a checker has."""

import pytest

from hammer2_oracle.selfcheck.verify import process, runner, summary
from hammer2_oracle.selfcheck.verify.refutation import first_refutation
from hammer2_oracle.selfcheck.verify.step import Step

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
    (f"{TRACEBACK}KeyError: 3\n\nthe example\n", "no step raises an unexpected error: KeyError: 3"),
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
