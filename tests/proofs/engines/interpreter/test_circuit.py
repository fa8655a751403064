"""The first possible case is one that integers can have."""

import z3

from hammer2_proofs.engines.interpreter.circuit import atom, first_possible, scope


def test_a_case_that_only_fractions_can_have_is_excluded():
    x, y = z3.Ints("x y")
    with scope():
        known = [atom(x + y == 1)]
        impossible, fractional, whole = atom(x + y > 1), atom(x == y), atom(3 * x == 4 * y + 3)
        assert first_possible(known, [impossible, fractional], 60) is None
        assert first_possible(known, [impossible, fractional, whole], 60) == 2
