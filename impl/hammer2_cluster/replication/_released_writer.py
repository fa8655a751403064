"""Commit changes that ``Store`` has buffered in the nodes' memory, as one write of a session.

Only ``Store.mount`` uses this, for released programs. The API and the commands commit through ``Engine``.
"""

from typing import Final

from hammer2_cluster.core.errors import UnavailableError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.objects import Cluster, Pfs
from hammer2_cluster.replication.assembly import Assembly, Mounted
from hammer2_cluster.replication.engine import GRACE_TICKS
from hammer2_cluster.replication.session.flushing import write_blocks
from hammer2_cluster.replication.session.opening import Opener
from hammer2_cluster.replication.session.sessions import Session, Unwritten
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.replication.state.numbering import random_sequence
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.device.device import ReadError, WriteError
from hammer2_cluster.storage.files.directory import with_name
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import StoredChains, own
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_cluster.storage.tree.lock_order import to_be_flushed
from hammer2_cluster.storage.tree.promises import EPOCH_BITS, read_promise
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK, MAXCLUSTER, PfsType


class _PerhapsWritten(Unwritten, UnavailableError):
    """An unknown outcome, which callers of ``Filesystem.flush`` may also catch as UnavailableError."""


class _BufferedOpener(Opener):
    """Opens a session after its first write was made in memory, and stamps the version underneath it."""

    def _has_unfinished_write(self, chain: StoredChain) -> bool:  # noqa: ARG002 - all dirty state is this session's write
        return False

    async def _stamp(self, chain: StoredChain, tid: int) -> None:
        await flush.restamp(chain, tid)


class _BufferedSession(Session):
    _opener_type = _BufferedOpener


class BufferedWriter:
    """A session over the masters of a mounted PFS."""

    def __init__(self, root: Cluster) -> None:
        """Write nothing before the first commit."""
        self._root: Final = root
        self._pmp: Final = deref(root.pmp)
        self._tid: int | None = None

    def _members(self, *, masters: bool) -> list[StoredChain]:
        types = self._pmp.pfs_types
        return [own(chain) for slot, chain in self._root.members() if (types[slot] == PfsType.MASTER) == masters]

    def _connect(self, masters: list[StoredChain]) -> None:
        count = max(self._pmp.pfs_nmasters, len(masters))
        self._runner = Inline(count)
        chains = StoredChains([None] * count)
        root = Cluster(-1, Pfs(0, [PfsType.MASTER] * MAXCLUSTER, count), refs=1, nchains=count)
        promised = [0] * count
        are_first = all(chain.volume.hmp < count for chain in masters)  # the protocol numbers the masters from 0
        for rank, chain in enumerate(masters):
            volume = chain.volume
            node = chain.volume.hmp if are_first else rank
            try:
                promised[node] = max(at_once(read_promise(volume.device)), volume.highest_tid >> EPOCH_BITS)
            except ReadError as error:
                volume.fail(error)
            else:
                chains.volumes[node] = volume
                root.array[node].chain = chain
        mounted = Mounted(chains, root, InodeData())
        control = Control(mounted.tids, count, 1, promised=promised, first_sequence=random_sequence)
        assembly = Assembly(self._runner, mounted, [], control, GRACE_TICKS)
        self._chains = chains
        self._failures = assembly.failures
        self._session = assembly.session(assembly.front_end(0), 0, root, _BufferedSession)

    def commit(self) -> int:
        """Make the buffered changes durable on a majority, and return their tid. Raises UnavailableError."""
        masters = [chain for chain in self._members(masters=True) if not chain.volume.failed]
        if any(chain.bref.mirror_tid != self._tid for chain in masters):  # the first commit, or another mount wrote
            self._connect(masters)
        for node, volume in enumerate(self._chains.volumes):
            if volume is not None and volume.failed:
                self._failures.disconnected(node)
        try:
            self._runner.run(0, self._write())
        except Unwritten as error:
            raise _PerhapsWritten(f"perhaps not written: {self._stop(error)}") from None
        except UnavailableError as error:
            raise UnavailableError(f"not written: {self._stop(error)}") from None
        self._tid = max(chain.bref.mirror_tid for chain in masters)
        at_once(self._flush_non_voters(self._tid))
        return self._tid

    async def _write(self) -> None:
        async def already_made() -> None:
            """Change nothing more."""

        await self._session.write(already_made)
        await self._session.leave_receipts()

    async def _flush_non_voters(self, tid: int) -> None:
        """Flush members that took the write without a vote, as slaves do without the repair ``believed_writes``."""
        for chain in self._members(masters=False):
            if chain.flags & CHAIN_FLUSH_MASK:
                async with to_be_flushed(chain):
                    await write_blocks(chain, tid)
                await flush.sync(chain.volume, tid)

    def _stop(self, error: Exception) -> str:
        """Keep the buffered changes from being flushed later, and return the causes of the failure."""
        volumes = [own(chain).volume for _, chain in self._root.members()]
        causes = "; ".join(with_name(volume.name, volume.failed) for volume in volumes if volume.failed)
        for volume in volumes:
            volume.fail(WriteError("too few nodes could be written"))
        return causes or str(error)
