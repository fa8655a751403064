"""A soft master follows a session until it has writes of its own, and is written without a quorum.

No other action reads its state, so it is not part of a quorum, not a resync target, and exempt from convergence.
This is the original's design, which has no merge, and event logs may use it. To this protocol, the store's own soft
masters are slaves: they keep their writes outside the replicated tree, by the rules of
``hammer2_models.replication.merging``.

``s`` is the state, ``c`` the index of a client and ``k`` that of a soft master.
"""

from hammer2_models.replication.protocol.resynchronization import target_tid
from hammer2_models.replication.protocol.state import Phase, Setup, State
from hammer2_models.transition_system import replaced


def soft_follow(_m: Setup, s: State, c: int, k: int) -> State | None:
    """Copy a session's last committed version to a soft master that has no writes of its own."""
    client, soft = s.clients[c], s.soft[k]
    if client.phase not in (Phase.READY, Phase.WRITE) or soft.written or soft.tid == target_tid(client):
        return None
    return s._replace(soft=replaced(s.soft, k, soft._replace(tid=target_tid(client))))


def soft_write(_m: Setup, s: State, k: int) -> State | None:
    """Write to a soft master, with or without a quorum."""
    soft = s.soft[k]
    if soft.written:
        return None
    return s._replace(soft=replaced(s.soft, k, soft._replace(written=True)))
