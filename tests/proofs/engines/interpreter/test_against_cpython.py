"""On generated programs, the interpreter does exactly what CPython does, or refuses."""

from collections import Counter
from contextlib import suppress

import pytest

from hammer2_proofs.engines.interpreter import limits
from tests.proofs.engines.interpreter.generated_programs import compare_with_cpython


@pytest.mark.parametrize(
    "seeds", [pytest.param(range(200), marks=pytest.mark.slow), pytest.param(range(200, 2000), marks=pytest.mark.long)]
)
def test_a_generated_program_has_cpythons_result_or_is_refused(seeds, tmp_path, monkeypatch):
    monkeypatch.setattr(limits, "STEPS", 30_000)
    outcomes = Counter()
    for seed in seeds:
        with suppress(limits.Refused):
            outcomes += compare_with_cpython(seed, tmp_path)
    assert outcomes.total() > 10 * len(seeds)
    assert outcomes["returned"] > 0.5 * outcomes.total()
    assert outcomes["failed"] > 0.05 * outcomes.total()
    assert outcomes["refused"] > 0
