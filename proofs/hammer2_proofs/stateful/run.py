"""The state of one run: the simulated store, its model, the calls in progress, and the facts that excuse a refusal."""

import math
from collections.abc import Callable
from dataclasses import dataclass
from itertools import count
from random import Random
from typing import Final

from hammer2_cluster.api.cluster import Cluster
from hammer2_cluster.api.connection import Connection
from hammer2_cluster.core import host
from hammer2_cluster.device.faults import Kind
from hammer2_cluster.device.queued import QueuedDevice
from hammer2_proofs.stateful.contents import first_contents, first_images, tid_of
from hammer2_proofs.stateful.deployment import LONGEST_SECONDS, Deployment
from hammer2_proofs.stateful.drives import LARGE_SIZE, SIZE, Stable
from hammer2_proofs.stateful.model import Change, Model, require
from hammer2_proofs.stateful.process import Process

_MOST_UNDECIDED: Final = 6
"""No further request begins beyond this many open or unknown ones, because the model tracks all their orders."""


@dataclass(slots=True, eq=False)
class _Call:
    process: Process
    request: Change | None


class Run:
    """A store in the simulation, beside its model. Node and client numbers wrap around."""

    def __init__(
        self, masters: int = 3, slaves: int = 0, seed: int = 0, layout: str = "local", is_large: bool = False
    ) -> None:
        """Start healthy. The seed decides schedules, torn writes, the clients and queues, and automatic resync.

        is_large: use large, slow disks, on which every file of more than one unit has 40 blocks.
        """
        self._size: Final = LARGE_SIZE if is_large else SIZE
        crowded = seed % 4 == 3
        self._masters, self._nodes, self._majority = masters, range(masters + slaves), masters // 2 + 1
        self._chance: Final = Random(seed)  # noqa: S311 - reproducible, not secret
        self._backups: Final = dict(enumerate(first_images(masters, slaves, crowded, self._size)))
        self._model: Final = Model(first_contents(crowded))
        self._numbers: Final = count(2)
        self._calls: Final[list[_Call]] = []
        self._rotted: Final[set[bytes]] = set()
        """The markers of files with a damaged copy."""
        self._doomed: Final[set[bytes]] = set()
        """Those whose last good copy a rule has destroyed."""
        self._worn: Final[set[int]] = set()
        """The node, if any, that has rot in arbitrary blocks."""
        self._has_edited = self._is_closed = False
        self._is_restored = False
        """Whether a restored disk awaits a commit. Hiding the other nodes' evidence would void the guarantees."""
        self._has_lost_media = False
        """Whether a disk was restored or replaced, so that a majority need not hold the last version."""
        self._is_disturbed = False
        """Whether anything has happened since the last restart that excuses a refusal."""
        self.site: Final = Deployment([*self._backups.values()], layout, self._chance, auto_resync=seed % 3 != 0)
        self.site.on_death = self._abandon_calls
        self.site.drives.on_power_cut = self._fuse_blows
        self.site.on_view = self._check_on_media
        self._fuse_kills = False
        """Whether the fuse kills only the process that writes, so that the disks keep their caches."""
        self._has_power = True
        self._first_drives: Final = [self.site.drive(n) for n in self._nodes]
        self._replaced: Final[set[int]] = set()
        """The nodes for which ``replace`` was called."""
        self._squeezed: Final[dict[QueuedDevice, int]] = {}
        """The queues that a rule has shortened, with their limits before that."""
        self._has_had_read_faults = False
        """Whether a call in progress may have met read faults that have ended since."""

    def close(self) -> None:
        """Release everything."""
        if not self._is_closed:
            self._is_closed = True
            self.site.close()

    # ---- time and calls

    def _fuse_blows(self, process: object) -> None:
        site = self.site
        site.drives.fuse = None
        clients = [c for c, client in site.clients.items() if client.process is process]
        if self._fuse_kills and clients:
            self._is_disturbed = True
            site.kill_client(clients[0])
            site.start_clients()
        else:
            site.cut_power()
            self._has_power = False

    def _restart(self) -> None:
        self.site.cut_power()
        self._has_power, self._is_disturbed, self._has_had_read_faults = True, False, False
        for drive in self.site.drives.all():
            drive.promises.clear()
        self.site.start_nodes()
        self.site.start_clients()

    def _pass(self, seconds: float, until: Callable[[], bool] = bool) -> bool:
        """Let time pass, and restart if the power fails meanwhile. Return whether the condition holds."""
        self.site.scheduler.run(seconds, lambda: not self._has_power or until())
        if not self._has_power:
            self._restart()
        return until()

    def _abandon_calls(self, process: Process) -> None:
        for call in [it for it in self._calls if it.process is process]:
            self._calls.remove(call)
            if call.request is not None and not self._is_closed:
                self._model.unknown(call.request)

    def _call(
        self,
        client: int,
        function: Callable[[Connection, Cluster], None],
        request: Change | None = None,
        seconds: float = math.inf,
    ) -> None:
        """Start a thread of a client that calls a function, and wait so many seconds for its end."""
        if request is not None and request.kind != "read" and self._model.undecided >= _MOST_UNDECIDED:
            self._end_calls()
            if self._model.undecided >= _MOST_UNDECIDED and not self._must_work():
                return
        owner = self.site.clients[client % self.site.client_count]

        def perform() -> None:
            while owner.opened is None:
                host.current().sleep(0.001)
            function(*owner.opened)
            self._calls.remove(call)

        self._calls.append(call := _Call(owner.process, request))
        if request is not None:
            self._model.begin(request)
        owner.process.spawn(perform)
        if seconds:
            has_ended = self._pass(min(seconds, LONGEST_SECONDS), lambda: call not in self._calls)
            require(has_ended or seconds < LONGEST_SECONDS, f"a call never returns: {request and request[:3]}")

    def _end_calls(self) -> None:
        require(self._pass(LONGEST_SECONDS, lambda: not self._calls), "a call never returns")

    # ---- facts

    def _disk(self, n: int) -> Stable:
        return Stable(self.site.drive(n))

    def _check_on_media(self, tid: int) -> None:
        if not (self._has_lost_media or self._worn):
            holders = sum(tid_of(self._disk(n)) >= tid or self._cannot_sync(n) for n in range(self._masters))
            require(holders >= self._majority, "read, and synced on no majority")

    def _cannot_sync(self, n: int) -> bool:
        """Return whether a local image fails every sync. The store still reads it, so its cache may count."""
        faults = () if n in self.site.served else self.site.drive(n).faults
        return any(it.kind is Kind.WRITE_ERROR and it.times > 1 for it in faults)

    def _present(self) -> int:
        return sum(n not in self.site.gone for n in range(self._masters))

    def _sound(self) -> list[int]:
        site = self.site
        there = [n for n in self._nodes if n not in site.gone and (n not in site.served or site.is_up(n))]
        return [n for n in there if not site.drive(n).faults and n not in self._worn]

    def _must_work(self) -> bool:
        """Return whether a majority of the masters is sound and reachable, and one of them has the newest version."""
        is_slow = any(it.sync_seconds or it.hangs_until for it in self.site.drives.all())
        if self._is_disturbed or is_slow or self._has_network_faults():
            return False
        tids, sound = {n: tid_of(self._disk(n)) for n in range(self._masters)}, self._sound()
        is_flaky = any(self.site.drive(n).faults or n in self._worn for n in tids) and len({*tids.values()}) > 1
        return not is_flaky and sum(bool(tids.get(n)) for n in sound) >= self._majority

    def _has_network_faults(self) -> bool:
        routes = self.site.network.routes.values()
        return not self.site.is_attached or any(it.drops_requests or it.drops_replies or it.fault_rate for it in routes)
