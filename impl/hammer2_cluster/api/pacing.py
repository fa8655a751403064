"""Spread the resync of lagging nodes over many writes, so that no single write waits for a long copy.

Work is counted in steps, which keeps runs reproducible. On a network, where a step can be slow, time counts too.
"""

import math
from itertools import islice
from typing import Final

from hammer2_cluster.core import host
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.runners.inline import Inline

STEPS_PER_WRITE: Final = 200
STEPS_PER_BLOCK: Final = 20
"""More than copying a block takes, so that slaves keep up with large files."""
SECONDS_PER_STEP: Final = 0.001
STEPS_AT_CLOSE: Final = 20_000
_SKIPS_PER_STEP: Final = 10
"""A pass compares every entry of the directory, which is cheaper than a step."""


def save_progress(engine: Engine[Inline], steps: int | None = None) -> None:
    """Run the workers until another client could continue their copies, or for at most so many steps."""
    for worker in engine.watchers:
        worker.ask_for_checkpoint(True)
    for _ in islice(engine.runner.rounds(), steps):
        if not any(worker.has_unsaved_work for worker in engine.watchers):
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

        def skipped() -> int:
            return sum(worker.progress.skipped for worker in engine.watchers)

        left, self.has_deferred_work = steps - self._debt, True
        rounds, before = engine.runner.rounds(), skipped()
        end = host.now() + seconds
        while left > 0 and self.has_deferred_work and host.now() < end:
            self.has_deferred_work = next(rounds, True) is None
            left, before = left - 1 - max(0, skipped() - before) / _SKIPS_PER_STEP, skipped()
        self._debt = max(0, -left)
