"""Mutants that the tests did not notice once, kept in data/survivors.json so that they can be made again."""

import importlib
import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from difflib import ndiff
from itertools import takewhile
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_proofs.mutation.mutants import Mutant, mutate
from hammer2_proofs.support.paths import DATA

KEPT: Final = DATA / "survivors.json"


class Place(NamedTuple):
    """Lines of a function, and what they became: the same wherever they stand, and whatever is edited elsewhere."""

    module: str
    function: str
    before: str
    """With a line above and one below, for the same may stand in a function twice."""
    after: str

    @property
    def difference(self) -> list[str]:
        """For people, line by line."""
        return [line for line in ndiff(self.before.splitlines(), self.after.splitlines()) if not line.startswith("?")]


def place_of(mutant: Mutant) -> Place:
    """By which it is found again."""
    original = Path(str(importlib.import_module(mutant.module).__file__)).read_text(encoding="utf-8")
    old, new = ([line.strip() for line in text.splitlines()] for text in (original, mutant.text))
    above = _alike(old, new)
    below = _alike(old[above:][::-1], new[above:][::-1])
    before, after = ("\n".join(lines[above - 1 : len(lines) - below + 1]) for lines in (old, new))
    return Place(mutant.module, mutant.function, before, after)


def _alike(one: Sequence[str], other: Sequence[str]) -> int:
    """With how many equal lines both begin."""
    return sum(1 for _ in takewhile(lambda lines: lines[0] == lines[1], zip(one, other, strict=False)))


def kept(file: Path) -> dict[Place, str]:
    """All survivors, each with the reason why it cannot show, or nothing."""
    entries = json.loads(file.read_text(encoding="utf-8")) if file.exists() else []
    return {Place(*(entry[name] for name in Place._fields)): entry["reason"] for entry in entries}


def keep(mutants: Iterable[Mutant], file: Path) -> None:
    """Add some to those that are known."""
    every = dict.fromkeys(map(place_of, mutants), "") | kept(file)
    entries = [{**place._asdict(), "reason": reason} for place, reason in sorted(every.items())]
    file.write_text(json.dumps(entries, indent=1, ensure_ascii=False) + "\n", encoding="utf-8")


def made_again(places: Collection[Place]) -> Mapping[Place, Mutant]:
    """The mutants at these places; those are left out whose text has changed."""
    modules = [importlib.import_module(name) for name in sorted({place.module for place in places})]
    mutants = {place_of(mutant): mutant for module in modules for mutant in mutate(module).mutants}
    return {place: mutants[place] for place in places if place in mutants}
