"""The template of all states: the client at its start, with an unknown in each field that a step can change.

The proof shows that no step leaves the template, so a mistake here cannot make it pass.
"""

from copy import deepcopy
from enum import Enum
from typing import Any, Final

from hammer2_plain.structures import EPOCH, OP_FLAGS
from hammer2_proofs.engines.interpreter.circuit import Condition, atom, both
from hammer2_proofs.engines.interpreter.unknowns import Unknowns
from hammer2_proofs.engines.interpreter.values import Bytes, Number, Value, adopted, new_set, options
from hammer2_proofs.plain.sequences.nodes import Disk, Nodes
from hammer2_proofs.plain.sequences.theorem import Client
from hammer2_spec.vocabulary import INODE_BYTES, MAXCLUSTER, BrefType, ChainFlag, ClusterFlag, Error, OpFlag, PfsType

FILE_TYPES: Final = (BrefType.DATA, BrefType.INODE)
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
    """The unknowns for so many nodes of one family."""

    def __init__(self, family: Family, slots: int) -> None:
        super().__init__()
        self._family, self._slots = family, range(slots)
        self._roles = [self.one_of(*family.value) for _ in self._slots]
        self._stored_count = self.one_of(*STORED_COUNTS)
        self._file_type = self.one_of(*FILE_TYPES)
        self.masters = [options(role)[0][0] for role in self._roles]
        """The condition that each node is a master."""
        self._letters: list[tuple[Number, Number]] = []
        self._tids: list[Number] = []
        self._as_at_the_start: list[Condition] = []

    def any_content(self, kind: type = bytes) -> Value:
        """Return a block with one number in its flags, and another in all other bytes.

        The numbers have no bound, so there are enough contents for any number of writes.
        """
        letter, flags = self.number(), self.number()
        self._letters.append((letter, flags))
        return Bytes([flags if place == OP_FLAGS else letter for place in range(INODE_BYTES)], kind)

    def any_tid(self) -> Value:
        """Return any integer."""
        self._tids.append(self.number())
        return self._tids[-1]

    def any_argument(self, parameter: str) -> Value:
        """Return any argument of a step."""
        if parameter == "content":
            return self.any_content()
        if parameter == "epoch":
            return self.number()
        return self.one_of(*{"node": self._slots, "after_a_restart": (True, False)}[parameter])

    def any_start(self, file_type: int) -> Any:
        """Return a new client, which must be adopted yet."""
        client: Any = Client(Nodes([self._family.value[0] for _ in self._slots], file_type))
        client.nodes.pfs.types, client.nodes.pfs.nmasters = self._roles, self._stored_count
        client.keepers, client.electors = (new_set(dict(enumerate(self.masters))) for _ in range(2))
        return client

    def any_state(self) -> Value:
        """Return the template."""
        client, slots = self.any_start(BrefType.DATA), self._slots
        nodes, pfs = client.nodes, client.nodes.pfs
        nodes.file_type, nodes.root.error = self._file_type, self.one_of(*ERRORS)
        pfs.tid, nodes.volume_tids = self.any_tid(), [self.any_tid() for _ in slots]
        pfs.behind, client.sound, client.unread, client.renewed = (self.subset(slots) for _ in range(4))
        usual_errors, nodes.errors = nodes.errors, [self.number() for _ in slots]
        self._as_at_the_start = [
            *(atom(error.term == usual) for error, usual in zip(nodes.errors, usual_errors, strict=True)),
            *(-is_unread for is_unread, _ in client.unread.entries),
            *(is_sound for is_sound, _ in client.sound.entries),
        ]
        client.keepers, client.electors = self.subset(slots), self.subset(slots)
        client.attempted, client.expected, client.durable, client.obsolete = (self.any_content() for _ in range(4))

        file, kept = nodes.kmalloc(), nodes.kmalloc()
        for cluster in (file, kept):
            cluster.pmp, cluster.nchains, cluster.refs = pfs, len(slots), 1
            cluster.error, cluster.ddflag = self.one_of(*ERRORS), self.one_of(0, 1)
        flags = [ClusterFlag.LOCKED | access | synced for access in ACCESS[self._family] for synced in SYNCED]
        file.focus, file.flags = self.one_of(None, *slots), self.one_of(*flags)
        client.file, client.kept = self.one_of(None, file), self.one_of(None, kept)

        for slot, chain in enumerate(nodes.files):
            nodes.disks[slot] = Disk(self.any_tid(), self.any_tid(), self.any_content())
            nodes.buffers[slot] = self.any_content()
            old = deepcopy(chain)  # from before a remount
            old.parent.error = Error.IO
            for each in (chain, old):
                each.bref.type, each.error = self.one_of(*FILE_TYPES), self.one_of(0, Error.IO, Error.CHECK)
                each.bref.mirror_tid, each.parent.bref.mirror_tid = self.any_tid(), self.any_tid()
                each.flags, each.locks = self.one_of(0, ChainFlag.MODIFIED), self.one_of(0, 1)
            chain.data = self.one_of(None, self.any_content(bytearray))
            for cluster in (file, kept):
                cluster.array[slot].chain = self.one_of(None, chain, old)
        return adopted(client, {})

    def real(self) -> list[Condition]:
        """Return the conditions that contents are bytes, and that no tid is negative."""
        cells = [cell.term for pair in self._letters for cell in pair]
        return [atom(each >= 0) for each in [*cells, *(tid.term for tid in self._tids)]] + [
            atom(each <= 255) for each in cells
        ]

    def plain(self) -> list[Condition]:
        """Return conditions that make a counterexample easy to reach and to read, the most important first."""
        wishes = [*self.masters, options(self._stored_count)[len(self._slots)][0], options(self._file_type)[0][0]]
        wishes += self._as_at_the_start
        for letter, flags in self._letters:
            wishes += [atom(flags.term == OpFlag.DIRECTDATA), both(atom(letter.term >= 1), atom(letter.term <= 9))]
        return wishes + [both(atom(tid.term % EPOCH <= 9), atom(tid.term <= 9 * EPOCH)) for tid in self._tids]
