"""The rule for edits: every node that commits has each byte that the caller has edited, or nothing is committed.

The caller edits a chain's data in place, as in C, so no operation sees the edit. But nothing else runs between two
steps of the engine, so each byte that has changed since the last step is an edit. It stays *open* until a ``modsync``
has copied it. The order of the calls is free: only the commit asks whether the nodes have the open bytes anyway.

Only the nodes that have answered are asked. A late one counts for the commit if its content is theirs (``journal``).

A block's length and table, and the fields by which a node mounts, can never be committed in this way. An edit of those
is refused before a node would use it (``editable``).
"""

import sys
from collections.abc import Callable, Container, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from icontract import ViolationError

from hammer2_cluster.original.objects import Blockref, Chain, Cluster
from hammer2_cluster.reference.editable import edited_fields, forbidden_edit, is_replicated, may_edit_blockref
from hammer2_cluster.reference.links.engine import at_its_node
from hammer2_cluster.reference.peeking import content_of
from hammer2_cluster.reference.stepping import SteppedEngine
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.inode_data import OP_FLAGS_AT
from hammer2_models.replication.protocol.state import majority
from hammer2_spec.cluster_rules import is_locked
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK, INODE_BYTES, BrefType, ChainFlag, OpFlag

_FLAGS_OF_A_WRITE: Final = ChainFlag.MODIFIED | ChainFlag.DELETED | ChainFlag.UNLINKED


class _Byte(NamedTuple):
    """An open byte."""

    old: int
    new: int


@dataclass(eq=False)
class _Buffer:
    """Data that the caller can reach. The caller may keep it after its chain has let go of it."""

    chain: Chain
    stored: StoredChain
    """The chain at its node."""
    data: bytearray
    seen: bytes
    """The data after the last step."""
    last_valid: bytes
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

    def changes(self) -> dict[int, _Byte]:
        """Return the bytes that were edited since the last step."""
        pairs = enumerate(zip(self.seen, self.data, strict=False))
        return {offset: _Byte(seen, new) for offset, (seen, new) in pairs if seen != new}

    def close(self, offsets: Container[int]) -> None:
        self.open = {offset: byte for offset, byte in self.open.items() if offset not in offsets}

    def is_kept_by_the_caller(self) -> bool:
        """Call this once the chain has let go of the data. A bytearray has no weak references, so count them all."""
        unshared = replace(self, data=bytearray())
        at_the_node = int(self.stored.content is self.data)
        return sys.getrefcount(self.data) > sys.getrefcount(unshared.data) + at_the_node

    def remember(self) -> None:
        self.seen = bytes(self.data)
        if not self.forbidden:
            self.last_valid = self.seen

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
        self._changing: list[Cluster] = []
        """The clusters that can get other chains or data in the next step."""
        self._buffers: list[_Buffer] = []
        self._loaded: Final[dict[Chain, _Buffer]] = {}
        """The last buffer of each chain."""
        self._copies: Final[dict[StoredChain, set[StoredChain]]] = {}
        """The chains of one element on all nodes. Unlike a path, this outlasts a move and the loss of a node."""
        self._with_edited_bref: _Buffer | None = None

    # ---- finding edits

    def watch(self, cluster: Cluster) -> None:
        """Call this when the caller gets a cluster, and when it passes one to an operation."""
        if cluster not in self._clusters:
            self._clusters.append(cluster)
        if cluster.refs and cluster not in self._changing:
            self._changing.append(cluster)
            self._watch_chains_of(cluster)

    def _watch_chains_of(self, cluster: Cluster) -> None:
        for chain in (cluster.lost_focus, *[item.chain for item in cluster.array[: cluster.nchains]]):
            if chain is not None:
                self._watch_chain(chain)
        self._note_copies(cluster)

    def _watch_chain(self, chain: Chain) -> None:
        if chain.data is None or chain in self._loaded:
            return
        seen = bytes(chain.data)
        with suppress(KeyError):  # a lost link has kept the client from learning that it no longer holds the chain
            self._loaded[chain] = _Buffer(chain, at_its_node(chain), chain.data, seen, seen, replace(chain.bref))
            self._buffers.append(self._loaded[chain])

    def _note_copies(self, cluster: Cluster) -> None:
        chains = {at_its_node(chain) for _, chain in cluster.members()}
        if cluster.lost_focus in self._loaded and not cluster.error:
            chains.add(self._loaded[cluster.lost_focus].stored)
        copies = set().union(*(self._copies_of(chain) for chain in chains if chain.bref.type != BrefType.INDIRECT))
        self._copies.update(dict.fromkeys(copies, copies))

    def _copies_of(self, chain: StoredChain) -> set[StoredChain]:
        return self._copies.get(chain) or {chain}

    def _open_buffers_of(self, chain: StoredChain) -> list[_Buffer]:
        """Return the buffers with open bytes that belong to any copy of an element."""
        return [buffer for buffer in self._buffers if buffer.open and buffer.stored in self._copies_of(chain)]

    def _belongs_to_another_client(self, buffer: _Buffer) -> bool:
        """A reader can keep a reference to a chain that a writer edits."""
        stored = buffer.stored
        return self._shared and (bool(stored.flags & ChainFlag.MODIFIED) or not stored.lock.is_held_by(self._client))

    def before_a_step(self) -> None:
        """Take each change for an edit."""
        loaded = [buffer for buffer in self._loaded.values() if not self._belongs_to_another_client(buffer)]
        for buffer in loaded:
            chain = buffer.chain
            if chain.data is not None and chain.data is not buffer.data:  # the caller has assigned new data
                buffer.data = chain.data = _as_buffer(chain.data)
        self._notice_blockrefs([buffer for buffer in loaded if buffer.chain.bref != buffer.bref])
        changed = [buffer for buffer in self._buffers if buffer.data != buffer.seen]
        edits = {buffer: buffer.changes() for buffer in changed if not self._belongs_to_another_client(buffer)}
        for buffer, changes in edits.items():  # first, because the edits between two steps have no order
            self._close_replaced(buffer, changes)
        for buffer, changes in edits.items():
            self._notice(buffer, changes)

    def _notice(self, buffer: _Buffer, changes: Mapping[int, _Byte]) -> None:
        """A byte that is taken back stays open if a call has brought its value in between to another node."""
        copies = [chain.content for chain in self._written_copies(buffer).values() if chain is not buffer.stored]
        for offset, byte in changes.items():
            old = buffer.open.pop(offset, byte).old
            if old != byte.new or _is_copied(buffer, offset, copies):
                buffer.open[offset] = _Byte(old, byte.new)
        buffer.forbidden = forbidden_edit(buffer.stored, buffer.last_valid, buffer.data, nodes=len(self._engine.disks))
        buffer.remember()

    def _notice_blockrefs(self, edited: list[_Buffer]) -> None:
        """No operation copies a blockref, so each node needs the same edit. Any other is taken back at once."""
        fields = {buffer.stored: edited_fields(buffer.bref, buffer.chain.bref) for buffer in edited}
        for buffer in edited:
            own = fields[buffer.stored]
            alike = {node for node, chain in self._written_copies(buffer).items() if fields.get(chain) == own}
            is_on_all_nodes = alike.issuperset(self._engine.writing_nodes(self._client))
            if not (is_on_all_nodes and may_edit_blockref(buffer.stored, own)):
                buffer.chain.bref = replace(buffer.bref)
                self._with_edited_bref = buffer

    def after_a_step(self) -> None:
        """Take each change for the work of an operation."""
        self._clusters = [cluster for cluster in self._clusters if cluster.refs]
        for chain, buffer in list(self._loaded.items()):
            if chain.data is not None and chain.data is not buffer.data:
                del self._loaded[chain]
                self._watch_chain(chain)
        for cluster in self._clusters:
            if cluster.lost_focus is not None and not self._shared:
                self._update_lost_focus(cluster, cluster.lost_focus)
            if cluster.lost_focus is not None or cluster in self._changing:
                self._watch_chains_of(cluster)
        self._changing = [cluster for cluster in self._changing if cluster.refs and self._may_change(cluster)]
        self._forget_released_buffers()
        for buffer in self._buffers:
            if buffer.data != buffer.seen:
                buffer.remember()
            if buffer.chain.bref != buffer.bref:
                buffer.bref = replace(buffer.chain.bref)
            if buffer.open and max(buffer.open) >= buffer.chain.bytes:  # a resize has cut them off
                buffer.open = {offset: byte for offset, byte in buffer.open.items() if offset < buffer.chain.bytes}

    def _may_change(self, cluster: Cluster) -> bool:
        """Return whether a cluster can get other chains or data without being the argument of a call."""
        return bool(cluster.late()) or (
            is_locked(cluster) and any(chain.data is None for _, chain in cluster.members())
        )

    def _forget_released_buffers(self) -> None:
        """Each step compares all buffers, so a long lock must keep only those that can still matter."""
        released = set(filter(_is_released, self._buffers))
        self._buffers = [buffer for buffer in self._buffers if buffer not in released]
        for buffer in released:
            if self._loaded.get(buffer.chain) is buffer:
                del self._loaded[buffer.chain]

    def show_in(self, focus: Chain) -> None:
        """Copy an element's open bytes to a focus that the caller is about to edit.

        Two clusters of one element can have different foci. An edit back to an old value would be invisible there.
        """
        target = self._loaded.get(focus)
        if target is None or focus.data is None:
            return
        buffers = self._open_buffers_of(target.stored)
        if any(buffer.forbidden or _moves_the_table(buffer) for buffer in buffers):
            return
        for buffer in buffers:
            for offset, byte in buffer.missing_in(focus.data).items():
                is_the_last_write = buffer.data[offset] in (byte.old, byte.new)  # no call has stored a third value
                if is_the_last_write and is_replicated(focus, offset):
                    focus.data[offset] = target.open.get(offset, byte).new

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

    def _close_replaced(self, edited: _Buffer, offsets: Container[int]) -> None:
        """The last edit of a byte counts. An edit of unmodified data in use stays open, because ``undo`` needs it."""
        for buffer in self._open_buffers_of(edited.stored):
            may_be_shared = buffer.chain.data is buffer.data and not buffer.chain.flags & ChainFlag.MODIFIED
            if buffer is not edited and not may_be_shared:
                buffer.close(offsets)

    def note_modsync(self, cluster: Cluster, source: Chain) -> None:
        """Close the bytes that a successful ``modsync`` has copied."""
        reached = {*cluster.late(), *(chain.hmp for _, chain in cluster.members())}
        if source not in self._loaded or not reached.issuperset(self._engine.writing_nodes(self._client)):
            return
        synced = self._loaded[source]
        blocks = [chain.data for _, chain in cluster.members() if chain.data is not None]
        for buffer in self._open_buffers_of(synced.stored):
            buffer.open = {offset: byte for block in blocks for offset, byte in buffer.missing_in(block).items()}
        if synced.open and not synced.missing_in(synced.data):
            synced.remedy = "modsync does not copy that byte of this inode"

    def note_overwritten(self, is_the_inode: Callable[[StoredChain], bool]) -> None:
        """Close the edits of an inode that the caller has replaced as a whole."""
        for buffer in self._buffers:
            if buffer.open and any(map(is_the_inode, self._written_copies(buffer).values())):
                buffer.close(range(INODE_BYTES))

    def _written_copies(self, buffer: _Buffer) -> dict[int, StoredChain]:
        """Return the copies on the nodes that take part in the write."""
        nodes = self._engine.writing_nodes(self._client)
        oldest_first = sorted(self._copies_of(buffer.stored), key=lambda chain: chain.id)  # a node may load it anew
        return {chain.volume.hmp: chain for chain in oldest_first if chain.volume.hmp in nodes}

    def undo(self) -> None:
        """Take back the edits of a lock that commits nothing. Other locks may share the data."""
        for buffer in self._buffers:
            if buffer.forbidden:
                buffer.data[:] = buffer.last_valid
            for offset, byte in buffer.open.items():
                if offset < len(buffer.data):
                    buffer.data[offset] = byte.old

    # ---- the checks, which raise ViolationError

    def require_valid_blocks(self, *, uses_tables: bool = True) -> None:
        """Refuse a forbidden edit. While no table is used, a modified inode may be halfway to or from embedded data."""
        if self._with_edited_bref is not None:
            raise self._with_edited_bref.violation(
                "has a blockref edit that not all nodes can commit; use an operation"
            )
        for buffer in self._buffers:
            if buffer.forbidden:
                may_be_halfway = buffer.chain.flags & ChainFlag.MODIFIED and len(buffer.data) == len(buffer.last_valid)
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
        prompt = [node for node in nodes if not self._on.owed[node]]
        needed = majority(self._engine.control.setup)
        if len(nodes) < needed:
            return  # the commit fails
        for node in prompt if len(prompt) >= needed else nodes:
            missing = buffer.open
            if node in copies and copies[node].flags & ChainFlag.MODIFIED:
                missing = buffer.missing_in(content_of(self._engine.disks, copies[node]))
            if missing:
                raise buffer.violation(f"lacks an edit of byte {min(missing)} on node {node}; {buffer.remedy}")


def _as_buffer(assigned: object) -> bytearray:
    if isinstance(assigned, bytearray):
        return assigned
    return bytearray(assigned if isinstance(assigned, bytes | memoryview) else b"")


def _is_copied(buffer: _Buffer, offset: int, copies: Iterable[bytearray | None]) -> bool:
    """Return whether another node has a value of a byte that the caller has taken back."""
    if not (buffer.chain.flags & ChainFlag.MODIFIED and is_replicated(buffer.chain, offset)):
        return False
    return any(copy is not None and offset < len(copy) and copy[offset] != buffer.data[offset] for copy in copies)


def _moves_the_table(buffer: _Buffer) -> bool:
    """Return whether an inode is on its way to or from embedded data, so that its edits fit only its own node."""
    flags = buffer.open.get(OP_FLAGS_AT)
    return (
        buffer.bref.type == BrefType.INODE and flags is not None and bool((flags.old ^ flags.new) & OpFlag.DIRECTDATA)
    )


def _is_released(buffer: _Buffer) -> bool:
    """Return whether nothing is left to check. The data of an unlocked, unmodified chain is the caller's own."""
    chain = buffer.chain
    if chain.data is buffer.data or buffer.open or buffer.forbidden or buffer.stored.hidden_children():
        return False
    if chain.data is None and not chain.flags & ChainFlag.MODIFIED:
        return True
    return not buffer.is_kept_by_the_caller()


def _hides_changes(chain: StoredChain) -> bool:
    """Return whether embedded data would discard a changed element. Indirect blocks differ between the nodes."""
    hidden = (below for child in chain.hidden_children() for below in child.subtree())
    return any(below.flags & CHAIN_FLUSH_MASK and below.bref.type != BrefType.INDIRECT for below in hidden)


def _is_deleted(chain: Chain | None) -> bool:
    while chain is not None and not chain.flags & (ChainFlag.DELETED | ChainFlag.DESTROY):
        chain = chain.parent
    return chain is not None
