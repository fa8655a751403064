"""Long work that lets other threads and clients in: a copy runs in slices, and a read uses frozen views."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from typing import Final

from hammer2_cluster.api.nodes import Mode
from hammer2_cluster.api.operation import Turn
from hammer2_cluster.api.pacing import save_progress
from hammer2_cluster.core import host, timing
from hammer2_cluster.core.deadline import pause
from hammer2_cluster.core.retry import FAIL
from hammer2_cluster.device.device import Device
from hammer2_cluster.device.frozen_queue import FrozenDevice
from hammer2_cluster.device.queued import QueuedDevice, wait_for_queues
from hammer2_cluster.network.remote import LockLostError
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.store.promises import EPOCH_BITS
from hammer2_cluster.store.volume import Volume

VIEW_DROPPED: Final = "it could not be checked, because it has restarted or has dropped the view that was being read"

Worked = Callable[[Engine[Inline]], None]
"""Called after each round of the resync workers."""


def is_lost(device: Device | None) -> bool:
    """Return whether a frozen view has ended early. Its read errors are then no sign of damage."""
    return isinstance(device, FrozenDevice) and device.lost is not None


def dropped_views(devices: Sequence[Device | None]) -> list[int]:
    """Return the served nodes that answer, but no longer keep their frozen view. A new view may last."""
    views = {n: device for n, device in enumerate(devices) if isinstance(device, FrozenDevice)}
    return [n for n, view in views.items() if isinstance(view.lost, LockLostError)]


def volumes_on(devices: Sequence[Device | None], volumes: Mapping[int, Volume]) -> dict[int, Volume]:
    """Return readers of the volumes' present versions, on other devices."""
    return {
        n: Volume(device, replace(volume.header, sroot=bytearray(volume.header.sroot)), n)
        for n, volume in volumes.items()
        if (device := devices[n]) is not None
    }


@contextmanager
def frozen(turn: Turn, *, returns: bool = True) -> Iterator[list[Device | None]]:
    """Yield each node's present content for reading, outside the turn.

    The turn is kept if a node cannot freeze: one of protocol 1, one with an injected failure, or a single image.
    returns: whether to take a turn again afterwards.
    """
    devices = turn.connection.devices
    queues = {n: device for n, device in enumerate(devices) if isinstance(device, QueuedDevice) and device.can_freeze}
    if len(queues) < sum(device is not None for device in devices):
        yield devices
        return
    with ExitStack() as stack:
        views = {n: stack.enter_context(closing(FrozenDevice(queue))) for n, queue in queues.items()}
        turn.leave()
        yield [views.get(n) for n in range(len(devices))]
    if returns:
        turn.enter()


def await_queues(engine: Engine[Inline]) -> None:
    """Wait until the nodes have taken all that was written, or have failed. That needs no turn."""
    written = [queue.barrier() for queue in engine.queues.values() if not queue.problem]
    wait_for_queues(lambda: all(barrier.done() for barrier in written), engine.queues.values())


def catch_up(turn: Turn, worked: Worked = lambda _: None) -> None:
    """Copy the last version to every node that lacks it. Raises UnavailableError.

    A new session ends the copy of any other client, and not all of a copy's work survives that. So a copy that another
    has ended leaves the store to it, twice as long each time, until one of them has the time to finish. The healer
    begins with a longer rest, so that it gives way to a resync that a user waits for.
    """
    connection = turn.connection
    rest = timing.LOOK_SECONDS if connection.nodes.mode is Mode.HEALING else timing.COPY_SLICE_SECONDS
    was_ended = False
    for _ in range(2):  # the first round mounts new media, which the second records and fills
        while True:
            connection.open_session()
            own_tid = connection.confirmed_tid()
            if copy_in_slices(turn, worked, must_save=was_ended):
                break
            was_ended = True
            if _is_rival_copy(own_tid, connection.confirmed_tid()):
                turn.leave()
                pause(rest)
                rest = min(2 * rest, timing.REPAIR_PAUSE_SECONDS)
                turn.enter()
    connection.engine.run(0, connection.engine.clients[0].session.leave_receipts, FAIL)


def _is_rival_copy(own_tid: int, tid: int) -> bool:
    """Return whether the last version is that of a later session which has written no more than this copy's.

    The session of a copy writes nothing, or only the record of a new medium.
    """
    return tid > own_tid and tid % (1 << EPOCH_BITS) <= own_tid % (1 << EPOCH_BITS)


def copy_in_slices(turn: Turn, worked: Worked, *, must_save: bool = False) -> bool:
    """Run the resync workers to their end, and return False if the engine was dropped between two slices.

    must_save: end a slice only at a checkpoint, from which another engine can go on. That may take longer.
    """
    nodes = turn.connection.nodes
    engine = turn.connection.engine
    rest = timing.COPY_SLICE_SECONDS if nodes.mode is Mode.HEALING else 0
    copy_slice = _copy_to_checkpoint if must_save else _copy_briefly
    turn.is_copying = True
    try:
        while not copy_slice(engine, worked):
            turn.leave()
            await_queues(engine)
            pause(rest)
            turn.enter()
            if nodes.engine is not engine:
                return False
    finally:
        turn.is_copying = False
    return True


def _copy_briefly(engine: Engine[Inline], worked: Worked) -> bool:
    """Run the workers for a slice, and return whether they are done."""
    end = host.now() + timing.COPY_SLICE_SECONDS
    for _ in engine.runner.rounds():
        worked(engine)
        if host.now() >= end:
            save_progress(engine, timing.COPY_SLICE_SECONDS)
            worked(engine)
            return False
    return True


def _copy_to_checkpoint(engine: Engine[Inline], worked: Worked) -> bool:
    """The same, but copy something, and save it.

    After another client's write, they first compare the directories again. A slice copies for at least that long.
    """

    def copied() -> int:
        return sum(worker.progress.copied for worker in engine.watchers)

    began = host.now()
    before = copied()
    end = None
    for _ in engine.runner.rounds():
        worked(engine)
        if end is None and copied() != before:
            end = host.now() + max(timing.COPY_SLICE_SECONDS, host.now() - began)
        if end is not None and host.now() >= end:
            save_progress(engine)
            worked(engine)
            return False
    return True
