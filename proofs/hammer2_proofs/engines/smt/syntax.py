"""The syntax that the lifter translates, field by field.

A node that is not listed is refused, and so is one with anything in a field that is not listed. So syntax that the
lifter's author overlooked, or that a later Python adds, cannot be dropped from a translation.
"""

import ast
from collections.abc import Iterator, Mapping
from typing import Final

TRANSLATED: Final[Mapping[type[ast.AST], tuple[str, ...]]] = {
    ast.arguments: ("args",),
    ast.arg: ("arg",),
    # Statements
    ast.AnnAssign: ("target", "value"),
    ast.Assign: ("targets", "value"),
    ast.AugAssign: ("target", "op", "value"),
    ast.Continue: (),
    ast.For: ("target", "iter", "body"),
    ast.If: ("test", "body", "orelse"),
    ast.Match: ("subject", "cases"),
    ast.match_case: ("pattern", "body"),
    ast.MatchAs: (),
    ast.MatchOr: ("patterns",),
    ast.MatchValue: ("value",),
    ast.Pass: (),
    ast.Return: ("value",),
    # Expressions
    ast.Attribute: ("value", "attr", "ctx"),
    ast.BinOp: ("left", "op", "right"),
    ast.BoolOp: ("op", "values"),
    ast.Call: ("func", "args", "keywords"),
    ast.keyword: ("arg", "value"),
    ast.Compare: ("left", "ops", "comparators"),
    ast.Constant: ("value",),
    ast.GeneratorExp: ("elt", "generators"),
    ast.SetComp: ("elt", "generators"),
    ast.comprehension: ("target", "iter", "ifs"),
    ast.IfExp: ("test", "body", "orelse"),
    ast.Name: ("id", "ctx"),
    ast.Set: ("elts",),
    ast.Slice: ("lower", "upper"),
    ast.Starred: ("value", "ctx"),
    ast.Subscript: ("value", "slice", "ctx"),
    ast.Tuple: ("elts", "ctx"),
    ast.UnaryOp: ("op", "operand"),
}

TOKENS: Final = frozenset({
    ast.Load, ast.Store, ast.And, ast.Or, ast.Not, ast.USub, ast.Invert,
    ast.Add, ast.Sub, ast.Mult, ast.FloorDiv, ast.Mod, ast.LShift, ast.RShift, ast.BitAnd, ast.BitOr, ast.BitXor,
    ast.Eq, ast.NotEq, ast.Lt, ast.LtE, ast.Gt, ast.GtE, ast.Is, ast.IsNot, ast.In, ast.NotIn,
})  # fmt: skip
"""The operators and contexts, which have no fields."""

WITHOUT_EFFECT: Final[Mapping[type[ast.AST], tuple[str, ...]]] = {
    ast.FunctionDef: ("name", "returns", "decorator_list"),  # read_source checks what the decorators have made
    ast.arg: ("annotation",),
    ast.AnnAssign: ("annotation", "simple"),
}
"""The fields that a call does not evaluate."""

REASONS: Final[Mapping[tuple[type[ast.AST], str], str]] = {
    (ast.arguments, "vararg"): "a variable number of arguments",
    (ast.arguments, "kwarg"): "a variable number of arguments",
    (ast.arguments, "defaults"): "default arguments",
    (ast.arguments, "posonlyargs"): "arguments that may be given in one way only",
    (ast.arguments, "kwonlyargs"): "arguments that may be given in one way only",
    (ast.For, "orelse"): "else on a for loop",
    (ast.match_case, "guard"): "a guard on a case",
    (ast.MatchAs, "pattern"): "a pattern that captures",
    (ast.MatchAs, "name"): "a pattern that captures",
    (ast.comprehension, "is_async"): "an asynchronous comprehension",
}
"""Plainer messages for some of the refused fields."""


def outside_dialect(definition: ast.FunctionDef) -> Iterator[tuple[ast.AST, str]]:
    """Yield the nodes of a function that the lifter must refuse, even if no path reaches them, with the reasons."""
    for reason in _untranslated_fields(definition, ("args", "body")):
        yield definition, reason
    statements = definition.body if ast.get_docstring(definition) is None else definition.body[1:]
    for node in (definition.args, *statements):
        yield from _refusals(node, definition)


def _refusals(node: ast.AST, enclosing: ast.AST) -> Iterator[tuple[ast.AST, str]]:
    """Yield the refusals in a subtree. A node without a location is reported as a nearby one."""
    located = node if hasattr(node, "lineno") else enclosing
    if isinstance(node, ast.match_case):
        located = node.guard or node.pattern
    if reason := _refused_form(node):
        yield located, reason
    fields = TRANSLATED.get(type(node), ())
    for reason in _untranslated_fields(node, fields):
        yield located, reason
    for name in fields:
        content = getattr(node, name)
        for child in content if isinstance(content, list) else [content]:
            if isinstance(child, ast.AST):
                yield from _refusals(child, located)


def _refused_form(node: ast.AST) -> str | None:
    match node:
        case ast.Expr():
            return "an expression whose value is dropped"
        case ast.Compare(ops=[_, _, *_]):
            return "a chained comparison"
        case ast.Assign(targets=[_, _, *_]):
            return "more than one target"
        case ast.For(iter=ast.GeneratorExp()):
            # CPython runs the generator between the rounds, where it sees what the body has assigned.
            return "a loop over a generator: loop over its tuple, and skip elements with continue"
    return None if type(node) in TRANSLATED or type(node) in TOKENS else "not in the dialect"


def _untranslated_fields(node: ast.AST, translated: tuple[str, ...]) -> Iterator[str]:
    for name, content in ast.iter_fields(node):
        if content and name not in translated and name not in WITHOUT_EFFECT.get(type(node), ()):
            yield REASONS.get((type(node), name), f"its {name} is not in the dialect")
