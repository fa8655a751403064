"""A client whose nodes answer asynchronously, with one node later than the others.

The operations continue once enough nodes have answered, and the late node catches up after each one. The same rules
must hold as under the sequential runner, except that the late member takes no part in decisions.
"""

from collections import Counter
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from hammer2_cluster.original.call_log import CallLog
from hammer2_cluster.original.membership import SOFT_AND_SUPROOT
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.store.runners.simulated import Event, Simulation
from hammer2_proofs.original.operations.chain_model import Chooser, NodeSpec
from hammer2_proofs.original.operations.client import Client
from hammer2_proofs.original.operations.judge import is_cluster
from hammer2_spec.original.cluster_rules import is_locked
from hammer2_spec.original.decision.configuration import Verdict
from hammer2_spec.original.semantics import Semantics
from hammer2_spec.vocabulary import PfsType

ME = "client"
ONE_BY_ONE = "snapshot"
"""The operation that waits for each node in turn, so a hung node blocks it until it is disconnected."""
CLIMBING = "parent"
"""The operation that may reach super-roots, which decide alone."""


def last(events: Sequence[Event]) -> Event:
    """Choose the last event, so that nodes run in reverse slot order."""
    return events[-1]


class LateClient(Client):
    """A client of a cluster in which one node is late in every operation."""

    slot_by_slot = False  # nodes follow the common order of requests instead (hammer2_cluster.store.runners.node)
    unread_leave = True

    def __init__(
        self, specs: Sequence[NodeSpec], nmasters: int | None, semantics: Semantics, chooser: Chooser, late: int
    ) -> None:
        """Make node ``late`` the late one. If there is no such node, the late one rotates with each operation."""
        super().__init__(specs, nmasters, semantics, chooser)
        self._sim = Simulation(len(specs), instant_answers=True)
        self.on = on = self._sim.client(ME, CallLog(self.model), semantics)
        self._sim.shared.report = lambda _, chain: self.model.notes.append(("left", chain))
        self._late = late
        self._begun = 0
        self._is_behind = False
        self._given: list[Cluster] = []
        """The operation's cluster arguments."""
        self._verdicts: dict[int, Verdict] = {}
        """The specified verdict for each cluster at the time that the last operation resolved it, by id."""
        self._were_late: dict[int, list[int]] = {}
        """The members that were late at that time."""
        self._were_ever_late: set[int] = set()
        """The members that were late for any decision. An ascending search resolves its parent twice."""
        tell_the_late = on.decided

        def decided(cluster: Cluster) -> None:
            self._verdicts[cluster.id] = super(LateClient, self).verdict_on(cluster)
            self._were_late[cluster.id] = cluster.late()
            self._were_ever_late.update(cluster.late())
            tell_the_late(cluster)

        on.decided = decided  # type: ignore[method-assign]  # to observe each decision

    def perform(self, operation: Callable[..., Any], *args: object) -> Any:  # noqa: ANN401 - whatever it returns
        """Run and check one operation, recording its decisions."""
        self._verdicts.clear()
        self._were_late.clear()
        self._were_ever_late.clear()
        return super().perform(operation, *args)

    def do(self, operation: Callable[..., Any], *args: object) -> Any:  # noqa: ANN401 - whatever it returns
        """Run one operation, recording its cluster arguments."""
        self._given = [arg for arg in args if is_cluster(arg)]
        return super().do(operation, *args)

    def run(self, operation: Coroutine[Any, Any, Any]) -> Any:  # noqa: ANN401 - whatever it returns
        """Run an operation while one node is stalled unless it is awaited, then let that node catch up."""
        sim = self._sim
        count = len(self.model.nodes)
        sim.stalled = {self._late if self._late < count else (self._late + self._begun) % count}
        self._begun += 1
        sim.start(ME, operation)
        while not sim.has_ended(ME):
            if not sim.events():
                self.demand(not self._can_be_spared(), "No operation waits for a node that the quorum does not need")
                sim.stalled.clear()
            sim.happen(last)
        if not self._is_behind:
            self._catch_up()
        return sim.result(ME)

    def _can_be_spared(self) -> bool:
        """Return whether there is no fault, and each cluster has an agreeing quorum without the late node."""
        nodes = self.model.nodes
        stalled = self._sim.stalled
        if self.doing == ONE_BY_ONE or self.bad_answers() or not SOFT_AND_SUPROOT.isdisjoint(self.model.types):
            return False
        for cluster in self._given:
            if self.doing == CLIMBING and any(self.is_out_of_the_pfs(c.parent) for _, c in cluster.members()):
                return False
            prompt = [(nodes[i].spec, chain) for i, chain in cluster.members() if i not in stalled]
            if is_locked(cluster):
                prompt = [(spec, chain) for spec, chain in prompt if chain.data is not None]
            alike = Counter((s, c.bytes, self.tid(c)) for s, c in prompt if s.type == PfsType.MASTER)
            if max(alike.values(), default=0) < self.needed():
                return False
        return bool(self._given)

    def _catch_up(self) -> None:
        self._sim.stalled.clear()
        self._sim.settle(last)

    @contextmanager
    def behind(self) -> Iterator[None]:
        """Keep the late node late across the operations in the block, and check the rules afterwards."""
        self._is_behind = True
        yield
        self._is_behind = False
        self._catch_up()
        self.judge()

    def verdict_on(self, cluster: Cluster) -> Verdict:
        """Return the specified verdict as of the cluster's last decision, or else as of now."""
        return self._verdicts.get(cluster.id) or super().verdict_on(cluster)

    def had_answered(self, cluster: Cluster, i: int) -> bool:
        """Return whether member i had answered when the cluster was resolved."""
        return i not in self._were_late.get(cluster.id, ())

    def was_late(self, i: int) -> bool:
        """Return whether member i was late for any decision of the last operation."""
        return i in self._were_ever_late
