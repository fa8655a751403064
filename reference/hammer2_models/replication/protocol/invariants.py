"""Safety invariants of the protocol. A write is "known" once it has been acknowledged or read.

``m`` is the setup, ``s`` the state, ``c`` the index of a client and ``i`` that of a node. ``d`` is a second client.
Contents are bit sets of writes, so ``a & ~b == 0`` says that b contains a. A predicate of ``before`` and ``after``
applies to a step; ``model`` says to which actions.
"""

from hammer2_models.replication.protocol.reading import answer_content, has_new_write, quorum_answers
from hammer2_models.replication.protocol.resynchronization import needs_sync
from hammer2_models.replication.protocol.state import (
    Node,
    Phase,
    Setup,
    State,
    majority,
    mixture,
    needed,
    reached,
    syncing,
    usable,
)


def contains(m: Setup, content: int, writes: int) -> bool:
    """Return whether a version has all of these writes and is not a mixture of versions."""
    return writes & ~content == 0 and content & mixture(m) == 0


def in_set(masters: int, i: int) -> bool:
    """Return whether a master is in a bit set."""
    return (masters >> i) & 1 == 1


def has_all_known_writes(m: Setup, s: State, masters: int) -> bool:
    """Return whether the highest version on these masters' disks is complete and has every known write.

    ``masters`` is a bit set. Nothing is promised for a set with a blank disk, so such a set passes.
    """
    if any(node.blank and in_set(masters, i) for i, node in enumerate(s.nodes)):
        return True
    highest = max((node.durable_tid for i, node in enumerate(s.nodes) if in_set(masters, i)), default=0)
    return any(
        in_set(masters, i) and not node.incomplete and node.durable_tid == highest for i, node in enumerate(s.nodes)
    ) and all(
        contains(m, node.durable_content, s.known)
        for i, node in enumerate(s.nodes)
        if in_set(masters, i) and not node.incomplete and node.durable_tid == highest
    )


def every_intact_majority_has_all_acknowledged_writes(m: Setup, s: State) -> bool:
    """An acknowledged write survives as long as a majority of the masters' media does (C97)."""
    for masters in range(1, 1 << m.masters):
        if masters.bit_count() >= majority(m) and not has_all_known_writes(m, s, masters):
            return False
    return True


def hard_reads_return_all_acknowledged_writes(m: Setup, s: State) -> bool:
    """Any answer that a quorum could give now contains every known write (C32, C34)."""
    for i in range(m.masters):
        if quorum_answers(m, s, i) and not contains(m, answer_content(m, s.nodes[i]), s.known):
            return False
    return True


def local_reads_return_all_acknowledged_writes(m: Setup, s: State) -> bool:
    """A session that answers reads without contacting a node has every known write."""
    return all(client.phase != Phase.READY or contains(m, client.content, s.known) for client in s.clients)


def nonatomic_reads_return_all_earlier_writes(m: Setup, s: State) -> bool:
    """A read that collects answers one by one returns every write that was known when it began."""
    if not s.reading or sum(1 for node in s.nodes if node.read) < majority(m):
        return True
    return contains(m, s.read_content, s.read_since)


def _node_copies_match(node: Node, tid: int, content: int) -> bool:
    """Return whether no copy on a node has this tid with different content."""
    if node.blank:
        return True
    if not node.incomplete:
        if node.durable_tid == tid and node.durable_content != content:
            return False
        if node.volatile_tid == tid and node.volatile_content != content:
            return False
    return not syncing(node) or node.snapshot_tid != tid or node.snapshot_content == content


def all_copies_match(s: State, tid: int, content: int) -> bool:
    """Return whether every copy with this tid, on nodes and in sessions, has this content."""
    for node in s.nodes:
        if not _node_copies_match(node, tid, content):
            return False
    for client in s.clients:
        if client.phase in (Phase.RECOVER, Phase.READY, Phase.WRITE):
            if client.tid == tid and client.content != content:
                return False
        if client.phase in (Phase.READY, Phase.WRITE):
            if client.prior_tid == tid and client.prior_content != content:
                return False
        if client.phase == Phase.ELECT and not client.torn_evidence:
            if client.prior_tid == tid and client.content != content:
                return False
    return True


def equal_tids_have_equal_content(_m: Setup, s: State) -> bool:
    """Copies with equal tids have equal content, so a tid identifies one version (C01)."""
    for node in s.nodes:
        if node.blank:
            continue
        if not node.incomplete:
            if not all_copies_match(s, node.durable_tid, node.durable_content):
                return False
            # A copy with the same tid has already been compared.
            if node.volatile_tid != node.durable_tid:
                if not all_copies_match(s, node.volatile_tid, node.volatile_content):
                    return False
        if syncing(node) and not all_copies_match(s, node.snapshot_tid, node.snapshot_content):
            return False
    for client in s.clients:
        if client.phase in (Phase.RECOVER, Phase.READY, Phase.WRITE):
            if not all_copies_match(s, client.tid, client.content):
                return False
        if client.phase in (Phase.READY, Phase.WRITE):
            if not all_copies_match(s, client.prior_tid, client.prior_content):
                return False
        if client.phase == Phase.ELECT and not client.torn_evidence:
            if not all_copies_match(s, client.prior_tid, client.content):
                return False
    return True


def appears_in_sync(m: Setup, s: State, c: int, i: int) -> bool:
    """Return whether a node appears in sync: reachable, eligible, and at the session's version or the previous one."""
    client, node = s.clients[c], s.nodes[i]
    return reached(m, s, c, i) and node.eligible and node.volatile_tid in (client.tid, client.prior_tid)


def is_synchronized(m: Setup, s: State, c: int, i: int) -> bool:
    """Return whether a node has the complete version that its tid indicates."""
    client, node = s.clients[c], s.nodes[i]
    if not usable(node) or node.volatile_content & mixture(m) != 0:
        return False
    if node.volatile_tid == client.tid:
        return node.volatile_content == client.content
    return node.volatile_content == client.prior_content


def serves(s: State, c: int) -> bool:
    """Return whether a client has a session that has finished recovery."""
    return s.clients[c].phase in (Phase.READY, Phase.WRITE)


def nodes_reported_in_sync_are_up_to_date(m: Setup, s: State) -> bool:
    """A node that appears in sync has exactly the session's version or the previous one (C97)."""
    for c, _client in enumerate(s.clients):
        if serves(s, c):
            for i, _node in enumerate(s.nodes):
                if appears_in_sync(m, s, c, i) and not is_synchronized(m, s, c, i):
                    return False
    return True


def partial_copies_never_appear_in_sync(m: Setup, s: State) -> bool:
    """A resync target shows its old version or the new one, or is marked as incomplete (C95)."""
    for node in s.nodes:
        if (node.durable_content | node.volatile_content) & mixture(m) != 0 and (node.eligible or not node.incomplete):
            return False
    return True


def focus(m: Setup, s: State, c: int) -> int:
    """Return the first master that is in sync at the session's version, or -1. The session reads through it."""
    for i in range(m.masters):
        if appears_in_sync(m, s, c, i) and s.nodes[i].volatile_tid == s.clients[c].tid:
            return i
    return -1


def the_focus_is_valid(m: Setup, s: State) -> bool:
    """The focus of a serving session is reachable, intact and has exactly the session's version (C35)."""
    for c, _client in enumerate(s.clients):
        if serves(s, c):
            i = focus(m, s, c)
            if i >= 0 and not is_synchronized(m, s, c, i):
                return False
    return True


def available(m: Setup, s: State, c: int, i: int, masters: bool) -> bool:
    """Return whether a session can reach a node of the requested type, master or slave."""
    return reached(m, s, c, i) and (i < m.masters) == masters


def declared(m: Setup, s: State, c: int, masters: bool) -> bool:
    """Compute MSYNCED or SSYNCED: whether all reachable masters, or slaves, are at the session's version."""
    tid = s.clients[c].tid
    return not any(
        available(m, s, c, i, masters) and not (node.eligible and node.volatile_tid == tid)
        for i, node in enumerate(s.nodes)
    )


def synced_flag_is_accurate(m: Setup, s: State, c: int, masters: bool) -> bool:
    """Check a SYNCED flag: if set, all reachable nodes have the complete version, and otherwise one needs resync."""
    client = s.clients[c]
    if declared(m, s, c, masters):
        return not any(
            available(m, s, c, i, masters) and not is_synchronized(m, s, c, i) for i, _node in enumerate(s.nodes)
        )
    return any(
        available(m, s, c, i, masters) and (needs_sync(client, node) or node.volatile_tid == client.prior_tid)
        for i, node in enumerate(s.nodes)
    )


def msynced_and_ssynced_are_accurate(m: Setup, s: State) -> bool:
    """MSYNCED and SSYNCED are set iff all reachable masters, or slaves, are fully synchronized (C40)."""
    for c, _client in enumerate(s.clients):
        if serves(s, c):
            if not synced_flag_is_accurate(m, s, c, True) or not synced_flag_is_accurate(m, s, c, False):
                return False
    return True


def accepts_writes(m: Setup, s: State, c: int, i: int) -> bool:
    """Return whether a master counts towards a session's write quorum."""
    return i < m.masters and appears_in_sync(m, s, c, i)


def may_write(m: Setup, s: State, c: int) -> bool:
    """Return whether enough reachable masters accept a session's writes."""
    return serves(s, c) and sum(1 for i, _ in enumerate(s.nodes) if accepts_writes(m, s, c, i)) >= needed(m, s, c)


def writable_sessions_share_a_master(m: Setup, s: State) -> bool:
    """Any two sessions that may write reach a common master (C34)."""
    for c, _client in enumerate(s.clients):
        for d in range(c):
            if may_write(m, s, c) and may_write(m, s, d):
                if not any(reached(m, s, c, i) and reached(m, s, d, i) for i in range(m.masters)):
                    return False
    return True


def writable_sessions_end_only_when_preempted(m: Setup, before: State, after: State) -> bool:
    """A session survives failures while a quorum accepts its writes, unless a node promised a later epoch (C05)."""
    for c, client in enumerate(before.clients):
        if after.clients[c].phase == Phase.IDLE and may_write(m, before, c):
            if not any(
                reached(m, before, c, i) and node.promised > client.epoch for i, node in enumerate(before.nodes)
            ):
                return False
    return True


def write_disabled_media_is_unchanged(_m: Setup, before: State, after: State) -> bool:
    """Only resynchronization changes the media of a write-disabled node (C86)."""
    for i, was in enumerate(before.nodes):
        now = after.nodes[i]
        if was.eligible:
            continue
        if now.durable_tid != was.durable_tid or now.durable_content != was.durable_content:
            return False
    return True


def acknowledged_versions_are_nested(_m: Setup, before: State, after: State) -> bool:
    """Of any two acknowledged versions one contains the other."""
    for c, client in enumerate(before.clients):
        if client.phase == Phase.WRITE and after.clients[c].phase == Phase.READY:
            if before.known & ~client.content != 0 and client.content & ~before.known != 0:
                return False
    return True


def known_writes_stay_known(_m: Setup, before: State, after: State) -> bool:
    """The set of known writes only grows. Otherwise the invariants that depend on it could hold vacuously."""
    return before.known & ~after.known == 0


def acknowledged_writes_become_known(_m: Setup, before: State, after: State) -> bool:
    """An acknowledged write becomes known."""
    for c, client in enumerate(before.clients):
        if client.phase == Phase.WRITE and after.clients[c].phase == Phase.READY and client.content & ~after.known != 0:
            return False
    return True


def writes_returned_by_a_read_become_known(m: Setup, before: State, after: State) -> bool:
    """A read returns a quorum's answer with at least one new write, and all its writes become known."""
    return any(
        has_new_write(m, before, i) and answer_content(m, before.nodes[i]) & ~mixture(m) & ~after.known == 0
        for i in range(m.masters)
    )


def required_writes_are_fixed_when_a_read_begins(_m: Setup, before: State, after: State) -> bool:
    """The set of writes that a read must return is fixed when the read begins."""
    if not after.reading:
        return True
    if before.reading:
        return after.read_since == before.read_since
    return after.read_since == before.known


def writes_returned_by_a_nonatomic_read_become_known(m: Setup, before: State, after: State) -> bool:
    """The writes that a read returned become known."""
    return before.read_content & ~mixture(m) & ~after.known == 0


def soft_master_writes_are_preserved(_m: Setup, before: State, after: State) -> bool:
    """The quorum never changes a soft master that has writes of its own (L433-436)."""
    for k, was in enumerate(before.soft):
        now = after.soft[k]
        if was.written and (now.tid != was.tid or not now.written):
            return False
    return True
