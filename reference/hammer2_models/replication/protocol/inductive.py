"""Inductive invariants: if all hold before an action, all hold after it, for unbounded tids.

They strengthen ``equal_tids_have_equal_content`` until it is inductive, provided that no disk is lost.
``hammer2-cluster prove protocol`` proves them.

The argument is that each tid is assigned once. A master promises an epoch to one client only, and majorities intersect,
so an epoch has at most one session. That session holds the highest tid of its epoch, so its next tid is new.

``m`` is the setup, ``s`` the state, ``c`` the index of a client and ``i`` that of a node. ``d`` is a second client.

*Evidence* is the version that a master reports with its promise. A *torn* copy, or *mixture*, has parts of two
versions. A node's ``snapshot`` is the version that a pass is copying to it, for the client ``owner``.
"""

from collections.abc import Callable

from hammer2_models.replication.protocol.invariants import (
    all_copies_match,
    equal_tids_have_equal_content,
    msynced_and_ssynced_are_accurate,
    nodes_reported_in_sync_are_up_to_date,
    partial_copies_never_appear_in_sync,
    the_focus_is_valid,
    writable_sessions_share_a_master,
)
from hammer2_models.replication.protocol.state import (
    Client,
    Node,
    Phase,
    Setup,
    State,
    Sync,
    epoch_of,
    holds_reply,
    majority,
    mixture,
    syncing,
)


def no_number_is_negative(_m: Setup, s: State) -> bool:
    """Tids and epochs count from 0."""
    for node in s.nodes:
        if node.promised < 0 or node.durable_tid < 0 or node.volatile_tid < 0 or node.snapshot_tid < 0:
            return False
    return not any(client.epoch < 0 or client.tid < 0 or client.prior_tid < 0 for client in s.clients)


def no_media_is_blank_or_torn(_m: Setup, s: State) -> bool:
    """Every node has a whole version, if media is not lost and copies are not made in place."""
    return not any(node.blank or node.incomplete or node.media_lost != 0 for node in s.nodes) and not any(
        client.torn_evidence for client in s.clients
    )


def memory_is_not_behind_media(_m: Setup, s: State) -> bool:
    """A node's version in memory is the one on its media, or a later one."""
    return not any(node.volatile_tid < node.durable_tid for node in s.nodes)


def write_disabled_nodes_have_no_dirty_data(_m: Setup, s: State) -> bool:
    """A write-disabled node has no dirty data (C86)."""
    return not any(
        not node.eligible and (node.volatile_tid != node.durable_tid or node.volatile_content != node.durable_content)
        for node in s.nodes
    )


def version_epochs_do_not_exceed_the_promised_epoch(_m: Setup, s: State) -> bool:
    """A node that has a version of an epoch has promised that epoch, or a later one."""
    return not any(epoch_of(node.volatile_tid) > node.promised for node in s.nodes)


def in_session(client: Client) -> bool:
    """Return whether a client has won its election."""
    return client.phase in (Phase.RECOVER, Phase.READY, Phase.WRITE)


def _counts_in_its_epoch(client: Client) -> bool:
    if client.phase == Phase.ELECT:
        return client.epoch > 0 and epoch_of(client.prior_tid) < client.epoch
    if not in_session(client):
        return True
    if epoch_of(client.tid) != client.epoch or client.prior_tid > client.tid:
        return False
    if client.phase == Phase.RECOVER:
        return epoch_of(client.prior_tid) < client.epoch and client.content == client.prior_content
    if client.phase == Phase.WRITE and client.prior_tid == client.tid:
        return False
    return client.prior_content & ~client.content == 0


def session_tids_belong_to_the_session_epoch(_m: Setup, s: State) -> bool:
    """A session's version has its epoch, and contains the version before it; evidence is of earlier epochs."""
    return all(_counts_in_its_epoch(client) for client in s.clients)


def a_pass_copies_a_version_of_its_session(_m: Setup, s: State) -> bool:
    """A resync pass belongs to a live session, and copies neither a later version nor the one being written."""
    for node in s.nodes:
        if syncing(node):
            owner = s.clients[node.owner]
            if not in_session(owner) or node.snapshot_tid > owner.tid:
                return False
            if owner.phase == Phase.WRITE and node.snapshot_tid == owner.tid:
                return False
    return True


def idle_and_ready_clients_hold_no_replies(_m: Setup, s: State) -> bool:
    """An idle or ready client holds no replies."""
    for c, client in enumerate(s.clients):
        if client.phase in (Phase.IDLE, Phase.READY) and any(holds_reply(node, c) for node in s.nodes):
            return False
    return True


def _ahead(tid: int, client: Client) -> bool:
    """Return whether a version belongs to a session's epoch and is later than the session's own."""
    return epoch_of(tid) == client.epoch and tid > client.tid


def _node_ahead(node: Node, client: Client) -> bool:
    if _ahead(node.durable_tid, client) or _ahead(node.volatile_tid, client):
        return True
    return syncing(node) and _ahead(node.snapshot_tid, client)


def _client_ahead(other: Client, client: Client) -> bool:
    if other.phase == Phase.IDLE:
        return False
    return _ahead(other.prior_tid, client) or (other.phase != Phase.ELECT and _ahead(other.tid, client))


def sessions_have_the_highest_tid_of_their_epoch(_m: Setup, s: State) -> bool:
    """No copy has a tid of a session's epoch that the session has not yet assigned."""
    for client in s.clients:
        if in_session(client):
            if any(_node_ahead(node, client) for node in s.nodes):
                return False
            if any(_client_ahead(other, client) for other in s.clients):
                return False
    return True


def _node_mentions(node: Node, epoch: int) -> bool:
    if epoch_of(node.durable_tid) == epoch or epoch_of(node.volatile_tid) == epoch:
        return True
    return syncing(node) and epoch_of(node.snapshot_tid) == epoch


def _client_mentions(client: Client, epoch: int) -> bool:
    if client.phase == Phase.IDLE:
        return False
    if epoch_of(client.prior_tid) == epoch:
        return True
    return in_session(client) and (client.epoch == epoch or epoch_of(client.tid) == epoch)


def won(s: State, epoch: int) -> bool:
    """Return whether a copy or a session shows that some client has won this epoch."""
    return any(_node_mentions(node, epoch) for node in s.nodes) or any(
        _client_mentions(client, epoch) for client in s.clients
    )


def promised_at_least(m: Setup, s: State, epoch: int) -> int:
    """Count the masters that have promised this epoch or a later one."""
    return sum(1 for i, node in enumerate(s.nodes) if i < m.masters and node.promised >= epoch)


def _promised_by_a_majority(m: Setup, s: State, epoch: int) -> bool:
    return promised_at_least(m, s, epoch) >= majority(m)


def every_epoch_was_promised_by_a_majority(m: Setup, s: State) -> bool:
    """If a version or session of an epoch exists, a majority of masters has promised that epoch or a later one."""
    for node in s.nodes:
        if not _promised_by_a_majority(m, s, epoch_of(node.durable_tid)) or not _promised_by_a_majority(
            m, s, epoch_of(node.volatile_tid)
        ):
            return False
        if syncing(node) and not _promised_by_a_majority(m, s, epoch_of(node.snapshot_tid)):
            return False
    for client in s.clients:
        if client.phase != Phase.IDLE and not _promised_by_a_majority(m, s, epoch_of(client.prior_tid)):
            return False
        if in_session(client) and not _promised_by_a_majority(m, s, client.epoch):
            return False
    return True


def held_promises_are_genuine_and_exclusive(m: Setup, s: State) -> bool:
    """A master whose promise a client holds has promised its epoch, or a later one; to one client only."""
    for c, client in enumerate(s.clients):
        if client.phase == Phase.ELECT:
            for i, node in enumerate(s.nodes):
                if holds_reply(node, c) and (i >= m.masters or node.promised < client.epoch):
                    return False
                for d in range(c):
                    other = s.clients[d]
                    if other.phase == Phase.ELECT and other.epoch == client.epoch:
                        if holds_reply(node, c) and holds_reply(node, d):
                            return False
    return True


def no_epoch_can_be_won_twice(m: Setup, s: State) -> bool:
    """If an epoch was already won, a majority has promised it or a later one, but not to a client requesting it now."""
    for c, client in enumerate(s.clients):
        if client.phase == Phase.ELECT and won(s, client.epoch):
            others = sum(
                1
                for i, node in enumerate(s.nodes)
                if i < m.masters and node.promised >= client.epoch and not holds_reply(node, c)
            )
            if others < majority(m):
                return False
    return True


def sessions_have_distinct_epochs(_m: Setup, s: State) -> bool:
    """Two sessions have different epochs, so they assign different tids."""
    for c, client in enumerate(s.clients):
        for d in range(c):
            if in_session(client) and in_session(s.clients[d]) and client.epoch == s.clients[d].epoch:
                return False
    return True


def recovered_content_matches_every_copy(_m: Setup, s: State) -> bool:
    """Every copy of the version that a session recovers from has the content that it found."""
    for c, client in enumerate(s.clients):
        if client.phase == Phase.RECOVER:
            if not all_copies_match(s, client.prior_tid, client.prior_content):
                return False
            for d in range(c):
                other = s.clients[d]
                if other.phase == Phase.RECOVER and other.prior_tid == client.prior_tid:
                    if other.prior_content != client.prior_content:
                        return False
    return True


def _empty_if_first(tid: int, content: int) -> bool:
    return tid != 0 or content == 0


def the_first_version_is_empty(_m: Setup, s: State) -> bool:
    """Tid 0 is that of the version without any write."""
    for node in s.nodes:
        if not _empty_if_first(node.durable_tid, node.durable_content) or not _empty_if_first(
            node.volatile_tid, node.volatile_content
        ):
            return False
        if syncing(node) and not _empty_if_first(node.snapshot_tid, node.snapshot_content):
            return False
    for client in s.clients:
        if client.phase == Phase.ELECT and not _empty_if_first(client.prior_tid, client.content):
            return False
        if in_session(client):
            if not _empty_if_first(client.tid, client.content) or not _empty_if_first(
                client.prior_tid, client.prior_content
            ):
                return False
    return True


def no_version_is_a_mixture(m: Setup, s: State) -> bool:
    """Unless copies are made in place, every stored version is that of a single tid."""
    mask = mixture(m)
    for node in s.nodes:
        if (node.durable_content | node.volatile_content | node.snapshot_content) & mask != 0:
            return False
    return not any((client.content | client.prior_content) & mask != 0 for client in s.clients)


def finished_activities_leave_no_state(_m: Setup, s: State) -> bool:
    """A finished pass, session or election leaves no state behind."""
    for node in s.nodes:
        if not syncing(node):
            if node.snapshot_tid != 0 or node.snapshot_content != 0 or node.pass_epoch != 0:
                return False
            if node.sync == Sync.NONE and node.owner != 0:
                return False
    for client in s.clients:
        if client.phase == Phase.IDLE and (client.epoch != 0 or client.tid != 0 or client.content != 0):
            return False
        if client.phase != Phase.ELECT and (client.stale_promise or client.torn_evidence):
            return False
    return True


def disconnected_nodes_are_inactive(_m: Setup, s: State) -> bool:
    """A node that is not connected is write-disabled, and no pass copies to it."""
    return not any(not node.connected and (node.eligible or syncing(node)) for node in s.nodes)


def passes_never_copy_an_older_version(_m: Setup, s: State) -> bool:
    """The target of a pass is write-disabled, and the copied version is not older than the one on its media."""
    return not any(syncing(node) and (node.eligible or node.durable_tid > node.snapshot_tid) for node in s.nodes)


INDUCTIVE = (
    no_number_is_negative,
    no_media_is_blank_or_torn,
    memory_is_not_behind_media,
    write_disabled_nodes_have_no_dirty_data,
    version_epochs_do_not_exceed_the_promised_epoch,
    session_tids_belong_to_the_session_epoch,
    a_pass_copies_a_version_of_its_session,
    idle_and_ready_clients_hold_no_replies,
    sessions_have_the_highest_tid_of_their_epoch,
    every_epoch_was_promised_by_a_majority,
    held_promises_are_genuine_and_exclusive,
    no_epoch_can_be_won_twice,
    sessions_have_distinct_epochs,
    recovered_content_matches_every_copy,
    the_first_version_is_empty,
    no_version_is_a_mixture,
    finished_activities_leave_no_state,
    disconnected_nodes_are_inactive,
    passes_never_copy_an_older_version,
    equal_tids_have_equal_content,
)
"""The conjunction is inductive if no disk is lost."""

CONSEQUENCES = (
    nodes_reported_in_sync_are_up_to_date,
    partial_copies_never_appear_in_sync,
    the_focus_is_valid,
    msynced_and_ssynced_are_accurate,
    writable_sessions_share_a_master,
)
"""Invariants that follow from these in each state."""

WHERE_NO_MEDIA_IS_LOST = frozenset(
    {
        no_media_is_blank_or_torn,
        every_epoch_was_promised_by_a_majority,
        held_promises_are_genuine_and_exclusive,
        no_epoch_can_be_won_twice,
    }
)
"""Promises are lost with their disks, so these hold only if no disk is lost."""
WHERE_A_PASS_ENDS_WITH_ITS_SESSION = frozenset({a_pass_copies_a_version_of_its_session})


def strengthening(setup: Setup) -> tuple[Callable[[Setup, State], bool], ...]:
    """Return the inductive invariants that apply to these bounds and are not already checked."""
    excluded: set[Callable[[Setup, State], bool]] = {equal_tids_have_equal_content}
    if setup.losses:
        excluded |= WHERE_NO_MEDIA_IS_LOST
    if setup.late_finish:
        excluded |= WHERE_A_PASS_ENDS_WITH_ITS_SESSION
    return tuple(invariant for invariant in INDUCTIVE if invariant not in excluded)


def durable_tids_never_decrease(_m: Setup, before: State, after: State) -> bool:
    """No action sets media back to an earlier version."""
    return not any(after.nodes[i].durable_tid < node.durable_tid for i, node in enumerate(before.nodes))


def promised_epochs_never_decrease(_m: Setup, before: State, after: State) -> bool:
    """A node's promised epoch never decreases."""
    return not any(after.nodes[i].promised < node.promised for i, node in enumerate(before.nodes))


def disconnected_nodes_do_not_change(_m: Setup, before: State, after: State) -> bool:
    """A disconnected node does not change."""
    for i, was in enumerate(before.nodes):
        now = after.nodes[i]
        if was.connected:
            continue
        if now.promised != was.promised or now.durable_tid != was.durable_tid or now.volatile_tid != was.volatile_tid:
            return False
        if now.eligible != was.eligible or now.blank != was.blank:
            return False
    return True
