"""A chain layer for several threads, with directories, indirect blocks, locks and references. tree/ adds disks.

As in 2015, a search unlocks each block table that it leaves, and an insertion into a full table locks the entries that
it moves. Each read and each write can fail, and each insertion can find its node full.
"""

from dataclasses import dataclass, field
from typing import NamedTuple

from hammer2_plain import failures, locking, lookups, topology
from hammer2_plain.structures import Blockref, Chain, Cluster, Inode, Iocb, Item, Pfs, owner_of
from hammer2_proofs.threads.chain_locks import ChainLocks
from hammer2_proofs.threads.lock_order import Mode, Path
from hammer2_proofs.threads.schedules import Schedule
from hammer2_spec.vocabulary import INODE_BYTES, BrefFlag, BrefType, ChainFlag, Error, Lookup, PfsType, Resolve

KEYBITS = 4
NO_ROOM = 15
"""Every node is too full for an entry with this key."""
JUNK = b"??"

DIRECTORIES = {
    "super": {1: "root", 2: "p", 9: "q", 10: "r"},
    "root": {4: "a", 6: "b", 9: "f9"},
    "a": {0: "a0", 1: "a1", 4: "a4", 8: "a8"},
    "b": {1: "b1", 2: "c"},
    "c": {5: "c5"},
}
"""The entries of each directory at the start. The data of an element begins with its name."""


class Node(NamedTuple):
    """A node's role, and the number of entries at which its block tables are full."""

    role: int
    capacity: int


@dataclass(eq=False, repr=False)
class Block(Chain):
    """A chain, with the fields that only this layer sees. The copies of an element have the same name."""

    name: str = ""
    stored: bytes = b""
    fits_its_check_code: bool = True
    children: list["Block"] = field(default_factory=list)

    def __repr__(self) -> str:
        if self.bref.type == BrefType.INDIRECT:
            return f"block {self.bref.key}-{last_key(self)} of {owner_of(self)}"
        return f"{self.name}@{self.hmp}"


def block(chain: Chain | None) -> Block:
    """Return a chain of this layer with its own type."""
    if not isinstance(chain, Block):
        raise TypeError(f"the chain layer got {chain} in place of a chain")
    return chain


def last_key(chain: Chain) -> int:
    """Return the last key that a chain covers."""
    return chain.bref.key + (1 << chain.bref.keybits) - 1


def covers(table: Chain, key_beg: int, key_end: int) -> bool:
    """Return whether all these keys belong below a block table. An inode covers all keys."""
    return table.bref.type != BrefType.INDIRECT or (table.bref.key <= key_beg and key_end <= last_key(table))


def first_entry(table: Block, key_beg: int, key_end: int) -> Block | None:
    """Return a table's first element or indirect block in a range."""
    overlapping = [child for child in table.children if child.bref.key <= key_end and key_beg <= last_key(child)]
    return min(overlapping, key=last_key, default=None)


def entries_of(table: Block) -> dict[int, Block]:
    """Return the elements of a directory, including those in its indirect blocks."""
    entries = {}
    for child in table.children:
        if child.bref.type == BrefType.INDIRECT:
            entries.update(entries_of(child))
        else:
            entries[child.bref.key] = child
    return entries


class Tree:
    """One PFS. This implements ``Filesystem``. A chain's ``hmp`` is its slot."""

    halves: tuple[int, ...] = (0,)
    """The halves of a table's keys that can get an indirect block: 0 is the lower one, and 1 the upper one."""

    def __init__(self, nodes: tuple[Node, ...], schedule: Schedule) -> None:
        self.nodes = nodes
        self.schedule = schedule
        roles = [node.role for node in nodes]
        self.pfs = Pfs(roles, roles.count(PfsType.MASTER))
        self.locks = ChainLocks(schedule, self.pfs, self.path_of)
        self.blocks: list[Block] = []
        self.allocated: set[Cluster] = set()
        self.faulted: set[int] = set()
        """The nodes that have had a fault, or have disconnected."""
        self.places: dict[str, tuple[str, int]] = {}
        """The directory and the key of each element's last insertion, even if some nodes have missed that."""
        self.kept: dict[str, Cluster] = {}
        """The kept cluster of each element of the start. The references of these clusters are not counted."""

        self.super_roots = self._keep("super", None, 0)
        for directory, entries in DIRECTORIES.items():
            for key, name in entries.items():
                is_in_the_pfs = directory != "super" or name == "root"
                cluster = self._keep(name, self.pfs if is_in_the_pfs else None, key)
                for slot, chain in cluster.members().items():
                    self._insert_at_the_start(block(self.kept[directory].member(slot)), block(chain))
        self.root = self.kept["root"]

    def _keep(self, name: str, pmp: Pfs | None, key: int) -> Cluster:
        type = BrefType.INODE if name.isalpha() else BrefType.DATA
        size = INODE_BYTES if name.isalpha() else len(name)
        items = []
        for slot in range(len(self.nodes)):
            chain = self._new(slot, name, pmp, Blockref(type, key=key), size)
            chain.stored = name.encode().ljust(size, b"\0")
            items.append(Item(chain))
        self.kept[name] = Cluster(pmp, refs=1, nchains=len(items), array=items)
        return self.kept[name]

    def _insert_at_the_start(self, directory: Block, chain: Block) -> None:
        if directory.name == "super":
            chain.bref.bflags |= BrefFlag.PFSROOT
        indirect, moved = self._split(directory)
        for child in moved:
            self._move(child, block(indirect))
        self._move(chain, first_entry(directory, chain.bref.key, chain.bref.key) or directory)

    def _new(self, slot: int, name: str, pmp: Pfs | None, bref: Blockref, size: int) -> Block:
        self.blocks.append(Block(bref, size, hmp=slot, pmp=pmp, name=name, stored=bytes(size)))
        return self.blocks[-1]

    def _move(self, chain: Block, table: Block) -> None:
        if chain.parent is not None:
            block(chain.parent).children.remove(chain)
        chain.parent = table
        table.children.append(chain)
        if chain.bref.type != BrefType.INDIRECT:
            self.places[chain.name] = block(owner_of(table)).name, chain.bref.key

    def _split(self, table: Block) -> tuple[Block | None, list[Block]]:
        """Give a full table an indirect block for one half of its keys. Return it, and the entries to move."""
        if len(table.children) < self.nodes[table.hmp].capacity:
            return None, []
        first_key, keybits = 0, KEYBITS - 1
        if table.bref.type == BrefType.INDIRECT:
            first_key, keybits = table.bref.key, table.bref.keybits - 1
        for half in self.halves:
            moved = [child for child in table.children if (last_key(child) - first_key) >> keybits == half]
            if len(moved) > 1:
                bref = Blockref(BrefType.INDIRECT, key=first_key + (half << keybits), keybits=keybits)
                indirect = self._new(table.hmp, "", table.pmp, bref, INODE_BYTES)
                self._move(indirect, table)
                return indirect, moved
        return None, []

    def _has_fault(self, chain: Chain, fault: str) -> bool:
        if not self.schedule.has_fault(f"{chain} {fault}"):
            return False
        self.faulted.add(chain.hmp)
        return True

    def _require_exclusive(self, chain: Chain) -> None:
        if self.locks.mode_of(chain) is not Mode.EXCLUSIVE:
            self.schedule.fail(f"{chain} is written without an exclusive lock")

    def path_of(self, chain: Chain) -> Path:
        """Return the path of an element, which is the same for all its copies."""
        path: Path = ()
        name = block(chain).name
        while name != "super":
            directory, key = self.places[name]
            path = ((key, name), *path)
            name = directory
        return path

    def place_of(self, inode: Cluster) -> tuple[Cluster, int]:
        """Return an inode's directory and key."""
        directory, key = self.places[block(next(iter(inode.members().values()))).name]
        return self.kept[directory], key

    def disconnect(self, slot: int) -> None:
        """Let a node go. It loses all data below the root, which was never flushed."""
        failures.disconnect(self.pfs, slot)
        self.faulted.add(slot)
        for chain in self.blocks:
            if chain.hmp == slot and not chain.bref.bflags & BrefFlag.PFSROOT:
                chain.stored = JUNK.ljust(chain.bytes)

    # Memory, references and locks

    def kmalloc(self) -> Cluster:
        """Allocate an empty cluster."""
        cluster = Cluster(array=[Item() for _ in self.nodes])
        self.allocated.add(cluster)
        return cluster

    def kfree(self, cluster: Cluster) -> None:
        """Free a cluster."""
        if cluster not in self.allocated:
            self.schedule.fail("a cluster is freed that is not allocated")
        self.allocated.remove(cluster)

    def chain_ref(self, chain: Chain) -> None:
        """Add a reference."""
        chain.refs += 1

    def chain_drop(self, chain: Chain) -> None:
        """Release a reference. Each lock needs one."""
        chain.refs -= 1
        if chain.refs < chain.locks:
            self.schedule.fail(f"{chain} loses a reference that it needs")

    def chain_lock(self, chain: Chain, how: int) -> None:
        """Lock a chain, and load it unless ``how`` is Resolve.NEVER."""
        if not how & Resolve.NOREF:
            self.chain_ref(chain)
        self.locks.acquire(chain, Mode.SHARED if how & Resolve.SHARED else Mode.EXCLUSIVE)
        if chain.refs < chain.locks:
            self.schedule.fail(f"{chain} is locked without a reference")
        if how & Resolve.MASK != Resolve.NEVER:
            self.load(block(chain))

    def load(self, chain: Block) -> None:
        """Read a chain, and verify its check code. A failed load is repeated only after the chain's last unlock."""
        if chain.data is not None or chain.error:
            return
        if self._has_fault(chain, "cannot be read"):
            chain.error = Error.IO
            return
        chain.data = bytearray(chain.stored)
        if not chain.fits_its_check_code:
            chain.error = Error.CHECK

    def chain_unlock(self, chain: Chain) -> None:
        """Release a lock and a reference. The last unlock stores modified data, and clears the error."""
        self.locks.release(chain)
        if not chain.locks:
            if chain.data is not None and chain.flags & ChainFlag.MODIFIED:
                block(chain).stored = bytes(chain.data)
            chain.data, chain.error = None, 0
        self.chain_drop(chain)

    # Reads

    def chain_lookup(
        self, parent: Item, _key_next: int, key_beg: int, key_end: int, flags: int
    ) -> tuple[Chain | None, int]:
        """Return the first element in a range, and the next key."""
        self.schedule.step()
        shared = Resolve.SHARED if flags & Lookup.SHARED else 0
        if self.locks.mode_of(block(parent.chain)) is None:
            self.schedule.fail(f"{parent.chain} is searched without a lock")
        while not covers(block(parent.chain), key_beg, key_end):
            self._ascend(parent, shared)

        while not block(parent.chain).error:
            table = block(parent.chain)
            entry = self.entry_in(table, key_beg, key_end)
            if entry is None:
                if covers(table, key_beg, key_end):
                    return None, 0
                key_beg = last_key(table) + 1
                self._ascend(parent, shared)
            elif entry.bref.type == BrefType.INDIRECT:
                self._descend(parent, entry, shared)
            else:
                if flags & Lookup.NOLOCK:
                    self.chain_ref(entry)
                else:
                    self.chain_lock(entry, (Resolve.NEVER if flags & Lookup.NODATA else Resolve.ALWAYS) | shared)
                return entry, last_key(entry) + 1
        self.schedule.pause(f"sees the error of {parent.chain}")
        return None, 0

    def entry_in(self, table: Block, key_beg: int, key_end: int) -> Block | None:
        """Return what a search finds in one table."""
        return first_entry(table, key_beg, key_end)

    def _ascend(self, parent: Item, shared: int) -> None:
        table = block(parent.chain)
        parent.chain = block(table.parent)
        self.chain_unlock(table)
        self.chain_lock(parent.chain, Resolve.ALWAYS | shared)

    def _descend(self, parent: Item, indirect: Block, shared: int) -> None:
        self.chain_lock(indirect, Resolve.ALWAYS | shared)
        self.chain_unlock(block(parent.chain))
        parent.chain = indirect

    def chain_next(
        self, parent: Item, chain: Chain, key_next: int, _key_beg: int, key_end: int, flags: int
    ) -> tuple[Chain | None, int]:
        """Release an element, and go on behind the key that it has now."""
        if flags & Lookup.NOLOCK:
            self.chain_drop(chain)
        else:
            self.chain_unlock(chain)
        if last_key(chain) >= key_end:
            return None, 0
        return self.chain_lookup(parent, key_next, last_key(chain) + 1, key_end, flags)

    def io_getblk(self, chain: Chain, iocb: Iocb) -> None:
        """Read a block, and run the callback before returning. Other threads can run during the read."""
        if chain.hmp in self.pfs.behind:
            self.schedule.fail(f"a load reads {chain}, whose node is marked")
        self.schedule.pause(f"has read {chain}")
        if self._has_fault(chain, "cannot be read"):
            iocb.error = Error.IO
        else:
            iocb.dio = block(chain).stored
        iocb.callback(iocb)

    # Writes

    def has_room(self, _chain: Chain, _is_delete: bool) -> bool:
        """A refusal at this point takes no lock and changes nothing, so threads need not be tried with it."""
        return True

    def chain_modify(self, chain: Chain, _flags: int) -> None:
        """Load a chain, and give it a new block. After a failure, that block stays unfilled."""
        self._require_exclusive(chain)
        self.load(block(chain))
        if chain.error:
            return
        self.schedule.pause(f"modifies {chain}")
        chain.flags |= ChainFlag.MODIFIED
        if self._has_fault(chain, "cannot be written"):
            chain.data, chain.error = None, Error.IO
            block(chain).stored = JUNK.ljust(chain.bytes)

    def chain_rename(self, parent: Item, chain: Chain, _flags: int, bref: Blockref | None) -> None:
        """Attach a detached chain, unless the node is full or the table cannot be written."""
        table, key = block(parent.chain), (bref or chain.bref).key
        self._require_exclusive(table)
        self._require_exclusive(chain)
        if chain.parent is not None:
            self.schedule.fail(f"{chain} is inserted without having been deleted")
        if not covers(table, key, key) or first_entry(table, key, key) is not None:
            self.schedule.fail(f"key {key} is inserted into {table}, where no lookup has found room for it")
        if key == NO_ROOM or self._has_fault(table, "has no room"):
            return
        self.chain_modify(table, 0)
        if table.error:
            return

        indirect, moved = self._split(table)
        for child in moved:
            self.chain_lock(child, Resolve.NEVER)
            self._move(child, block(indirect))
            self.chain_unlock(child)
        if indirect is not None and covers(indirect, key, key):
            indirect.data = bytearray(indirect.stored)  # a new block needs no read
            self._descend(parent, indirect, shared=0)
        chain.bref.key = key
        self._move(block(chain), block(parent.chain))

    def chain_create(
        self, parent: Item, child: Item, pmp: Pfs | None, key: int, keybits: int, type: int, bytes: int, flags: int
    ) -> int:
        """Attach the child, or a new locked chain. Return an error or 0."""
        if child.chain is not None:
            self.chain_rename(parent, child.chain, flags, Blockref(key=key))
            return Error.IO if child.chain.parent is None else 0

        directory = block(owner_of(block(parent.chain)))
        name = f"{directory.name}/{key} of {self.schedule.current}"
        chain = self._new(directory.hmp, name, pmp, Blockref(type, key=key, keybits=keybits), bytes)
        chain.data = bytearray(bytes)
        chain.flags = ChainFlag.MODIFIED
        self.places[name] = directory.name, key
        self.chain_ref(chain)
        self.locks.grant(chain, Mode.EXCLUSIVE)
        self.chain_rename(parent, chain, flags, None)
        if chain.parent is None:
            self.chain_unlock(chain)
            return Error.IO
        child.chain = chain
        return 0

    def chain_delete(self, parent: Chain, chain: Chain, _flags: int) -> None:
        """Detach a chain, unless its table cannot be written."""
        self._require_exclusive(chain)
        self.chain_modify(parent, 0)
        if not parent.error:
            block(parent).children.remove(block(chain))
            chain.parent = None

    def chain_resize(self, _ip: Inode | None, _parent: Chain, chain: Chain, nradix: int, flags: int) -> None:
        """Modify a chain, and cut its data or fill it with zeros."""
        self.chain_modify(chain, flags)
        chain.bytes = 1 << nradix
        if chain.data is not None:
            chain.data = chain.data[: chain.bytes].ljust(chain.bytes, b"\0")

    def inode_create(self, hmp: int, name: str, flags: int) -> tuple[Inode, Cluster] | None:
        """Create a directory under one super-root. The name is its key."""
        super_root, key = self.super_roots.member(hmp), int(name)
        self.chain_lock(super_root, Resolve.ALWAYS)
        cparent = locking.from_chain(self, super_root)
        taken, _ = lookups.lookup(self, cparent, 0, key, key, Lookup.NOLOCK)
        created = None
        if taken is not None:
            locking.drop(self, taken)
        elif not cparent.error:
            created = self.insert_inode(cparent, key, flags)
        locking.unlock(self, cparent)
        if created is None:
            return None
        chain = block(created.member(0))
        chain.name = f"{chain.name} on node {hmp}"  # the snapshots of different nodes are not copies of one element
        self.places[chain.name] = "super", key
        return Inode(has_vnode=False, flags=0), created

    def insert_inode(self, cparent: Cluster, key: int, flags: int) -> Cluster | None:
        """Insert with ``create``, which flags a super-root that it damages."""
        _, created = topology.create(self, cparent, None, key, 0, BrefType.INODE, INODE_BYTES, flags)
        return created

    def inode_unlock_ex(self, _ip: Inode, cluster: Cluster) -> None:
        """Unlock the result of ``inode_create``."""
        locking.unlock(self, cluster)

    def _ignore(self, *_arguments: object, **_options: object) -> None:
        """These calls take no lock, and change nothing that this model has."""

    kprintf = tsleep = dirhash = uuidgen = adjreadcounter = _ignore
    chain_setflush = flush = inode_repoint = vsetisdirty = _ignore
