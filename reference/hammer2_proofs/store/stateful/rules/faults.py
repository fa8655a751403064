"""The rules that break disks, links, clocks and processes.

A *rule* is a method that a simulated program can call; ``System`` inherits these. The checkers permit a failure only if
``FaultHistory`` has a fault that explains it. So a fault that is injected without being recorded shows as a bug of the
store. ``site`` is the simulated deployment, and a *served* node is one on the network.
"""

import math
from collections.abc import Callable
from functools import partial, wraps
from inspect import signature
from itertools import count
from typing import Concatenate, Final

from hammer2_cluster.core import timing
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_proofs.common.promises import require
from hammer2_proofs.store.stateful.checks.answers import is_refused
from hammer2_proofs.store.stateful.rules.aiming import ANY_ACTIVITY, Aim
from hammer2_proofs.store.stateful.rules.operations import Operations
from hammer2_proofs.store.stateful.rules.run import Run
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import FaultKind
from hammer2_proofs.store.stateful.simulator.points import READS, Point
from hammer2_proofs.store.stateful.simulator.process import Resource
from hammer2_proofs.store.stateful.simulator.world import Call

type Rule[Rules: Run, **Arguments] = Callable[Concatenate[Rules, Arguments], None]

_FAULTS: Final = {"write": Kind.WRITE_ERROR, "full": Kind.FULL, "read": Kind.READ_ERROR, "flip": Kind.CORRUPTION}
STRIKES: Final = ("error", "errors", "power", "kill", "stall", "hang", "slow", "crash", "cut")
"""The faults that can be aimed. The last two need a served node."""
FURTHER_STRIKES: Final = ("two errors", "flip")
_HARMLESS_SECONDS: Final = 0.05
"""A disk that is so little slower, or hangs so shortly, does not even fall behind."""
_SLOW_SPELL_SECONDS: Final = 200
"""A disk stays slow for this long. Clients that waited for it much longer would exceed the bounds on a step."""


def unless_restored[Rules: Run, **Arguments](rule: Rule[Rules, Arguments]) -> Rule[Rules, Arguments]:
    """Make a rule do nothing after a restore. ``rollbacks`` hides the nodes with newer data, on copies."""

    @wraps(rule)
    def guarded(self: Rules, /, *given: Arguments.args, **named: Arguments.kwargs) -> None:
        if not self.history.restored:
            rule(self, *given, **named)

    return guarded


def fault[Rules: Run, **Arguments](rule: Rule[Rules, Arguments]) -> Rule[Rules, Arguments]:
    """Also ask the tolerance whether a rule may strike its ``node``, or all nodes if it has no such argument."""
    parameters = signature(rule)

    @wraps(rule)
    def guarded(self: Rules, /, *given: Arguments.args, **named: Arguments.kwargs) -> None:
        arguments = parameters.bind(self, *given, **named).arguments
        struck = [*self.world.nodes]
        if "node" in arguments:
            struck = [] if arguments["node"] is None else [arguments["node"] % len(struck)]
        if self.tolerance.admits_fault(struck):
            rule(self, *given, **named)

    return unless_restored(guarded)


class Faults(Operations):
    """Each rule records its fault in the history. Faults of disk calls are recorded when they strike."""

    @fault
    def aim(self, node: int, activity: str, point: str, strike: str, client: int = 0, skips: int = 0) -> None:
        """Let one of the STRIKES happen when a node reaches a point of an activity, after ``skips`` passes."""
        if strike not in STRIKES:
            raise ValueError(f"a strike is one of {', '.join(STRIKES)}, not {strike!r}")
        perform = partial(self._strike, strike, self._node(node), client, Point(point))
        self.aims.waiting.append(Aim(self._node(node), activity, Point(point), skips, perform))

    def fault_at(self, node: int, point: str, skips: int, strike: str) -> None:
        """The same within any activity, for the faults that ``fuzz`` has aimed. The tolerance is asked only then."""
        if strike not in (*STRIKES, *FURTHER_STRIKES):
            raise ValueError(f"a strike is one of {', '.join(STRIKES + FURTHER_STRIKES)}, not {strike!r}")

        def perform() -> None:
            if not self.history.restored and self.tolerance.admits_fault(self.world.nodes):
                self._strike(strike, self._node(node), 0, Point(point))

        self.aims.waiting.append(Aim(self._node(node), ANY_ACTIVITY, Point(point), skips, perform))

    def _strike(self, strike: str, node: int, client: int, point: Point) -> None:
        """Runs between two turns of threads, and so must not wait."""
        call = "read" if point in READS else "write"
        is_running = self._client(client) in self.site.clients
        match strike:
            case "error":
                self.glitch(node, call)
            case "two errors":
                self.glitch(node, call)
                self.glitch(node, call, after=1)
            case "flip":
                self.glitch(node, "flip")
            case "errors":
                self.fail(node, call)
            case "power":
                self.world.cycle_power()
            case "kill" if is_running:
                self.reopen(client, kill=True)
            case "stall" if is_running:
                self.pause(client, is_node=False, seconds=4)
            case "hang":
                self.slow_disk(node, 12, hangs=True)
            case "slow":
                self.slow_disk(node, 3, hangs=True)
            case "crash" if node in self.site.served:
                self.site.stop_node(node, loses_power=True)
                self.site.spawn_nodes()
            case "cut":
                self.link(client, 1 << node, "replies")

    # ---- disks

    @fault
    def only_without(self, node: int | None) -> None:
        """Let the clients close the store, and restart with all nodes but this one."""
        for client in range(self.site.client_count):
            self._close_client(client)
        self.site.cut_power()
        for n in sorted(self.site.gone):
            self._bring_back(n)
        if node is not None and len(self.world.nodes) > 1:
            self.fail(node, "gone")
        else:
            self.restart()

    @fault
    def fail(self, node: int, how: str, after: int = 0) -> None:
        """Make a node go away ("gone"), or fail each "read" or "write", or be "full", after so many more calls."""
        site = self.site
        n = self._node(node)
        if how != "gone":
            site.drive(n).faults.append(Fault(_FAULTS[how], after=after))
        elif n in site.served or len(site.gone) + 1 < len(self.world.nodes):  # an empty directory is no store
            site.cut_power()
            site.set_gone(n, True)
            self.history.begin(FaultKind.ABSENCE, node=n)
            self.restart()

    @fault
    def glitch(self, node: int, how: str, after: int = 0) -> None:
        """Make a single call fail as in ``fail``, or "flip" a bit of one read.

        An "unqueued write" fails above the queue of the shared engine, so the step that writes gets the error itself.
        """
        n = self._node(node)
        if how != "unqueued write":
            self.site.drive(n).faults.append(Fault(_FAULTS[how], times=1, after=after))
            return
        error = Fault(Kind.WRITE_ERROR, times=1, after=after)
        self._concurrently(lambda users: deref(users.engine.devices[n]).faults.append(error), 0)

    @fault
    def slow_disk(self, node: int, seconds: float, hangs: bool = False) -> None:
        """Make each sync of a disk take so long for a while, or let all its calls hang for that long once."""
        drive = self.site.drive(n := self._node(node))
        if hangs:
            drive.hangs_until = self.world.now + seconds
        else:
            drive.sync_seconds = seconds
            drive.slow_until = self.world.now + _SLOW_SPELL_SECONDS
        if seconds > _HARMLESS_SECONDS:
            limit = timing.ANSWER_SECONDS if hangs else timing.SYNC_SECONDS
            trouble = FaultKind.SLOW_DISK if seconds < limit else FaultKind.DISK_DELAY
            self.history.begin(trouble, node=n, seconds=seconds if hangs else _SLOW_SPELL_SECONDS)

    @unless_restored
    def cut_power(self, after: int, kills: bool = False, at_header: bool = False) -> None:
        """Cut all power after so many more writes and syncs, or only those of headers. Or just kill the writer."""
        self.world.set_fuse(after, kills=kills, counts_only_headers=at_header)

    def restart(self) -> None:
        """Cut the power of all machines now, and start them again."""
        self.world.restart()

    # ---- processes

    @fault
    def crash(self, node: int, how: str = "power", seconds: float = 0) -> None:
        """Restart a served node after so long: cut its "power", or else kill it. Saved runs also say "protocol"."""
        if (n := self._node(node)) in self.site.served:
            self.site.stop_node(n, loses_power=how == "power")
            self.world.wait(seconds)
            self.site.start_nodes()

    @fault
    def restart_nodes(self, loses_power: bool) -> None:
        """Restart all served nodes, while the clients keep running."""
        for n in self.site.served:
            self.site.stop_node(n, loses_power=loses_power)
        self.site.start_nodes()

    @fault
    def away(self, node: int) -> None:
        """Switch a served node off or on, or plug a local disk in again, while the clients keep running."""
        if (n := self._node(node)) in self.site.gone:
            self._bring_back(n)
            self.site.start_nodes()
        elif n in self.site.served:
            self.site.set_gone(n, True)

    def _bring_back(self, n: int) -> None:
        self.site.set_gone(n, False)
        if n not in self.site.served:
            self.history.end(FaultKind.ABSENCE, node=n)

    @unless_restored
    def reopen(self, client: int, kill: bool) -> None:
        """Let a client close the store, or kill it, and start it again."""
        if kill:
            self.site.kill_client(self._client(client))
        else:
            self._close_client(self._client(client))
        self.site.start_clients()

    def _close_client(self, c: int) -> None:
        """Close a client's cluster, which must then release its threads, images and links."""
        world = self.world
        world.end_calls()
        began = world.now
        process = self.site.clients[c].process

        def close(call: Call, cluster: Cluster) -> None:
            cluster.close()
            self.checks.reports.check_closed(call, cluster.warnings)
            require(is_refused(cluster.names), "a closed cluster answers")

        world.call(c, close)
        if not world.wait(20, lambda: not process.held()):
            require(self.history.since(began), f"a closed cluster keeps {process.held()}")
        self.site.kill_client(c)

    @fault
    def pause(self, which: int, is_node: bool, seconds: float) -> None:
        """Stop a node's or a client's process for a time, which may be longer than a lease."""
        if not is_node:
            self._pause_client(self._client(which), seconds)
        elif (n := self._node(which)) in self.site.nodes:
            self.site.nodes[n].pause(seconds)
            self.history.begin(FaultKind.PAUSE, node=n, seconds=seconds)

    def _pause_client(self, c: int, seconds: float) -> None:
        self.site.clients[c].process.pause(seconds)
        self.history.begin(FaultKind.PAUSE, client=c, seconds=seconds)

    @fault
    def stall(self, client: int, after: int, seconds: float) -> None:
        """Pause a client once it has sent so many more requests, which is in the middle of an operation."""
        c = self._client(client)
        sent = count()
        process = self.site.clients[c].process

        def on_send(sender: object) -> None:
            if sender is process and next(sent) == after:
                self._pause_client(c, seconds)

        self.site.network.on_send = on_send

    @fault
    def skew(self, which: int, is_node: bool, rate: float) -> None:
        """Let the clock of a process run at another rate. The wall clocks disagree anyway."""
        if not is_node:
            self.site.clients[c := self._client(which)].process.set_rate(rate)
            self.history.begin(FaultKind.PAUSE, client=c)
        elif (n := self._node(which)) in self.site.nodes:
            self.site.nodes[n].set_rate(rate)
            self.history.begin(FaultKind.PAUSE, node=n)

    @fault
    def starve(self, client: int, resource: str, seconds: float) -> None:
        """Let a client that has the store open lack "threads" or "descriptors" for a time."""
        owner = self.site.clients[self._client(client)]
        if self.world.wait(1, lambda: owner.opened is not None):
            owner.process.lacks_until[Resource(resource)] = self.world.now + seconds

    @unless_restored
    def interrupt(self, client: int, after: int) -> None:
        """Send Ctrl-C to a client's next call, once it has waited so many times."""
        self._interrupts[self._client(client)] = after

    # ---- the network

    @unless_restored
    def link(self, client: int, nodes: int, how: str) -> None:
        """Make a client's links drop "requests" or "replies", or be "lossy", "slow" or "fine". ``nodes`` is a mask."""
        c = self._client(client)
        for n in (n for n in self.site.served if nodes >> n & 1 and self.tolerance.admits_fault({n})):
            route = self.site.network.routes[c, n]
            route.drops_requests = how == "requests"
            route.drops_replies = how == "replies"
            route.fault_rate = 0.1 if how == "lossy" else 0
            route.bytes_per_second = 1e5 if how == "slow" else math.inf
            for trouble in (FaultKind.LINK, FaultKind.SLOW_LINK):
                self.history.end(trouble, node=n, client=c)
            if how != "fine":
                self.history.begin(FaultKind.SLOW_LINK if how == "slow" else FaultKind.LINK, node=n, client=c)

    @fault
    def partition(self, nodes: int) -> None:
        """Let the first client reach only the nodes whose bits are set, and the second one only the others."""
        self.link(0, ~nodes, "requests")
        self.link(1, nodes, "requests")
        if len(self.world.nodes) > len(self.world.masters) and self.site.client_count > 1:
            self.world.events.met(Rare.PARTITIONS)

    def echo(self, client: int) -> None:
        """Deliver each of a client's requests once more, behind later ones. That permits no failure."""
        for n in self.site.served:
            self.site.network.routes[self._client(client), n].echoes = True

    @unless_restored
    def swap(self, node: int, other: int) -> None:
        """Restart two served nodes at each other's addresses."""
        site = self.site
        a = self._node(node)
        b = self._node(other)
        if {a, b} <= {*site.served} and self.tolerance.admits_fault({a, b}):
            for n in (a, b):
                site.stop_node(n, loses_power=False)
            site.ports[a], site.ports[b] = site.ports[b], site.ports[a]
            self._note_addresses()
            site.start_nodes()

    def attach(self) -> None:
        """Tell the running clients the nodes' present addresses."""
        self.site.attach()
        self._note_addresses()

    def _note_addresses(self) -> None:
        for c in range(self.site.client_count):
            for n in self.site.served:
                note = self.history.end if self.site.is_attached(c, n) else self.history.begin
                note(FaultKind.ADDRESS, node=n, client=c)

    # ---- the end of faults

    def _end_disk_delays(self) -> None:
        """Let all disks answer at once, so that their delays excuse nothing from now on."""
        for drive in self.site.drives.all():
            drive.sync_seconds = drive.hangs_until = 0
        self.history.end_all(FaultKind.DISK_DELAY, FaultKind.SLOW_DISK)

    def _end_faults(self) -> None:
        """End all faults of disks, links, clocks and processes, while the clients keep running."""
        site = self.site
        site.drives.fuse = None
        site.network.end_faults()
        site.network.on_send = lambda _: None
        self._interrupts.clear()
        self.aims.waiting.clear()
        for drive in site.drives.all():
            drive.faults.clear()
        self._end_disk_delays()
        for process in (*site.nodes.values(), *(client.process for client in site.clients.values())):
            process.pause(0)
            process.set_rate(1)
            process.lacks_until.clear()
        self.history.end_all(FaultKind.WRITES, FaultKind.READS, FaultKind.PAUSE, FaultKind.LINK, FaultKind.SLOW_LINK)
        for n in sorted(site.gone):
            self._bring_back(n)
        site.await_nodes()  # a node may be about to give up its start
        site.start_nodes()
        if self.history.is_lasting(FaultKind.ADDRESS):
            self.attach()
        if self.history.is_lasting(FaultKind.INTERFERENCE):
            self.unlock()
            site.kill_client(0)
            site.start_clients()
