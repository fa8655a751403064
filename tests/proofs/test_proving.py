"""Listing obligations gives their real names without lifting them."""

import pytest

from hammer2_proofs.proving import obligations


@pytest.mark.slow
@pytest.mark.parametrize("name", ["completeness", "master-count", "properties: a_soft", "protocol: GiveUp"])
def test_list_has_the_names_and_solvers_of_the_real_obligations(name):
    listed = obligations([name], lift=False)
    assert [(obligation.name, obligation.solvers) for obligation in listed] == [
        (obligation.name, obligation.solvers) for obligation in obligations([name])
    ]
    assert all(obligation.goal is False for obligation in listed)
