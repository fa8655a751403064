"""The control state of a running cluster, which is the state of the protocol model.

It changes through the action functions of ``hammer2_spec.protocol``, guards included. The only exceptions are ``learn``
and ``forget``, which correct the record of a disconnected node. The model counts epochs and sequence numbers in a few
bits, and replaces them by their ranks when they run out. This module maps them to the 64-bit tids on media.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Any, Final, NamedTuple

from hammer2_cluster.store.promises import EPOCH_BITS
from hammer2_spec.protocol.model import INVARIANTS, STORE_ACTIONS
from hammer2_spec.protocol.ranks import ranked
from hammer2_spec.protocol.sessions import EPOCHS
from hammer2_spec.protocol.state import (
    SEQUENCES,
    UNLIMITED,
    Client,
    Node,
    Phase,
    Setup,
    State,
    epoch_of,
    sequence_of,
    syncing,
)
from hammer2_spec.transition_system import replaced, stable_name

STEPS: Final[dict[str, Callable[..., State | None]]] = {action.name: action.step for action in STORE_ACTIONS}
REPLACEMENTS: Final = 1000
"""The most media replacements during one control state. Each takes a bit of the ghost content."""
ROOM: Final = 3
"""The most new numbers that one action needs."""


class Copying(NamedTuple):
    """The turn of an overtaken resync, for which clients wait a limited time."""

    target: int


Turn = int | Copying
"""A client's number, or a resync."""


class Moment(NamedTuple):
    """A state, with the values on media of its epoch and tid numbers."""

    state: State
    epochs: dict[int, int]
    """The epoch on media for each epoch number."""
    tids: dict[int, int]


class Refused(RuntimeError):
    """Raised for an action whose guard does not hold."""


class Control:
    """The control state of one cluster."""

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
    ) -> None:
        """Start with the opened nodes, and with clients that have no session.

        Args:
            media_tids: the tid on each node's medium, masters first; None for an absent node.
            masters: the number of masters of the PFS.
            clients: the number of clients.
            promised: the epoch that each node has promised, if known.
            writes: how many writes the ghost content tells apart.
            replacements: how many media may be replaced.
            judged: check the protocol's invariants after every action.
            mutex: held during each action, if there are several threads.
        """
        if min(masters, clients, writes, replacements) < 0:
            raise ValueError("the numbers of masters, clients, writes and replacements cannot be negative")
        everybody = (1 << len(media_tids)) - 1
        self.setup: Final = Setup(
            masters=masters,
            views=(everybody,) * clients,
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
        self.writers: Final[list[Turn]] = []
        """The present turn and the waiting ones, in order. This serves fairness, and is not part of the protocol."""
        self.cut_off: Final[Counter[Turn]] = Counter()
        """How often each turn was preempted since it last completed."""
        self.is_half_done = False
        """Whether the last session ended during a write, so that nodes may hold part of it in memory."""
        self.changed: Callable[[], None] = lambda: None
        """Called after every action, to wake waiting clients."""
        self._judged: Final = judged
        self._mutex: Final = nullcontext() if mutex is None else mutex
        self._unknown: Final = {n for n, tid in enumerate(media_tids) if tid is None}
        promise = max(promised[:masters], default=0)  # raising every promise to the highest is safe, and saves numbers
        epochs, tids = _numbered((tid for tid in media_tids if tid is not None), [promise])
        numbers = _Numbers.of(epochs, tids)
        state = State(
            nodes=tuple(
                Node(connected=False, eligible=False)
                if tid is None
                else Node(
                    max(numbers.epochs[promise] if n < masters else 0, epoch_of(numbers.tids[tid])),
                    numbers.tids[tid],
                    numbers.tids[tid],
                    eligible=False,
                )
                for n, tid in enumerate(media_tids)
            ),
            clients=(Client(),) * clients,
        )
        self._now = Moment(state, epochs, tids)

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
            self._now = self._with_room(self._assign_media_numbers(after))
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
        with suppress(ValueError):
            self.writers.remove(turn)
        self.changed()

    def _judge(self, action: str) -> None:
        for invariant in INVARIANTS:
            if not invariant(self.setup, self.state):
                raise AssertionError(f"{stable_name(invariant)} - but not after {action}")

    # ---- the numbers of the state, and the tids of the media

    def knows(self, n: int) -> bool:
        """Return whether the tid on a node's medium is known."""
        return n not in self._unknown

    def forget(self, n: int) -> None:
        """Discard the replies and the media state of a disconnected node whose queue has lost writes.

        The barrier never counted those writes, so after ``learn`` the state is that of an earlier disconnect.
        """
        with self._mutex:
            state = self.state
            nodes = replaced(state.nodes, n, state.nodes[n]._replace(replies=0))
            self._now = self._now._replace(state=state._replace(nodes=nodes))
            self._unknown.add(n)

    def learn(self, n: int, media_tid: int, promised: int) -> None:
        """Record the tid and the promise on the medium of a disconnected node that was unknown.

        No action depends on a disconnected node's medium, so the result is the state that knowing it from the start
        would have given.
        """
        promised = promised if n < self.setup.masters else 0
        with self._mutex:
            before, epochs, tids = self._now
            mentioned = list(_numbers(before))
            new_epochs, new_tids = _numbered(
                [media_tid, *(tids[tid] for _, them in mentioned for tid in them)],
                [promised, *(epochs[epoch] for epoch, _ in mentioned)],
            )
            numbers = _Numbers.of(new_epochs, new_tids)

            def epoch(number: int) -> int:
                return numbers.epochs[epochs[number]]

            def tid(number: int) -> int:
                return numbers.tids[tids[number]]

            nodes = [_renumbered_node(node, epoch, tid) for node in before.nodes]
            clients = tuple(_renumbered_client(client, epoch, tid) for client in before.clients)
            number = numbers.tids[media_tid]
            nodes[n] = nodes[n]._replace(
                promised=max(numbers.epochs[promised], epoch_of(number)), durable_tid=number, volatile_tid=number
            )
            after = before._replace(nodes=tuple(nodes), clients=clients)
            self._now = self._with_room(Moment(after, new_epochs, new_tids))
            self._unknown.discard(n)
        self.changed()

    def _assign_media_numbers(self, after: State) -> Moment:
        """Assign values on media to new epochs and tids, after their predecessors."""
        _, epochs, tids = self._now
        for client in after.clients:
            if client.phase == Phase.IDLE:
                continue
            if client.epoch not in epochs:
                below = max(epoch for epoch in epochs if epoch < client.epoch)
                epochs[client.epoch] = epochs[below] + client.epoch - below
            if client.phase == Phase.RECOVER and client.tid not in tids:
                tids[client.tid] = epochs[client.epoch] << EPOCH_BITS
            if client.phase == Phase.WRITE and client.tid not in tids:
                tids[client.tid] = tids[client.prior_tid] + 1
        return Moment(after, epochs, tids)

    def _with_room(self, now: Moment) -> Moment:
        """Replace the state's numbers by their ranks if they are close to the end of their range."""
        state, epochs, tids = now
        near_the_end = any(
            epoch >= EPOCHS - ROOM or any(sequence_of(tid) >= SEQUENCES - ROOM for tid in them)
            for epoch, them in _numbers(state)
        )
        if not near_the_end:
            return now
        after = ranked(self.setup, state)
        if after is None:
            raise RuntimeError("the state is beyond all bounds")
        ranks = Moment(after, {0: epochs[0]}, {0: tids[0]})
        for (epoch, them), (new_epoch, new_ones) in zip(_numbers(state), _numbers(after), strict=True):
            ranks.epochs[new_epoch] = epochs[epoch]
            for tid, new_tid in zip(them, new_ones, strict=True):
                ranks.tids[new_tid] = tids[tid]
                ranks.epochs[epoch_of(new_tid)] = epochs[epoch_of(tid)]
        return ranks


def _is_half_done(before: Sequence[Client], after: Sequence[Client], was: bool) -> bool:
    """Return ``Control.is_half_done`` after an action. A session clears all partial writes before it is ready."""
    serving = [client.epoch for client in before if client.phase in (Phase.READY, Phase.WRITE)]
    for one, then in zip(before, after, strict=True):
        if one.phase is Phase.RECOVER and then.phase is Phase.READY:
            return False
        if one.phase is Phase.WRITE and then.phase is Phase.IDLE and one.epoch == max(serving):
            return True
    return was


def _numbered(tids: Iterable[int], epochs: Iterable[int]) -> tuple[dict[int, int], dict[int, int]]:
    """Number the epochs and tids of the media in order, and return the value of each number."""
    known = sorted({0, *tids})
    numbered = dict(enumerate(sorted({tid >> EPOCH_BITS for tid in known} | {*epochs})))
    return numbered, {
        number * SEQUENCES + place: tid
        for number, epoch in numbered.items()
        for place, tid in enumerate(tid for tid in known if tid >> EPOCH_BITS == epoch)
    }


class _Numbers(NamedTuple):
    """The model's number for each epoch and tid on media."""

    epochs: dict[int, int]
    tids: dict[int, int]

    @classmethod
    def of(cls, epochs: Mapping[int, int], tids: Mapping[int, int]) -> "_Numbers":
        """Invert the maps from numbers to values on media."""
        return cls({epoch: number for number, epoch in epochs.items()}, {tid: number for number, tid in tids.items()})


def _renumbered_node(node: Node, epoch: Callable[[int], int], tid: Callable[[int], int]) -> Node:
    node = node._replace(
        promised=epoch(node.promised), durable_tid=tid(node.durable_tid), volatile_tid=tid(node.volatile_tid)
    )
    return node._replace(snapshot_tid=tid(node.snapshot_tid)) if syncing(node) else node


def _renumbered_client(client: Client, epoch: Callable[[int], int], tid: Callable[[int], int]) -> Client:
    if client.phase == Phase.IDLE:
        return client
    client = client._replace(epoch=epoch(client.epoch), prior_tid=tid(client.prior_tid))
    return client if client.phase == Phase.ELECT else client._replace(tid=tid(client.tid))


def _numbers(state: State) -> Iterator[tuple[int, tuple[int, ...]]]:
    """Yield the epochs and tids in a state, always in the same order."""
    for node in state.nodes:
        copied = (node.snapshot_tid,) if syncing(node) else ()
        yield node.promised, (node.durable_tid, node.volatile_tid, *copied)
    for client in state.clients:
        if client.phase == Phase.ELECT:
            yield client.epoch, (client.prior_tid,)
        elif client.phase != Phase.IDLE:
            yield client.epoch, (client.tid, client.prior_tid)
