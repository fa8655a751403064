"""Callers that take no guard, which test the port itself.

A guard hides the order in which an operation locks the same chains again.
"""

from types import ModuleType
from typing import Any

from hammer2_plain import accessors, ascent, locking, lookups, snapshots
from hammer2_plain.structures import Below, Chain, Cluster
from hammer2_proofs.threads.chain_locks import ChainLocks
from hammer2_proofs.threads.lock_order import Mode
from hammer2_proofs.threads.schedules import Schedule
from hammer2_proofs.threads.tree import Node, Tree
from hammer2_spec.vocabulary import KEY_MAX, Lookup, Resolve


class UncheckedLocks(ChainLocks):
    """Locks in any order."""

    def check_the_order(self, chain: Chain, mode: Mode) -> None:
        """Let a wrong order go on, so that only its harm fails a run."""


class Unchecked(Tree):
    """A tree with those locks."""

    locks_type = UncheckedLocks

    def __init__(self, nodes: tuple[Node, ...], schedule: Schedule) -> None:
        super().__init__(nodes, schedule)
        self.locks = self.locks_type(schedule, self.pfs, self.path_of)


class OnlyShared(Unchecked):
    """A tree for searches with Lookup.SHARED."""

    def chain_lock(self, chain: Chain, how: int) -> None:
        """Fail the run at an exclusive lock."""
        if not how & Resolve.SHARED:
            self.schedule.fail(f"a shared search locks {chain} exclusively")
        super().chain_lock(chain, how)


class Unguarded:
    """Replacements for the functions of examples/repaired/callers.py that have these names."""

    def __init__(self, callers: ModuleType) -> None:
        self.callers = callers

    def lock_with_parent(self, held: Any, file: Cluster) -> tuple[Cluster, Cluster]:
        """Lock the file first."""
        cluster = held.add(lookups.lookup_init(held.below, file, 0))
        return held.add(ascent.parent(held.below, cluster)), cluster

    def snapshot(self, below: Tree, name: str) -> None:
        """Lock only the root."""
        with self.callers.Held(below) as held:
            self.callers.check(snapshots.snapshot(below, held.add(lookups.lookup_init(below, below.root, 0)), name))

    def scan(self, below: Below, directory: Cluster, key_beg: int, flags: int) -> list[int]:
        """Search with the only cluster that has the directory locked."""
        keys = []
        with self.callers.Held(below) as held:
            cparent = held.add(lookups.lookup_init(below, directory, flags))
            entry, key_next = lookups.lookup(below, cparent, 0, key_beg, KEY_MAX, flags)
            while entry is not None:
                keys.append(accessors.bref(entry).key)
                entry, key_next = lookups.next(below, cparent, entry, key_next, key_next, KEY_MAX, flags)
            self.callers.check(cparent.error)
        return keys

    def lookup(self, below: Below, directory: Cluster, key: int) -> bytes | None:
        """Leave the indirect block of key 0 for the directory, in a cluster that has a second reference."""
        with self.callers.Held(below) as held:
            cparent = held.add(locking.copy(below, directory))
            self.callers.check(locking.lock(below, cparent, Resolve.ALWAYS | Resolve.SHARED | Resolve.NOREF))
            locking.ref(below, cparent)
            held.add(cparent)
            held.release(self.callers.find_existing(held, cparent, 0, Lookup.SHARED))
            found = self.callers.find(held, cparent, key, Lookup.SHARED)
            return None if found is None else self.callers.data_of(found)


VARIANTS: dict[str, tuple[tuple[str, ...], type[Tree]]] = {
    "unguarded": (("lock_with_parent", "snapshot", "scan"), Unchecked),
    "second-lookup": (("lookup",), Unchecked),
    "only-shared": (("lookup",), OnlyShared),
}
"""The functions that each variant of a scenario replaces, and its chain layer."""


def apply_variant(variant: str, callers: ModuleType) -> type[Tree]:
    """Replace functions in a module of the shipped callers, and return the chain layer for them."""
    names, layer = VARIANTS[variant]
    vars(callers).update({name: getattr(Unguarded(callers), name) for name in names})
    return layer
