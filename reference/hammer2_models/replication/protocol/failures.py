"""Failures (L1374-1407): nodes disconnect, reconnect, crash, lose their disks or fill up, and links are cut.

``m`` is the setup, ``s`` the state, ``c`` the index of a client and ``i`` that of a node. An action returns the next
state, or None if it is not enabled.

A node is ``eligible`` unless it is write-disabled. Its ``volatile`` version is in memory, and its ``durable`` one on
disk. ``cut`` and ``replies`` have a bit for each client. A test such as ``m.disable_on_disconnect`` is a switch, which
``model`` describes.
"""

from hammer2_models.replication.protocol.state import (
    Client,
    Node,
    Phase,
    Setup,
    State,
    after_fault,
    fault_possible,
    few_epochs,
    holds_reply,
    losses_so_far,
    majority,
    mixture,
    records_of,
    syncing,
    usable,
    without_sync,
    write_disabled,
)
from hammer2_models.transition_system import replaced


def no_quorum_is_connected(m: Setup, s: State) -> bool:
    """Return whether fewer than a majority of the masters are connected."""
    return sum(1 for i, node in enumerate(s.nodes) if i < m.masters and node.connected) < majority(m)


def _with_outage_noted(m: Setup, s: State) -> State:
    if m.history and no_quorum_is_connected(m, s):
        return s._replace(outage=True)
    return s


def disconnect(m: Setup, s: State, i: int) -> State | None:
    """Disconnect or crash a node. It loses unflushed data, as after a failed write (L1403)."""
    node = s.nodes[i]
    if not node.connected or not fault_possible(m, s):
        return None
    node = without_sync(node._replace(connected=False))
    if m.disable_on_disconnect:
        node = write_disabled(node)
    s = after_fault(m, s)
    s = s._replace(nodes=replaced(s.nodes, i, node))
    return _with_outage_noted(m, s)


def crash(m: Setup, s: State, i: int) -> State | None:
    """Clear a node's memory. This is a separate action only in variants in which a disconnect preserves memory."""
    node = s.nodes[i]
    if m.disable_on_disconnect or node.volatile_tid == node.durable_tid or not fault_possible(m, s):
        return None
    node = without_sync(node._replace(volatile_tid=node.durable_tid, volatile_content=node.durable_content))
    s = after_fault(m, s)
    return s._replace(nodes=replaced(s.nodes, i, node))


def reconnect(m: Setup, s: State, i: int) -> State | None:
    """Reconnect a node. It stays write-disabled until it is resynchronized."""
    node = s.nodes[i]
    if node.connected:
        return None
    node = node._replace(connected=True)
    if not m.resync_before_eligible and usable(node):
        node = node._replace(eligible=True)
    return s._replace(nodes=replaced(s.nodes, i, node))


def cut(m: Setup, s: State, c: int, i: int) -> State | None:
    """Cut the link between one client and one node."""
    node = s.nodes[i]
    if (node.cut >> c) & 1 == 1 or not fault_possible(m, s):
        return None
    s = after_fault(m, s)
    return s._replace(nodes=replaced(s.nodes, i, node._replace(cut=node.cut | 1 << c)))


def heal(_m: Setup, s: State, c: int, i: int) -> State | None:
    """Restore a link."""
    node = s.nodes[i]
    if (node.cut >> c) & 1 == 0:
        return None
    return s._replace(nodes=replaced(s.nodes, i, node._replace(cut=node.cut & ~(1 << c))))


def _with_stale_promise(client: Client, node: Node, c: int) -> Client:
    if client.phase == Phase.ELECT and holds_reply(node, c):
        return client._replace(stale_promise=True)
    return client


def _replies_without_promises(s: State, node: Node) -> int:
    waiting = sum(1 << c for c, client in enumerate(s.clients) if client.phase == Phase.ELECT)
    return node.replies & ~waiting


def lose_media(m: Setup, s: State, i: int) -> State | None:
    """Replace a master's disk with a blank one. Promises that it has already sent still arrive."""
    node = s.nodes[i]
    lost = losses_so_far(s)
    if lost >= m.losses or not few_epochs(m, s):
        return None
    blank = Node(
        connected=node.connected,
        eligible=False,
        blank=True,
        media_lost=lost + 1,
        earlier_records=records_of(m, node),
        replies=node.replies,
        read=node.read,
        cut=node.cut,
    )
    if m.void_lost_promises:
        return s._replace(nodes=replaced(s.nodes, i, blank._replace(replies=_replies_without_promises(s, node))))
    s = s._replace(nodes=replaced(s.nodes, i, blank))
    return s._replace(clients=tuple(_with_stale_promise(client, node, c) for c, client in enumerate(s.clients)))


def no_space_for_copy(m: Setup, s: State, i: int) -> State | None:
    """Fill up the target of a resync pass, which then waits (L1431-1434)."""
    node = s.nodes[i]
    if not syncing(node) or node.full or not fault_possible(m, s):
        return None
    s = after_fault(m, s)
    return s._replace(nodes=replaced(s.nodes, i, node._replace(full=True)))


def free_space(m: Setup, s: State, i: int) -> State | None:
    """Free space by removing old snapshots (L1436-1438), but never the version kept until a copy completes."""
    node = s.nodes[i]
    if not node.full:
        return None
    if not m.spare_kept_version and syncing(node) and not node.blank:
        torn = node.durable_content | mixture(m)
        node = node._replace(durable_content=torn, volatile_content=torn, incomplete=True)
    return s._replace(nodes=replaced(s.nodes, i, node._replace(full=False)))
