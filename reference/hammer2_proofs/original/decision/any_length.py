"""A sequence of slots whose length is unknown, and whose elements the lifted code cannot look at."""

import ast
from dataclasses import dataclass

from hammer2_proofs.smt.expressions import Here
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.values import Number, Value


@dataclass(frozen=True, eq=False)
class Slots:
    """The sequence."""

    length: Number


class SlotsLifter(Lifter):
    """A lifter that also supports ``len`` of an unbounded sequence of slots."""

    def value(self, node: ast.expr, here: Here) -> Value:
        """Evaluate an expression, including the length of such a sequence."""
        match node:
            case ast.Call(func=ast.Name() as function, args=[ast.Name(id=name)], keywords=[]):
                slots: object = here.names.get(name)
                if isinstance(slots, Slots) and self.look_up(function, here) is len:
                    return slots.length
        return super().value(node, here)
