"""Replacing the operations' code in place, with mutants or with copies that record coverage.

A function keeps its identity and gets a new code object, so its importers run the new code too. No module needs to be
reloaded, and a process forked for one mutant is ready at once.
"""

import ast
import importlib
from collections.abc import Iterable, Mapping
from inspect import unwrap
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any, Final, NamedTuple

from hammer2_proofs.original.operations.specialised import branch_points, functions_of

MODULES: Final = (
    "accessors", "life_cycle", "locking", "membership", "modifying", "data", "matching", "lookups", "topology",
    "snapshot", "writes", "searches", "ascent", "runner", "elements", "marks",
)  # fmt: skip
"""The modules of the operations, without the decision."""
STATEMENT_KIND: Final = "statement"
STATEMENT, BRANCH = "_statement_", "_branch_"


class Place(NamedTuple):
    """The location of a syntax node."""

    module: str
    line: int
    column: int
    kind: str


Way = tuple[Place, bool]
"""A branch and the direction taken. A statement or a match case has only one direction."""


def modules() -> dict[str, ModuleType]:
    """Return the modules of the operations, by short name."""
    return {name: importlib.import_module(f"hammer2_cluster.original.{name}") for name in MODULES}


def text_of(module: ModuleType) -> str:
    """Return a module's source."""
    return Path(str(module.__file__)).read_text(encoding="utf-8")


def place(module: str, node: ast.AST, kind: str) -> Place:
    """Return a node's location."""
    return Place(module, getattr(node, "lineno", 0), getattr(node, "col_offset", 0), kind)


def function_in(namespace: Mapping[str, object], name: str) -> FunctionType:
    """Return the function with this qualified name, without its contracts."""
    owner, _, method = name.rpartition(".")
    found: Any = getattr(namespace[owner], method) if owner else namespace[name]
    function = unwrap(getattr(found, "fget", found))  # a property's getter
    assert isinstance(function, FunctionType)  # noqa: S101 - the name is that of a function in the text
    return function


def replace(module: ModuleType, namespace: Mapping[str, object], name: str) -> None:
    """Give a module's function the code of the function of the same name in ``namespace``."""
    old, new = function_in(vars(module), name), function_in(namespace, name)
    old.__code__ = new.__code__
    old.__defaults__ = new.__defaults__
    old.__kwdefaults__ = new.__kwdefaults__


def run_instead(module: ModuleType, tree: ast.Module, given: Mapping[str, object] | None = None) -> None:
    """Give all functions of a module the code in ``tree``, and add ``given`` to its globals."""
    vars(module).update(given or {})
    namespace = dict(vars(module))
    exec(compile(ast.fix_missing_locations(tree), str(module.__file__), "exec"), namespace)  # noqa: S102 - our own text
    for name in functions_of(tree):
        replace(module, namespace, name)


class _Noting(ast.NodeTransformer):
    """Inserts a probe before each statement and around each condition."""

    def __init__(self, module: str, probes: list[tuple[Way, Way]]) -> None:
        """A probe passes its index in ``probes``, which gets both its directions."""
        self._module = module
        self._probes = probes

    def _call(self, name: str, at: ast.AST, kind: str, *more: ast.expr) -> ast.Call:
        where = place(self._module, at, kind)
        self._probes.append(((where, False), (where, True)))
        return ast.Call(ast.Name(name, ast.Load()), [ast.Constant(len(self._probes) - 1), *more], [])

    def note(self, function: ast.AST) -> None:
        """Instrument one function."""
        conditions = {(id(node), kind) for node, kind in branch_points(function)}
        self._wanted = {i: [kind for j, kind in conditions if i == j] for i, _ in conditions}
        self.generic_visit(function)

    def visit(self, node: ast.AST) -> ast.AST | list[ast.AST]:
        kinds = self._wanted.get(id(node), [])
        new = self.generic_visit(node)
        if isinstance(new, ast.For | ast.AsyncFor):
            new.body.insert(0, ast.Expr(self._call(BRANCH, node, "loop", ast.Constant(True))))
            new.orelse.insert(0, ast.Expr(self._call(BRANCH, node, "loop", ast.Constant(False))))
        if isinstance(new, ast.stmt):
            before: list[ast.AST] = [ast.Expr(self._call(STATEMENT, node, STATEMENT_KIND))]
            if "case" in kinds:
                before.append(ast.Expr(self._call(BRANCH, node, "case", ast.Constant(True))))
            return [*before, new]
        for kind in sorted(kinds):
            assert isinstance(new, ast.expr)  # noqa: S101 - conditions and operands are expressions
            new = self._call(BRANCH, node, kind, new)
        return new


def note_ways(into: set[Way]) -> None:
    """Make the operations in this process record every statement and branch that they execute."""
    probes: list[tuple[Way, Way]] = []

    def statement(probe: int) -> None:
        into.add(probes[probe][True])

    def branch(probe: int, value: object) -> object:
        into.add(probes[probe][bool(value)])
        return value

    for name, module in modules().items():
        tree = ast.parse(text_of(module))
        for function in functions_of(tree).values():
            function.decorator_list = []
            _Noting(name, probes).note(function)
        run_instead(module, tree, {STATEMENT: statement, BRANCH: branch})


def ways_of(module: str, functions: Iterable[ast.AST]) -> set[Way]:
    """Return every branch direction in these functions."""
    ways: set[Way] = set()
    for function in functions:
        for node, kind in branch_points(function):
            ways.add((place(module, node, kind), True))
            if kind != "case":
                ways.add((place(module, node, kind), False))
    return ways
