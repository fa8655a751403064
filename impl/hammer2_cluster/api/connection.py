"""One client's engine on a store's media. After a failed operation it is discarded and rebuilt, as after a crash."""

from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from typing import Final

from hammer2_cluster.api import notes
from hammer2_cluster.api.errors import DamagedError, NoQuorumError, TimedOutError, UnknownOutcomeError
from hammer2_cluster.api.media import Media
from hammer2_cluster.core.retry import FAIL
from hammer2_cluster.device.device import Device, DeviceError, WriteError
from hammer2_cluster.filesystem.directory import UnavailableError, about, with_name
from hammer2_cluster.filesystem.filesystem import Filesystem
from hammer2_cluster.filesystem.view import View
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.failures import Cause
from hammer2_cluster.replication.scrub import scrub
from hammer2_cluster.replication.sessions import Unwritten
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.members import members_of
from hammer2_cluster.store.volume import Volume
from hammer2_cluster.store.volume_header import BadVolumeError, generations
from hammer2_spec.protocol.reading import quorum_answers
from hammer2_spec.semantics import REPAIRED_2, Semantics

Change = Callable[[Filesystem], Awaitable[None]]
_NOT_THE_DEVICE: Final = {cause.value for cause in Cause}
"""Reasons for which the protocol disables a node whose device has reported no error."""


def peek(device: Device, confirmed_tid: int, node: int = 0) -> Volume:
    """Return a volume for reading blocks, even if it is too damaged to mount. Raises BadVolumeError."""
    found = at_once(generations(device))
    volume = Volume(device, found.current(confirmed_tid), node)
    if not volume.header.generation:
        raise BadVolumeError("there is no super-root")
    volume.is_settled = not found.doubt
    return volume


class Connection:
    """The open media of a store. Not thread-safe."""

    def __init__(
        self, media: Media, semantics: Semantics = REPAIRED_2, *, read_only: bool = False, clients: int = 1
    ) -> None:
        """Open and lock the media. Raises StoreError."""
        self.media: Final = media
        self.read_only: Final = read_only
        self._semantics: Final = semantics
        self._clients: Final = clients
        self.poll: Callable[[], None] = lambda: None
        """Called often during long work. It raises to end the work."""
        self.patience = FAIL
        """Bounds the wait for locks in simulated ticks, if the engine has other clients."""
        self.warnings: Final[dict[int, str]] = {}
        """For nodes that an operation had to do without: the reason."""
        self._engine: Engine[Inline] | None = None
        self._stack: Final = ExitStack()
        self.reopen()

    def reopen(self) -> None:
        """Open the media again, to find nodes that have returned."""
        self.close()
        members = self._stack.enter_context(self.media.open())
        self._trouble = members.trouble
        self.devices = [None if why else device for device, _, why in zip(*members, strict=True)]

    def reset(self) -> None:
        """Drop everything in memory."""
        if self._engine is not None:
            engine, self._engine = self._engine, None
            engine.close()

    def close(self) -> None:
        """Release the media."""
        self.reset()
        self.devices = []
        self._stack.close()

    @property
    def engine(self) -> Engine[Inline]:
        """The engine, started if necessary. Raises NoQuorumError, DivergedError."""
        if not self.devices:
            self.reopen()
        if self._engine is None:
            self._engine = Engine(
                Inline(len(self.devices)),
                self.devices,
                clients=self._clients,
                trouble=self._trouble,
                semantics=self._semantics,
                must_settle=not self.read_only,
            )
        self._engine.runner.poll = self.poll
        return self._engine

    def confirmed_tid(self) -> int:
        """Return the highest tid that a medium has confirmed."""
        return at_once(members_of(self.devices)).confirmed_tid

    def scrub(self) -> int:
        """Rewrite damaged blocks from any image at hand, and return their number."""
        self.reset()
        confirmed, volumes = self.confirmed_tid(), []
        with self.media.old_devices() as old:
            for device in filter(None, (*self.devices, *old)):
                with suppress(BadVolumeError):
                    volumes.append(peek(device, confirmed))
            return at_once(scrub(volumes, self.poll))

    def _with_quorum(self, operation: Callable[[], None], *, may_scrub: bool = True) -> None:
        """Run an operation that has no effect if it fails. If damage cost the quorum, repair it and try once more."""
        try:
            operation()
        except UnavailableError as error:
            self.poll()  # a timeout is not a lost quorum
            if type(error) is not UnavailableError:
                raise
            volumes = self._engine.chains.volumes if self._engine else []
            damage = [with_name(it.name, it.unreadable) for it in volumes if it and it.unreadable.endswith("is wrong")]
            causes = self._causes() or str(error)
            self.take_notes()
            if may_scrub and (damage or not volumes) and self.scrub():
                self._with_quorum(operation, may_scrub=False)
            elif damage:
                raise DamagedError(f"too few masters can read the directory: {'; '.join(damage)}; run resync") from None
            else:
                raise NoQuorumError(f"no quorum: {causes}") from None

    def open_session(self) -> None:
        """Settle the last version on a majority, and record any new media. Raises UnavailableError."""

        def run() -> None:
            self.engine.run(0, self.engine.clients[0].session.record_replacements, self.patience)

        self._with_quorum(run)

    def view(self) -> View:
        """Return the last committed version. Raises UnavailableError."""
        self._with_quorum(self._await_quorum)
        setup, (state, _, tids) = self.engine.control.setup, self.engine.control.now
        tid = next(tids[node.durable_tid] for n, node in enumerate(state.nodes) if quorum_answers(setup, state, n))
        return View(self.volumes(tid), tid, self.poll)

    def _await_quorum(self) -> None:
        async def nothing() -> None:
            """Only pass the session's check that the version cannot be lost."""

        try:
            self.engine.read(0, nothing, self.patience)
        except UnavailableError as error:
            if type(error) is not UnavailableError or self._engine is None:
                raise
            # No session can open, so an unacknowledged version on a minority cannot win: a majority decides.
            self.reset()
            self.engine.failures.evidence = self.engine.failures.evidence._replace(newest=0)
            self.engine.read(0, nothing, self.patience)

    def volumes(self, tid: int) -> dict[int, Volume]:
        """Return the members' volumes. Those that have failed are read as of their media."""
        volumes = {}
        for n, volume in enumerate(self.engine.chains.volumes):
            if volume is not None:
                with suppress(BadVolumeError, DeviceError):
                    volumes[n] = peek(volume.device, tid, n) if volume.failed and volume.is_settled else volume
        return volumes

    def write(self, change: Change) -> None:
        """Commit a change. It may be run twice, and takes effect once. Raises ClusterError."""
        self._with_quorum(lambda: self._write(change))
        self.media.note(notes.CAUSES, self._left_out())

    def _write(self, change: Change) -> None:
        engine, is_made = self.engine, False

        async def make() -> None:
            nonlocal is_made
            await change(engine.clients[0].filesystem)
            is_made = True

        try:
            engine.write(0, make, self.patience)
        except (Unwritten, TimedOutError) as error:
            if is_made:
                why = self._causes() if isinstance(error, Unwritten) else error
                raise UnknownOutcomeError(f"unknown outcome, the change may still take effect: {why}") from None
            if isinstance(error, Unwritten):
                raise UnavailableError(str(error)) from None
            raise
        except KeyboardInterrupt:
            outcome = "while it was written: it is done as a whole, or not at all" if is_made else "nothing was changed"
            raise KeyboardInterrupt(outcome) from None

    def _left_out(self) -> dict[int, str]:
        """Return the nodes that are absent or have failed, and the masters that lag, with the reason."""
        if (engine := self._engine) is None:
            return {}
        state, _, tids = engine.control.now
        newest = max(node.durable_tid for node in state.nodes)
        reasons = {}
        for n, (node, volume) in enumerate(zip(state.nodes, engine.chains.volumes, strict=True)):
            if volume is None or engine.trouble[n]:
                reasons[n] = about(f"node {n}", engine.why(n))
            elif volume.failed and (volume.is_settled or not node.connected):
                reasons[n] = about(volume.name, volume.refused or volume.unreadable or volume.failed)
            elif n < engine.control.setup.masters and node.durable_tid != newest:
                reasons[n] = f"at tid {tids[node.durable_tid]}, not {tids[newest]}"
        return reasons

    def _causes(self) -> str:
        return "; ".join(f"node {n}: {why}" for n, why in self._left_out().items())

    def take_notes(self) -> None:
        """Update the warnings, and note failures for ``status``."""
        if (engine := self._engine) is None:
            return
        volumes = {n: it for n, it in enumerate(engine.chains.volumes) if it is not None}
        unreadable = {n: it.unreadable for n, it in volumes.items() if it.unreadable}
        failed = {n: str(it.failed) for n, it in volumes.items() if isinstance(it.failed, WriteError) and it.is_settled}
        self.warnings.clear()
        self.warnings.update({n: f"was not heard on everything: {why}" for n, why in unreadable.items()})
        for n, why in self._left_out().items():
            self.warnings[n] = f"{'was not written' if n in failed else 'takes no part'}: {why}"
        self.media.note(notes.UNREADABLE, unreadable)
        refusing = {n: why for n, why in failed.items() if why not in _NOT_THE_DEVICE and not volumes[n].refused}
        self.media.note(
            notes.UNWRITABLE, refusing, [n for n, it in enumerate(engine.control.state.nodes) if it.eligible]
        )
