"""The calls that a lock on the file and a lock on the directory have in common."""

import inspect
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, Final, NoReturn, Self

from icontract import ViolationError

from hammer2_cluster.core.interruptions import is_interruption
from hammer2_cluster.original.locking import unlock
from hammer2_cluster.original.objects import Chain, Cluster, Pfs
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.reference import calling
from hammer2_cluster.reference.arguments import bind
from hammer2_cluster.reference.contents import Version, data_in
from hammer2_cluster.reference.operations import WRITING
from hammer2_cluster.reference.status import Decision, decision_of
from hammer2_cluster.reference.targets import check_target
from hammer2_cluster.reference.transaction import LockState, Target, Transaction
from hammer2_cluster.replication.errors import ClusterError
from hammer2_spec.semantics import REPAIRED


class Lock:
    """One client's lock: the base of ``LockedFile`` and ``LockedDirectory``.

    As a context manager it unlocks and commits at the end of the block. If the block raises, the changes are discarded.
    If an error has ended the lock, the end of the block raises it again, unless the block has called ``rollback``.
    """

    def __init__(self, transaction: Transaction, owner: object) -> None:
        self._owner: Final = owner  # a cluster is closed once nothing refers to it
        self._transaction: Final = transaction
        self._returned: Final[set[Cluster]] = set()
        self._awaits_unlock = True
        self.client: Final = transaction.client
        """The client that has asked for the lock."""
        self.shared: Final = transaction.shared
        """Whether the lock is shared, and so allows only reading."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if error_type is not None:
            self.rollback()
        elif self._transaction.is_open:
            self.unlock()
        elif self._awaits_unlock:
            self._report_loss()

    def __reduce__(self) -> NoReturn:
        raise TypeError("a lock cannot be copied or pickled; use its copies or its decision")

    def __repr__(self) -> str:
        return f"client {self.client}: {'shared' if self.shared else 'exclusive'} lock, {self.state}"

    @property
    def state(self) -> LockState:
        """Whether the lock is waiting, held, released or failed."""
        return self._transaction.state

    @property
    def error(self) -> Exception | None:
        """The error that has ended the lock, if any."""
        return self._transaction.error

    @property
    def cluster(self) -> Cluster:
        """The original's ``hammer2_cluster_t``: the locked inode on each node. It is an argument for ``call``."""
        self._transaction.edits.watch(self._cluster)
        return self._cluster

    @property
    def _cluster(self) -> Cluster:
        if self._transaction.cluster is None:
            raise self._not_locked("access")
        return self._transaction.cluster

    @property
    def focus(self) -> int | None:
        """The node that is read, by a vote of the members that are left. None without a quorum or without the lock."""
        return self.decision.focus

    @property
    def flags(self) -> tuple[str, ...]:
        """The names of the flags that the same vote sets."""
        return self.decision.flags

    @property
    def decision(self) -> Decision:
        """The whole result of that vote."""
        if self.state is not LockState.HELD:
            return Decision(quorum=(), focus=None, flags=())
        return decision_of(self._cluster, self._transaction.on.semantics)

    @property
    def copies(self) -> dict[int, Version]:
        """The inode in the memory of each node that has granted the lock and can read it. Empty without the lock."""
        if self.state is not LockState.HELD:
            return {}
        is_file = self._transaction.target is Target.FILE
        return {
            node: Version(chain.bref.mirror_tid, data_in(chain.data) if is_file else None)
            for node, chain in self._cluster.members()
            if chain.data is not None and not chain.error
        }

    def rollback(self) -> None:
        """Release or withdraw the lock, and discard its changes. This does nothing to a lock that has ended."""
        self._awaits_unlock = False
        if self._transaction.is_open:
            self._transaction.cancel()

    def unlock(self) -> None:
        """Release the lock, or withdraw one that is waiting. Releasing an exclusive lock commits a new version.

        Raises:
            ViolationError: the lock is not held, or an edit would not reach all nodes. Nothing is committed.
            NoSpaceError: the commit does not fit, or leaves no space for a deletion. Nothing is committed.
            UnknownOutcomeError: too few masters confirmed the commit. It takes effect as a whole or not at all.
        """
        if self.state is LockState.WAITING:
            self.rollback()
        else:
            self._check_contract_after_unlock(unlock)
            self._require_lock("unlock")
            self._awaits_unlock = False
            self._transaction.release()

    def call(self, operation: Callable[..., Any], /, *arguments: object, **options: object) -> Any:  # noqa: ANN401 - the operation's result
        """Run one of the 33 operations under this lock, and return its result.

        An exception of the operation releases the lock and discards its changes. Clusters that an operation returns are
        released together with the lock.

        Args:
            operation: a function of ``hammer2_cluster.reference.operations``.
            *arguments: its arguments, without ``on`` and ``semantics``.
            **options: the same, by name.

        Raises:
            TypeError: the function is not an operation, or the arguments do not fit it.
            ValueError: the arguments belong to another lock, or would damage the layer below the cluster.
            ViolationError: a contract is broken, or the operation writes and the lock is shared.
            NoSpaceError: too many disks are full.
            WouldBlockError: the call would wait for another client or a resync, or could deadlock with one.
            KernelAssert: the original would panic here. KernelPanic and NullDereference mean the same.
        """
        bound = bind(operation, self._transaction.on, arguments, options)
        self._require_lock(operation.__name__, exclusive=operation in WRITING)
        for name, argument in bound.arguments.items():
            if name != "ptr" and self._is_foreign(argument):  # load_async only passes its ptr on
                raise ValueError(f"{operation.__name__}: {name} does not belong to this lock")
        check_target(self._transaction.engine, operation.__name__, bound.arguments)
        for argument in bound.arguments.values():
            if isinstance(argument, Cluster) and not self._is_foreign(argument):
                self._transaction.edits.watch(argument)
        result = self._perform(operation, bound)
        if operation in WRITING:
            self._transaction.require_space()
        for part in result if isinstance(result, tuple) else (result,):
            if isinstance(part, Cluster):
                self._returned.add(part)
                self._transaction.edits.watch(part)
        return result

    def _perform(self, operation: Callable[..., Any], bound: inspect.BoundArguments) -> object:
        edits = self._transaction.edits
        interruptions: list[BaseException] = []

        def call_back(callback: Callable[..., object], *arguments: object) -> object:
            """The caller's code runs within a step. It may edit, and its interruption ends only this lock."""
            edits.after_a_step()
            try:
                return callback(*arguments)
            except BaseException as error:
                if not is_interruption(error):
                    raise
                interruptions.append(error)
            finally:
                edits.before_a_step()
            raise ClusterError("a callback was interrupted, so the lock commits nothing")

        for name in bound.arguments.keys() & {"callback", "is_intact"}:
            bound.arguments[name] = partial(call_back, bound.arguments[name])
        command = partial(calling.run, self._transaction, operation, bound)
        try:
            return self._transaction.perform(command, uses_tables=operation in calling.USING_TABLES)
        finally:
            for interruption in interruptions:
                raise interruption

    def _is_foreign(self, argument: object) -> bool:
        match argument:
            case Cluster():
                return argument is not self._cluster and argument not in self._returned
            case Chain():
                return all(cluster.slot_of(argument) is None for cluster in (self._cluster, *self._returned))
            case Pfs():  # each client and the chains have a record of their own, but one cluster has one list of types
                return self.cluster.pmp is None or argument.pfs_types is not self.cluster.pmp.pfs_types
            case _:
                return False

    def _report_loss(self) -> None:
        if self.error is not None:
            self.error.add_note("This error has ended the lock, so the with block commits nothing.")
            raise self.error
        if not self.shared:
            raise ValueError("the cluster is closed, so the with block commits nothing")

    def _check_contract_after_unlock(self, operation: Callable[..., Any], *arguments: object) -> None:
        """Call an operation on the released cluster, so that its own precondition raises the error."""
        if self.state is LockState.RELEASED and self._transaction.cluster is not None:
            on = Sequential(self._transaction.on.chains, REPAIRED)
            on.run(operation(on, replace(self.cluster, refs=1), *arguments))

    def _require_lock(self, operation: str, *, exclusive: bool = False) -> None:
        if self.state is not LockState.HELD:
            raise self._not_locked(operation)
        if exclusive and self.shared:
            raise ViolationError(f"{operation} requires an exclusive lock")

    def _not_locked(self, operation: str) -> ViolationError:
        violation = ViolationError(f"{operation} requires a locked cluster")
        if self.state is LockState.WAITING:
            violation.add_note("The lock is still waiting.")
        elif self.error is not None:
            violation.add_note(f"The lock has failed: {self.error}")
        return violation
