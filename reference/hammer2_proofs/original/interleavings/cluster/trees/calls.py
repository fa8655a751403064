"""Make a change of the model under a lock on the directory, with the 33 operations."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.reference import Lock, NoQuorumError, operations
from hammer2_cluster.reference.operations import Cluster, Inode, Insert, Lookup
from hammer2_proofs.original.interleavings.cluster.trees.choices import parts_of
from hammer2_proofs.original.interleavings.cluster.trees.model import ROOT, Change, Draft, Element, Path
from hammer2_proofs.original.interleavings.invariants import violation

EQUALS_THE_MODEL: Final = "every_tree_equals_its_model"


class Caller:
    """Calls operations, and keeps the clusters that it must unlock. It raises NoQuorumError if one reports an error."""

    def __init__(self, lock: Lock) -> None:
        self.lock: Final = lock
        self.flags: Final = Lookup.ALWAYS | Lookup.SHARED if lock.shared else Lookup.ALWAYS
        self._held: Final[list[Cluster]] = []

    @contextmanager
    def unlocking(self) -> Iterator[None]:
        """Unlock the clusters that the block has got. After an error, the end of the lock does that."""
        held_before = len(self._held)
        yield
        while len(self._held) > held_before:
            self.lock.call(operations.unlock, self._held.pop())

    def focused(self, cluster: Cluster | None) -> Cluster:
        """Return a cluster that has a focus. Its node may have crashed since the last vote."""
        if cluster is not None and not cluster.error and cluster.focus is None:
            self.lock.call(operations.resolve, cluster)
        if cluster is None or cluster.error:
            raise NoQuorumError("an operation has reported an error")
        return cluster

    def hold(self, cluster: Cluster | None) -> Cluster:
        """Take over a locked cluster."""
        self._held.append(self.focused(cluster))
        return self._held[-1]

    def write(self, operation: Callable[..., Any], *arguments: object) -> None:
        """Call an operation that returns an error or 0."""
        if self.lock.call(operation, *arguments):
            raise NoQuorumError(f"{operation.__name__} has reported an error")

    def start_at(self, table: Cluster) -> Cluster:
        """Return a parent for a search."""
        return self.hold(self.lock.call(operations.lookup_init, self.focused(table), self.flags & Lookup.SHARED))

    def search[Result](self, table: Cluster, under: Callable[[Cluster], Result]) -> tuple[Cluster, Result]:
        """Run a search under a new parent, and return both.

        Outside the PFS the focus decides alone, so its crash ends a search. The other nodes must then serve the next.
        """
        while True:
            parent = self.start_at(table)
            nodes_before = self._count_nodes()
            result = under(parent)
            if not parent.error or parent.pmp is not None or self._count_nodes() == nodes_before:
                return self.focused(parent), result

    def _count_nodes(self) -> int:
        return sum(item.chain is not None for item in self.lock.cluster.array)

    def look_up(self, path: Path) -> tuple[Cluster, Cluster | None]:
        """Return the parent after a lookup of the last key, and the element if there is one."""
        parent, (found, _) = self.search(
            self.element_at(path[:-1]),
            lambda parent: self.lock.call(operations.lookup, parent, 0, path[-1], path[-1], self.flags),
        )
        return parent, None if found is None else self.hold(found)

    def find(self, path: Path) -> tuple[Cluster, Cluster]:
        """Return the parent and the element at a path that the model has."""
        parent, found = self.look_up(path)
        if found is None:
            raise violation(EQUALS_THE_MODEL, f"a lookup finds nothing at {[*map(hex, path)]}")
        return parent, found

    def element_at(self, path: Path) -> Cluster:
        """Return the element at a path, which may be the live root or the super-root."""
        if path == (ROOT,):
            return self.focused(self.lock.cluster)
        if not path:
            root = self.focused(self.lock.cluster)
            if self.lock.shared:  # ``parent`` would leave it locked exclusively
                root = self.start_at(root)
            return self.hold(self.lock.call(operations.parent, root))
        return self.find(path)[1]


def make(lock: Lock | None, draft: Draft, change: Change, serials: Iterator[int]) -> Draft:
    """Return the draft after a change, and make that under the lock if there is one. Raises NoQuorumError."""
    for part in parts_of(change, draft.trees):
        before, draft = draft, draft.after(part, next(serials))
        if lock is not None:
            caller = Caller(lock)
            with caller.unlocking():
                _make_part(caller, part, before.trees, draft.trees)
    return draft


def _make_part(caller: Caller, change: Change, before: Element, after: Element) -> None:
    verb, path, argument = change
    match verb:
        case "create":
            new = after.at(path)
            _edit(caller, caller.hold(_create(caller, path, new, None)), bytes(len(new.data)), new.data)
        case "edit" | "retype" | "convert":
            _edit(caller, caller.element_at(path), before.at(path).data, after.at(path).data)
        case "method":
            element = caller.element_at(path)
            if caller.lock.call(operations.modify_ip, Inode(0, vp=False), element, 0) is None:
                raise NoQuorumError("modify_ip has reported an error")
            caller.write(operations.setmethod_check, caller.focused(element), argument)
        case "resize":
            caller.write(operations.resize, None, *caller.find(path), argument, 0)
        case "delete":
            caller.write(operations.delete, *caller.find(path), argument)
        case "snapshot":
            caller.write(operations.snapshot, caller.element_at(path), argument)
        case "rename" | "attach":
            moved = before.at(path)
            parent, element = caller.find(path)
            caller.write(operations.delete, parent, element, 0)
            if verb == "attach":
                _create(caller, argument, moved, element)
            else:
                parent, _ = caller.look_up(argument)
                caller.write(operations.rename, parent, element, _flags_for(moved), (argument[-1], moved.keybits))


def _flags_for(element: Element) -> int:
    return Insert.PFSROOT if element.flags else 0


def _create(caller: Caller, path: Path, new: Element, supplied: Cluster | None) -> Cluster:
    parent, _ = caller.look_up(path)
    fields = path[-1], new.keybits, new.type, len(new.data), _flags_for(new)
    error, created = caller.lock.call(operations.create, None, parent, supplied, *fields)
    return caller.focused(None if error else created)


def _edit(caller: Caller, cluster: Cluster, old: bytes, new: bytes) -> None:
    """Write the bytes that differ. The model does not know the others if they belong to one node."""
    caller.write(operations.modify, cluster, 0)
    data = deref(caller.lock.call(operations.wdata, cluster).data)
    for offset, byte in enumerate(new):
        if byte != old[offset]:
            data[offset] = byte
    caller.write(operations.modsync, cluster)
