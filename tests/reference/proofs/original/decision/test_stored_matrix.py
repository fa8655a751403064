"""The hashes of the matrix's rows depend on logic, and not on locations."""

from pathlib import Path

import pytest

from hammer2_proofs.original.decision import stored_matrix
from hammer2_spec import vocabulary


@pytest.mark.slow
def test_moving_a_module_keeps_every_row(tmp_path, monkeypatch):
    before = stored_matrix.row_digests()
    old, new = vocabulary.__name__, "hammer2_spec.moved"
    monkeypatch.setattr(vocabulary, "__name__", new)
    for module in stored_matrix.SOURCES:
        file = Path(*module.__name__.split(".")).with_suffix(".py")
        (tmp_path / file.parent).mkdir(parents=True, exist_ok=True)
        for package in file.parents[:-1]:
            (tmp_path / package / "__init__.py").touch()
        (tmp_path / file).write_text(Path(module.__file__).read_text().replace(old, new))
        monkeypatch.setattr(module, "__file__", str(tmp_path / file))
    assert stored_matrix.row_digests() == before
