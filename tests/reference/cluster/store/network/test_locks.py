"""The decision whether to wait for the nodes' locks."""

import pytest

from hammer2_cluster.store.network.locks import Step, Tally, next_step


@pytest.mark.parametrize(
    ("has_majority", "busy", "pending", "silent", "waited", "held", "patient", "step"),
    [
        (True, 0, 0, 0, 0, 0, True, Step.DONE),
        (False, 0, 0, 0, 0, 0, False, Step.DONE),
        (False, 0, 2, 2, 99, 0, False, Step.WAIT),
        (True, 0, 1, 0, 9, 0.4, False, Step.WAIT),
        (True, 0, 1, 0, 9, 0.6, False, Step.DONE),
        (True, 0, 1, 1, 0, 0, False, Step.DONE),
        (True, 0, 2, 1, 0, 0, False, Step.WAIT),
        (True, 0, 1, 1, 9, 9, True, Step.WAIT),
        (True, 0, 1, 0, 11, 11, True, Step.DONE),
        (True, 1, 1, 1, 0, 0, False, Step.RETRY),
        (True, 1, 0, 0, 99, 0.6, False, Step.DONE),
        (False, 1, 1, 0, 59, 0, False, Step.BACK_OFF),
        (False, 2, 0, 0, 61, 0, False, Step.GIVE_UP),
    ],
)
def test_the_next_step(has_majority, busy, pending, silent, waited, held, patient, step):
    assert next_step(Tally(has_majority, busy, pending, silent), waited, held, patient) is step
