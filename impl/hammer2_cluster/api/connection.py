"""One client's engine on a store's media. After a failed operation it is discarded and rebuilt, as after a crash."""

import logging
from collections.abc import Awaitable, Callable, Hashable, Iterable, Iterator
from concurrent.futures import Future
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import Final

from hammer2_cluster.api import notes
from hammer2_cluster.api.errors import DamagedError, NoQuorumError, TimedOutError, UnknownOutcomeError
from hammer2_cluster.api.media import Media, Opened
from hammer2_cluster.core import host
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.retry import FAIL
from hammer2_cluster.device.device import BusyError, Device, DeviceError, DisconnectedError, WriteError
from hammer2_cluster.device.queued import LATE_SECONDS, QueuedDevice
from hammer2_cluster.filesystem.directory import UnavailableError, about, with_name
from hammer2_cluster.filesystem.filesystem import Filesystem
from hammer2_cluster.filesystem.view import View
from hammer2_cluster.network.turns import Turns
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.failures import DisabledError
from hammer2_cluster.replication.scrub import scrub
from hammer2_cluster.replication.sessions import Unwritten
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.members import Members, members_of
from hammer2_cluster.store.volume import Volume
from hammer2_cluster.store.volume_header import BadVolumeError, generations
from hammer2_spec.protocol.reading import quorum_answers
from hammer2_spec.protocol.state import Setup, State, majority
from hammer2_spec.semantics import REPAIRED_2, Semantics

Change = Callable[[Filesystem], Awaitable[None]]
FOLLOW_SECONDS: Final = 1.0
"""How often a connection without failed nodes looks for new addresses, keys and images."""
_LOG: Final = logging.getLogger(__name__)


def peek(device: Device, confirmed_tid: int, node: int = 0) -> Volume:
    """Return a volume for reading blocks, even if it is too damaged to mount. Raises BadVolumeError."""
    found = at_once(generations(device))
    volume = Volume(device, found.current(confirmed_tid), node)
    if not volume.header.generation:
        raise BadVolumeError("there is no super-root")
    volume.is_settled = not found.doubt
    return volume


def _agreed_tid(setup: Setup, state: State) -> int | None:
    """Return the control state's number for the version that a quorum holds, if any."""
    return next((node.durable_tid for n, node in enumerate(state.nodes) if quorum_answers(setup, state, n)), None)


def _has_failed_to_write(volume: Volume) -> bool:
    return isinstance(volume.failed, WriteError) and volume.is_settled


def _disk_errors(volumes: dict[int, Volume]) -> dict[int, str]:
    """Return the errors of the devices that have refused a write."""
    failed = {n: it for n, it in volumes.items() if _has_failed_to_write(it)}
    return {n: str(it.failed) for n, it in failed.items() if not (isinstance(it.failed, DisabledError) or it.refused)}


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
        self._opened: Opened | None = None
        self._members: Members | None = None
        self._queues: dict[int, QueuedDevice] = {}
        self._turns = Turns({})
        self._probes: Final[dict[int, Future[object]]] = {}
        self._holders: list[int] = []
        """The nodes that had the version of the operation's last view."""
        self._write_errors: dict[int, str] = {}
        """The last write error of each node that has not been written since. It outlives the engine that met it."""
        self._noted: object = None
        """The last notes of this engine, which need not be stored again."""
        self._writes_through = self._needs_all = False
        self._fingerprint: Hashable = None
        self._followed_at = 0.0
        self.reopen()

    def reopen(self) -> None:
        """Open the media again, to find nodes that have returned."""
        self._close()
        self._fingerprint, self._followed_at = self.media.fingerprint(), host.now()
        self._opened = opened = self._stack.enter_context(self.media.open())
        self._queues = opened.queues()
        self._turns = Turns(self._queues)
        for queue in self._queues.values():
            queue.writes_through, queue.poll = self._writes_through, lambda: self.poll()  # noqa: PLW0108 - it changes
        if not self._turns.remote:
            self._members = opened.members()

    def _has_moved(self) -> bool:
        """Return whether the store now names other addresses, keys or images than those that are open."""
        self._followed_at = host.now()
        return self.media.fingerprint() != self._fingerprint

    def _failed(self) -> list[int]:
        return [n for n, queue in self._queues.items() if queue.problem]

    def _lacks_devices(self) -> bool:
        return self._opened is None or self._opened.present() < len(self._opened.devices)

    def remount(self, nodes: Iterable[int] | None = None) -> None:
        """For a repair: mount anew, and try these nodes again if they have failed; by default all."""
        self._write_errors.clear()
        wanted = {*(range(len(self._opened.devices) if self._opened else 0) if nodes is None else nodes)}
        missing = {n for n, it in enumerate(self._opened.devices if self._opened else ()) if it is None}
        if self._opened is None or wanted & missing or self._has_moved() or self.media.has_replaced_device():
            self.reopen()
        else:
            self._remount(wanted.intersection(self._failed()))

    def busy_images(self) -> dict[int, QueuedDevice]:
        """Return the queues of the local images that have work left. Any thread may call this."""
        return {n: it for n, it in self._queues.items() if it.backlog and n not in self._turns.remote}

    def readmit_slow_nodes(self) -> None:
        """For a repair: mount anew if an operation in between has evicted a node only for being slow."""
        if slow := [n for n in self._failed() if not self._queues[n].has_lost_writes]:
            self._remount(slow)

    def reset(self) -> None:
        """Drop the engine and the cached blocks."""
        self._noted = None
        if self._engine is not None:
            engine, self._engine = self._engine, None
            engine.close()
            for n, queue in self._queues.items():
                queue.is_spare = partial(self._can_mount_without, engine.control.setup, n)
        for queue in self._queues.values():
            queue.drop_cache()

    def _can_mount_without(self, setup: Setup, node: int) -> bool:
        """Return whether the other masters are a majority. If they prove too few, ``_with_quorum`` waits for all."""
        return sum(n < setup.masters for n in self._queues.keys() - {node, *self._failed()}) >= majority(setup)

    def settle(self, *, briefly: bool = False) -> None:
        """Let lagging nodes write their queues. Unless ``briefly``, one that makes no progress is evicted."""
        for queue in self._queues.values():
            seconds = LATE_SECONDS if briefly or queue.problem else self.media.timeouts.answer
            if not queue.drain(seconds) and not briefly:
                queue.evict(f"did not answer within {seconds:g} s")

    def close(self) -> None:
        """Release the media. A node whose queued writes cannot be completed gets a warning."""
        usable = {n: queue for n, queue in self._queues.items() if queue.backlog and not queue.problem}
        self._close(lambda: self.left_behind({n: str(it.problem) for n, it in usable.items() if it.problem}))

    def left_behind(self, causes: dict[int, str]) -> None:
        """Warn of nodes that will lack the last version after ``close``."""
        self.warnings.update({n: f"was left behind: {why}" for n, why in causes.items()})
        for n, why in causes.items():
            _LOG.warning("node %d was left behind: %s", n, why)

    def _close(self, settled: Callable[[], None] = lambda: None) -> None:
        self.reset()
        try:
            self._turns.release()
            self.settle()
            settled()
        finally:
            self._opened = self._members = None
            self._queues, self._turns = {}, Turns({})
            self._probes.clear()
            self._stack.close()

    @contextmanager
    def writing_through(self) -> Iterator[None]:
        """Bypass the caches and wait for every node, so that a repair judges the media themselves."""
        before = self._writes_through
        self._write_through(True)
        try:
            yield
        finally:
            self._write_through(before)

    def _write_through(self, is_on: bool) -> None:
        self._writes_through = is_on
        for queue in self._queues.values():
            queue.writes_through = is_on

    @contextmanager
    def operation(self) -> Iterator[None]:
        """Hold the remote nodes' locks. The engine is rebuilt if another client has written, or a node has returned."""
        self._holders = []
        try:
            is_time = host.now() > self._followed_at + FOLLOW_SECONDS or self._lacks_devices() or self._failed()
            if is_time and self._has_moved():
                self.reopen()
            elif returned := [n for n in self._queues if self._has_returned(n)]:
                self._remount(returned)
            elif self._turns.remote and not (self._engine and self._turns.keep(*self._voters(self._engine), self.poll)):
                self._remount(())
            yield
        finally:
            self._needs_all = False
            self._turns.release()

    def _voters(self, engine: Engine[Inline]) -> tuple[list[int], int]:
        """Return the masters that are mounted and usable, and how many form a majority."""
        setup, failed = engine.control.setup, self._failed()
        return [n for n in range(setup.masters) if engine.failures.is_mounted(n) and n not in failed], majority(setup)

    def _has_returned(self, n: int) -> bool:
        """Probe a failed node in the background, and return whether it has answered."""
        queue = self._queues[n]
        if (probe := self._probes.get(n)) is None:
            if queue.may_resume():
                remote = self._turns.remote.get(n)
                self._probes[n] = queue.call(remote.hello if remote else lambda: at_once(queue.below.sync()))
            return False
        return probe.done() and self._probes.pop(n).exception() is None and queue.problem is not None

    def _remount(self, returned: Iterable[int]) -> None:
        self.reset()
        self._members = None
        for n in returned:
            self._queues[n].resume()

    def require_quorum(self) -> None:
        """Raise NoQuorumError if every node with the viewed version has dropped out, which would look like damage."""
        if self._holders and all(n in self._queues and self._queues[n].problem for n in self._holders):
            raise NoQuorumError(f"no quorum: {self._causes()}")

    def members(self) -> Members:
        """Return the nodes that belong to the store, after locking the remote ones."""
        if self._opened is None:
            self.reopen()
        if self._members is None:
            opened = deref(self._opened)
            local = opened.present() - len(self._turns.remote)
            self._turns.take(len(opened.devices), local, self.poll, patient=self._writes_through)
            self._members = opened.members()
        return self._members

    @property
    def devices(self) -> list[Device | None]:
        """The device of each node, or None if the node takes no part."""
        return [None if why else device for device, _, why in zip(*self.members(), strict=True)]

    @property
    def engine(self) -> Engine[Inline]:
        """The engine, started if necessary. Raises NoQuorumError, DivergedError."""
        if self._engine is None:
            devices = self.devices
            self._engine = Engine(
                Inline(len(devices)),
                devices,
                clients=self._clients,
                trouble=self.members().trouble,
                semantics=self._semantics,
                must_settle=not self.read_only,
            )
            self._engine.failures.resumes_queues = False
        self._engine.runner.poll = self.poll
        return self._engine

    def runs(self, engine: Engine[Inline]) -> bool:
        """Return whether an engine is still this connection's."""
        return self._engine is engine

    @property
    def has_other_clients(self) -> bool:
        """Whether another client may write between two operations, which discards this one's engine."""
        return bool(self._turns.remote)

    @property
    def may_need_healing(self) -> bool:
        """Whether a node can fall behind and return while this connection can write. One node cannot (C08)."""
        found = [] if self.has_other_clients else self.members().found
        is_alone = len(found) == 1 and found[0] is not None  # only its header tells that no image is missing
        return self.media.is_shared and not self.read_only and not is_alone

    def confirmed_tid(self) -> int:
        """Return the highest tid that a medium has confirmed."""
        return at_once(members_of(self.devices)).confirmed_tid

    def scrub(self, count: Callable[[int], None] = lambda _: None) -> int:
        """Rewrite damaged blocks from any image at hand, and return their number.

        ``count`` gets the node of each block. Replaced images are numbered after the nodes.
        """
        self.reset()
        confirmed, volumes = self.confirmed_tid(), dict[int, Volume]()
        with self.media.old_devices() as old:
            for n, device in enumerate((*self.devices, *old)):
                with suppress(BadVolumeError):
                    volumes |= {n: peek(device, confirmed)} if device else {}
            return at_once(scrub([*volumes.values()], self.poll, lambda k: count([*volumes][k])))

    def _with_quorum(self, operation: Callable[[], None], *, may_scrub: bool = True) -> None:
        """Run an operation that has no effect if it fails. If damage cost the quorum, repair it and try once more."""
        try:
            operation()
        except UnavailableError as error:
            self.poll()  # a timeout is not a lost quorum
            if type(error) is not UnavailableError:
                raise
            volumes = self._engine.chains.volumes if self._engine else []
            damage = [with_name(it.name, it.unreadable) for it in volumes if it and it.has_bad_check_code]
            causes = self._causes() or str(error)
            self.take_notes()
            if not self._needs_all and ((has_moved := self._has_moved()) or self._failed()):
                self._needs_all = True  # an evicted node may be needed now, and one that cannot write can still be read
                if has_moved:
                    self.reopen()
                else:
                    self._remount(self._failed())
                with self.writing_through():
                    self._with_quorum(operation, may_scrub=may_scrub)
            elif may_scrub and (damage or not volumes) and self.scrub():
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
        tid = tids[deref(_agreed_tid(setup, state))]
        self._holders = [n for n, node in enumerate(state.nodes) if node.connected and tids[node.durable_tid] == tid]
        return View(self.volumes(tid), tid, self.poll)

    def base(self) -> int:
        """During a change: return the tid of the version that it builds on."""
        state, _, tids = self.engine.control.now
        return tids[state.clients[0].prior_tid]

    def _await_quorum(self) -> None:
        async def nothing() -> None:
            """Only pass the session's check that the version cannot be lost."""

        try:
            self.engine.read(0, nothing, self.patience)
        except UnavailableError as error:
            if type(error) is not UnavailableError or self._engine is None:
                raise
            # No session can open, so an unacknowledged version on a minority cannot win: a majority decides.
            self._write_errors |= _disk_errors(self._reached(self._engine))
            self.reset()
            self.engine.failures.evidence = self.engine.failures.evidence._replace(newest=0)
            self.engine.read(0, nothing, self.patience)
        if _agreed_tid(self.engine.control.setup, self.engine.control.state) is None:
            raise UnavailableError("a node failed during the read")  # a queued write can fail at any time

    def volumes(self, tid: int) -> dict[int, Volume]:
        """Return the members' volumes. Those that have failed are read as of their media."""
        volumes = {}
        for n, volume in enumerate(self.engine.chains.volumes):
            if volume is not None and not (n in self._queues and self._queues[n].problem):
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
            outcome = (
                "during the commit: the change takes effect as a whole, or not at all"
                if is_made
                else "nothing was changed"
            )
            raise KeyboardInterrupt(outcome) from None

    def _left_out(self) -> dict[int, str]:
        """Return the nodes that are absent or have failed, and the masters at another version, with the reason."""
        if (engine := self._engine) is None:
            return {}
        state, _, tids = engine.control.now
        if (current := _agreed_tid(engine.control.setup, state)) is None:
            current = max(node.durable_tid for node in state.nodes)
        reasons = {}
        for n, (node, volume) in enumerate(zip(state.nodes, engine.chains.volumes, strict=True)):
            if volume is None or engine.trouble[n]:
                reasons[n] = about(f"node {n}", engine.why(n))
            elif n in self._queues and (problem := self._queues[n].problem):
                reasons[n] = str(problem)
            elif volume.failed and (volume.is_settled or not node.connected):
                reasons[n] = about(volume.name, volume.refused or volume.unreadable or volume.failed)
            elif n < engine.control.setup.masters and node.durable_tid != current:
                why = ": no majority has its version" if node.durable_tid > current else ""
                reasons[n] = f"at tid {tids[node.durable_tid]}, not {tids[current]}{why}"
        return reasons

    def _causes(self) -> str:
        return "; ".join(f"node {n}: {why}" for n, why in self._left_out().items())

    def _reached(self, engine: Engine[Inline]) -> dict[int, Volume]:
        """Return the volumes whose errors are those of their disks, not of a connection."""
        engine.failures.evict_failed_queues()
        cut_off = {n for n, it in self._queues.items() if isinstance(it.problem, DisconnectedError | BusyError)}
        return {n: it for n, it in enumerate(engine.chains.volumes) if it is not None and n not in cut_off}

    def take_notes(self) -> None:
        """Update the warnings, and note failures for ``status``."""
        if (engine := self._engine) is None:
            return
        volumes = self._reached(engine)
        unreadable = {n: it.unreadable for n, it in volumes.items() if it.unreadable}
        refusing = _disk_errors(volumes)
        written = [n for n, it in enumerate(engine.control.state.nodes) if it.eligible]
        self._write_errors = {n: why for n, why in self._write_errors.items() if n not in written} | refusing
        self.warnings.clear()
        self.warnings.update({n: f"was not written: {why}" for n, why in self._write_errors.items()})
        self.warnings.update({n: f"had read errors: {why}" for n, why in unreadable.items()})
        for n, why in self._left_out().items():
            has_failed = n in volumes and _has_failed_to_write(volumes[n])
            self.warnings[n] = f"{'was not written' if has_failed else 'takes no part'}: {why}"
        if (noted := (unreadable, refusing, written)) != self._noted:
            self._noted = noted
            self.media.note(notes.UNREADABLE, unreadable)
            self.media.note(notes.UNWRITABLE, refusing, written)
