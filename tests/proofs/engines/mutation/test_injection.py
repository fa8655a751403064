"""Injected bugs are matched on syntax trees."""

import ast
import inspect
from itertools import chain
from textwrap import dedent

import pytest

from hammer2_proofs.engines.mutation.injection import rewritten
from hammer2_proofs.store.schedules.injected_bugs import HALVES, PLANTS

SOURCE = """
def put(name, is_made):
    count = len(
        name,  # a comment
    )
    count += 1
    if is_made:
        return "made"
    else:
        return count, is_made
"""


@pytest.mark.parametrize(
    ("old", "new", "text", "changed"),
    [
        ("len(name)", "0", "len(name)", "0"),
        ("'made'", "None", "'made'", "None"),
        ("if is_made:", "if False:", "if is_made:", "if False:"),
        ("count += 1", "pass", "count += 1", "pass"),
        ("count = len(name); count += 1", "count = 7", "count = len(name)\n    count += 1", "count = 7"),
    ],
)
def test_a_piece_is_found_whatever_its_layout(old, new, text, changed):
    assert rewritten(SOURCE, old, new) == ast.unparse(ast.parse(SOURCE)).replace(text, changed)


@pytest.mark.parametrize(("old", "cause"), [("is_made", "2 times"), ("comment", "0 times"), ("len(", "no expression")])
def test_a_piece_must_occur_once(old, cause):
    with pytest.raises(ValueError, match=cause):
        rewritten(SOURCE, old, "None")


@pytest.mark.parametrize("bug", [*PLANTS.values(), *chain(*HALVES.values())], ids=lambda bug: bug.why)
def test_no_bug_of_the_schedule_explorer_depends_on_text(bug):
    source = dedent(inspect.getsource(inspect.unwrap(getattr(bug.owner, bug.method))))
    for old, new in bug.changes:
        assert rewritten(source, old, new) != ast.unparse(ast.parse(source))
