"""Find the claims that cite the lines of an operation."""

import re
from typing import Final

from hammer2_spec.claims import CLAIMS

PLACES: Final = {
    "drop": (291, 319),
    "wait": (321, 325),
    "lock": (327, 377),
    "resolve": (380, 554),
    "lookup_done": (786, 792),
    "wdata": (1271, 1276),
    "load_async": (1278, 1372),
}
"""The lines of the operations that no single claim names."""


def _ranges(lines: str) -> list[tuple[int, int]]:
    """Parse line ranges such as ``543-551, 632``."""
    return [(int(first), int(last or first)) for first, last in re.findall(r"(\d+)(?:-(\d+))?", lines)]


def places(op: str) -> list[tuple[int, int]]:
    """Return an operation's lines, by default from the claim that starts with its name."""
    if op in PLACES:
        return [PLACES[op]]
    own = [claim for claim in CLAIMS.values() if op in claim.promise.partition(":")[0].split(", ")]
    return [place for claim in own for place in _ranges(claim.lines)]


def rules(op: str) -> list[str]:
    """Return the claims that cite an operation's lines."""
    there = places(op)
    return [
        f"{number}: {claim.promise.rstrip('.')} (L{claim.lines.replace(', ', ', L')})"
        for number, claim in CLAIMS.items()
        if any(a <= last and first <= b for first, last in _ranges(claim.lines) for a, b in there)
    ]
