"""The calls of callers.py on dictionaries, one call at a time. The search takes its expected outcomes from here."""

from dataclasses import dataclass, field

from filesystem import Refused
from tree import DIRECTORIES, NO_ROOM


@dataclass
class Element:
    """A file or a directory, with the first two bytes of its data."""

    data: bytes
    entries: dict[int, "Element"] = field(default_factory=dict)

    def contains(self, other: "Element") -> bool:
        """Return whether the other element is this one, or is below it."""
        return other is self or any(entry.contains(other) for entry in self.entries.values())


class Serial:
    """One copy of the filesystem, without nodes, locks or faults."""

    def __init__(self) -> None:
        self.kept = {"super": Element(b"su")}
        for directory, entries in DIRECTORIES.items():
            for key, name in entries.items():
                self.kept[name] = Element(name.encode().ljust(2, b"\0")[:2])
                self.kept[directory].entries[key] = self.kept[name]

    def lookup(self, directory: Element, key: int) -> bytes | None:
        """Return the data of an entry, if there is one."""
        return directory.entries[key].data if key in directory.entries else None

    def load(self, directory: Element, key: int) -> bytes:
        """Return the data of an entry."""
        if key not in directory.entries:
            raise Refused
        return directory.entries[key].data

    def walk(self, keys: list[int]) -> bytes:
        """Return the data at the end of a path."""
        element = self.kept["root"]
        for key in keys:
            if key not in element.entries:
                raise Refused
            element = element.entries[key]
        return element.data

    def scan(self, directory: Element, key_beg: int, _flags: int) -> list[int]:
        """Return the keys from ``key_beg`` on."""
        return sorted(key for key in directory.entries if key >= key_beg)

    def write(self, file: Element) -> None:
        """Add 1 to both bytes."""
        file.data = bytes([file.data[0] + 1, file.data[1] + 1])

    def create(self, directory: Element, key: int) -> None:
        """Add an entry of zeros, and 1 to the directory's first byte."""
        if key in directory.entries or key == NO_ROOM:
            raise Refused
        directory.entries[key] = Element(bytes(2))
        directory.data = bytes([directory.data[0] + 1, directory.data[1]])

    def delete(self, directory: Element, key_beg: int) -> None:
        """Remove the entries from ``key_beg`` on."""
        directory.entries = {key: entry for key, entry in directory.entries.items() if key < key_beg}

    def unlink(self, file: Element) -> None:
        """Remove a file from its directory."""
        for directory in self.kept.values():
            for key, entry in directory.entries.items():
                if entry is file:
                    del directory.entries[key]
                    return
        raise Refused

    def rename(self, source: Element, key: int, target: Element, new_key: int) -> None:
        """Move an entry to a free key."""
        if key not in source.entries or new_key in target.entries or new_key == NO_ROOM:
            raise Refused
        if source.entries[key].contains(target):
            raise Refused
        target.entries[new_key] = source.entries.pop(key)

    def snapshot(self, name: str) -> None:
        """Add an entry to the super-root. Its content is that of the last flush, which this model lacks."""
        if int(name) in self.kept["super"].entries:
            raise Refused
        self.kept["super"].entries[int(name)] = Element(b"")

    def disconnect(self, _slot: int) -> None:
        """Change nothing that a caller can see."""
