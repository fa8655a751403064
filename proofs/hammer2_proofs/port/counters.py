"""Find the new fields of a copy that only count: nothing reads them but a message, or an assignment to such a field.

This only selects them. The interpreter refuses any other use that it meets, so a mistake here cannot make a proof pass.
"""

import ast
from collections.abc import Iterable, Iterator
from dataclasses import fields
from typing import Any, Final

from hammer2_proofs.interpreter.messages import LEVELS, Counters
from hammer2_proofs.interpreter.source import parsed
from hammer2_proofs.support.paths import PLAIN_PORT

STRUCTURES: Final = ("Pfs", "Cluster", "Chain")


def counters_of(structures: Iterable[Any], trees: Iterable[ast.Module]) -> Counters:
    """Return the counters of these classes, in a package with these modules."""
    shipped = {
        (node.name, ast.unparse(member.target))
        for node in parsed(PLAIN_PORT / "structures.py").body
        if isinstance(node, ast.ClassDef)
        for member in node.body
        if isinstance(member, ast.AnnAssign)
    }
    found: dict[tuple[type, str], Any] = {
        (structure, field.name): field.default
        for structure in structures
        if hasattr(structure, "__dataclass_fields__") and not {"__eq__", "__setattr__"} & vars(structure).keys()
        for field in fields(structure)
        if (structure.__name__, field.name) not in shipped and isinstance(field.default, int | str | None)
    }
    trees = [*trees]
    while names := {name for _, name in found}:
        read = names & {name for tree in trees for name in _read(tree, names)}
        if not read:
            break
        found = {key: default for key, default in found.items() if key[1] not in read}
    return found


def _read(node: ast.AST, counters: set[str]) -> Iterator[str]:
    """Yield the attributes that are read for anything but a message or one of these counters."""
    match node:
        case ast.Call(ast.Attribute(owner, name)) if name in ("kprintf", *LEVELS):
            yield from _read(owner, counters)
        case ast.Assign([ast.Attribute(owner, name)]) | ast.AugAssign(ast.Attribute(owner, name)) if name in counters:
            yield from _read(owner, counters)
        case ast.JoinedStr():
            pass
        case _:
            if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Load):
                yield node.attr
            for child in ast.iter_child_nodes(node):
                yield from _read(child, counters)
