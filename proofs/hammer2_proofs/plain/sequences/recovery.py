"""The flush, the resync and the mount of the theorem, and what happens to a client between its calls."""

from hammer2_plain import failures
from hammer2_proofs.plain.sequences.faults import Fault
from hammer2_proofs.plain.sequences.media import EPOCH
from hammer2_proofs.plain.sequences.theorem import Client


def flush(client: Client) -> None:
    """Store the writes."""
    error = failures.flush(client.nodes, client.nodes.pfs, client.is_soft)
    client.flushes += 1
    client.note_faults()
    assert (error == 0) == client.is_quorum(client.writers()), "a flush must succeed exactly if a quorum is sound"
    note_disks(client)


def resync(client: Client, node: int) -> None:
    """Repair any node, marked or not."""
    nodes = client.nodes
    error = failures.resync(nodes, nodes.pfs, node)
    client.flushes += 1
    client.note_faults()
    if client.writers() - nodes.having(Fault.COPY) - {node} and node not in nodes.having(Fault.COPY, Fault.REMOUNT):
        assert not error, "one sound source must be enough for a resync"
    if node in nodes.remounted:
        client.sound.add(node)
    assert error or node in nodes.remounted or client.writers() == {node}, "a resync must copy, or fail"
    note_disks(client)


def mount(client: Client, after_a_restart: bool) -> None:
    """Start from the disks. If enough masters answer, the newest of them are sound.

    A crash in the middle of a mount is a fault in the next call of each node.
    """
    nodes = client.nodes
    if after_a_restart:
        nodes.pfs.behind, nodes.pfs.tid = set(), 0
    tids = [disk.tid for disk in nodes.disks]
    error = failures.mount(nodes, nodes.pfs, client.is_soft)
    client.note_faults()

    voters = client.masters - nodes.having(Fault.REMOUNT, Fault.PROMISE, Fault.PROMISE_REPLY)
    are_enough = voters == client.masters if client.is_soft else client.is_quorum(voters)
    newest = set()
    if are_enough:
        client.electors = voters
        newest = {node for node in voters if all(tids[node] >= tids[other] for other in voters)}
    client.sound = newest - nodes.having(Fault.RESTAMP, Fault.RESTAMP_REPLY)
    # A node that disconnects during a mount has no write to lose, so the port may leave it marked or not.
    client.sound -= nodes.having(Fault.DISCONNECT) & nodes.pfs.behind
    assert error or are_enough, "a mount needs a majority by the stored and the real count, or all soft masters"
    assert (error == 0) == bool(client.sound), "a mount must succeed exactly if it leaves a newest voter sound"
    if not error and not client.is_soft:
        client.flushes = 0

    for node in sorted(client.sound):
        assert client.may_return(nodes.disks[node]), "a mount must not undo what a quorum has stored"
        client.expected = nodes.disks[node].contents()
    note_disks(client)


def note_disks(client: Client) -> None:
    """After a flush, a resync or a mount, each sound master has stored what stands. A quorum makes it last."""
    for node in sorted(client.writers()):
        assert client.nodes.disks[node].contents() == client.expected, "a sound master must have stored the last write"
    if client.is_quorum(client.writers()):
        client.durable, client.durable_time = client.expected.copy(), client.nodes.time
        client.keepers = client.writers()


def disconnect(client: Client, node: int) -> None:
    """Let a node go. It may return at any time."""
    client.nodes.disconnect(node)
    client.note_faults()


def scramble(client: Client, node: int) -> None:
    """Give a node that is not sound junk in its memory. Nothing may use that."""
    if node not in client.sound:
        client.nodes.lost.add(node)


def raise_epoch(client: Client, node: int, epoch: int) -> None:
    """Let another PFS of a device begin an epoch."""
    client.nodes.volume_tids[node] = max(client.nodes.volume_tids[node], epoch * EPOCH)
