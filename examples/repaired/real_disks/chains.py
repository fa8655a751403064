"""The port's ``Below``, on the volumes of ``hammer2_cluster.storage``. It has one thread, and makes no snapshots.

The port gets that layer's own chains, which have all the fields of its ``Chain``.
"""

from collections.abc import Sequence
from typing import Any

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.objects import Blockref
from hammer2_cluster.storage.device.device import MIN_BLOCK_BYTES, DeviceError, ReadError
from hammer2_cluster.storage.tree import deletion, insertion, lookup, modification
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.layout import INDIRECT_RADIX
from hammer2_cluster.storage.tree.volume import Volume, content_of
from hammer2_plain import failures
from hammer2_plain.structures import Cluster, Iocb, Pfs
from hammer2_spec.vocabulary import ChainFlag, Error, PfsType, Resolve

# ruff: noqa: ANN401, ARG002, D102 - ``Below`` gives the arguments of these calls, and documents them

FOR_TABLES = 32 << 10
"""The indirect blocks that make room for a new entry, and the other directory of a move."""
FOR_DELETES = 64 << 10


class Chains:
    """The nodes of one PFS in memory. All are marked until a mount."""

    def __init__(self, roles: Sequence[int]) -> None:
        self.pfs = Pfs(list(roles), roles.count(PfsType.MASTER), behind=set(range(len(roles))))
        self.root = Cluster(self.pfs, refs=1, nchains=len(roles))
        self.volumes: dict[int, Volume] = {}
        """The last volume that each node has mounted."""
        self.causes: dict[int, Exception] = {}
        """Why a node was last disconnected, unless it has been remounted since."""
        self.places: dict[Cluster, tuple[Cluster, int]] = {}
        """The directory and the key of each kept cluster."""
        self.new_block_bytes = MIN_BLOCK_BYTES
        """The size of the block that a caller is about to create. ``has_room`` gets no such argument."""

    def disconnect(self, slot: int, cause: Exception) -> int:
        """Mark a node, and let its memory neither read nor write again. Return an error."""
        self.causes[slot] = cause
        if slot in self.volumes:
            self.volumes[slot].fail(DeviceError(cause))
        failures.disconnect(self.pfs, slot)
        return Error.IO

    def check_volume(self, volume: Volume) -> int:
        """A write can fail in a block that the port does not look at, so ask the volume. Return an error or 0."""
        if volume.failed and volume is self.volumes[volume.hmp]:
            self.disconnect(volume.hmp, volume.failed)
        return Error.IO if volume.failed else 0

    def place_of(self, inode: Cluster) -> tuple[Cluster, int]:
        return self.places[inode]

    def kmalloc(self) -> Cluster:
        return Cluster()

    def kfree(self, cluster: Cluster) -> None:
        """Python frees it."""

    def kprintf(self, message: str, *_values: object, **_named: object) -> None:
        """There is no console. The port's results say all that its messages do."""

    def adjreadcounter(self, chain: StoredChain) -> None:
        """There are no statistics."""

    def chain_ref(self, chain: StoredChain) -> None:
        chain.volume.ref(chain)

    def chain_drop(self, chain: StoredChain) -> None:
        chain.volume.drop(chain)

    def chain_lock(self, chain: StoredChain, how: int) -> None:
        if chain.volume.failed:  # the port locks marked and retired chains too, and a load would clear their error
            how = how & ~Resolve.MASK | Resolve.NEVER
            chain.error = Error.IO
        at_once(chain.volume.lock(chain, how))

    def chain_unlock(self, chain: StoredChain) -> None:
        chain.volume.unlock(chain)

    def chain_setflush(self, chain: StoredChain) -> None:
        modification.setflush(chain)

    def chain_lookup(self, parent: Any, key_next: int, key_beg: int, key_end: int, flags: int) -> Any:
        return at_once(lookup.lookup(parent, key_next, key_beg, key_end, flags))

    def chain_next(self, parent: Any, chain: StoredChain, key_next: int, key_beg: int, key_end: int, flags: int) -> Any:
        return at_once(lookup.next_entry(parent, chain, key_next, key_end, flags))

    def has_room(self, chain: StoredChain, is_delete: bool) -> bool:
        """The write follows at once, and the volume then reserves what its flush needs. A block needs one extent."""
        volume = chain.volume
        for_tables = volume.freemap.usable_bytes(max(INDIRECT_RADIX, volume.header.indirect_radix))
        left = for_tables - volume.promised - volume.cost_of_path(chain)
        if is_delete:
            return left >= 0
        block = max(self.new_block_bytes, 0 if chain.flags & ChainFlag.MODIFIED else chain.bytes)
        return left >= block + FOR_TABLES + FOR_DELETES and volume.freemap.has_extents(block.bit_length() - 1, 1)

    def chain_create(
        self, parent: Any, child: Any, pmp: Any, key: int, keybits: int, type: int, bytes: int, flags: int
    ) -> int:
        volume = parent.chain.volume
        at_once(volume.write_behind())  # otherwise all data would wait in memory for the flush
        bref = Blockref(type, key=key, keybits=keybits)
        error, child.chain = at_once(insertion.create(parent, child.chain, pmp, bref, bytes, flags))
        self.check_volume(volume)
        return error

    def chain_rename(self, parent: Any, chain: StoredChain, flags: int, bref: Any) -> None:
        """The element keeps its tid, so a move costs the same whatever is below it."""
        place = bref or chain.bref
        at_once(insertion.create(parent, chain, chain.pmp, place, chain.bytes, flags))
        self.check_volume(chain.volume)

    def chain_delete(self, parent: StoredChain, chain: StoredChain, flags: int) -> None:
        at_once(deletion.delete(parent, chain, flags))
        self.check_volume(chain.volume)

    def chain_modify(self, chain: StoredChain, flags: int) -> None:
        at_once(modification.modify(chain, flags))
        self.check_volume(chain.volume)

    def io_getblk(self, chain: StoredChain, iocb: Iocb) -> None:
        try:
            iocb.dio = bytes(chain.content or at_once(content_of(chain.volume, chain.entry())))
        except ReadError as error:
            chain.volume.note_unreadable(chain.place, error)
            iocb.error = Error.IO
        iocb.callback(iocb)
