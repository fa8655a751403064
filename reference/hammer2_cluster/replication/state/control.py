"""The control state of a running cluster, which is the state of the protocol model.

It changes through the action functions of ``hammer2_models.replication.protocol``, guards included. The only exceptions
are ``learn`` and ``forget``, which correct the record of a disconnected node. ``numbering`` maps its epochs and tids to
those on disk.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Any, Final

from hammer2_cluster.replication.state import numbering
from hammer2_cluster.replication.state.numbering import Moment
from hammer2_cluster.replication.state.writer_queue import Turn, WriterQueue
from hammer2_models.replication.protocol.model import INVARIANTS, STORE_ACTIONS
from hammer2_models.replication.protocol.state import (
    UNLIMITED,
    Client,
    Phase,
    Setup,
    State,
)
from hammer2_models.transition_system import name_in_words, replaced

STEPS: Final[dict[str, Callable[..., State | None]]] = {action.name: action.step for action in STORE_ACTIONS}
REPLACEMENTS: Final = 1000
"""The most media replacements during one control state. Each takes a bit of the ghost content."""


class Refused(RuntimeError):
    """Raised for an action whose guard does not hold."""


class Control:
    """The control state of one cluster.

    The state is immutable. An action tests its guard and replaces the state under one mutex, so readers need no lock,
    and the store can take no step that the protocol model forbids.
    """

    def __init__(
        self,
        media_tids: Sequence[int | None],
        masters: int,
        clients: int,
        *,
        promised: Sequence[int] = (),
        writes: int = 0,
        replacements: int = REPLACEMENTS,
        judged: bool = False,
        mutex: AbstractContextManager[Any] | None = None,
        first_sequence: Callable[[], int] = numbering.zero_sequence,
    ) -> None:
        """Start with the opened nodes, and with clients that have no session.

        Args:
            media_tids: the tid on each node's disk, masters first; None for an absent node.
            masters: the number of masters of the PFS.
            clients: the number of clients.
            promised: the epoch that each node has promised, if known.
            writes: how many writes the ghost content tells apart.
            replacements: how many disks may be replaced.
            judged: check the protocol's invariants after every action.
            mutex: held during each action, if there are several threads.
            first_sequence: chooses the sequence number of each session's first tid.
        """
        if min(masters, clients, writes, replacements) < 0:
            raise ValueError("the numbers of masters, clients, writes and replacements cannot be negative")
        all_nodes = (1 << len(media_tids)) - 1
        self.setup: Final = Setup(
            masters=masters,
            views=(all_nodes,) * clients,
            writes=writes,
            elections=UNLIMITED,
            faults=UNLIMITED,
            fault_epochs=UNLIMITED,
            losses=replacements,
            endless=True,
            reader=False,
            rank_tids=True,
            space=True,
        )
        self.taken: Final[Counter[str]] = Counter()
        """How often each action was taken."""
        self.queue: Final = WriterQueue(self._notify)
        self.is_half_done = False
        """Whether the last session ended during a write, so that nodes may hold part of it in memory."""
        self.changed: Callable[[], None] = lambda: None
        """Called after every action, to wake waiting clients."""
        self._judged: Final = judged
        self._first_sequence: Final = first_sequence
        self._mutex: Final = nullcontext() if mutex is None else mutex
        self._unknown: Final = {node for node, tid in enumerate(media_tids) if tid is None}
        promise = max(promised[:masters], default=0)  # raising every promise to the highest is safe, and saves numbers
        self._now = numbering.initial(media_tids, masters, clients, promise)

    @property
    def now(self) -> Moment:
        """A consistent snapshot of the state and its numbers, which other threads may replace at any time."""
        return self._now

    @property
    def state(self) -> State:
        """The present state, which is immutable."""
        return self._now.state

    def may(self, action: str, *indices: int) -> bool:
        """Return whether an action's guard holds."""
        return STEPS[action](self.setup, self.state, *indices) is not None

    def attempt(self, action: str, *indices: int, when: Callable[[], bool] = lambda: True) -> bool:
        """Take an action if its guard and ``when`` hold, atomically. Return whether it was taken."""
        with self._mutex:
            after = STEPS[action](self.setup, self.state, *indices) if when() else None
            if after is None:
                return False
            self.is_half_done = _is_half_done(self.state.clients, after.clients, self.is_half_done)
            self._now = numbering.compacted(self.setup, numbering.advanced(self._now, after, self._first_sequence))
            self.taken[action] += 1
            if self._judged:
                self._judge(action)
        self.changed()
        return True

    def take(self, action: str, *indices: int) -> None:
        """Take an action. Raises Refused if its guard does not hold."""
        if not self.attempt(action, *indices):
            raise Refused(f"{action}{indices} cannot be taken now")

    def take_first(self, *actions: tuple[str, int]) -> str | None:
        """Take the first action whose guard holds, and return its name, or None."""
        return next((action for action, index in actions if self.attempt(action, index)), None)

    def leave(self, turn: Turn) -> None:
        """Remove a turn from the writers, unless it was preempted already."""
        self.queue.leave(turn)

    def _notify(self) -> None:
        self.changed()

    def _judge(self, action: str) -> None:
        for invariant in INVARIANTS:
            if not invariant(self.setup, self.state):
                raise AssertionError(f"{name_in_words(invariant)} - but not after {action}")

    # ---- disconnected nodes

    def knows(self, n: int) -> bool:
        """Return whether the tid on a node's disk is known."""
        return n not in self._unknown

    def forget(self, n: int) -> None:
        """Discard the replies and the disk state of a disconnected node whose queue has lost writes.

        The barrier never counted those writes, so after ``learn`` the state is that of an earlier disconnect.
        """
        with self._mutex:
            state = self.state
            nodes = replaced(state.nodes, n, state.nodes[n]._replace(replies=0))
            self._now = self._now._replace(state=state._replace(nodes=nodes))
            self._unknown.add(n)

    def learn(self, n: int, media_tid: int, promised: int) -> None:
        """Record the tid and the promise on the disk of a disconnected node that was unknown.

        No action depends on a disconnected node's disk, so the result is the state that knowing it from the start
        would have given.
        """
        promised = promised if n < self.setup.masters else 0
        with self._mutex:
            self._now = numbering.compacted(self.setup, numbering.with_node(self._now, n, media_tid, promised))
            self._unknown.discard(n)
        self.changed()


def _is_half_done(before: Sequence[Client], after: Sequence[Client], was_half_done: bool) -> bool:
    """Return ``Control.is_half_done`` after an action. A session clears all partial writes before it is ready."""
    serving = [client.epoch for client in before if client.phase in (Phase.READY, Phase.WRITE)]
    for old, new in zip(before, after, strict=True):
        if old.phase is Phase.RECOVER and new.phase is Phase.READY:
            return False
        if old.phase is Phase.WRITE and new.phase is Phase.IDLE and old.epoch == max(serving):
            return True
    return was_half_done
