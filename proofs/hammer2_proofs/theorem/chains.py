"""The calls of ``Below`` that the theorem makes. All lists are indexed by slot, and a chain's ``hmp`` is its slot.

A write moves from the locked chain to the node's table at the unlock, and from there to the disk at the flush.
Every call that waits for a node can fail, and any node can disconnect meanwhile. A node that stays down fails in each
call, and a bad block fails in each read. The assertions are the rules for a caller of the chain layer.
"""

from collections.abc import Sequence

from hammer2_plain import failures
from hammer2_plain.structures import Blockref, Chain, Cluster, Item, Pfs
from hammer2_proofs.theorem.faults import Fault, Faults
from hammer2_proofs.theorem.media import (
    DIRECTORIES,
    EMPTY,
    FIRST_CONTENT,
    JUNK,
    RETIRED_DIRECTORY,
    ROOT,
    Disk,
    Entry,
    Kind,
    Place,
    Record,
    State,
)
from hammer2_spec.vocabulary import (
    INODE_BYTES,
    BrefFlag,
    BrefType,
    ChainFlag,
    Delete,
    Error,
    Lookup,
    Modify,
    OpFlag,
    Resolve,
)

FRONT = 0x200
OP_FLAGS = 0x051


class Chains(Faults):
    """The memory of the nodes of one PFS."""

    def __init__(self, pfs: Pfs, count: int, kind: Kind, places: tuple[Place, ...]) -> None:
        super().__init__(count)
        self.pfs, self.kind, self.places = pfs, kind, places
        entries = (Entry(FIRST_CONTENT, 1), *[None for _ in places[1:]])
        self.disks = [Disk((1, 1), entries) for _ in self.slots]
        self.tables = [[*entries] for _ in self.slots]
        """The entry in each place, with the writes that are not flushed."""
        self.lost: set[int] = set()
        """The nodes whose memory is lost or damaged. They find the entries of their disk, and read junk."""

        self.directories = [self._new_directories(slot) for slot in self.slots]
        self.inodes = [self._new_inode(number) for number in DIRECTORIES]
        """The cluster that the filesystem keeps of each directory."""
        self.older_files: list[Record | None] = [None for _ in self.slots]
        """The file that has a reference from an earlier step."""
        self.new_files: list[list[Record]] = [[] for _ in self.slots]
        """The chains that this step has made."""
        self.allocated = 0
        """The number of clusters."""

        self.remounted: set[int] = set()
        """The nodes that this step has remounted."""
        self.vacated: set[int] = set()
        """The places that this step has emptied."""

    # References and locks

    def kmalloc(self) -> Cluster:
        """Allocate an empty cluster."""
        self.allocated += 1
        return Cluster(array=[Item() for _ in self.slots])

    def kfree(self, cluster: Cluster) -> None:  # noqa: ARG002 - Python frees it
        """Count a free."""
        self.allocated -= 1

    def kprintf(self, message: str, *values: object, **named: object) -> None:
        """Log nothing."""

    def chain_ref(self, chain: Chain) -> None:
        """Add a reference."""
        self.record_of(chain).hold(references=1, locks=0)

    def chain_drop(self, chain: Chain) -> None:
        """Release a reference."""
        self.record_of(chain).hold(references=-1, locks=0)

    def chain_lock(self, chain: Chain, how: int) -> None:
        """Lock a chain and read it. Locks may nest, and an error lasts until the last unlock."""
        assert not how & Resolve.SHARED, "an exclusive lock must not become a shared one"
        record = self.record_of(chain)
        record.hold(references=0 if how & Resolve.NOREF else 1, locks=1)
        if record.state is State.RETIRED:
            chain.error = Error.IO
        elif chain.data is None and not chain.error and how & Resolve.MASK != Resolve.NEVER:
            self._load(record)

    def chain_unlock(self, chain: Chain) -> None:
        """Release a lock and a reference. The last lock moves modified data to the table."""
        record = self.record_of(chain)
        assert record.locks, "only a locked chain may be unlocked"
        record.hold(references=-1, locks=-1)
        if not record.locks:
            self._unload(record)
            chain.error = Error.IO if record.state is State.RETIRED else 0

    # Searches

    def chain_lookup(
        self,
        parent: Item,
        key_next: int,  # noqa: ARG002 - it is only a result
        key_beg: int,
        key_end: int,
        flags: int,
    ) -> tuple[Chain | None, int]:
        """Return the first file in a range, and the next key."""
        assert flags & ~(Lookup.NOLOCK | Lookup.ALWAYS) == 0, "a search must keep the caller's flags"
        directory = self._table(parent.chain)
        slot = directory.node
        self.wait(Fault.DISCONNECT_IN_DIRECTORY)
        if self.fails(slot, Fault.SEARCH):  # in an indirect block on the way
            directory.chain.error = Error.IO
            return None, 0
        entries = self.entries(slot)
        place = self.first_place(entries, directory.place, key_beg, key_end)
        if place is None:
            return None, 0

        file = None
        for each in self._files(slot):
            if each.state is State.ATTACHED and each.place == place:
                file = each
        if file is None:
            file = self._new_file(slot, entries[place])
            self._put(file, directory, place)
        file.hold(references=1, locks=0 if flags & Lookup.NOLOCK else 1)
        if file.locks and file.chain.data is None and not file.chain.error:
            self._load(file)
        return file.chain, self.places[place].key + 1

    def chain_next(
        self,
        parent: Item,
        chain: Chain,
        key_next: int,
        key_beg: int,  # noqa: ARG002 - the search begins behind the chain
        key_end: int,
        flags: int,
    ) -> tuple[Chain | None, int]:
        """Release a file, and look up the following one."""
        key = self.places[self.record_of(chain).place].key
        if flags & Lookup.NOLOCK:
            self.chain_drop(chain)
        else:
            self.chain_unlock(chain)
        return self.chain_lookup(parent, key_next, key + 1, key_end, flags)

    # Writes

    def chain_modify(self, chain: Chain, flags: int) -> None:
        """Give a chain a new block, once between two flushes."""
        assert not flags & Modify.OPTDATA, "a modify must keep the data"
        record = self._writable(chain)
        if record.is_directory:
            self.wait(Fault.DISCONNECT_IN_DIRECTORY)
            self._touch(record)
            self._damages(record, Fault.TABLE)
            return
        self.wait(Fault.DISCONNECT)
        if not record.entry.is_modified:
            self.set_entry(record, Entry(JUNK, record.entry.tid, is_modified=True))
        if self.fails(record.node, Fault.MODIFY):  # it may have had to load the old block
            chain.data, chain.error = None, Error.CHECK if self.happens(Fault.CHECK, record.node) else Error.IO

    def has_room(self, chain: Chain, is_delete: bool) -> bool:  # noqa: ARG002 - the reserve can run out too
        """A node can be full at any write."""
        return not self.fails(self.record_of(chain).node, Fault.NO_ROOM)

    def chain_create(
        self, parent: Item, child: Item, pmp: Pfs | None, key: int, keybits: int, type: int, bytes: int, flags: int
    ) -> int:
        """Attach the child, or a new locked file. Return an error if it is not attached."""
        assert pmp is self.pfs, "a new entry must belong to the PFS of its directory"
        assert (type, bytes) == self.kind, "a new entry must have the caller's type and size"
        chain = child.chain
        if chain is None:
            file = self._new_file(self._table(parent.chain).node, Entry(EMPTY, 0, is_modified=True))
            file.hold(references=1, locks=1)
            chain = file.chain
            chain.data = bytearray(self.block_of(EMPTY))
        self.chain_rename(parent, chain, flags, Blockref(key=key, keybits=keybits))
        if self.record_of(chain).state is State.ATTACHED:
            child.chain = chain
            return 0
        if child.chain is None:
            self.chain_unlock(chain)
        return Error.IO

    def chain_rename(self, parent: Item, chain: Chain, flags: int, bref: Blockref | None) -> None:  # noqa: ARG002 - no flag matters here
        """Attach a detached file, unless the node is full or the table cannot be written."""
        directory, file = self._table(parent.chain), self._writable(chain)
        slot = directory.node
        assert file.node == slot, "a chain must stay on its node"
        assert file.state is State.DETACHED, "only a chain that was deleted, and not permanently, may be inserted"
        place = self.place_of(directory.place, self.places[file.place].key if bref is None else bref.key)
        assert place is not None, "an entry must get the caller's key"
        assert bref is None or bref.keybits == 0, "an entry must get the caller's key"
        assert slot in self.lost or self.tables[slot][place] is None, "a key must be free"
        self.wait(Fault.DISCONNECT_IN_DIRECTORY)
        if self.fails(slot, Fault.UNDO if place in self.vacated else Fault.FULL):
            return
        if self.happens(Fault.SPLIT, slot):  # otherwise only the flush changes the table, if the entry is still there
            self._touch(directory)
        if self._damages(directory, Fault.TABLE):
            return
        self._put(file, directory, place)
        self.tables[slot][place] = file.entry
        if not self._damages(directory, Fault.TABLE_REPLY) and self.fails(slot, Fault.FILL):
            chain.data, chain.error = None, Error.IO
            self.set_entry(file, Entry(JUNK, file.entry.tid, is_modified=True))

    def chain_delete(self, parent: Chain, chain: Chain, flags: int) -> None:
        """Detach a file, unless the table cannot be written."""
        directory, file = self._table(parent), self.record_of(chain)
        slot = directory.node
        assert file.locks, "only a locked chain may be deleted"
        assert file.state is State.ATTACHED, "only an attached chain may be deleted"
        own = file.node, self.places[file.place].directory
        assert own == (slot, directory.place), "a chain must be deleted from its parent"
        self.wait(Fault.DISCONNECT_IN_DIRECTORY)
        if self.disks[slot].entries[file.place] is not None:
            self._touch(directory)
        if self._damages(directory, Fault.TABLE):
            return
        file.state = State.DESTROYED if flags & Delete.PERMANENT else State.DETACHED
        chain.parent, self.tables[slot][file.place] = None, None
        self.vacated.add(file.place)
        self._damages(directory, Fault.TABLE_REPLY)

    # What happens to a node

    def wait(self, fault: Fault) -> set[int]:
        """Let any nodes disconnect, and return them."""
        gone = {slot for slot in self.slots if self.happens(fault, slot)}
        for slot in sorted(gone):
            self.disconnect(slot)
        return gone

    def disconnect(self, slot: int) -> None:
        """Let a node forget what it has not flushed (L1414), and tell the port."""
        self.faults[slot].add(Fault.DISCONNECT)
        if slot not in self.remounted:
            self.lost.add(slot)
        failures.disconnect(self.pfs, slot)

    def evict(self, slot: int) -> None:
        """Perhaps move a locked file's data to the table."""
        for file in self._files(slot):
            if file.chain.data is not None and not file.chain.error and self.fails(slot, Fault.EVICT):
                self._unload(file)

    # What the theorem reads

    def contents(self, slot: int) -> list[bytes | None]:
        """Return what reads without a fault would get in each place."""
        contents = [None if entry is None else self._stored(slot, entry) for entry in self.entries(slot)]
        for file in self._files(slot):
            if file.state is State.ATTACHED and slot not in self.lost:
                contents[file.place] = self.content(file)
        return contents

    def content(self, file: Record) -> bytes:
        """Return the content of a file, with the edits under its present lock."""
        if file.chain.data is not None and file.entry.is_modified:
            return self.content_of(bytes(file.chain.data))
        return file.entry.content

    def entries(self, slot: int) -> Sequence[Entry | None]:
        """Return the entries that a search finds."""
        return self.disks[slot].entries if slot in self.lost else tuple(self.tables[slot])

    def referenced_files(self, slot: int) -> list[Record]:
        """Return the files that have a reference."""
        return [file for file in self._files(slot) if file.references]

    def with_an_attached_file(self) -> set[int]:
        """Return the nodes on which a referenced file is in a directory."""
        return {slot for slot in self.slots for file in self.referenced_files(slot) if file.state is State.ATTACHED}

    def owners_of(self, data: bytearray) -> set[int]:
        """Return the nodes with a file whose loaded data is this very object."""
        return {slot for slot in self.slots if any(file.chain.data is data for file in self._files(slot))}

    def record_of(self, chain: Chain | None) -> Record:
        """Return the record of a chain that the port has passed."""
        assert chain is not None, "a call needs a chain"
        found = None
        for record in [*self.directories[chain.hmp], *self._files(chain.hmp)]:
            if record.chain is chain:
                found = record
        assert found is not None and found.references, "only a referenced chain may be used"  # noqa: PT018 - one rule
        return found

    # Places and blocks

    def place_of(self, directory: int, key: int) -> int | None:
        """Return the place with this name."""
        return self.first_place(self.places, directory, key, key)

    def first_place(self, entries: Sequence[object], directory: int, key_beg: int, key_end: int) -> int | None:
        """Return the first place in a range of keys that has an entry."""
        for number, place in enumerate(self.places):
            if entries[number] is not None and place.directory == directory and key_beg <= place.key <= key_end:
                return number
        return None

    def block_of(self, content: bytes) -> bytes:
        """Return the block with a content. An inode has embedded data, and is no root."""
        front = content[:1]
        flags = bytes([OpFlag.DIRECTDATA]) if self.kind.type == BrefType.INODE else front
        return front * OP_FLAGS + flags + front * (FRONT - OP_FLAGS - 1) + content[1:] * (self.kind.bytes - FRONT)

    def content_of(self, block: bytes) -> bytes:
        """Return the content of a block, or junk if ``block_of`` gives no such block."""
        front, back = block[:OP_FLAGS] + block[OP_FLAGS + 1 : FRONT], block[FRONT:]
        is_filled = len(block) == self.kind.bytes and front[1:] == front[:-1] and back[1:] == back[:-1]
        has_flags = block[OP_FLAGS] == (OpFlag.DIRECTDATA if self.kind.type == BrefType.INODE else front[0])
        return front[:1] + back[:1] if is_filled and has_flags else JUNK

    # The parts of the calls

    def set_entry(self, record: Record, entry: Entry) -> None:
        """Change a block, and show that in its chain and its table."""
        record.entry = entry
        record.chain.flags = ChainFlag.MODIFIED if entry.is_modified else 0
        record.chain.bref.mirror_tid = entry.tid
        if not record.is_directory and record.state is State.ATTACHED:
            self.tables[record.node][record.place] = entry

    def _files(self, slot: int) -> list[Record]:
        return [file for file in [self.older_files[slot], *self.new_files[slot]] if file is not None]

    def _stored(self, slot: int, entry: Entry) -> bytes:
        return JUNK if slot in self.lost else entry.content

    def _load(self, record: Record) -> None:
        slot, chain = record.node, record.chain
        if record.is_directory:
            self.wait(Fault.DISCONNECT_IN_DIRECTORY)
            if self.fails(slot, Fault.LIST):
                chain.error = Error.IO
            else:
                chain.data = bytearray(b"")
            return
        self.wait(Fault.DISCONNECT)
        if self.fails(slot, Fault.LOAD):
            chain.error = Error.IO
            return
        content = self._stored(slot, record.entry)
        if not record.entry.is_modified and self.fails(slot, Fault.CHECK):  # a modified block has no check code yet
            content, chain.error = JUNK, Error.CHECK
        chain.data = bytearray(self.block_of(content))

    def _unload(self, record: Record) -> None:
        if not record.is_directory and record.entry.is_modified:
            self.set_entry(record, record.entry._replace(content=self.content(record)))
        record.chain.data = None

    def _writable(self, chain: Chain | None) -> Record:
        record = self.record_of(chain)
        assert record.locks, "only a locked chain may be searched or changed"
        assert not record.chain.error, "a chain with an error must not be searched or changed"
        assert record.state is not State.RETIRED, "a retired chain must not be searched or changed"
        return record

    def _table(self, chain: Chain | None) -> Record:
        record = self._writable(chain)
        assert record.is_directory, "a parent must be a directory"
        assert record.chain.data is not None, "a parent must be loaded"
        return record

    def _touch(self, directory: Record) -> None:
        self.set_entry(directory, directory.entry._replace(is_modified=True))

    def _damages(self, directory: Record, fault: Fault) -> bool:
        if not self.fails(directory.node, fault):
            return False
        directory.chain.error = Error.IO
        self.lost.add(directory.node)
        return True

    def _put(self, file: Record, directory: Record, place: int) -> None:
        file.state, file.place = State.ATTACHED, place
        file.chain.parent, file.chain.bref.key = directory.chain, self.places[place].key

    def _new_file(self, slot: int, entry: Entry | None) -> Record:
        assert entry is not None, "the layer makes chains only of entries"
        chain = Chain(Blockref(self.kind.type), self.kind.bytes, hmp=slot, pmp=self.pfs)
        file = Record(chain, slot, is_directory=False, place=0, entry=entry, state=State.DETACHED)
        self.set_entry(file, entry)
        self.new_files[slot].append(file)
        return file

    def _new_directories(self, slot: int) -> list[Record]:
        records = []
        for number in (*DIRECTORIES, RETIRED_DIRECTORY):
            bref = Blockref(BrefType.INODE, bflags=BrefFlag.PFSROOT if number == ROOT else 0, mirror_tid=1)
            bref.key = slot if number == ROOT else 1 << 63  # the key of a root differs between nodes
            chain = Chain(bref, INODE_BYTES, hmp=slot, pmp=self.pfs, refs=1)
            records.append(Record(chain, slot, True, number, Entry(EMPTY, 1), State.ATTACHED, references=1))
        records[1].chain.parent = records[ROOT].chain
        records[RETIRED_DIRECTORY].state, records[RETIRED_DIRECTORY].chain.error = State.RETIRED, Error.IO
        return records

    def _new_inode(self, number: int) -> Cluster:
        items = [Item(records[number].chain) for records in self.directories]
        return Cluster(self.pfs, refs=1, nchains=len(items), array=items)
