"""Random histories of a tree and its snapshots, on nodes whose block tables hold only two or three entries.

With such tables, a few commits give the deep trees, the tables of many snapshots and the shared indirect blocks that
would otherwise take hundreds of elements. Each commit meets a random circumstance, such as an absent or a late master.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from enum import StrEnum
from itertools import count
from random import Random
from typing import Final, NamedTuple
from unittest.mock import patch

from hammer2_cluster.reference import NodeState
from hammer2_cluster.reference.inspection import StrictCluster
from hammer2_cluster.replication.resynchronization import snapshot_copy, tree_copy
from hammer2_cluster.storage.tree import insertion
from hammer2_proofs.original.interleavings.cluster.trees.calls import make
from hammer2_proofs.original.interleavings.cluster.trees.choices import drawn_change
from hammer2_proofs.original.interleavings.cluster.trees.model import Change, Draft, first_version
from hammer2_proofs.original.interleavings.cluster.trees.search import ABSENT, MASTERS, Commit, Run
from hammer2_proofs.original.interleavings.failures import Failure, failure_of
from hammer2_spec.vocabulary import BrefType

IN_AN_INODE: Final = 2
IN_AN_INDIRECT_BLOCK: Final = 3
EVENTS: Final = 8
MOST_COMMITS: Final = 4
MOST_CHANGES: Final = 4


class Circumstance(StrEnum):
    """What happens to some commits."""

    PLAIN = "all masters take part"
    MISSED = "one master misses them"
    LOST = "one master alone stores the first, and misses the others"
    LATE = "a reader makes one master late"
    UNDELIVERED = "the first fails while one master is late"


class Event(NamedTuple):
    """Some commits, after which all masters must be in sync again."""

    circumstance: str
    absent: int
    commits: list[Commit]


@contextmanager
def tiny_tables() -> Iterator[None]:
    """Let a write, a copy and a copied snapshot fill only the first entries of each table."""
    with (
        patch.object(
            insertion, "capacity_of", lambda kind, _: IN_AN_INDIRECT_BLOCK if kind == BrefType.INDIRECT else IN_AN_INODE
        ),
        patch.object(tree_copy, "SET_COUNT", IN_AN_INODE),
        patch.multiple(snapshot_copy, SET_COUNT=IN_AN_INODE, _INDIRECT_ENTRIES=IN_AN_INDIRECT_BLOCK),
    ):
        yield


class History(NamedTuple):
    """The events that a seed gives, up to a length."""

    seed: int
    length: int = EVENTS

    def events(self) -> Iterator[Event]:
        """Draw the events. The model alone decides which changes are possible."""
        dice = Random(self.seed)  # noqa: S311 - a test must repeat its draws
        trees, serials = first_version(len(MASTERS)), count()
        for _ in range(self.length):
            circumstance = dice.choice([*Circumstance, Circumstance.MISSED, Circumstance.MISSED])
            is_late = circumstance in (Circumstance.LATE, Circumstance.UNDELIVERED)
            commits: list[Commit] = []
            for number in range(1 if is_late else dice.randint(1, MOST_COMMITS)):
                draft = Draft.of(trees)
                changes: list[Change] = []
                for _ in range(dice.randint(1, MOST_CHANGES)):
                    changes.append(drawn_change(draft, dice, only_live=is_late))
                    draft = make(None, draft, changes[-1], serials)
                commits.append(changes)
                if number or circumstance not in (Circumstance.LOST, Circumstance.UNDELIVERED):
                    trees = draft.trees
            yield Event(
                str(circumstance), dice.choice(MASTERS) if circumstance is Circumstance.MISSED else ABSENT, commits
            )

    def run(self) -> None:
        """Raise AssertionError if the cluster differs from the model."""
        with tiny_tables(), StrictCluster(len(MASTERS), links=self.seed % 4 == 0) as cluster:
            run = Run(cluster, first_version(len(MASTERS)), count())
            for event in self.events():
                _happen(event, cluster, run)
                run.require_health()

    def failure(self) -> Failure | None:
        """Run the history, and return its failure at the least length, if any."""
        if failure_of(self.run, "") is None:
            return None
        for length in range(1, self.length + 1):
            shorter = self._replace(length=length)
            events = "".join(f"# {event}\n" for event in shorter.events())
            if failure := failure_of(shorter.run, f"{events}from {__name__} import History\n{shorter!r}.run()"):
                return failure
        raise AssertionError(f"{self!r} has failed only once, so the cluster is not deterministic")


def _happen(event: Event, cluster: StrictCluster, run: Run) -> None:
    circumstance, absent, commits = event
    present = set(MASTERS)
    match circumstance:
        case Circumstance.LATE:
            run.commit_beside_a_reader(commits[0])
            return
        case Circumstance.UNDELIVERED:
            run.fail_beside_a_reader(commits[0])
            commits = [()]
        case Circumstance.LOST:
            run.lose(commits[0])
            commits = commits[1:] or [()]  # an empty commit decides against a lost one
            present.remove(absent)
        case Circumstance.MISSED:
            cluster.fail(absent)
            present.remove(absent)
    for changes in commits:
        run.commit(changes, present)
    if cluster.nodes[absent].state is NodeState.FAILED:
        cluster.reconnect(absent)
        cluster.resync(absent)
