"""Write the tables of actions and rejected variants in docs/reference/protocol-results.md.

The rows and their results come from the models and the stored explorations. The last column of the table of
variants is a comment, which is edited in the page and kept.
"""

import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from types import ModuleType
from typing import Any, Final

from hammer2_models.replication.protocol import model, tree_model
from hammer2_models.transition_system import Action
from hammer2_proofs.replication.protocol.findings import HOLDS, load

PAGE: Final = Path(__file__).parent.parent / "docs" / "reference" / "protocol-results.md"

type Cells = list[str]
type Run = dict[str, Any]


def action_rows(module: ModuleType) -> Iterator[Cells]:
    """Yield the name, fairness and summary of each action that a module defines, alone or in a tuple."""
    actions: dict[str, Action[Any, Any]] = {}
    for value in vars(module).values():
        members = value if isinstance(value, tuple) else (value,)
        actions |= {member.name: member for member in members if isinstance(member, Action)}
    for name, action in actions.items():
        fairness = "fair" if action.fair else "optional"
        summary = (action.step.__doc__ or "").partition("\n")[0]
        yield [f"`{name}`", "fault" if action.fault else fairness, summary]


def switches(names: Iterable[str]) -> str:
    """Spell mechanisms or variants as the command line does."""
    return ", ".join(names).replace("_", "-")


def result_cells(runs: list[Run], without: list[str], instead: list[str]) -> Cells:
    """Return a variant's results with one client and with two. A cell is empty if that was not explored."""
    results = {
        run["situation"]: HOLDS if run["standing"] == HOLDS else str(len(run["steps"]))
        for run in runs
        if run["without"] == without and run["instead"] == instead
    }
    return [results.get("one client", ""), results.get("two clients", "")]


def variant_rows(runs: list[Run]) -> Iterator[Cells]:
    """Yield the results of each rejected variant."""
    for run in runs:
        without, instead = run["without"], run["instead"]
        if instead and run["situation"] == "two clients":
            yield [switches(without), switches(instead), *result_cells(runs, without, instead)]


def as_line(cells: Cells) -> str:
    """Render a table row."""
    return f"| {' | '.join(cells)} |".replace("|  |", "| |")


def with_comments(text: str, rows: Iterable[Cells]) -> Iterator[Cells]:
    """Add to each row the comment that it has in the page. The first two cells identify a row."""
    for cells in rows:
        found = re.search(rf"(?m)^{re.escape(as_line(cells[:2]))}.*\|(.*)\|$", text)
        yield [*cells, found[1].strip() if found else ""]


def with_table(text: str, header: str, rows: Iterable[Cells]) -> str:
    """Replace the rows of the table whose header starts like this. Raise ValueError if there is none."""
    table = re.search(rf"(?m)^{re.escape(header)}.*\n\|-.*\n((?:\|.*\n)*)", text)
    if table is None:
        raise ValueError(f"no table starts with {header}")
    return text[: table.start(1)] + "".join(f"{as_line(cells)}\n" for cells in rows) + text[table.end(1) :]


def page() -> str:
    """Return the page with current tables."""
    runs = load()
    text = PAGE.read_text(encoding="utf-8")
    text = with_table(text, "| action |", action_rows(model))
    text = with_table(text, "| action in the tree |", action_rows(tree_model))
    return with_table(text, "| instead of | variant |", with_comments(text, variant_rows(runs)))


if __name__ == "__main__":
    PAGE.write_text(page(), encoding="utf-8")
