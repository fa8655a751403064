"""The abstract replication protocol: Multi-Paxos over whole versions of a filesystem, with disks that can be lost.

An action returns the next state, or None if it is not enabled. Any enabled action may happen next, with any arguments,
and a client or master may stop at any time. ``s`` is the state, ``c`` a client and ``n`` a master.
`hammer2-cluster verify survival` proves the theorem at the end for any number of clients and masters, and proves within
bounds that ``hammer2_models.replication.protocol`` takes only these steps. No machine stores the ghost fields.
``voters`` reads two of them, and says how a real client gets the same information.
"""

from enum import IntEnum
from typing import NamedTuple, NewType

from hammer2_models.transition_system import replaced

ClientId = NewType("ClientId", int)
MasterId = NewType("MasterId", int)
Epoch = NewType("Epoch", int)  # a ballot, in Paxos
Write = NewType("Write", int)  # a user's write, or the record that a disk was replaced
Majority = NewType("Majority", frozenset[MasterId])


class Tid(NamedTuple):
    """The name of a version. Tids are ordered by epoch, then by sequence number."""

    epoch: Epoch
    sequence: int


class Version(NamedTuple):
    """A state of the filesystem."""

    tid: Tid
    writes: frozenset[Write]


EMPTY = Version(Tid(Epoch(0), 0), frozenset())


class Master(NamedTuple):
    """An acceptor, in Paxos."""

    promised: Epoch = EMPTY.tid.epoch  # it refuses earlier epochs
    disk: Version = EMPTY
    memory: Version = EMPTY
    incoming: Version = EMPTY  # sent to it, and arbitrarily delayed
    blank: bool = False  # its disk is new, and not yet filled
    record: frozenset[Write] = frozenset()  # the record that admits its present disk
    records: frozenset[Write] = frozenset()  # ghost: those of all its replacements


class Phase(IntEnum):
    """A client's activity. RECOVER, READY and WRITE are a session: the client has won its epoch."""

    IDLE, ELECT, RECOVER, READY, WRITE, READ = range(6)


class Client(NamedTuple):
    """A proposer or a learner, in Paxos."""

    phase: Phase = Phase.IDLE
    epoch: Epoch = EMPTY.tid.epoch
    version: Version = EMPTY  # the version that it writes or reads
    prior: Version = EMPTY  # the one before; in an election, the newest that was reported
    votes: frozenset[MasterId] = frozenset()  # the masters that promised its epoch, or confirmed its version
    later: frozenset[Write] = frozenset()  # ghost: the records of disks that succeeded one that voted
    due: frozenset[Write] = frozenset()  # ghost: the writes that were known when its read began


class State(NamedTuple):
    """The cluster. Initially every field has its default."""

    masters: tuple[Master, ...]
    clients: tuple[Client, ...]
    used: frozenset[Write] = frozenset()  # ghost: all writes and records so far
    known: frozenset[Write] = frozenset()  # ghost: the writes that were acknowledged or read


def is_majority(s: State, masters: frozenset[MasterId] | set[int]) -> bool:
    """Return whether these are more than half of all masters, present or not."""
    return 2 * len(masters) > len(s.masters)


def _client(s: State, c: ClientId, client: Client) -> State:
    return s._replace(clients=replaced(s.clients, c, client))


def _master(s: State, n: MasterId, master: Master) -> State:
    return s._replace(masters=replaced(s.masters, n, master))


# ---------------------------------------------------------------- elections: phase 1 of Paxos


def elect(s: State, c: ClientId, epoch: Epoch) -> State | None:
    """A client abandons what it was doing, and asks for any epoch."""
    return _client(s, c, Client(Phase.ELECT, epoch))


def promise(s: State, c: ClientId, n: MasterId) -> State | None:
    """A master promises an epoch, to one client only, and reports the version in its memory."""
    client, master = s.clients[c], s.masters[n]
    if client.phase != Phase.ELECT or master.blank or client.epoch <= master.promised:
        return None
    newest = master.memory if master.memory.tid > client.prior.tid else client.prior
    s = _master(s, n, master._replace(promised=client.epoch))
    return _client(s, c, client._replace(prior=newest, votes=client.votes | {n}))


def voters(s: State, client: Client) -> set[int]:
    """Return the masters whose promises count. One is void if the newest version records a later disk of its master.

    A client sees that without the ghosts: the version names each master's latest disk, and a promise names its own.
    """
    recorded = client.later & client.prior.writes
    return {n for n, master in enumerate(s.masters) if n in client.votes and not master.records & recorded}


def win(s: State, c: ClientId, tid: Tid) -> State | None:
    """With a majority of promises, a client proposes the newest reported version under a tid of its own epoch."""
    client = s.clients[c]
    if client.phase != Phase.ELECT or not is_majority(s, voters(s, client)) or tid.epoch != client.epoch:
        return None
    return _client(s, c, Client(Phase.RECOVER, client.epoch, Version(tid, client.prior.writes), client.prior))


# ---------------------------------------------------------------- writes and reads: phase 2 of Paxos


def begin(s: State, c: ClientId, tid: Tid, writes: frozenset[Write]) -> State | None:
    """Once its last version is committed, a session proposes one with more writes."""
    client = s.clients[c]
    if client.phase != Phase.READY or tid.epoch != client.epoch or tid <= client.version.tid:
        return None
    s = _client(s, c, Client(Phase.WRITE, client.epoch, Version(tid, client.version.writes | writes), client.version))
    return s._replace(used=s.used | writes)


def send(s: State, c: ClientId, n: MasterId) -> State | None:
    """A client sends its version to a master that is not blank."""
    if s.masters[n].blank:
        return None
    return _master(s, n, s.masters[n]._replace(incoming=s.clients[c].version))


def accept(s: State, n: MasterId) -> State | None:
    """A master takes a version into its memory, unless that breaks its promise or would set its disk back."""
    master = s.masters[n]
    if master.blank or master.incoming.tid.epoch < master.promised or master.incoming.tid < master.disk.tid:
        return None
    return _master(s, n, master._replace(promised=master.incoming.tid.epoch, memory=master.incoming))


def flush(s: State, n: MasterId) -> State | None:
    """A master writes its memory to its disk, atomically. ``mounting_model`` proves that of the store."""
    return _master(s, n, s.masters[n]._replace(disk=s.masters[n].memory))


def read(s: State, c: ClientId, n: MasterId) -> State | None:
    """A client begins a hard read with the version on any disk. It needs no session."""
    return _client(s, c, Client(Phase.READ, version=s.masters[n].disk, due=s.known))


def confirm(s: State, c: ClientId, n: MasterId) -> State | None:
    """A master tells a client that its disk has the client's version."""
    client, master = s.clients[c], s.masters[n]
    if client.phase == Phase.ELECT or master.blank or master.disk.tid != client.version.tid:
        return None
    return _client(s, c, client._replace(votes=client.votes | {n}))


def commit(s: State, c: ClientId) -> State | None:
    """With a majority of confirmations, a recovery ends, a write is acknowledged, or a read returns."""
    client = s.clients[c]
    if client.phase not in (Phase.RECOVER, Phase.WRITE, Phase.READ) or not is_majority(s, client.votes):
        return None
    s = _client(s, c, client._replace(phase=Phase.IDLE if client.phase == Phase.READ else Phase.READY))
    return s._replace(known=s.known | client.version.writes)


# ---------------------------------------------------------------- failures and repair


def crash(s: State, n: MasterId) -> State | None:
    """A master loses what it has not flushed."""
    return _master(s, n, s.masters[n]._replace(memory=s.masters[n].disk))


def lose_disk(s: State, n: MasterId, record: Write) -> State | None:
    """A master gets a blank disk with a new identity, and forgets its promise. Votes that it has sent still arrive."""
    if record in s.used:
        return None
    new = frozenset({record})
    clients = tuple(client._replace(later=client.later | new) if n in client.votes else client for client in s.clients)
    s = _master(s, n, Master(blank=True, record=new, records=s.masters[n].records | new))
    return s._replace(clients=clients, used=s.used | new)


def resync(s: State, c: ClientId, n: MasterId) -> State | None:
    """A session sends its last committed version to any master."""
    client = s.clients[c]
    if client.phase not in (Phase.READY, Phase.WRITE):
        return None
    committed = client.prior if client.phase == Phase.WRITE else client.version
    return _master(s, n, s.masters[n]._replace(incoming=committed))


def refill(s: State, n: MasterId) -> State | None:
    """A blank disk takes a version that records it, and is a master again."""
    master, version = s.masters[n], s.masters[n].incoming
    if not master.blank or not master.record <= version.writes:
        return None
    return _master(s, n, master._replace(promised=version.tid.epoch, disk=version, memory=version, blank=False))


ACTIONS = (elect, promise, win, begin, send, accept, flush, read, confirm, commit, crash, lose_disk, resync, refill)

# ---------------------------------------------------------------- the theorem: true in every reachable state


def known_writes_survive(s: State, majority: Majority, n: MasterId) -> bool:
    """On any majority of filled disks, the newest version has every write that was acknowledged or read (C97).

    While half of the disks or more are blank, as after any loss among one or two masters, this promises nothing.
    """
    newest = s.masters[n].disk
    is_newest = n in majority and all(not s.masters[k].blank and s.masters[k].disk.tid <= newest.tid for k in majority)
    return not is_newest or s.known <= newest.writes


def committed_versions_are_nested(s: State, c: ClientId) -> bool:
    """A version that is about to be acknowledged or read has all known writes, or only known ones."""
    writes = s.clients[c].version.writes
    return commit(s, c) is None or s.known <= writes or writes <= s.known


def reads_return_earlier_writes(s: State, c: ClientId) -> bool:
    """A hard read returns every write that was acknowledged or read before it began (C34)."""
    client = s.clients[c]
    return client.phase != Phase.READ or commit(s, c) is None or client.due <= client.version.writes


THEOREM = (known_writes_survive, committed_versions_are_nested, reads_return_earlier_writes)
