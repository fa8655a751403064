"""Find the syntax that a translator would ignore.

A translator lists the fields that it handles for each class of node. Any other class is refused, and any other field
must be empty. So syntax that was forgotten, or that a later Python adds, is refused by default.
"""

import ast
from collections.abc import Iterator, Mapping

Fields = Mapping[type[ast.AST], tuple[str, ...]]

ANNOTATIONS = ("annotation", "returns")
"""Fields whose content a call does not evaluate."""


def unhandled(node: ast.AST, handled: Fields) -> Iterator[tuple[ast.AST, str]]:
    """Yield each construct that the table lacks: the nearest node that has a location, and the construct's name."""
    waiting = [(node, node)]
    while waiting:
        current, located = waiting.pop()
        if hasattr(current, "lineno"):
            located = current
        kind = type(current)
        if kind not in handled:
            yield located, kind.__name__
            continue
        for name, value in ast.iter_fields(current):
            if name not in handled[kind]:
                if value:
                    yield located, f"{kind.__name__}.{name}"
            elif name not in ANNOTATIONS:
                children = value if isinstance(value, list) else [value]
                waiting += [(child, located) for child in children if isinstance(child, ast.AST)]
