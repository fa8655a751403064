"""Long work that lets other threads and clients in: a copy runs in slices, and a read uses frozen views."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.deadline import pause
from hammer2_cluster.core.retry import FAIL
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.frozen_queue import FrozenDevice
from hammer2_cluster.storage.device.queued import QueuedDevice, wait_for_queues
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.store.api.client.nodes import Mode
from hammer2_cluster.store.api.client.operation import Turn
from hammer2_cluster.store.api.client.pacing import save_progress

Worked = Callable[[Engine[Inline]], None]
"""Called after each round of the resync workers."""


def volumes_on(devices: Sequence[Device | None], volumes: Mapping[int, Volume]) -> dict[int, Volume]:
    """Return readers of the volumes' present versions, on other devices."""
    return {
        node: Volume(device, replace(volume.header, sroot=bytearray(volume.header.sroot)), node)
        for node, volume in volumes.items()
        if (device := devices[node]) is not None
    }


@contextmanager
def frozen(turn: Turn, *, returns: bool = True) -> Iterator[list[Device | None]]:
    """Yield each node's present content for reading, outside the turn.

    The turn is kept if a node cannot freeze: one with an injected failure, or a single image.
    returns: whether to take a turn again afterwards.
    """
    devices = turn.connection.devices
    queues = {
        node: device for node, device in enumerate(devices) if isinstance(device, QueuedDevice) and device.can_freeze
    }
    if len(queues) < sum(device is not None for device in devices):
        yield devices
        return
    with ExitStack() as stack:
        views = {node: stack.enter_context(closing(FrozenDevice(queue))) for node, queue in queues.items()}
        turn.leave()
        yield [views.get(node) for node in range(len(devices))]
    if returns:
        turn.enter()


def await_queues(engine: Engine[Inline]) -> None:
    """Wait until the nodes have taken all that was written, or have failed. That needs no turn."""
    written = [queue.barrier() for queue in engine.queues.values() if not queue.problem]
    wait_for_queues(lambda: all(barrier.done() for barrier in written), engine.queues.values())


def catch_up(turn: Turn, worked: Worked = lambda _: None) -> None:
    """Copy the last version to every node that lacks it. Raises UnavailableError.

    One rule says who repairs a node: the client that holds the locks. It lends them out between two slices. Once
    another session has ended its copy that way, it lends them only at a checkpoint, and only after it has copied for as
    long as taking over took. So no further work is lost, and about half of the time goes into copying, however many
    clients write or repair. No client needs to know which of the two the others do.
    """
    connection = turn.connection
    taken_over_at = None
    for _ in range(2):  # the first round mounts new media, which the second records and fills
        connection.open_session()
        while not copy_in_slices(turn, worked, taken_over_at):
            connection.nodes.members()  # the wait for the locks is no part of taking over
            taken_over_at = host.now()
            connection.open_session()
        if taken_over_at is not None:
            taken_over_at = host.now()
    connection.engine.run(0, connection.engine.clients[0].session.leave_receipts, FAIL)


def copy_in_slices(turn: Turn, worked: Worked, taken_over_at: float | None = None) -> bool:
    """Run the resync workers to their end, and return False if the engine was dropped between two slices.

    taken_over_at: when this client began to take its copy back from another session, if it had to.
    """
    nodes = turn.connection.nodes
    engine = turn.connection.engine
    pause_seconds = timing.COPY_SLICE_SECONDS if nodes.mode is Mode.HEALING else 0
    began = taken_over_at
    turn.is_copying = True
    try:
        while not (_copy_briefly(engine, worked) if began is None else _copy_to_checkpoint(engine, worked, began)):
            turn.leave()
            await_queues(engine)
            pause(pause_seconds)
            turn.enter()
            if nodes.engine is not engine:
                return False
            if began is not None:
                began = host.now()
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


def _copy_to_checkpoint(engine: Engine[Inline], worked: Worked, began: float) -> bool:
    """Run the workers up to a checkpoint, and return whether they are done.

    They copy for at least as long as it took from ``began`` to the first block.
    """

    def copied() -> int:
        return sum(worker.progress.copied for worker in engine.watchers)

    before = copied()
    end = None
    for _ in engine.runner.rounds():
        worked(engine)
        if end is None and copied() != before:
            end = host.now() + max(timing.COPY_SLICE_SECONDS, host.now() - began)
        if end is not None and host.now() >= end:
            save_progress(engine)
            worked(engine)
            # A full node takes no checkpoint, so its copy has ended by now. Two clients would else repeat it in turn.
            return all(worker.is_idle for worker in engine.watchers)
    return True
