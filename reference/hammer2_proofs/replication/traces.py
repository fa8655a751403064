"""Check that the disks, acknowledgements and reads of a real cluster are a run of ``survival.py``.

The caller observes promises and versions on the masters' disks, and ``PageRun`` infers the steps of the clients. Unlike
in the abstract protocol, several versions may be on their way to one master, so each version has its own client.

In the names below, *page* means the abstract protocol. A *record* is the write that admits a replacement disk.
"""

from collections.abc import Callable, Collection, Sequence
from typing import Any, Final, NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.storage.tree.promises import EPOCH_BITS
from hammer2_models.replication import survival as page
from hammer2_models.replication.survival import Epoch, Tid, Write
from hammer2_proofs.common.promises import Promise, Violation
from hammer2_proofs.replication.survival.notation import shown

PROMISE: Final = Promise("the disks, acknowledgements and reads are a run of the proved protocol")


class Promised(NamedTuple):
    """A promise has reached a master's disk."""

    node: int
    epoch: Epoch


class Flushed(NamedTuple):
    """A master's disk has confirmed another version."""

    node: int
    tid: Tid
    last_write: Tid
    """The tid under which its content was first proposed."""
    records: frozenset[bytes]
    """The volume ids of the replacement disks that it records."""


class Replaced(NamedTuple):
    """A master has got a blank disk."""

    node: int
    volume_id: bytes


class Committed(NamedTuple):
    """A client has ended a recovery, or acknowledged a write."""

    tid: Tid


class Read(NamedTuple):
    """A client has decided to read a version."""

    tid: Tid


Observation = Promised | Flushed | Replaced | Committed | Read
_DECISIONS: Final = {
    page.Phase.WRITE: "the write was acknowledged",
    page.Phase.RECOVER: "the recovery was completed",
    page.Phase.READ: "the read was served",
}


def tid_of(on_disk: int) -> Tid:
    """Return the protocol's form of a tid on a disk."""
    return Tid(Epoch(on_disk >> EPOCH_BITS), on_disk % (1 << EPOCH_BITS))


def decision_of(control: Control, action: str, indices: Sequence[int]) -> Committed | Read | None:
    """Return the observation for an action that the engine has just taken, if it acknowledges or reads."""
    if action in (Action.READY, Action.ACKNOWLEDGE):
        return Committed(tid_of(control.now.client(indices[0]).tid))
    if action in (Action.READ, Action.READ_AGAIN):
        return Read(tid_of(deref(control.now.agreed_tid(control.setup))))
    return None


class PageRun:
    """Explains each observation by steps of the abstract protocol. Raises Violation if a step is refused.

    As in the abstract protocol, ``n`` is the index of a master and ``c`` that of a client.
    """

    def __init__(self, masters: int, first: Flushed, promised: Epoch) -> None:
        """Start with masters that all hold one version."""
        version = page.Version(first.tid, frozenset())
        self.state = page.State((page.Master(promised, version, version),) * masters, ())
        self.start: Final = masters, first, promised
        self.observations: Final[list[Observation]] = []
        self._writes: Final[dict[Tid | bytes, Write]] = {}
        self._last_writes: Final = {first.tid: first.last_write}
        self._candidates: Final[dict[Epoch, list[int]]] = {}
        """For each epoch, a client for each promise. The winner is formed from those that it can have counted."""
        self._writers: Final[dict[Tid, int]] = {}
        self._readers: Final[dict[Tid, int]] = {}
        for n in range(masters):
            self._confirm(n)

    def follow(self, observation: Observation) -> None:
        """Take the steps for an observation."""
        self.observations.append(observation)
        match observation:
            case Promised(n, epoch):
                c = self._add(page.Client())
                self._candidates.setdefault(epoch, []).append(c)
                self._take(page.elect, c, epoch)
                self._take(page.promise, c, n)
            case Flushed():
                self._flush(observation)
            case Replaced(n, volume_id):
                self._take(page.lose_disk, n, self._write(volume_id))
            case Committed(tid):
                self._commit(self._client_of(self._writers, tid))
            case Read(tid):
                self._commit(self._client_of(self._readers, tid))

    def without_flush(self, n: int, tid: Tid) -> "PageRun":
        """Return the run in which a flush never happened. A mount may undo one only if nothing has counted it."""
        run = PageRun(*self.start)
        try:
            for observation in self.observations:
                if not (isinstance(observation, Flushed) and (observation.node, observation.tid) == (n, tid)):
                    run.follow(observation)
        except Violation as violation:
            raise Violation(f"master {n} gives up version {shown(tid)}, and without it {violation}") from None
        return run

    def _take(self, action: Callable[..., page.State | None], *arguments: Any) -> None:  # noqa: ANN401 - any action
        if (after := action(self.state, *arguments)) is None:
            raise PROMISE.broken(f"the protocol refuses `{action.__name__}`: {self._refusal(action, *arguments)}")
        self.state = after

    def _refusal(self, action: Callable[..., object], *arguments: Any) -> str:  # noqa: ANN401 - the protocol's
        """Say why the protocol refuses a step."""
        named = dict(zip(action.__code__.co_varnames[1:], arguments, strict=False))
        masters = len(self.state.masters)
        client = self.state.clients[named["c"]] if "c" in named else page.Client()
        master = self.state.masters[named.get("n", 0)]
        node = f"master {named.get('n')}"

        def too_few(votes: Collection[int]) -> str:
            return f"{len(votes)} of {masters} masters {sorted(votes)}; expected at least {masters // 2 + 1}"

        match action:
            case page.commit:
                return f"version {shown(client.version.tid)}: {_DECISIONS[client.phase]} on {too_few(client.votes)}"
            case page.win:
                promises = too_few(page.voters(self.state, client))
                return f"epoch {client.epoch} began with a version that fits the promises of {promises}"
            case page.promise if master.blank:
                return f"{node} promised epoch {client.epoch} on a new disk; expected no promise until it is filled"
            case page.promise:
                return (
                    f"the disk of {node} shows a promise of epoch {client.epoch}; expected more than {master.promised}"
                )
            case page.accept:
                least = f"epoch {master.promised}, which it has promised, or its version {shown(master.disk.tid)}"
                return f"{node} stored version {shown(master.incoming.tid)}; expected none below {least}"
            case page.refill:
                return f"the new disk of {node} got version {shown(master.incoming.tid)}; expected one that records it"
        return f"its arguments are {named}, with {client} and {master}"

    def _write(self, name: Tid | bytes) -> Write:
        """Return the abstract protocol's number for a write or a record."""
        return self._writes.setdefault(name, Write(len(self._writes)))

    def _add(self, client: page.Client) -> int:
        self.state = self.state._replace(clients=(*self.state.clients, client))
        return len(self.state.clients) - 1

    def _client_of(self, clients: dict[Tid, int], tid: Tid) -> int:
        if tid not in clients:
            raise PROMISE.broken(f"version {shown(tid)} counts as committed, and has reached no master's disk")
        return clients[tid]

    def _commit(self, c: int) -> None:
        if self.state.clients[c].phase not in (page.Phase.READY, page.Phase.IDLE):
            self._take(page.commit, c)

    def _flush(self, flushed: Flushed) -> None:
        n = flushed.node
        tid = flushed.tid
        if tid not in self._writers:
            self._last_writes[tid] = flushed.last_write
            is_won = any(earlier.epoch == tid.epoch for earlier in self._writers)
            self._writers[tid] = self._begin(flushed) if is_won else self._win(flushed)
        c = self._writers[tid]
        if self.state.masters[n].blank:
            self._commit(c)
            self._take(page.resync, c, n)
            self._take(page.refill, n)
        else:
            self._take(page.send, c, n)
            self._take(page.accept, n)
            self._take(page.flush, n)
        self._take(page.confirm, c, n)
        self._confirm(n)

    def _confirm(self, n: int) -> None:
        """Let a master confirm its version to the reader of that version."""
        if (tid := self.state.masters[n].disk.tid) not in self._readers:
            self._readers[tid] = self._add(page.Client())
            self._take(page.read, self._readers[tid], n)
        self._take(page.confirm, self._readers[tid], n)

    def _win(self, first: Flushed) -> int:
        """Win an epoch with the promises that report nothing newer than the content of its first version."""
        candidates = [self.state.clients[c] for c in self._candidates.get(first.tid.epoch, ())]
        same = [
            candidate.prior for candidate in candidates if self._last_writes[candidate.prior.tid] == first.last_write
        ]
        prior = max(same, key=lambda version: version.tid, default=page.EMPTY)
        counted = [candidate for candidate in candidates if candidate.prior.tid <= prior.tid]
        votes = frozenset(n for candidate in counted for n in candidate.votes)
        later = frozenset(record for candidate in counted for record in candidate.later)
        c = self._add(page.Client(page.Phase.ELECT, first.tid.epoch, prior=prior, votes=votes, later=later))
        self._take(page.win, c, first.tid)
        return c

    def _begin(self, flushed: Flushed) -> int:
        """Propose a write after the version before it, which must be committed."""
        tid = flushed.tid
        previous_writer = self._client_of(self._writers, tid._replace(sequence=tid.sequence - 1))
        self._commit(previous_writer)
        c = self._add(self.state.clients[previous_writer])
        records = frozenset(map(self._write, sorted(flushed.records)))
        self._take(page.begin, c, tid, records | {self._write(tid)})
        return c
