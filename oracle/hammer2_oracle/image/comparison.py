"""Compare the replicas of a PFS path by path: content, metadata, and the result of the vote.

The vote does not look at content or metadata, so replicas can agree in the vote and still differ. The quorum here
consists of those winners of the vote that are also equal in both.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import combinations
from typing import Final, NamedTuple

from hammer2_models.upstream.vote.constants import VOTERS
from hammer2_models.upstream.vote.repairs import REPAIRED, UPSTREAM
from hammer2_oracle.image.ballot import Answer, Copy, look_up
from hammer2_oracle.image.errors import Damage
from hammer2_oracle.image.layout import FIRST_INODE
from hammer2_oracle.image.membership import Membership, membership
from hammer2_oracle.image.partitions import Location
from hammer2_oracle.image.pfs import Entry, Lost, Pfs
from hammer2_oracle.image.reader import Image

KINDS: Final = {
    "conflict": "equal tids, different content",
    "damaged": "unreadable on some node",
    "changed": "different content",
    "removed": "on node 0, missing on another",
    "added": "missing on node 0",
    "metadata": "same content, different metadata",
}
"""The kinds of difference, worst first."""
ROOT_FIELDS: Final = ("mode", "uid", "gid", "uflags")
"""Each node creates its own PFS root, so the times of the roots differ in a healthy cluster."""
FIELDS: Final = (*ROOT_FIELDS, "inum", "nlinks", "mtime", "ctime", "btime")


class Difference(NamedTuple):
    """A path on which the replicas do not agree. Nodes are numbered in the order of the images, from 0."""

    path: str
    kind: str
    fields: list[str]
    quorum: list[int]
    """The masters whose equal, undamaged copies won the repaired vote, or that agree on the path's absence."""
    states: list[str]
    copies: list[Copy]
    upstream: Answer
    repaired: Answer

    @property
    def votes_differ(self) -> bool:
        """Whether the two votes give different codes or read different versions."""
        first, second = (
            (ballot.code, None if ballot.focus is None else _version(self.copies[ballot.focus]))
            for ballot in (self.upstream, self.repaired)
        )
        return first != second


@dataclass
class Comparison:
    """The result of ``compare``."""

    cluster: Membership
    paths: int = 0
    differences: list[Difference] = field(default_factory=list)
    interrupted: bool = False
    locations: dict[int, list[Location]] = field(default_factory=dict)
    """By the index of the image: the partitions that were read, and the damage to their disks."""
    warnings: list[str] = field(default_factory=list)
    """Faults of a replica that change no file, and therefore do not count as disagreement."""
    may_be_outdated: bool = False
    """Whether an image was read under an older header that was not chosen, because a newer one may be damaged."""

    @property
    def unnoticed(self) -> list[int]:
        """The nodes that differ although their root has the quorum's tid, so that no pass looks below it."""
        trusted = [*self.cluster.at_quorum_tid()]
        return sorted({node for difference in self.differences for node in _dissenters(difference, trusted)})

    @property
    def agree(self) -> bool | None:
        """Whether the replicas agree; None if an interrupted or outdated comparison found no difference."""
        if self.differences or self.cluster.problems:
            return False
        return None if self.interrupted or self.may_be_outdated else True


def compare(images: Sequence[Image], pfs: str | None = None, nmasters: int | None = None) -> Comparison:
    """Compare a PFS across its 2 to 8 members. Ctrl-C returns the differences so far. Raise ImageError."""
    result = Comparison(cluster := membership(images, pfs, nmasters))
    result.locations = {index: image.locations for index, image in enumerate(images)}
    result.may_be_outdated = any(image.volume.may_be_outdated for image in images)
    try:
        for path, copies in _merged([images[index] for index in cluster.images], cluster.members):
            result.paths += 1
            if kind := _kind(copies):
                result.differences.append(_difference(path, kind, copies, cluster))
        result.warnings += _low_counters(cluster)
        if not result.unnoticed:
            result.warnings += _stale_root_times(cluster)
    except KeyboardInterrupt:
        result.interrupted = True
    return result


def _dissenters(difference: Difference, nodes: list[int]) -> list[int]:
    """Select the nodes whose copy is damaged, or differs from the quorum's or, without one, from each other's."""
    copies = difference.copies
    references = {_version(copies[node]) for node in difference.quorum or nodes if not copies[node].damage}
    return [node for node in nodes if references != {_version(copies[node])}]


def _low_counters(cluster: Membership) -> Iterator[str]:
    for node, pfs in enumerate(cluster.members):
        if pfs and (highest := pfs.highest_inode()) >= max(pfs.inode_counter + 1, FIRST_INODE):
            yield (
                f"node {node} has inode {highest}, but its inode counter (pfs_inum) is {pfs.inode_counter}; "
                "written alone, it would reuse inode numbers (R07)"
            )


def _stale_root_times(cluster: Membership) -> Iterator[str]:
    """Compare the roots that have entries. The write or the pass that made an entry should also have set the time."""
    times = {node: pfs.root.inode.mtime for node, pfs in cluster.at_quorum_tid().items() if not pfs.empty}
    votes = Counter(time for node, time in times.items() if cluster.types[node] in VOTERS)
    if max(votes.values(), default=0) < cluster.quorum:
        return
    for node, time in times.items():
        if votes[time] < cluster.quorum:
            yield f"the root of node {node} has the quorum's tid but another mtime; resynchronization will never notice"


def _merged(images: Sequence[Image], members: list[Pfs | None]) -> Iterator[tuple[str, list[Copy]]]:
    """Walk all replicas together, one directory at a time."""
    seen: list[set[int]] = [set() for _ in members]
    roots = [
        _copy(pfs, pfs.root) if pfs else Copy(damage=next(iter(image.lost), None))
        for image, pfs in zip(images, members, strict=True)
    ]
    stack = [("/", roots)]
    while stack:
        path, copies = stack.pop()
        listings = [_listing(*copy) for copy in zip(members, copies, seen, strict=True)]
        yield path, [copy._replace(damage=copy.damage or gap) for copy, (_, gap) in zip(copies, listings, strict=True)]
        children = sorted({child for found, _ in listings for child in found}, reverse=True)
        stack += [(child, [found.get(child, Copy(damage=gap)) for found, gap in listings]) for child in children]


def _listing(pfs: Pfs | None, parent: Copy, seen: set[int]) -> tuple[dict[str, Copy], Damage | None]:
    """Return the children by path, and any damage that may hide others."""
    if not (pfs and parent.entry):
        return {}, parent.damage
    found = list(pfs.listdir(parent.entry, seen)) if parent.entry.inode.kind == "directory" else []
    gap = next((entry.damage for entry in found if isinstance(entry, Lost) and not entry.dirent), None)
    return {entry.path: _copy(pfs, entry) for entry in found if entry.dirent}, gap


def _copy(pfs: Pfs, found: Entry | Lost) -> Copy:
    if isinstance(found, Lost):
        return Copy(found.dirent, damage=found.damage)
    try:
        return Copy(found.dirent, found, pfs.fingerprint(found))
    except Damage as damage:
        return Copy(found.dirent, found, damage=damage)


def _metadata(copy: Copy) -> dict[str, object]:
    if not copy.entry:
        return {}
    fields = {name: getattr(copy.entry.inode, name) for name in (FIELDS if copy.dirent else ROOT_FIELDS)}
    key = copy.dirent.ref.key if copy.dirent else None
    return fields | {"modify_tid": copy.tids[1], "dirent_tid": copy.tids[0], "dirent_key": key}


def _version(copy: Copy) -> tuple[object, ...]:
    return copy.content, bool(copy.damage), *_metadata(copy).values()


def _conflict(first: Copy, second: Copy) -> bool:
    return (
        bool(first.content and second.content) and first.content != second.content and first.tids[1] == second.tids[1]
    )


def _kind(copies: list[Copy]) -> str | None:
    if any(_conflict(*pair) for pair in combinations(copies, 2)):
        return "conflict"
    if any(copy.damage for copy in copies):
        return "damaged"
    if len({copy.content for copy in copies if copy.entry}) > 1:
        return "changed"
    if not all(copy.entry for copy in copies):
        return "removed" if copies[0].entry else "added"
    return "metadata" if len(set(map(_version, copies))) > 1 else None


def _difference(path: str, kind: str, copies: list[Copy], cluster: Membership) -> Difference:
    upstream, repaired = (look_up(copies, cluster.types, cluster.nmasters, repairs) for repairs in (UPSTREAM, REPAIRED))
    present = [_metadata(copy) for copy in copies if copy.entry]
    fields = [name for name in (present[0] if present else ()) if len({entries[name] for entries in present}) > 1]
    quorum = _quorum(copies, repaired, cluster)
    states = [_state(copy, copies[quorum[0]] if quorum else None, copies) for copy in copies]
    return Difference(path, kind, fields, quorum, states, copies, upstream, repaired)


def _quorum(copies: list[Copy], answer: Answer, cluster: Membership) -> list[int]:
    """Keep those winners of the vote that also have equal content and metadata, which the vote does not look at."""
    winners = [node for node, copy in enumerate(copies) if not copy.entry] if answer.code == "ENOENT" else answer.valid
    voters = [
        node for node in winners if cluster.types[node] in VOTERS and cluster.members[node] and not copies[node].damage
    ]
    support = Counter(_version(copies[node]) for node in voters)
    return [node for node in voters if support[_version(copies[node])] >= cluster.quorum]


def _state(copy: Copy, agreed: Copy | None, copies: list[Copy]) -> str:
    if copy.damage:
        return "damaged"
    if not copy.entry:
        return "missing"
    if agreed and _version(copy) == _version(agreed):
        return "current"
    if agreed and not agreed.entry:
        return "extra"
    if any(_conflict(copy, other) for other in copies):
        return "conflicting"
    own = copy.tids[::-1]
    reference = max(copy.tids[::-1] for copy in ([agreed] if agreed else copies))
    if own != reference:
        return "behind" if own < reference else "ahead"
    return "different" if agreed else "newest"
