"""The checks of `make verify` call every function of the reference, also those beside the 33 operations."""

import ast
import sys
from pathlib import Path

import pytest

from hammer2_cluster import original
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.operations import extras
from hammer2_proofs.original.operations.lateness import schedules, sizes
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import Coverage, cases, search
from hammer2_proofs.original.votes.comparison import first_failure
from hammer2_spec.semantics import REPAIRED, SEED

PACKAGE = Path(original.__file__).parent
NARROWED = "hammer2_cluster.original.as_of:narrowed"
NO_BEHAVIOUR = {"contracts.py"}
"""These declare contracts at import, and describe them."""
ONLY_FOR_CROSSHAIR = "_all_is_copied_but_a_block_table"
"""A condition that the step `contracts` proves."""


def functions_with_a_body():
    for file in PACKAGE.glob("*.py"):
        for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))):
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and file.name not in NO_BEHAVIOUR:
                if len(node.body) > (ast.get_docstring(node) is not None):
                    yield file.name, node.name


@pytest.mark.long
def test_a_part_of_the_checks_calls_every_function():
    called = set()
    folder = str(PACKAGE)

    def note(frame, event, _argument):
        if event == "call" and frame.f_code.co_filename.startswith(folder):
            called.add((Path(frame.f_code.co_filename).name, frame.f_code.co_name))

    worlds = {name: WORLDS[name] for name in ("three masters", "two masters, an indirect block on one")}
    sys.setprofile(note)
    try:
        assert not [*search(cases(PROGRAMS, worlds), REPAIRED, 0, Coverage())]
        assert not [*search(cases(PROGRAMS, {"a master": WORLDS["a master"]}), REPAIRED, 1, Coverage())]
        for case in cases(PROGRAMS, worlds):  # the recordings run the code without repairs
            case.run(SEED)
        assert not [run for run in schedules.search(sizes.DEFAULT[0], PROGRAMS) if run.violation]
        assert not [*extras.counterexamples(Coverage())]
        assert first_failure(300, 0) is None
    finally:
        sys.setprofile(None)
    assert set(functions_with_a_body()) - called == {("modifying.py", ONLY_FOR_CROSSHAIR)}


@pytest.mark.long
@pytest.mark.parametrize(
    ("old", "new", "rule"),
    [
        ("set(believed(on, cluster))", "set(dict(cluster.members()))", "a trusted and intact member is chosen"),
        (
            "votes.to_retain(set(believed(on, cluster)), intact, prefer, cluster.slot_of(cluster.focus))",
            "votes.to_retain(set(believed(on, cluster)), intact, None, cluster.slot_of(cluster.focus))",
            "a trusted and intact member is chosen",
        ),
        ("PfsType.SOFT_SLAVE", "PfsType.SOFT_MASTER", "the view is one member that is only read"),
        ("deref(cluster.pmp).behind", "set(cluster.pmp.behind)", "the result shares the marks of its source"),
        ("prefer not in late_ones()", "True", "A slow node gives no worse a view"),
    ],
)
def test_a_wrong_view_is_found(old, new, rule):
    with injected(Edit(NARROWED, old, new), with_contracts=True):
        assert rule in str(next(extras.counterexamples(Coverage())))
