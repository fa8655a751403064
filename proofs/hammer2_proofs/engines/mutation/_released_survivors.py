"""Released names that no check uses: store mutants that survived the tests in a file, and recreate them.

A survivor shows either a gap in the tests or a change without an observable effect; ``reason`` explains the latter.
Only the changed lines are stored. ``made_again`` generates the mutants of the present source, and picks those that make
the same change.
"""

import ast
import importlib
import io
import json
import tokenize
from collections.abc import Collection, Iterable, Mapping, Sequence
from difflib import ndiff
from functools import lru_cache
from itertools import takewhile
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_proofs.engines.mutation.mutants import Mutant, mutate
from hammer2_proofs.support.paths import DATA

KEPT: Final = DATA / "survivors.json"


class Place(NamedTuple):
    """A mutation identified by its code, so that edits elsewhere or to comments do not affect it."""

    module: str
    function: str
    before: str
    """The changed lines with one line of context, because they may occur twice in the function."""
    after: str

    @property
    def difference(self) -> list[str]:
        """The change as a line diff."""
        return [line for line in ndiff(self.before.splitlines(), self.after.splitlines()) if not line.startswith("?")]


def place_of(mutant: Mutant) -> Place:
    """Return the text that identifies a mutant."""
    original = Path(str(importlib.import_module(mutant.module).__file__)).read_text(encoding="utf-8")
    old, new = _code_lines(original), _code_lines(mutant.text)
    above = _alike(old, new)
    below = _alike(old[above:][::-1], new[above:][::-1])
    before, after = ("\n".join(lines[above - 1 : len(lines) - below + 1]) for lines in (old, new))
    return Place(mutant.module, mutant.function, before, after)


@lru_cache(maxsize=2)
def _code_lines(text: str) -> list[str]:
    """Return the stripped lines of a module, without comments, docstrings and blank lines."""
    lines = text.splitlines()
    for token in tokenize.generate_tokens(io.StringIO(text).readline):
        if token.type == tokenize.COMMENT:
            row, column = token.start
            lines[row - 1] = lines[row - 1][:column]
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant) and isinstance(node.value.value, str):
            for row in range(node.lineno, (node.end_lineno or node.lineno) + 1):
                lines[row - 1] = ""
    return [line.strip() for line in lines if line.strip()]


def _alike(one: Sequence[str], other: Sequence[str]) -> int:
    """Count the equal leading lines."""
    return sum(1 for _ in takewhile(lambda lines: lines[0] == lines[1], zip(one, other, strict=False)))


def load_survivors(file: Path) -> dict[Place, str]:
    """Return the stored survivors, each with the reason why it is unobservable, if known."""
    entries = json.loads(file.read_text(encoding="utf-8")) if file.exists() else []
    return {Place(*(entry[name] for name in Place._fields)): entry["reason"] for entry in entries}


def keep(mutants: Iterable[Mutant], file: Path) -> None:
    """Add mutants to the stored survivors."""
    every = dict.fromkeys(map(place_of, mutants), "") | load_survivors(file)
    entries = [{**place._asdict(), "reason": reason} for place, reason in sorted(every.items())]
    file.write_text(json.dumps(entries, indent=1, ensure_ascii=False) + "\n", encoding="utf-8")


def made_again(places: Collection[Place]) -> Mapping[Place, Mutant]:
    """Recreate the mutants at these places, except those whose source has changed."""
    modules = [importlib.import_module(name) for name in sorted({place.module for place in places})]

    def possible(mutant: Mutant) -> bool:  # place_of is slow
        afters = (place.after.splitlines() for place in places if place.function == mutant.function)
        return any(all(line in mutant.text for line in after) for after in afters)

    mutants = {place_of(mutant): mutant for module in modules for mutant in mutate(module).mutants if possible(mutant)}
    return {place: mutants[place] for place in places if place in mutants}
