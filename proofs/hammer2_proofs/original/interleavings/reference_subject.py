"""The reference cluster as a subject: the real operations, sessions, commit and resync, on disks in memory."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from hammer2_cluster import NoQuorumError, UnknownOutcomeError
from hammer2_cluster.reference import LockedFile, LockState, NodeState, ReferenceCluster, WouldBlockError
from hammer2_proofs.original.interleavings import internals
from hammer2_proofs.original.interleavings.subject import *
from hammer2_spec.vocabulary import PfsType

REFUSALS: Final = (NoQuorumError, UnknownOutcomeError, WouldBlockError)
"""The errors that a correct cluster may raise. ``a_sound_quorum_serves_every_request`` says when."""


@dataclass
class _Request:
    """A lock, from the call that asks for it to its last answer."""

    lock: LockedFile
    target: Target
    sound_masters: frozenset[int]
    """The masters that were in sync when it was requested or granted, and have not failed since."""
    reported: LockState = LockState.WAITING
    last_reply: Reply = Reply.RELEASED
    """The answer if it ends without an error."""


class ReferenceSubject:
    """Drives a ReferenceCluster through its public calls."""

    offers = frozenset(Feature) - {Feature.ENTRIES, Feature.RESTART}

    def __init__(self, cluster: ReferenceCluster) -> None:
        self._cluster: Final = cluster
        self._requests: Final[dict[int, _Request]] = {}
        self._seen = self._look()

    def take(self, step: Step) -> Sequence[Answer]:
        """See ``Subject``."""
        answer = getattr(self, f"_{step.rule}")(**dict(step.arguments))
        self._seen = self._look()
        failed = self._seen.nodes_in(NodeState.FAILED)
        for request in self._requests.values():
            request.sound_masters = request.sound_masters.difference(failed)
        direct = [answer._replace(sound_masters=answer.sound_masters.difference(failed))] if answer else []
        return [*direct, *self._ended_locks(), *self._granted_locks()]

    def observe(self) -> Observation:
        """See ``Subject``."""
        return self._seen

    def cancel_planned_faults(self) -> None:
        """See ``Subject``."""
        internals.cancel_planned_faults(self._cluster)

    def close(self) -> None:
        """See ``Subject``."""
        self._cluster.close()

    # ---- the rules

    def _lock(self, client: int, shared: bool = False) -> Answer | None:
        try:
            lock = self._cluster.lock(client, shared=shared, queue=True)
        except NoQuorumError:
            return Answer(Reply.REFUSED, client, sound_masters=self._masters_in_sync())
        self._requests[client] = _Request(lock, Target.FILE, self._masters_in_sync())
        return None

    def _modify(self, client: int, data: bytes) -> Answer | None:
        with suppress(*REFUSALS):
            self._requests[client].lock.modify(data)
            return Answer(Reply.MODIFIED, client, data)
        return None

    def _unlock(self, client: int) -> None:
        request = self._requests[client]
        with suppress(*REFUSALS):
            request.lock.unlock()
            request.last_reply = Reply.ACKNOWLEDGED

    def _rollback(self, client: int) -> None:
        self._requests[client].lock.__exit__(Exception)

    def _fail(self, node: int, during: str | None = None) -> None:
        self._cluster.fail(node, during=during)

    def _reconnect(self, node: int) -> None:
        self._cluster.reconnect(node)

    def _resync(self, node: int, halfway: bool = False) -> Answer | None:
        is_unhindered = not (halfway or self._seen.locks or self._seen.nodes_in(NodeState.RESYNCING))
        try:
            is_in_sync = self._cluster.resync(node, halfway=halfway)
        except NoQuorumError:
            return Answer(Reply.REFUSED, None, sound_masters=frozenset(self._seen.running_masters))
        if is_unhindered and not is_in_sync and self._cluster.nodes[node].state is not NodeState.FAILED:
            return Answer(Reply.REFUSED, None, sound_masters=self._masters_in_sync())
        return None

    # ---- the answers that any step can bring

    def _ended_locks(self) -> list[Answer]:
        answers = []
        for client, request in list(self._requests.items()):
            if request.lock.state in (LockState.WAITING, LockState.HELD):
                continue
            del self._requests[client]
            error = request.lock.error
            if error is None:
                reply = request.last_reply
            elif isinstance(error, REFUSALS):
                reply = Reply.UNKNOWN if isinstance(error, UnknownOutcomeError) else Reply.REFUSED
            else:
                raise error
            answers.append(Answer(reply, client, None, request.target, request.sound_masters - self._blocked_nodes()))
        return answers

    def _granted_locks(self) -> list[Answer]:
        answers = []
        for lock in self._seen.held_locks:
            request = self._requests[lock.client]
            if request.reported is LockState.WAITING:
                request.reported = LockState.HELD
                request.sound_masters = self._masters_in_sync()
                answers.append(Answer(Reply.GRANTED, lock.client, lock.content, lock.target))
        return answers

    def _masters_in_sync(self) -> frozenset[int]:
        return frozenset(self._seen.masters).intersection(self._seen.nodes_in(NodeState.IN_SYNC))

    def _blocked_nodes(self) -> set[int]:
        """A lock that has lost its quorum still blocks the nodes that are left to it."""
        return {node for lock in self._seen.held_locks if lock.content is None for node in lock.nodes}

    def _look(self) -> Observation:
        c = self._cluster
        nodes = tuple(Node(n.type, n.state, n.tid, (n.data,), internals.is_late(c, i)) for i, n in enumerate(c.nodes))
        m = sum(n.type == PfsType.MASTER for n in nodes)
        hard = lambda i: PfsType.MASTER if i < m else PfsType.SLAVE
        locks = []
        for f in c.locks:
            if f.state is LockState.WAITING:
                locks.append(Lock(f.client, f.shared, frozenset(), is_waiting=True)); continue
            cp = internals.locked_copies(f)
            v = Vote(m, tuple(Member(i, hard(i), x.tid, False, x.data) for i, x in cp.items()), f._decision())
            locks.append(Lock(f.client, f.shared, frozenset(cp), v, None if f.focus is None else f.data))
        v = Vote(m, tuple(Member(i, n.type, n.tid) for i, n in enumerate(nodes) if n.state is not NodeState.FAILED), c.resolve(soft=True))
        return Observation(nodes, tuple(locks), (v,), () if locks else tuple(internals.leaks(c)))
