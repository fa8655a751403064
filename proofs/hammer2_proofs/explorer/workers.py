"""The partitions of a search as a group, and their execution on the threads of this process."""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Protocol

from hammer2_proofs.explorer.generate import Kernels
from hammer2_proofs.explorer.partition import Batch, Partition, Plan, Tally


class Workers(Protocol):
    """Runs all partitions of one search, wherever they are."""

    def step(self, next_level: bool) -> Sequence[Tally]:
        """Run one round on every partition, and return when all its batches are delivered."""

    def row(self, worker: int, index: int) -> tuple[tuple[int, ...], int]:
        """Return Partition.row of one partition."""

    def close(self) -> None:
        """Finish the current round. Rows stay readable."""


class Threads:
    """One thread per partition. The kernels run without the interpreter lock."""

    def __init__(self, plan: Plan, kernels: Kernels) -> None:
        self.partitions = [Partition(plan, number, kernels) for number in range(plan.workers)]
        self._threads = ThreadPoolExecutor(plan.workers)

    def step(self, next_level: bool) -> Sequence[Tally]:
        """Run one round, the first partition on the calling thread."""
        others = [self._threads.submit(it.step, next_level, self._send) for it in self.partitions[1:]]
        return [self.partitions[0].step(next_level, self._send), *(it.result() for it in others)]

    def _send(self, owner: int, batch: Batch) -> None:
        self.partitions[owner].receive(batch)

    def row(self, worker: int, index: int) -> tuple[tuple[int, ...], int]:
        """Return Partition.row of one partition."""
        return self.partitions[worker].row(index)

    def close(self) -> None:
        """Wait for the threads."""
        self._threads.shutdown()
