"""The baseline file: a JSON object with the known verdict of each property that a port violates.

It lets ``conform`` tell a port's known violations from new ones.
"""

import json
from pathlib import Path

import msgspec

from hammer2_oracle.conform.vote.checker import HOLDS, VERDICTS
from hammer2_oracle.records.reading import Lines, key_twice
from hammer2_oracle.terminal.files import write_whole
from hammer2_oracle.vote import references
from hammer2_proofs.upstream.vote.evaluation import PROPERTIES

NAMES = [*PROPERTIES["check"], *PROPERTIES["collect"], *references.PROPERTIES]


def read(path: Path) -> dict[str, str]:
    """Read a baseline. Raise Unreadable."""
    with Lines(str(path)) as lines:
        text = b"\n".join(lines)
    try:
        known = msgspec.json.decode(text, type=dict[str, str])
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise lines.unreadable_file(f"is not a baseline: {error}; correct it or delete it") from None
    if twice := key_twice(text):
        raise lines.unreadable_file(f"{twice} appears twice; remove one")
    for name, verdict in known.items():
        if name not in NAMES:
            raise lines.unreadable_file(f"no property is called {name!r}; remove it")
        if verdict not in VERDICTS:
            raise lines.unreadable_file(f"{name} is {verdict!r}, expected {' or '.join(map(repr, VERDICTS))}")
    return known


def outdated(known: dict[str, str], verdicts: dict[str, str]) -> list[str]:
    """Name the tested properties whose verdict is better than the baseline's."""
    rank = VERDICTS.index
    return [name for name, verdict in verdicts.items() if rank(verdict) < rank(known.get(name, HOLDS))]


def write(path: Path, verdicts: dict[str, str]) -> None:
    """Write the violations among the verdicts. Raise OSError."""
    violations = {name: verdict for name, verdict in sorted(verdicts.items()) if verdict != HOLDS}
    write_whole(path, json.dumps(violations, indent=2).encode() + b"\n")
