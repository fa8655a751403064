"""Reading the stored matrix, which needs no solver.

The *matrix* has a row for each property of ``resolve``: the sets of repairs under which it is proved, and
counterexamples under others. The module ``matrix`` computes it. Hashes of the sources' syntax trees show whether it is
current. Each row also has its own hash, so editing one property does not make the other rows stale.
"""

import ast
import json
from collections.abc import Mapping
from hashlib import sha256
from pathlib import Path
from types import ModuleType
from typing import Any, Final

import hammer2_cluster.original.resolve
import hammer2_spec.vocabulary
import hammer2_spec.vote.configuration
import hammer2_spec.vote.properties
import hammer2_spec.vote.resolve
from hammer2_proofs.common.source_hash import import_identity, imports_of, source_hash, syntax_of
from hammer2_proofs.original.decision.examples import Example
from hammer2_proofs.support.paths import RESULTS
from hammer2_spec.semantics import RESOLVE_REPAIRS
from hammer2_spec.vote.configuration import Configuration, Slot

STORED: Final = RESULTS / "resolve.json"
SOURCES: Final[tuple[ModuleType, ...]] = (
    hammer2_cluster.original.resolve,
    hammer2_spec.vote.configuration,
    hammer2_spec.vote.properties,
    hammer2_spec.vote.resolve,
    hammer2_spec.vocabulary,
)

type Row = dict[str, Any]


def digest() -> str:
    """Hash the inputs of the matrix."""
    sources = source_hash(Path(str(module.__file__)) for module in SOURCES)
    return sha256(" ".join([sources, *RESOLVE_REPAIRS]).encode()).hexdigest()


def row_digests() -> dict[str, str]:
    """Hash the inputs of each row: the decision, the property, and the definitions that the property uses."""
    properties = hammer2_spec.vote.properties
    files = {module.__name__: Path(str(module.__file__)) for module in SOURCES if module is not properties}
    common = source_hash(files.values())
    module_logic = {name: syntax_of(file.read_bytes()).logic for name, file in files.items()}
    # For each global name, the statements that bind it; "" stands for the statements that bind none.
    statements: dict[str, list[tuple[str, frozenset[str]]]] = {}
    for node in ast.parse(Path(properties.__file__).read_bytes()).body:
        syntax = syntax_of(ast.unparse(node).encode())
        bound = {
            child.id for child in ast.walk(node) if isinstance(child, ast.Name) and isinstance(child.ctx, ast.Store)
        }
        for name in [node.name] if isinstance(node, ast.FunctionDef | ast.ClassDef) else bound or [""]:
            statements.setdefault(name, []).extend([(syntax.logic, syntax.names)] if syntax.logic else [])
        for dotted, local in imports_of(syntax, Path(properties.__file__)):
            identity = import_identity(dotted, module_logic)
            statements.setdefault(local or dotted.partition(".")[0], []).append((identity, frozenset()))

    def of(name: str) -> str:
        # Collect the global names that the property uses, directly or through others.
        used = set[str]()
        waiting = {name, ""}
        while waiting := (waiting & statements.keys()) - used:
            used |= waiting
            waiting = {other for name in waiting for _, names in statements[name] for other in names}
        own = [logic for name in sorted(used) for logic, _ in statements[name]]
        return sha256(" ".join([common, *RESOLVE_REPAIRS, *own]).encode()).hexdigest()[:16]

    return {prop.name: of(prop.name) for prop in properties.PROPERTIES}


def unchanged_rows() -> dict[str, Row]:
    """Return, by property, the decided rows of the stored matrix whose inputs have not changed."""
    stored = json.loads(STORED.read_text()) if STORED.exists() else {}
    same = {name for name, _ in stored.get("inputs", {}).items() & row_digests().items()}
    rows = [row for row in stored.get("rows", ()) if not row["undecided"] and row["seed"]["standing"] != "undecided"]
    return {row["property"]: row for row in rows if row["property"] in same}


def _configuration_as_json(configuration: Configuration) -> Row:
    return {**configuration._asdict(), "slots": [[*slot] for slot in configuration.slots]}


def _configuration_from_json(row: Mapping[str, Any]) -> Configuration:
    return Configuration(**{**row, "slots": tuple(Slot(*slot) for slot in row["slots"])})


def example_as_json(example: Example) -> Row:
    """Convert an example to its stored form."""
    other = _configuration_as_json(example.other) if example.other else None
    return {"first": _configuration_as_json(example.first), "other": other, "case": example.case}


def example_from_json(row: Mapping[str, Any]) -> Example:
    """Parse a stored example."""
    other = _configuration_from_json(row["other"]) if row["other"] else None
    return Example(_configuration_from_json(row["first"]), other, row["case"])


def examples_of(row: Row) -> list[Example]:
    """Return all stored examples of a property."""
    first = [row["seed"]["example"]] if row["seed"]["example"] else []
    return [example_from_json(example) for example in (*first, *row["refuted_without"].values(), *row["more_examples"])]


def load() -> Row:
    """Read the stored matrix. Raises FileNotFoundError."""
    found: Row = json.loads(STORED.read_text())
    found.pop("inputs", None)
    return found


def is_current(stored: Mapping[str, Any]) -> bool:
    """Return whether the recorded hash matches the current sources."""
    return bool(stored["sources"] == digest())
