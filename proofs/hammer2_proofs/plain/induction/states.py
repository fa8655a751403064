"""The template of all states: the client at its start, with an unknown in each field that a step can change.

The proof shows that no step leaves the template, so a mistake here cannot make it pass.
"""

from copy import deepcopy
from enum import Enum
from typing import Any, Final

from hammer2_plain.structures import OP_FLAGS
from hammer2_proofs.engines.interpreter.unknowns import Unknowns
from hammer2_proofs.engines.interpreter.values import Bytes, Value, adopted
from hammer2_proofs.plain.sequences.nodes import Disk, Nodes
from hammer2_proofs.plain.sequences.theorem import Client
from hammer2_spec.vocabulary import INODE_BYTES, MAXCLUSTER, BrefType, ChainFlag, ClusterFlag, Error, PfsType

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


def any_content(unknowns: Unknowns, kind: type = bytes) -> Bytes:
    """Return a block with one number in its flags, and another in all other bytes.

    The numbers have no bound, so there are enough contents for any number of writes.
    """
    cells = [unknowns.number()] * INODE_BYTES
    cells[OP_FLAGS] = unknowns.number()
    return Bytes(cells, kind)


def any_start(unknowns: Unknowns, family: Family, slots: int, file_type: int) -> Any:
    """Return a new client of any nodes of one family, which must be adopted yet."""
    client = Client(Nodes([family.value[0]] * slots, file_type))
    client.nodes.pfs.types = [unknowns.one_of(*family.value) for _ in range(slots)]
    client.nodes.pfs.nmasters = unknowns.one_of(*STORED_COUNTS)
    return client


def any_state(unknowns: Unknowns, family: Family, slots: int) -> Value:
    """Return the template."""
    client = any_start(unknowns, family, slots, BrefType.DATA)
    nodes, pfs = client.nodes, client.nodes.pfs
    nodes.file_type, nodes.root.error = unknowns.one_of(*FILE_TYPES), unknowns.one_of(*ERRORS)
    pfs.tid, nodes.volume_tids = unknowns.number(), [unknowns.number() for _ in nodes.slots]
    pfs.behind, client.sound, client.unread, client.renewed = (unknowns.subset(nodes.slots) for _ in range(4))
    client.attempted, client.expected, client.durable, client.obsolete = (any_content(unknowns) for _ in range(4))

    file, kept = nodes.kmalloc(), nodes.kmalloc()
    for cluster in (file, kept):
        cluster.pmp, cluster.nchains, cluster.refs = pfs, slots, 1
        cluster.error, cluster.ddflag = unknowns.one_of(*ERRORS), unknowns.one_of(0, 1)
    file.focus = unknowns.one_of(None, *nodes.slots)
    file.flags = unknowns.one_of(*[ClusterFlag.LOCKED | each | synced for each in ACCESS[family] for synced in SYNCED])
    client.file, client.kept = unknowns.one_of(None, file), unknowns.one_of(None, kept)

    for slot, chain in enumerate(nodes.files):
        nodes.disks[slot] = Disk(unknowns.number(), unknowns.number(), any_content(unknowns))  # type: ignore[arg-type]
        nodes.buffers[slot] = any_content(unknowns)
        old = deepcopy(chain)  # from before a remount
        old.parent.error = Error.IO
        for each in (chain, old):
            each.bref.type, each.error = unknowns.one_of(*FILE_TYPES), unknowns.one_of(0, Error.IO, Error.CHECK)
            each.bref.mirror_tid, each.parent.bref.mirror_tid = unknowns.number(), unknowns.number()
            each.flags, each.locks = unknowns.one_of(0, ChainFlag.MODIFIED), unknowns.one_of(0, 1)
        chain.data = unknowns.one_of(None, any_content(unknowns, bytearray))
        for cluster in (file, kept):
            cluster.array[slot].chain = unknowns.one_of(None, chain, old)
    return adopted(client, {})
