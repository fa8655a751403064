"""The two numberings of epochs and tids.

The protocol model counts them in a few bits, and replaces them by their ranks when the bits run out. Disks hold 64-bit
values that never change. Both have the same order, which is all that the protocol's guards use. Only this module
converts between them: the rest of the store sees values as on disk.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from hammer2_cluster.core import host
from hammer2_cluster.storage.tree.promises import EPOCH_BITS, SOFT_WRITE
from hammer2_models.replication.protocol.ranks import ranked
from hammer2_models.replication.protocol.reading import answer_tid, quorum_answers
from hammer2_models.replication.protocol.sessions import EPOCHS
from hammer2_models.replication.protocol.state import (
    SEQUENCES,
    Client,
    Node,
    Phase,
    Setup,
    State,
    epoch_of,
    sequence_of,
    syncing,
)

ROOM: Final = 3
"""The most new numbers that one action needs."""


class NodeState(NamedTuple):
    """A node of the control state, with its epoch and tids as on disk."""

    promised: int
    durable_tid: int
    volatile_tid: int
    copied_tid: int
    """The version that a pass is copying to the node, or 0."""
    connected: bool
    eligible: bool
    blank: bool


class ClientState(NamedTuple):
    """A client of the control state, with its epoch and tids as on disk."""

    phase: Phase
    epoch: int
    tid: int
    prior_tid: int


class Moment(NamedTuple):
    """The control state at one instant."""

    state: State
    epochs: dict[int, int]
    """The epoch on disk for each of the model's numbers."""
    tids: dict[int, int]
    """The same for tids."""

    def node(self, index: int) -> NodeState:
        """Return the state of a node."""
        node = self.state.nodes[index]
        return NodeState(
            self.epochs[node.promised],
            self.tids[node.durable_tid],
            self.tids[node.volatile_tid],
            self.tids[node.snapshot_tid] if syncing(node) else 0,
            node.connected,
            node.eligible,
            node.blank,
        )

    def nodes(self) -> list[NodeState]:
        """Return the states of all nodes, masters first."""
        return [self.node(index) for index in range(len(self.state.nodes))]

    def client(self, index: int) -> ClientState:
        """Return the state of a client."""
        client = self.state.clients[index]
        return ClientState(client.phase, self.epochs[client.epoch], self.tids[client.tid], self.tids[client.prior_tid])

    def clients(self) -> list[ClientState]:
        """Return the states of all clients."""
        return [self.client(index) for index in range(len(self.state.clients))]

    def agreed_tid(self, setup: Setup) -> int | None:
        """Return the version with which a majority of the masters answers a read, if there is one."""
        for index, node in enumerate(self.state.nodes):
            if quorum_answers(setup, self.state, index):
                return self.tids[answer_tid(setup, node)]
        return None


def initial(disk_tids: Sequence[int | None], masters: int, clients: int, promise: int) -> Moment:
    """Return the moment at which no client has a session, and every master present has given one promise."""
    epochs, tids = _numbered((tid for tid in disk_tids if tid is not None), [promise])
    numbers = _Numbers.of(epochs, tids)
    nodes = []
    for index, tid in enumerate(disk_tids):
        if tid is None:
            nodes.append(Node(connected=False, eligible=False))
            continue
        number = numbers.tids[tid]
        promised = numbers.epochs[promise] if index < masters else 0
        nodes.append(Node(max(promised, epoch_of(number)), number, number, eligible=False))
    return Moment(State(nodes=tuple(nodes), clients=(Client(),) * clients), epochs, tids)


def with_node(now: Moment, index: int, disk_tid: int, promised: int) -> Moment:
    """Return the moment in which a node has this tid and promise. They may lie between any two known values."""
    before, epochs, tids = now
    mentioned = list(_numbers(before))
    new_epochs, new_tids = _numbered(
        [disk_tid, *(tids[tid] for _, old_tids in mentioned for tid in old_tids)],
        [promised, *(epochs[epoch] for epoch, _ in mentioned)],
    )
    numbers = _Numbers.of(new_epochs, new_tids)

    def epoch(number: int) -> int:
        return numbers.epochs[epochs[number]]

    def tid(number: int) -> int:
        return numbers.tids[tids[number]]

    nodes = [_renumbered_node(node, epoch, tid) for node in before.nodes]
    clients = tuple(_renumbered_client(client, epoch, tid) for client in before.clients)
    number = numbers.tids[disk_tid]
    nodes[index] = nodes[index]._replace(
        promised=max(numbers.epochs[promised], epoch_of(number)), durable_tid=number, volatile_tid=number
    )
    after = before._replace(nodes=tuple(nodes), clients=clients)
    return Moment(after, new_epochs, new_tids)


def random_sequence() -> int:
    """Return a sequence number for a session to begin with. It leaves room for 2**30 writes below SOFT_WRITE.

    Restored masters use their lost epochs again, so the epoch alone does not keep an old tid from naming new content.
    """
    return host.current().random_below(SOFT_WRITE // 2)


def zero_sequence() -> int:
    """Return the sequence number to begin with on disks that are never restored."""
    return 0


def advanced(now: Moment, after: State, first_sequence: Callable[[], int]) -> Moment:
    """Return the moment after an action. New epochs and tids get values on disk above those of their predecessors."""
    _, epochs, tids = now
    for client in after.clients:
        if client.phase == Phase.IDLE:
            continue
        if client.epoch not in epochs:
            below = max(epoch for epoch in epochs if epoch < client.epoch)
            epochs[client.epoch] = epochs[below] + client.epoch - below
        if client.phase == Phase.RECOVER and client.tid not in tids:
            tids[client.tid] = epochs[client.epoch] << EPOCH_BITS | first_sequence()
        if client.phase == Phase.WRITE and client.tid not in tids:
            tids[client.tid] = tids[client.prior_tid] + 1
    return Moment(after, epochs, tids)


def compacted(setup: Setup, now: Moment) -> Moment:
    """Replace the state's numbers by their ranks if they are close to the end of their range."""
    state, epochs, tids = now
    near_the_end = any(
        epoch >= EPOCHS - ROOM or any(sequence_of(tid) >= SEQUENCES - ROOM for tid in old_tids)
        for epoch, old_tids in _numbers(state)
    )
    if not near_the_end:
        return now
    after = ranked(setup, state)
    if after is None:
        raise RuntimeError("the state is beyond all bounds")
    ranks = Moment(after, {0: epochs[0]}, {0: tids[0]})
    for (epoch, old_tids), (new_epoch, new_tids) in zip(_numbers(state), _numbers(after), strict=True):
        ranks.epochs[new_epoch] = epochs[epoch]
        for tid, new_tid in zip(old_tids, new_tids, strict=True):
            ranks.tids[new_tid] = tids[tid]
            ranks.epochs[epoch_of(new_tid)] = epochs[epoch_of(tid)]
    return ranks


def _numbered(tids: Iterable[int], epochs: Iterable[int]) -> tuple[dict[int, int], dict[int, int]]:
    """Number the epochs and tids of the disks in order, and return the value of each number."""
    known = sorted({0, *tids})
    numbered_epochs = dict(enumerate(sorted({tid >> EPOCH_BITS for tid in known} | {*epochs})))
    numbered_tids = {}
    for number, epoch in numbered_epochs.items():
        tids_of_epoch = [tid for tid in known if tid >> EPOCH_BITS == epoch]
        for sequence, tid in enumerate(tids_of_epoch):
            numbered_tids[number * SEQUENCES + sequence] = tid
    return numbered_epochs, numbered_tids


class _Numbers(NamedTuple):
    """The model's number for each epoch and tid on disk."""

    epochs: dict[int, int]
    tids: dict[int, int]

    @classmethod
    def of(cls, epochs: Mapping[int, int], tids: Mapping[int, int]) -> "_Numbers":
        """Invert the maps from numbers to values on disk."""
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
