"""Replace the whole tree of a node that has no space for the new version beside its old one, or cannot read it.

The node first gives up its version. It keeps its tid, its promise and its history, so the protocol sees no change. Its
root then leads only to a table that can never be read. So, also after a crash, no reader takes the node for an empty
directory, and the next copy replaces that table like any damaged one.

The chains in memory do not follow these changes, so the node must be mounted again after each.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from operator import attrgetter
from typing import Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.unknown import Unknown
from hammer2_cluster.original.modifying import PFS_IDENTITY, TABLE
from hammer2_cluster.replication.disks.tree_diff import entries_below
from hammer2_cluster.replication.outbox.batches import LAST_KEY
from hammer2_cluster.replication.outbox.member import flushed_volume
from hammer2_cluster.replication.resynchronization.node_steps import Interrupted, NodeSteps
from hammer2_cluster.replication.resynchronization.snapshot_copy import AtTarget, SnapshotCopy
from hammer2_cluster.storage.device.device import ReadError
from hammer2_cluster.storage.files.blocks import Gap, super_root_entry
from hammer2_cluster.storage.files.replicas import Replicas, at_key, gaps_in, readable_part
from hammer2_cluster.storage.files.view import has_unreadable_roots
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.blockref import GIVEN_UP_CHECK, Entry, offset_of, pack
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.check_codes import check_code
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.inode_data import DIRECTORY, InodeData
from hammer2_cluster.storage.tree.insertion import KEY_SPACE_BITS
from hammer2_cluster.storage.tree.layout import MIN_RADIX, UNIT_BYTES
from hammer2_cluster.storage.tree.volume import Volume, content_of, entries_in, references_in, table_of
from hammer2_cluster.storage.tree.volume_header import ANY_TID
from hammer2_spec.vocabulary import (
    BLOCKREF_BYTES,
    DIRHASH_VISIBLE,
    EMBEDDED_BYTES,
    INODE_BYTES,
    SET_COUNT,
    BrefFlag,
    BrefType,
    Check,
    OpFlag,
    PfsType,
    enc_check,
)

_REMAINS_RADIX: Final = MIN_RADIX + 2
"""Such an extent holds the super-root, the root and its unreadable table."""


def given_up_table(root: StoredChain) -> Entry | None:
    """Return the table that stands for the version of a locked root, if that was given up."""
    entries = [] if root.error else entries_in(root.bref.type, deref(root.content))
    return next((entry for entry in entries if entry.check == GIVEN_UP_CHECK), None)


async def roots_on(volume: Volume) -> list[Entry]:
    """Return the flushed elements of a node's super-root. Raises ReadError."""
    top = super_root_entry(volume)
    return await entries_below(partial(content_of, volume), top.type, await content_of(volume, top))


async def tid_if_unmountable(steps: NodeSteps) -> int | None:
    """Return the target's tid if it cannot read its root or its super-root. Raises BadVolumeError, DeviceError."""
    node = steps.target
    volume = await flushed_volume(deref(steps.failures.devices[node]), node)
    return volume.header.mirror_tid if await has_unreadable_roots(volume) else None


async def give_up_version(steps: NodeSteps, poll: Callable[[], None], latest_tid: int = ANY_TID) -> None:
    """Free the blocks of the target's version while it is not mounted. Raises as ``Failures.open_again`` does.

    Soft writes stay, and so do the snapshots of a store, which are no part of its version.
    latest_tid: the version that was found to be needless. A mount can adopt a later one, which must stay.
    """
    for gathers_remains in (False, True):  # a full disk has only scattered units, each of which spoils a large extent
        volume = await steps.failures.open_again(steps.target)
        if volume.header.mirror_tid > latest_tid:
            raise Interrupted(f"node {steps.target} has a later version than its headers have shown")
        await _Emptying(steps, volume, Replicas.of({steps.target: volume}), _at_once).run(poll, gathers=gathers_remains)


async def _at_once[Result](step: Callable[[], Awaitable[Result]]) -> Result:
    return await step()


class _NewTree(SnapshotCopy):
    """A staged super-root with all that it leads to."""

    def __init__(
        self,
        steps: NodeSteps,
        volume: Volume,
        replicas: Replicas,
        at_target: AtTarget,
    ) -> None:
        super().__init__(replicas, volume, at_target, steps.chains.content)
        self._steps: Final = steps
        self._live_key: Final = dirhash(steps.failures.label)
        self._spare_units: Final[list[int]] = []
        """Extents of the smallest size that are allocated, and free for this tree."""
        self._super_root: Entry | None = None

    def _allocate(self, size: int) -> int:
        return self._spare_units.pop() if size == UNIT_BYTES and self._spare_units else super()._allocate(size)

    def _stays(self, entry: Entry) -> bool:
        """Return whether an element of the target's super-root is no part of its version, and no checkpoint."""
        if entry.key in (self._live_key, self._live_key & ~DIRHASH_VISIBLE):
            return False
        return self._content is Content.FILES or not self._steps.copies(entry.key)

    async def _stage(self, entry: Entry, content: bytes | bytearray) -> Entry:
        block = bytes(content)
        return await self._write((entry, block), entry._replace(check=check_code(entry.methods, block)), block)

    async def _own_inode(self, entry: Entry, blank: InodeData) -> bytearray:
        """Return one of the target's roots. Under ``Content.ANY_TREE``, a blank one replaces one that is unknown."""
        try:
            return bytearray(await self._at_target(partial(content_of, self._volume, entry)))
        except ReadError:
            if self._content is Content.FILES:
                raise
        return _block_of(blank)

    async def _stage_super_root(self, entries: list[Entry]) -> None:
        top = super_root_entry(self._volume)
        content = await self._own_inode(top, InodeData(type=DIRECTORY, pfs_type=PfsType.SUPROOT))
        content[TABLE] = (await self._table(entries, SET_COUNT)).ljust(EMBEDDED_BYTES, b"\0")
        self._super_root = await self._stage(top, content)

    async def _adopt(self, poll: Callable[[], None] = lambda: None) -> None:
        """Let the next header lead to the staged tree alone. Raises ReadError."""
        volume = self._volume
        volume.freemap.recount(await references_in(volume, [deref(self._super_root)], poll))
        volume.vchain.table().update(deref(self._super_root))
        volume.header.sroot[:] = deref(volume.vchain.data)  # the flush must not release the old tree a second time


class _Emptying(_NewTree):
    """One atomic step of ``give_up_version``."""

    async def run(self, poll: Callable[[], None], *, gathers: bool) -> None:
        volume = self._volume
        top = super_root_entry(volume)
        elements = await self._replicas.roots({volume.hmp: top}, 0)
        if any(map(self._may_hide_what_stays, gaps_in(elements))):
            raise ReadError(f"{volume.name}: its super-root cannot be read")
        if (live := at_key(elements, self._live_key)) is None:  # the disk was replaced meanwhile
            return
        roots = [copies[volume.hmp] for copies in readable_part(elements).values()]
        blank = self._steps.failures.blank_root(volume)
        if isinstance(live, Unknown):
            root = top._replace(key=self._live_key, flags=BrefFlag.PFSROOT, mirror_tid=volume.header.mirror_tid)
            content = _block_of(blank)
        else:
            root = live[volume.hmp]
            content = (await self._own_inode(root, blank))[:INODE_BYTES]
        place = root.data_off  # its content does not matter, and a full disk has space only for the two roots
        if gathers:
            first = offset_of(volume.allocate(_REMAINS_RADIX))
            place, *spare = (unit | MIN_RADIX for unit in range(first, first + (1 << _REMAINS_RADIX), UNIT_BYTES))
            self._spare_units.extend(spare)
        methods = enc_check(Check.ISCSI32)
        table = Entry(BrefType.INDIRECT, methods, 0, KEY_SPACE_BITS, 0, 0, 0, root.mirror_tid, 0, place, GIVEN_UP_CHECK)
        inode = InodeData.read(content)
        inode.op_flags &= ~OpFlag.DIRECTDATA
        inode.write(content)
        content[TABLE] = pack(table).ljust(EMBEDDED_BYTES, b"\0")
        await self._stage_super_root(_by_key([*filter(self._stays, roots), await self._stage(root, content)]))
        await self._adopt(poll)
        await flush.sync_beside(volume)

    def _may_hide_what_stays(self, gap: Gap) -> bool:
        may_have_writes = self._steps.failures.may_be_a_soft_master(self._steps.target)
        return self._content is Content.FILES or (may_have_writes and gap.first <= LAST_KEY)


class ExactCopy(_NewTree):
    """A copy of a source's trees block by block, with the same tables and the same sharing.

    It takes as much space as the source has used. A copy by elements can take more, because it builds its own tables.
    """

    def __init__(self, steps: NodeSteps, replicas: Replicas, source: int) -> None:
        super().__init__(steps, steps.root.volume, replicas, steps.at_target)
        self._source: Final = source
        self._copies: Final[dict[int, Entry]] = {}
        """By the source's data_off."""
        self._tid = 0

    async def stage_all(self, super_root: Entry) -> None:
        """Write the copy of the source's super-root. Raises Interrupted."""
        own = await self._at_target(self._prepare)
        entries = entries_in(super_root.type, await self._read(super_root))
        await self._stage_super_root(await self._copy_roots(entries, own))

    async def _prepare(self) -> list[Entry]:
        """Collect the space that the target does not need, and return its own elements. Runs at the target."""
        volume = self._volume
        while volume.staged:  # of a pass that was overtaken
            _, entry = volume.staged.popitem()
            if not volume.freemap.count(entry.data_off):
                volume.freemap.give_back_unwritten(entry.data_off)
        table = given_up_table(self._steps.root)
        if table is not None and table.length == UNIT_BYTES:
            self._spare_units.append(table.data_off)
        return [*filter(self._stays, await roots_on(volume))]

    async def _read(self, entry: Entry) -> bytearray:
        block = await self._replicas.read(self._source, entry)
        if isinstance(block, Unknown):
            raise Interrupted(f"node {self._source} has a damaged block")
        return bytearray(block)

    async def _copy_roots(self, entries: list[Entry], own: list[Entry]) -> list[Entry]:
        """Copy a table of the super-root, with the target's own elements in place of the source's."""
        copies = []
        for entry in entries:
            if entry.type == BrefType.INDIRECT:
                inside = [element for element in own if entry.key <= element.key <= entry.last]
                own = [element for element in own if element not in inside]
                if below := await self._copy_roots(entries_in(entry.type, await self._read(entry)), inside):
                    table = await self._table(below, entry.length // BLOCKREF_BYTES)
                    copies.append(await self._stage(entry, table.ljust(entry.length, b"\0")))
            elif entry.key == self._live_key:
                copies.append(await self._copy_live_root(entry))
            elif self._steps.copies(entry.key):
                copies.append(await self._copy(entry))
        return _by_key(copies + own)

    async def _copy_live_root(self, entry: Entry) -> Entry:
        old = await self._at_target(partial(content_of, self._volume, self._steps.root.entry()))
        self._tid = entry.mirror_tid
        content = await self._with_copied_table(entry)
        for field in PFS_IDENTITY:
            content[field] = old[field]
        return await self._stage(entry, content)

    async def _copy(self, entry: Entry) -> Entry:
        if entry.data_off not in self._copies:
            self._copies[entry.data_off] = await self._stage(entry, await self._with_copied_table(entry))
        copy = self._copies[entry.data_off]
        return entry._replace(data_off=copy.data_off, check=copy.check)

    async def _with_copied_table(self, entry: Entry) -> bytearray:
        content = await self._read(entry)
        for child in entries_in(entry.type, content):
            table_of(entry.type, content).update(await self._copy(child))
        return content

    async def install(self) -> None:
        """Let the target's next header lead to the copy. Raises ReadError."""
        await self._adopt()
        self._steps.root.bref.mirror_tid = self._tid  # no flush will tell the root in memory


def _block_of(inode: InodeData) -> bytearray:
    content = bytearray(INODE_BYTES)
    inode.write(content)
    return content


def _by_key(entries: list[Entry]) -> list[Entry]:
    return sorted(entries, key=attrgetter("key"))
