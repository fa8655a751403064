"""The simulated world of one run: the deployed store, its model, the passing of time, and the calls in progress.

The rules act through a ``World``, and the checkers read it. Simulated threads run only while a rule waits, so nothing
changes between two rules. Each ``Call`` records its start, the disks at that time and the calls that overlap it; the
checkers decide from these whether it may fail. If its process dies, its outcome is unknown.
"""

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from random import Random
from typing import Final, cast
from unittest.mock import patch

from hammer2_cluster.core import host
from hammer2_cluster.core.deadline import never
from hammer2_cluster.replication.errors import ClusterError
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_proofs.common.promises import require
from hammer2_proofs.store.stateful.model import Change, Model
from hammer2_proofs.store.stateful.simulator.audit import Disk, Version, newest_on
from hammer2_proofs.store.stateful.simulator.contents import SIZE, aged_images, first_contents, first_images, records
from hammer2_proofs.store.stateful.simulator.deployment import LONGEST_SECONDS, Deployment
from hammer2_proofs.store.stateful.simulator.drives import Fuse
from hammer2_proofs.store.stateful.simulator.process import Process
from hammer2_proofs.store.stateful.simulator.thresholds import applied, draw_thresholds
from hammer2_spec.vocabulary import PfsType

_FIRST_ACTIONS_OF_A_WRITE: Final = (Action.BEGIN, Action.BEGIN_AGAIN, Action.BEGIN_REPLACEMENT)

DISKS: Final = {
    "equal": (SIZE,),
    "unequal": (2 * SIZE, SIZE, 3 * SIZE // 4),
    "zoned": (18 * SIZE,),
    "slow": (4 * SIZE,),
    "one small": (2 * SIZE, 2 * SIZE, 3 * SIZE // 4),
    "aged": (SIZE,),
    "laptop": (2 * SIZE,),
}
"""The sizes of the nodes' disks in turn. Zoned disks allocate from the end of their first zone on.

With "laptop", the last slave is a soft master.
"""
_LAST_UNITS_OF_A_ZONE: Final = 16 * 1024 - 16


class Interrupted(ClusterError):
    """Stands for the Ctrl-C that a rule has sent to a call."""


class SourceFailed(ClusterError):
    """Stands for the error of a put's source, which the store has passed on. The put must have no effect."""


@dataclass(slots=True, eq=False)
class Call:
    """A call of the API that is in progress."""

    client: int
    process: Process
    request: Change | None
    timeout: float | None
    began: float
    disks: list[Disk]
    """The nodes' disks at the start of the call."""
    overlaps: list["Call"]
    is_slow: bool = False
    """Whether its own stream, or the ordinary speed of the disks, may make it last."""
    replaces: int | None = None
    """The node, if it is a call of ``replace``."""
    left_out: frozenset[int] = frozenset()
    """The nodes that its client has warned of, before it or after it."""
    has_failing_stream: bool = False
    has_foreign_write: bool = False
    """Whether another process has begun a write meanwhile. That needs no call: its healer merges soft writes."""

    def __str__(self) -> str:
        if self.request is not None:
            work = f"{self.request.kind} of {self.request.name!r}" if self.request.name else self.request.kind
        else:
            work = "resync" if self.replaces is None else f"replacement of node {self.replaces}"
        return f"the {work} by client {self.client}"

    @property
    def is_alone(self) -> bool:
        """Whether no other call has overlapped it."""
        return not self.overlaps


class World:
    """A simulated deployment (``site``) and the model of its contents. It must be closed."""

    def __init__(self, masters: int, slaves: int, seed: int, layout: str, disks: str, schedule: int) -> None:
        """Start healthy. The seed decides the thresholds and the machines. With ``schedule``, it decides the rest."""
        if disks not in DISKS:
            raise ValueError(f"the disks are one of {', '.join(DISKS)}, not {disks!r}")
        rng = Random(seed)  # noqa: S311 - reproducible, not secret
        self.masters: Final = range(masters)
        self.nodes: Final = range(masters + slaves)
        self.majority: Final = masters // 2 + 1
        self.soft_node: Final = self.nodes[-1] if disks == "laptop" and slaves else None
        self.thresholds: Final = draw_thresholds(rng)
        if disks == "zoned":
            self.thresholds["storage.tree.freemap.FIRST_UNIT"] = _LAST_UNITS_OF_A_ZONE
        is_crowded = rng.random() < 0.25
        if disks == "aged":
            contents = first_contents(crowded=False) | records()
            images = aged_images(masters, slaves)
        else:
            contents = first_contents(is_crowded)
            images = first_images(masters, slaves, is_crowded, DISKS[disks], self.soft_node and PfsType.SOFT_MASTER)
        self.model: Final = Model(contents)
        self.calls: Final[list[Call]] = []
        self.site: Final = Deployment(
            images,
            layout,
            Random(f"{seed}, {schedule}"),  # noqa: S311 - as above
            auto_resync=rng.random() < 0.75,
            clients=rng.choice((2, 2, 3)),
        )
        self.scheduler: Final = self.site.scheduler
        self.events: Final = self.site.events
        self.scheduler.surroundings = self._surroundings
        self.site.drives.sync_seconds = rng.choice((0.001, 0.03))
        self.site.drives.access_seconds = 0.02 if disks == "slow" else 0
        self.site.drives.short_write_rate = rng.choice((0, 0, 0.1))
        self.site.on_death = self._abandon_calls
        self.first_disks: Final = self.disks()
        self._is_closed = False

    @contextmanager
    def _surroundings(self) -> Iterator[None]:
        """While simulated threads run: apply the thresholds, and report the protocol's actions."""
        attempt = Control.attempt

        def reporting(control: Control, action: str, *indices: int, when: Callable[[], bool] = lambda: True) -> bool:
            is_taken = attempt(control, action, *indices, when=when)
            if is_taken and isinstance(process := host.current(), Process):
                if action in _FIRST_ACTIONS_OF_A_WRITE:
                    for call in self.calls:
                        call.has_foreign_write |= call.process is not process
                self.events.acted(control, action, indices)
            return is_taken

        with applied(self.thresholds), patch.object(Control, "attempt", reporting):
            yield

    def close(self) -> None:
        """Release everything."""
        if not self._is_closed:
            self._is_closed = True
            self.events.silence()
            self.site.close()

    @property
    def now(self) -> float:
        """The true time."""
        return self.scheduler.now

    def disk(self, n: int) -> Disk:
        """Return the synced content of a node's disk."""
        return self.site.drive(n).disk

    def disks(self) -> list[Disk]:
        """Return the synced content of every node's disk."""
        return [*map(self.disk, self.nodes)]

    def newest_version(self) -> Version:
        """Return the last version that any disk has confirmed."""
        return newest_on(self.disks())

    def current_version(self, n: int) -> Version:
        """Return the version of a node as a mount of all disks sees it: another node may have confirmed it."""
        prepared = self.disk(n).prepared
        return prepared if prepared and prepared.tid <= self.newest_version().tid else self.disk(n).version

    def wait(self, seconds: float, until: Callable[[], bool] = never) -> bool:
        """Let time pass, or less of it if a condition comes to hold. Return whether it does."""
        return self.scheduler.run(seconds, until)

    # ---- power

    def restart(self) -> None:
        """Cut the power of all machines, and start them again."""
        self.cycle_power()
        self.site.await_nodes()

    def cycle_power(self) -> None:
        """Restart all machines, without waiting for the nodes to listen."""
        self.site.cut_power()
        self.events.restarted()
        self.site.spawn_nodes()
        self.site.start_clients()

    def set_fuse(self, after: int, *, kills: bool, counts_only_headers: bool) -> None:
        """Restart after so many more writes and syncs. With ``kills``, a client that writes is only killed."""

        def blow(writer: object) -> None:
            clients = [c for c, client in self.site.clients.items() if client.process is writer]
            if kills and clients:
                self.site.kill_client(clients[0])
                self.site.start_clients()
            else:
                self.cycle_power()

        self.site.drives.fuse = Fuse(after, counts_only_headers=counts_only_headers, blow=blow)

    # ---- calls

    def call(
        self,
        client: int,
        function: Callable[[Call, Cluster], object],
        request: Change | None = None,
        *,
        wait: float = math.inf,
        timeout: float | None = None,
    ) -> None:
        """Call a function in a new thread of a client, and wait so many seconds for its end."""
        if wait:
            self.site.await_nodes()
        owner = self.site.clients[client]
        call = self._begin(client, owner.process, request, timeout)

        def perform() -> None:
            while owner.opened is None:
                host.current().sleep(0.01)
            function(call, owner.opened[1])
            self.calls.remove(call)

        owner.process.spawn(perform)
        if wait:
            has_ended = self.wait(min(wait, LONGEST_SECONDS), lambda: call not in self.calls)
            require(has_ended or wait < LONGEST_SECONDS, f"a call never returns: {request and request[:3]}")

    def command[Result](
        self, client: int, function: Callable[[Call], Result], request: Change | None = None
    ) -> Result | None:
        """Call a function in a new process on a client's machine. Return None if the power fails."""

        def perform() -> Result:
            call = self._begin(client, cast("Process", host.current()), request)
            result = function(call)
            self.calls.remove(call)
            return result

        self.site.await_nodes()
        return self.site.perform(perform, client)

    def _begin(self, client: int, process: Process, request: Change | None, timeout: float | None = None) -> Call:
        """Record that a call begins. It is over when it is removed from ``calls``."""
        is_slow = bool(self.site.drives.access_seconds)
        call = Call(client, process, request, timeout, self.now, self.disks(), [*self.calls], is_slow)
        for other in self.calls:
            other.overlaps.append(call)
        self.calls.append(call)
        if request is not None:
            self.model.begin(request)
        return call

    def end_calls(self) -> None:
        """Wait for all calls to return."""
        require(self.wait(LONGEST_SECONDS, lambda: not self.calls), "a call never returns")

    def _abandon_calls(self, process: Process) -> None:
        for call in [call for call in self.calls if call.process is process]:
            self.calls.remove(call)
            if call.request is not None and not self._is_closed:
                self.model.unknown(call.request)
