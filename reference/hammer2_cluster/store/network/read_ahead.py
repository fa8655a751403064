"""Fetch the blocks that a mount and a lookup will read, from all served nodes at once.

A mount reads one block of one node at a time, which costs a round trip each. Here all nodes' trees are walked side by
side, in regions of 64 KiB, because the blocks of a commit lie close together. The walk only fills the caches, under
the nodes' locks. It decides nothing, and leaves every fault to the reads that follow.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from concurrent.futures import Future
from typing import Final, NamedTuple

from hammer2_cluster.core import timing
from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.storage.device.device import MAX_BLOCK_BYTES, Extent
from hammer2_cluster.storage.device.queued import QueuedDevice, wait_for_queues
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.block_table import BlockTable
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.check_codes import matches
from hammer2_cluster.storage.tree.freemap import is_an_extent
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_cluster.storage.tree.layout import (
    HEADER_BYTES,
    HEADER_COUNT,
    LEAF_BYTES,
    NODE_BYTES,
    RESERVED_BYTES,
    header_offset,
)
from hammer2_cluster.storage.tree.volume import table_of
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, VolumeHeader
from hammer2_spec.vocabulary import BLOCKREF_BYTES, DIRHASH_LOMASK, MAXCLUSTER, SET_COUNT, BrefType

_TOP_BLOCKS: Final = 3
"""The super-root, the root and its first table. Most commits rewrite them, in space that earlier ones have freed."""
_GUESSES: Final = 5
_SUPER_ROOT, _ROOT, _FILE = range(1, 4)
"""The number of inodes on the path to each."""


class Lookup(NamedTuple):
    """A file that is about to be read."""

    name: bytes
    max_bytes: int
    """The content of a larger file is not fetched."""


class _Step(NamedTuple):
    """A block to visit."""

    entry: Entry
    inodes_above: int = 0


def _region_of(offset: int) -> Extent:
    return Extent(offset - offset % MAX_BLOCK_BYTES, MAX_BLOCK_BYTES)


def _has_name(entry: Entry, name: bytes) -> bool:
    return entry.key <= dirhash(name) | DIRHASH_LOMASK and dirhash(name) <= entry.last


class _Walk:
    """The way through one node's cache, from its headers to a file."""

    def __init__(self, queue: QueuedDevice, lookup: Lookup | None) -> None:
        self._queue: Final = queue
        self._lookup: Final = lookup
        self.regions: Final[list[Extent]] = []
        """The region of each inode and table that was visited, from the top down."""

    def rounds(self, guesses: Collection[Extent]) -> Iterator[list[Extent]]:
        """Yield what to fetch next, the most urgent first. The walk ends if none of it arrives."""
        yield [_region_of(0), *(guess for guess in guesses if guess.offset < self._queue.size)]
        waiting = self._visit(self._tops())
        while waiting:
            extents = dict.fromkeys(self._extent_of(step.entry) for step in waiting)
            yield sorted(extents, key=lambda extent: -extent.length)  # the tree first: it is deeper than the freemap
            if (still_waiting := self._visit(waiting)) == waiting:
                return
            waiting = still_waiting

    def _tops(self) -> list[_Step]:
        """Return the super-root and the freemap of the newest header."""
        blocks = [self._queue.peek(header_offset(slot), HEADER_BYTES) for slot in range(HEADER_COUNT)]
        try:
            headers = [header for block in blocks if block and (header := VolumeHeader.unpack(block))]
        except ordinary(BadVolumeError):
            return []
        if not headers:
            return []
        newest = max(headers, key=lambda header: header.generation)
        return [_Step(entry) for table in (newest.sroot, newest.freemap) for entry in BlockTable(table, 0, SET_COUNT)]

    def _visit(self, steps: list[_Step]) -> list[_Step]:
        """Go down as far as the cache allows, and return the blocks that it lacks."""
        missing = []
        for step in steps:
            entry = step.entry
            if not self._is_on_device(entry):
                continue
            if (block := self._queue.peek(entry.offset, entry.length)) is None:
                missing.append(step)
                continue
            if entry.type in (BrefType.INODE, BrefType.INDIRECT):
                self.regions.append(_region_of(entry.offset))
            if entry.type not in (BrefType.DATA, BrefType.FREEMAP_LEAF) and matches(entry.methods, entry.check, block):
                missing += self._visit(self._below(step, block))
        return missing

    def _is_on_device(self, entry: Entry) -> bool:
        length = {BrefType.FREEMAP_NODE.value: NODE_BYTES, BrefType.FREEMAP_LEAF.value: LEAF_BYTES}.get(entry.type)
        if length is None:
            return is_an_extent(entry.data_off, self._queue.size)
        return entry.length == length and entry.offset % length == 0 and entry.offset < self._queue.size

    @staticmethod
    def _extent_of(entry: Entry) -> Extent:
        """A freemap leaf has no neighbours that are of use."""
        return Extent(entry.offset, entry.length) if entry.type == BrefType.FREEMAP_LEAF else _region_of(entry.offset)

    def _below(self, step: _Step, block: bytes) -> list[_Step]:
        kind = step.entry.type
        if kind == BrefType.FREEMAP_NODE:
            leaves = BlockTable(block, 0, NODE_BYTES // BLOCKREF_BYTES)
            return [_Step(leaf) for leaf in leaves if leaf.type == BrefType.FREEMAP_LEAF]
        inodes = step.inodes_above + (kind == BrefType.INODE)
        is_file = kind == BrefType.INODE and inodes == _FILE
        if is_file and (self._lookup is None or InodeData.read(block).size > self._lookup.max_bytes):
            return []
        return [_Step(entry, inodes) for entry in table_of(kind, block) if self._is_wanted(entry, inodes)]

    def _is_wanted(self, entry: Entry, inodes_above: int) -> bool:
        if inodes_above == _SUPER_ROOT:  # a read lists all roots
            return entry.type == BrefType.INDIRECT or _has_name(entry, LABEL)
        if inodes_above == _ROOT:  # the lowest keys are the records of replaced disks
            return entry.key < MAXCLUSTER or (self._lookup is not None and _has_name(entry, self._lookup.name))
        return inodes_above == _FILE


class ReadAhead:
    """The reading ahead of one client."""

    def __init__(self) -> None:
        """Start with the guess that each tree is at the beginning of its image."""
        self._guesses: Final[defaultdict[int, list[Extent]]] = defaultdict(lambda: [_region_of(RESERVED_BYTES)])
        """For each node, the regions that have lately held the top of its tree, the latest first."""

    def run(self, queues: Mapping[int, QueuedDevice], lookup: Lookup | None) -> None:
        """Fill the caches of locked nodes. A node that is late drops out. Raises TimedOutError."""
        walks = {node: _Walk(queue, lookup) for node, queue in queues.items()}
        rounds = {node: walk.rounds(self._guesses[node]) for node, walk in walks.items()}
        while rounds:
            requests = {
                node: queues[node].read_ahead(extents)
                for node in rounds
                if not queues[node].problem and (extents := next(rounds[node], None))
            }
            _await_all(requests.values(), queues.values())
            rounds = {node: rounds[node] for node, request in requests.items() if request.done()}
        for node, walk in walks.items():
            regions = dict.fromkeys(walk.regions[:_TOP_BLOCKS] + self._guesses[node])
            self._guesses[node] = [*regions][:_GUESSES]


def _await_all(requests: Collection[Future[None]], queues: Collection[QueuedDevice]) -> None:
    wait_for_queues(lambda: all(request.done() for request in requests), queues, timing.LATE_SECONDS)
