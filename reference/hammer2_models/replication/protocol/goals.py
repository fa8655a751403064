"""Liveness goals: states that must be reached once faults stop.

``m`` is the setup, ``s`` the state, ``c`` the index of a client and ``i`` that of a node.

A client's *view* is the bit set of nodes that it can ever reach. A node is ``eligible`` unless it is write-disabled,
and ``usable`` if its disk has a complete version. Its ``volatile_tid`` is in memory, and its ``durable_tid`` on disk.
"""

from collections.abc import Callable

from hammer2_models.replication.protocol.state import Phase, Setup, State, majority, reached, usable


def synchronized(m: Setup, s: State, c: int) -> bool:
    """Return whether every node in a client's view is in sync with its session and has flushed."""
    client = s.clients[c]
    return client.phase == Phase.READY and all(
        (m.views[c] >> i) & 1 == 0
        or (
            node.connected
            and node.eligible
            and usable(node)
            and node.volatile_tid == client.tid
            and node.durable_tid == client.tid
        )
        for i, node in enumerate(s.nodes)
    )


def view_in_sync(m: Setup, s: State, c: int) -> bool:
    """Return whether every node in a client's view is in sync with its session, which may be writing."""
    client = s.clients[c]
    return client.phase in (Phase.READY, Phase.WRITE) and all(
        (m.views[c] >> i) & 1 == 0
        or (node.connected and node.eligible and usable(node) and node.volatile_tid in (client.tid, client.prior_tid))
        for i, node in enumerate(s.nodes)
    )


def all_nodes_are_synchronized(m: Setup, s: State) -> bool:
    """Some session is serving, and every node in its view is synchronized (C97).

    A node outside that view needs another session, which requires a client crash or a preemption, and both are faults.
    If clients write forever, the nodes are never all flushed at once, so the goal is only that they are in sync.
    """
    if m.endless:
        return any(view_in_sync(m, s, c) for c, _client in enumerate(s.clients))
    return any(synchronized(m, s, c) for c, _client in enumerate(s.clients))


def all_connected_nodes_are_synchronized(m: Setup, s: State) -> bool:
    """If a majority of masters is connected, all connected nodes are synchronized."""
    connected_masters = sum(1 for i, node in enumerate(s.nodes) if i < m.masters and node.connected and not node.blank)
    if connected_masters < majority(m):
        return True
    return any(
        client.phase == Phase.READY
        and all(
            not reached(m, s, c, i)
            or (node.eligible and usable(node) and node.volatile_tid == client.tid and node.durable_tid == client.tid)
            for i, node in enumerate(s.nodes)
        )
        for c, client in enumerate(s.clients)
    )


def no_write_is_pending(_m: Setup, s: State) -> bool:
    """Every write that began has been acknowledged, or its session has ended."""
    return not any(client.phase == Phase.WRITE for client in s.clients)


def goal_of(setup: Setup) -> Callable[[Setup, State], bool]:
    """Return the liveness goal for a setup."""
    if setup.stay_away:
        return all_connected_nodes_are_synchronized
    return all_nodes_are_synchronized
