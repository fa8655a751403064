"""The inductive invariants of ``hammer2_models.replication.survival``. Each holds for all values of its parameters.

The argument is that of Paxos. The winner of an epoch abandons the tids above the version that it adopts. Its voters
never store those, so none is committed, and every other version is contained in all later ones.

A lost disk breaks two steps of this: its master forgets versions, and promises. The record repairs both. A version
that is proposed after the loss, but is older than something the master had or was bound to, is abandoned and cannot
refill it. A promise in an open election can be forgotten, but then the election sees a record that voids a promise.

``s`` is the state and ``h`` its history; ``c`` and ``d`` are clients, ``n`` and ``k`` masters, and ``t`` and ``u``
tids. The *record* is the write that admits a replacement disk. A master is *bound* to the highest epoch that was won
with its promise. A tid is *passed* once it, or a later one of its epoch, was proposed.
"""

from collections.abc import Callable

from hammer2_models.replication.survival import (
    EMPTY,
    Client,
    ClientId,
    Epoch,
    Majority,
    MasterId,
    Phase,
    State,
    Tid,
    Version,
    is_majority,
    voters,
)
from hammer2_proofs.replication.survival.history import History


def _is_proposed(h: History, version: Version) -> bool:
    return version.tid in h.proposed and version.writes == h.writes[version.tid]


def _in_session(client: Client) -> bool:
    return client.phase in (Phase.RECOVER, Phase.READY, Phase.WRITE)


def _holds(s: State, h: History, n: int, t: Tid) -> bool:
    """Return whether a master has stored a version, or may yet flush it."""
    return t in h.masters[n].stored or s.masters[n].memory.tid == t


def _has_promise(s: State, h: History, c: int, n: int) -> bool:
    """Return whether a client holds a promise that its master has not forgotten."""
    return s.clients[c].phase == Phase.ELECT and n in s.clients[c].votes and n not in h.clients[c].forgotten


# ---------------------------------------------------------------- versions


def masters_hold_proposed_versions(s: State, h: History, n: MasterId) -> bool:
    """Every copy on a master has the writes that were proposed under its tid."""
    master = s.masters[n]
    return _is_proposed(h, master.disk) and _is_proposed(h, master.memory) and _is_proposed(h, master.incoming)


def clients_hold_proposed_versions(s: State, h: History, c: ClientId) -> bool:
    """Every copy in a client has the writes that were proposed under its tid."""
    return _is_proposed(h, s.clients[c].version) and _is_proposed(h, s.clients[c].prior)


def proposals_belong_to_won_epochs(s: State, h: History, t: Tid) -> bool:
    """A proposed version has only used writes, and a tid that the winner of its epoch has passed."""
    return (t not in h.proposed or (t in h.passed and h.writes[t] <= s.used)) and (
        t not in h.passed or t.epoch in h.won
    )


def tids_are_passed_in_order(_s: State, h: History, t: Tid, u: Tid) -> bool:
    """Within an epoch, the tids below a passed one are passed."""
    return not (u in h.passed and t <= u and t.epoch == u.epoch) or t in h.passed


def winning_abandons_unused_tids(_s: State, h: History, t: Tid, epoch: Epoch) -> bool:
    """Once an epoch is won, a tid of an earlier epoch that is still free is abandoned."""
    return not (epoch in h.won and t.epoch < epoch) or t in h.passed or t in h.abandoned


def later_versions_contain_earlier_ones(_s: State, h: History, t: Tid, u: Tid) -> bool:
    """A version that is not abandoned is contained in every later one."""
    return not (t in h.proposed and u in h.proposed and t <= u) or t in h.abandoned or h.writes[t] <= h.writes[u]


def a_majority_refuses_each_abandoned_tid(s: State, h: History, t: Tid) -> bool:
    """A majority has never held an abandoned tid, and is bound to a later epoch."""
    refusing = {n for n, past in enumerate(h.masters) if past.bound > t.epoch and not _holds(s, h, n, t)}
    return t not in h.abandoned or is_majority(s, refusing)


def a_majority_stored_each_committed_tid(s: State, h: History, t: Tid) -> bool:
    """A committed version has been on the disks of a majority."""
    return t not in h.committed or is_majority(s, {n for n, past in enumerate(h.masters) if t in past.stored})


def committed_versions_are_not_abandoned(_s: State, h: History, t: Tid) -> bool:
    """A committed version was proposed, is not abandoned, and is at most the newest one."""
    return t not in h.committed or (t in h.proposed and t not in h.abandoned and t <= h.newest)


def the_newest_commit_has_the_known_writes(s: State, h: History) -> bool:
    """The known writes are those of the newest committed version. The empty version is committed too."""
    first = EMPTY.tid in h.committed and not h.writes[EMPTY.tid]
    return first and h.newest in h.committed and s.known == h.writes[h.newest]


# ---------------------------------------------------------------- masters


def filled_masters_keep_their_promises(s: State, h: History, n: MasterId) -> bool:
    """A filled master has promised the epoch of its versions, and every epoch that was won with its vote."""
    master = s.masters[n]
    return master.blank or (master.memory.tid.epoch <= master.promised and h.masters[n].bound <= master.promised)


def disks_never_go_back(s: State, h: History, n: MasterId, t: Tid) -> bool:
    """A filled disk has the highest tid that its master ever stored, and its memory is not behind it."""
    master = s.masters[n]
    stored = h.masters[n].stored
    if t in stored and (t not in h.proposed or not (master.blank or t <= master.disk.tid)):
        return False
    return EMPTY.tid in stored and master.disk.tid in stored and master.disk.tid <= master.memory.tid


def blank_masters_wait_for_a_commit(s: State, h: History, n: MasterId) -> bool:
    """A blank master has nothing, and is sent only committed versions."""
    master = s.masters[n]
    return not master.blank or (
        master.memory.tid == EMPTY.tid and master.incoming.tid in h.committed and master.record <= master.records
    )


def a_refill_is_newer_than_the_lost_disk(s: State, h: History, n: MasterId, t: Tid, u: Tid) -> bool:
    """A version that records a blank disk is abandoned if its master stored a later one or is bound to one."""
    master = s.masters[n]
    past = h.masters[n]
    is_older = t.epoch < past.bound or (u in past.stored and t < u)
    return not (master.blank and t in h.proposed and master.record <= h.writes[t] and is_older) or t in h.abandoned


def masters_are_bound_to_won_epochs(_s: State, h: History, n: MasterId) -> bool:
    """The epoch that binds a master was won."""
    return h.masters[n].bound in h.won


# ---------------------------------------------------------------- elections


def promises_bind_until_forgotten(s: State, h: History, c: ClientId, n: MasterId, t: Tid) -> bool:
    """A master that has promised refuses earlier epochs, and holds nothing of them above what it reported."""
    client = s.clients[c]
    master = s.masters[n]
    if not _has_promise(s, h, c, n):
        return True
    is_hidden = _holds(s, h, n, t) and t.epoch < client.epoch and t > client.prior.tid
    return not is_hidden and (master.blank or master.promised >= client.epoch)


def elections_know_of_later_disks(s: State, _h: History, c: ClientId, n: MasterId) -> bool:
    """An election's evidence is of earlier epochs. A voter that is blank has a later disk than the one that voted."""
    client = s.clients[c]
    master = s.masters[n]
    if client.phase != Phase.ELECT:
        return True
    if n not in client.votes:
        return client.prior.tid.epoch < client.epoch or client.prior.tid == EMPTY.tid
    return client.prior.tid.epoch < client.epoch and (not master.blank or bool(master.record & client.later))


def promises_are_exclusive(s: State, h: History, c: ClientId, d: ClientId, n: MasterId) -> bool:
    """A master promises an epoch to a second client only after forgetting the first."""
    return (
        c == d
        or s.clients[c].epoch != s.clients[d].epoch
        or not _has_promise(s, h, c, n)
        or not _has_promise(s, h, d, n)
    )


def a_forgotten_promise_spoils_its_majority(s: State, h: History, c: ClientId, majority: Majority) -> bool:
    """If a member of a majority has forgotten its promise, the majority's reports will void the promise of a member.

    The witness is the version that refilled the first member to forget. A majority had stored it, so a member had.
    """
    client = s.clients[c]
    if client.phase != Phase.ELECT or not majority & h.clients[c].forgotten:
        return True
    return any(
        t in h.masters[n].stored
        and (n not in client.votes or t <= client.prior.tid)
        and bool(s.masters[k].records & client.later & h.writes[t])
        for t in h.committed
        for n in majority
        for k in majority
    )


def a_majority_refuses_each_won_epoch(s: State, h: History, epoch: Epoch) -> bool:
    """No epoch is won twice: a majority is bound to it, and no election for it has a promise from these masters."""
    refusing = {
        n
        for n, past in enumerate(h.masters)
        if past.bound >= epoch
        and not any(client.epoch == epoch and _has_promise(s, h, c, n) for c, client in enumerate(s.clients))
    }
    return epoch not in h.won or is_majority(s, refusing)


# ---------------------------------------------------------------- sessions and reads


def sessions_have_distinct_epochs(s: State, _h: History, c: ClientId, d: ClientId) -> bool:
    """An epoch has at most one session."""
    one = s.clients[c]
    other = s.clients[d]
    return c == d or not _in_session(one) or not _in_session(other) or one.epoch != other.epoch


def sessions_have_the_last_tid_of_their_epoch(s: State, h: History, c: ClientId, t: Tid) -> bool:
    """A session's version has its epoch, and no later tid of that epoch is passed."""
    client = s.clients[c]
    is_ahead = t in h.passed and t.epoch == client.epoch and t > client.version.tid
    return not _in_session(client) or (client.version.tid.epoch == client.epoch and not is_ahead)


def sessions_build_on_commits(s: State, h: History, c: ClientId) -> bool:
    """The version of a ready session is committed, and so is the one before a write."""
    client = s.clients[c]
    if client.phase == Phase.WRITE:
        return client.prior.tid in h.committed
    return client.phase != Phase.READY or client.version.tid in h.committed


def confirmed_versions_were_stored(s: State, h: History, c: ClientId, n: MasterId) -> bool:
    """A master that has confirmed a version has stored it."""
    client = s.clients[c]
    return client.phase == Phase.ELECT or n not in client.votes or client.version.tid in h.masters[n].stored


def a_majority_confirms_no_stale_read(s: State, h: History, c: ClientId) -> bool:
    """A majority had stored the newest commit when a read began, and confirms no older version."""
    client = s.clients[c]
    floor = h.clients[c].floor
    current = {
        n
        for n, past in enumerate(h.masters)
        if floor in past.stored and (n not in client.votes or floor <= client.version.tid)
    }
    if client.phase != Phase.READ:
        return True
    return floor in h.committed and client.due <= h.writes[floor] and is_majority(s, current)


INVARIANTS: tuple[Callable[..., bool], ...] = (
    masters_hold_proposed_versions,
    clients_hold_proposed_versions,
    proposals_belong_to_won_epochs,
    tids_are_passed_in_order,
    winning_abandons_unused_tids,
    later_versions_contain_earlier_ones,
    a_majority_refuses_each_abandoned_tid,
    a_majority_stored_each_committed_tid,
    committed_versions_are_not_abandoned,
    the_newest_commit_has_the_known_writes,
    filled_masters_keep_their_promises,
    disks_never_go_back,
    blank_masters_wait_for_a_commit,
    a_refill_is_newer_than_the_lost_disk,
    masters_are_bound_to_won_epochs,
    promises_bind_until_forgotten,
    elections_know_of_later_disks,
    promises_are_exclusive,
    a_forgotten_promise_spoils_its_majority,
    a_majority_refuses_each_won_epoch,
    sessions_have_distinct_epochs,
    sessions_have_the_last_tid_of_their_epoch,
    sessions_build_on_commits,
    confirmed_versions_were_stored,
    a_majority_confirms_no_stale_read,
)

INSTANTIATED = (
    a_majority_refuses_each_abandoned_tid,
    a_majority_stored_each_committed_tid,
    a_majority_refuses_each_won_epoch,
    a_majority_confirms_no_stale_read,
)
"""These assert that a majority exists, which would close a cycle of sorts. Each is proved for all values of its
parameter, but assumed only for the few that a step mentions."""

# ---------------------------------------------------------------- lemmas: true whenever a client can win


def a_majority_keeps_its_promise_to_the_winner(s: State, h: History, c: ClientId) -> bool:
    """The promises that count include a majority that are not forgotten."""
    return is_majority(s, {n for n in voters(s, s.clients[c]) if n not in h.clients[c].forgotten})


def the_winners_epoch_is_new(s: State, h: History, c: ClientId) -> bool:
    """The epoch was not won before, and is above that of the adopted version."""
    return s.clients[c].epoch not in h.won and s.clients[c].prior.tid.epoch < s.clients[c].epoch


LEMMAS_OF_WINNING = (a_majority_keeps_its_promise_to_the_winner, the_winners_epoch_is_new)

# ---------------------------------------------------------------- consequences besides the theorem


def committed_versions_form_a_chain(_s: State, h: History, t: Tid, u: Tid) -> bool:
    """Of any two versions that were ever acknowledged or read, the later contains the earlier."""
    return not (t in h.committed and u in h.committed and t <= u) or h.writes[t] <= h.writes[u]


def equal_tids_have_equal_writes(s: State, c: ClientId, n: MasterId, k: MasterId) -> bool:
    """A tid names one version. The refinement proof needs this, since the store sends only differences."""
    memory = s.masters[n].memory
    prior = s.clients[c].prior
    one = s.masters[n].disk
    other = s.masters[k].disk
    return (memory.tid != prior.tid or memory.writes == prior.writes) and (
        one.tid != other.tid or one.writes == other.writes
    )


# ---------------------------------------------------------------- consequences that the recovery rule assumes
# In the terms of ``recovery_model``: t is ``known_since``, a master that is seen is not blank, and its tid is the one
# in its memory.


def a_majority_stored_a_known_write(s: State, h: History, t: Tid) -> bool:
    """A majority of the masters has stored each committed version, on this disk or an earlier one."""
    return t not in h.committed or is_majority(s, {n for n, past in enumerate(h.masters) if t in past.stored})


def no_seen_master_has_gone_back(s: State, h: History, t: Tid, n: MasterId) -> bool:
    """A master that is not blank reports no tid below one that it has stored."""
    return s.masters[n].blank or t not in h.masters[n].stored or t <= s.masters[n].memory.tid


def later_versions_have_a_known_write(s: State, h: History, t: Tid, n: MasterId) -> bool:
    """A master at or after a committed version has all of its writes."""
    version = s.masters[n].memory
    return t not in h.committed or version.tid < t or h.writes[t] <= version.writes


ASSUMED_BY_RECOVERY = (a_majority_stored_a_known_write, no_seen_master_has_gone_back, later_versions_have_a_known_write)
