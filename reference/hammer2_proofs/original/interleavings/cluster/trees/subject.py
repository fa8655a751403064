"""The reference cluster as a subject whose directory is a whole tree, with the snapshots beside it.

The content of ``Target.DIRECTORY`` is then the nested dict. So all invariants of locks and disks apply to every byte.
"""

from collections.abc import Iterator
from dataclasses import replace
from itertools import count
from typing import Final

from hammer2_cluster import reference
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.membership import SOFT_TYPES
from hammer2_cluster.reference import LockState, NodeState
from hammer2_cluster.reference.inspection import disks_of
from hammer2_cluster.storage.files.catalog import MARKS
from hammer2_proofs.original.interleavings.cluster.calls import require_quorum
from hammer2_proofs.original.interleavings.cluster.subject import ReferenceSubject
from hammer2_proofs.original.interleavings.cluster.trees.calls import make
from hammer2_proofs.original.interleavings.cluster.trees.choices import SMALL_TREES, SPECIAL_KEYS, changes_of
from hammer2_proofs.original.interleavings.cluster.trees.model import BLANK, ROOT, Change, Draft, Element, Kind, walk
from hammer2_proofs.original.interleavings.cluster.trees.reading import live_tree_under, trees_in, trees_under
from hammer2_proofs.original.interleavings.subject import Answer, Feature, Lock, Node, Observation, Reply, Target

MAX_ELEMENTS: Final = 40
"""Larger trees do not grow, so that no disk becomes full."""
_GROWING: Final = ("create", "snapshot")


def _is_in_the_live_tree(change: Change) -> bool:
    return change.path[0] == ROOT and (change.verb not in ("rename", "attach") or change.argument[0] == ROOT)


class TreeSubject(ReferenceSubject):
    """The rule ``change`` takes the place of the rules on the entries, and of ``snapshot``."""

    offers = frozenset(Feature) - {Feature.ENTRIES}

    def __init__(self, cluster: reference.ReferenceCluster) -> None:
        super().__init__(cluster)
        self._serials: Final = count()
        self._drafts: Final[dict[reference.Lock, Draft]] = {}
        self._shown: Final[dict[reference.Lock, Element | None]] = {}
        """The result of each lock's scan since its last change."""
        self._choices: Final[dict[reference.Lock, tuple[Change, ...]]] = {}
        types = [node.type for node in cluster.nodes]
        self._marks: Final = [MARKS[node] for node, each in enumerate(types) if each in SOFT_TYPES]
        self.look_again()

    def look_again(self) -> Observation:
        """See ``ReferenceSubject``."""
        seen = super().look_again()
        nodes = tuple(self._with_trees(number, node) for number, node in enumerate(seen.nodes))
        self._seen = replace(seen, nodes=nodes, locks=tuple(map(self._with_scan, seen.locks)))
        return self._seen

    def _with_trees(self, number: int, node: Node) -> Node:
        if not node.contents:
            return node
        trees = trees_in(disks_of(self._cluster)[number].durable)
        return node._replace(contents=(node.contents[Target.FILE], trees), snapshots=())

    def _with_scan(self, seen: Lock) -> Lock:
        lock = self._requests[seen.client].lock
        if lock not in self._shown:
            return seen
        return seen._replace(content=self._shown[lock], changes=self._choices.get(lock, ()))

    def _change(self, client: int, change: Change) -> Answer | None:
        with self._giving_up_on_refusal(client) as lock:
            del self._shown[lock]
            self._drafts[lock] = make(lock, self._drafts[lock], Change(*change), self._serials)
        is_made = lock.state is LockState.HELD
        return Answer(Reply.MODIFIED, client, self._drafts[lock].trees, Target.DIRECTORY) if is_made else None

    def _list_directories(self) -> None:
        for client, request in self._requests.items():
            is_held = request.target is Target.DIRECTORY and request.lock.state is LockState.HELD
            if is_held and request.lock not in self._shown:
                with self._giving_up_on_refusal(client) as lock:
                    self._scan(lock)
                    require_quorum(lock)

    def _scan(self, lock: reference.Lock) -> None:
        """The way to the snapshots takes an exclusive lock on every node, so another lock can block it."""
        if lock.shared:
            self._shown[lock] = trees_under(lock) if self._is_alone(lock) else None
            return
        is_blocked = any(other.state is LockState.HELD for other in self._cluster.locks if other is not lock)
        trees = self._shown[lock] = self._with_unread_snapshots(lock) if is_blocked else trees_under(lock)
        changes = self._changes_of(self._drafts.setdefault(lock, Draft.of(trees)))
        self._choices[lock] = tuple(filter(_is_in_the_live_tree, changes) if is_blocked else changes)

    def _with_unread_snapshots(self, lock: reference.Lock) -> Element:
        live = live_tree_under(lock)
        if lock in self._drafts:
            return self._drafts[lock].trees.with_element((ROOT,), live)
        return trees_in(disks_of(self._cluster)[deref(lock.focus)].durable).with_element((ROOT,), live)

    def _is_alone(self, lock: reference.Lock) -> bool:
        is_copying = any(node.state is NodeState.RESYNCING for node in self._cluster.nodes)
        return self._cluster.locks == [lock] and not (is_copying or self._cluster.late_nodes)

    def _changes_of(self, draft: Draft) -> Iterator[Change]:
        elements = dict(walk(draft.trees))
        may_grow = len(elements) < MAX_ELEMENTS
        for path, element in elements.items() if may_grow else ():
            if path and element.kind is Kind.DIRECTORY:
                yield from (Change("plant", path, name) for name in SMALL_TREES)
        for change in changes_of(draft, SPECIAL_KEYS):
            if (may_grow or change.verb not in _GROWING) and not self._may_cover_a_mark(change, draft.trees):
                yield change

    def _may_cover_a_mark(self, change: Change, trees: Element) -> bool:
        """The model lacks the marks, which snapshots and moves can take to any table."""
        if change.verb == "create":
            key, keybits = change.path[-1], BLANK[change.argument].keybits
        elif change.verb in ("rename", "attach"):
            key, keybits = change.argument[-1], trees.at(change.path).keybits
        else:
            return False
        return any(mark >> keybits == key >> keybits for mark in self._marks)
