"""Two clients that share nodes by the rules of ``locking``, with restarts, expired leases and lost replies.

A node may grant its lock at any time, so the model holds for all clocks. It assumes of the replication protocol that a
mount on a majority finds every acknowledged write, and adopts any write that it finds in progress.

Only the equality of tokens and of stamps matters, which makes the state finite without a bound on the steps. A client's
token is its number plus one. After each step a node's stamp is renamed PRESENT, and all its earlier ones EARLIER.

``m`` is the setup, ``s`` the state, ``c`` the index of a client and ``i`` that of a node. A set of clients has one bit
for each. An action returns the next state, or None if it is not enabled.
"""

from enum import IntEnum
from typing import NamedTuple

from hammer2_models.store.locking import (
    NodeLock,
    admits,
    after_grant,
    after_release,
    after_start,
    after_write,
    caches_are_valid,
    is_unchanged,
)
from hammer2_models.transition_system import Action, Model, replaced

PRESENT, NEW, EARLIER = 1, 2, 3
BOTH = 3
"""The set of both clients."""
DESCRIPTIONS = {
    "tokens": "a node serves only the holder of its present grant",
    "restart_ends_grant": "a restart invalidates the grant",
    "write_changes_stamp": "every write changes the stamp",
    "restart_changes_stamp": "a restarted node takes a stamp that it never had",
    "stamps_are_compared": "a client with caches uses no node whose stamp has changed",
    "majority_is_unchanged": "the caches need a majority of unchanged masters",
    "only_masters_count": "an unchanged slave does not count",
    "only_mounted_count": "a node that the mount could not read does not count",
}
MECHANISMS = tuple(DESCRIPTIONS)


class Setup(NamedTuple):
    """The number of masters, and the mechanisms in force."""

    masters: int
    tokens: bool
    restart_ends_grant: bool
    write_changes_stamp: bool
    restart_changes_stamp: bool
    stamps_are_compared: bool
    majority_is_unchanged: bool
    only_masters_count: bool
    only_mounted_count: bool


class Phase(IntEnum):
    """A client between operations, collecting locks, or reading and writing."""

    IDLE = 0
    LOCKING = 1
    SERVING = 2


class Node(NamedTuple):
    """A node's token, and four sets of clients. The last two are ghosts."""

    token: int = 0
    holders: int = 0
    """The clients that believe that they hold a grant."""
    saw_earlier: int = BOTH
    """The clients whose last seen stamp is not the present one."""
    outdated: int = BOTH
    """The clients that have missed a change of the node since they began to cache its blocks."""
    written: int = 0
    """The clients whose write in progress has reached this master."""


class Client(NamedTuple):
    """A client. The last three fields are ghosts."""

    phase: Phase = Phase.IDLE
    has_caches: bool = False
    adopted: bool = False
    """Its mount found the other client's write in progress."""
    missed: bool = False
    """Its caches lack an acknowledged write."""
    is_stale: bool = False
    """Its caches already lacked such a write when its operation began."""


class State(NamedTuple):
    """The nodes, masters first, and the two clients."""

    nodes: tuple[Node, ...]
    clients: tuple[Client, ...]


def _has(clients: int, c: int) -> bool:
    return (clients >> c) & 1 == 1


def _without(clients: int, c: int) -> int:
    return clients & (BOTH ^ (1 << c))


def _lock_of(node: Node) -> NodeLock:
    return NodeLock(token=node.token, stamp=PRESENT)


def _with_lock(node: Node, lock: NodeLock) -> Node:
    """Give a node its next token and stamp, and rename the stamps."""
    if lock.stamp == NEW:
        return node._replace(token=lock.token, saw_earlier=BOTH)
    if lock.stamp == EARLIER:
        return node._replace(token=lock.token, saw_earlier=BOTH ^ node.saw_earlier)
    return node._replace(token=lock.token)


def _seen_stamp(node: Node, c: int) -> int:
    if _has(node.saw_earlier, c):
        return EARLIER
    return PRESENT


def _is_usable(m: Setup, node: Node, c: int) -> bool:
    """Return whether a client believes that it holds the lock, and the node would admit its requests."""
    return _has(node.holders, c) and (admits(_lock_of(node), c + 1) or not m.tokens)


def _majority(m: Setup) -> int:
    return m.masters // 2 + 1


def begin(_m: Setup, s: State, c: int) -> State | None:
    """Begin an operation."""
    client = s.clients[c]
    if client.phase != Phase.IDLE:
        return None
    return s._replace(clients=replaced(s.clients, c, client._replace(phase=Phase.LOCKING, is_stale=client.missed)))


def lock(m: Setup, s: State, c: int, i: int) -> State | None:
    """Take a node's lock, whether or not the other client still uses it."""
    client = s.clients[c]
    if client.phase == Phase.IDLE or _has(s.nodes[i].holders, c):
        return None
    node = _with_lock(s.nodes[i], after_grant(_lock_of(s.nodes[i]), c + 1))
    if not client.has_caches:
        node = node._replace(outdated=_without(node.outdated, c))
    elif m.stamps_are_compared and not is_unchanged(_seen_stamp(node, c), PRESENT):
        return s._replace(nodes=replaced(s.nodes, i, _with_lock(node, after_release(_lock_of(node)))))
    node = node._replace(holders=node.holders | 1 << c, saw_earlier=_without(node.saw_earlier, c))
    return s._replace(nodes=replaced(s.nodes, i, node))


def keep(m: Setup, s: State, c: int) -> State | None:
    """Serve from the caches."""
    client = s.clients[c]
    count = sum(
        1 for i, node in enumerate(s.nodes) if (i < m.masters or not m.only_masters_count) and _has(node.holders, c)
    )
    needed = _majority(m)
    if not m.majority_is_unchanged:
        needed = 1
    if client.phase != Phase.LOCKING or not client.has_caches or not caches_are_valid(count, needed):
        return None
    return s._replace(clients=replaced(s.clients, c, client._replace(phase=Phase.SERVING)))


def _forgotten(node: Node, c: int) -> Node:
    """Return the node after a client has dropped its stamp and its cached blocks."""
    return node._replace(saw_earlier=node.saw_earlier | 1 << c, outdated=node.outdated | 1 << c)


def _unlocked(node: Node, c: int) -> Node:
    if node.token == c + 1:
        node = _with_lock(node, after_release(_lock_of(node)))
    return node._replace(holders=_without(node.holders, c), written=_without(node.written, c))


def _after_mount(m: Setup, node: Node, c: int) -> Node:
    if _is_usable(m, node, c) or not m.only_mounted_count:
        return node
    return _forgotten(node, c)._replace(holders=_without(node.holders, c))


def mount(m: Setup, s: State, c: int) -> State | None:
    """Read the nodes whose grants are still valid, and cache the result."""
    client = s.clients[c]
    count = sum(1 for i, node in enumerate(s.nodes) if i < m.masters and _is_usable(m, node, c))
    if client.phase != Phase.LOCKING or client.has_caches or count < _majority(m):
        return None
    adopted = any(_is_usable(m, node, c) and node.written != 0 for node in s.nodes)
    client = Client(phase=Phase.SERVING, has_caches=True, adopted=adopted)
    s = s._replace(nodes=tuple(_after_mount(m, node, c) for node in s.nodes))
    return s._replace(clients=replaced(s.clients, c, client))


def _written(m: Setup, node: Node, c: int, i: int) -> Node:
    if m.write_changes_stamp:
        node = _with_lock(node, after_write(_lock_of(node), NEW))
    if i < m.masters:
        node = node._replace(written=node.written | 1 << c)
    return node._replace(outdated=node.outdated | _without(BOTH, c))


def write(m: Setup, s: State, c: int, i: int) -> State | None:
    """Write to a node, and learn its new stamp."""
    if s.clients[c].phase != Phase.SERVING or not _is_usable(m, s.nodes[i], c):
        return None
    node = _written(m, s.nodes[i], c, i)
    return s._replace(nodes=replaced(s.nodes, i, node._replace(saw_earlier=_without(node.saw_earlier, c))))


def write_without_reply(m: Setup, s: State, c: int, i: int) -> State | None:
    """Write to a node, perhaps in part, and give it up because no reply comes."""
    if s.clients[c].phase != Phase.SERVING or not _is_usable(m, s.nodes[i], c):
        return None
    node = _written(m, s.nodes[i], c, i)
    return s._replace(nodes=replaced(s.nodes, i, _unlocked(node._replace(outdated=BOTH), c)))


def end(_m: Setup, s: State, c: int) -> State | None:
    """End an operation, and release its locks."""
    client = s.clients[c]
    other = s.clients[1 - c]
    if client.phase == Phase.IDLE:
        return None
    s = s._replace(nodes=tuple(_unlocked(node, c) for node in s.nodes))
    s = s._replace(clients=replaced(s.clients, 1 - c, other._replace(adopted=False)))
    return s._replace(clients=replaced(s.clients, c, client._replace(phase=Phase.IDLE, is_stale=False)))


def acknowledge(m: Setup, s: State, c: int) -> State | None:
    """Acknowledge a write that is on a majority."""
    other = s.clients[1 - c]
    if sum(1 for node in s.nodes if _has(node.written, c)) < _majority(m):
        return None
    other = other._replace(missed=other.has_caches and (other.missed or not other.adopted))
    return s._replace(clients=replaced(s.clients, 1 - c, other))


def drop_caches(_m: Setup, s: State, c: int) -> State | None:
    """Drop the caches, as after a refusal or a restart of the client."""
    if s.clients[c].phase != Phase.IDLE or not s.clients[c].has_caches:
        return None
    s = s._replace(nodes=tuple(_forgotten(node, c) for node in s.nodes))
    return s._replace(clients=replaced(s.clients, c, Client()))


def restart(m: Setup, s: State, i: int) -> State | None:
    """Restart a node, which may lose unsynced writes."""
    node = s.nodes[i]
    stamp = NEW
    if not m.restart_changes_stamp:
        stamp = EARLIER
    after = _with_lock(node, after_start(stamp))._replace(outdated=BOTH)
    if not m.restart_ends_grant:
        after = after._replace(token=node.token)
    return s._replace(nodes=replaced(s.nodes, i, after))


def no_client_uses_a_node_that_changed_behind_its_back(m: Setup, s: State) -> bool:
    """A node that admits a client's request has the content that the client assumes."""
    return not any(
        (_is_usable(m, node, 0) and _has(node.outdated, 0)) or (_is_usable(m, node, 1) and _has(node.outdated, 1))
        for node in s.nodes
    )


def no_operation_misses_an_earlier_write(_m: Setup, s: State) -> bool:
    """An operation is served from caches only if they have every write that was acknowledged before it began."""
    return not any(client.phase == Phase.SERVING and client.is_stale for client in s.clients)


def both_clients_serve_at_once(_m: Setup, s: State) -> bool:
    """A client has lost its locks without knowing it."""
    return all(client.phase == Phase.SERVING for client in s.clients)


def a_client_with_stale_caches_holds_a_lock(_m: Setup, s: State) -> bool:
    """A client that has missed a write finds a node unchanged."""
    return s.clients[0].is_stale and any(_has(node.holders, 0) for node in s.nodes)


def locking_model(setup: Setup, slaves: int) -> Model[Setup, State]:
    """Build the model."""
    nodes = setup.masters + slaves
    client_and_node = ("clients", "nodes")
    return Model(
        name="locking",
        setup=setup,
        initial=(State((Node(),) * nodes, (Client(),) * 2),),
        sizes={"nodes": nodes, "clients": 2},
        ranges={"nodes.token": 2} | {f"nodes.{field}": BOTH for field in Node._fields[1:]},
        actions=(
            Action("Begin", begin, ("clients",)),
            Action("Lock", lock, client_and_node),
            Action("Keep", keep, ("clients",)),
            Action("Mount", mount, ("clients",)),
            Action("Write", write, client_and_node),
            Action("WriteWithoutReply", write_without_reply, client_and_node, fault=True),
            Action("Acknowledge", acknowledge, ("clients",)),
            Action("End", end, ("clients",)),
            Action("DropCaches", drop_caches, ("clients",)),
            Action("Restart", restart, ("nodes",), fault=True),
        ),
        invariants=(no_client_uses_a_node_that_changed_behind_its_back, no_operation_misses_an_earlier_write),
        witnesses=(both_clients_serve_at_once, a_client_with_stale_caches_holds_a_lock),
        alike=(tuple(range(setup.masters)), tuple(range(setup.masters, nodes))),
        symmetric="nodes",
    )
