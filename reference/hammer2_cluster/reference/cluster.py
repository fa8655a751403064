"""The reference cluster: nodes that fail, return and resynchronize, and clients that lock its file or directory."""

import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial, wraps
from itertools import count
from random import Random
from typing import Any, Final, NoReturn, Self, cast, overload

from hammer2_cluster.core.errors import NoQuorumError, NoSpaceError, QuorumLostError, StoreError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.membership import SOFT_TYPES
from hammer2_cluster.original.objects import Cluster, Pfs
from hammer2_cluster.reference.arguments import check_entry_name, check_number, check_switches, phase_named
from hammer2_cluster.reference.contents import FILE_NAME, contents_of, damage_in, new_disks, pending_in, snapshots_in
from hammer2_cluster.reference.directory import LockedDirectory
from hammer2_cluster.reference.disk import Disk, Phase, has_given_up_version
from hammer2_cluster.reference.file import LockedFile
from hammer2_cluster.reference.links.engine import LinkedEngine
from hammer2_cluster.reference.lock import Lock
from hammer2_cluster.reference.read_only import ReadOnlyLock, ReadOnlyTransaction
from hammer2_cluster.reference.soft import SoftLock, SteppedMember, end_lock
from hammer2_cluster.reference.status import Decision, Node, NodeState, decision_of, describe
from hammer2_cluster.reference.stepping import Request, SteppedEngine
from hammer2_cluster.reference.transaction import LockState, RestartedError, Target, Transaction, WouldBlockError
from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.replication.outbox.marks import Conflict
from hammer2_cluster.replication.resynchronization.resync import is_out_of_sync, sessions_by_epoch
from hammer2_cluster.storage.tree.references import unaccounted
from hammer2_models.replication.protocol.state import majority, syncing
from hammer2_spec.semantics import Semantics, semantics_of
from hammer2_spec.vocabulary import MAXCLUSTER, ClusterFlag, PfsType

MAX_CLIENTS: Final = 4
MAX_SEED: Final = 2**64 - 1
MAX_MESSAGES: Final = 1_000_000


def _interruptible[Method: Callable[..., Any]](method: Method) -> Method:
    """Let the cluster recover if Ctrl-C ends a step."""

    @wraps(method)
    def step(self: "ReferenceCluster", *arguments: object, **options: object) -> object:
        with self._engine.interruptible():
            return method(self, *arguments, **options)

    return cast("Method", step)


class ReferenceCluster:
    """A cluster in memory whose directory starts with one empty file. Every call is one deterministic step.

    Nodes are numbered from 0: the masters first, then the slaves, the soft masters, the soft slaves and the caches.
    A soft member follows the quorum like a slave, and can be locked without one. The class is not thread-safe, and
    cannot be copied or pickled.

    Examples:
        >>> with ReferenceCluster(masters=3) as cluster:
        ...     cluster.fail(0)
        ...     with cluster.lock() as file:
        ...         file.modify(b"new")
        ...     [node.data for node in cluster.nodes]
        [b'', b'new', b'new']

    Args:
        masters: the nodes that vote, at least one. A cluster has at most eight nodes of all types.
        slaves: the nodes that get new versions only from ``resync``.
        soft_masters: the nodes that can be read and written without a quorum.
        soft_slaves: the nodes that can be read without a quorum.
        caches: the nodes that never vote, and supply data to ``lock_read_only``. Only ``resync`` fills them.
        links: whether the operations under a lock reach the nodes only through messages, which ``cut`` can lose.
            Commit, resync and soft locks cross no link.
        clients: the number of clients, 1 to 4. Each can have one lock at a time.
        semantics: the repairs of the operations. "original" has none, and "repaired,-rechecked_write" lacks one.
        crash_seed: with a number, a crash loses, keeps or tears each unsynced write, as on a real disk. The same
            number gives the same results. With None, a crash loses all of them.

    Raises:
        TypeError: an argument has the wrong type. This holds for all methods.
        ValueError: an argument is out of range, or the cluster is closed. This holds for all methods too.
    """

    _first_snapshot_id = 1

    def __init__(
        self,
        masters: int = 3,
        *,
        slaves: int = 0,
        soft_masters: int = 0,
        soft_slaves: int = 0,
        caches: int = 0,
        links: bool = False,
        clients: int = 2,
        semantics: Semantics | str = "repaired",
        crash_seed: int | None = None,
    ) -> None:
        check_number("masters", masters, 1, MAXCLUSTER)
        check_number("slaves", slaves, 0, MAXCLUSTER - 1)
        check_number("soft_masters", soft_masters, 0, MAXCLUSTER - 1)
        check_number("soft_slaves", soft_slaves, 0, MAXCLUSTER - 1)
        check_number("caches", caches, 0, MAXCLUSTER - 1)
        check_number("the number of all nodes", masters + slaves + soft_masters + soft_slaves + caches, 1, MAXCLUSTER)
        check_switches(links=links)
        check_number("clients", clients, 1, MAX_CLIENTS)
        self._semantics: Final = semantics_of(semantics)
        self._types: Final = (
            [PfsType.MASTER] * masters
            + [PfsType.SLAVE] * slaves
            + [PfsType.SOFT_MASTER] * soft_masters
            + [PfsType.SOFT_SLAVE] * soft_slaves
            + [PfsType.CACHE] * caches
        )
        self._engine_type: Final = LinkedEngine if links else SteppedEngine
        self._disks: Final = self._new_disks()
        if crash_seed is not None:
            check_number("crash_seed", crash_seed, 0, MAX_SEED)
            for node, disk in enumerate(self._disks):
                disk.crash_dice = Random(crash_seed * MAXCLUSTER + node)  # noqa: S311 - no secret
        self._snapshot_ids: Final = count(self._first_snapshot_id)
        self._transactions: Final[dict[int, Transaction]] = {}
        self._locks: Final[dict[int, Lock]] = {}
        self._soft_locks: Final[dict[int, SoftLock]] = {}
        self._seen_softly: Final[dict[tuple[int, int], dict[bytes, bytes]]] = {}
        self._start_engine(clients)
        self._engine.open_session(client=0)  # a node counts as in sync only once a session has admitted it

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        if not self._close_engine.alive:
            return "a closed ReferenceCluster"
        planned = [f"node {node} will fail during {phase}" for node, phase in self.planned_failures.items()]
        planned += [f"node {node} will be cut off after {left} messages" for node, left in self.planned_cuts.items()]
        return "\n".join(
            [*describe(self.nodes, self.resolve()), *planned, *map(repr, self.locks), *map(repr, self.soft_locks)]
        )

    def __reduce__(self) -> NoReturn:
        raise TypeError("a ReferenceCluster cannot be copied or pickled; repeat its calls on a new one")

    # ---- steps

    @overload
    def lock(self, client: int = 0, *, shared: bool = False, queue: bool = False, soft: None = None) -> LockedFile: ...

    @overload
    def lock(self, client: int = 0, *, shared: bool = False, soft: int) -> SoftLock: ...

    @_interruptible
    def lock(
        self, client: int = 0, *, shared: bool = False, queue: bool = False, soft: int | None = None
    ) -> LockedFile | SoftLock:
        """Lock the file on all nodes, and resolve it: the masters vote, and one copy becomes the focus.

        Args:
            client: the number of the client, from 0.
            shared: whether the lock is only for reading. Several clients can hold such a lock.
            queue: if the lock must wait, return it in the state "waiting" instead of raising WouldBlockError.
            soft: a soft member that is up, to lock its file alone. That needs no quorum, and cannot be queued.

        Raises:
            NoQuorumError: too few masters are up.
            WouldBlockError: the lock must wait for another lock or for a resync, or the client already has one.
            NotFoundError: the file was deleted or renamed.
            StoreError: ``soft`` is no soft member, or a soft slave and the lock is exclusive, or it crashes meanwhile,
                or it has given up its version for a copy that is not complete.
        """
        if soft is not None:
            check_switches(shared=shared, queue=queue)
            if queue:
                raise ValueError("a soft lock cannot be queued")
            member = self._soft_member(soft, client, shared=shared)
            if has_given_up_version(self._disks[soft].durable):
                raise StoreError(f"node {soft} has given up its version to make room for a copy; resync it first")
            member.seen = self._seen_softly.setdefault((client, soft), {})
            self._soft_locks[client] = SoftLock(self._engine, member, client, shared=shared)
            return self._soft_locks[client]
        file = LockedFile(self._begin(client, Target.FILE, shared=shared, queue=queue), owner=self)
        self._locks[client] = file
        return file

    @_interruptible
    def lock_directory(self, client: int = 0, *, shared: bool = False, queue: bool = False) -> LockedDirectory:
        """Lock and resolve the directory, to list, create, delete and rename its entries.

        It conflicts with a lock on the file, unless both are shared.

        Args:
            client: as for ``lock``.
            shared: as for ``lock``.
            queue: as for ``lock``.

        Raises:
            NoQuorumError: as for ``lock``.
            WouldBlockError: as for ``lock``.
        """
        directory = LockedDirectory(self._begin(client, Target.DIRECTORY, shared=shared, queue=queue), owner=self)
        self._locks[client] = directory
        return directory

    @_interruptible
    def lock_read_only(self, client: int = 0, *, name: bytes = FILE_NAME, queue: bool = False) -> ReadOnlyLock:
        """Validate the directory with a quorum, narrow it to one complete member, and lock an entry there (L333-342).

        That member is a slave in sync if there is one, and else a master. A cache with the same version of the entry
        becomes the focus. The lock then needs no quorum, and shows the same data until its complete member fails.

        Args:
            client: as for ``lock``.
            name: the entry.
            queue: as for ``lock``.

        Raises:
            NoQuorumError: as for ``lock``.
            WouldBlockError: as for a shared ``lock``.
            NotFoundError: the complete member has no such entry.
        """
        check_entry_name(name)
        transaction = self._start(client, partial(ReadOnlyTransaction, self._engine, client, name), queue=queue)
        lock = self._locks[client] = ReadOnlyLock(transaction, owner=self)
        return lock

    @_interruptible
    def merge(self, node: int, client: int = 0, *, halfway: bool = False) -> list[Conflict]:
        """Commit the pending writes of a soft master under a lock on the directory, and resync the node.

        A write takes effect if the quorum still has the content that it replaced. Otherwise it becomes a new entry,
        which the result names. The call can be repeated after any error.

        Args:
            node: a soft member that is up.
            client: a client without a lock.
            halfway: stop after the commit, before the node follows. It keeps its writes until a later merge.

        Raises:
            NoQuorumError: too few masters are up.
            WouldBlockError: another lock is in the way, or the client has one.
            UnknownOutcomeError: too few masters confirmed the commit.
            StoreError: the node is no soft member, or it crashes meanwhile.
        """
        member = self._soft_member(node, client, shared=False)
        check_switches(halfway=halfway)
        member.follows = not halfway
        member.vote(ClusterFlag.RDSOFT)
        return member.merge()

    @_interruptible
    def fail(self, node: int, *, during: str | None = None) -> None:
        """Crash a node. It loses its memory, its locks and its unsynced writes, or with ``crash_seed`` some of those.

        Args:
            node: a node that is up.
            during: a ``Phase`` such as "header". The node then crashes when it next gets there, instead of now.
        """
        self._require_up(node)
        if during is None:
            self._disks[node].lose_power()
            self._engine.step()
        else:
            self._disks[node].fails_during = phase_named(during)

    def cut(self, node: int, *, after: int | None = None) -> None:
        """Lose the link to a node. It is then disabled, and discards its changes as in ``fail`` (L1395-1403).

        The others go on while they have a quorum. The node needs ``reconnect`` and ``resync``.

        Args:
            node: a node that is up.
            after: the number of messages to or from the node that still arrive. The link is then lost with the next
                one, inside a later call, instead of now.

        Raises:
            ValueError: the cluster has no links.
        """
        self._require_up(node)
        if self._engine_type is not LinkedEngine:
            raise ValueError("the cluster has no links; create it with links=True")
        if after is None:
            self.fail(node)
        else:
            check_number("after", after, 0, MAX_MESSAGES)
            self._disks[node].messages_until_cut = after

    def cancel_planned_failures(self) -> None:
        """Take back each ``fail`` and each ``cut`` that has not struck yet."""
        self._require_open()
        for disk in self._disks:
            disk.fails_during = disk.messages_until_cut = None

    @_interruptible
    def reconnect(self, node: int) -> None:
        """Restart a failed node from its disk. It is out of sync until ``resync`` or a new session admits it.

        Args:
            node: a node that has failed.

        Raises:
            ValueError: the node is up.
        """
        if self._state_of(node) is not NodeState.FAILED:
            raise ValueError(f"node {node} has not failed")
        self._disks[node].has_power = True
        self._engine.failures.forget_read_errors(node)  # no failed read harms a block here
        self._engine.failures.returned(node)
        self._engine.step()

    @_interruptible
    def resync(self, node: int, *, halfway: bool = False) -> bool:
        """Copy the quorum's version to a node, and return whether the node is in sync.

        If a lock is in the way, the node stays in the state "resyncing", and the copy goes on after the unlock. If no
        session is open then, it goes on with the next exclusive lock or ``resync``.

        A new session adopts the newest version, which only a minority may have. No node is then in sync until enough
        of the masters that are behind have had their ``resync``.

        Args:
            node: a node that is up.
            halfway: stop after copying, before the node switches to the copy. Another ``resync`` goes on from there.

        Raises:
            NoQuorumError: too few masters are up to decide which version counts.
            NoSpaceError: the copy does not fit beside the node's version, and too few other masters are in sync for it
                to give that up. Or it does not fit beside the node's soft writes.
        """
        self._require_up(node)
        check_switches(halfway=halfway)
        self._wake_workers()
        if not self._engine.has_quorum():
            raise NoQuorumError("too few masters are connected")
        request = Request.HALFWAY if halfway else Request.WHOLE
        if not self._copy_fits(node, request):
            for other in self._masters_to_wait_for(node):  # they get the version too, or the next session drops it
                self._repair(other)
                self._copy_fits(other, Request.WHOLE)
            if not self._copy_fits(node, request):
                raise NoSpaceError(f"node {node} has no space for the last version{self._remedy_for_space(node)}")
        if not halfway and self._state_of(node) is NodeState.RESYNCING:  # all its sources may have had read errors too
            self._repair(node)
        return self._state_of(node) is NodeState.IN_SYNC

    @_interruptible
    def restart(self) -> None:
        """Crash all clients, and start again from the disks, which lose unsynced writes as in ``fail``.

        Every lock fails with RestartedError, and every resync ends. Failed nodes stay down, and planned failures wait
        for a later step. The nodes are out of sync until the next exclusive lock or ``resync`` opens a session.

        Raises:
            NoQuorumError: no node is up. Nothing has happened then.
        """
        self._engine.require_no_step()
        self._require_open()
        if not any(disk.has_power for disk in self._disks):
            raise NoQuorumError("no node is up; reconnect one first")
        with self._without_planned_failures():
            self._restart("restarted")

    def close(self) -> None:
        """Discard the cluster, and release all locks without a commit."""
        self._engine.require_no_step()
        if self._close_engine.alive:
            for lock in self.soft_locks:
                end_lock(lock, ValueError("the cluster is closed, so the lock commits nothing"))
        self._close_engine()

    # ---- observations

    @property
    def nodes(self) -> list[Node]:
        """The type and state of each node, and the tid and data on its disk."""
        stored = [contents_of(disk.durable) for disk in self._disks]
        return [
            Node(self._types[node], self._state_of(node), tid, entries.get(FILE_NAME))
            for node, (tid, entries) in enumerate(stored)
        ]

    def entries(self, node: int) -> dict[bytes, bytes]:
        """Return the content of each entry on a node's disk, by name.

        Args:
            node: any node, even a failed one.
        """
        self._check_node(node)
        return dict(contents_of(self._disks[node].durable).entries)

    def snapshots(self, node: int) -> dict[bytes, dict[bytes, bytes]]:
        """Return the entries of each snapshot on a node's disk, by label.

        Args:
            node: any node, even a failed one.
        """
        self._check_node(node)
        return {label: dict(entries) for label, entries in snapshots_in(self._disks[node].durable).items()}

    def damaged_blocks(self, node: int) -> list[int]:
        """Return the offsets of the bad blocks in the newest version on a node's disk. No crash may leave any.

        Args:
            node: any node, even a failed one.
        """
        self._check_node(node)
        return list(damage_in(self._disks[node].durable))

    @property
    def locks(self) -> list[Lock]:
        """The locks that are held or waiting, in the order of their clients."""
        return [lock for client, lock in sorted(self._locks.items()) if self._transactions[client].is_open]

    @property
    def soft_locks(self) -> list[SoftLock]:
        """The locks that are held on soft members, in the order of their clients."""
        return [lock for _, lock in sorted(self._soft_locks.items()) if lock.state is LockState.HELD]

    def pending(self, node: int) -> dict[bytes, bytes]:
        """Return the content of each soft write on a node's disk that its own copy of the directory lacks, by name.

        Args:
            node: any node, even a failed one.

        Raises:
            DamagedError: the node has given up its version, and so cannot tell which of its writes are merged.
        """
        self._check_node(node)
        return dict(pending_in(self._disks[node].durable, node)) if self._types[node] in SOFT_TYPES else {}

    @property
    def planned_failures(self) -> dict[int, Phase]:
        """The phase of each ``fail`` that is still to come, by node."""
        self._require_open()
        return {node: disk.fails_during for node, disk in enumerate(self._disks) if disk.fails_during is not None}

    @property
    def planned_cuts(self) -> dict[int, int]:
        """The number of messages that still arrive before each ``cut`` that is to come, by node."""
        self._require_open()
        left = (disk.messages_until_cut for disk in self._disks)
        return {node: messages for node, messages in enumerate(left) if messages is not None}

    @property
    def late_nodes(self) -> list[int]:
        """The nodes at which steps wait behind a lock."""
        self._require_open()
        return [node.number for node in self._engine.runner.nodes if node.owes]

    @property
    def mounted_nodes(self) -> list[int]:
        """The nodes that vote. A reconnected node is missing while its earlier resync still waits behind a lock."""
        self._require_open()
        return list(self._engine.roots())

    def leaks(self) -> list[str]:
        """Describe each chain that is locked or has a stray reference. Without a lock or a resync, there is none."""
        self._require_open()
        roots = list(self._engine.roots().values())
        kept = [client.root for client in self._engine.clients]
        return list(unaccounted([root.volume for root in roots], roots, kept))

    def resolve(self, *, soft: bool = False) -> Decision:
        """Return the vote of the nodes that are up on the root directory. This takes no lock, and changes nothing.

        Args:
            soft: let the soft members take part with their own types, so that one of them becomes the focus.

        Raises:
            KernelAssert: the original's semantics allow only one soft member of each type.
        """
        self._require_open()
        check_switches(soft=soft)
        pfs = deref(self._engine.clients[0].root.pmp)
        pfs = Pfs(pfs.id, self._types if soft else pfs.pfs_types, pfs.pfs_nmasters)  # without a client's marks
        root = Cluster(0, pfs, refs=1, nchains=len(self._types))
        for node, chain in self._engine.roots().items():
            root.array[node].chain = chain
        return decision_of(root, self._semantics)

    # ---- internals

    def _new_disks(self) -> list[Disk]:
        return new_disks(self._types)

    def _start_engine(self, clients: int) -> None:
        caches = [node for node, pfs_type in enumerate(self._types) if pfs_type == PfsType.CACHE]
        start = partial(self._engine_type, self._disks, clients, self._semantics, self._snapshot_ids, caches)
        try:
            self._engine = start()
        except QuorumLostError:  # reads have failed on every disk
            self._engine = start(mounts_later=True)
        self._close_engine = weakref.finalize(self, self._engine.close)  # suspended steps must end in order
        cluster = weakref.proxy(self)  # the finalizer keeps the engine, which must not keep the cluster
        self._engine.on_interruption = partial(ReferenceCluster._recover, cluster)

    def _restart(self, cause: str) -> None:
        for transaction in self._transactions.values():
            transaction.note_restart(cause)
        for lock in self.soft_locks:
            end_lock(lock, RestartedError(f"client {lock.client} was {cause}"))
        self._transactions.clear()
        self._locks.clear()
        self._close_engine()
        for disk in self._disks:
            disk.discard_cache()
        self._start_engine(len(self._engine.clients))
        self._engine.step()

    def _recover(self) -> None:
        """Treat an interrupted step as a crash of all clients, which the protocol survives at any moment."""
        with self._without_planned_failures():
            took_writes = [node for node, state in enumerate(self._engine.control.state.nodes) if state.eligible]
            is_down = not any(disk.has_power for disk in self._disks)
            self._disks[0].has_power |= is_down  # an engine needs one disk to start
            self._restart("interrupted")
            if is_down:
                self.fail(0)
            self._engine.readmit_masters(client=0)
            if not self._engine.has_quorum():
                return
            for node in took_writes:
                if self._state_of(node) is NodeState.OUT_OF_SYNC:  # the interrupted commit has not reached it
                    self.resync(node)

    @contextmanager
    def _without_planned_failures(self) -> Iterator[None]:
        planned = [(disk, disk.fails_during, disk.messages_until_cut) for disk in self._disks]
        try:
            for disk in self._disks:
                disk.fails_during = disk.messages_until_cut = None
            yield
        finally:
            for disk, phase, messages in planned:
                disk.fails_during, disk.messages_until_cut = phase, messages

    def _soft_member(self, node: int, client: int, *, shared: bool) -> SteppedMember:
        self._require_up(node)
        self._require_idle(client)
        if self._types[node] == PfsType.CACHE:  # its disk says that it is a slave
            raise StoreError(f"node {node} is a cache, not a soft member")
        for lock in self.soft_locks:
            if lock.node == node and not (shared and lock.shared):
                raise WouldBlockError(f"client {client} must wait for the lock of client {lock.client}; unlock that")
        begin = partial(self._begin, client, Target.DIRECTORY, shared=False, queue=False)
        return SteppedMember(self._engine, node, begin)

    def _require_idle(self, client: int) -> None:
        check_number("client", client, 0, len(self._engine.clients) - 1)
        if client not in self._idle_clients() or any(lock.client == client for lock in self.soft_locks):
            raise WouldBlockError(f"client {client} already has a lock; unlock it, or use another client")

    def _begin(self, client: int, target: Target, *, shared: bool, queue: bool) -> Transaction:
        check_switches(shared=shared)
        return self._start(client, partial(Transaction, self._engine, client, target, shared=shared), queue=queue)

    def _start(self, client: int, new_transaction: Callable[[], Transaction], *, queue: bool) -> Transaction:
        self._require_open()
        check_switches(queue=queue)
        self._require_idle(client)
        self._engine.require_no_step()
        transaction = new_transaction()
        self._engine.step()
        if transaction.state is LockState.WAITING and not queue:
            transaction.cancel(self._refusal_to_wait(client))
        transaction.raise_error()
        self._transactions[client] = transaction
        return transaction

    def _check_node(self, node: int) -> None:
        self._require_open()
        check_number("node", node, 0, len(self._types) - 1)

    def _state_of(self, node: int) -> NodeState:
        self._check_node(node)
        if not self._disks[node].has_power:
            return NodeState.FAILED
        if self._engine.is_in_sync(node):
            return NodeState.IN_SYNC
        if self._engine.resyncs[node].request is Request.NONE:
            return NodeState.OUT_OF_SYNC
        return NodeState.RESYNCING

    def _require_open(self) -> None:
        if not self._close_engine.alive:
            raise ValueError("the cluster is closed")

    def _require_up(self, node: int) -> None:
        if self._state_of(node) is NodeState.FAILED:
            raise ValueError(f"node {node} has failed; reconnect it first")

    def _idle_clients(self) -> list[int]:
        return [client for client in range(len(self._engine.clients)) if self._engine.runner.has_ended(client)]

    def _refusal_to_wait(self, client: int) -> Exception:
        if self._engine.control.queue.first == client and not self._engine.has_quorum():
            return NoQuorumError("too few masters are connected")  # they have failed while its session was opening
        return WouldBlockError(f"client {client} must wait for {self._obstacle()} (a lock can wait with queue=True)")

    def _obstacle(self) -> str:
        if self.locks:
            return f"the lock of client {self.locks[0].client}; unlock that"
        control = self._engine.control
        running = [node for node in range(control.setup.masters) if self._disks[node].has_power]
        nodes = [str(node) for node in running if is_out_of_sync(control, node)]  # one that is ahead needs no copy
        needed = majority(control.setup) - (len(running) - len(nodes))
        advice = f"{needed} of the nodes {', '.join(nodes)}" if needed > 1 else f"node {' or '.join(nodes)}"
        return f"a copy of the last version; resync {advice}"

    def _wake_workers(self) -> None:
        """A node whose copy has not fitted, or whose worker has given up, neither votes nor retries before that."""
        if self._engine.failures.too_small_for or any(watcher.has_given_up for watcher in self._engine.watchers):
            self._engine.failures.another_chance()
            self._engine.step()

    def _repair(self, node: int) -> None:
        """Copy a node's bad blocks from another, although no majority is left meanwhile. No lock may be open."""
        engine = self._engine
        states = engine.control.state.nodes
        others = (states[other] for other in engine.roots() if other != node)
        has_a_source = any(other.eligible and other.durable_tid >= states[node].durable_tid for other in others)
        if node in engine.failures.unreadable and engine.failures.is_mounted(node) and has_a_source and not self.locks:
            engine.resyncs[node].request = Request.WHOLE
            engine.failures.take_out_for_repair(node, engine.failures.unreadable[node])
            engine.step()

    def _copy_fits(self, node: int, request: Request) -> bool:
        """Let the resync of a node go as far as it can. If it lacks space, withdraw the request and return False."""
        self._engine.resyncs[node].request = request
        self._engine.watchers[node].failures_in_a_row.clear()  # earlier ones must not use up the attempts of this call
        self._engine.step()
        if self._lacks_a_source(node) and (idle_clients := self._idle_clients()):
            self._engine.open_session(idle_clients[0])
        if self._lacks_space(node) and node in self._engine.failures.unreadable and not self.locks:
            self._engine.open_session(0)  # it may give up a damaged version only once the others have a newer one
        if not self._lacks_space(node):
            return True
        self._engine.resyncs[node].request = Request.NONE
        self._wake_workers()
        return False

    def _lacks_space(self, node: int) -> bool:
        """Return whether a requested copy has not fitted, or no session has opened because it would not."""
        engine = self._engine
        if self._state_of(node) is not NodeState.RESYNCING:
            return False
        if engine.watchers[node].has_given_up:
            return node in engine.failures.too_small_for
        is_free = not (self.locks or engine.control.queue.first is not None or sessions_by_epoch(engine.control))
        return is_free and engine.has_quorum() and engine.failures.causes.get(node) is Cause.FULL

    def _masters_to_wait_for(self, node: int) -> list[int]:
        """Return the other masters that are not in sync, if there is no majority without them."""
        setup = self._engine.control.setup
        behind = [other for other in range(setup.masters) if other == node or not self._engine.is_in_sync(other)]
        return [other for other in behind if other != node] if setup.masters - len(behind) < majority(setup) else []

    def _remedy_for_space(self, node: int) -> str:
        if others := self._masters_to_wait_for(node):
            failed = [other for other in others if self._state_of(other) is NodeState.FAILED]
            return (
                " beside its own, which it must keep until a majority of the other masters has a newer one; "
                f"{'reconnect and ' if failed else ''}resync node {' or '.join(map(str, failed or others))} first"
            )
        return "; delete some files or snapshots" + (", or merge its soft writes" if self.pending(node) else "")

    def _lacks_a_source(self, node: int) -> bool:
        return self._state_of(node) is NodeState.RESYNCING and not syncing(self._engine.control.state.nodes[node])
