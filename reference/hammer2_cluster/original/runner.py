"""The interface of runners, which execute the per-node steps of an operation.

Each operation that calls the chain layer is one coroutine: a prologue, a fan-out over the members,

    async for i, answer in on.ask(cluster, step): fold the answer

and an epilogue that decides. ``step(i)`` runs on node i and may make several calls there. A step without a result is
awaited with ``wait_for(on.ask(...))``, or only sent with ``on.tell``. These rules let the same coroutine work under
every runner:

- A step runs for slot i only if the slot holds a chain when the node gets to it. Otherwise there is no answer.
- The sequential runner runs step i when the loop asks for answer i, so an assertion in the loop body prevents the later
  calls, as it does in C. An operation never leaves its loop early.
- ``until`` allows the runner to continue without the missing answers, but does not require it to.
- A member with an outstanding reply is absent for decisions, but is still sent steps.
- Before an operation chooses or counts the members of a cluster, it awaits ``known`` for that cluster.
- A late member's answer is never read. Whatever the operation does with a prompt member or its answer, it also does
  with a late one, through ``reach``.
- ``decided`` is called after every decision, so that late members can be informed.
- A step may outlive its operation. It captures only variables that are assigned once, and sees other nodes' chains only
  through copies taken when it was sent.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable
from typing import Protocol

from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Chain, Cluster, Iocb
from hammer2_spec.semantics import Semantics

type Step[Answer] = Callable[[int], Awaitable[Answer]]
Until = Callable[[Collection[int]], bool]
"""Given the slots that have answered, returns whether the operation can continue."""


class Runner(Protocol):
    """The environment in which an operation runs."""

    @property
    def chains(self) -> ChainLayer:
        """The chain layer."""

    @property
    def semantics(self) -> Semantics:
        """The enabled repairs."""

    def read(self, iocb: Iocb, unread: list[int]) -> None:
        """Start to read the control block's member, without waiting. Its callback is called once, in the client.

        unread: further members with valid data. The runner may read them too, and then removes them from the list.
        """

    def ask[Answer](
        self,
        cluster: Cluster,
        step: Step[Answer],
        *,
        slots: Iterable[int] | None = None,
        even_empty: bool = False,
        fills: Cluster | None = None,
        until: Until | None = None,
    ) -> AsyncIterator[tuple[int, Answer]]:
        """Run a step on the cluster's slots, and yield (slot, answer) as the answers arrive.

        Args:
            cluster: the cluster whose members are asked.
            step: the work to do on each node.
            slots: the slots to ask, in ascending order. None means all.
            even_empty: whether to run the step on empty slots too.
            fills: another cluster whose slots the step writes.
            until: a condition on the slots that have answered. Once it holds, the runner may stop waiting.
        """

    async def tell(
        self,
        cluster: Cluster,
        step: Step[None],
        *,
        slots: Iterable[int] | None = None,
        fills: Cluster | None = None,
    ) -> None:
        """Run a step on those of the slots (default: all) that hold a chain, without waiting for it."""

    def quorum_of(self, cluster: Cluster, without: Collection[int] = ()) -> Until | None:
        """Return a condition that holds once a quorum has given the same answer, or no longer can.

        without: the members that reported a failure. The caller may add to it while waiting.
        """

    async def known(self, *clusters: Cluster) -> None:
        """Wait until no late member can change the vote of any of these clusters.

        A cluster whose focus has disconnected is resolved again.
        """

    def left(self, chain: Chain) -> None:
        """Note, on the chain's node, that a failed member has left its cluster (L1388-1391)."""

    def decided(self, cluster: Cluster) -> None:
        """Note that the cluster was resolved. Its refs and LOCKED flag already include the steps still in flight."""


async def wait_for(answers: AsyncIterator[object]) -> None:
    """Wait for the answers of ``ask``, and discard them."""
    async for _ in answers:
        pass


def reach(cluster: Cluster, change: Callable[[int], None], slots: Iterable[int], fills: Cluster | None = None) -> None:
    """Make a change that never waits: now on a member that has answered, and on a late one after its other steps.

    fills: the cluster whose slots or chains it changes, if that is another one. A runner that makes members late
    must set the cluster's ``backlog``, because nothing else leads to their nodes.
    """
    for slot in slots:
        item = cluster.array[slot]
        if not item.owes:
            if item.chain is not None:
                change(slot)
        elif cluster.backlog is not None:
            cluster.backlog.send_behind(cluster, slot, change, fills or cluster)
