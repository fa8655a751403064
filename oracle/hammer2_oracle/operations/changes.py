"""Compute an operation's changes by comparing the state before and after it.

Each step of an operation trace lists only the chains, clusters, inodes and marks that it has changed. ``Watch``
produces that list from the live objects. The *record format* is that of ``record``, in which objects refer to each
other by number. Snapshots are plain tuples, and only those that differ are converted.
"""

import operator
from collections.abc import Mapping, Sequence
from functools import lru_cache
from itertools import zip_longest
from operator import attrgetter
from typing import Any, Final, NamedTuple, Protocol

from msgspec import UNSET

from hammer2_cluster.original.objects import Chain, Cluster, Inode, Pfs
from hammer2_oracle.operations.record import CHAIN_FIELDS, ChainChange, ChainRecord, ClusterRecord, Runs, State
from hammer2_oracle.operations.recorded import number, pack
from hammer2_spec.vocabulary import INODE_BYTES

type Fields = tuple[Any, ...]
"""The fields of a chain or cluster in record order, with objects in place of numbers."""

_POINTERS: Final = frozenset({"parent", "pmp"})
_BYTES: Final = CHAIN_FIELDS.index("bytes")

_chain_fields = attrgetter(
    "bref.type", "bref.methods", "bref.copyid", "bref.keybits", "bref.vradix", "bref.flags",
    "bref.key", "bref.mirror_tid", "bref.modify_tid", "bref.data_off",
    "bytes", "flags", "error", "parent", "hmp", "pmp", "refs", "locks",
)  # fmt: skip
_cluster_fields = attrgetter("pmp", "refs", "flags", "nchains", "focus", "error", "ddflag")


class Seen(Protocol):
    """A state that can be observed."""

    @property
    def chains(self) -> Sequence[Chain]:
        """The chains by number."""

    @property
    def clusters(self) -> Mapping[int, Cluster]:
        """The live clusters by number."""

    @property
    def inodes(self) -> Sequence[Inode]:
        """The inodes by number."""

    @property
    def pmps(self) -> Sequence[Pfs]:
        """The PFSs by number."""

    @property
    def freed(self) -> Sequence[int]:
        """The freed clusters, including at least those since the last observation."""


class Chains(NamedTuple):
    """A snapshot of all chains."""

    fields: list[Fields]
    """Each chain's fields except its data."""
    data: list[bytes | None]

    def differing(self, was: "Chains") -> list[int]:
        """List the chains that are new or changed."""
        if self == was:
            return []
        same = (
            map(operator.eq, self.fields, was.fields, strict=False),
            map(operator.is_, self.data, was.data, strict=False),
        )
        old = [n for n, (fields, data) in enumerate(zip(*same, strict=True)) if not (fields and data)]
        return [*old, *range(len(was.fields), len(self.fields))]

    def record(self, n: int) -> ChainRecord:
        """Return the record of a chain."""
        return ChainRecord(*self._whole(n))

    def records(self) -> list[ChainRecord]:
        """Return the records of all chains."""
        return [*map(self.record, range(len(self.fields)))]

    def _whole(self, n: int) -> list[Any]:
        *plain, parent, hmp, pmp, refs, locks = self.fields[n]
        return [*plain, number(parent), hmp, number(pmp), refs, locks, self.data_record(n)]

    def data_record(self, n: int) -> Runs | None:
        """Return a chain's data in record format."""
        data = self.data[n]
        return None if data is None else _packed(data[: max(INODE_BYTES, self.fields[n][_BYTES])])

    def change(self, n: int, was: "Chains") -> ChainChange:
        """Return a chain's changed fields, or all fields of a new chain."""
        if n >= len(was.fields):
            return ChainChange(*self._whole(n))
        pairs = zip(CHAIN_FIELDS, self.fields[n], was.fields[n], strict=False)
        change = ChainChange(**{name: written(name, new) for name, new, old in pairs if new != old})
        if self.data[n] is not was.data[n]:
            change.data = self.data_record(n)
        return change


def look(chains: Sequence[Chain], was: Chains | None = None) -> Chains:
    """Take a snapshot of chains. Unchanged data shares its object with the previous snapshot."""
    kept = zip_longest((chain.data for chain in chains), was.data if was else ())
    data = [None if now is None else before if now == before else bytes(now) for now, before in kept]
    return Chains([*map(_chain_fields, chains)], data)


class Watch:
    """Reports the changes to a state between observations."""

    def __init__(self, world: Seen) -> None:
        self.world: Final = world
        self.chains = look(world.chains)
        """The latest snapshot."""
        self._clusters = self._see_clusters()
        self._inodes = self._see_inodes()
        self._marks = {n: sorted(pfs.behind) for n, pfs in enumerate(world.pmps)}

    def _see_clusters(self) -> dict[int, Fields]:
        return {number: _see_cluster(cluster) for number, cluster in self.world.clusters.items()}

    def _see_inodes(self) -> list[int]:
        return [inode.flags for inode in self.world.inodes]

    def changed_marks(self) -> dict[int, list[int]]:
        """Return the marks of each PFS that has others than at the previous call of ``changes``."""
        now = (sorted(pfs.behind) for pfs in self.world.pmps)
        return {n: marks for n, marks in enumerate(now) if marks != self._marks[n]}

    def changes(self) -> State:
        """Return the changes since the previous call."""
        was = self.chains
        clusters = self._see_clusters()
        chains = look(self.world.chains, was)
        inodes = self._see_inodes()
        marks = self.changed_marks()
        state = State(
            {n: _record_of_cluster(seen) for n, seen in clusters.items() if seen != self._clusters.get(n)} or UNSET,
            sorted(n for n in self.world.freed if n in self._clusters) or UNSET,
            {n: chains.change(n, was) for n in chains.differing(was)} or UNSET,
            {n: new for n, (new, old) in enumerate(zip(inodes, self._inodes, strict=True)) if new != old} or UNSET,
            marks or UNSET,
        )
        self._clusters = clusters
        self.chains = chains
        self._inodes = inodes
        self._marks |= marks
        return state


def written(name: str, value: Any) -> Any:  # noqa: ANN401 - any field
    """Convert a field to record format."""
    return number(value) if name in _POINTERS else value


@lru_cache(256)
def _packed(data: bytes) -> Runs:
    return pack(data)


def cluster_record(cluster: Cluster) -> ClusterRecord:
    """Return the record of a cluster."""
    return _record_of_cluster(_see_cluster(cluster))


def _see_cluster(k: Cluster) -> Fields:
    return (*_cluster_fields(k), [item.chain for item in k.array], [item.cache_index for item in k.array])


def _record_of_cluster(seen: Fields) -> ClusterRecord:
    pmp, refs, flags, nchains, focus, error, ddflag, slots, cache = seen
    return ClusterRecord(
        number(pmp), refs, flags, nchains, number(focus), error, ddflag, [number(chain) for chain in slots], cache
    )
