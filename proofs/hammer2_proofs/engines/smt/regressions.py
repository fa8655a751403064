"""Ask z3 for an input that a change of repairs makes worse."""

import z3

from hammer2_proofs.engines.smt.obligations import Read
from hammer2_proofs.engines.smt.values import concrete


class Undecided(Exception):
    """z3 gave up or was interrupted, so it is open whether there is a counterexample."""


def witness(worse: z3.BoolRef) -> Read | None:
    """Return a reader of a model of the condition, or None if it is unsatisfiable. Raise Undecided."""
    solver = z3.SimpleSolver()
    solver.add(worse)
    answer = solver.check()
    if answer == z3.unknown:
        raise Undecided(solver.reason_unknown())
    if answer == z3.unsat:
        return None
    model = solver.model()
    return lambda value: concrete(value, lambda term: model.eval(term, model_completion=True))
