"""The class of a state: what the search keeps of the nodes and the clients, whatever their numbers are.

It leaves out the blocks, the promises, the counters of the workers, and all of a tid but its rank.
"""

from collections.abc import Sequence
from itertools import permutations, product
from typing import Any, NamedTuple

from hammer2_cluster.reference import NodeState
from hammer2_cluster.reference.stepping import SteppedEngine
from hammer2_proofs.original.interleavings.invariants import Situation
from hammer2_proofs.original.interleavings.subject import Content, Target
from hammer2_spec.replication.protocol.state import Phase

NO_RANK = -1


class ContentClass(NamedTuple):
    """The data of a file, as far as it decides what may happen next."""

    exists: bool
    may_be_current: bool


class ClientClass(NamedTuple):
    """A client, with its lock and its session."""

    has_lock: bool
    is_waiting: bool
    locked_nodes: int
    read: ContentClass
    written: ContentClass
    session_phase: int
    recovered_rank: int
    """The rank of the tid that its session is recovering."""
    is_first_in_line: bool


class NodeClass(NamedTuple):
    """A node, with the version that it would mount."""

    state: str
    rank: int
    """The place of its tid among those of all nodes."""
    content: ContentClass
    is_late: bool
    copy_phase: int
    resync_request: int
    is_locked_by: tuple[bool, ...]


class Key(NamedTuple):
    """A class of states. Both tuples are sorted."""

    nodes: tuple[NodeClass, ...]
    clients: tuple[ClientClass, ...]


class Numbering(NamedTuple):
    """The real numbers of the nodes and of the clients, in the order of a key."""

    nodes: tuple[int, ...]
    clients: tuple[int, ...]

    def inverse(self) -> "Numbering":
        """Return the place in the key of each real number."""
        return Numbering(*(tuple(order.index(number) for number in range(len(order))) for order in self))


class Classifier:
    """Classifies the states of one cluster. It must see each of them, because it remembers the content of each tid."""

    def __init__(self, engine: SteppedEngine) -> None:
        self._engine = engine
        self._contents: dict[int, Content] = {}

    def classify(self, now: Situation) -> tuple[Key, tuple[Numbering, ...]]:
        """Return the key of the present state, and each numbering that gives it."""
        self._contents.update((node.tid, node.contents[Target.FILE]) for node in now.seen.nodes)
        tids = [self._mountable_tid(now, node) for node in range(len(now.seen.nodes))]
        ranks = {tid: rank for rank, tid in enumerate(sorted(set(tids)))}
        clients = [self._client(now, client, ranks) for client in range(len(now.expected.attempts))]
        client_orders = _sorting_orders(clients)
        nodes = [self._node(now, node, tid, ranks[tid], client_orders[0]) for node, tid in enumerate(tids)]
        numberings = tuple(Numbering(*orders) for orders in product(_sorting_orders(nodes), client_orders))
        return Key(tuple(sorted(nodes)), tuple(sorted(clients))), numberings

    def _mountable_tid(self, now: Situation, node: int) -> int:
        """A failed node will undo a version that it has not reported."""
        control = self._engine.control
        if now.seen.nodes[node].state is NodeState.FAILED and control.knows(node):
            return control.now.node(node).durable_tid
        return now.seen.nodes[node].tid

    def _client(self, now: Situation, client: int, ranks: dict[int, int]) -> ClientClass:
        control = self._engine.control
        session = control.now.client(client)
        attempt = now.expected.attempts[client]
        lock = next((lock for lock in now.seen.locks if lock.client == client), None)
        return ClientClass(
            has_lock=lock is not None,
            is_waiting=lock is not None and lock.is_waiting,
            locked_nodes=len(lock.nodes) if lock else 0,
            read=_content_class(now, attempt.read if attempt else None),
            written=_content_class(now, attempt.written if attempt else None),
            session_phase=session.phase.value,
            recovered_rank=ranks.get(session.prior_tid, NO_RANK) if session.phase is Phase.RECOVER else NO_RANK,
            is_first_in_line=control.queue.first == client,
        )

    def _node(self, now: Situation, node: int, tid: int, rank: int, clients: Sequence[int]) -> NodeClass:
        seen = now.seen.nodes[node]
        holders = [lock.client for lock in now.seen.locks if node in lock.nodes]
        return NodeClass(
            state=seen.state.value,
            rank=rank,
            content=_content_class(now, self._contents.get(tid, seen.contents[Target.FILE])),
            is_late=seen.may_lag,
            copy_phase=self._engine.control.state.nodes[node].sync.value,
            resync_request=self._engine.resyncs[node].request.value,
            is_locked_by=tuple(client in holders for client in clients),
        )


def _content_class(now: Situation, content: Content) -> ContentClass:
    return ContentClass(content is not None, content in now.expected.registers[Target.FILE].possible)


def _sorting_orders(values: Sequence[Any]) -> list[tuple[int, ...]]:
    """Return each order of the indexes that sorts the values."""
    wanted = sorted(values)
    return [order for order in permutations(range(len(values))) if [values[index] for index in order] == wanted]
