"""Apply each change to a few small trees, while one of three masters misses it or alone has it.

After each commit, and after the resync of that master, the disks must equal the model.
"""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cache
from itertools import count
from math import ceil
from random import Random
from typing import Final, NamedTuple

from hammer2_cluster.reference import FILE_NAME, Lock, NodeState, Phase, ReferenceCluster, UnknownOutcomeError
from hammer2_cluster.reference.disk import Image
from hammer2_cluster.reference.inspection import ClusterOnImages, StrictCluster, disks_of, miscounts_of, trees_of
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import expect
from hammer2_proofs.original.interleavings.cluster.trees.calls import EQUALS_THE_MODEL, make
from hammer2_proofs.original.interleavings.cluster.trees.choices import LABELS, SMALL_TREES, SPECIAL_KEYS, changes_of
from hammer2_proofs.original.interleavings.cluster.trees.model import (
    ROOT,
    Change,
    Draft,
    Element,
    differences,
    first_version,
    is_within,
)
from hammer2_proofs.original.interleavings.cluster.trees.reading import trees_in
from hammer2_proofs.original.interleavings.failures import Failure, failure_of
from hammer2_proofs.original.interleavings.invariants import HEALING, violation

ABSENT: Final = 0
"""It becomes the focus after its resync."""
OTHERS: Final = (1, 2)
MASTERS: Final = (ABSENT, *OTHERS)
SERIALS_OF_A_START: Final = 100
MISSED_OF_A_KIND: Final = 8

Commit = Sequence[Change]


class Start(NamedTuple):
    """The changes that build a first tree, each in one commit, and the further keys that its changes use."""

    changes: Sequence[Change]
    special_keys: Sequence[int] = ()


def _plant(name: str) -> Change:
    return Change("plant", (ROOT,), name)


_SNAPSHOTS: Final = [Change("snapshot", (ROOT,), label) for label in LABELS]
STARTS: Final = {
    **{name: Start([_plant(name)]) for name in SMALL_TREES if name not in ("one file", "three levels")},
    "special keys": Start([_plant("one file")], SPECIAL_KEYS),
    "a deep snapshot": Start([_plant("three levels"), _SNAPSHOTS[0]]),
    "two snapshots": Start([_plant("one file"), *_SNAPSHOTS]),
}
_NESTED_STARTS: Final = ("twin directories", "an indirect block", "a deep snapshot")
_AFFECTING_A_SUBTREE: Final = ("snapshot", "rename", "delete", "method")
_EDITS: Final = ("edit", "retype", "convert")
"""These verbs call the same operations."""


class Case(NamedTuple):
    """A first tree, and the commits that follow in this order."""

    start: str
    before: Sequence[Commit] = ()
    """All masters have these."""
    lost: Sequence[Commit] = ()
    """At most one, which only the absent master stores."""
    missed: Sequence[Commit] = ()
    after: Sequence[Commit] = ()
    """These follow the resync."""
    links: bool = False

    def __repr__(self) -> str:
        stages = [f"{stage}={commits!r}" for stage, commits in self._asdict().items() if commits]
        return f"Case({', '.join(stages)})"

    def run(self) -> None:
        """Raise AssertionError if the cluster differs from the model."""
        with self.before_the_resync() as run:
            run.cluster.reconnect(ABSENT)
            run.cluster.resync(ABSENT)
            run.require_health()
            for changes in self.after:
                run.commit(changes, MASTERS)
                run.require_health()

    @contextmanager
    def before_the_resync(self) -> Iterator["Run"]:
        """Make the commits that precede the return of the absent master."""
        images, trees = _built(self.start)
        with ClusterOnImages(images, masters=len(MASTERS), clients=1, links=self.links) as cluster:
            run = Run(cluster, trees, count(SERIALS_OF_A_START))
            for changes in self.before:
                run.commit(changes, MASTERS)
            for changes in self.lost:
                run.lose(changes)
            if not self.lost:
                cluster.fail(ABSENT)
            for changes in self.missed or [()]:  # an empty commit decides against a lost one
                run.commit(changes, OTHERS)
            yield run

    def failure(self) -> Failure | None:
        """Run the case, and return its failure, if any."""
        return failure_of(self.run, f"from {__name__} import Case\n{self!r}.run()")


class Run:
    """A cluster, and the model of its last commit."""

    def __init__(self, cluster: ReferenceCluster, trees: Element, serials: Iterator[int]) -> None:
        self.cluster: Final = cluster
        self._serials: Final = serials
        self.trees = trees

    def commit(self, changes: Commit, nodes: Iterable[int]) -> None:
        """Commit changes, and require them on these nodes."""
        self.trees = self._lock_and_make(changes)
        self.cluster.locks[0].unlock()
        self.require(self.trees, nodes, "a commit")

    def commit_beside_a_reader(self, changes: Commit) -> None:
        """Commit changes while a read-only lock on the file makes the first master late."""
        with self.cluster.lock_read_only(client=1):
            lock = self.cluster.lock_directory()
            lock.read(FILE_NAME)
            expect(self.cluster.late_nodes, [ABSENT])
            self.trees = self._make(lock, changes)
            lock.unlock()
            self.require(self.trees, OTHERS, "a commit")

    def fail_beside_a_reader(self, changes: Commit) -> None:
        """Let a commit fail before any master has stored it. The changes reach the late one after their session."""
        cluster = self.cluster
        with cluster.lock_read_only(client=1):
            lock = cluster.lock_directory()
            lock.read(FILE_NAME)
            self._make(lock, changes)
            cluster.fail(OTHERS[1])
            with suppress(UnknownOutcomeError):
                lock.unlock()
            cluster.reconnect(OTHERS[1])
        tids = [node.tid for node in cluster.nodes]
        expect(cluster.resolve().quorum, tuple(node for node in MASTERS if tids.count(tids[node]) > 1))
        for node in 2 * MASTERS:
            cluster.resync(node)

    def lose(self, changes: Commit) -> None:
        """Store changes only on the absent master, which then crashes."""
        trees = self._lock_and_make(changes)
        for node in OTHERS:
            self.cluster.fail(node, during=Phase.BLOCKS)
        with suppress(UnknownOutcomeError):
            self.cluster.locks[0].unlock()
        self.require(trees, [ABSENT], "a commit")
        self.cluster.fail(ABSENT)
        for node in OTHERS:
            self.cluster.reconnect(node)

    def require_health(self) -> None:
        """Require that all nodes are in sync, equal and intact."""
        cluster = self.cluster
        if any(node.state is not NodeState.IN_SYNC for node in cluster.nodes):
            raise violation(HEALING, f"the nodes are {cluster.nodes}")
        self.require(self.trees, MASTERS, "the resync")
        if len({trees_of(cluster, node) for node in MASTERS}) > 1:
            raise violation("nodes_at_one_tid_agree", "the nodes differ in a tid, or in the id of a root")
        for leak in cluster.leaks():
            raise violation("unlocking_releases_everything", leak)
        for node in (ABSENT, OTHERS[0]):  # the other two have done the same
            for miscount in miscounts_of(cluster, node):
                raise violation("each_block_counts_its_references", f"node {node}, {miscount}")

    def _lock_and_make(self, changes: Commit) -> Element:
        return self._make(self.cluster.lock_directory(), changes)

    def _make(self, lock: Lock, changes: Commit) -> Element:
        draft = Draft.of(self.trees)
        for change in changes:
            draft = make(lock, draft, Change(*change), self._serials)
        return draft.trees

    def require(self, trees: Element, nodes: Iterable[int], event: str) -> None:
        """Require these trees on the disks of some nodes."""
        for node in nodes:
            for difference in differences(trees_in(disks_of(self.cluster)[node].durable), trees):
                raise violation(EQUALS_THE_MODEL, f"on node {node} after {event}, {difference}")


@cache
def _built(start: str) -> tuple[list[Image], Element]:
    """Return the disks with a first tree, and its model."""
    with StrictCluster(len(MASTERS), clients=1) as cluster:
        with cluster.lock_directory() as directory:
            directory.delete(FILE_NAME)
        run = Run(cluster, first_version(len(MASTERS)), count())
        for change in STARTS[start].changes:
            run.commit([change], MASTERS)
        return [disk.durable for disk in disks_of(cluster)], run.trees


def _draft_of(start: str) -> Draft:
    draft = Draft.of(first_version(len(MASTERS)))
    for change in STARTS[start].changes:
        draft = Draft.of(make(None, draft, change, count()).trees)
    return draft


def single_changes() -> Iterator[Case]:
    """Yield every change of every first tree, once missed and once lost."""
    for name, start in STARTS.items():
        for change in changes_of(_draft_of(name), start.special_keys):
            yield Case(name, missed=[[change]])
            yield Case(name, lost=[[change]])


def split_single_changes() -> tuple[list[Case], list[Case]]:
    """Return the single changes of the standard run, and the others.

    A *kind* is a verb in one tree or snapshot of one start. The standard run misses some changes of each kind, which
    are evenly spaced, and loses one.
    """
    alike: dict[object, list[Case]] = {}
    for case in single_changes():
        [[change]] = case.missed or case.lost
        alike.setdefault((case.start, change.verb, change.path[0], bool(case.lost)), []).append(case)
    standard, others = [], []
    for cases in alike.values():
        spacing = ceil(len(cases) / (1 if cases[0].lost else MISSED_OF_A_KIND))
        standard += cases[::spacing]
        others += [case for position, case in enumerate(cases) if position % spacing]
    return standard, others


def sampled_pairs(seed: int) -> Iterator[Case]:
    """Yield one case for each first tree, each pair of verbs, and each timing of two changes."""
    dice = Random(seed)  # noqa: S311 - a test must repeat its draws
    for name, start in STARTS.items():
        alike: dict[object, list[Case]] = {}
        draft = _draft_of(name)
        for first in changes_of(draft, start.special_keys):
            for timing, second, case in _pairs_with(name, draft, first):
                alike.setdefault((timing, first.verb, second.verb), []).append(case)
        yield from map(dice.choice, alike.values())


def related_pairs(seed: int) -> Iterator[Case]:
    """Yield one case for each two kinds of change under one lock, and each relation between their elements.

    A snapshot also meets each kind in another commit. Every third case has links.
    """
    dice = Random(seed)  # noqa: S311 - a test must repeat its draws
    alike: dict[object, list[Case]] = {}
    for name in _NESTED_STARTS:
        draft = _draft_of(name)
        firsts = list(changes_of(draft))
        dice.shuffle(firsts)
        for first in {(change.verb, change.path): change for change in firsts}.values():
            for timing, second, case in _pairs_with(name, draft, first):
                if (relation := _relation(first, second)) is None:
                    continue
                kinds = tuple("edit" if change.verb in _EDITS else change.verb for change in (first, second))
                if timing == "missed together":
                    alike.setdefault((kinds, relation), []).append(case)
                elif timing in ("both missed", "lost and missed") and "snapshot" in kinds:
                    alike.setdefault(kinds, []).append(case)
    for number, cases in enumerate(alike.values()):
        yield dice.choice(cases)._replace(links=number % 3 == 0)


def outlived_elements() -> Iterator[Case]:
    """Yield a case for each small tree: a master misses it, its snapshot, and the deletion of its first element."""
    for name, sketch in SMALL_TREES.items():
        yield Case("special keys", missed=[[_plant(name)], [_SNAPSHOTS[0], Change("delete", (ROOT, min(sketch)), 0)]])


def _relation(first: Change, second: Change) -> str | None:
    """Return where the second change lies as seen from the first, unless they are independent."""
    place = first.argument if first.verb in ("rename", "attach") else first.path
    if second.path == place:
        return "at"
    if is_within(second.path, place) and first.verb in _AFFECTING_A_SUBTREE:
        return "below"
    if is_within(place, second.path) and second.verb in _AFFECTING_A_SUBTREE:
        return "above"
    return None


def _pairs_with(start: str, draft: Draft, first: Change) -> Iterator[tuple[str, Change, Case]]:
    special_keys = STARTS[start].special_keys
    changed = make(None, draft, first, count())
    for second in changes_of(changed, special_keys):
        yield "missed together", second, Case(start, missed=[[first, second]])
        yield "lost together", second, Case(start, lost=[[first, second]])
    for second in changes_of(Draft.of(changed.trees), special_keys):
        yield "both missed", second, Case(start, missed=[[first], [second]])
        yield "the second missed", second, Case(start, before=[[first]], missed=[[second]])
        yield "the first missed", second, Case(start, missed=[[first]], after=[[second]])
    for second in changes_of(draft, special_keys):
        yield "lost and missed", second, Case(start, lost=[[first]], missed=[[second]])
