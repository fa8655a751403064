"""The calls of callers.py on dictionaries, one call at a time. The search takes its expected outcomes from here."""

from dataclasses import dataclass, field

from hammer2_proofs.threads.tree import DIRECTORIES, NO_ROOM

MOST_CHANGES = 8
"""No call makes more changes. A change edits one byte, or inserts, removes or moves one entry."""


class Refused(Exception):
    """The model's counterpart of the callers' exception."""


@dataclass
class Element:
    """A file or a directory, with the first two bytes of its data."""

    data: bytes
    entries: dict[int, "Element"] = field(default_factory=dict)

    def contains(self, other: "Element") -> bool:
        """Return whether the other element is this one, or is below it."""
        return other is self or any(entry.contains(other) for entry in self.entries.values())


class Serial:
    """One copy of the filesystem, without nodes or locks. A fault can only stop a call before one of its changes."""

    def __init__(self) -> None:
        self.changes_until_a_fault = MOST_CHANGES
        self.kept = {"super": Element(b"su")}
        for directory, entries in DIRECTORIES.items():
            for key, name in entries.items():
                self.kept[name] = Element(name.encode().ljust(2, b"\0")[:2])
                self.kept[directory].entries[key] = self.kept[name]

    def begin_a_change(self) -> None:
        """Refuse the call if a fault stops it here."""
        if self.changes_until_a_fault == 0:
            raise Refused
        self.changes_until_a_fault -= 1

    def increment(self, element: Element, offset: int) -> None:
        """Add 1 to a byte."""
        self.begin_a_change()
        data = bytearray(element.data)
        data[offset] += 1
        element.data = bytes(data)

    def insert(self, directory: Element, key: int, entry: Element) -> None:
        """Add an entry."""
        self.begin_a_change()
        directory.entries[key] = entry

    def remove(self, directory: Element, key: int) -> Element:
        """Remove an entry, and return it."""
        self.begin_a_change()
        return directory.entries.pop(key)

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
        self.increment(file, 0)
        self.increment(file, 1)

    def create(self, directory: Element, key: int) -> None:
        """Add an entry of zeros, and 1 to the directory's first byte."""
        if key in directory.entries or key == NO_ROOM:
            raise Refused
        self.insert(directory, key, Element(bytes(2)))
        self.increment(directory, 0)

    def delete(self, directory: Element, key_beg: int) -> None:
        """Remove the entries from ``key_beg`` on."""
        for key in self.scan(directory, key_beg, 0):
            self.remove(directory, key)

    def unlink(self, file: Element) -> None:
        """Remove a file from its directory."""
        for directory in self.kept.values():
            for key, entry in directory.entries.items():
                if entry is file:
                    self.remove(directory, key)
                    return
        raise Refused

    def rename(self, source: Element, key: int, target: Element, new_key: int) -> None:
        """Move an entry to a free key, as one change."""
        if key not in source.entries or new_key in target.entries or new_key == NO_ROOM:
            raise Refused
        if source.entries[key].contains(target):
            raise Refused
        target.entries[new_key] = self.remove(source, key)

    def snapshot(self, name: str) -> None:
        """Add an entry to the super-root. Its content is that of the last flush, which this model lacks."""
        if int(name) in self.kept["super"].entries:
            raise Refused
        self.insert(self.kept["super"], int(name), Element(b""))

    def disconnect(self, _slot: int) -> None:
        """Change nothing that a caller can see."""
