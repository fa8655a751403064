"""Replace a piece of a syntax tree. Comments and layout do not matter.

A piece is an expression, one or more statements, or the first line of a compound statement, such as ``if done:``.
"""

import ast
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final

_BODIES: Final = ("body", "orelse", "finalbody", "handlers")


def _shape(node: ast.AST) -> str:
    return ast.dump(node).replace("ctx=Store()", "ctx=Load()")


def _head(node: ast.AST) -> dict[str, object]:
    return {name: value for name, value in ast.iter_fields(node) if name not in _BODIES}


def _head_shape(node: ast.AST) -> object:
    """Return a value that is equal for statements of one kind with the same first line."""
    parts = (value if isinstance(value, list) else [value] for value in _head(node).values())
    return [[_shape(part) if isinstance(part, ast.AST) else part for part in field] for field in parts]


def _slots(tree: ast.AST) -> Iterator[tuple[ast.AST, Callable[[ast.AST], None]]]:
    """Yield each node below a tree's root, with the function that replaces it."""
    for parent in ast.walk(tree):
        for name, value in ast.iter_fields(parent):
            if isinstance(value, ast.AST):
                yield value, partial(setattr, parent, name)
            elif isinstance(value, list):
                nodes = ((position, node) for position, node in enumerate(value) if isinstance(node, ast.AST))
                yield from ((node, partial(value.__setitem__, position)) for position, node in nodes)


def _replacements(tree: ast.AST, old: str, new: str) -> Iterator[Callable[[], object]]:
    """For each place where ``old`` occurs, yield the function that puts ``new`` there. Raises SyntaxError."""
    if old.endswith(":"):
        before, after = (ast.parse(f"{piece} ...").body[0] for piece in (old, new))
        places = (
            node for node in ast.walk(tree) if type(node) is type(before) and _head_shape(node) == _head_shape(before)
        )
        yield from (partial(vars(node).update, _head(after)) for node in places)
        return
    olds = ast.parse(old).body
    news = ast.parse(new).body
    match olds, news:
        case [ast.Expr(value=expression)], [ast.Expr(value=replacement)]:
            yield from (partial(put, replacement) for node, put in _slots(tree) if _shape(node) == _shape(expression))
        case _:
            for body in (getattr(node, name, None) for node in ast.walk(tree) for name in _BODIES):
                for position in range(len(body) if isinstance(body, list) else 0):
                    if body and [*map(_shape, body[position : position + len(olds)])] == [*map(_shape, olds)]:
                        yield partial(body.__setitem__, slice(position, position + len(olds)), news)


def replace_piece(tree: ast.AST, old: str, new: str) -> None:
    """Replace one piece below a tree's root. Raises ValueError unless that piece occurs exactly once."""
    try:
        replacements = [*_replacements(tree, old, new)]
    except SyntaxError:
        raise ValueError(f"no expression, statements or first line of one: {old!r} or {new!r}") from None
    if len(replacements) != 1:
        raise ValueError(f"{len(replacements)} times, and not once: {old}")
    replacements[0]()
