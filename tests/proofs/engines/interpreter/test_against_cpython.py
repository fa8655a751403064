"""On generated programs, the interpreter does exactly what CPython does, or refuses."""

from collections import Counter

import pytest

from tests.proofs.engines.interpreter.generated_programs import compare_with_cpython


@pytest.mark.parametrize(
    "seeds", [pytest.param(range(400), marks=pytest.mark.slow), pytest.param(range(400, 4000), marks=pytest.mark.long)]
)
def test_a_generated_program_has_cpythons_result_or_is_refused(seeds, tmp_path):
    outcomes = sum((compare_with_cpython(seed, tmp_path) for seed in seeds), Counter())
    assert outcomes["returned"] > 0.6 * outcomes.total()
    assert outcomes["failed"] > 0.05 * outcomes.total()
    assert outcomes["refused"] > 0
