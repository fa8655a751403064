"""The step ``heal`` of the theorem. A node is *broken* if it has any fault in the call, and otherwise it *works*."""

from hammer2_plain import healing
from hammer2_proofs.theorem import other_group, recovery
from hammer2_proofs.theorem.faults import FAULTS
from hammer2_proofs.theorem.media import EPOCH
from hammer2_proofs.theorem.theorem import Certainty, Client
from hammer2_spec.vocabulary import MAXCLUSTER


def heal(client: Client) -> None:
    """Let the sync thread take its step."""
    follow(client, require_progress(client))


def require_progress(client: Client) -> bool:
    """Call ``heal``, and check what it achieves. Return whether it had to do so without giving up a write."""
    nodes, pfs = client.nodes, client.nodes.pfs
    blank = nodes.blank()
    used, dropped = 0 if client.is_soft else pfs.tid % EPOCH, set(pfs.dropped)
    is_first = (
        not client.is_soft and pfs.tid == 0 and blank == set(nodes.slots) and client.nmasters <= len(client.masters)
    )

    tid_before = other_group.show(client)
    error = healing.heal(nodes, pfs, client.is_soft)
    other_group.hide(client, tid_before)

    broken = nodes.having(*FAULTS)
    working = client.masters - broken
    has_a_source = used < EPOCH // 2 and bool(client.writers() - broken) and client.is_quorum(working)
    if has_a_source or client.can_mount(working - blank) or (is_first and not broken):
        assert client.is_quorum(client.masters - pfs.behind), "heal must restore a quorum"
        assert broken or not pfs.behind, "once faults stop, heal must unmark every node"
    if has_a_source:
        assert pfs.behind <= broken, "with a source that works, heal must unmark each node that works"
        assert nodes.remounted.isdisjoint(client.writers() - broken), "and it must not mount"
    if used < EPOCH // 2 and not client.can_mount(client.masters - client.writers() - blank):
        assert pfs.behind.isdisjoint(client.writers() - broken), "heal must not give up a source for too few voters"
    if used < EPOCH - 2 * MAXCLUSTER and not broken and client.writers() and client.is_quorum(working):
        assert not pfs.behind, "once faults stop, one sound master must be enough"
        assert pfs.dropped <= dropped, "and heal must keep its writes"
    if used >= EPOCH // 2 and not broken and client.is_quorum(client.writers()):
        assert pfs.dropped <= dropped or used == EPOCH - 1, "heal must store the writes before it begins a new epoch"
        assert pfs.tid % EPOCH <= MAXCLUSTER, "heal must begin a new epoch in time"
    assert bool(error) == bool(pfs.behind), "heal must succeed exactly if no node is left marked"
    return has_a_source


def follow(client: Client, has_kept_the_writes: bool) -> None:
    """Take in the resyncs and mounts of ``heal``, as far as the marks and the disks show them.

    The machine and the searches need this. The proof follows each of those calls by its own step.
    """
    nodes, before = client.nodes, client.expected
    has_flushed, has_remounted = bool(nodes.flushed), bool(nodes.remounted)
    if recovery.is_blank(client):
        recovery.begin_anew(client)
    client.note_faults()
    client.end_step()  # each flush has stored what stood before a mount
    client.sound = set(nodes.slots) - nodes.pfs.behind
    client.epoch, client.flushes = max(client.epoch, nodes.pfs.tid // EPOCH), nodes.pfs.tid % EPOCH
    assert client.sound.isdisjoint(nodes.lost), "a node that is not sound must be marked"

    in_doubt = min(client.unflushed, Certainty.PERHAPS)
    if not has_kept_the_writes:
        if has_remounted:
            recovery.take_over(client)
        client.dropped = max(client.dropped, in_doubt if client.expected == before else client.unflushed)
    if has_flushed or not has_kept_the_writes:
        client.unflushed = in_doubt
    if has_remounted:
        recovery.note_disks(client)
