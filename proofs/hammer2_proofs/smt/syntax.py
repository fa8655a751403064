"""The syntax that the lifter translates, field by field.

Any other node or field is refused; see ``syntax_fields``.
"""

import ast
import re
from collections.abc import Iterator, Mapping
from typing import Final

from hammer2_proofs.support.syntax_fields import Fields, unhandled

TRANSLATED: Final[Fields] = {
    # read_source checks the decorators. A body that uses a type parameter is a closure, and is refused as one.
    ast.FunctionDef: ("name", "type_params", "args", "body", "returns", "decorator_list"),
    ast.TypeVar: ("name", "bound"),
    ast.arguments: ("args",),
    ast.arg: ("arg", "annotation"),
    # Statements
    ast.AnnAssign: ("target", "annotation", "value", "simple"),
    ast.Assign: ("targets", "value"),
    ast.AugAssign: ("target", "op", "value"),
    ast.Continue: (),
    ast.Expr: ("value",),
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

REASONS: Final[Mapping[str, str]] = {
    "arguments.vararg": "a variable number of arguments",
    "arguments.kwarg": "a variable number of arguments",
    "arguments.defaults": "default arguments",
    "arguments.posonlyargs": "arguments that may be given in one way only",
    "arguments.kwonlyargs": "arguments that may be given in one way only",
    "For.orelse": "else on a for loop",
    "match_case.guard": "a guard on a case",
    "MatchAs.pattern": "a pattern that captures",
    "MatchAs.name": "a pattern that captures",
    "comprehension.is_async": "an asynchronous comprehension",
}
"""Plainer messages for some of the refused fields."""


def outside_dialect(definition: ast.FunctionDef) -> Iterator[tuple[ast.AST, str]]:
    """Yield the nodes of a function that the lifter must refuse, even if no path reaches them, with the reasons."""
    statements = definition.body if ast.get_docstring(definition) is None else definition.body[1:]
    for statement in statements:
        for node in ast.walk(statement):
            if reason := _refused_form(node):
                yield node, reason
    for node in _sequences_used_as_tuples(definition):
        yield node, f"{node.id!r} may be a list, which differs from a tuple here: use tuple({node.id})"
    for node, construct in unhandled(definition, {**TRANSLATED, **dict.fromkeys(TOKENS, ())}):
        field = construct.partition(".")[2]
        yield node, REASONS.get(construct, f"its {field} is not in the dialect" if field else "not in the dialect")


def _sequences_used_as_tuples(definition: ast.FunctionDef) -> Iterator[ast.Name]:
    """Yield each use of a Sequence parameter that may tell a list from the tuple that a proof passes."""
    sequences = {
        parameter.arg
        for parameter in definition.args.args
        if parameter.annotation and re.match(r"['\"]?[\w.]*Sequence\b", ast.unparse(parameter.annotation))
    }
    nodes = list(ast.walk(definition)) if sequences else []
    harmless: set[ast.AST] = set()
    for node in nodes:  # a parent comes before its children
        match node:
            case ast.Subscript(slice=ast.Slice()) if node not in harmless:
                pass  # a slice of a list is a list
            case (
                ast.Subscript(value=used)
                | ast.Starred(value=used)
                | ast.keyword(value=used)
                | ast.For(iter=used)
                | ast.comprehension(iter=used)
                | ast.Compare(ops=[ast.In() | ast.NotIn()], comparators=[used])
                | ast.Compare(left=used, ops=[ast.Is() | ast.IsNot()])
            ):
                harmless.add(used)
            case ast.Call(args=arguments):
                harmless.update(arguments)
            case ast.Name(id=name) if name in sequences and node not in harmless:
                yield node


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
    return None
