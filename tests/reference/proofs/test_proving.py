"""Listing obligations gives their real names without lifting them."""

import pytest

from hammer2_proofs.original.decision import equivalence, stored_names
from hammer2_proofs.proving import obligations


@pytest.mark.slow
@pytest.mark.parametrize("name", ["completeness", "master-count", "properties: a_soft", "protocol: GiveUp"])
def test_list_has_the_names_and_solvers_of_the_real_obligations(name):
    listed = obligations([name], lift=False)
    assert [(obligation.name, obligation.solvers) for obligation in listed] == [
        (obligation.name, obligation.solvers) for obligation in obligations([name])
    ]
    assert all(obligation.goal is False for obligation in listed)


@pytest.mark.slow
def test_the_stored_names_are_current():
    is_current = stored_names.STORED.read_text() == stored_names.current_text()
    assert is_current, f"run python -m {stored_names.__name__}"


def test_a_family_is_lifted_only_if_it_is_wanted_or_its_stored_names_are_stale(monkeypatch):
    def lifted(wanted):
        raise NotImplementedError

    monkeypatch.setattr(equivalence, "obligations", lifted)
    assert obligations(["equivalence: votes_for"], lift=False)
    with pytest.raises(ValueError, match="no obligation's name"):
        obligations(["equivalence: nothing"])
    with pytest.raises(NotImplementedError):
        obligations(["equivalence: votes_for"])
    monkeypatch.setattr(stored_names, "_digest", lambda: "of other sources")
    with pytest.raises(NotImplementedError):
        obligations(["equivalence: votes_for"], lift=False)
