"""When a state of the detailed protocol stands for a state of the abstract one. Written in the dialect.

Slaves, reachability, eligibility and the order of work have no abstract counterpart. Neither has an idle client:
its counterpart has simply stopped.

The refinement proof shows that each action keeps ``RELATION``. ``m`` and ``s`` are the setup and state of the detailed
protocol, and ``p`` is the abstract state. A *record* is the write that admits a replacement disk.
"""

from hammer2_models.replication import survival as abstract
from hammer2_models.replication.protocol.inductive import in_session
from hammer2_models.replication.protocol.state import (
    SEQUENCES,
    Client,
    Node,
    Phase,
    Setup,
    State,
    epoch_of,
    holds_reply,
    losses_so_far,
    records_of,
    replacement,
    syncing,
)


def writes_in(m: Setup, content: int) -> set[int]:
    """Return a bit set of writes and records as a set."""
    return {write for write in range(m.writes + m.losses) if (content >> write) & 1 == 1}


def _is_version(m: Setup, version: abstract.Version, tid: int, content: int) -> bool:
    epoch, sequence = version.tid
    if epoch < 0 or sequence < 0 or sequence >= SEQUENCES:
        return False
    return tid == epoch * SEQUENCES + sequence and version.writes == writes_in(m, content)


def _is_master(m: Setup, s: State, master: abstract.Master, node: Node) -> bool:
    if master.promised != node.promised or master.blank != node.blank:
        return False
    if not _is_version(m, master.disk, node.durable_tid, node.durable_content):
        return False
    if not _is_version(m, master.memory, node.volatile_tid, node.volatile_content):
        return False
    if master.memory.tid < master.disk.tid or master.memory.tid.epoch > master.promised:
        return False
    if node.blank and (node.volatile_tid != node.durable_tid or node.eligible):
        return False
    record = replacement(m, node.media_lost)
    if master.record != writes_in(m, record) or master.records != writes_in(m, records_of(m, node)):
        return False
    if not syncing(node):
        return True
    owner = s.clients[node.owner]
    if node.eligible or not in_session(owner) or master.incoming.tid.epoch != owner.epoch:
        return False
    is_admitted = not node.blank or node.snapshot_content & record != 0
    return is_admitted and _is_version(m, master.incoming, node.snapshot_tid, node.snapshot_content)


def _is_client(m: Setup, counterpart: abstract.Client, client: Client, replies: set[int]) -> bool:
    if client.phase == Phase.IDLE:
        return not replies
    phase: int = counterpart.phase  # the two enumerations agree on their numbers
    if phase != client.phase or counterpart.epoch != client.epoch:
        return False
    if client.phase == Phase.ELECT:
        if counterpart.votes != replies or (counterpart.later and not client.stale_promise):
            return False
        is_earlier = counterpart.prior.tid.epoch < client.epoch if replies else client.prior_tid == 0
        return is_earlier and client.epoch > 0 and _is_version(m, counterpart.prior, client.prior_tid, client.content)
    if client.phase != Phase.READY and counterpart.votes != {i for i in range(m.masters) if i in replies}:
        return False
    if client.phase == Phase.RECOVER and client.content != client.prior_content:
        return False
    if client.phase == Phase.WRITE and epoch_of(client.prior_tid) != client.epoch:
        return False
    return (
        in_session(client)
        and _is_version(m, counterpart.version, client.tid, client.content)
        and _is_version(m, counterpart.prior, client.prior_tid, client.prior_content)
        and counterpart.version.tid.epoch == client.epoch
        and counterpart.prior.tid <= counterpart.version.tid
        and counterpart.prior.writes <= counterpart.version.writes
    )


def masters_correspond(m: Setup, s: State, p: abstract.State) -> bool:
    """Each master has the promise and versions of its counterpart, and a running pass is a message to it."""
    return all(_is_master(m, s, master, s.nodes[i]) for i, master in enumerate(p.masters))


def clients_correspond(m: Setup, s: State, p: abstract.State) -> bool:
    """Each active client has the phase, versions and votes of its counterpart."""
    return all(
        _is_client(m, p.clients[c], client, {i for i, node in enumerate(s.nodes) if holds_reply(node, c)})
        for c, client in enumerate(s.clients)
    )


def known_writes_correspond(m: Setup, s: State, p: abstract.State) -> bool:
    """A known write is known in the abstract protocol, and the record of a future loss is unused."""
    return writes_in(m, s.known) <= p.known and all(write < m.writes + losses_so_far(s) for write in p.used)


def all_copies_are_whole(m: Setup, s: State, _p: abstract.State) -> bool:
    """No copy is torn, a pass belongs to a client, and no slave counts as replaced."""
    if any(node.incomplete or node.promised < 0 or node.owner >= len(s.clients) for node in s.nodes):
        return False
    if any(records_of(m, node) != 0 for node in s.nodes[m.masters :]):
        return False
    return not any(client.torn_evidence for client in s.clients)


RELATION = (masters_correspond, clients_correspond, known_writes_correspond, all_copies_are_whole)
