"""The versions that a store was given, and from them the answers that are right and the content that must stay."""

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import NamedTuple

Files = dict[str, bytes]


def _agrees(version: Files, answers: Mapping[str, bytes | None]) -> bool:
    return all(version.get(name) == content for name, content in answers.items())


class Ledger(NamedTuple):
    """The history of the files."""

    acknowledged: tuple[Files, ...]
    """The oldest first."""
    possible: tuple[Files, ...]
    """The versions that the store may serve: the last acknowledged one, and those of changes with an open outcome."""

    def names(self) -> set[str]:
        """Return every name that a version has."""
        return {name for version in (*self.acknowledged, *self.possible) for name in version}

    def after(self, change: Callable[[Files], Files]) -> "Ledger":
        """Return the ledger after an acknowledged change."""
        return Ledger(self.acknowledged, tuple(map(change, self.possible)))

    def perhaps_after(self, change: Callable[[Files], Files]) -> "Ledger":
        """Return the ledger after a change with an unknown outcome."""
        return Ledger(self.acknowledged, (*self.possible, *map(change, self.possible)))

    def given(self, answers: Mapping[str, bytes | None]) -> "Ledger":
        """Return the ledger with only those possible versions that agree with some answers. There may be none."""
        return Ledger(self.acknowledged, tuple(version for version in self.possible if _agrees(version, answers)))

    def wrong_names(self, answers: Mapping[str, bytes | None]) -> list[str]:
        """Return the names whose answers differ from the nearest possible version."""
        differences = ([name for name in answers if version.get(name) != answers[name]] for version in self.possible)
        return min(differences, key=len)

    def owed(self, is_readable: Callable[[bytes], bool], kept: Collection[bytes]) -> Iterator[tuple[str, bytes]]:
        """Yield each acknowledged file that no later version has removed, or replaced with readable content.

        kept: content that is owed even so.
        """
        for index, version in enumerate(self.acknowledged):
            later_versions = (*self.acknowledged[index + 1 :], *self.possible)
            for name, content in version.items():
                successors = [later.get(name) for later in later_versions if content not in later.values()]
                is_superseded = any(successor is None or is_readable(successor) for successor in successors)
                if content in kept or not is_superseded:
                    yield name, content
