"""The sequential runner: it performs steps in slot order, and never suspends.

This matches the original call for call, and is the path of a single-node filesystem (L105-107).
"""

import sys
from collections.abc import AsyncIterator, Collection, Coroutine, Iterable
from typing import Any, Final

from hammer2_cluster.core.interruptions import raise_hidden_interruption
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Chain, Cluster, Iocb
from hammer2_cluster.original.runner import Step, Until
from hammer2_spec.semantics import REPAIRED, Semantics


class _Answers[Answer]:
    __slots__ = ("_even_empty", "_items", "_slots", "_step")

    def __init__(self, cluster: Cluster, step: Step[Answer], slots: Iterable[int], even_empty: bool) -> None:
        self._items = cluster.array
        self._step = step
        self._slots = iter(slots)
        self._even_empty = even_empty

    def __aiter__(self) -> AsyncIterator[tuple[int, Answer]]:
        return self

    async def __anext__(self) -> tuple[int, Answer]:
        for i in self._slots:
            if self._items[i].chain is not None or self._even_empty:
                return i, await self._step(i)
        raise StopAsyncIteration


class Sequential:
    """A runner for a chain layer that never waits."""

    def __init__(self, chains: ChainLayer, semantics: Semantics = REPAIRED) -> None:
        self.chains: Final = chains
        self.semantics: Final = semantics

    def read(self, iocb: Iocb, unread: list[int]) -> None:  # noqa: ARG002 - one member at a time
        """Pass the read to the I/O layer (L1371)."""
        self.chains.io_getblk(iocb)

    def ask[Answer](
        self,
        cluster: Cluster,
        step: Step[Answer],
        *,
        slots: Iterable[int] | None = None,
        even_empty: bool = False,
        fills: Cluster | None = None,  # noqa: ARG002 - each answer is complete when its step returns
        until: Until | None = None,  # noqa: ARG002 - stopping early is optional
    ) -> AsyncIterator[tuple[int, Answer]]:
        """Perform each step when its answer is requested."""
        return _Answers(cluster, step, range(cluster.nchains) if slots is None else slots, even_empty)

    async def tell(
        self,
        cluster: Cluster,
        step: Step[None],
        *,
        slots: Iterable[int] | None = None,
        fills: Cluster | None = None,  # noqa: ARG002 - as in ask
    ) -> None:
        """Perform all steps now."""
        for slot in range(cluster.nchains) if slots is None else slots:
            if cluster.array[slot].chain is not None:
                await step(slot)

    def quorum_of(self, cluster: Cluster, without: Collection[int] = ()) -> Until | None:  # noqa: ARG002 - see below
        """Return None: every answer is awaited."""
        return None

    async def known(self, *clusters: Cluster) -> None:
        """Do nothing: no member is ever late."""

    def left(self, chain: Chain) -> None:
        """Do nothing: failures are not tracked."""

    def decided(self, cluster: Cluster) -> None:
        """Do nothing: no member is ever late."""

    def run[Result](self, operation: Coroutine[Any, Any, Result]) -> Result:
        """Return an operation's result. Raises RuntimeError if it suspends."""
        earlier = sys.exception()
        try:
            operation.send(None)
        except StopIteration as stop:
            result: Result = stop.value
            return result
        except Exception as error:
            raise_hidden_interruption(error, earlier)
            raise
        operation.close()
        raise RuntimeError("the sequential runner met a chain layer that waits")
