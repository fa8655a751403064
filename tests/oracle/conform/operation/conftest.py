"""The plain port in this process."""

import inspect
import sys

import pytest

from examples.repaired import port as glue
from tests.support.port_kit import InProcess


@pytest.fixture
def port(monkeypatch):
    """As in its own process, it only notes a broken postcondition, so the oracle gets the wrong answer to judge."""
    modules = [module for name, module in sys.modules.items() if name.startswith("hammer2_plain.")]
    for function in {each for module in modules for each in vars(module).values() if inspect.isfunction(each)}:
        for contract in getattr(function, "__postconditions__", ()):
            monkeypatch.setattr(contract, "condition", contract.condition)  # restored after the test
    glue.note_broken_postconditions()
    return InProcess(glue)
