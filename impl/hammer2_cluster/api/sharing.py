"""Long work that lets other threads and clients in: a copy runs in slices, and a read uses frozen views."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from typing import Final

from hammer2_cluster.api import notes
from hammer2_cluster.api.connection import Connection
from hammer2_cluster.api.errors import DamagedError, NoQuorumError
from hammer2_cluster.api.pacing import save_progress
from hammer2_cluster.core import host
from hammer2_cluster.core.retry import FAIL
from hammer2_cluster.device.device import Device
from hammer2_cluster.device.frozen_queue import FrozenDevice
from hammer2_cluster.device.queued import QueuedDevice
from hammer2_cluster.filesystem.replicas import Copies, Replicas
from hammer2_cluster.filesystem.view import copy_file
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.store.volume import Volume

SLICE_SECONDS: Final = 0.15
"""A copy holds the store for about this long at a time."""


def is_lost(device: Device | None) -> bool:
    """Return whether a frozen view has ended early. Its read errors are then no sign of damage."""
    return isinstance(device, FrozenDevice) and device.lost is not None


def volumes_on(devices: Sequence[Device | None], volumes: Mapping[int, Volume]) -> dict[int, Volume]:
    """Return readers of the volumes' present versions, on other devices."""
    return {
        n: Volume(device, replace(it.header, sroot=bytearray(it.header.sroot)), n)
        for n, it in volumes.items()
        if (device := devices[n]) is not None
    }


class Sharing:
    """One long operation. It begins in its turn, with the nodes locked."""

    def __init__(
        self,
        connection: Connection,
        poll: Callable[[], None],
        leave: Callable[[], None] = lambda: None,
        enter: Callable[[], None] = lambda: None,
    ) -> None:
        """``leave`` gives up the turn and the locks, and ``enter`` waits for them again."""
        self.connection: Final = connection
        self.poll: Final = poll
        self.leave: Final = leave
        self.enter: Final = enter

    @contextmanager
    def frozen(self, *, returns: bool = True) -> Iterator[list[Device | None]]:
        """Yield each node's present content for reading, outside the turn.

        The turn is kept if a node cannot freeze: one of protocol 1, one with an injected failure, or a single image.
        returns: whether to take a turn again afterwards.
        """
        devices = self.connection.devices
        queues = {n: it for n, it in enumerate(devices) if isinstance(it, QueuedDevice) and it.can_freeze}
        with ExitStack() as stack:
            if len(queues) < sum(it is not None for it in devices):
                yield devices
                return
            views = {n: stack.enter_context(closing(FrozenDevice(it, self.poll))) for n, it in queues.items()}
            self.leave()
            yield [views.get(n) for n in range(len(devices))]
        if returns:
            self.enter()

    def download(self, file: Copies, tid: int, write: Callable[[bytes], object]) -> None:
        """Pass a file of version ``tid`` to ``write``, whatever others change meanwhile. It ends the operation."""
        connection = self.connection
        live = connection.volumes(tid)
        headers = volumes_on(connection.devices, {n: live[n] for n in file if n in live})
        with self.frozen(returns=False) as devices:
            volumes = volumes_on(devices, headers)
            views = {n: it.device for n, it in volumes.items() if isinstance(it.device, FrozenDevice)}
            for view in views.values():
                view.is_spare = lambda: sum(not it.lost for it in views.values()) > 1
            try:
                copy_file(Replicas.of(volumes, self.poll), {n: file[n] for n in file if n in volumes}, write)
            except DamagedError:
                if causes := [f"node {n}: {it.lost}" for n, it in views.items() if it.lost]:
                    raise NoQuorumError(f"no quorum: {'; '.join(causes)}") from None
                raise
            finally:
                errors = {n: it.unreadable for n, it in volumes.items() if it.unreadable and not is_lost(it.device)}
                connection.media.note(notes.UNREADABLE, errors)
                connection.warnings.update({n: f"had read errors: {why}" for n, why in errors.items()})
                connection.warnings.update({n: f"takes no part: {it.lost}" for n, it in views.items() if it.lost})

    def catch_up(self, worked: Callable[[Engine[Inline]], None] = lambda _: None, rest: float = 0) -> None:
        """Copy the last version to every node that lacks it. Raises UnavailableError.

        worked: called after each round of the workers. rest: the pause between two slices, in seconds.
        """
        connection = self.connection
        for _ in range(2):  # the first round mounts new media, which the second records and fills
            connection.open_session()
            engine = connection.engine
            try:
                while not self._copy_slice(engine, worked):
                    self.leave()
                    self.await_queues(engine)
                    host.current().sleep(rest)
                    self.enter()
                    if not connection.runs(engine):
                        connection.open_session()
                        engine = connection.engine
            finally:
                engine.waits_for_copies = False
        connection.engine.run(0, connection.engine.clients[0].session.leave_receipts, FAIL)

    def await_queues(self, engine: Engine[Inline]) -> None:
        """Wait until the nodes have taken the last slice, or have failed."""
        written = [queue.call(bool) for queue in engine.queues.values() if not queue.problem]
        while written := [it for it in written if not it.done()]:
            self.poll()
            host.current().wait(written, SLICE_SECONDS)
            for queue in engine.queues.values():
                queue.send()

    def _copy_slice(self, engine: Engine[Inline], worked: Callable[[Engine[Inline]], None]) -> bool:
        """Run the workers for a slice, and return whether they are done.

        After another client's write, they first compare the directories again. A slice copies for at least that long.
        """

        def copied() -> int:
            return sum(worker.progress.copied for worker in engine.watchers)

        began, before, end = host.now(), copied(), None
        engine.waits_for_copies = True
        for _ in engine.runner.rounds():
            worked(engine)
            if end is None and copied() != before:
                end = host.now() + max(SLICE_SECONDS, host.now() - began)
            if end is not None and host.now() >= end:
                save_progress(engine)
                worked(engine)
                return False
        return True
