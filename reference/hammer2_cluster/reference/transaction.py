"""One client's way from lock to unlock.

The operations are coroutines, and a write lives inside one call of its session. So a transaction is a coroutine too: it
locks an inode, runs one command after another, and unlocks. Between two commands it stays suspended with its locks
held, while the caller takes other steps.
"""

from collections.abc import Awaitable, Callable
from enum import Enum, StrEnum, auto
from typing import Any, Final, cast

from hammer2_cluster.core.errors import NoSpaceError, UnavailableError
from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.core.outcomes import Fatal, deref
from hammer2_cluster.core.retry import FAIL, Cancelled
from hammer2_cluster.original.data import rdata
from hammer2_cluster.original.locking import unlock
from hammer2_cluster.original.lookups import lookup, lookup_done
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.reference.contents import FILE_NAME
from hammer2_cluster.reference.edits import Edits
from hammer2_cluster.reference.filesystem import name_of, ranges_of
from hammer2_cluster.reference.stepping import CALLER, SteppedEngine
from hammer2_cluster.replication.errors import ClusterError, NoQuorumError, NotFoundError, UnknownOutcomeError
from hammer2_cluster.replication.session.opening import NoRoomForSessionError
from hammer2_cluster.replication.session.sessions import LOST, Unwritten
from hammer2_cluster.storage.device.device import FullError
from hammer2_cluster.storage.files.directory import lock_again, must_have_answered, shown, trusted
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_models.replication.protocol.state import majority
from hammer2_spec.vocabulary import Lookup

type Command[Result] = Callable[[], Awaitable[Result]]


class WouldBlockError(ClusterError):
    """The call would have to wait for another client or for a resync. Its lock is released, and no data was changed."""


class RestartedError(ClusterError):
    """``ReferenceCluster.restart`` or an interrupt has ended the lock, and discarded its changes."""


class Target(Enum):
    """The inode that a transaction locks."""

    FILE = auto()
    DIRECTORY = auto()


class LockState(StrEnum):
    """The life of a lock."""

    WAITING = "waiting"
    """It is queued. A later step grants it, or makes it fail."""
    HELD = "held"
    RELEASED = "released"
    FAILED = "failed"
    """An error has ended it."""


async def _nothing() -> None:
    """Do nothing."""


def _is_full(volume: Volume) -> bool:
    return isinstance(volume.refused or volume.failed, FullError)


class Transaction:
    """A lock on an inode, and for an exclusive one the write that its release commits."""

    def __init__(self, engine: SteppedEngine, client: int, target: Target, *, shared: bool) -> None:
        """Start to lock the target. The engine's next step goes as far as it can."""
        self.engine: Final = engine
        self.client: Final = client
        self.shared: Final = shared
        self.on: Final = engine.clients[client].on
        self.filesystem = engine.clients[client].filesystem
        self.target: Final = target
        self.lookup_flags: Final = Lookup.ALWAYS | Lookup.SHARED if shared else Lookup.ALWAYS
        self.state = LockState.WAITING
        self.cluster: Cluster | None = None
        """The target's inode on all nodes, once it is locked."""
        self.error: Exception | None = None
        self.edits: Final = Edits(engine, client, shared=shared)
        self._command: Command[Any] | None = None
        self._result: Any = None
        engine.runner.start(client, self._run())

    # ---- for the caller

    @property
    def is_open(self) -> bool:
        """Whether the lock is waiting or held."""
        return self.state in (LockState.WAITING, LockState.HELD)

    def perform[Result](self, command: Command[Result], *, uses_tables: bool = True) -> Result:
        """Run a command under the lock, and return its result. Its error ends the transaction, and is raised."""

        async def checked() -> Result:
            self.edits.require_valid_blocks(uses_tables=uses_tables)
            return await command()

        self.engine.require_no_step()
        with self.engine.interruptible():
            volumes = [] if self.shared else self._writing_masters()
            self._command = checked
            self.engine.step()
            if isinstance(self.error, NoQuorumError):
                self._blame_full_disks(volumes)
            if self._command is not None:
                self.refuse_to_wait()
            self.raise_error()
        return cast("Result", self._result)

    def require_space(self) -> None:
        """End the transaction, and raise NoSpaceError, if full disks have cost it its quorum."""
        engine = self.engine
        full = [node for node, root in engine.roots().items() if root.volume.refused]
        if full and len(engine.writing_nodes(self.client)) < majority(engine.control.setup):
            self.cancel(NoSpaceError(f"the disks of nodes {full} are full, so the lock commits nothing"))
            self.raise_error()

    def refuse_to_wait(self) -> None:
        """End the transaction, and raise WouldBlockError or the error that has ended it before."""
        self.cancel(WouldBlockError(f"client {self.client} would wait for a chain that another client has locked"))
        self.raise_error()

    def _check_edits(self) -> None:
        """Raise ViolationError if a flush would lose an edit, or store it on only some of the nodes."""

        async def check() -> None:
            self.edits.require_all_on_all_nodes()

        with self.engine.interruptible():
            self.perform(_nothing)  # no forbidden edit may reach a node
            self.engine.deliver_edits(self.client)
            self.perform(check)

    def release(self) -> None:
        """Unlock the target, and commit the write. Raises UnknownOutcomeError, NoSpaceError or ViolationError."""
        self._check_edits()
        with self.engine.interruptible():
            volumes = self._writing_masters()
            self.state = LockState.RELEASED
            self.engine.step()
            self._stop(UnknownOutcomeError("the commit would wait for another client's lock; the outcome is unknown"))
            late = [volume for volume in volumes if self.engine.runner.nodes[volume.hmp].owes]
            if self.error and all(volume in late or _is_full(volume) for volume in volumes):  # so none has stored it
                self._blame_full_disks(volumes)
            if self.engine.owes_readmission:
                self.engine.readmit_masters(self.client)
            self.raise_error()

    def _writing_masters(self) -> list[Volume]:
        nodes = self.engine.writing_nodes(self.client)
        return [self.engine.failures.root(node).volume for node in nodes if node < self.engine.control.setup.masters]

    def _blame_full_disks(self, volumes: list[Volume]) -> None:
        """Replace the error of a write that has left no trace, if too few of these masters have had space for it."""
        full = [volume for volume in volumes if _is_full(volume)]
        if full and len(volumes) - len(full) < majority(self.engine.control.setup):
            self.error = NoSpaceError(f"{full[0].refused or full[0].failed}; the lock commits nothing")
            self.engine.readmit_masters(self.client)

    def cancel(self, reason: Exception | None = None) -> None:
        """End the transaction without a commit, and bring back the masters that have discarded its changes."""
        self.engine.require_no_step()
        with self.engine.interruptible():
            self._stop(reason)
            if self.engine.owes_readmission or (self.cluster is not None and not self.shared):
                self.engine.readmit_masters(self.client)

    def note_restart(self, cause: str) -> None:
        """Fail, unless the transaction has ended. The engine is about to be closed."""
        if self.is_open:
            self.error = RestartedError(f"client {self.client} was {cause}")
        elif not self.engine.runner.has_ended(self.client) and self.error is None:
            self.error = UnknownOutcomeError(f"client {self.client} was {cause} in its unlock; the outcome is unknown")
        if self.error is not None:
            self.state = LockState.FAILED

    def _stop(self, reason: Exception | None) -> None:
        if not self.engine.runner.has_ended(self.client):
            self.error = reason
            self.engine.runner.cancel(self.client)
            self.engine.step()

    def raise_error(self) -> None:
        """Raise the error that has ended the transaction, if any."""
        if self.error is not None:
            raise self.error

    # ---- in the engine

    async def _run(self) -> None:
        session = self.engine.clients[self.client].session
        try:
            await self.engine.line_up(self.client, shared=self.shared)
            await self.on.perform(self._read if self.shared else session.writing(self._hold), LOST, FAIL)
        except Cancelled, GeneratorExit:  # the second one comes from closing the cluster
            self.state = LockState.RELEASED if self.error is None else LockState.FAILED
        except ordinary(Exception) as error:  # the caller gets it from raise_error
            self.error = self._public_error(error)
            self.state = LockState.FAILED
        finally:
            self.engine.control.queue.leave(self.client)

    def _public_error(self, error: Exception) -> Exception:
        """Return the error of the API that stands for one of the session. Only a release commits any change."""
        if isinstance(error, Unwritten) and self.state is LockState.RELEASED:
            return UnknownOutcomeError(*error.args)
        if isinstance(error, Unwritten):  # only the empty version after another error is in doubt
            return NoQuorumError("too few masters are connected and in sync, and the lock has changed nothing")
        if isinstance(error, NoRoomForSessionError):
            return NoSpaceError(*error.args)
        if isinstance(error, UnavailableError):
            return NoQuorumError(*error.args)
        if isinstance(error, Fatal):
            error.add_note("In a kernel, the original would crash here.")
        return error

    async def _read(self) -> None:
        """Hold the lock after the client's turn has ended, so that several clients can share it.

        No write can slip in between: the request for the directory's lock reaches the nodes before another client runs.
        """
        await self.engine.clients[self.client].session.read(_nothing)  # the present version can no longer be lost then
        held_before = self.on.held()
        await self._hold()
        self.on.release_since(held_before)  # the clusters that commands have left locked

    async def _hold(self) -> None:
        root, self.filesystem = await self.engine.directory_of(self.client)
        cluster = self.cluster = await self._lock_target(root)
        self.state = LockState.HELD
        self.engine.observers.append(self.edits)
        try:
            await self._run_commands(cluster)
        except Exception:
            self.edits.undo()
            raise
        finally:
            self.engine.observers.remove(self.edits)
        await unlock(self.on, cluster)

    async def _run_commands(self, cluster: Cluster) -> None:
        def has_work() -> bool:
            return self._command is not None or self.state is not LockState.HELD or self._needs_attention(cluster)

        while self.state is LockState.HELD:
            await self.on.wait(has_work, CALLER)
            await self._attend_to(cluster)
            if self._command is not None:
                self._result = await self._command()
                self._command = None

    def _needs_attention(self, _cluster: Cluster, /) -> bool:
        """Return whether the lock has work of its own between two commands. Only a read-only one ever has."""
        return False

    async def _attend_to(self, _cluster: Cluster, /) -> None:
        """Do that work, if there is any."""

    async def _lock_target(self, root: Cluster) -> Cluster:
        directory = await lock_again(self.on, root, self.lookup_flags)
        if self.target is Target.DIRECTORY:
            return directory
        return await self._lock_entry(root, directory, FILE_NAME, self.lookup_flags)

    async def _lock_entry(self, root: Cluster, directory: Cluster, name: bytes, flags: int) -> Cluster:
        """Lock the entry that is listed by a name, and release the directory. Others may have its first keys."""
        for first, last in ranges_of(name):
            key = first
            while key <= last:
                entry, _ = await lookup(self.on, directory, 0, key, last, flags)
                if entry is None:
                    break
                bref = deref(trusted(entry).focus).bref
                await self._load(root, entry)
                if name_of(rdata(trusted(entry))) == name:
                    await lookup_done(self.on, directory)
                    return entry
                key = bref.key + (1 << bref.keybits)
                await unlock(self.on, entry)
            must_have_answered(directory)
        raise NotFoundError(f"there is no {shown(name)}; if it was deleted or renamed, use lock_directory")

    async def _load(self, _root: Cluster, _entry: Cluster, /) -> None:
        """Give an entry a focus with data, if its lookup has not."""
