"""Change a tree whose block tables differ between the masters, while a reader makes one of them late.

No node fails, so all must end in sync and equal to the model, without a resync.
"""

from collections.abc import Iterator
from functools import cache
from itertools import count
from random import Random
from typing import Final, NamedTuple

from hammer2_cluster.reference.disk import Image
from hammer2_cluster.reference.inspection import ClusterOnImages, StrictCluster, disks_of
from hammer2_proofs.original.interleavings.cluster.trees.calls import make
from hammer2_proofs.original.interleavings.cluster.trees.choices import changes_of
from hammer2_proofs.original.interleavings.cluster.trees.model import (
    BLOCK_BITS,
    ROOT,
    Change,
    Draft,
    Element,
    Kind,
    first_version,
    is_within,
)
from hammer2_proofs.original.interleavings.cluster.trees.search import MASTERS, SERIALS_OF_A_START, Commit, Run
from hammer2_proofs.original.interleavings.failures import Failure, failure_of
from hammer2_spec.vocabulary import SET_COUNT

_DIRECTORY: Final = (ROOT, 1 << 32)
_FILE: Final = (ROOT, 2 << 32)
_ENTRIES: Final = [Change("create", (*_DIRECTORY, key), Kind.SMALL) for key in range(SET_COUNT + 1)]
_BLOCKS: Final = [Change("create", (*_FILE, key << BLOCK_BITS), Kind.BLOCK) for key in range(SET_COUNT + 1)]
_GROWTH: Final = [Change("create", _DIRECTORY, Kind.DIRECTORY), Change("create", _FILE, Kind.FILE), *_ENTRIES, *_BLOCKS]
_SHRINKING: Final = [Change("delete", change.path, 0) for change in (_ENTRIES[-1], *_BLOCKS[1:])]
"""A copy of the rest needs no indirect block. One more entry needs one, and one deletion empties the file."""
_OF_TABLES: Final = ("create", "delete", "rename", "convert")


class UnevenCase(NamedTuple):
    """The changes of one commit."""

    changes: Commit
    copied: int
    """The master that has got the tree by a resync, and so has no indirect blocks."""
    links: bool

    def run(self) -> None:
        """Raise AssertionError if the cluster differs from the model."""
        images, trees = _built(self.copied)
        with ClusterOnImages(images, masters=len(MASTERS), links=self.links) as cluster:
            run = Run(cluster, trees, count(SERIALS_OF_A_START))
            run.commit_beside_a_reader(self.changes)
            run.require_health()

    def failure(self) -> Failure | None:
        """Run the case, and return its failure, if any."""
        return failure_of(self.run, f"from {__name__} import UnevenCase\n{self!r}.run()")


@cache
def _built(copied: int) -> tuple[list[Image], Element]:
    with StrictCluster(len(MASTERS), clients=1) as cluster:
        run = Run(cluster, first_version(len(MASTERS)), count())
        cluster.fail(copied)
        for changes in (_GROWTH, _SHRINKING):
            run.commit(changes, set(MASTERS) - {copied})
        cluster.reconnect(copied)
        cluster.resync(copied)
        return [disk.durable for disk in disks_of(cluster)], run.trees


def _after(draft: Draft, changes: Commit) -> Draft:
    for change in changes:
        draft = make(None, draft, change, count())
    return draft


def uneven_cases(seed: int) -> Iterator[UnevenCase]:
    """Yield a case for each verb in each of the two tables, and for each way in which a second change undoes one."""
    draft = Draft.of(_after(Draft.of(first_version(len(MASTERS))), [*_GROWTH, *_SHRINKING]).trees)
    alike: dict[object, list[Commit]] = {}
    for first in changes_of(draft):
        place = first.argument if first.verb in ("rename", "attach") else first.path
        if not (is_within(place, _DIRECTORY) or is_within(place, _FILE)):
            continue
        alike.setdefault((first.verb, place[:2]), []).append([first])
        if first.verb not in _OF_TABLES or place in (_DIRECTORY, _FILE):
            continue
        is_free = place[-1] not in draft.trees.at(place[:-1]).below
        for second in changes_of(_after(draft, [first])):
            kind = first.verb, place[:2], second.verb
            if second.verb == "convert" and second.path == place[:-1]:
                alike[kind] = [[first, second]]
                alike[kind, "and back"] = [[first, second, second, Change("create", place, str(Kind.BLOCK))]]
            elif is_free and second.verb in ("delete", "rename") and second.path == place:
                alike.setdefault(kind, []).append([first, second])
    for snapshot in (change for change in changes_of(draft) if change.verb == "snapshot" and change.path == (ROOT,)):
        alike["a snapshot of a changed table"] = [[Change("delete", _FILE, 0), snapshot]]
    dice = Random(seed)  # noqa: S311 - a test must repeat its draws
    for commits in alike.values():
        for copied in (MASTERS[0], MASTERS[-1]):
            yield UnevenCase(dice.choice(commits), copied, links=dice.randrange(3) == 0)
