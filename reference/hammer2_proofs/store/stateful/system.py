"""The store under test. Each public method is a rule: it acts on the shipped code, and the checkers watch it.

A program creates a ``System``, calls rules in any order, and ends with ``finish``. Most rules are inherited from the
classes in ``rules``. ``finish`` ends all faults, waits for background healing, and repairs the rest as an operator
would.
"""

import math
from collections.abc import Callable
from contextlib import nullcontext
from functools import partial

from hammer2_cluster.core import timing
from hammer2_cluster.replication.errors import ClusterError
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.maintenance.repair import NodeReport
from hammer2_proofs.common.promises import require
from hammer2_proofs.store.stateful.rules.faults import fault
from hammer2_proofs.store.stateful.rules.inspection import Inspection
from hammer2_proofs.store.stateful.rules.outages import Outages
from hammer2_proofs.store.stateful.rules.rollbacks import Rollbacks
from hammer2_proofs.store.stateful.rules.soft import SoftCalls
from hammer2_proofs.store.stateful.rules.traffic import Traffic
from hammer2_proofs.store.stateful.simulator.contents import SIZE
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import FaultKind
from hammer2_proofs.store.stateful.simulator.world import Call


class System(Inspection, Traffic, Outages, SoftCalls, Rollbacks):
    """All rules. This class adds those that repair the store."""

    def resync(self, client: int = 0, wait: float = math.inf, timeout: float | None = None) -> None:
        """Call resync. Every node that it calls in sync is healthy and holds everything (C90)."""
        self._repair(client, wait, timeout)

    def replace(
        self, node: int, client: int = 0, wait: float = math.inf, grows: bool = False, timeout: float | None = None
    ) -> None:
        """Call replace, perhaps to grow. It empties no other node."""
        world = self.world
        history = self.history
        n = self._node(node)
        if not self.tolerance.admits_fault({n}):
            return
        if any(call.replaces is not None for call in world.calls):
            world.end_calls()
        began = world.now
        was_idle = not world.calls
        size = world.disk(n).image.size + SIZE if grows else None
        reports = self._repair(client, wait, timeout, replaces=n, size=size)
        if was_idle and not (world.calls or history.since(began) or history.worn) and reports and reports[n].in_step:
            require(size in (None, world.disk(n).image.size), f"the new image of node {n} has not {size} bytes")
            require(not self.site.has_old_image(n), f"replace has kept the old image of node {n}")

    @fault
    def delete_image(self, node: int, client: int, writes: bool) -> None:
        """Delete an image that is in use, perhaps put a file, and call replace. A healthy store gets a new image."""
        world = self.world
        site = self.site
        n = self._node(node)
        world.end_calls()
        is_running = n not in site.gone and (site.is_up(n) or n not in site.served)
        if not is_running or site.clients[0].opened is None:
            return
        self.history.begin(FaultKind.DELETION, node=n)
        self.history.suspects.add(n)
        with site.without_image(n):
            if writes:
                self.change("put", "cc", 8, client)
            self.replace(n, client)
        self.history.end(FaultKind.DELETION, node=n)
        site.start_nodes()

    def _repair(
        self,
        client: int,
        wait: float = math.inf,
        timeout: float | None = None,
        *,
        replaces: int | None = None,
        size: int | None = None,
    ) -> list[NodeReport]:
        """Start resync, or replace of a node. The list that is returned will hold its reports."""
        reports: list[NodeReport] = []
        if replaces is not None:
            self.history.to_replace.add(replaces)

        def perform(call: Call, cluster: Cluster) -> None:
            call.replaces = replaces
            repair = cluster.resync if replaces is None else partial(cluster.replace, replaces, size=size)
            outcome = self._attempt(call, cluster, partial(repair, timeout=timeout))
            if not isinstance(outcome, ClusterError):
                reports.extend(outcome)
                self.checks.reports.check_resync(call, outcome, had_to_succeed=self.checks.answers.must_succeed(call))
                self.world.scheduler.check(self.checks.majorities.check)

        self.world.call(self._client(client), perform, wait=wait, timeout=timeout)
        return reports

    # ---- the end of faults

    def recover(self) -> None:
        """End all faults while the clients keep running. The store must then heal by itself (C80)."""
        self._end_faults()
        self._require_healing()

    def heal(self) -> None:
        """End all faults, and restart. The store must then heal by itself."""
        self._end_faults()
        self.restart()
        self._require_healing()

    def _require_healing(self) -> None:
        healing = self.checks.healing
        history = self.history
        self.world.end_calls()
        self._await_end_of(healing.lag, Rare.HEALED_LAG)
        if healing.damage():
            self._read_from_all_nodes()
            self.world.wait(0.1)  # the client tells the nodes of their damage after its answer
            if not (self.site.auto_resync or history.worn) and (status := self._status(0)):
                require(not status.healthy, f"status misses the damage that a read has met: {status}")
            self._await_end_of(
                self._damage_after_a_read if self.site.auto_resync else healing.damage, Rare.HEALED_DAMAGE
            )
        history.expire()
        if history.suspects and not history.damaged:
            self._await_end_of(self._status_problem)
        self.checks.majorities.check()

    def _read_from_all_nodes(self) -> None:
        """Read while no node is slow. A read leaves out slow nodes, and so does not meet their damage."""
        drives = self.site.drives
        usual_seconds = drives.access_seconds
        drives.access_seconds = 0
        self.world.wait(timing.SLOW_VERDICT_SECONDS)  # until then, reads may avoid a node that was slow
        self.read()
        drives.access_seconds = usual_seconds

    def _await_end_of(self, problem: Callable[[], str], event: Rare | None = None) -> None:
        """Let the open clusters heal the store, or else ``resync --watch``."""
        if problem():
            with nullcontext() if self.site.auto_resync else self.site.watcher():
                self.checks.healing.await_end_of(problem, event)

    def _damage_after_a_read(self) -> str:
        """The healer repairs the damage that a read has met, and an earlier read may have left a node out."""
        if self.checks.healing.damage():
            self.read()
        return self.checks.healing.damage()

    def _status_problem(self) -> str:
        """Return a problem that ``status`` has with a node that should be well by now."""
        world = self.world
        status = self._status(0)
        nodes = [*self.checks.healing.healable_nodes()]
        for n in nodes:
            if status is None or (
                status.nodes[n].problem and world.disk(n).version.has_room_for(world.newest_version(), 0)
            ):
                return f"status says {status and status.nodes[n]}"
        self.history.suspects.difference_update(n for n in nodes if status and not status.nodes[n].problem)
        return ""

    def finish(self) -> None:
        """End all faults. The store must then become healthy, with all acknowledged data on every node (C80, C97)."""
        for client in reversed(range(self.site.client_count)):
            self.read(client)
        self.recover()
        self.restart()
        self._repair_as_an_operator()
        self.merge()
        self.soft_read(0, 0)
        self._status(0)
        self.read()

    def _repair_as_an_operator(self) -> None:
        """Resync, and replace a node that cannot be repaired."""
        world = self.world
        history = self.history
        reports = self._repair(0)
        for n in [n for n in history.worn if reports and not reports[n].in_step]:
            if n in self.site.served and not self.site.is_up(n):  # it refuses to serve its image
                history.to_replace.add(n)
                self.site.reformat(n, world.newest_version().header)
            else:
                self.replace(n)
            self.restart()
            reports = self._repair(0)
        has_room = len(self.checks.healing.healable_nodes()) + len(history.worn) == len(world.nodes)
        if has_room and not history.is_beyond_tolerance:
            causes = [report.why for report in reports]
            require(reports and not any(causes), f"resync has failed at the end: {causes}")
