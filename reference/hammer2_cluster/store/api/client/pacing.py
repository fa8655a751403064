"""Spread the resync of lagging nodes over many writes, so that no single write waits for a long copy.

Work is counted in steps, which keeps runs reproducible. On a network, where a step can be slow, time counts too.
"""

import math
from typing import Final

from hammer2_cluster.core import host, timing
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.errors import ClusterError, TimedOutError
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.client.nodes import Mode

STEPS_PER_WRITE: Final = 200
STEPS_PER_BLOCK: Final = 20
"""More than copying a block takes, so that slaves keep up with large files."""
STEPS_AT_CLOSE: Final = 20_000
_SKIPS_PER_STEP: Final = 10
"""A pass compares every entry of the directory, which is cheaper than a step."""
_CHECKED_BYTES_PER_STEP: Final = 1 << 14
"""Checking a large block on another node takes one round, and about as long as some steps of a copy."""
_DONE: Final = object()


def save_progress(engine: Engine[Inline], seconds: float = math.inf) -> None:
    """Run the workers until another client could continue their copies, or for about so many seconds.

    The blocks that only snapshots have get no checkpoint, so without a limit their copy runs to its end.
    """
    end = host.now() + seconds
    for worker in engine.watchers:
        worker.ask_for_checkpoint(True)
    for _ in engine.runner.rounds():
        if host.now() >= end or not any(worker.has_unsaved_work for worker in engine.watchers):
            break
    for worker in engine.watchers:
        worker.ask_for_checkpoint(False)


class Pacer:
    """The budget of the resync workers."""

    def __init__(self) -> None:
        """Start without debt."""
        self._debt = 0.0
        self.has_deferred_work = False

    def catch_up(self, engine: Engine[Inline], steps: int, seconds: float = math.inf) -> None:
        """Run the workers until they are done, or have used these limits. An overrun is charged to later calls."""

        def further_steps() -> float:
            return sum(
                worker.progress.skipped / _SKIPS_PER_STEP + worker.checked_bytes / _CHECKED_BYTES_PER_STEP
                for worker in engine.watchers
            )

        steps_left = steps - self._debt
        end = host.now() + seconds
        rounds = engine.runner.rounds()
        self.has_deferred_work = True
        while steps_left > 0 and self.has_deferred_work and host.now() < end:
            before = further_steps()
            self.has_deferred_work = next(rounds, _DONE) is not _DONE
            steps_left -= 1 + max(0, further_steps() - before)
        self._debt = max(0, -steps_left)


class AutoResync:
    """The copying that a client does in its own turns: a little after each write, and more when it closes."""

    def __init__(self, connection: Connection) -> None:
        """Start with nothing to copy."""
        self._connection: Final = connection
        self._pacer: Final = Pacer()

    def after_write(self, blocks: int) -> None:
        """Copy a little more than a write of so many blocks has added."""
        self._catch_up(STEPS_PER_WRITE + STEPS_PER_BLOCK * blocks, ClusterError)

    def _catch_up(self, steps: int, tolerated: type[ClusterError]) -> None:
        is_remote = self._connection.nodes.has_remote_nodes
        try:
            engine = self._connection.engine
            self._pacer.catch_up(engine, steps, steps * timing.COPY_STEP_SECONDS if is_remote else math.inf)
            if self._pacer.has_deferred_work and is_remote:
                save_progress(engine, timing.COPY_SLICE_SECONDS)
        except tolerated:  # the write is acknowledged; the next one resumes the copy from its checkpoint
            self._connection.diagnosis.take_notes()
            self._connection.nodes.unmount()

    def finish(self) -> None:
        """Before closing, go on with an unfinished copy, and warn if it stays unfinished. Raises ClusterError."""
        if not self._pacer.has_deferred_work or not self._connection.nodes.is_open:
            return
        connection = self._connection
        connection.begin(Mode.USUAL)  # closing ends it
        connection.open_session()  # another client may have ended the last one
        self._catch_up(STEPS_AT_CLOSE, TimedOutError)
        connection.diagnosis.take_notes()
        if self._pacer.has_deferred_work:
            engine = connection.engine
            save_progress(engine, timing.COPY_SLICE_SECONDS)
            behind = [node for node, worker in enumerate(engine.watchers) if worker.is_at_work]
            connection.diagnosis.left_behind({node: engine.why(node) for node in behind})
