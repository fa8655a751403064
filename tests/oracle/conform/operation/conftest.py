"""The plain port in this process."""

import pytest

from examples.repaired import port as glue
from tests.support.port_kit import InProcess


@pytest.fixture
def port(monkeypatch):
    """As in its own process, it only notes a broken postcondition, so the oracle gets the wrong answer to judge."""
    for _, contract in glue.postconditions():
        monkeypatch.setattr(contract, "condition", contract.condition)  # restored after the test
    glue.note_broken_postconditions()
    return InProcess(glue)
