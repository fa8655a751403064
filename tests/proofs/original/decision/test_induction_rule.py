"""The induction rule reads a function as CPython does."""

from types import ModuleType

import pytest

from hammer2_proofs.engines.mutation.injection import Edit, edited_text
from hammer2_proofs.engines.smt.obligations import Obligation, Status, discharge
from hammer2_proofs.engines.smt.source import Refused, load
from hammer2_proofs.original.decision.induction import claims
from hammer2_proofs.original.decision.induction.rule import by_induction
from hammer2_spec.original.semantics import REPAIRED, SEED, Semantics


def obligations_after(old: str, new: str, function: str, semantics: Semantics) -> list[Obligation]:
    """Return a function's obligations after an edit of the decision's module."""
    program = ModuleType("edited")
    vars(program).update(load(edited_text(Edit("hammer2_cluster.original.resolve", old, new)), f"<{new}>"))
    [claim] = [claim for claim in claims(semantics, program) if claim.function.__name__ == function]
    return list(by_induction(claim))


def test_unbound_variable_is_not_taken_for_none() -> None:
    with pytest.raises(Refused, match="'focus' is not"):
        obligations_after("focus = None if semantics.fresh_focus else prior", "pass", "choose", REPAIRED)


def test_redefined_enumerate_is_refused() -> None:
    old = "from collections.abc import Sequence"
    with pytest.raises(Refused, match="something else than the slots"):
        obligations_after(old, f"{old}\ndef enumerate(items): return ()", "choose", REPAIRED)


def test_arguments_of_a_callee_are_checked_on_a_path_that_returns_before_a_loop() -> None:
    early_return = (
        "if pfs_nmasters == 1:\n"
        "    return Quorum(0, votes_for(0, slots, None if pfs_nmasters == 1 else pfs_nmasters, semantics), 0, False)\n"
        "nquorum = 0"
    )
    obligations = obligations_after("nquorum = 0", early_return, "quorum", SEED)
    [called] = [obligation for obligation in obligations if obligation.name.startswith("votes_for is called")]
    assert discharge(called, timeout=30).status is Status.REFUTED
