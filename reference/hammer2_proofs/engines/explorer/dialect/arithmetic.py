"""Translate arithmetic, with assertions that fail where CPython would raise or would need more than 64 bits."""

import ast

from hammer2_proofs.engines.explorer.dialect.terms import Scope

INTEGERS = range(-(2**63), 2**63)
OPERATORS: dict[type, str] = {
    ast.Add: "+",
    ast.Sub: "-",
    ast.Mult: "*",
    ast.FloorDiv: "//",
    ast.Mod: "%",
    ast.BitAnd: "&",
    ast.BitOr: "|",
    ast.BitXor: "^",
    ast.LShift: "<<",
    ast.RShift: ">>",
}
OVERFLOW = "a result needs more than 64 bits"


def require_below(scope: Scope, node: ast.AST, text: str, limit: int, why: str) -> None:
    """Assert that a value is in range(limit)."""
    if not text.isdigit() or int(text) >= limit:
        scope.require(f"u64({text}) < {limit}", scope.refusal(node, why))


def operation(scope: Scope, node: ast.AST, left: str, operator: str, right: str) -> str:
    """Emit the assertions of a binary operation, and return its text."""
    if operator in ("&", "|", "^") or (operator in ("//", "%") and right.isdigit() and right != "0"):
        return f"({left} {operator} {right})"
    left = scope.hoisted(left)
    right = scope.hoisted(right)
    text = f"({left} {operator} {right})"
    if operator in ("+", "-", "*"):
        scope.require(f"fits{text}", scope.refusal(node, OVERFLOW))
    elif operator in ("//", "%"):
        scope.require(f"{right} != 0", scope.refusal(node, "a division by zero"))
        scope.require(f"{right} != -1 or fits(0 - {left})", scope.refusal(node, OVERFLOW))
    elif operator == "<<" and left.isdigit():
        require_below(scope, node, right, 64 - int(left).bit_length(), f"a shift is negative, or {OVERFLOW}")
    else:
        require_below(scope, node, right, 64, "a shift is not by 0 to 63")
        if operator == "<<":
            scope.require(f"{text} >> {right} == {left}", scope.refusal(node, OVERFLOW))
    return text
