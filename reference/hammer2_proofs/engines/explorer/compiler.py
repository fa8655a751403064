"""Compile kernel source to LLVM IR.

A *kernel* is a function of the search, generated as text for one model, in the typed subset of Python that
``machine_code.language`` defines. An *entry point* is a kernel that Python calls.
"""

import ast
import re
from functools import lru_cache

from hammer2_proofs.engines.explorer.machine_code.language import (
    DECLARATIONS,
    SYNTAX,
    NotCompiled,
    Signature,
    signature_of,
)
from hammer2_proofs.engines.explorer.machine_code.statements import Function
from hammer2_proofs.support.syntax_fields import unhandled


@lru_cache(maxsize=1)
def compiled(text: str) -> str:
    """Return the LLVM IR of all functions in a source. Each may call only earlier ones.

    Raises:
        NotCompiled: the source is outside the language.
    """
    signatures: dict[str, Signature] = {}
    globals_: set[str] = set()
    parts = [DECLARATIONS]
    module = ast.parse(text)
    for place, construct in unhandled(module, SYNTAX):
        raise NotCompiled(f"line {getattr(place, 'lineno', 1)}: {construct} is outside the language")
    for node in module.body:
        match node:
            case ast.FunctionDef():
                parts.append(Function(node, signatures, globals_).text())
            case ast.Assign(targets=[ast.Name(id=name)], value=ast.Constant(value=int() as number)):
                globals_.add(name)
                parts.append(f"@g.{name} = internal global i64 {number}")
            case _:
                raise NotCompiled(f"line {node.lineno}: only functions and numbers")
    return "\n".join(parts)


def entries(text: str) -> dict[str, Signature]:
    """Return the signatures of the entry points of a valid source, parsing only their headers."""
    heads = re.findall(r"^@entry\n(def .*?:)$", text, re.MULTILINE | re.DOTALL)
    return {
        node.name: signature_of(node)
        for node in ast.parse("\n".join(f"{head} pass" for head in heads)).body
        if isinstance(node, ast.FunctionDef)
    }
