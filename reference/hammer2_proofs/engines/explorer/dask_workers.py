"""The partitions of a search as Dask actors, one per worker, so that the workers' memory adds up.

An actor is an object that stays on one worker between calls. Here it holds a ``Partition``: the states whose hash that
worker owns. A round ends only when every batch of successors has reached its owner, so no state is in transit between
rounds. ``workers.Threads`` does the same job within one process.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any, Final

from hammer2_proofs.common.dask_cluster import DaskCluster, WorkerLost
from hammer2_proofs.engines.explorer.generate import Kernels
from hammer2_proofs.engines.explorer.partition import Batch, Partition
from hammer2_proofs.engines.explorer.pool import Plan, Tally

DELIVERY_SECONDS: Final = 300


class _Actor:
    """A partition that sends its batches directly to the other workers."""

    def start(self, plan: Plan, number: int, peers: Sequence[Any]) -> None:
        # Not in __init__: an actor that Dask recreates after a loss must fail, not continue empty.
        self._partition = Partition(plan, number, Kernels(plan.model))
        self._peers = peers

    def step(self, next_level: bool) -> Tally:
        sent: list[Any] = []
        tally = self._partition.step(next_level, lambda owner, batch: sent.append(self._peers[owner].receive(*batch)))
        for delivery in sent:
            delivery.result(DELIVERY_SECONDS)
        return tally

    async def receive(self, *batch: Any) -> None:  # noqa: ANN401 - the fields of a Batch
        """Queue a batch. A coroutine runs on the worker's event loop, so it does not wait for ``step``."""
        received = Batch(*batch)
        # A network buffer may be unaligned.
        self._partition.receive(received._replace(rows=received.rows.copy(), parents=received.parents.copy()))

    def row(self, index: int) -> tuple[tuple[int, ...], int]:
        return self._partition.row(index)

    def forget_peers(self) -> None:
        self._peers = ()


class DaskWorkers:
    """Implements Workers. The states of a lost worker are gone, so every method may raise WorkerLost."""

    def __init__(self, cluster: DaskCluster, plan: Plan) -> None:
        self._cluster = cluster
        addresses = [*cluster.threads][: plan.workers]
        self._futures = [
            cluster.client.submit(_Actor, actor=True, workers=[address], pure=False) for address in addresses
        ]
        self._actors = self._all(self._futures)
        self._all(actor.start(plan, number, self._actors) for number, actor in enumerate(self._actors))

    def _all(self, calls: Iterable[Any]) -> list[Any]:
        try:
            futures = [*calls]
        except RuntimeError as error:  # a call on an actor that is known to be lost
            raise WorkerLost("a Dask worker was lost") from error
        return [self._cluster.result(future, all) for future in futures]

    def step(self, next_level: bool) -> Sequence[Tally]:
        """Run one round on every partition."""
        return self._all(actor.step(next_level) for actor in self._actors)

    def row(self, worker: int, index: int) -> tuple[tuple[int, ...], int]:
        """Return Partition.row of one partition."""
        [(words, parent)] = self._all(actor.row(index) for actor in self._actors[worker : worker + 1])
        return tuple(words), parent

    def close(self) -> None:
        """Drop the actors' references to each other, so that Dask frees them when the client disconnects."""
        for actor in self._actors:
            with suppress(RuntimeError):
                actor.forget_peers()
