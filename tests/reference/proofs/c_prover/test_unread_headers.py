"""Each pattern about unread headers has examples in its docstring, and they are right."""

import ast
import inspect
import re
from itertools import pairwise

import pytest

from hammer2_proofs.c_prover import unread_headers

PATTERNS = {name: value for name, value in vars(unread_headers).items() if isinstance(value, re.Pattern)}


def examples(name: str, label: str) -> list[str]:
    """Return the words after a label in the docstring of a constant."""
    for statement, following in pairwise(ast.parse(inspect.getsource(unread_headers)).body):
        if isinstance(statement, ast.AnnAssign) and statement.target.id == name:
            [line] = re.findall(f"^{label}: (.+)", following.value.value, re.MULTILINE)
            return line.split()
    raise LookupError(name)


@pytest.mark.parametrize("name", PATTERNS)
def test_a_pattern_agrees_with_its_examples(name: str) -> None:
    matches = PATTERNS[name].fullmatch
    assert [word for word in examples(name, "Matches") if not matches(word)] == []
    assert [word for word in examples(name, "Does not match") if matches(word)] == []


@pytest.mark.parametrize(
    ("header", "expected"), [("sys/param.h", True), ("sys/hammer2.h", False), ("linux/config.h", False)]
)
def test_a_header_of_hammer2_or_of_options_is_not_the_systems_in_any_directory(header: str, expected: bool) -> None:
    assert unread_headers.is_of_the_system(header) == expected
