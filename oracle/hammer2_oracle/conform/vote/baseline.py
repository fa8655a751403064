"""The baseline file: a JSON object with the known verdict of each property that a port violates.

It lets ``conform`` tell a port's known violations from new ones.
"""

import json
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Final

import msgspec

from hammer2_cluster.core.nesting import shallow
from hammer2_oracle.conform.judging import HOLDS, ONLY_HERE, VERDICTS
from hammer2_oracle.records.reading import Lines, key_twice
from hammer2_oracle.terminal.files import write_whole
from hammer2_oracle.terminal.restrictions import Gap, Restriction, unless_accepted
from hammer2_oracle.vote import references
from hammer2_proofs.support.words import counted
from hammer2_proofs.upstream.vote.evaluation import PROPERTIES
from hammer2_spec.vote import properties

OF_RESOLVE = [prop.name for prop in properties.PROPERTIES]
NAMES = [*PROPERTIES["check"], *PROPERTIES["collect"], *references.PROPERTIES, *OF_RESOLVE]
MAX_BYTES: Final = 2**20


class Baseline:
    """The violations that a test of the properties allows. Without a file, they are those of the reference."""

    def __init__(self, path: Path | None, *, is_updated: bool) -> None:
        """Read the file, which may be absent if it is to be updated. Raise Unreadable."""
        self._path = path
        self._is_updated = is_updated
        self._known = read(path) if path and (path.exists() or not is_updated) else {}

    @property
    def allowed(self) -> dict[str, str] | None:
        """The worst verdict that each property may have, or None without a file."""
        if self._is_updated:
            return dict.fromkeys(NAMES, ONLY_HERE)
        return self._known if self._path else None

    @property
    def has_a_file(self) -> bool:
        """Whether the port may violate more than the reference does."""
        return self._path is not None

    @property
    def options(self) -> list[str]:
        """The arguments that select this test."""
        if self._path is None:
            return ["--properties-only"]
        return ["--baseline", str(self._path), *["--update-baseline"] * self._is_updated]

    def restrictions(self, verdicts: dict[str, str], accepted: Collection[str]) -> Iterator[Restriction]:
        """Yield what a pass with these verdicts leaves out."""
        if self._is_updated:
            yield Restriction("properties only, and no violation fails the test", "--update-baseline")
            return
        violations = sum(verdict != HOLDS for verdict in verdicts.values())
        what = f"properties only, of which {violations} may be violated" if violations else "properties only"
        yield Restriction(what, " ".join(self.options))
        if better := outdated(self._known, verdicts):
            stale = f"the baseline needs --update-baseline: it allows {counted(len(better), 'repaired violation')}"
            yield unless_accepted(stale, Gap.STALE_BASELINE, accepted)

    def update(self, verdicts: dict[str, str]) -> None:
        """Write the verdicts of a complete test, if the user asked for that. Raise OSError."""
        if self._path and self._is_updated:
            write(self._path, self._known | verdicts)


def read(path: Path) -> dict[str, str]:
    """Read a baseline. Raise Unreadable."""
    with Lines(str(path), MAX_BYTES) as lines:
        text = b"\n".join(lines)
    try:
        known = msgspec.json.decode(shallow(text), type=dict[str, str])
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
