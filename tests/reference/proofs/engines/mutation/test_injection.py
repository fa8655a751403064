"""Injected bugs are matched on syntax trees, and every listed one fits the code."""

import ast
import inspect

import pytest

from hammer2_models.replication.snapshots import may_do_without
from hammer2_proofs.engines.mutation.injection import Edit, edited_text, injected, read_bugs
from hammer2_proofs.engines.mutation.pieces import replace_piece
from hammer2_proofs.smt.source import source_of
from hammer2_proofs.support.paths import HOMES
from tests.support.bug_kit import BUGS
from tests.support.paths import ROOT

LISTS = [
    file
    for folder in (*HOMES, "tools", "data", "tests")
    for file in sorted((ROOT / folder).rglob("*.toml"))
    if "\nedits = " in file.read_text(encoding="utf-8")
]
RULES = "hammer2_models.replication.snapshots"
ONE_HOLDER_IS_ENOUGH = Edit(f"{RULES}:may_do_without", "2 * holders > masters", "holders > 0")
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
    tree = ast.parse(SOURCE)
    replace_piece(tree, old, new)
    assert ast.unparse(tree) == ast.unparse(ast.parse(SOURCE)).replace(text, changed)


@pytest.mark.parametrize(("old", "cause"), [("is_made", "2 times"), ("comment", "0 times"), ("len(", "no expression")])
def test_a_piece_must_occur_once(old, cause):
    with pytest.raises(ValueError, match=cause):
        replace_piece(ast.parse(SOURCE), old, "None")


def test_a_function_and_its_source_have_the_bug_only_within_the_block():
    with injected(ONE_HOLDER_IS_ENOUGH):
        assert may_do_without(1, 3)
        assert "holders > 0" in ast.unparse(source_of(may_do_without).tree)
    assert not may_do_without(1, 3)
    assert ONE_HOLDER_IS_ENOUGH.old in inspect.getsource(may_do_without)


@pytest.mark.parametrize(
    ("edit", "cause"),
    [
        (ONE_HOLDER_IS_ENOUGH._replace(place=f"{RULES}:counts_as_holder"), "counts_as_holder has 0 times"),
        (ONE_HOLDER_IS_ENOUGH._replace(place=f"{RULES}:renamed"), "0 definitions of renamed"),
        (Edit("hammer2_oracle/harnesses/example_cluster.c", "no_such_name", ""), "example_cluster.c has 0 times"),
    ],
)
def test_an_edit_that_does_not_fit_names_its_place(edit, cause):
    with pytest.raises(ValueError, match=cause):
        edited_text(edit)


def test_the_lists_are_found():
    assert {"claim_mutants.toml", "injected_bugs.toml", "step_bugs.toml"} <= {file.name for file in LISTS}


@pytest.mark.slow
@pytest.mark.parametrize("file", LISTS, ids=lambda file: file.name)
def test_every_listed_bug_applies(file, subtests):
    for name, bug in read_bugs(file).items():
        with subtests.test(name):
            if all(edit.function for edit in bug.edits):
                with bug.injected():
                    pass
            elif bug.edits[0].file.suffix == ".py":
                compile(edited_text(*bug.edits), name, "exec")
            else:
                edited_text(*bug.edits)


def test_every_bug_of_the_interleavings_names_a_test_that_takes_it():
    files = (ROOT / "tests" / "reference" / "proofs" / "original" / "interleavings").glob("*.py")
    tests = "".join(file.read_text(encoding="utf-8") for file in files)
    assert [name for name, bug in BUGS.items() if f"@with_each_of_its_bugs\ndef {bug.check}(" not in tests] == []
