"""Find the syntax that a translator would ignore.

A translator lists the fields that it handles for each class of node. Any other class is refused, and any other field
must be empty. So syntax that was forgotten, or that a later Python adds, is refused by default.
"""

import ast
from collections.abc import Iterator, Mapping

Fields = Mapping[type[ast.AST], tuple[str, ...]]

NOT_EVALUATED = ("annotation", "returns", "decorator_list")
"""Fields whose content a call does not evaluate."""


def unhandled(node: ast.AST, handled: Fields) -> Iterator[tuple[ast.AST, str]]:
    """Yield each construct that the table lacks: the nearest node that has a location, and the construct's name."""
    return _unhandled(node, handled, node)


def _unhandled(node: ast.AST, handled: Fields, enclosing: ast.AST) -> Iterator[tuple[ast.AST, str]]:
    located = node if hasattr(node, "lineno") else enclosing
    if isinstance(node, ast.match_case):
        located = node.guard or node.pattern
    kind = type(node)
    if kind not in handled:
        yield located, kind.__name__
        return
    for name, value in ast.iter_fields(node):
        if name not in handled[kind]:
            if value:
                yield located, f"{kind.__name__}.{name}"
        elif name not in NOT_EVALUATED:
            for child in value if isinstance(value, list) else [value]:
                if isinstance(child, ast.AST):
                    yield from _unhandled(child, handled, located)
