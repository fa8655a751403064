"""The rules that use a soft master. They do nothing in a store without one. ``checks.soft_files`` judges them."""

import math
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from hammer2_cluster.replication.errors import (
    ClusterError,
    DamagedError,
    NoSpaceError,
    NotFoundError,
    StoreError,
    UnknownOutcomeError,
)
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.soft import SoftMember
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.checks.soft_files import Outcome
from hammer2_proofs.store.stateful.rules.run import Run
from hammer2_proofs.store.stateful.simulator.contents import SOFT, data_of
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.world import Call, Interrupted

SOFT_NAMES: Final = (f"{SOFT}a", f"{SOFT}b")
AVAILABLE: Final = Promise("a healthy soft master serves its calls without any master")
_ROOMY_BYTES: Final = 8 << 16


class SoftCalls(Run):
    """Soft writes and reads, their rivals, and merges."""

    def soft_write(self, client: int, which: int, size: int) -> None:
        """Put one of the SOFT_NAMES on the soft master. A size of 0 removes it."""
        if self.world.soft_node is None:
            return
        name = SOFT_NAMES[which]
        data = data_of(next(self._numbers), size) if size else None
        write = self.checks.soft_files.begin(name, data, self._client(client))

        def perform(call: Call, cluster: Cluster) -> None:
            error = self._use(call, cluster, lambda soft: soft.remove(name) if data is None else soft.put(name, data))
            if error is None:
                write.outcome = Outcome.ACKNOWLEDGED
                if len({*self.world.masters} - self.history.absent_nodes(call.began)) < self.world.majority:
                    self.world.events.met(Rare.OFFLINE_WRITE)
            elif not isinstance(error, UnknownOutcomeError | Interrupted):
                write.outcome = Outcome.REFUSED

        self.world.call(self._client(client), perform)

    def soft_read(self, client: int, which: int) -> None:
        """Get one of the SOFT_NAMES from the soft master."""
        name = SOFT_NAMES[which]

        def perform(node: int, call: Call, cluster: Cluster) -> None:
            answer = self._use(call, cluster, lambda soft: soft.get(name))
            if isinstance(answer, bytes | NotFoundError):
                disks = call.disks[node], self.world.disk(node)
                versions = [version for disk in disks for version in (disk.version, disk.prepared) if version]
                versions.append(self.world.newest_version())  # it may still be in the node's queue
                self.checks.soft_files.check_read(name, answer if isinstance(answer, bytes) else None, versions)
                if isinstance(answer, bytes):
                    self.checks.soft_files.note_read(name, answer, call.client)

        if self.world.soft_node is not None:
            self.world.call(self._client(client), partial(perform, self.world.soft_node))

    def rival_put(self, client: int, which: int, size: int) -> None:
        """Put one of the SOFT_NAMES with a quorum."""
        name = SOFT_NAMES[which]
        data = data_of(next(self._numbers), size or 8)

        def perform(call: Call, cluster: Cluster) -> None:
            with suppress(ClusterError):  # the rules on the other files check when a put must succeed
                cluster.put(name, data)
                self.checks.soft_files.note_acknowledged_rival(name, data, call.process)

        if self.world.soft_node is not None:
            self.checks.soft_files.note_rival(name, data)
            self.world.call(self._client(client), perform)

    def merge(self, client: int = 0, wait: float = math.inf, timeout: float | None = None) -> None:
        """Call merge, and go on after ``wait`` seconds."""

        def merge_if_usable(node: int, call: Call, cluster: Cluster) -> bool:
            began = self.world.now
            try:
                soft = cluster.soft(node, timeout=timeout)
                soft.merge(timeout=timeout and max(0, began + timeout - self.world.now))
            except (StoreError, DamagedError, NoSpaceError) as error:
                if not self._may_fail(call, error):
                    raise
                return False
            return True

        def perform(node: int, call: Call, cluster: Cluster) -> None:
            if self._attempt(call, cluster, partial(merge_if_usable, node, call, cluster)) is True and call.is_alone:
                self.world.scheduler.check(self.checks.soft_files.check_merged)

        if self.world.soft_node is not None:
            self.world.call(self._client(client), partial(perform, self.world.soft_node), wait=wait, timeout=timeout)

    def _use[Result](
        self, call: Call, cluster: Cluster, function: Callable[[SoftMember], Result]
    ) -> Result | ClusterError:
        """Call a function with the soft master, and check an error."""
        outcome = self._outcome_of(call, lambda: function(cluster.soft(self.world.nodes[-1])))
        if isinstance(outcome, ClusterError) and not isinstance(outcome, NotFoundError):
            AVAILABLE.require(self._may_fail(call, outcome), f"a soft call has failed with {outcome!r}")
        return outcome

    def _may_fail(self, call: Call, error: ClusterError) -> bool:
        """Return whether the soft master itself, or the client, explains an error."""
        world = self.world
        history = self.history
        node = world.nodes[-1]
        has_room = all(disk.version.has_room_for(world.newest_version(), _ROOMY_BYTES) for disk in call.disks)
        if isinstance(error, NoSpaceError) and not has_room:
            return True
        is_new = not call.disks[node].tid or any(other.replaces == node for other in call.overlaps)
        is_disturbed = history.is_client_impaired(call.client, call.began) or history.was_interrupted(call)
        return is_new or is_disturbed or node in history.nodes_in_doubt(call)
