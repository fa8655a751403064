import pytest

from hammer2_spec.original.semantics import REPAIRED


@pytest.fixture
def repairs_of_the_store(monkeypatch):
    """Search late nodes under repaired-2. The marks make up for some bugs in code on which the store relies."""
    monkeypatch.setattr("hammer2_proofs.original.operations.lateness.schedules.REPAIRED", REPAIRED)
