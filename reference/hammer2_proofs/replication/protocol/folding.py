"""Constant-fold the switches in a function, and remove the code that they disable.

The protocol's actions test *switches*, the fields of their setup ``m`` that turn each safety mechanism on or off.
Mutation testing needs to know which code is left in the repaired protocol. A mutant with the same ``shape`` as the
original differs only in disabled code, or in code that bounds the search.
"""

import ast
from collections.abc import Iterator, Mapping
from typing import Final

from hammer2_models.replication.protocol.state import ALTERNATIVES, MECHANISMS

BOUNDS: Final = ("writes", "elections", "faults", "losses", "fault_epochs")
LIMITS: Final = ("EPOCHS", "SEQUENCES", "UNLIMITED")
WITHIN_BOUNDS: Final = ("fault_possible", "few_epochs")


class _Folded(ast.NodeTransformer):
    """Replaces the switches of one record by their values, and simplifies."""

    def __init__(self, record: str, switches: Mapping[str, bool]) -> None:
        self.record = record
        self.switches = switches
        self.known: dict[str, ast.Constant] = {}

    def visit_Assign(self, node: ast.Assign) -> ast.stmt | None:
        """Drop the assignment of a constant, and remember it."""
        self.generic_visit(node)
        match node:
            case ast.Assign(targets=[ast.Name(id=name)], value=ast.Constant(value=bool()) as known):
                self.known[name] = known
                return None
        return node

    def visit_Name(self, node: ast.Name) -> ast.expr:
        """Substitute a remembered constant."""
        return self.known.get(node.id, node) if isinstance(node.ctx, ast.Load) else node

    def visit_Attribute(self, node: ast.Attribute) -> ast.expr:
        """Substitute a switch."""
        if isinstance(node.value, ast.Name) and node.value.id == self.record and node.attr in self.switches:
            return ast.Constant(self.switches[node.attr])
        self.generic_visit(node)
        return node

    def visit_UnaryOp(self, node: ast.UnaryOp) -> ast.expr:
        """Fold the negation of a constant."""
        self.generic_visit(node)
        if isinstance(node.op, ast.Not) and isinstance(node.operand, ast.Constant):
            return ast.Constant(not node.operand.value)
        return node

    def visit_BoolOp(self, node: ast.BoolOp) -> ast.expr:
        """Fold constant operands. Expressions of the dialect have no side effects."""
        self.generic_visit(node)
        # True decides an `or`, and False an `and`. The other constant has no effect, and is dropped.
        decides = isinstance(node.op, ast.Or)
        values = [v for v in node.values if not (isinstance(v, ast.Constant) and v.value is not decides)]
        if any(isinstance(value, ast.Constant) for value in values):
            return ast.Constant(decides)
        if not values:
            return ast.Constant(not decides)
        return values[0] if len(values) == 1 else ast.BoolOp(node.op, values)

    def visit_IfExp(self, node: ast.IfExp) -> ast.expr:
        """Keep only the selected value."""
        self.generic_visit(node)
        if isinstance(node.test, ast.Constant):
            return node.body if node.test.value else node.orelse
        return node

    def visit_If(self, node: ast.If) -> ast.stmt | list[ast.stmt]:
        """Keep only the selected branch."""
        self.generic_visit(node)
        if isinstance(node.test, ast.Constant):
            return node.body if node.test.value else node.orelse
        node.body = node.body or [ast.Pass()]
        return node

    def visit_For(self, node: ast.For) -> ast.For:
        """Keep the body from becoming empty."""
        self.generic_visit(node)
        node.body = node.body or [ast.Pass()]
        return node

    def visit_Pass(self, _node: ast.Pass) -> None:
        """Drop a ``pass``."""

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.FunctionDef:
        """Drop the statements after an unconditional return."""
        self.generic_visit(node)
        ends = [number for number, statement in enumerate(node.body) if isinstance(statement, ast.Return)]
        node.body = node.body[: ends[0] + 1] if ends else node.body
        return node


class _Unbounded(_Folded):
    """Also removes the code that only bounds the exploration."""

    def visit_Call(self, node: ast.Call) -> ast.expr:
        """Treat another fault as always possible, and do not count it."""
        self.generic_visit(node)
        match node:
            case ast.Call(func=ast.Name(id=name)) if name in WITHIN_BOUNDS:
                return ast.Constant(True)
            case ast.Call(func=ast.Name(id="after_fault"), args=[_, state]):
                return state
        return node

    def visit_Compare(self, node: ast.Compare) -> ast.expr:
        """Treat every bound as not reached."""
        self.generic_visit(node)
        return ast.Constant(False) if any(map(_is_bound, ast.walk(node))) else node


def _is_bound(node: ast.AST) -> bool:
    match node:
        case ast.Attribute(value=ast.Name(id="m"), attr=name):
            return name in BOUNDS
        case ast.Name(id=name):
            return name in LIMITS
    return False


EVERYTHING: Final = dict.fromkeys(MECHANISMS, True) | dict.fromkeys(ALTERNATIVES, False)


def folded(text: str, record: str = "m", switches: Mapping[str, bool] = EVERYTHING) -> ast.FunctionDef:
    """Parse a function, and fold the switches of one argument. By default, all mechanisms are enabled.

    Raises:
        ValueError: the text is not one plain function.
    """
    return _only_function(_Folded(record, switches), text)


def shape(text: str) -> str:
    """Return a form of a function that ignores bounds and the code for disabled mechanisms."""
    return ast.dump(_only_function(_Unbounded("m", EVERYTHING), text))


def _only_function(transformer: ast.NodeTransformer, text: str) -> ast.FunctionDef:
    match ast.parse(text).body:
        case [ast.FunctionDef() as function]:
            return ast.fix_missing_locations(transformer.visit(function))  # type: ignore[no-any-return]  # still a FunctionDef
    raise ValueError(f"no plain function: {text.splitlines()[0]}")


def called(tree: ast.AST) -> Iterator[str]:
    """Yield the names that a function calls."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
            yield node.func.id
