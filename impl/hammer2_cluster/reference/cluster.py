"""The reference cluster: nodes that fail, return and resynchronize, and clients that lock one file."""

import weakref
from contextlib import suppress
from typing import Final, Self

from hammer2_cluster.core.errors import NoQuorumError, UnavailableError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.retry import FAIL, Cancelled
from hammer2_cluster.original.objects import Cluster, Pfs
from hammer2_cluster.reference.arguments import check_number, check_switches, phase_named
from hammer2_cluster.reference.contents import new_disks, version_in
from hammer2_cluster.reference.file import LockedFile
from hammer2_cluster.reference.status import Decision, Node, NodeState, decision_of, describe
from hammer2_cluster.reference.stepping import Request, SteppedEngine
from hammer2_cluster.reference.transaction import LockState, Transaction, WouldBlockError
from hammer2_spec.original.semantics import Semantics, semantics_of
from hammer2_spec.store.protocol.state import syncing
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType

MAX_CLIENTS: Final = 4


class ReferenceCluster:
    """A cluster in memory that holds one file, which starts empty. Every call is one deterministic step.

    Nodes are numbered from 0: the masters first, then the slaves, the soft masters and the soft slaves. Replication
    treats a soft member as a slave, because the original does not say how its own writes would be merged. The class is
    not thread-safe.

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
        soft_masters: the nodes of type SOFT_MASTER.
        soft_slaves: the nodes of type SOFT_SLAVE.
        clients: the number of clients, 1 to 4. Each can have one lock at a time.
        semantics: the repairs of the operations. "repaired-2" has all, "original" has none, and
            "repaired-2,-rechecked_write" lacks one. The replication protocol is always the repaired one.

    Raises:
        TypeError: an argument has the wrong type. This holds for all methods.
        ValueError: an argument is out of range, or the cluster is closed. This holds for all methods too.
    """

    def __init__(
        self,
        masters: int = 3,
        *,
        slaves: int = 0,
        soft_masters: int = 0,
        soft_slaves: int = 0,
        clients: int = 2,
        semantics: Semantics | str = "repaired-2",
    ) -> None:
        check_number("masters", masters, 1, MAXCLUSTER)
        check_number("slaves", slaves, 0, MAXCLUSTER - 1)
        check_number("soft_masters", soft_masters, 0, MAXCLUSTER - 1)
        check_number("soft_slaves", soft_slaves, 0, MAXCLUSTER - 1)
        check_number("the number of all nodes", masters + slaves + soft_masters + soft_slaves, 1, MAXCLUSTER)
        check_number("clients", clients, 1, MAX_CLIENTS)
        self._semantics: Final = semantics_of(semantics)
        self._types: Final = (
            [PfsType.MASTER] * masters
            + [PfsType.SLAVE] * slaves
            + [PfsType.SOFT_MASTER] * soft_masters
            + [PfsType.SOFT_SLAVE] * soft_slaves
        )
        self._engine: Final = SteppedEngine(new_disks(masters, len(self._types) - masters), clients, self._semantics)
        self._files: Final[dict[int, LockedFile]] = {}
        self._close_engine: Final = weakref.finalize(self, self._engine.close)  # suspended steps must end in order
        self._open_session(client=0)  # a node counts as in sync only once a session has admitted it

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __repr__(self) -> str:
        if not self._close_engine.alive:
            return "a closed ReferenceCluster"
        return "\n".join([*describe(self.nodes, self.resolve()), *map(repr, self.locks)])

    # ---- steps

    def lock(self, client: int = 0, *, shared: bool = False, queue: bool = False) -> LockedFile:
        """Lock the file on all nodes, and resolve it: the masters vote, and one copy becomes the focus.

        Args:
            client: the number of the client, from 0.
            shared: whether the lock is only for reading. Several clients can hold such a lock.
            queue: if the lock must wait, return it in the state "waiting" instead of raising WouldBlockError.

        Raises:
            NoQuorumError: too few masters are up.
            WouldBlockError: the lock must wait for another lock or for a resync, or the client already has one.
        """
        self._require_open()
        check_number("client", client, 0, len(self._engine.clients) - 1)
        check_switches(shared=shared, queue=queue)
        if client not in self._idle_clients():
            raise WouldBlockError(f"client {client} already has a lock; unlock it, or use another client")
        transaction = Transaction(self._engine, client, shared=shared)
        self._engine.step()
        if transaction.state is LockState.WAITING and not queue:
            transaction.cancel(WouldBlockError(f"client {client} must wait for {self._obstacle()}, or pass queue=True"))
        transaction.raise_error()
        self._files[client] = LockedFile(transaction, owner=self)
        return self._files[client]

    def fail(self, node: int, *, during: str | None = None) -> None:
        """Crash a node. It loses its memory, its locks and the writes that its disk has not synced.

        Args:
            node: a node that is up.
            during: a ``Phase`` such as "header". The node then crashes when it next gets there, instead of now.
        """
        self._require_up(node)
        if during is None:
            self._engine.disks[node].lose_power()
            self._engine.step()
        else:
            self._engine.disks[node].fails_during = phase_named(during)

    def reconnect(self, node: int) -> None:
        """Restart a failed node from its disk. It is out of sync until ``resync`` or a new session admits it.

        Args:
            node: a node that has failed.

        Raises:
            ValueError: the node is up.
        """
        if self._state_of(node) is not NodeState.FAILED:
            raise ValueError(f"node {node} has not failed")
        self._engine.disks[node].has_power = True
        self._engine.forget_read_errors(node)
        self._engine.failures.returned(node)
        self._engine.step()

    def resync(self, node: int, *, halfway: bool = False) -> bool:
        """Copy the quorum's version to a node, and return whether the node is in sync.

        If a lock is in the way, the node stays in the state "resyncing", and the copy goes on after the unlock.

        Args:
            node: a node that is up.
            halfway: stop after copying, before the node switches to the copy. Another ``resync`` goes on from there.

        Raises:
            NoQuorumError: too few masters are up to decide which version counts.
        """
        self._require_up(node)
        check_switches(halfway=halfway)
        if not self._engine.has_quorum():
            raise NoQuorumError("too few masters are connected")
        self._engine.resyncs[node].request = Request.HALFWAY if halfway else Request.WHOLE
        self._engine.step()
        if self._lacks_a_source(node) and (idle_clients := self._idle_clients()):
            self._open_session(idle_clients[0])
        return self._state_of(node) is NodeState.IN_SYNC

    def close(self) -> None:
        """Discard the cluster, and release all locks without a commit."""
        self._close_engine()

    # ---- observations

    @property
    def nodes(self) -> list[Node]:
        """The type and state of each node, and the tid and data on its disk."""
        return [
            Node(self._types[node], self._state_of(node), *version_in(disk.durable))
            for node, disk in enumerate(self._engine.disks)
        ]

    @property
    def locks(self) -> list[LockedFile]:
        """The locks that are held or waiting, in the order of their clients."""
        return [file for _, file in sorted(self._files.items()) if file.state in (LockState.WAITING, LockState.HELD)]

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
        if soft:
            pfs = Pfs(pfs.id, self._types, pfs.pfs_nmasters)
        root = Cluster(0, pfs, refs=1, nchains=len(self._types))
        for node in range(root.nchains):
            if self._engine.failures.is_mounted(node):
                root.array[node].chain = self._engine.failures.root(node)
        return decision_of(root, self._semantics)

    # ---- internals

    def _state_of(self, node: int) -> NodeState:
        self._require_open()
        check_number("node", node, 0, len(self._types) - 1)
        if not self._engine.disks[node].has_power:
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

    def _obstacle(self) -> str:
        if self.locks:
            return f"the lock of client {self.locks[0].client}; unlock that"
        lagging = (NodeState.OUT_OF_SYNC, NodeState.RESYNCING)
        nodes = [str(node) for node in range(len(self._types)) if self._state_of(node) in lagging]
        return f"a copy of the last version; resync node {' or '.join(nodes)}"

    def _lacks_a_source(self, node: int) -> bool:
        return self._state_of(node) is NodeState.RESYNCING and not syncing(self._engine.control.state.nodes[node])

    def _open_session(self, client: int) -> None:
        """Let a new session decide which version counts, as far as it gets without waiting."""
        on, session, _, _ = self._engine.clients[client]
        runner = self._engine.runner
        session.end()
        runner.start(client, on.perform(session.record_replacements, UnavailableError, FAIL))
        self._engine.step()
        if not runner.has_ended(client):
            runner.cancel(client)
            self._engine.step()
        with suppress(Cancelled, UnavailableError):  # the states of the nodes show how far it got
            runner.result(client)
