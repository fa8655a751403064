"""Folding removes the code of disabled mechanisms, and the shape of a function ignores bounds."""

import ast
import inspect

import pytest

from hammer2_models.replication.protocol import resynchronization, sessions, writing
from hammer2_proofs.replication.protocol import folding


def test_code_for_disabled_mechanisms_is_folded_away() -> None:
    whole = ast.unparse(folding.folded(inspect.getsource(resynchronization.sync_begin)))
    for absent in ("torn", "copies_in_place", "m.promise", "m.never_lower", "m.keep_old_version"):
        assert absent not in whole
    assert "tid < node.durable_tid" in whole


@pytest.mark.parametrize(
    ("function", "old", "new", "same"),
    [
        (writing.write_fail, " or not fault_possible(m, s)", "", True),
        (sessions.may_elect, "s.elections >= m.elections", "s.elections > m.elections", True),
        (resynchronization.sync_begin, "m.promise and ", "", True),
        (writing.can_begin, "m.exclusive_pass and ", "", True),
        (writing.write_fail, "not deliverable", "deliverable", False),
        (writing.can_begin, "client.phase != Phase.READY", "False", False),
    ],
)
def test_changes_to_bounds_or_ablation_code_yield_no_mutant(function: object, old: str, new: str, same: bool) -> None:
    text = inspect.getsource(function)  # type: ignore[arg-type]  # a function
    assert text.count(old) == 1
    assert (folding.shape(text) == folding.shape(text.replace(old, new))) == same
