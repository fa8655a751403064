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
    tree.body.append(ast.Return())
    if tree.name == "owner_of":
        tree.body = _with_recursion_for_its_loop(tree)
    _Statements().visit(tree)
    return ast.fix_missing_locations(tree)


def _with_recursion_for_its_loop(tree: ast.FunctionDef) -> list[ast.stmt]:
    """A loop whose only state is one chain is a round and then another call, for which the induction hypothesis stands.

    Any other loop stays, and is refused.
    """
    match tree.args.args, tree.body:
        case [parameter], [ast.While(orelse=[]) as loop, *rest]:
            start, cursor = [], parameter.arg
        case [parameter], [
            ast.Assign(targets=[ast.Name(id=cursor)], value=ast.Name(id=first))
            | ast.AnnAssign(target=ast.Name(id=cursor), value=ast.Name(id=first)),
            ast.While(orelse=[]) as loop,
            *rest,
        ] if first == parameter.arg and not _mentions([loop, *rest], first):
            start = tree.body[:1]
        case _:
            return tree.body
    again = ast.Return(ast.Call(ast.Name(tree.name, ast.Load()), [ast.Name(cursor, ast.Load())], []))
    ast.copy_location(again, loop)
    one_round = ast.copy_location(ast.If(loop.test, [*loop.body, again], []), loop)
    return [*start, _Jumps(again, rest).visit(one_round), *rest]


def _mentions(statements: list[ast.stmt], name: str) -> bool:
    return any(isinstance(node, ast.Name) and node.id == name for each in statements for node in ast.walk(each))


class _Jumps(ast.NodeTransformer):
    """Replaces the jumps of a while loop with the code at which they arrive, which ends in a return."""

    def __init__(self, again: ast.stmt, rest: list[ast.stmt]) -> None:
        self._again = again
        self._rest = rest

    def visit_Continue(self, _node: ast.Continue) -> ast.stmt:
        return self._again

    def visit_Break(self, _node: ast.Break) -> list[ast.stmt]:
        return self._rest

    def visit_For(self, node: ast.For) -> ast.stmt:
        return node  # its jumps are its own


class _Statements(ast.NodeTransformer):
    def visit_Return(self, node: ast.Return) -> ast.stmt:
        return ast.copy_location(ast.Return(node.value or ast.Constant(None)), node)

    def visit_Expr(self, node: ast.Expr) -> ast.stmt:
        if isinstance(node.value, ast.Call):
            return ast.copy_location(ast.Assign([ast.Name(DROPPED, ast.Store())], node.value), node)
        return node
