"""The first possible case is one that integers can have."""

import z3

from hammer2_proofs.interpreter.circuit import Inquiry, atom, scope


def test_a_case_that_only_fractions_can_have_is_excluded():
    x, y = z3.Ints("x y")
    with scope():
        known = [atom(x + y == 1)]
        impossible, fractional, whole = atom(x + y > 1), atom(x == y), atom(3 * x == 4 * y + 3)
        assert Inquiry(known).first_possible([impossible, fractional], 60) is None
        assert Inquiry(known).first_possible([impossible, fractional, whole], 60) == 2
        assert [*Inquiry(known).models_for([impossible, fractional], 60)] == []
        assert [model.holds(whole) for model in Inquiry(known).models_for([fractional, whole], 60)] == [True]
