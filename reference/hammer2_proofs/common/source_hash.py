"""Hash source files by their syntax trees, so that stored results survive edits that change no behaviour.

A stored result carries the hash of the code that produced it, and is stale once that hash differs. Comments, docstrings
and formatting do not count. Renaming a variable does, because it changes the tree.
"""

import ast
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from hashlib import sha256
from itertools import takewhile
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_proofs.support.paths import PACKAGES

OWN_PREFIX: Final = "hammer2_"


class Syntax(NamedTuple):
    """The parts of a module that determine its behaviour and its inputs."""

    logic: str
    """Hash of the tree without docstrings and imports; empty if nothing else is left."""
    imports: frozenset[tuple[str, str]]
    """Pairs of the imported dotted name and the local name. A relative name starts with dots; see ``imports_of``."""
    names: frozenset[str]
    """Variables and attributes."""


@cache
def syntax_of(source: bytes) -> Syntax:
    """Parse a module. The result is the same under every supported version of Python."""
    imports = set[tuple[str, str]]()
    names = set[str]()

    def statements(nodes: list[object]) -> Iterator[object]:
        for node in nodes:
            if isinstance(node, ast.Import):
                imports.update((alias.name, alias.asname or "") for alias in node.names)
            elif isinstance(node, ast.ImportFrom):
                origin = "." * node.level + (f"{node.module}." if node.module else "")
                imports.update((origin + alias.name, alias.asname or alias.name) for alias in node.names)
            elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
                yield plain(node)

    def plain(node: object) -> object:
        if isinstance(node, ast.Name):
            names.add(node.id)
            return node.id
        if isinstance(node, ast.Constant):
            return (node.value,)
        if isinstance(node, ast.Attribute):
            names.add(node.attr)
        if isinstance(node, ast.AST):  # Python versions differ in their empty fields
            return type(node).__name__, [
                (name, plain(value)) for name in node._fields if (value := getattr(node, name))
            ]
        return [*statements(node)] if isinstance(node, list) else node

    body = plain(ast.parse(source).body)
    return Syntax(_hashed(body) if body else "", frozenset(imports), frozenset(names))


def module_name(file: Path) -> str:
    """Return the name under which a file is imported."""
    packages = [*takewhile(_is_in_a_package, file.parents)]
    return ".".join([*(package.name for package in reversed(packages)), file.stem]).removesuffix(".__init__")


def _is_in_a_package(directory: Path) -> bool:
    """Below one of our packages, Python also imports a directory that has no __init__.py."""
    return (directory / "__init__.py").exists() or any(
        above.name in PACKAGES for above in (directory, *directory.parents)
    )


def imports_of(syntax: Syntax, file: Path) -> set[tuple[str, str]]:
    """Return the imports of code in a file, all with absolute names."""
    imports = set()
    for dotted, local in syntax.imports:
        name = dotted.lstrip(".")
        if level := len(dotted) - len(name):
            packages = module_name(file.with_name("sibling.py")).split(".")[:-level]
            name = ".".join([*packages, name])
        imports.add((name, local))
    return imports


def import_identity(dotted: str, logic: Mapping[str, str]) -> str:
    """Identify an imported name, given the ``Syntax.logic`` of each hashed module.

    Our modules are identified by content: moving one changes nothing, importing another one does.
    """
    if not dotted.startswith(OWN_PREFIX):
        return dotted
    module, _, name = dotted.rpartition(".")
    return logic.get(dotted, f"{logic.get(module, '')}.{name}")


def source_hash(files: Iterable[Path]) -> str:
    """Hash modules without their comments, docstrings and locations, and other files by name and content."""
    modules: list[tuple[Path, Syntax]] = []
    parts: list[str] = []
    for file in files:
        if file.suffix == ".py":
            modules.append((file, syntax_of(file.read_bytes())))
        else:
            parts.append(f"{file.name} {sha256(file.read_bytes()).hexdigest()}")
    logic = {module_name(file): syntax.logic for file, syntax in modules}
    for file, syntax in modules:
        if syntax.logic or syntax.imports:
            imports = sorted((import_identity(dotted, logic), local) for dotted, local in imports_of(syntax, file))
            parts.append(_hashed((syntax.logic, imports)))
    return _hashed(sorted(parts))


def _hashed(value: object) -> str:
    return sha256(ascii(value).encode()).hexdigest()
