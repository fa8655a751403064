"""The nodes from which one pass of a resync reads."""

from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any, Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.replication.disks.tree_diff import Path
from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.replication.resynchronization.node_steps import Interrupted, NodeSteps, Restart, RestartPass
from hammer2_cluster.runners.node import TooLate, within
from hammer2_cluster.storage.device.device import DeviceError, DisconnectedError, ReadError
from hammer2_cluster.storage.files.blocks import Block, Unreadable, block_of
from hammer2_cluster.storage.files.directory import with_name
from hammer2_cluster.storage.files.lenders import Disk, Lenders
from hammer2_cluster.storage.files.replicas import Elements, Incomplete, Replicas, readable_part
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.layout import UNIT_BYTES
from hammer2_cluster.storage.tree.lineage import committed_tid
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED, BadVolumeError, generations
from hammer2_models.replication.protocol.state import majority
from hammer2_spec.vocabulary import DIRHASH_VISIBLE


class Sources:
    """The flushed trees that a pass has pinned.

    The version of the primary source is copied. Secondary sources only supply blocks that the primary cannot read, and
    snapshots. A pin keeps later flushes from reusing a tree's blocks, so the pass reads without locks while clients
    write. Every pin is released when the pass ends, even one that a late step takes afterwards.
    """

    def __init__(self, steps: NodeSteps, primary: int, failed: dict[int, str]) -> None:
        """Start without pins.

        Args:
            steps: the access to the nodes.
            primary: the node whose version is copied.
            failed: the secondary sources to leave out, each with its error. Those that fail in this pass are added.
        """
        self._steps: Final = steps
        self.primary: Final = primary
        self._failed: Final = failed
        self._volumes: Final[dict[int, Volume]] = {}
        self._unpinned: Final[dict[int, Volume]] = {}
        """The nodes that take no writes, and so cannot stay mounted. They are read as of their disks."""
        self._disks: Final[dict[int, Disk]] = {}
        self._lenders: Final = Lenders(self.read_quietly, self._disks.copy, self.receipt_of, steps.chains.content)
        """Its first use comes after ``pin_all``, because until then an unreadable block ends the pass."""
        self.is_released = False
        self.root: tuple[Entry, bytes] | None = None
        """The root of the copied version, once all below it has been copied."""
        self.lineage = b""
        """The lineage of the copied version."""
        self.ancestry = b""
        """Its ancestry."""
        self.committed_tid = 0
        """A committed version with the copied content, or 0. Without one, a deletion may never take effect."""
        self.are_all = False
        """Whether every mounted node was asked, so that a block without a good copy is lost."""
        self.has_snapshots = False
        self.outage = ""
        """The last I/O error. Unlike a wrong check code it may pass, so it is no reason to give up a block."""

    def pin(self, volume: Volume) -> None:
        """Keep a node's flushed trees readable until the pass ends. Runs at the node."""
        if not self.is_released:
            self._volumes[volume.hmp] = volume
            self._disks[volume.hmp] = Disk.of(volume)
            volume.pin(self._steps)
            self._unpin_if_released(volume)

    def _unpin_if_released(self, volume: Volume) -> None:
        """Another thread may have ended the pass just now, and missed the new pin."""
        if self.is_released:
            volume.pins.pop(self._steps, None)

    async def pin_all(self) -> Elements | Incomplete:
        """Add every mounted node to the sources, the target included, and return their PFS roots."""
        for node in range(len(self._steps.chains.volumes)):
            if node in self._unpinned:
                continue
            if node in self._failed and node != self.primary:
                self.outage = self._failed[node]
            elif node not in self._volumes and self._steps.failures.is_mounted(node):
                await self._at_source(node, partial(self._pin_settled, node))
        self.are_all = True
        super_roots = {node: disk.super_root for node, disk in self._disks.items()}
        first = DIRHASH_VISIBLE if self._steps.chains.content is Content.FILES else 0
        roots = await self.replicas().roots(super_roots, first)
        copied = {key: copies for key, copies in readable_part(roots).items() if self._steps.copies(key)}
        return Incomplete(copied, roots.gaps) if isinstance(roots, Incomplete) else copied

    async def add_unwritable(self) -> None:
        """Add the nodes whose writes fail. Such a node may have the only good copy of a block."""
        failures = self._steps.failures
        for node, cause in [*failures.causes.items()]:
            device = failures.devices[node]
            is_other = node not in (self.primary, self._steps.target) and node not in failures.away
            if device is not None and is_other and cause in (Cause.WRITE, Cause.FULL):
                with suppress(BadVolumeError, DeviceError, TooLate):
                    header = (await self._in_time(generations(device))).current(NOTHING_CONFIRMED)
                    if header.generation:
                        volume = self._unpinned[node] = Volume(device, header, node)
                        self._disks[node] = Disk.of(volume)

    async def _in_time[Result](self, call: Coroutine[Any, None, Result]) -> Result:
        on = self._steps.on
        return await within(on.clock, deref(on.longest_step), call)

    async def pin_primary(self) -> Volume:
        """Pin the primary source outside a pass, and return its volume. Raises UnavailableError."""
        await self._at_source(self.primary, partial(self._pin_settled, self.primary))
        return self._volumes[self.primary]

    async def _pin_settled(self, node: int) -> None:
        volume = self._steps.failures.root(node).volume
        async with volume.settling():
            self.pin(volume)

    @property
    def super_root(self) -> Entry:
        """The pinned super-root of the primary source."""
        return self._disks[self.primary].super_root

    @property
    def used_bytes(self) -> int:
        """The size of the smallest disk that can hold the blocks of the primary source."""
        freemap = self._volumes[self.primary].freemap
        return freemap.size - freemap.counts.count(0) * UNIT_BYTES

    def release(self) -> None:
        """Release all pins."""
        self.is_released = True
        for volume in [*self._volumes.values()]:
            volume.pins.pop(self._steps, None)

    def replicas(self, path: Path = ()) -> Replicas:
        """Return a reader for the blocks of the element at a path."""
        return Replicas(partial(self._read, path), self._lenders).rereading()

    def require_no_outage(self) -> None:
        """Raise Interrupted if a node that could not be read may have the block that is about to be given up."""
        if self.outage:
            raise Interrupted(self.outage)

    def require_all(self) -> None:
        """Raise Interrupted unless a block may be given up. A node that was left out could outvote this version."""
        self.require_no_outage()
        if self._steps.chains.content is Content.ANY_TREE:  # only the store can report a loss, and let a user end it
            raise Interrupted("no node present can read a block of the last version")
        if not (self.committed_tid or self._steps.failures.has_asked_all):
            raise Interrupted("a block is damaged, and not all nodes were asked")

    def include_a_majority(self) -> bool:
        """Return whether the sources include a majority of filled masters. Only damage leaves them without a copy."""
        control = self._steps.control
        masters = [node for node in self._volumes if node < control.setup.masters]
        return sum(not control.state.nodes[node].blank for node in masters) >= majority(control.setup)

    async def _read(self, path: Path, node: int, entry: Entry) -> Block:
        """Read a block of the element at a path. A source that cannot is queued for repair (L1388-1393)."""
        steps = self._steps
        block = await self.read_quietly(node, entry)
        if isinstance(block, Unreadable):
            # A repair queues no other: two nodes that have lost the same block would take turns for ever.
            if node != steps.target and steps.target not in steps.failures.unreadable:
                steps.failures.cannot_be_read(node, path[:-1])
            if not self.are_all:
                raise RestartPass(Restart.UNREADABLE)
        return block

    async def read_quietly(self, node: int, entry: Entry) -> Block:
        """Read a block, and queue no repair."""
        if node in self._unpinned:
            return await self._read_unpinned(self._unpinned[node], entry)
        return await self._at_source(node, partial(self._read_pinned, node, entry))

    async def _read_unpinned(self, volume: Volume, entry: Entry) -> Block:
        """Read a block, and check that no flush has freed it for another. The check code could not tell."""
        try:
            data, error = await self._in_time(volume.read(entry))
            header = (await self._in_time(generations(volume.device))).current(NOTHING_CONFIRMED)
        except (BadVolumeError, DeviceError, TooLate) as failure:
            self.outage = with_name(volume.name, failure)
            return Unreadable()
        if header != volume.header:
            raise RestartPass(Restart.SECONDARY_FAILED)
        return block_of(data, error)

    async def receipt_of(self, node: int) -> int:
        """Return the tid on a source's receipt, or 0."""
        if node not in self._unpinned:
            return await self._at_source(node, partial(committed_tid, self._volumes[node]))
        with suppress(TooLate):
            return await self._in_time(committed_tid(self._unpinned[node]))
        return 0

    async def _read_pinned(self, node: int, entry: Entry) -> Block:
        """Read a block of a pinned tree. Runs at the node."""
        volume = self._volumes[node]
        if self._steps.failures.root(node).volume is not volume:  # the pin went with the node's memory
            raise Interrupted(f"node {node} was remounted")
        try:
            data, error = await volume.read(entry)
        except DisconnectedError:
            raise
        except ReadError as failure:
            self.outage = with_name(volume.name, failure)
            return Unreadable()
        return block_of(data, error)

    async def _at_source[Result](self, node: int, step: Callable[[], Awaitable[Result]]) -> Result:
        """Run a step at a source. If a secondary source fails, the next pass leaves it out."""
        try:
            return await self._steps.at(node, step)
        except Interrupted as error:
            if node in (self.primary, self._steps.target):
                raise
            self._failed[node] = str(error)
            raise RestartPass(Restart.SECONDARY_FAILED) from error
