"""Small instances, which show that quantified hypotheses are satisfiable.

Every function symbol gets a definition: the slots become a table of constants, and the counts become sums over it. A
model of the instantiated hypotheses is a model of the original ones.
"""

from collections.abc import Callable, Sequence
from functools import reduce
from typing import Final

import z3

from hammer2_proofs.engines.smt.values import Truth
from hammer2_proofs.original.decision.counting import formula
from hammer2_proofs.original.decision.induction.slots import ERROR, PRESENT, TID, TYPE, Count

FEW: Final = 2
"""The number of slots in the instance."""

_INDEX, _OTHER = z3.Var(0, z3.IntSort()), z3.Var(1, z3.IntSort())
_BOUND, _FURTHER = z3.Ints("bound! further!")


def few_slots(
    length: z3.ArithRef, counts: Sequence[Count] = (), kinds: Sequence[z3.FuncDeclRef] = ()
) -> Callable[[Truth], Truth]:
    """Return a function that instantiates a condition on FEW slots, defining ``counts`` and ``kinds`` too."""
    tables = [(function, _table(function)) for function in (PRESENT, TYPE, TID, ERROR, *kinds)]
    sums = [(count.function, z3.substitute_funs(_sum(count), *tables)) for count in counts]

    def read(condition: Truth) -> Truth:
        counted = z3.substitute_funs(formula(condition), *sums) if sums else formula(condition)
        return z3.substitute(z3.substitute_funs(counted, *tables), (length, z3.IntVal(FEW)))

    return read


def _table(function: z3.FuncDeclRef) -> z3.ExprRef:
    """Define a function of the index by one constant per slot, and by False or 0 beyond them."""
    constants = [z3.Const(f"{function.name()}{i}", function.range()) for i in range(FEW)]
    beyond = z3.BoolVal(False) if function.range() == z3.BoolSort() else z3.IntVal(0)
    return reduce(lambda x, i: z3.If(i == _INDEX, constants[i], x), reversed(range(FEW)), beyond)


def _sum(count: Count) -> z3.ExprRef:
    """Define a count as a sum over the slots below its first argument."""
    further = [_FURTHER] if count.depends else []
    counted = z3.Sum(
        [z3.If(z3.And(i < _BOUND, formula(count.holds(z3.IntVal(i), *further))), 1, 0) for i in range(FEW)]
    )
    return z3.substitute(counted, (_BOUND, _INDEX), (_FURTHER, _OTHER))
