"""The flush, the resync and the mount of the theorem, and what happens to a client between its calls."""

from hammer2_plain import failures
from hammer2_proofs.theorem import other_group
from hammer2_proofs.theorem.faults import Fault
from hammer2_proofs.theorem.media import BLANK, EPOCH
from hammer2_proofs.theorem.theorem import Certainty, Client

WRITES_LOST = 5
"""The error with which a flush reports that a mount has dropped writes."""


def flush(client: Client) -> None:
    """Store the writes."""
    tid_before = other_group.show(client)
    error = failures.flush(client.nodes, client.nodes.pfs, client.is_soft)
    other_group.hide(client, tid_before)
    client.flushes += 1
    client.note_faults()
    if error == WRITES_LOST:
        assert client.dropped, "a flush must not report lost writes unless a mount has come after one"
    else:
        assert client.dropped < Certainty.YES or not client.demands_reports, "a flush must report the dropped writes"
        assert (error == 0) == client.is_quorum(client.writers()), "a flush must succeed exactly if a quorum is sound"
    client.dropped = Certainty.NO
    note_disks(client)


def store(client: Client) -> None:
    """Do the same for the sync thread, which must leave a report of dropped writes to the next flush."""
    tid_before = other_group.show(client)
    error = failures.store(client.nodes, client.nodes.pfs, client.is_soft)
    other_group.hide(client, tid_before)
    client.flushes += 1
    client.note_faults()
    assert (error == 0) == client.is_quorum(client.writers()), "a flush must succeed exactly if a quorum is sound"
    note_disks(client)


def read_roots(client: Client, asked: int) -> None:
    """Ask for the roots of nodes that are not sound. ``asked`` has a bit for each node."""
    failures.read_roots(client.nodes, nodes_in(client, asked) - client.sound)
    client.note_faults()


def resync(client: Client, node: int) -> None:
    """Repair any node, marked or not."""
    nodes = client.nodes
    tid_before = other_group.show(client)
    error = failures.resync(nodes, nodes.pfs, node)
    other_group.hide(client, tid_before)
    client.flushes += 1
    client.note_faults()
    failed = nodes.having(Fault.COPY, Fault.REMOUNT, Fault.BLANK)
    if client.writers() - failed - {node} and node not in failed:
        assert not error, "one sound source must be enough for a resync"
    if node in nodes.remounted - nodes.found_blank:
        client.sound.add(node)
    elif client.demands_reports or client.writers() != {node}:
        assert error, "a resync must copy, or fail"
    if client.is_quorum(client.masters & nodes.flushed):  # the port need not know that, if one has gone since
        note_durable(client, client.masters & nodes.flushed)
        client.unflushed = min(client.unflushed, Certainty.PERHAPS)
    note_disks(client)


def mount(client: Client, after_a_restart: bool, absent: int) -> None:
    """Start from the disks. If enough masters answer, the newest of them are sound. ``absent`` has a bit for each node.

    A crash in the middle of a mount is a fault in the next call of each node.
    """
    nodes, pfs = client.nodes, client.nodes.pfs
    client.dropped, client.unflushed = max(client.dropped, client.unflushed), Certainty.NO
    if after_a_restart:  # the callers that have written are gone too
        pfs.tid, pfs.is_new, client.dropped = 0, False, Certainty.NO
        for noted in (pfs.behind, pfs.unflushed, pfs.dropped):
            noted.clear()
    tids, was_new = [disk.tid for disk in nodes.disks], pfs.is_new
    tid_before = other_group.show(client)
    may_begin = (tid_before is None or was_new) if client.is_soft else pfs.tid < EPOCH
    error = failures.mount(nodes, pfs, client.is_soft, nodes_in(client, absent))
    other_group.hide(client, tid_before)
    client.note_faults()

    voters = client.masters - nodes_in(client, absent)
    voters -= nodes.having(Fault.REMOUNT, Fault.PROMISE, Fault.PROMISE_REPLY)
    begins = may_begin and is_blank(client)
    assert pfs.is_new == (was_new or (begins and not client.is_soft)), "only blank masters make a new PFS"
    if begins:
        begin_anew(client)
        tids = [BLANK for _ in tids]
    else:
        voters -= nodes.found_blank
    are_enough = client.can_mount(voters)
    newest = set()
    if are_enough:
        client.epoch = nodes.promised // EPOCH
        newest = {node for node in voters if all(tids[node] >= tids[other] for other in voters)}
    client.sound = newest - nodes.having(Fault.RESTAMP, Fault.RESTAMP_REPLY)
    # A node that disconnects during a mount has no write to lose, so the port may leave it marked or not.
    client.sound -= nodes.having(Fault.DISCONNECT) & pfs.behind
    assert error or are_enough, "a mount needs a majority by the stored and the real count, or all soft masters"
    assert (error == 0) == bool(client.sound), "a mount must succeed exactly if it leaves a newest voter sound"
    if not error and not client.is_soft:
        client.flushes = 0
    take_over(client)
    note_disks(client)


def nodes_in(client: Client, bits: int) -> set[int]:
    """Return the nodes whose bit is set."""
    return {node for node in client.nodes.slots if bits & 1 << node}


def is_blank(client: Client) -> bool:
    """Return whether this step has found only blank disks, and no master without a slot may have another."""
    has_all_masters = client.is_soft or client.nmasters <= len(client.masters)
    return has_all_masters and all(node in client.nodes.found_blank for node in client.nodes.slots)


def begin_anew(client: Client) -> None:
    """No copy of an earlier PFS is left, so nothing is promised of it."""
    client.durable, client.durable_tid = client.nodes.blank_disk().contents(), BLANK


def take_over(client: Client) -> None:
    """After a mount, the disks of the sound nodes decide what stands."""
    for node in sorted(client.sound):
        assert client.may_return(client.nodes.disks[node]), "a mount must not undo what a quorum has stored"
        client.expected = client.nodes.disks[node].contents()


def note_disks(client: Client) -> None:
    """After a flush, a resync or a mount, each sound master has stored what stands. A quorum makes it last."""
    for node in sorted(client.writers()):
        assert client.nodes.disks[node].contents() == client.expected, "a sound master must have stored the last write"
    if client.is_quorum(client.writers()):
        note_durable(client, client.writers())
        client.unflushed = Certainty.NO


def note_durable(client: Client, quorum: set[int]) -> None:
    """From now on, no mount may show anything older than what stands."""
    client.durable, client.durable_time = client.expected.copy(), client.nodes.time
    for node in sorted(quorum - client.nodes.found_blank):
        client.durable_tid = client.nodes.root_tid(node)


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


def land(client: Client, node: int, is_stored: bool) -> None:
    """Let a write that has timed out take effect, or fail for good. It outlasts a restart of the client."""
    client.nodes.end_late_write(node, is_stored)


def replace_disk(client: Client, node: int) -> None:
    """Give any node a blank disk, even if it has the last copy of a flush."""
    client.nodes.replace_disk(node)
    client.note_faults()
