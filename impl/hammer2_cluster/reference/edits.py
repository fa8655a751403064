"""The rule for edits: every node that commits has each byte that the caller has edited, or nothing is committed.

The caller edits a chain's data in place, as in C, so no operation sees the edit. But nothing else runs between two
steps of the engine, so each byte that has changed since the last step is an edit. It stays *open* until a ``modsync``
has copied it. The order of the calls is free: only the commit asks whether the nodes have the open bytes anyway.

A block's length, blockref and table, and the fields by which a node mounts, can never be committed in this way. An edit
of those is refused before a node would use it.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from icontract import ViolationError

from hammer2_cluster.original.modifying import PFS_IDENTITY, TABLE
from hammer2_cluster.original.objects import Blockref, Chain, Cluster
from hammer2_cluster.reference.links.engine import at_its_node
from hammer2_cluster.reference.peeking import content_of
from hammer2_cluster.reference.stepping import SteppedEngine
from hammer2_cluster.store.tree.chain import StoredChain
from hammer2_cluster.store.tree.inode_data import InodeData, is_direct
from hammer2_spec.store.protocol.state import majority
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK, EMBEDDED_BYTES, INODE_BYTES, BrefType, ChainFlag, OpFlag

_FLAGS_OF_A_WRITE: Final = ChainFlag.MODIFIED | ChainFlag.DELETED | ChainFlag.UNLINKED


class _Byte(NamedTuple):
    """An open byte."""

    old: int
    new: int
    step: int


@dataclass(eq=False)
class _Buffer:
    """Data that the caller can reach. The caller may keep it after its chain has let go of it."""

    chain: Chain
    stored: StoredChain
    """The chain at its node."""
    data: bytearray
    seen: bytes
    """The data after the last step."""
    sound: bytes
    """The last data without a forbidden edit."""
    bref: Blockref
    """The blockref after the last step."""
    forbidden: str = ""
    """The description of a forbidden edit."""
    open: dict[int, _Byte] = field(default_factory=dict)
    """By offset."""
    remedy: str = "call modsync first, while the edited data is still that of the focus"

    def violation(self, mistake: str) -> ViolationError:
        return ViolationError(f"the data at key {self.chain.bref.key:#x} {mistake}")

    def notice(self, step: int) -> None:
        for offset, (seen, new) in enumerate(zip(self.seen, self.data, strict=False)):
            if seen != new:
                old = self.open.pop(offset).old if offset in self.open else seen
                if old != new:
                    self.open[offset] = _Byte(old, new, step)
        self.forbidden = _forbidden_edit(self.stored, self.sound, self.data)
        self.remember()

    def remember(self) -> None:
        self.seen = bytes(self.data)
        if not self.forbidden:
            self.sound = self.seen

    def missing_in(self, data: bytes | bytearray) -> dict[int, _Byte]:
        """Return the open bytes that a block lacks, without those that a resize has cut off."""
        return {offset: byte for offset, byte in self.open.items() if offset < len(data) and data[offset] != byte.new}


class Edits:
    """The edits under one lock."""

    def __init__(self, engine: SteppedEngine, client: int, *, shared: bool) -> None:
        self._engine: Final = engine
        self._client: Final = client
        self._on: Final = engine.clients[client].on
        self._shared: Final = shared
        self._clusters: list[Cluster] = []
        self._buffers: Final[list[_Buffer]] = []
        self._loaded: Final[dict[Chain, _Buffer]] = {}
        """The last buffer of each chain."""
        self._copies: Final[dict[StoredChain, set[StoredChain]]] = {}
        """The chains of one element on all nodes. Unlike a path, this outlasts a move and the loss of a node."""
        self._with_edited_bref: _Buffer | None = None
        self._step = 0

    # ---- finding edits

    def watch(self, cluster: Cluster) -> None:
        """Call this when the caller gets a cluster."""
        if cluster not in self._clusters:
            self._clusters.append(cluster)
            self._watch_chains_of(cluster)

    def _watch_chains_of(self, cluster: Cluster) -> None:
        for chain in (cluster.lost_focus, *[item.chain for item in cluster.array[: cluster.nchains]]):
            if (
                chain is None
                or chain.data is None
                or (chain in self._loaded and self._loaded[chain].data is chain.data)
            ):
                continue
            seen = bytes(chain.data)
            with suppress(KeyError):  # a lost link has kept the client from learning that it no longer holds the chain
                self._loaded[chain] = _Buffer(chain, at_its_node(chain), chain.data, seen, seen, replace(chain.bref))
                self._buffers.append(self._loaded[chain])
        self._note_copies(cluster)

    def _note_copies(self, cluster: Cluster) -> None:
        chains = {at_its_node(chain) for _, chain in cluster.members()}
        if cluster.lost_focus in self._loaded and not cluster.error:
            chains.add(self._loaded[cluster.lost_focus].stored)
        copies = set().union(*(self._copies_of(chain) for chain in chains if chain.bref.type != BrefType.INDIRECT))
        self._copies.update(dict.fromkeys(copies, copies))

    def _copies_of(self, chain: StoredChain) -> set[StoredChain]:
        return self._copies.get(chain) or {chain}

    def before_a_step(self) -> None:
        """Take each change for an edit."""
        self._step += 1
        for chain, buffer in self._loaded.items():
            if chain.data is not None and chain.data is not buffer.data:  # the caller has assigned new data
                buffer.data = chain.data = _as_buffer(chain.data)
            if chain.bref != buffer.bref:
                chain.bref = replace(buffer.bref)
                self._with_edited_bref = buffer
        for buffer in self._buffers:
            if buffer.data != buffer.seen:
                buffer.notice(self._step)

    def after_a_step(self) -> None:
        """Take each change for the work of an operation."""
        self._clusters = [cluster for cluster in self._clusters if cluster.refs]
        for chain, buffer in list(self._loaded.items()):
            if chain.data is not None and chain.data is not buffer.data:
                del self._loaded[chain]
        for cluster in self._clusters:
            if cluster.lost_focus is not None and not self._shared:
                self._update_lost_focus(cluster, cluster.lost_focus)
            self._watch_chains_of(cluster)
        for buffer in self._buffers:
            if buffer.data != buffer.seen:
                buffer.remember()
            if buffer.chain.bref != buffer.bref:
                buffer.bref = replace(buffer.chain.bref)
            if buffer.open and max(buffer.open) >= buffer.chain.bytes:  # a resize has cut them off
                buffer.open = {offset: byte for offset, byte in buffer.open.items() if offset < buffer.chain.bytes}

    def _update_lost_focus(self, cluster: Cluster, lost: Chain) -> None:
        """The caller reads and edits its copy until the next vote. It must get the writes through other clusters."""
        buffer = self._loaded.get(lost)
        if lost.data is None or lost.bref.type == BrefType.INDIRECT or (buffer and buffer.forbidden):
            return
        for _, chain in cluster.members():
            if chain.bref.type == lost.bref.type and chain.data is not None and not chain.error:
                lost.flags = lost.flags & ~_FLAGS_OF_A_WRITE | chain.flags & _FLAGS_OF_A_WRITE
                lost.bref.key, lost.bref.keybits = chain.bref.key, chain.bref.keybits
                lost.bref.methods, lost.bytes = chain.bref.methods, chain.bytes
                lost.data[:] = chain.data
                for offset, byte in buffer.missing_in(lost.data).items() if buffer else ():
                    lost.data[offset] = byte.new
                return

    # ---- closing edits

    def note_modsync(self, cluster: Cluster, source: Chain) -> None:
        """Close the bytes that a successful ``modsync`` has copied, and the earlier ones that those replace."""
        reached = {*cluster.late(), *(chain.hmp for _, chain in cluster.members())}
        if source not in self._loaded or not reached.issuperset(self._engine.writing_nodes(self._client)):
            return
        synced = self._loaded[source]
        replacing = synced.open
        blocks = [chain.data for _, chain in cluster.members() if chain.data is not None]
        for buffer in self._buffers:
            if buffer.open and buffer.stored in self._copies_of(synced.stored):
                buffer.open = {
                    offset: byte
                    for block in blocks
                    for offset, byte in buffer.missing_in(block).items()
                    if offset not in replacing or replacing[offset].step <= byte.step
                }
        if synced.open and not synced.missing_in(synced.data):
            synced.remedy = "modsync does not copy that byte of this inode"

    def note_overwritten(self, is_the_inode: Callable[[StoredChain], bool]) -> None:
        """Close the edits of an inode that the caller has replaced as a whole."""
        for buffer in self._buffers:
            if buffer.open and any(map(is_the_inode, self._written_copies(buffer).values())):
                buffer.open = {offset: byte for offset, byte in buffer.open.items() if offset >= INODE_BYTES}

    def _written_copies(self, buffer: _Buffer) -> dict[int, StoredChain]:
        """Return the copies on the nodes that take part in the write."""
        nodes = self._engine.writing_nodes(self._client)
        oldest_first = sorted(self._copies_of(buffer.stored), key=lambda chain: chain.id)  # a node may load it anew
        return {chain.volume.hmp: chain for chain in oldest_first if chain.volume.hmp in nodes}

    def undo(self) -> None:
        """Take back the edits of a lock that commits nothing. Other locks may share the data."""
        for buffer in self._buffers:
            if buffer.forbidden:
                buffer.data[:] = buffer.sound
            for offset, byte in buffer.open.items():
                if offset < len(buffer.data):
                    buffer.data[offset] = byte.old

    # ---- the checks, which raise ViolationError

    def require_sound_blocks(self, *, uses_tables: bool = True) -> None:
        """Refuse a forbidden edit. While no table is used, a modified inode may be halfway to or from embedded data."""
        if self._with_edited_bref is not None:
            raise self._with_edited_bref.violation("has an edited blockref, which only the operations can change")
        for buffer in self._buffers:
            if buffer.forbidden:
                may_be_halfway = buffer.chain.flags & ChainFlag.MODIFIED and len(buffer.data) == len(buffer.sound)
                if uses_tables or not may_be_halfway:
                    raise buffer.violation(buffer.forbidden)
            if uses_tables and _hides_changes(buffer.stored):
                raise buffer.violation("is embedded in place of a block table that has changes; commit those first")

    def require_all_on_all_nodes(self) -> None:
        """Refuse a commit that would lose an edit, or store it on only some of the nodes."""
        for buffer in self._buffers:
            if buffer.open:
                self._require_on_all_nodes(buffer)

    def _require_on_all_nodes(self, buffer: _Buffer) -> None:
        copies = {node: chain for node, chain in self._written_copies(buffer).items() if not self._on.owed[node]}
        if any(map(_is_deleted, copies.values())):
            return
        if not buffer.chain.flags & ChainFlag.MODIFIED:
            raise buffer.violation("was edited, but is not writable; call modify first")
        nodes = self._engine.writing_nodes(self._client)
        if len(nodes) < majority(self._engine.control.setup):
            return  # the commit fails
        for node in nodes:
            missing = buffer.open
            if node in copies and copies[node].flags & ChainFlag.MODIFIED:
                missing = buffer.missing_in(content_of(self._engine.disks, copies[node]))
            if missing:
                raise buffer.violation(f"lacks an edit of byte {min(missing)} on node {node}; {buffer.remedy}")


def _as_buffer(assigned: object) -> bytearray:
    if isinstance(assigned, bytearray):
        return assigned
    return bytearray(assigned if isinstance(assigned, bytes | memoryview) else b"")


def _forbidden_edit(chain: StoredChain, before: bytes, after: bytearray) -> str:
    if len(after) != len(before):
        return f"must keep its length of {len(before)} bytes, but has {len(after)}; call resize to change it"
    if chain.bref.type == BrefType.DATA or after == before:
        return ""
    if chain is chain.volume.super_root:
        return "is the super-root, which belongs to one node and cannot be edited"
    if chain.bref.type == BrefType.INDIRECT or not (is_direct(after) or _table_in(after) == _table_in(before)):
        return "has an edit in its block table, which belongs to one node, and which modsync does not copy"
    if is_direct(before) and not is_direct(after) and len(chain.children):
        return "gets a new block table while an element of its former one is held; unlock that first"
    if chain.is_boundary() and _fields_for_mounting(after) != _fields_for_mounting(before):
        return "is the root directory, whose name, flags and PFS fields cannot be edited"
    return ""


def _table_in(inode: bytes | bytearray) -> bytes | bytearray:
    return bytes(EMBEDDED_BYTES) if is_direct(inode) else inode[TABLE]


def _fields_for_mounting(root: bytes | bytearray) -> list[object]:
    inode = InodeData.read(root)
    flags = inode.op_flags & (OpFlag.DIRECTDATA | OpFlag.PFSROOT)
    return [inode.name, inode.pfs_nmasters, flags, *(root[part] for part in PFS_IDENTITY)]


def _hides_changes(chain: StoredChain) -> bool:
    """Return whether a flush would write the entry of a child into embedded data."""
    if not len(chain.children) or chain.content is None or chain.has_table():
        return False
    return any(child.flags & CHAIN_FLUSH_MASK for child in chain.children.all())


def _is_deleted(chain: Chain | None) -> bool:
    while chain is not None and not chain.flags & (ChainFlag.DELETED | ChainFlag.DESTROY):
        chain = chain.parent
    return chain is not None
