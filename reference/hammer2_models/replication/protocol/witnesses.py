"""Scenarios that an exploration must reach, to show that the invariants do not hold vacuously.

``m`` is the setup, ``s`` the state, ``c`` the index of a client and ``i`` that of a node.
"""

from hammer2_models.replication.protocol.invariants import may_write
from hammer2_models.replication.protocol.resynchronization import orphaned
from hammer2_models.replication.protocol.state import Phase, Setup, State, Sync, reached, syncing


def a_new_session_has_a_quorum_after_a_failure(m: Setup, s: State) -> bool:
    """A session of a later epoch serves, and enough masters take its writes."""
    return any(
        client.phase == Phase.READY and client.epoch > 0 and may_write(m, s, c) for c, client in enumerate(s.clients)
    )


def a_quorum_was_lost_and_regained(m: Setup, s: State) -> bool:
    """Too few masters were connected, and now a majority is in sync with a session."""
    return s.outage and a_new_session_has_a_quorum_after_a_failure(m, s)


def a_reconnected_master_is_ahead_of_all_others(m: Setup, s: State) -> bool:
    """A write-disabled, connected master is ahead of all others."""
    return any(
        i < m.masters
        and node.connected
        and not node.eligible
        and node.durable_tid > max((other.durable_tid for j, other in enumerate(s.nodes) if j != i), default=0)
        for i, node in enumerate(s.nodes)
    )


def two_resynchronizations_at_once(_m: Setup, s: State) -> bool:
    """Two nodes are being copied to (C96)."""
    return sum(1 for node in s.nodes if syncing(node)) >= 2


def a_resynchronization_was_overtaken_by_a_write(_m: Setup, s: State) -> bool:
    """A node has finished a pass and is still behind."""
    return any(node.sync == Sync.OVERTAKEN for node in s.nodes)


def a_replaced_master_is_back_in_sync(_m: Setup, s: State) -> bool:
    """New media was filled and accepts writes."""
    return any(node.media_lost > 0 and node.eligible and not node.blank for node in s.nodes)


def an_unacknowledged_write_survives_a_recovery(_m: Setup, s: State) -> bool:
    """A later session serves a version with a write that was never acknowledged."""
    return any(client.phase == Phase.READY and client.content & ~s.known != 0 for client in s.clients)


def two_sessions_at_once(_m: Setup, s: State) -> bool:
    """Two clients both believe that they may write."""
    return sum(1 for client in s.clients if client.phase in (Phase.READY, Phase.WRITE)) >= 2


def all_writes_are_acknowledged(m: Setup, s: State) -> bool:
    """All writes within the bounds are known."""
    return s.known & ((1 << m.writes) - 1) == (1 << m.writes) - 1


def a_write_was_acknowledged_while_a_node_stalled(m: Setup, s: State) -> bool:
    """A healthy, reachable node has not yet received an acknowledged write (L1405)."""
    for c, client in enumerate(s.clients):
        acknowledged = client.content & ~client.prior_content & s.known
        if client.phase == Phase.READY and acknowledged != 0:
            for i, node in enumerate(s.nodes):
                if reached(m, s, c, i) and node.eligible and node.volatile_tid == client.prior_tid:
                    return True
    return False


def a_soft_master_diverged(_m: Setup, s: State) -> bool:
    """A soft master has writes of its own, and the quorum has gone on without it."""
    return any(
        soft.written and any(client.phase == Phase.READY and client.tid > soft.tid for client in s.clients)
        for soft in s.soft
    )


def a_pass_outlived_its_session(m: Setup, s: State) -> bool:
    """A copy is running for a session that has ended, and the same client has another."""
    return any(
        syncing(node) and orphaned(m, s.clients[node.owner], node) and s.clients[node.owner].phase == Phase.READY
        for node in s.nodes
    )


def a_node_is_full(_m: Setup, s: State) -> bool:
    """A node waits for space."""
    return any(node.full for node in s.nodes)


def two_sessions_in_a_partition(m: Setup, s: State) -> bool:
    """Two clients both serve, and neither reaches all masters."""
    return two_sessions_at_once(m, s) and not any(
        all((node.cut >> c) & 1 == 0 for i, node in enumerate(s.nodes) if i < m.masters)
        for c, _ in enumerate(s.clients)
    )


def a_second_replacement_is_back_in_sync(_m: Setup, s: State) -> bool:
    """After two losses the node with the newest media takes writes."""
    return any(node.media_lost == 2 and node.eligible and not node.blank for node in s.nodes)


def a_client_requests_an_epoch_below_a_promised_one(_m: Setup, s: State) -> bool:
    """A client asks for an epoch that lies below one already promised."""
    return any(
        client.phase == Phase.ELECT and any(node.promised > client.epoch for node in s.nodes) for client in s.clients
    )
