"""A network that keeps the order of a connection, as TCP does, unless its faults lose, delay or repeat messages.

The store's client code uses ``Link`` in place of a socket. Sending sets a timer of the scheduler, which puts the
message into the receiver's inbox in virtual time. Faults belong to the ``Route`` between one client and one node, so
two clients can see different parts of the cluster.
"""

import math
from collections import defaultdict, deque
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from queue import Empty
from typing import Final

from hammer2_cluster.storage.device.device import DisconnectedError
from hammer2_proofs.store.stateful.simulator.primitives import Owner, Queue
from hammer2_proofs.store.stateful.simulator.scheduler import Scheduler

_LATENCY_SECONDS: Final = 1e-4


@dataclass(slots=True)
class Route:
    """The way between one client's machine and one node's."""

    drops_requests: bool = False
    drops_replies: bool = False
    fault_rate: float = 0
    """The probability of each of loss, delay and repetition."""
    echoes: bool = False
    """Whether every request arrives once more, behind later ones."""
    bytes_per_second: float = math.inf
    free_at: float = 0
    """The time at which the last message sent is due. Later messages queue behind it."""
    sent: int = 0
    """Bytes, in both directions."""
    in_flight: deque[Callable[[], None]] = field(default_factory=deque)
    """The arrivals of the messages that keep their order."""

    def deliver_next(self) -> None:
        """Let the oldest message arrive, unless the end of the faults has delivered it early."""
        if self.in_flight:
            self.in_flight.popleft()()


@dataclass(slots=True, eq=False)
class Server:
    """A process that listens at an address."""

    node: int
    inbox: Queue
    is_paused: Callable[[], bool]
    is_open: bool = True


class Network:
    """The servers by address, and the routes to them."""

    def __init__(self, scheduler: Scheduler) -> None:
        """Start without servers and without faults."""
        self.scheduler: Final = scheduler
        self.servers: Final[dict[str, Server]] = {}
        self.routes: Final[defaultdict[tuple[int, int], Route]] = defaultdict(Route)
        """By client and node."""
        self.links: Final[list[Link]] = []
        self.on_send: Callable[[Owner], None] = lambda _: None
        """Called with the client that has sent a request."""

    def stop(self, address: str, *, says_so: bool) -> None:
        """Remove a server. Unless its machine has lost power, its peers learn of that at once."""
        if (server := self.servers.pop(address, None)) is not None:
            server.is_open = False
            if says_so:
                for link in self.links:
                    link.lost(server)

    def carry(self, route: Route, size: int, arrive: Callable[[], None]) -> None:
        """Let a message of this size arrive, after those sent before it."""
        rng = self.scheduler.rng
        now = self.scheduler.now
        route.sent += size
        route.free_at = max(route.free_at, now) + size / route.bytes_per_second + _LATENCY_SECONDS * rng.random()
        copies = 1
        if route.fault_rate:
            if rng.random() < route.fault_rate:  # repetition
                copies += 1
            if rng.random() < route.fault_rate:  # loss
                copies -= 1
        for _ in range(copies):
            if route.fault_rate and rng.random() < route.fault_rate:  # delay
                self.scheduler.call_at(route.free_at + rng.choice((0.01, 0.3, 3)), arrive)
            else:
                route.in_flight.append(arrive)
                self.scheduler.call_at(route.free_at, route.deliver_next)

    def end_faults(self) -> None:
        """Replace all routes by healthy ones. Messages in flight arrive first, or later ones could overtake them."""
        for route in self.routes.values():
            while route.in_flight:
                route.deliver_next()
        self.routes.clear()


class Link:
    """A client's connection to the server at an address. It implements ``host.Link``, and fails like ``SocketLink``."""

    def __init__(self, network: Network, owner: Owner, client: int, address: str, silent_seconds: float) -> None:
        """Prepare a link, which connects when it first sends."""
        self.name = address
        self._network: Final = network
        self._owner: Final = owner
        self._client: Final = client
        self._silent_seconds: Final = silent_seconds
        self._inbox = Queue(owner)
        self._server: Server | None = None
        self._silent_since: float | None = None
        network.links.append(self)

    def _route(self, server: Server) -> Route:
        return self._network.routes[self._client, server.node]

    def lost(self, server: Server) -> None:
        """Report that a server has closed its connections."""
        if server is self._server and not self._route(server).drops_replies:
            self._inbox.put(DisconnectedError(f"{self.name}: the connection was lost"))
            self._server = None

    def send(self, frame: bytes) -> None:
        """See ``Link``."""
        if self._owner.is_dead:
            return
        if self._server is None:
            self._server = None if self._owner.lacks_descriptors() else self._network.servers.get(self.name)
            self._inbox = Queue(self._owner)
        if (server := self._server) is None:
            self._inbox.put(DisconnectedError(f"{self.name}: cannot connect"))
        elif not server.is_open and self.name in self._network.servers:  # the restarted machine resets the connection
            self.lost(server)
        elif not (route := self._route(server)).drops_requests:
            reply = partial(self._reply, server, self._inbox)
            arrive = partial(server.inbox.put, (frame, reply))
            self._network.carry(route, len(frame), arrive)
            if route.echoes:
                scheduler = self._network.scheduler
                scheduler.call_at(route.free_at + 10 ** scheduler.rng.uniform(-3.5, -0.5), arrive)
        self._network.on_send(self._owner)

    def _reply(self, server: Server, inbox: Queue, frame: bytes) -> None:
        route = self._route(server)
        if not route.drops_replies:
            self._network.carry(route, len(frame), partial(inbox.put, frame))

    def receive(self, seconds: float) -> bytes | None:
        """See ``Link``."""
        try:
            received = self._inbox.get(seconds)
        except Empty:
            self._check_heartbeat()
            return None
        self._silent_since = None
        if isinstance(received, DisconnectedError):
            self._owner.block(_LATENCY_SECONDS)
            raise received
        return received if isinstance(received, bytes) else None

    @property
    def has_heartbeat(self) -> bool:
        """See ``Link``."""
        return self._server is not None and self._silent_since is None

    def _check_heartbeat(self) -> None:
        if (server := self._server) is not None:
            route = self._route(server)
            now = self._owner.monotonic()
            if server.is_open and not (server.is_paused() or route.drops_requests or route.drops_replies):
                self._silent_since = None
            elif self._silent_since is None:
                self._silent_since = now
            elif now > self._silent_since + self._silent_seconds:
                self._server = self._silent_since = None
                raise DisconnectedError(f"{self.name}: the connection was lost")

    @property
    def is_open(self) -> bool:
        """Whether ``close`` is still to be called."""
        return self in self._network.links

    def close(self) -> None:
        """See ``Link``."""
        if self.is_open:
            self._network.links.remove(self)
