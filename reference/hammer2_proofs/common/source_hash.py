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

OWN_PREFIX: Final = "hammer2_"


class Syntax(NamedTuple):
    """The parts of a module that determine its behaviour and its inputs."""

    logic: str
    """Hash of the tree without docstrings and imports; empty if nothing else is left."""
    imports: frozenset[tuple[str, str]]
    """Pairs of the imported dotted name and the local name. A relative name starts with dots; see ``imports_of``."""
    strings: frozenset[str]
    names: frozenset[str]
    """Variables and attributes."""
    places: frozenset[tuple[int, int, str]] = frozenset()
    """For each imported name: the number of other nodes before its import, and the depth of that statement."""


@cache
def syntax_of(source: bytes) -> Syntax:
    """Parse a module. The result is the same under every supported version of Python."""
    imports = set[tuple[str, str]]()
    strings = set[str]()
    names = set[str]()
    places = set[tuple[int, int, str]]()
    before = 0
    depth = 0

    def statements(nodes: list[object]) -> Iterator[object]:
        nonlocal before, depth
        depth += 1
        for node in nodes:
            if isinstance(node, ast.Import | ast.ImportFrom):
                places.update((before, depth, alias.asname or alias.name) for alias in node.names)
            if isinstance(node, ast.Import):
                imports.update((alias.name, alias.asname or "") for alias in node.names)
            elif isinstance(node, ast.ImportFrom):
                origin = "." * node.level + (f"{node.module}." if node.module else "")
                imports.update((origin + alias.name, alias.asname or alias.name) for alias in node.names)
            elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
                before += 1
                yield plain(node)
        depth -= 1

    def plain(node: object) -> object:
        if isinstance(node, ast.Name):
            names.add(node.id)
            return node.id
        if isinstance(node, ast.Constant):
            if isinstance(node.value, str):
                strings.add(node.value)
            return (node.value,)
        if isinstance(node, ast.Attribute):
            names.add(node.attr)
        if isinstance(node, ast.AST):  # Python versions differ in their empty fields
            return type(node).__name__, [
                (name, plain(value)) for name in node._fields if (value := getattr(node, name))
            ]
        return [*statements(node)] if isinstance(node, list) else node

    body = plain(ast.parse(source).body)
    return Syntax(
        _hashed(body) if body else "", frozenset(imports), frozenset(strings), frozenset(names), frozenset(places)
    )


def module_name(file: Path) -> str:
    """Return the name under which a file is imported."""
    packages = [*takewhile(_is_in_a_package, file.parents)]
    return ".".join([*(package.name for package in reversed(packages)), file.stem]).removesuffix(".__init__")


def _is_in_a_package(directory: Path) -> bool:
    """Below one of our packages, Python also imports a directory that has no __init__.py."""
    if (directory / "__init__.py").exists():
        return True
    return any(above.name.startswith(OWN_PREFIX) and (above / "__init__.py").exists() for above in directory.parents)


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


def source_hash(files: Iterable[Path], *, with_places: bool = False) -> str:
    """Hash modules without their comments, docstrings and locations, and other files by name and content.

    ``with_places`` adds the position of each import, which decides whether a module loads but not what it computes.
    """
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
            if with_places:
                parts.append(_hashed((syntax.logic, sorted(syntax.places))))
    return _hashed(sorted(parts))


def _hashed(value: object) -> str:
    return sha256(ascii(value).encode()).hexdigest()
