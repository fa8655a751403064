"""A read-only lock: it is validated by a quorum once, and then narrowed to one complete member (L333-342)."""

from contextlib import suppress
from typing import Final

from hammer2_cluster.core.errors import NoQuorumError, QuorumLostError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.as_of import focus_a_cache, narrowed
from hammer2_cluster.original.locking import resolve, type_of
from hammer2_cluster.original.lookups import lookup_done, lookup_init
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.reference.file import LockedFile
from hammer2_cluster.reference.status import Decision
from hammer2_cluster.reference.stepping import Request, SteppedEngine
from hammer2_cluster.reference.transaction import LockState, Target, Transaction
from hammer2_cluster.storage.files.directory import lock_again
from hammer2_models.replication.protocol.state import syncing
from hammer2_spec.cluster_rules import is_locked
from hammer2_spec.vocabulary import CHAIN_FLUSH_MASK, Lookup, PfsType


def retained_in(cluster: Cluster) -> int | None:
    """Return the complete member of a narrowed cluster, unless it has failed."""
    error_free = (node for node, chain in cluster.members() if not chain.error)
    return next((node for node in error_free if type_of(cluster, node) != PfsType.CACHE), None)


class ReadOnlyTransaction(Transaction):
    """A shared lock on one entry, on a complete member and on the caches that have its version."""

    def __init__(self, engine: SteppedEngine, client: int, name: bytes) -> None:
        self._name: Final = name
        super().__init__(engine, client, Target.FILE, shared=True)

    async def _lock_target(self, root: Cluster) -> Cluster:
        """If the chosen member fails, start again without it (L344-345)."""
        failed: set[int] = set()
        while True:
            held_before = self.on.held()
            intact = self._intact_nodes(failed)
            preferred = min(intact, key=self._rank, default=None)
            view = await narrowed(self.on, root, intact.__contains__, preferred)
            if view is None or preferred is None:
                raise QuorumLostError("no quorum confirms a complete member")
            retained = deref(view.pmp).pfs_types.index(PfsType.SOFT_SLAVE)
            if not self._is_slave(retained) and any(map(self._is_slave, intact - {preferred})):
                failed.add(preferred)  # that slave has failed in the vote, but another is left
            else:
                with suppress(QuorumLostError):
                    directory = await lock_again(self.on, view, Lookup.SHARED)
                    return await self._lock_entry(root, directory, self._name, Lookup.NODATA | Lookup.SHARED)
                failed.add(retained)
            self.on.release_since(held_before)

    async def _load(self, root: Cluster, entry: Cluster) -> None:
        await focus_a_cache(self.on, root, entry)
        await self._attend_to(entry)

    def _intact_nodes(self, failed: set[int]) -> set[int]:
        """Return the nodes whose tree is whole, without those at which the lock would wait if others are left.

        A master that no session has admitted is whole too until its copy begins. The vote says if it is current.
        """
        engine = self.engine
        masters = (node for node in engine.roots() if node < engine.control.setup.masters)
        intact = {node for node in masters if not self._has_part_of_a_copy(node)}
        intact.update(node for node in engine.roots() if engine.is_in_sync(node) and node not in engine.caches)
        intact -= failed
        return {node for node in intact if not engine.would_hold_up_a_reader(node, self.client)} or intact

    def _has_part_of_a_copy(self, node: int) -> bool:
        """A pass that was interrupted leaves its changes in memory, under the old tid."""
        engine = self.engine
        has_begun = syncing(engine.control.state.nodes[node]) or engine.failures.root(node).flags & CHAIN_FLUSH_MASK
        return engine.resyncs[node].request is not Request.NONE and bool(has_begun)

    def _rank(self, node: int) -> tuple[bool, bool, int]:
        """A slave comes first, because no write waits for it."""
        return not self._is_slave(node), not self.engine.is_in_sync(node), node

    def _is_slave(self, node: int) -> bool:
        """Call this for an intact node, which is no cache."""
        return node >= self.engine.control.setup.masters and node not in self.engine.soft_types

    def _needs_attention(self, cluster: Cluster) -> bool:
        """Return whether the retained member must take over, or has failed while a cache is the focus."""
        focus = cluster.focus
        if retained_in(cluster) is None:
            return focus is not None and not focus.error
        return is_locked(cluster) and (focus is None or focus.data is None)

    async def _attend_to(self, cluster: Cluster) -> None:
        """A second lock loads the retained member's data, which stays while the first is held."""
        if self._needs_attention(cluster):
            if retained_in(cluster) is not None:
                await lookup_done(self.on, await lookup_init(self.on, cluster, Lookup.SHARED))
            cluster.focus = None
            resolve(self.on, cluster)


class ReadOnlyLock(LockedFile):
    """The result of ``ReferenceCluster.lock_read_only``. It is shared, and needs no quorum once it is held."""

    def __repr__(self) -> str:
        return f"client {self.client}: read-only lock, {self.state}"

    @property
    def retained(self) -> int | None:
        """The complete member. None without the lock, or once that member has failed."""
        return retained_in(self._cluster) if self.state is LockState.HELD else None

    @property
    def decision(self) -> Decision:
        """The vote of the retained member alone: no quorum, and soft read access. The focus may be a cache."""
        if self.retained is None:
            return super().decision._replace(focus=None)
        return super().decision._replace(focus=self._cluster.slot_of(self._cluster.focus))

    @property
    def data(self) -> bytes:
        """The content as of the lock. Raises NoQuorumError once the retained member has failed."""
        if self.state is LockState.HELD and self.retained is None:
            raise NoQuorumError("the retained member has failed or was remounted; unlock, and lock again")
        return super().data
