"""The parts of one client that all phases of its sessions use."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.replication.failure.failures import Failures
from hammer2_cluster.replication.session.barrier import Barrier
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.replication.state.numbering import ClientState
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import own
from hammer2_models.replication.protocol.state import State, holds_reply, majority

RECOVERIES: Final = 10
"""The time for a recovery, which may have to copy, as a multiple of the grace period."""


@dataclass(frozen=True, slots=True)
class SessionContext:
    """A client's runner, root and place in the control state. ``Session`` describes the fields."""

    on: FrontEnd
    number: int
    root: Cluster
    control: Control
    failures: Failures
    grace: int

    @property
    def client(self) -> ClientState:
        """The client's present state."""
        return self.control.now.client(self.number)

    @property
    def recovery_ticks(self) -> int:
        """The time for a step that may have to wait for a flush or a copy."""
        return RECOVERIES * self.grace

    def root_on(self, node: int) -> StoredChain:
        """Return the client's PFS root on a node. Runs at the node."""
        return own(deref(self.root.array[node].chain))

    def may(self, action: Action, *nodes: int) -> bool:
        """Return whether this client may take an action."""
        return self.control.may(action, self.number, *nodes)

    def end(self) -> None:
        """End the session. A write in progress may or may not take effect."""
        self.control.take_first((Action.GIVE_UP, self.number), (Action.CRASH_CLIENT, self.number))

    def is_majority_reachable(self) -> bool:
        """Return whether a majority of the masters is mounted, or may be remounted."""
        setup = self.control.setup
        unreachable = sum(node < setup.masters for node in tuple(self.failures.away))
        return setup.masters - unreachable >= majority(setup)

    def holds_or_is_hopeless(self, condition: Callable[[], bool]) -> bool:
        """Return whether to stop waiting. If most masters are unreachable, the retry policy decides (L85-88)."""
        return condition() or not self.is_majority_reachable()

    async def is_synced(self, counts: Callable[[State, int], bool]) -> bool:
        """Wait until a majority of the masters for which ``counts`` holds has synced, and return whether it has."""
        return await Barrier(self.control, self.failures, counts).reached(self.on, self.root, self.recovery_ticks)

    async def take_durably(self, action: Action) -> bool:
        """Take an action that counts replies, once a majority of the nodes that replied has really synced."""
        return await self.is_synced(self._has_replied) and self.control.attempt(action, self.number)

    def _has_replied(self, state: State, node: int) -> bool:
        return holds_reply(state.nodes[node], self.number)
