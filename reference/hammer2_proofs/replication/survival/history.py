"""History variables: facts about the past that the invariants mention. No action reads them.

Each function has the name of an action with ``after_`` before it. It takes the state before that action, the history
and the action's arguments, and returns the next history. The other actions leave the history alone.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

from hammer2_models.replication.survival import EMPTY, ClientId, Epoch, MasterId, Phase, State, Tid, Write, voters
from hammer2_models.transition_system import replaced


class MasterHistory(NamedTuple):
    """The past of a master, across all its disks."""

    stored: frozenset[Tid]  # every tid that was on one of its disks
    bound: Epoch  # the highest epoch that was won with its promise


class ClientHistory(NamedTuple):
    """The past of a client's present election or read."""

    forgotten: frozenset[MasterId]  # masters that promised, lost their disk, and were refilled by an earlier epoch
    floor: Tid  # the newest committed tid when its read began


class History(NamedTuple):
    """The past of the cluster."""

    masters: tuple[MasterHistory, ...]
    clients: tuple[ClientHistory, ...]
    tids: frozenset[Tid]  # all tids, used or not
    won: frozenset[Epoch]
    proposed: frozenset[Tid]
    writes: Mapping[Tid, frozenset[Write]]  # of each proposed version
    passed: frozenset[Tid]  # at most a proposed tid of the same epoch
    abandoned: frozenset[Tid]  # skipped by the winner of a later epoch
    committed: frozenset[Tid]
    newest: Tid  # the highest committed tid


def initially(h: History) -> bool:
    """Return whether this is the history of the initial state, in which the empty version is committed."""
    first = {t for t in h.tids if t == EMPTY.tid}
    return (
        all(past.stored == first and past.bound == EMPTY.tid.epoch for past in h.masters)
        and all(epoch == EMPTY.tid.epoch for epoch in h.won)
        and EMPTY.tid.epoch in h.won
        and h.proposed == first
        and h.passed == first
        and h.committed == first
        and not h.abandoned
        and not h.writes[EMPTY.tid]
        and h.newest == EMPTY.tid
    )


def _proposed(h: History, tid: Tid, writes: frozenset[Write]) -> History:
    passed = h.passed | {t for t in h.tids if t.epoch == tid.epoch and t <= tid}
    by_tid: Any = replaced(h.writes, tid, writes)  # type: ignore[arg-type]  # lifted, a mapping is a tuple
    return h._replace(proposed=h.proposed | {tid}, writes=by_tid, passed=passed)


def _stored(h: History, n: MasterId, tid: Tid) -> History:
    return h._replace(masters=replaced(h.masters, n, h.masters[n]._replace(stored=h.masters[n].stored | {tid})))


def after_elect(_s: State, h: History, c: ClientId, _epoch: Epoch) -> History:
    """Start an election's history."""
    return h._replace(clients=replaced(h.clients, c, ClientHistory(frozenset(), h.newest)))


def after_read(_s: State, h: History, c: ClientId, _n: MasterId) -> History:
    """Start a read's history."""
    return h._replace(clients=replaced(h.clients, c, ClientHistory(frozenset(), h.newest)))


def after_win(s: State, h: History, c: ClientId, tid: Tid) -> History:
    """Bind the voters, and abandon the tids of earlier epochs above the adopted version."""
    client = s.clients[c]
    counted = voters(s, client)
    masters = tuple(
        past._replace(bound=client.epoch)
        if n in counted and n not in h.clients[c].forgotten and past.bound < client.epoch
        else past
        for n, past in enumerate(h.masters)
    )
    skipped = {t for t in h.tids if t > client.prior.tid and t.epoch < client.epoch}
    h = h._replace(masters=masters, won=h.won | {client.epoch}, abandoned=h.abandoned | skipped)
    return _proposed(h, tid, client.prior.writes)


def after_begin(s: State, h: History, c: ClientId, tid: Tid, writes: frozenset[Write]) -> History:
    """Record the new version."""
    return _proposed(h, tid, s.clients[c].version.writes | writes)


def after_flush(s: State, h: History, n: MasterId) -> History:
    """Record the stored version."""
    return _stored(h, n, s.masters[n].memory.tid)


def after_commit(s: State, h: History, c: ClientId) -> History:
    """Record the version that was recovered, acknowledged or read."""
    tid = s.clients[c].version.tid
    newest = tid if tid > h.newest else h.newest  # noqa: FURB136 - the dialect has max for numbers only
    return h._replace(committed=h.committed | {tid}, newest=newest)


def after_refill(s: State, h: History, n: MasterId) -> History:
    """Record the stored version, and the promises that the new disk does not keep."""
    tid = s.masters[n].incoming.tid
    clients = tuple(
        past._replace(forgotten=past.forgotten | {n})
        if s.clients[c].phase == Phase.ELECT and n in s.clients[c].votes and tid.epoch < s.clients[c].epoch
        else past
        for c, past in enumerate(h.clients)
    )
    return _stored(h._replace(clients=clients), n, tid)
