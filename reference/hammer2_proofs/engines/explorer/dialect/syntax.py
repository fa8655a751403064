"""The syntax and the names that a model's function may use. They are checked before it is translated."""

import ast
import re

from hammer2_proofs.engines.explorer.dialect.terms import Scope
from hammer2_proofs.smt.source import is_record
from hammer2_proofs.support.syntax_fields import Fields, unhandled

SYNTAX: Fields = {
    ast.FunctionDef: ("name", "args", "body", "returns"),
    ast.arguments: ("args",),
    ast.arg: ("arg", "annotation"),
    ast.Expr: ("value",),
    ast.Assign: ("targets", "value"),
    ast.AnnAssign: ("target", "annotation", "value", "simple"),
    ast.AugAssign: ("target", "op", "value"),
    ast.If: ("test", "body", "orelse"),
    ast.For: ("target", "iter", "body"),
    ast.Match: ("subject", "cases"),
    ast.match_case: ("pattern", "body"),
    ast.MatchValue: ("value",),
    ast.MatchOr: ("patterns",),
    ast.Return: ("value",),
    ast.Constant: ("value",),
    ast.Name: ("id", "ctx"),
    ast.Attribute: ("value", "attr", "ctx"),
    ast.Tuple: ("elts", "ctx"),
    ast.Subscript: ("value", "slice", "ctx"),
    ast.UnaryOp: ("op", "operand"),
    ast.BinOp: ("left", "op", "right"),
    ast.BoolOp: ("op", "values"),
    ast.Compare: ("left", "ops", "comparators"),
    ast.Call: ("func", "args", "keywords"),
    ast.keyword: ("arg", "value"),
    ast.GeneratorExp: ("elt", "generators"),
    ast.comprehension: ("target", "iter", "ifs"),
    **dict.fromkeys((ast.Pass, ast.Continue, ast.Break, ast.MatchAs, ast.Load, ast.Store, ast.In, ast.NotIn), ()),
    **dict.fromkeys((ast.Not, ast.And, ast.Or, ast.Eq, ast.NotEq, ast.Lt, ast.LtE, ast.Gt, ast.GtE), ()),
    **dict.fromkeys((ast.USub, ast.Add, ast.Sub, ast.Mult, ast.FloorDiv, ast.Mod), ()),
    **dict.fromkeys((ast.Invert, ast.BitAnd, ast.BitOr, ast.BitXor, ast.LShift, ast.RShift), ()),
}
BUILTINS = {"all", "any", "enumerate", "int", "max", "min", "range", "sum", "tuple"}
GENERATED_NAME = re.compile(r"_t\d+|_result|_some|_default|_failed|CHOICE|.*__.*")


def bound_names(tree: ast.AST) -> set[str]:
    """Return the parameters, assigned names and loop variables in a tree."""
    names = set()
    for node in ast.walk(tree):
        match node:
            case ast.arg(arg=name) | ast.Name(id=name, ctx=ast.Store()):
                names.add(name)
    return names


def mentions(tree: ast.AST, name: str) -> bool:
    """Return whether a name occurs in a tree."""
    return any(isinstance(node, ast.Name) and node.id == name for node in ast.walk(tree))


def check_syntax(scope: Scope, tree: ast.FunctionDef) -> None:
    """Refuse what the translator would ignore, and names that it would take for something else."""
    for place, construct in unhandled(tree, SYNTAX):
        raise scope.refusal(place, f"{construct} is not supported")
    for node in ast.walk(tree):
        match node:
            case ast.arg(arg=name) | ast.Name(id=name, ctx=ast.Store()):
                if name in BUILTINS or GENERATED_NAME.fullmatch(name) or not name.isascii():
                    raise scope.refusal(node, f"a variable cannot be called {name}")
            case ast.Call(func=ast.Name(id=name)) if name in BUILTINS and name in scope.constants:
                raise scope.refusal(node, f"a global hides the builtin {name}")
            case ast.Call(keywords=[_, *_]) if not _takes_keywords(scope, node):
                raise scope.refusal(node, "keywords are only for records, _replace, and the default of max and min")


def _takes_keywords(scope: Scope, call: ast.Call) -> bool:
    match call:
        case ast.Call(func=ast.Attribute(attr="_replace")):
            return True
        case ast.Call(ast.Name(id="max" | "min"), [ast.GeneratorExp()], [ast.keyword(arg="default")]):
            return True
        case ast.Call(func=ast.Name(id=name)):
            return is_record(scope.constants.get(name))
    return False
