"""What a campaign has reached: the places that have had a fault, and the functions that a run has entered."""

import ast
import atexit
import sys
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from functools import cache
from importlib.resources import files
from pathlib import Path
from textwrap import shorten
from types import CodeType
from typing import Final

from hammer2_oracle.selfcheck.fuzz.registry import SUBJECTS
from hammer2_proofs.common.aiming import Places, function_of

LARGEST_GAPS: Final = 10
_MOST_CHARACTERS_OF_NAMES: Final = 100
ENTERED: Final[set[str]] = set()
"""The functions of the implementation that this process has entered, each as ``module:name``."""
_PACKAGES: Final = ("hammer2_cluster.", "hammer2_plain.")
_TOOL: Final = 4
"""No debugger, profiler or coverage tool has this number, and Hypothesis has another."""


@cache
def note_functions() -> None:
    """Fill ``ENTERED`` from now on. Only the first call of each function costs anything."""

    def note(code: CodeType, _offset: int) -> object:
        module = str(sys._getframe(1).f_globals.get("__name__"))  # noqa: SLF001 - a callback gets no frame
        if module.startswith(_PACKAGES):
            ENTERED.add(f"{module}:{code.co_qualname}")
        return sys.monitoring.DISABLE

    sys.monitoring.use_tool_id(_TOOL, __name__)
    sys.monitoring.register_callback(_TOOL, sys.monitoring.events.PY_START, note)
    sys.monitoring.set_events(_TOOL, sys.monitoring.events.PY_START)
    atexit.register(sys.monitoring.free_tool_id, _TOOL)  # the callback must not outlive this module


def functions_of(machines: Collection[str]) -> dict[str, int]:
    """Return the functions that these machines are meant to test, each with its number of lines."""
    functions: dict[str, int] = {}
    for package in sorted({package for name in machines for package in SUBJECTS.get(name, ())}):
        folder = Path(str(files(package)))
        for path in sorted(folder.rglob("*.py")):
            module = ".".join([package, *path.relative_to(folder).with_suffix("").parts]).removesuffix(".__init__")
            functions |= {f"{module}:{name}": lines for name, lines in _defined_in(ast.parse(path.read_bytes()))}
    return functions


def _defined_in(tree: ast.Module | ast.ClassDef, prefix: str = "") -> Iterator[tuple[str, int]]:
    for node in tree.body:
        if isinstance(node, ast.ClassDef):
            yield from _defined_in(node, f"{prefix}{node.name}.")
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and not all(map(_does_nothing, node.body)):
            yield prefix + node.name, (node.end_lineno or node.lineno) - node.lineno + 1


def _does_nothing(statement: ast.stmt) -> bool:
    """The methods of a protocol have only such statements."""
    return isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)


def gaps_in_places(places: Mapping[str, Places]) -> Iterator[str]:
    """Yield the functions with the most places that have had no fault."""
    for name, table in places.items():
        gaps = Counter(function_of(place) for place, history in table.items() if not history.faults)
        for function, number in gaps.most_common(LARGEST_GAPS):
            yield f"  {name}: no fault at {number} of the places in {function}"


def gaps_in_functions(not_entered: Mapping[str, int]) -> Iterator[str]:
    """Yield the modules with the most lines in functions that no run has entered."""
    lines = Counter[str]()
    for function, number in not_entered.items():
        lines[function.partition(":")[0]] += number
    for module, number in lines.most_common(LARGEST_GAPS):
        names = [function.partition(":")[2] for function in not_entered if function.startswith(f"{module}:")]
        yield f"  {module}: {number} lines in {shorten(', '.join(names), _MOST_CHARACTERS_OF_NAMES)}"
