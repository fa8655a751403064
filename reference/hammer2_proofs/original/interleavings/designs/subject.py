"""Another implementation as a subject.

It only has to answer calls, so this module keeps the books: which clients hold a lock, and which nodes are in sync.
Where designs may differ, the books favour the implementation.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Any, Final, Protocol

from hammer2_cluster import UnknownOutcomeError
from hammer2_cluster.reference import Decision, NodeState
from hammer2_proofs.original.interleavings.designs.injector import Injector
from hammer2_proofs.original.interleavings.designs.plain_calls import call_plain, require_plain
from hammer2_proofs.original.interleavings.faults import Fault
from hammer2_proofs.original.interleavings.subject import (
    Answer,
    Feature,
    Lock,
    Member,
    Node,
    Observation,
    Refusal,
    Reply,
    Step,
    Vote,
)
from hammer2_spec.vocabulary import PfsType

REQUIRED_METHODS: Final = ("lock", "modify", "unlock", "fail", "reconnect", "resync")
OPTIONAL_METHODS: Final = (
    Feature.SHARED_LOCKS,
    Feature.ROLLBACK,
    Feature.RESTART,
    Feature.DISKS,
    Feature.VOTES,
    Feature.LEAKS,
    Feature.FAULTS,
)
CRASHES: Final = (AssertionError, AttributeError, IndexError, KeyError, NameError, TypeError, ZeroDivisionError)
"""The exceptions by which a bug usually shows. No refusal may cover one."""


class Refused(Exception):
    """An implementation declines a call. The client's lock has ended, and its changes never take effect."""


class Implementation(Protocol):
    """A replicated file that starts empty. Clients and nodes are numbered from 0, and no call waits.

    The how-to "Test a design in pytest" lists the optional methods.
    """

    def lock(self, client: int, /) -> bytes:
        """Lock the file exclusively, and return its content. May raise Refused."""

    def modify(self, client: int, data: bytes, /) -> object:
        """Replace the content under the lock. May raise Refused."""

    def unlock(self, client: int, /) -> object:
        """Commit, and release the lock. May raise Refused or UnknownOutcomeError."""

    def fail(self, node: int, /) -> object:
        """Crash a node."""

    def reconnect(self, node: int, /) -> object:
        """Restart a failed node."""

    def resync(self, node: int, /) -> object:
        """Bring a node up to date. May raise Refused."""


class ImplementationSubject:
    """Drives an Implementation. It offers a feature by having the method of that name."""

    def __init__(self, implementation: Implementation, masters: int) -> None:
        if missing := [name for name in REQUIRED_METHODS if not _has_method(implementation, name)]:
            raise TypeError(f"{type(implementation).__name__} must have the methods {', '.join(missing)}")
        optional = {feature for feature in OPTIONAL_METHODS if _has_method(implementation, feature)}
        if Feature.VOTES in optional and Feature.DISKS not in optional:
            raise TypeError(f"{type(implementation).__name__} has the method vote, so it must have disk too")
        self.offers = frozenset({Feature.SIZES, *optional})
        self._implementation: Final = implementation
        for name in (*REQUIRED_METHODS, *OPTIONAL_METHODS, "close"):
            require_plain(getattr(implementation, name, None), name)
        self._refusals: Final = _refusals_of(implementation)
        self._masters: Final = masters
        self._locks: Final[dict[int, Lock]] = {}
        self._running: Final = set(range(masters))
        self._in_sync: Final = set(range(masters))
        """The nodes that have met no fault since they were last known to be up to date."""
        self._just_resynced: int | None = None
        self._disturbed: Final = set[int]()
        """The nodes that a fault inside the calls may have hit since their last resync."""
        self._writers: Final = set[int]()
        """The clients that have modified the file under their latest lock."""
        self.unknown_commits = 0
        self.injector: Final = Injector(masters)
        if Feature.FAULTS in optional:
            self._call("use_faults", self.injector)

    def take(self, step: Step) -> Sequence[Answer]:
        """See ``Subject``."""
        answers = self._answers_to(step)
        if self.injector.is_active:  # only safety is required
            self._in_sync.clear()
            self._just_resynced = None
            self._disturbed.update(range(self._masters))
        if self._is_disturbed:  # for example, a node that was cut off deposes a leader
            self._let_locks_end()
        return answers

    def _answers_to(self, step: Step) -> list[Answer]:
        arguments = dict(step.arguments)
        client = arguments.get("client")
        able_masters = self._masters_that_must_serve(client, shared=arguments.get("shared", False))
        self._just_resynced = None
        try:
            answers: list[Answer] = getattr(self, f"_{step.rule}")(**arguments)
        except self._refusals as error:
            if step.rule in ("fail", "reconnect", "restart", "inject"):
                raise
            if client is not None:
                self._locks.pop(client, None)
            reply = Reply.REFUSED
            if isinstance(error, UnknownOutcomeError):
                self._in_sync.clear()
                reply = Reply.UNKNOWN
                self.unknown_commits += step.rule == "unlock" and client in self._writers
            failure = Answer(reply, client, able_masters=able_masters, refusal=Refusal(_call_of(step), error))
            return [failure._replace(may_leave_traces=step.rule == "unlock" and self._is_disturbed)]
        return answers

    def observe(self) -> Observation:
        """See ``Subject``."""
        locks = tuple(self._locks[client] for client in sorted(self._locks))
        seen = _without_disks(self._masters, frozenset(self._running), frozenset(self._in_sync), locks)
        if Feature.DISKS in self.offers:
            seen = Observation(
                tuple(self._with_disk(number, node.state) for number, node in enumerate(seen.nodes)), locks
            )
        if self._is_disturbed:  # a node may not have heard of another, or of the end of a lock
            return seen
        if Feature.VOTES in self.offers:
            members = tuple(Member(node, PfsType.MASTER, seen.nodes[node].tid) for node in sorted(self._running))
            quorum, focus, flags = self._call("vote")
            decision = Decision(tuple(quorum), focus, tuple(flags))
            seen = replace(seen, root_votes=(Vote(self._masters, members, decision),))
        if Feature.LEAKS in self.offers:
            seen = replace(seen, leaks=tuple(self._call("leaks")))
        return seen

    def cancel_planned_faults(self) -> None:
        """End the faults inside the calls."""
        self.injector.heal()

    def close(self) -> None:
        """See ``Subject``."""
        if _has_method(self._implementation, "close"):
            self._call("close")

    def _call(self, method: str, *arguments: object) -> Any:  # noqa: ANN401 - whatever a design returns
        __tracebackhide__ = True  # for pytest
        return call_plain(getattr(self._implementation, method), method, *arguments)

    # ---- the rules

    def _lock(self, client: int, shared: bool) -> list[Answer]:
        content = self._call("lock_shared", client) if shared else self._call("lock", client)
        self._writers.discard(client)
        self._locks[client] = Lock(client, shared, frozenset(self._running))
        return [Answer(Reply.GRANTED, client, _as_content(content, "lock"))]

    def _modify(self, client: int, data: bytes) -> list[Answer]:
        self._call("modify", client, data)
        self._writers.add(client)
        return [Answer(Reply.MODIFIED, client, data)]

    def _unlock(self, client: int) -> list[Answer]:
        del self._locks[client]
        self._call("unlock", client)
        return [Answer(Reply.ACKNOWLEDGED, client)]

    def _rollback(self, client: int) -> list[Answer]:
        del self._locks[client]
        self._call("rollback", client)
        return [Answer(Reply.RELEASED, client)]

    def _fail(self, node: int, during: None) -> list[Answer]:  # noqa: ARG002 - it has no phases
        self._call("fail", node)
        self._running.discard(node)
        self._in_sync.discard(node)
        self._let_locks_end()  # any node may be the one that a lock depends on
        return []

    def _reconnect(self, node: int) -> list[Answer]:
        self._call("reconnect", node)
        self._running.add(node)
        self._let_locks_end()  # for example, its higher term deposes a leader
        return []

    def _resync(self, node: int, halfway: bool) -> list[Answer]:  # noqa: ARG002 - its copies take one step
        if node not in self._in_sync:  # the others may hear of its return only now
            self._let_locks_end()
        self._call("resync", node)
        if not self._locks:  # the commit of an earlier lock may leave the node out
            self._in_sync.add(node)
            self._disturbed.discard(node)
            self._just_resynced = node
        return []

    def _restart(self) -> list[Answer]:
        self._call("restart")
        answers = [Answer(Reply.RELEASED, client) for client in self._locks]
        self._locks.clear()
        self._in_sync.clear()
        return answers

    def _inject(self, **arguments: Any) -> list[Answer]:  # noqa: ANN401 - the injector checks them
        if Feature.FAULTS not in self.offers:
            raise TypeError(f"{type(self._implementation).__name__} must have the method use_faults for this step")
        self.injector.inject(Fault(**arguments))
        return []

    def _heal(self) -> list[Answer]:
        self.injector.heal()
        return []

    # ---- the books

    @property
    def _is_disturbed(self) -> bool:
        return not self._disturbed.isdisjoint(self._running)

    def _let_locks_end(self) -> None:
        """The present locks need not exclude others any more. Their commits must still lose no update."""
        for client, lock in self._locks.items():
            self._locks[client] = lock._replace(nodes=frozenset())

    def _masters_that_must_serve(self, client: int | None, *, shared: bool) -> frozenset[int]:
        is_reader = self._locks[client].shared if client in self._locks else shared
        masters = frozenset(self._in_sync)
        for lock in self._locks.values():
            if lock.client != client and not (is_reader and lock.shared):
                return frozenset()
            masters &= lock.nodes
        return masters

    def _with_disk(self, number: int, state: NodeState) -> Node:
        tid, content = self._call("disk", number)
        # A design may write to a bare majority, so only a resync promises that a given node is up to date.
        return Node(PfsType.MASTER, state, tid, (_as_content(content, "disk"),), may_lag=number != self._just_resynced)


@lru_cache(maxsize=1 << 12)  # the same few recur, and each keeps what was derived from it
def _without_disks(
    masters: int, running: frozenset[int], in_sync: frozenset[int], locks: tuple[Lock, ...]
) -> Observation:
    def state_of(node: int) -> NodeState:
        if node not in running:
            return NodeState.FAILED
        return NodeState.IN_SYNC if node in in_sync else NodeState.OUT_OF_SYNC

    return Observation(tuple(Node(PfsType.MASTER, state_of(node)) for node in range(masters)), locks)


def _call_of(step: Step) -> str:
    """Return the call that the implementation gets for a step of one client or node."""
    arguments = dict(step.arguments)
    method = "lock_shared" if arguments.get("shared") else step.rule
    subject = "client" if "client" in arguments else "node"
    return f"{method}({subject}={arguments[subject]})"


def _has_method(implementation: object, name: str) -> bool:
    return callable(getattr(implementation, name, None))


def _as_content(content: object, method: str) -> bytes:
    if not isinstance(content, bytes | bytearray):
        raise TypeError(f"{method} must return the content as bytes, not {type(content).__name__}")
    return bytes(content)


def _refusals_of(implementation: Implementation) -> tuple[type[BaseException], ...]:
    """Return the exceptions that are answers and not crashes. Raise TypeError."""
    name = f"{type(implementation).__name__}.refusals"
    refusals = getattr(implementation, "refusals", ())
    if not isinstance(refusals, tuple | list):
        raise TypeError(f"{name} must be a tuple of exception classes, not {refusals!r}")
    for refusal in refusals:
        if not (isinstance(refusal, type) and issubclass(refusal, BaseException)):
            raise TypeError(f"{name} must hold exception classes, not {refusal!r}")
        if any(issubclass(crash, refusal) for crash in CRASHES):
            raise TypeError(f"{name} must not hold {refusal.__name__}, which would hide crashes; list your own classes")
    return (UnknownOutcomeError, Refused, *refusals)
