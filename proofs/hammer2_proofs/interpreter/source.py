"""Parse a file within the limits, and find the text of a function in it."""

import ast
import warnings
from collections.abc import Iterator
from functools import lru_cache
from pathlib import Path
from types import CodeType
from typing import Final, NamedTuple

from hammer2_proofs.interpreter import limits
from hammer2_proofs.interpreter.limits import Refused

# fmt: off
SYNTAX: Final = (
    ast.Assign, ast.AnnAssign, ast.AugAssign, ast.Expr, ast.Pass, ast.Return, ast.Assert, ast.Raise,
    ast.If, ast.For, ast.While, ast.Break, ast.Continue,
    ast.Match, ast.match_case, ast.MatchValue, ast.MatchSingleton, ast.MatchOr, ast.MatchAs,
    ast.Name, ast.Constant, ast.Attribute, ast.Subscript, ast.Slice, ast.Call, ast.keyword, ast.Starred, ast.NamedExpr,
    ast.BoolOp, ast.BinOp, ast.UnaryOp, ast.Compare, ast.IfExp, ast.JoinedStr, ast.FormattedValue,
    ast.Tuple, ast.List, ast.Set, ast.Dict, ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp,
    ast.comprehension, ast.Lambda, ast.arguments, ast.arg,
    ast.expr_context, ast.boolop, ast.operator, ast.unaryop, ast.cmpop,
)
# fmt: on
"""A function with any other node is refused even if no run gets there, because ``yield`` or ``del`` acts from afar."""


class Body(NamedTuple):
    """The text of a function."""

    statements: list[ast.stmt]
    variables: frozenset[str]


def parsed(file: Path) -> ast.Module:
    """Return the tree of a file. Raises Refused."""
    tree, _ = _compiled(str(file), _text(file))
    return tree


def _text(file: Path) -> bytes:
    try:
        with file.open("rb") as stream:
            text = stream.read(limits.FILE_BYTES + 1)
    except OSError as error:
        raise Refused(str(file), 1, f"cannot be read: {error.strerror}") from None
    if len(text) > limits.FILE_BYTES:
        raise Refused(str(file), 1, f"a file of more than {limits.FILE_BYTES:,} bytes")
    return text


@lru_cache(maxsize=64)
def _compiled(file: str, text: bytes) -> tuple[ast.Module, list[CodeType]]:
    too_deep = f"syntax that is nested more than {limits.NESTING} deep"
    try:
        with warnings.catch_warnings(action="ignore"):
            tree = ast.parse(text, file)
            level: list[ast.AST] = [tree]
            for _ in range(limits.NESTING):
                level = [child for node in level for child in ast.iter_child_nodes(node)]
            if level:
                raise Refused(file, max(getattr(node, "lineno", 1) for node in level), too_deep)
            codes = [compile(text, file, "exec", dont_inherit=True)]
    except RecursionError, MemoryError:
        lengths = [*map(len, text.splitlines())]
        raise Refused(file, lengths.index(max(lengths)) + 1, too_deep) from None
    except (SyntaxError, ValueError) as error:
        raise Refused(file, getattr(error, "lineno", None) or 1, f"syntax error: {error.args[0]}") from None
    for code in codes:
        codes += [each for each in code.co_consts if isinstance(each, CodeType)]
    return tree, codes


def _functions(node: ast.AST) -> Iterator[ast.FunctionDef | ast.Lambda]:
    """Yield the functions and lambdas that are not in the body of another."""
    if isinstance(node, (ast.FunctionDef, ast.Lambda)):
        yield node
    for child in node.decorator_list if isinstance(node, ast.FunctionDef) else ast.iter_child_nodes(node):
        if not isinstance(node, ast.Lambda):
            yield from _functions(child)


@lru_cache(maxsize=1024)
def body_of(file: str, code: CodeType) -> Body:
    """Return the text from which CPython has compiled this code. Raises Refused."""
    refused = Refused(file, code.co_firstlineno, f"the text of {code.co_name} is not that of one plain function")
    tree, codes = _compiled(file, _text(Path(file)))
    found = [
        node
        for node in _functions(tree)
        if getattr(node, "name", "<lambda>") == code.co_name
        and [*getattr(node, "decorator_list", ()), node][0].lineno == code.co_firstlineno
    ]
    namesakes = [each for each in codes if (each.co_qualname, each.co_firstlineno) == (code.co_qualname, refused.line)]
    if len(found) != 1 or namesakes != [code] or code.co_freevars or "<locals>" in code.co_qualname:
        raise refused
    [function] = found
    if function.args.kwarg:
        raise Refused(file, function.lineno, "a parameter with **")
    statements = function.body
    if isinstance(statements, ast.expr):
        statements = [ast.copy_location(ast.Return(statements), statements)]
    for node in (each for top in (function.args, *statements) for each in ast.walk(top)):
        if cause := _objection(node):
            raise Refused(file, getattr(node, "lineno", function.lineno), cause)
    return Body(statements, names_bound_by(*statements))


def _objection(node: ast.AST) -> str:
    if not isinstance(node, SYNTAX) or getattr(node, "is_async", False):
        return f"the syntax {type(node).__name__}"
    if any(str(getattr(node, part, "")).startswith("__") for part in ("id", "attr", "arg", "name")):
        return "a name that begins with two underscores"
    if isinstance(node, ast.Lambda) and any(isinstance(each, ast.NamedExpr) for each in ast.walk(node)):
        return "an assignment in a lambda"
    return ""


@lru_cache(maxsize=4096)
def names_bound_by(*trees: ast.AST) -> frozenset[str]:
    """Return the names that these trees bind, except the variables of the comprehensions inside them."""
    nodes = [node for tree in trees for node in ast.walk(tree)]
    inner = [node for node in nodes if isinstance(node, ast.comprehension) and node not in trees]
    targets = {each for node in inner for each in ast.walk(node.target)}
    stored = {node.id for node in {*nodes} - targets if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}
    return frozenset(stored | {node.name for node in nodes if isinstance(node, ast.MatchAs) and node.name})
