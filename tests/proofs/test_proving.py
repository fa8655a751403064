"""Listing obligations gives their real names without lifting them."""

import pytest

from hammer2_proofs.proving import obligations


@pytest.mark.slow
@pytest.mark.parametrize("name", ["completeness", "master-count", "properties: a_soft", "protocol: GiveUp"])
def test_list_has_the_names_and_solvers_of_the_real_obligations(name):
    listed = obligations([name], lift=False)
    assert [(it.name, it.solvers) for it in listed] == [(it.name, it.solvers) for it in obligations([name])]
    assert all(it.goal is False for it in listed)
