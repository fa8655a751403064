"""Generating and loading mutants of a module.

    for mutant in mutate(resolve):
        wrong = load(mutant)  # a separate module; the original is unchanged
        wrong.resolve(...)

A mutant differs from the original in one place. Its text is registered with linecache, so that tracebacks, inspect and
the lifter see the code that runs.
"""

import ast
import linecache
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from types import CodeType, ModuleType

from hammer2_proofs.engines.mutation.operators import Change, changes, scope_of


@dataclass(frozen=True)
class Mutant:
    """A module with one mutation."""

    name: str
    """``function:line:operator:n``. It is stable while the function's text and position are."""
    function: str
    """Qualified name of the function that was changed."""
    line: int
    operator: str
    description: str
    """One line: ``resolve.py:57: `a < b` became `a <= b` ``."""
    module: str
    """Dotted name of the original."""
    text: str
    """The whole file."""


def mutate(module: ModuleType) -> list[Mutant]:
    """Generate all distinct mutants of a module's functions and methods, in source order."""
    file = Path(str(module.__file__))
    text = file.read_text(encoding="utf-8")
    tree = ast.parse(text)
    texts = {text}
    ordinals: Counter[str] = Counter()
    mutants: list[Mutant] = []
    for statement in tree.body:
        around = _around(text, statement)
        codes = {_code(text, *around)}
        for function, definition in _functions(statement):
            for change in changes(scope_of(definition, tree, vars(module))):
                stem = f"{function}:{change.line}:{change.operator.replace(' ', '-')}"
                ordinals[stem] += 1
                changed = edited(text, change)
                if changed in texts:
                    continue
                texts.add(changed)
                try:
                    code = _code(changed, *around)
                except SyntaxError:
                    continue
                if code in codes:
                    continue
                codes.add(code)
                name = f"{stem}:{ordinals[stem]}"
                description = f"{file.name}:{change.line}: {change.description}"
                mutants.append(
                    Mutant(name, function, change.line, change.operator, description, module.__name__, changed)
                )
    return mutants


def file_of(module: str) -> Path:
    """Return the file of a module that has been imported."""
    return Path(str(sys.modules[module].__file__))


def unchanged(mutant: Mutant) -> Mutant:
    """Return a mutant with its change taken back."""
    return replace(mutant, text=file_of(mutant.module).read_text(encoding="utf-8"))


def load(mutant: Mutant) -> ModuleType:
    """Load a mutant as a separate module, leaving the original and its importers unchanged."""
    file = f"<{mutant.module}, mutant {mutant.name}>"
    linecache.cache[file] = (len(mutant.text), None, mutant.text.splitlines(keepends=True), file)
    module = ModuleType(mutant.module, mutant.description)
    module.__file__ = file
    exec(compile(mutant.text, file, "exec", dont_inherit=True), module.__dict__)  # noqa: S102 - our own text
    return module


def bare(code: CodeType) -> CodeType:
    """Strip file names and line numbers from byte code, so that equal programs compare equal."""
    constants = tuple(bare(c) if isinstance(c, CodeType) else c for c in code.co_consts)
    return code.replace(co_filename="", co_firstlineno=1, co_linetable=b"", co_consts=constants)


def edited(text: str, change: Change) -> str:
    """Apply a change to the text. Node positions count UTF-8 bytes."""
    data = text.encode()
    starts = [0]
    for line in data.splitlines(keepends=True):
        starts.append(starts[-1] + len(line))
    spans = [
        (
            starts[getattr(edit.first, "lineno", 1) - 1] + getattr(edit.first, "col_offset", 0),
            starts[getattr(edit.last, "end_lineno", 1) - 1] + getattr(edit.last, "end_col_offset", 0),
            edit.text,
        )
        for edit in change.edits
    ]
    for start, end, replacement in sorted(spans, reverse=True):
        data = data[:start] + replacement.encode() + data[end:]
    return data.decode()


def _around(text: str, statement: ast.stmt) -> tuple[int, int]:
    """Count the characters before and after a top-level statement, including its decorators."""
    lines = text.splitlines(keepends=True)
    first = min(node.lineno for node in (statement, *getattr(statement, "decorator_list", ())))
    return sum(map(len, lines[: first - 1])), sum(map(len, lines[statement.end_lineno :]))


def _code(text: str, before: int, after: int) -> CodeType:
    """Compile one top-level statement. The rest of the module is unchanged and need not be recompiled."""
    return bare(compile(text[before : len(text) - after], "", "exec", dont_inherit=True))


def _functions(statement: ast.stmt) -> Iterator[tuple[str, ast.FunctionDef | ast.AsyncFunctionDef]]:
    """Yield a statement's functions with their qualified names, in source order."""

    def below(node: ast.AST, prefix: str) -> Iterator[tuple[str, ast.FunctionDef | ast.AsyncFunctionDef]]:
        for child in ast.iter_child_nodes(node):
            if isinstance(child, ast.FunctionDef | ast.AsyncFunctionDef):
                yield prefix + child.name, child
            inner = (
                f"{prefix}{child.name}."
                if isinstance(child, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef)
                else prefix
            )
            yield from below(child, inner)

    return below(ast.Module([statement], []), "")
