"""The calls that examples/repaired/callers.py lacks: on the port, and on the dictionaries that predict them."""

from types import ModuleType
from typing import Any, Final

from hammer2_plain import accessors, locking, topology, writes
from hammer2_plain.structures import Below, Cluster
from hammer2_proofs.threads.serial_model import Element, Refused, Serial
from hammer2_proofs.threads.tree import NO_ROOM
from hammer2_spec.vocabulary import BrefType, Lookup

OF_THE_CALLERS: Final = ("lookup", "load", "walk", "scan", "write", "create", "delete", "unlink", "rename")
FURTHER: Final = ("add", "resize", "lookup_both")


class Further:
    """Functions for a module of the shipped callers. They also give its clusters a second reference.

    The shipped callers never have one, so they do not need ``carry_references``.
    """

    def __init__(self, callers: ModuleType) -> None:
        self.callers = callers
        self._copy_of, self._find_next = callers.copy_of, callers.find_next

    def install(self) -> ModuleType:
        """Put the functions into the module, and return it."""
        vars(self.callers).update({name: getattr(self, name) for name in (*FURTHER, "copy_of", "find_next")})
        return self.callers

    def copy_of(self, held: Any, guard: Cluster, mode: int) -> Cluster:
        """Return a cluster that ``held`` first unlocks, and then drops."""
        cluster: Cluster = self._copy_of(held, guard, mode)
        locking.ref(held.below, cluster)
        held.add(cluster)
        return cluster

    def find_next(self, held: Any, cparent: Cluster, entry: Cluster, key_next: int, flags: int) -> Any:
        """Go on with a scan, while the entry has a second reference."""
        locking.ref(held.below, entry)
        result = self._find_next(held, cparent, entry, key_next, flags)
        locking.drop(held.below, entry)
        return result

    def add(self, below: Below, directory: Cluster, key: int) -> None:
        """Only create an entry. Unlike ``create`` of the callers, this must have no effect if it is refused."""
        with self.callers.Held(below) as held:
            cparent = self.callers.find_room(held, self.callers.take_guard(held, directory, 0), key)
            error, created = topology.create(below, cparent, None, key, 0, BrefType.DATA, 2, 0)
            self.callers.check(error)
            held.add(created)

    def resize(self, below: Below, directory: Cluster, key: int, nradix: int) -> None:
        """Give a file 2 ** nradix bytes."""
        with self.callers.Held(below) as held:
            cparent = self.copy_of(held, self.callers.take_guard(held, directory, 0), 0)
            file = self.callers.find_existing(held, cparent, key, 0)
            if accessors.bref(file).type != BrefType.DATA:
                raise self.callers.Refused
            self.callers.check(writes.resize(below, None, cparent, file, nradix, 0))

    def lookup_both(self, below: Below, directory: Cluster, key: int, other: int) -> list[bool]:
        """Return whether each key is taken. The second lookup begins at the table where the first has ended."""
        with self.callers.Held(below) as held:
            cparent = self.copy_of(held, self.callers.take_guard(held, directory, Lookup.SHARED), Lookup.SHARED)
            taken = []
            for each in (key, other):
                found = self.callers.find(held, cparent, each, Lookup.SHARED)
                taken.append(found is not None)
                if found is not None:
                    held.release(found)
            return taken


class Model(Serial):
    """The dictionaries of the threads, with those calls."""

    def elements(self) -> dict[str, Element]:
        """Return each directory below the root by its name, and each file by its place, as a/1."""
        root = self.kept["root"]
        directories = {name: each for name, each in self.kept.items() if name.isalpha() and root.contains(each)}
        files = {
            f"{name}/{key}": entry
            for name, directory in directories.items()
            for key, entry in directory.entries.items()
            if not self._is_directory(entry)
        }
        return directories | files

    def _is_directory(self, element: Element) -> bool:
        return any(each is element and name.isalpha() for name, each in self.kept.items())

    def add(self, directory: Element, key: int) -> None:
        """Add an entry of zeros."""
        if key in directory.entries or key == NO_ROOM:
            raise Refused
        self.insert(directory, key, Element(bytes(2)))

    def resize(self, directory: Element, key: int, nradix: int) -> None:
        """Cut a file, or fill it with zeros."""
        if key not in directory.entries or self._is_directory(file := directory.entries[key]):
            raise Refused
        self.begin_a_change()
        file.data = file.data[: 2**nradix].ljust(2**nradix, b"\0")

    def lookup_both(self, directory: Element, key: int, other: int) -> list[bool]:
        """Return whether each key is taken."""
        return [key in directory.entries, other in directory.entries]
