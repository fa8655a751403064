"""Ask z3 for an input that a change of repairs makes worse."""

import z3

from hammer2_proofs.smt.obligations import Read, find_model
from hammer2_proofs.smt.values import concrete


class Undecided(Exception):
    """z3 gave up, so it is open whether there is a counterexample."""


def witness(worse: z3.BoolRef) -> Read | None:
    """Return a reader of a model of the condition, or None if it is unsatisfiable. Raise Undecided."""
    found = find_model([worse])
    if isinstance(found, str):
        raise Undecided(found)
    return None if found is None else lambda value: concrete(value, found)
