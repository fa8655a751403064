"""Rewrite the few forms of the plain port that the lifter's syntax lacks, into equivalent ones that it has."""

import ast
from collections.abc import Callable
from copy import deepcopy
from dataclasses import replace
from functools import cache
from typing import Final

from hammer2_proofs.engines.smt.source import Source, in_the_dialect, read_source

DROPPED: Final = "(dropped)"
"""The variable that takes the result of a call which is a statement. No program can name it."""


def rewritten_source(function: Callable[..., object]) -> Source:
    """Return a function's source in the lifter's syntax. Raises Refused."""
    source = read_source(function)
    return in_the_dialect(replace(source, tree=_rewritten(source.tree)))


@cache
def _rewritten(definition: ast.FunctionDef) -> ast.FunctionDef:
    tree = deepcopy(definition)
    tree.args.defaults = []  # a call takes them from the function
    if ast.get_docstring(tree) is not None:
        tree.body = tree.body[1:]
    match tree.body:
        case [ast.While(orelse=[]) as loop, *rest] if tree.name == "owner_of" and not _has_continue(loop):
            tree.body = [_as_recursion(loop, tree), *rest]
    tree.body.append(ast.Return())
    _Statements().visit(tree)
    return ast.fix_missing_locations(tree)


def _has_continue(loop: ast.While) -> bool:
    return any(isinstance(node, ast.Continue) for node in ast.walk(loop))


def _as_recursion(loop: ast.While, tree: ast.FunctionDef) -> ast.If:
    """The loop of ``owner_of`` is one round and then another call, for which the induction hypothesis stands."""
    arguments: list[ast.expr] = [ast.Name(parameter.arg, ast.Load()) for parameter in tree.args.args]
    again = ast.copy_location(ast.Return(ast.Call(ast.Name(tree.name, ast.Load()), arguments, [])), loop)
    return ast.copy_location(ast.If(loop.test, [*loop.body, again], []), loop)


class _Statements(ast.NodeTransformer):
    def visit_Return(self, node: ast.Return) -> ast.stmt:
        return ast.copy_location(ast.Return(node.value or ast.Constant(None)), node)

    def visit_Expr(self, node: ast.Expr) -> ast.stmt:
        if isinstance(node.value, ast.Call):
            return ast.copy_location(ast.Assign([ast.Name(DROPPED, ast.Store())], node.value), node)
        return node
