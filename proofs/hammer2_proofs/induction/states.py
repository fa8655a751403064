"""The template of all states: the client at its start, with an unknown in each field that a step can change.

The proof shows that no step leaves the template, so a mistake here cannot make it pass.
"""

from enum import Enum
from typing import Any, Final

from hammer2_plain.structures import Blockref, Chain, Cluster, Item
from hammer2_proofs.interpreter.circuit import Condition, atom, both, either, implies
from hammer2_proofs.interpreter.unknowns import Unknowns
from hammer2_proofs.interpreter.values import (
    Bytes,
    Number,
    Value,
    adopted,
    new_set,
    options,
    takes_its_first,
    takes_its_last,
)
from hammer2_proofs.theorem.chains import FRONT, OP_FLAGS
from hammer2_proofs.theorem.media import (
    DIRECTORIES,
    EMPTY,
    EPOCH,
    KINDS,
    PLACES,
    Disk,
    Entry,
    Kind,
    LateWrite,
    Place,
    Record,
    State,
)
from hammer2_proofs.theorem.nodes import Nodes
from hammer2_proofs.theorem.theorem import Certainty, Client
from hammer2_spec.vocabulary import KEY_MAX, MAXCLUSTER, ChainFlag, ClusterFlag, Error, PfsType

TYPES: Final = sorted({kind.type for kind in KINDS.values()})
SIZES: Final = sorted({kind.bytes for kind in KINDS.values()})
ERRORS: Final = (0, Error.IO, Error.CHECK, Error.INCOMPLETE)
SYNCED: Final = (0, ClusterFlag.MSYNCED, ClusterFlag.SSYNCED, ClusterFlag.MSYNCED | ClusterFlag.SSYNCED)
STORED_COUNTS: Final = range(MAXCLUSTER + 2)


class Family(Enum):
    """The roles of a cluster's nodes."""

    HARD = PfsType.MASTER, PfsType.SLAVE
    SOFT = PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE


ACCESS: Final = {
    Family.HARD: (0, ClusterFlag.RDHARD | ClusterFlag.WRHARD),
    Family.SOFT: (0, ClusterFlag.RDSOFT | ClusterFlag.WRSOFT, ClusterFlag.RDSOFT),
}


class Template(Unknowns):
    """The unknowns for so many nodes of one family, and so many places."""

    def __init__(self, family: Family, slots: int, places: int) -> None:
        super().__init__()
        self._family, self._slots = family, range(slots)
        self._roles = [self.one_of(*family.value) for _ in self._slots]
        self._stored_count = self.one_of(*STORED_COUNTS)
        self._kind = Kind(self.one_of(*TYPES), self.one_of(*SIZES))
        self._places: Any = tuple(Place(self.one_of(*DIRECTORIES), self._any_number()) for _ in range(places))
        self.masters = [takes_its_first(role) for role in self._roles]
        """The condition that each node is a master."""
        self._bytes: list[Number] = []
        self._tids: list[Number] = []
        self._as_at_the_start: list[Condition] = []

    def any_argument(self, parameter: str) -> Value:
        """Return any argument of a step."""
        if parameter == "content":
            return self._any_content()
        if parameter in ("epoch", "key", "key_beg", "key_end"):
            return self.number()
        if parameter in ("after_a_restart", "is_stored"):
            return self.one_of(True, False)
        if parameter in ("absent", "asked"):
            return self.one_of(*range(1 << len(self._slots)))
        if parameter == "node":
            return self.one_of(*self._slots)
        if parameter == "number":
            return self.one_of(*DIRECTORIES)
        raise KeyError(parameter)

    def any_start(self) -> Any:
        """Return a new client, which must be adopted yet."""
        roles: list[int] = [self._family.value[0] for _ in self._slots]
        client: Any = Client(Nodes(roles, self._kind, self._places), roles, self._stored_count)
        client.nodes.pfs.types, client.nodes.pfs.nmasters = self._roles, self._stored_count
        client.masters = new_set(dict(enumerate(self.masters)))
        return client

    def any_state(self) -> Value:
        """Return the template."""
        client, slots = self.any_start(), self._slots
        nodes, pfs = client.nodes, client.nodes.pfs
        client.nmasters = self.one_of(*STORED_COUNTS)
        for name in ("masters", "sound", "unlisted", "unread", "unkept"):
            setattr(client, name, self.subset(slots))
        pfs.behind, pfs.unflushed, pfs.dropped, nodes.lost = (self.subset(slots) for _ in range(4))
        pfs.is_new = self._any_bool()
        client.unflushed, client.dropped = self.one_of(*Certainty), self.one_of(*Certainty)
        pfs.tid, nodes.volume_tids = self._any_tid(), [self._any_tid() for _ in slots]
        client.flushes, client.durable_time, nodes.time = self.number(), self.number(), self.number()
        client.durable_tid, client.epoch = self._any_tid(), self.number()
        usual_errors, nodes.errors = nodes.errors, [self.number() for _ in slots]
        self._as_at_the_start = [
            *(atom(error.term == usual) for error, usual in zip(nodes.errors, usual_errors, strict=True)),
            *(-is_failed for name in ("unlisted", "unread") for is_failed, _ in getattr(client, name).entries),
            *(is_sound for is_sound, _ in client.sound.entries),
        ]

        client.expected, client.durable = (
            [self.one_of(None, self._any_content()) for _ in self._places] for _ in range(2)
        )
        client.number, client.place, client.content = self.one_of(*DIRECTORIES), self._any_place(), self._any_content()
        client.is_deleted, client.is_found, client.has_second_reference = (self._any_bool() for _ in range(3))
        self._as_at_the_start += [takes_its_first(each) for each in (client.is_deleted, client.has_second_reference)]
        nodes.allocated = self.one_of(0, 1, 2, 3)
        for inode in nodes.inodes:
            inode.error = self.one_of(*ERRORS)

        directory, file, kept = (Cluster(pfs, refs=1, nchains=len(slots), array=[]) for _ in range(3))
        flags = [ClusterFlag.LOCKED | access | synced for access in ACCESS[self._family] for synced in SYNCED]
        for cluster in (directory, file):
            cluster.focus, cluster.flags = self.one_of(None, *slots), self.one_of(*flags)
        for cluster in (directory, file, kept):
            cluster.error = self.one_of(*ERRORS)
        file.refs, file.ddflag, kept.ddflag = self.one_of(1, 2), self.one_of(0, 1), self.one_of(0, 1)
        client.directory, client.file, client.kept = (self.one_of(None, each) for each in (directory, file, kept))

        for slot in slots:
            nodes.disks[slot] = self._any_disk()
            nodes.late_writes[slot] = self.one_of(None, LateWrite(self._any_disk(), self._any_tid()))
            self._as_at_the_start.append(takes_its_first(nodes.late_writes[slot]))
            nodes.tables[slot] = [self.one_of(None, self._any_entry(self._any_bool())) for _ in self._places]
            parents = [self._any_directory(record) for record in nodes.directories[slot]]
            record = self._any_file(nodes, slot, parents)
            nodes.older_files[slot] = self.one_of(None, record)
            directory.array.append(Item(self.one_of(None, *parents)))
            for cluster in (file, kept):
                cluster.array.append(Item(self.one_of(None, record.chain)))
        return adopted(client, {})

    def _any_disk(self) -> Disk:
        stored = tuple(self.one_of(None, self._any_entry(is_modified=False)) for _ in self._places)
        return Disk(tuple(self._any_tid() for _ in DIRECTORIES), stored, self._any_number())

    def _any_directory(self, record: Record) -> Chain:
        chain = record.chain
        record.references, chain.refs = self.one_of(1, 2), self.one_of(1, 2)
        record.locks, chain.locks = self.one_of(0, 1), self.one_of(0, 1)
        if record.state is not State.RETIRED:
            record.entry = Entry(EMPTY, self._any_tid(), self._any_bool())
            chain.bref.mirror_tid, chain.flags = self._any_tid(), self.one_of(0, ChainFlag.MODIFIED)
            chain.error, chain.data = self.one_of(0, Error.IO), self.one_of(None, Bytes([], bytearray))
        return chain

    def _any_file(self, nodes: Nodes, slot: int, parents: list[Chain]) -> Record:
        bref = Blockref(self.one_of(*TYPES), key=self._any_number(), mirror_tid=self._any_tid())
        chain = Chain(bref, self.one_of(*SIZES), hmp=slot, pmp=nodes.pfs, parent=self.one_of(None, *parents))
        chain.flags, chain.error = self.one_of(0, ChainFlag.MODIFIED), self.one_of(0, Error.IO, Error.CHECK)
        chain.refs, chain.locks = self.one_of(1, 2, 3), self.one_of(0, 1)
        chain.data = self.one_of(None, *map(self._any_data, SIZES))
        entry, state = self._any_entry(self._any_bool()), self.one_of(*State)
        return Record(chain, slot, False, self._any_place(), entry, state, self.one_of(1, 2, 3), self.one_of(0, 1))

    def _any_data(self, size: int) -> Value:
        front, flags, back = (self._any_byte() for _ in range(3))
        cells = [front] * FRONT + [back] * (size - FRONT)
        cells[OP_FLAGS] = flags
        return Bytes(cells, bytearray)

    def _any_entry(self, is_modified: Value) -> Entry:
        return Entry(self._any_content(), self._any_tid(), is_modified)

    def _any_content(self) -> Value:
        return Bytes([self._any_byte(), self._any_byte()], bytes)

    def _any_byte(self) -> Value:
        self._bytes.append(self.number())
        return self._bytes[-1]

    def _any_tid(self) -> Value:
        self._tids.append(self.number())
        return self._tids[-1]

    def _any_number(self) -> Value:
        return self.number()

    def _any_place(self) -> Value:
        return self.one_of(*range(len(self._places)))

    def _any_bool(self) -> Value:
        return self.one_of(False, True)

    def starts(self) -> list[Condition]:
        """Return the conditions for a start: a master, a kind of file, and ascending places with keys of 64 bits."""
        types, sizes = ({leaf: when for when, leaf in options(each)} for each in self._kind)
        found = [either(*self.masters), either(*[both(types[kind.type], sizes[kind.bytes]) for kind in KINDS.values()])]
        found += [both(atom(place.key.term >= 0), atom(place.key.term <= KEY_MAX)) for place in self._places]
        for one, other in zip(self._places, self._places[1:], strict=False):
            is_root, other_is_root = (takes_its_first(each.directory) for each in (one, other))
            is_next_directory = both(is_root, -other_is_root)
            found += [implies(other_is_root, is_root), either(is_next_directory, atom(one.key.term < other.key.term))]
        return found

    def real(self) -> list[Condition]:
        """Return the conditions that contents are bytes, and that no tid is negative."""
        lower = [atom(each.term >= 0) for each in [*self._bytes, *self._tids]]
        return lower + [atom(each.term <= 255) for each in self._bytes]

    def plain(self) -> list[Condition]:
        """Return conditions that make a counterexample easy to reach and to read, the most important first."""
        wishes = [*self.masters, options(self._stored_count)[len(self._slots)][0]]
        wishes += [takes_its_last(self._kind.type), takes_its_first(self._kind.bytes), *self._as_at_the_start]
        for place, usual in zip(self._places, PLACES, strict=False):
            wishes += [takes_its_first(place.directory), atom(place.key.term == usual.key), atom(place.key.term <= 9)]
        wishes += [both(atom(byte.term >= 1), atom(byte.term <= 9)) for byte in self._bytes]
        return wishes + [both(atom(tid.term % EPOCH <= 9), atom(tid.term <= 9 * EPOCH)) for tid in self._tids]
