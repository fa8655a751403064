"""Write the table of the store's timeouts and intervals, from the constants and docstrings of ``core/timing.py``."""

import ast
import inspect
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from hammer2_cluster.core import timing

PAGE: Final = Path(__file__).resolve().parent.parent / "docs" / "reference" / "timeouts.md"
HEAD: Final = """\
# Timeouts of the store

A node has failed once it makes no progress for the *answer timeout* (`ANSWER`), or for the *sync timeout* (`SYNC`) \
while it syncs.
[You can set both](../how-to/run-nodes-on-the-network.md#set-timeouts). The other times are fixed.
`make pages` writes this table from [timing.py](../../reference/hammer2_cluster/core/timing.py), \
which also checks their relations.

| name | seconds | meaning |
|---|---|---|
"""


def documented() -> Iterator[tuple[list[str], str]]:
    """Yield each docstring of a constant, after the names of the constants that share it."""
    names: list[str] = []
    for statement in ast.parse(inspect.getsource(timing)).body:
        match statement:
            case ast.AnnAssign(target=ast.Name(id=name)):
                names.append(name)
            case ast.Expr(value=ast.Constant(value=str(meaning))) if names:
                yield names, meaning
                names = []


def seconds_of(name: str) -> str:
    """Format the value of a constant, which is one time or a sequence of times."""
    value = getattr(timing, name)
    times = value if isinstance(value, tuple) else (value,)
    return ", ".join(f"{time:g}" for time in times)


def page() -> str:
    """Return the text of the page."""
    rows = []
    for names, meaning in documented():
        labels = ", ".join(f"`{name.removesuffix('_SECONDS')}`" for name in names)
        rows.append(f"| {labels} | {', '.join(map(seconds_of, names))} | {meaning} |\n")
    return HEAD + "".join(rows)


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
