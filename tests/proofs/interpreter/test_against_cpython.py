"""On generated programs, the interpreter does exactly what CPython does, or refuses."""

import operator
from collections import Counter
from contextlib import suppress

import pytest

from hammer2_proofs.interpreter import limits
from hammer2_proofs.interpreter.circuit import atom, scope, solve
from hammer2_proofs.interpreter.interpreter import Interpreter
from hammer2_proofs.interpreter.unknowns import Unknowns
from hammer2_proofs.interpreter.values import concrete
from tests.proofs.interpreter.generated_programs import compare_with_cpython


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


@pytest.mark.slow
@pytest.mark.parametrize("function", [operator.and_, operator.or_, operator.xor])
@pytest.mark.parametrize("mask", [0, 1, 0x80, 0xFF, 0xFF0, 0x5555, 0xFFFF, ~0xFF, 0xFF << 32, 1 << 255 | 1])
def test_a_mask_on_an_unbounded_number_has_cpythons_result(function, mask):
    with scope():
        unknown = Unknowns().number()
        result = Interpreter({}).operate(function, unknown, mask)
        for number in (0, -1, 0x80, 0x1234, -0x1234, mask, mask - 1, mask + 1, 0xA5 << 32 | 0x5A, 3**200):
            assert concrete(result, solve([atom(unknown.term == number)], 60), {}) == function(number, mask)
