"""The file of a reference cluster, as one client sees it under its lock."""

import inspect
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, Final, Self

from icontract import ViolationError

from hammer2_cluster.core.errors import NoQuorumError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.locking import unlock
from hammer2_cluster.original.modifying import modify
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.reference.arguments import bind
from hammer2_cluster.reference.contents import FILE_NAME, data_in
from hammer2_cluster.reference.operations import WRITING
from hammer2_cluster.reference.status import Decision, decision_of
from hammer2_cluster.reference.transaction import LockState, Transaction
from hammer2_cluster.store.files.directory import edit_inode
from hammer2_cluster.store.tree.inode_data import REGULAR_FILE, InodeData
from hammer2_spec.original.semantics import REPAIRED_2
from hammer2_spec.vocabulary import EMBEDDED_BYTES, OpFlag


class LockedFile:
    """The result of ``ReferenceCluster.lock``.

    As a context manager it unlocks and commits at the end of the block. If the block raises, the changes are discarded.
    """

    def __init__(self, transaction: Transaction, owner: object) -> None:
        self._owner: Final = owner  # a cluster is closed once nothing refers to it
        self._transaction: Final = transaction
        self.client: Final = transaction.client
        """The client that has asked for the lock."""
        self.shared: Final = transaction.shared
        """Whether the lock is shared, and so allows only reading."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if self.state not in (LockState.WAITING, LockState.HELD):
            return
        if error_type is None:
            self.unlock()
        else:
            self._transaction.cancel()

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
        """The original's ``hammer2_cluster_t``: the file's inode on each node. It is an argument for ``call``."""
        if self._transaction.cluster is None:
            raise self._not_locked("access")
        return self._transaction.cluster

    @property
    def focus(self) -> int | None:
        """The node that is read, by a vote of the members that are left. None without a quorum or without the lock."""
        return self._decision().focus

    @property
    def flags(self) -> tuple[str, ...]:
        """The names of the flags that the same vote sets."""
        return self._decision().flags

    @property
    def data(self) -> bytes:
        """The content at the focus. Raises NoQuorumError if there is none, and ViolationError without the lock."""
        self._require_lock("reading")
        focus = self.focus
        if focus is None:
            raise NoQuorumError("too few of the masters that were locked are left")
        return data_in(deref(deref(self.cluster.array[focus].chain).data))

    def modify(self, data: bytes) -> None:
        """Replace the content, with ``modify``, ``wdata`` and ``modsync``. It becomes durable at ``unlock``.

        Args:
            data: at most 512 bytes, which is the size that fits into the inode.

        Raises:
            ViolationError: the file is not locked, or its lock is shared.
            NoQuorumError: too few masters are left. The lock is released, and all its changes are discarded.
            WouldBlockError: a master that is needed is locked by another client. The effect is the same.
        """
        if not isinstance(data, bytes | bytearray):
            raise TypeError(f"data must be bytes, not {type(data).__name__}")
        if len(data) > EMBEDDED_BYTES:
            raise ValueError(f"data has {len(data)} bytes, and the file holds at most {EMBEDDED_BYTES}")
        self._check_contract_after_unlock(modify, 0)
        self._require_lock("modify", exclusive=True)
        inode = InodeData(type=REGULAR_FILE, op_flags=OpFlag.DIRECTDATA, size=len(data), name=FILE_NAME)
        self._transaction.perform(partial(edit_inode, self._transaction.on, self.cluster, inode, bytes(data)))

    def unlock(self) -> None:
        """Release the lock, or withdraw one that is waiting. Releasing an exclusive lock commits a new version.

        Raises:
            ViolationError: the file is not locked.
            UnknownOutcomeError: too few masters confirmed the commit. It takes effect as a whole or not at all.
        """
        if self.state is LockState.WAITING:
            self._transaction.cancel()
        else:
            self._check_contract_after_unlock(unlock)
            self._require_lock("unlock")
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
            ValueError: the arguments would damage the layer below the cluster.
            ViolationError: a contract is broken, or the operation writes and the lock is shared.
            KernelAssert: the original would panic here. KernelPanic and NullDereference mean the same.
        """
        bound = bind(operation, self._transaction.on, arguments, options)
        self._require_lock(operation.__name__, exclusive=operation in WRITING)

        async def command() -> object:
            result = operation(*bound.args, **bound.kwargs)
            return await result if inspect.iscoroutine(result) else result

        return self._transaction.perform(command)

    def _decision(self) -> Decision:
        if self.state is not LockState.HELD:
            return Decision(quorum=(), focus=None, flags=())
        return decision_of(self.cluster, self._transaction.on.semantics)

    def _check_contract_after_unlock(self, operation: Callable[..., Any], *arguments: object) -> None:
        """Call an operation on the released cluster, so that its own precondition raises the error."""
        if self.state is LockState.RELEASED and self._transaction.cluster is not None:
            on = Sequential(self._transaction.on.chains, REPAIRED_2)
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
