"""The statements of a port, and how many of each function's the proved runs have reached."""

import ast
from collections.abc import Iterator, Mapping
from collections.abc import Set as AbstractSet
from enum import Enum
from itertools import groupby
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_proofs.interpreter.visits import Statement

CONTRACT_MODULES: Final = ("theorems", "contracts", "recovery_contracts")


class Code(NamedTuple):
    """A function of the port, with the statements that a run should reach."""

    file: Path
    name: str
    statements: frozenset[Statement]


class Standing(Enum):
    """How much of a function the proved runs reach."""

    PROVED = "proved"
    PARTLY_PROVED = "partly proved"
    ONLY_TESTED = "only tested"


def code_of(trees: Mapping[Path, ast.Module]) -> list[Code]:
    """Return the functions of a package, except those that only state contracts or belong to a protocol."""
    functions = [(file, node) for file, tree in trees.items() for node in _functions(tree)]
    of_contracts = {node for file, node in functions if file.stem in CONTRACT_MODULES}
    callers = [(file, node) for file, node in functions if node not in of_contracts]
    while callers:  # a function of those modules is code too if any code names it
        used = {name for file, node in callers for name in _of_contract_modules(file, trees[file], node)}
        callers = [(file, node) for file, node in functions if node in of_contracts and node.name in used]
        of_contracts -= {node for _, node in callers}
    found = [Code(file, node.name, _statements(file, node)) for file, node in functions if node not in of_contracts]
    return [each for each in found if each.statements]


def _of_contract_modules(file: Path, module: ast.Module, function: ast.FunctionDef) -> Iterator[str]:
    """Yield the names that a function's body may take from those modules."""
    imported = {
        alias.asname or alias.name: alias.name
        for node in module.body
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
        if alias.name in CONTRACT_MODULES or (node.module or "").rpartition(".")[2] in CONTRACT_MODULES
    }
    for node in (each for part in function.body for each in ast.walk(part)):
        match node:
            case ast.Attribute(ast.Name(owner), name) if owner in imported:
                yield name
            case ast.Name(name) if name in imported or file.stem in CONTRACT_MODULES:
                yield imported.get(name, name)


def _functions(owner: ast.Module | ast.ClassDef) -> Iterator[ast.FunctionDef]:
    for node in owner.body:
        if isinstance(node, ast.FunctionDef):
            yield node
        elif isinstance(node, ast.ClassDef) and not any(ast.unparse(base).endswith("Protocol") for base in node.bases):
            yield from _functions(node)


def _statements(file: Path, function: ast.FunctionDef) -> frozenset[Statement]:
    """The proof shows that no run comes to a ``raise``. So one is no gap, unless the function has nothing else."""
    nodes = [node for part in function.body for node in ast.walk(part) if isinstance(node, ast.stmt)]
    nodes = [node for node in nodes if not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant))]
    nodes = [node for node in nodes if not isinstance(node, ast.Raise)] or nodes
    return frozenset(Statement(str(file.absolute()), node.lineno, node.col_offset) for node in nodes)


class Reach(NamedTuple):
    """The functions of a port, and the statements that proved runs have reached."""

    functions: list[Code]
    reached: AbstractSet[Statement]

    @property
    def counts(self) -> tuple[int, int]:
        """The number of the reached statements, and of all."""
        statements = {statement for function in self.functions for statement in function.statements}
        return len(statements & self.reached), len(statements)

    def having(self, standing: Standing) -> list[Code]:
        """Return the functions with this standing."""
        return [function for function in self.functions if self._standing_of(function) is standing]

    def _standing_of(self, function: Code) -> Standing:
        if function.statements <= self.reached:
            return Standing.PROVED
        return Standing.PARTLY_PROVED if function.statements & self.reached else Standing.ONLY_TESTED

    def unreached_lines(self, function: Code) -> list[int]:
        """Return each line with a statement that no run reaches."""
        return sorted({statement.line for statement in function.statements - self.reached})

    def summary(self) -> str:
        """Count the statements, and the functions of each standing."""
        functions = ", ".join(f"{len(self.having(each))} {each.value}" for each in Standing)
        return "the proved runs reach {} of {} statements; functions: {}".format(*self.counts, functions)

    def partly_proved(self) -> Iterator[str]:
        """Name each such function, with the lines that no run reaches."""
        for function in self.having(Standing.PARTLY_PROVED):
            yield f"{function.file.name}:{','.join(map(str, self.unreached_lines(function)))} ({function.name})"

    def not_proved(self) -> Iterator[str]:
        """Name each file that no run enters, and the other functions that none enters."""
        for file, group in groupby(self.having(Standing.ONLY_TESTED), lambda function: function.file):
            names = [function.name for function in group]
            is_whole = len(names) == sum(function.file == file for function in self.functions)
            yield file.name if is_whole else f"{file.name} ({', '.join(names)})"
