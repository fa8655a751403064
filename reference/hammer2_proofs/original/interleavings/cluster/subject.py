"""The reference cluster as a subject: the real operations, sessions, commit and resync, on disks in memory."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from typing import Final, cast

from hammer2_cluster import reference
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.reference import (
    LockState,
    NodeState,
    NoQuorumError,
    NoSpaceError,
    UnknownOutcomeError,
    WouldBlockError,
)
from hammer2_cluster.reference.inspection import engine_of
from hammer2_cluster.replication.resynchronization.resync_worker import ATTEMPTS
from hammer2_proofs.original.interleavings.cluster import calls, disk_errors, read_only, soft
from hammer2_proofs.original.interleavings.cluster.observer import Entries, content_of, observation_of
from hammer2_proofs.original.interleavings.cluster.step_faults import failing_disks, repair_sectors
from hammer2_proofs.original.interleavings.invariants import quorum_of
from hammer2_proofs.original.interleavings.subject import (
    BALLAST,
    MOVED,
    Answer,
    Feature,
    Observation,
    Reply,
    Step,
    Target,
)

REFUSALS: Final = (NoQuorumError, NoSpaceError, UnknownOutcomeError, WouldBlockError)
"""The errors that a correct cluster may raise. ``a_sound_quorum_serves_every_request`` says when."""
FIRST_NAMES: Final = (b"e0", b"e1", b"e2")


@dataclass
class _Request:
    """A lock, from the call that asks for it to its last answer."""

    lock: reference.Lock
    target: Target
    able_masters: frozenset[int]
    """The masters that were in sync when it was requested or granted, and have not failed since."""
    reported: LockState = LockState.WAITING
    last_reply: Reply = Reply.RELEASED
    """The answer if it ends without an error."""
    listing: Entries | None = None
    """The entries that a locked directory has shown since its last change."""
    retained: int | None = None
    """For a read-only lock: its complete member after the last step."""
    deleted_snapshots: set[bytes] = field(default_factory=set)


class ReferenceSubject:
    """Drives a ReferenceCluster through its public calls."""

    offers = frozenset(Feature) - {Feature.TREES}

    def __init__(self, cluster: reference.ReferenceCluster) -> None:
        self._cluster: Final = cluster
        self._requests: Final[dict[int, _Request]] = {}
        self._remembered: Final = [node.data for node in cluster.nodes]
        """By node: the content that its soft writer last read or wrote."""
        self._seen_by_clients: Final[dict[tuple[int, int], bytes]] = {}
        """The same by client and node, for the writers that leave their base to the cluster."""
        self._entries_written = 0
        self._snapshot_numbers: Final = count(1)
        self._paused_workers: Final[set[int]] = set()
        self._seen = observation_of(cluster, {})

    def take(self, step: Step) -> Sequence[Answer]:
        """See ``Subject``."""
        failed_before = self._seen.nodes_in(NodeState.FAILED)
        for node in self._seen.faulted.intersection(self._seen.nodes_in(NodeState.IN_SYNC)):
            disk_errors.forget_disk_errors(engine_of(self._cluster), node)
        result = getattr(self, f"_{step.rule}")(**dict(step.arguments))
        answers: list[Answer] = [result] if isinstance(result, Answer) else result or []
        self._list_directories()
        if self._paused_workers and all(lock.state is not LockState.HELD for lock in self._cluster.locks):
            self._resume_workers()
            self._list_directories()
        self._check_read_only_locks()
        failed = [*self.look_again().nodes_in(NodeState.FAILED), *self._seen.faulted]
        for request in self._requests.values():
            request.able_masters = request.able_masters.difference(failed)
            if request.retained in failed:  # the crash has struck inside a call, which has ended the lock
                request.able_masters = frozenset()
        direct = [answer._replace(able_masters=answer.able_masters.difference(failed)) for answer in answers]
        return [*direct, *self._ended_locks(), *self._granted_locks({*failed} - {*failed_before})]

    def observe(self) -> Observation:
        """See ``Subject``."""
        return self._seen

    def look_again(self) -> Observation:
        """Read the cluster, and keep the result for ``observe``."""
        listings = {client: request.listing for client, request in self._requests.items()}
        self._seen = observation_of(self._cluster, listings)
        return self._seen

    def cancel_planned_faults(self) -> None:
        """See ``Subject``."""
        self._cluster.cancel_planned_failures()
        for node in range(len(self._seen.nodes)):
            disk_errors.cancel_disk_error(engine_of(self._cluster), node)
        self._repair_sectors()

    def close(self) -> None:
        """See ``Subject``."""
        self._cluster.close()

    # ---- the rules

    def _lock(self, client: int, shared: bool = False) -> Answer | None:
        return self._request(client, Target.FILE, partial(self._cluster.lock, shared=shared))

    def _lock_directory(self, client: int, shared: bool = False) -> Answer | None:
        return self._request(client, Target.DIRECTORY, partial(self._cluster.lock_directory, shared=shared))

    def _lock_read_only(self, client: int) -> Answer | None:
        was_idle = read_only.is_idle(self._cluster)
        refusal = self._request(client, Target.FILE, self._cluster.lock_read_only)
        if was_idle and refusal is None:
            read_only.check_choice(self._cluster, cast("reference.ReadOnlyLock", self._requests[client].lock))
        return refusal

    def _read_entries(self, client: int) -> None:
        read_only.read_entries(self._cluster, client, FIRST_NAMES)

    def _check_read_only_locks(self) -> None:
        for request in self._requests.values():
            if isinstance(request.lock, reference.ReadOnlyLock) and request.lock.state is LockState.HELD:
                read_only.check_members(self._cluster, request.lock)
                if request.retained is not None and request.lock.retained is None:
                    read_only.check_loss(self._cluster, request.retained)
                    request.able_masters = frozenset()  # no master can serve it any more
                request.retained = request.lock.retained

    def _request(self, client: int, target: Target, call: Callable[..., reference.Lock]) -> Answer | None:
        try:
            lock = call(client, queue=True)
        except NoQuorumError, NoSpaceError:
            return Answer(Reply.REFUSED, client, able_masters=self._masters_in_sync())
        self._requests[client] = _Request(lock, target, self._masters_in_sync())
        return None

    def _modify(self, client: int, data: bytes) -> Answer | None:
        with suppress(*REFUSALS):
            cast("reference.LockedFile", self._requests[client].lock).modify(data)
            return Answer(Reply.MODIFIED, client, data)
        return None

    def _unlock(self, client: int) -> None:
        request = self._requests[client]
        with suppress(*REFUSALS):
            request.lock.unlock()
            request.last_reply = Reply.ACKNOWLEDGED

    def _rollback(self, client: int) -> None:
        self._requests[client].lock.rollback()

    def _restart(self) -> None:
        self._cluster.restart()

    def _fail(self, node: int, during: str | None = None) -> None:
        self._cluster.fail(node, during=during)

    def _cut(self, node: int, after: int | None = None) -> None:
        self._cluster.cut(node, after=after)

    def _disk_error(self, node: int, kind: str, after: int, paused: bool) -> None:
        disk_errors.plan_disk_error(engine_of(self._cluster), node, kind, after)
        if paused and node in self._seen.masters:
            disk_errors.pause_worker(engine_of(self._cluster), node)
            self._paused_workers.add(node)

    def _repair_sectors(self) -> None:
        repair_sectors(self._cluster, self._seen)

    def _resume_workers(self) -> None:
        while self._paused_workers:
            disk_errors.resume_worker(engine_of(self._cluster), self._paused_workers.pop())
        engine_of(self._cluster).step()

    def _reconnect(self, node: int) -> None:
        self._cluster.reconnect(node)

    def _resync(self, node: int, halfway: bool = False) -> Answer | None:
        is_unhindered = not (halfway or self._seen.locks or self._seen.nodes_in(NodeState.RESYNCING))
        disk = failing_disks(self._cluster)[node]
        errors_before = disk.errors
        try:
            is_in_sync = self._cluster.resync(node, halfway=halfway)
        except NoQuorumError:
            mounted_masters = frozenset(self._seen.masters).intersection(self._cluster.mounted_nodes)
            return Answer(Reply.REFUSED, None, able_masters=mounted_masters)
        except NoSpaceError:
            return Answer(Reply.REFUSED, None, able_masters=self._masters_in_sync())
        keeps_failing = disk.errors - errors_before >= ATTEMPTS  # its worker then waits for another request
        if (
            is_unhindered
            and not (is_in_sync or keeps_failing)
            and self._cluster.nodes[node].state is not NodeState.FAILED
        ):
            return Answer(Reply.REFUSED, None, able_masters=self._masters_in_sync())
        return None

    def _soft_write(self, client: int, node: int, data: bytes, from_memory: bool = False) -> list[Answer]:
        seen = self._remembered[node] if from_memory else None
        if answers := soft.soft_write(self._cluster, client, node, data, self._seen_by_clients, seen):
            self._remembered[node] = data
        return answers

    def _soft_save(self, client: int, node: int, data: bytes) -> list[Answer]:
        return soft.soft_write(self._cluster, client, node, data, self._seen_by_clients, soft.Base.ITS_OWN)

    def _merge(self, client: int, node: int, halfway: bool = False) -> list[Answer]:
        return soft.merge(self._cluster, client, node, self._masters_in_sync(), halfway=halfway)

    # ---- the rules that call single operations

    def _inspect(self, client: int) -> None:
        with self._giving_up_on_refusal(client) as lock:
            calls.inspect(lock)

    def _touch(self, client: int) -> None:
        with self._giving_up_on_refusal(client) as lock, self._leaving_its_inode(client):
            calls.touch(lock, lambda: self._cluster.mounted_nodes)

    def _dawdle(self, client: int) -> None:
        with self._giving_up_on_refusal(client) as lock:
            calls.dawdle(lock)

    def _snapshot(self, client: int) -> Answer | None:
        label = b"snapshot %d" % next(self._snapshot_numbers)
        with self._giving_up_on_refusal(client) as lock, self._leaving_its_inode(client):
            calls.snapshot(lock, label)
        return Answer(Reply.SNAPSHOT_TAKEN, client, label) if lock.state is LockState.HELD else None

    def _delete_snapshot(self, client: int) -> Answer | None:
        """Delete the oldest one that the last commit has left."""
        request = self._requests[client]
        with self._giving_up_on_refusal(client) as lock, self._leaving_its_inode(client):
            calls.require_quorum(lock)
            labels = self._cluster.snapshots(lock.decision.quorum[0]).keys() - request.deleted_snapshots
            if labels:
                label = min(labels, key=lambda each: (len(each), each))
                calls.delete_snapshot(lock, label)
                request.deleted_snapshots.add(label)
                return Answer(Reply.SNAPSHOT_DELETED, client, label)
        return None

    @contextmanager
    def _giving_up_on_refusal(self, client: int) -> Iterator[reference.Lock]:
        request = self._requests[client]
        try:
            yield request.lock
        except REFUSALS as refusal:
            if isinstance(refusal, WouldBlockError) and self._seen.faulted & {
                *self._seen.nodes_in(NodeState.RESYNCING)
            }:
                # The call needs a master at which the repair of another waits for a lock, and it cannot wait.
                request.able_masters -= {number for number, node in enumerate(self._seen.nodes) if node.may_lag}
            request.last_reply = Reply.REFUSED
            request.lock.rollback()

    @contextmanager
    def _leaving_its_inode(self, client: int) -> Iterator[None]:
        """The order of locks lets the cluster refuse such a call beside a resync that waits for another lock."""
        try:
            yield
        except WouldBlockError:
            if self._blocked_nodes().intersection(self._seen.nodes_in(NodeState.RESYNCING)):
                self._requests[client].able_masters = frozenset()
            raise

    # ---- the rules on the directory. Each also applies its change to the last listing, which gives the expected one.

    def _create(self, client: int, entries: int) -> Answer | None:
        def create(directory: reference.LockedDirectory, expected: Entries) -> None:
            for _ in range(entries):
                self._entries_written += 1
                name = _unused_name(expected)
                expected[name] = b"%d" % self._entries_written
                directory.create(name, expected[name])

        return self._change_directory(client, create)

    def _fill(self, client: int) -> Answer | None:
        def fill(directory: reference.LockedDirectory, expected: Entries) -> None:
            expected[BALLAST] = b""
            calls.fill(directory)

        return self._change_directory(client, fill)

    def _delete(self, client: int, entries: int) -> Answer | None:
        def delete(directory: reference.LockedDirectory, expected: Entries) -> None:
            for name, _ in content_of(expected)[:entries]:
                del expected[name]
                if name.startswith(MOVED):
                    calls.remove(directory, int(name, 16))
                else:
                    directory.delete(name)

        return self._change_directory(client, delete)

    def _rename(self, client: int) -> Answer | None:
        def rename(directory: reference.LockedDirectory, expected: Entries) -> None:
            old_name, _ = content_of(expected)[-1]
            new_name = _unused_name(expected)
            expected[new_name] = expected.pop(old_name)
            directory.rename(old_name, new_name)

        return self._change_directory(client, rename)

    def _overwrite(self, client: int) -> Answer | None:
        def overwrite(directory: reference.LockedDirectory, expected: Entries) -> None:
            name, _ = content_of(expected)[-1]
            self._entries_written += 1
            expected[name] = b"%d" % self._entries_written
            directory.modify(name, expected[name])

        return self._change_directory(client, overwrite)

    def _move(self, client: int, by: str) -> Answer | None:
        def move(directory: reference.LockedDirectory, expected: Entries) -> None:
            (first, _), (last, _) = content_of(expected)[0], content_of(expected)[-1]
            old_key = calls.key_of(directory, last)
            new_key = calls.key_of(directory, _unused_name(expected) if first == last else first)
            data = expected.pop(last)
            if first != last:
                del expected[first]
                calls.remove(directory, new_key)
            expected[calls.move(directory, old_key, new_key, by)] = data

        return self._change_directory(client, move)

    def _change_directory(
        self, client: int, change: Callable[[reference.LockedDirectory, Entries], None]
    ) -> Answer | None:
        request = self._requests[client]
        expected, request.listing = deref(request.listing), None
        with self._giving_up_on_refusal(client) as lock:
            change(cast("reference.LockedDirectory", lock), expected)
        is_made = lock.state is LockState.HELD
        return Answer(Reply.MODIFIED, client, content_of(expected), Target.DIRECTORY) if is_made else None

    def _list_directories(self) -> None:
        """Scan each directory that was just locked or changed. A failed scan may pass the lock to a later request."""
        for client, request in self._requests.items():
            lock = request.lock
            if isinstance(lock, reference.LockedDirectory) and lock.state is LockState.HELD and request.listing is None:
                with self._giving_up_on_refusal(client):
                    request.listing = lock.entries()
                    calls.require_quorum(lock)

    # ---- the answers that any step can bring

    def _ended_locks(self) -> list[Answer]:
        answers = []
        for client, request in list(self._requests.items()):
            if request.lock.state in (LockState.WAITING, LockState.HELD):
                continue
            del self._requests[client]
            error = request.lock.error
            if error is None or isinstance(error, reference.RestartedError):
                reply = request.last_reply
            elif isinstance(error, REFUSALS):
                reply = Reply.UNKNOWN if isinstance(error, UnknownOutcomeError) else Reply.REFUSED
            else:
                raise error
            answers.append(Answer(reply, client, None, request.target, request.able_masters - self._blocked_nodes()))
        return answers

    def _granted_locks(self, crashed: set[int]) -> list[Answer]:
        """A crash in the same step may take the member of a read-only lock. No master can serve that lock any more."""
        answers = []
        for lock in self._seen.held_locks:
            request = self._requests[lock.client]
            if request.reported is LockState.WAITING:
                request.reported = LockState.HELD
                has_no_member = isinstance(request.lock, reference.ReadOnlyLock) and request.lock.retained is None
                request.able_masters = frozenset() if crashed and has_no_member else self._masters_in_sync()
                is_final = not lock.shared  # only a session decides an open commit, and a reader may need none
                answers.append(Answer(Reply.GRANTED, lock.client, lock.content, lock.target, is_final=is_final))
        return answers

    def _masters_in_sync(self) -> frozenset[int]:
        return frozenset(self._seen.masters).intersection(self._seen.nodes_in(NodeState.IN_SYNC))

    def _blocked_nodes(self) -> set[int]:
        """A lock that has no quorum, because it has lost it or is read-only, still blocks its nodes."""
        without_quorum = (lock for lock in self._seen.held_locks if lock.vote is None or not quorum_of(lock.vote))
        return {node for lock in without_quorum for node in lock.nodes}


def _unused_name(entries: Entries) -> bytes:
    """Return the first free name, so that a new entry often takes the key of a deleted one."""
    names = (b"e%d" % number for number in count())
    return next(name for name in names if name not in entries)
