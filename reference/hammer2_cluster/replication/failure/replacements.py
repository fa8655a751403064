"""The write that records a master's new disk (P11).

It commits without that master. A majority then refuses any session that would fill the new disk with a version that
contradicts the old disk's acknowledgements. The record is a hidden inode named after the disk's id, so a replaced
disk that is put back is recognized and takes no part.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from hammer2_cluster.core import contracts
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.unknown import Unknown
from hammer2_cluster.original.locking import unlock
from hammer2_cluster.original.lookups import lookup_done
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.storage.files.directory import create_inode, lock_again, remove_key
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.inode_data import REGULAR_FILE, InodeData
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_models.replication.protocol.state import Client, replacement
from hammer2_models.replication.protocol.writing import replacement_pending
from hammer2_spec.vocabulary import MAXCLUSTER, BrefType, Lookup, OpFlag

OLD_MEDIUM: Final = "its medium was replaced by a newer one; put that one back, or replace the node"
_MAYBE_OLD_MEDIUM: Final = "its medium may have been replaced, but no node present can read the record of that"
_DISK_ID: Final = re.compile(rb"[0-9a-f]{32}")
"""The name of a record."""


@dataclass(frozen=True, slots=True)
class LostRecord(Unknown):
    """A record that could not be read."""

    tid: int
    """The tid of its write. The disk that it names has since got that version or none, and the old disk never has."""


class _Record(NamedTuple):
    """The recorded disk of a node."""

    tid: int
    """The tid of the root that holds the record."""
    medium: bytes


class Successors:
    """The replacement disks, according to the newest root read so far."""

    def __init__(self) -> None:
        """Start without records."""
        self._known: Final[dict[int, _Record]] = {}
        self._lost: Final[dict[int, int]] = {}
        """The tid of the newest record of each node that some root could not read."""

    def learn(self, tid: int, media: Mapping[int, bytes | LostRecord]) -> None:
        """Add the records of a root at this tid: the disk id of each replaced node."""
        for node, disk_id in media.items():
            if isinstance(disk_id, LostRecord):
                self._lost[node] = max(disk_id.tid, self._lost.get(node, 0))
            else:
                record = _Record(tid, disk_id)
                self._known[node] = max(record, self._known.get(node, record))

    def objection_to(self, volume: Volume) -> str:
        """Return why a filled disk takes no part if another has replaced it, or may have. Else the empty string."""
        record = self._known.get(volume.hmp)
        if record is not None and record.medium != volume.header.volume_id:
            return OLD_MEDIUM
        newest_read = max(volume.header.mirror_tid, record.tid if record else 0)
        return _MAYBE_OLD_MEDIUM if 0 < volume.header.mirror_tid <= newest_read < self._lost.get(volume.hmp, 0) else ""


async def recorded(root: StoredChain, content: Content = Content.FILES) -> dict[int, bytes | LostRecord]:
    """Return the records below one node's PFS root."""
    if content is Content.ANY_TREE:
        return {}
    found: dict[int, bytes | LostRecord] = {}
    async with tree_diff.inode_at(root, ()) as item:
        for node in range(MAXCLUSTER):
            chain = await tree_diff.below(item, node, Lookup.ALWAYS)
            if chain is None:
                continue
            if chain.bref.type == BrefType.INODE and chain.bref.key == node:
                if chain.error:
                    found[node] = LostRecord(chain.bref.mirror_tid)
                elif disk_id := _DISK_ID.fullmatch(InodeData.read(deref(chain.data)).name):
                    found[node] = bytes.fromhex(disk_id[0].decode())
            root.volume.unlock(chain)
    return found


def is_pending(control: Control, c: int) -> bool:
    """Return whether a client must record a replacement before any other write."""
    return replacement_pending(control.setup, control.state, c)


@contracts.ensure(
    lambda control, result: all(n < control.setup.masters for n in result), "only the media of masters are recorded"
)
def to_record(client: Client, control: Control) -> list[int]:
    """Return the nodes whose new disks the client's present write records."""
    fresh = client.content & ~client.prior_content
    return [
        number for number, node in enumerate(control.state.nodes) if replacement(control.setup, node.media_lost) & fresh
    ]


async def record(on: Runner, root: Cluster, media: Mapping[int, bytes]) -> None:
    """Store the nodes' disk ids below the PFS root. Raises UnavailableError, NoSpaceError."""
    for node, volume_id in media.items():
        cparent = await lock_again(on, root, 0)
        try:
            await remove_key(on, cparent, node)
            inode = InodeData(type=REGULAR_FILE, name=volume_id.hex().encode(), op_flags=OpFlag.DIRECTDATA)
            await unlock(on, await create_inode(on, cparent, deref(root.pmp), node, inode))
        finally:
            await lookup_done(on, cparent)
