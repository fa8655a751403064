"""The simulated runner: one thread, a virtual clock, and an explicit choice of the next event.

The same choices give the same run, so a seed or a list of choices reproduces it.
"""

from collections import deque
from collections.abc import Callable, Coroutine, Hashable, Iterator, Sequence
from contextvars import Context
from dataclasses import dataclass, field
from functools import cache
from typing import Any, Final, NamedTuple

from hammer2_cluster.core.deadline import with_deadline
from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.runners.node import QUEUE_LIMIT, Errand, Node, Suspended
from hammer2_cluster.runners.nodes import Back, Gone, Mail, Nodes
from hammer2_spec.semantics import REPAIRED, Semantics

MAX_IDLE_TICKS: Final = 100
"""The most ticks in a row without a step. A client that waits for a lock wakes periodically to check its node."""


class Event(NamedTuple):
    """A possible next event."""

    what: str
    """step: a node runs one step; answer: a message reaches a client; client: a client resumes; tick: time passes."""
    node: int = 0
    client: Hashable = None


_event: Final = cache(Event)
"""Cached, because the few distinct events are listed before every step."""

Pick = Callable[[Sequence[Event]], Event]
"""Chooses the next event."""


def first(events: Sequence[Event]) -> Event:
    """Choose the first event."""
    return events[0]


class Stuck(RuntimeError):
    """Raised on a deadlock. The message lists each waiting party and its condition."""


@dataclass(slots=True, eq=False)
class _Client:
    on: FrontEnd
    mail: list[deque[Mail]]
    """The messages from each node, in order."""
    operation: Coroutine[Suspended, None, Any] | None = None
    waits: Suspended | None = None
    result: Any = None
    raised: BaseException | None = None
    serves: bool = False
    """Whether it is a background client, which never ends."""
    context: Context = field(default_factory=Context)
    """icontract skips a function's contracts while another call of it is in progress in the same context."""


@dataclass(slots=True, eq=False)
class Simulation:
    """Nodes, clients, and the messages between them."""

    count: int
    """The number of nodes."""
    limit: int = QUEUE_LIMIT
    """The most outstanding steps of a node."""
    instant_answers: bool = False
    """Deliver each answer when its step ends. That saves events, and omits the runs in which answers overtake."""
    now: int = 0
    """The tick of the virtual clock."""
    stalled: set[int] = field(default_factory=set)
    """Nodes that run no steps at present."""
    paused: set[Hashable] = field(default_factory=set)
    """Clients that neither run nor receive answers at present."""
    happened: list[Event] = field(default_factory=list)
    nodes: list[Node] = field(init=False)
    shared: Nodes = field(init=False)
    _clients: dict[Hashable, _Client] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.nodes = [Node(node, self._reply, self._clock, self.limit) for node in range(self.count)]
        self.shared = Nodes(self.nodes, self.disconnect, self.reconnect, self._clock)

    def _clock(self) -> int:
        return self.now

    def client(self, me: Hashable, chains: ChainLayer, semantics: Semantics = REPAIRED) -> FrontEnd:
        """Create a client. The chain layer's volumes must wait through this simulation's nodes."""
        on = FrontEnd(me, self.shared, chains, semantics)
        self._clients[me] = _Client(on, [deque() for _ in self.nodes])
        return on

    # ---- operations

    def start(self, me: Hashable, operation: Coroutine[Any, Any, Any]) -> None:
        """Start a client's operation. Its previous one must have ended."""
        client = self._clients[me]
        if client.operation is not None:
            raise ValueError(f"client {me} is busy")
        client.operation = operation
        client.result = None
        client.raised = None
        client.on.begin()
        self._go_on(client)

    def serve(self, me: Hashable, operation: Coroutine[Any, Any, None]) -> None:
        """Start a background operation that never ends, such as a resync worker."""
        self._clients[me].serves = True
        self.start(me, operation)

    def has_ended(self, me: Hashable) -> bool:
        """Return whether a client's operation has ended."""
        return self._clients[me].operation is None

    def result(self, me: Hashable) -> Any:  # noqa: ANN401 - the operation's result
        """Return the result of a client's last operation, or raise its error."""
        client = self._clients[me]
        if client.raised is not None:
            raise client.raised
        return client.result

    def run(self, me: Hashable, operation: Coroutine[Any, Any, Any], pick: Pick = first) -> Any:  # noqa: ANN401 - any result
        """Run the simulation until an operation ends, and return its result. Raises Stuck, or the operation's error."""
        self.start(me, operation)
        while not self.has_ended(me):
            self.happen(pick)
        return self.result(me)

    def exhaust(self, pick: Pick = first) -> None:
        """Run until no event is possible, or only ticks have happened MAX_IDLE_TICKS times."""
        idle_ticks = 0
        while idle_ticks <= MAX_IDLE_TICKS and (events := self.events()):
            event = pick(events)
            self.take(event)
            if event.what == "step":
                idle_ticks = 0
            elif event.what == "tick":
                idle_ticks += 1

    def settle(self, pick: Pick = first) -> None:
        """Run as ``exhaust`` does. Raises Stuck if a client still waits, or the error of a background client."""
        self.exhaust(pick)
        for client in self._clients.values():
            if client.serves and client.raised is not None:
                raise client.raised
            if client.operation is not None and not client.serves:
                raise Stuck(self.describe_waits())

    # ---- events

    def events(self) -> list[Event]:
        """Return the possible next events. A tick is possible only if nothing else is."""
        events = [
            _event("step", number)
            for number, node in enumerate(self.nodes)
            if number not in self.stalled and node.can_carry_on()
        ]
        for me, client in self._clients.items():
            if me in self.paused:
                continue
            if any(client.mail):
                events += [_event("answer", number, me) for number, mail in enumerate(client.mail) if mail]
            if self._can_go_on(client):
                events.append(Event("client", client=me))
        if not events and self._next_tick() is not None:
            events.append(Event("tick"))
        return events

    def is_silent(self, event: Event) -> bool:
        """Return whether a step is visible only to its node, so that taking it first loses no outcome."""
        errand = self.nodes[event.node].next_errand() if event.what == "step" else None
        if errand is None:
            return False
        client = self._clients[errand.client]  # a runnable client would resume at any answer
        return client.on.ignores(errand) and not self._can_go_on(client)

    def _can_go_on(self, client: _Client) -> bool:
        wait = client.waits
        return wait is not None and (wait.ready() or self._is_over(wait))

    def _next_tick(self) -> int | None:
        """Return the earliest tick at which a sleeper wakes."""
        waits = [client.waits for me, client in self._clients.items() if client.waits and me not in self.paused]
        for number, node in enumerate(self.nodes):
            if number not in self.stalled:
                waits += [wait for _, wait in node.waits()]
        return min((wait.wakes for wait in waits if wait.wakes is not None and wait.wakes > self.now), default=None)

    def happen(self, pick: Pick = first) -> None:
        """Take one chosen event. Raises Stuck if there is none."""
        events = self.events()
        if not events:
            raise Stuck(self.describe_waits())
        self.take(pick(events))

    def take(self, event: Event) -> None:
        """Take a possible event. A tick is also allowed whenever there is a sleeper, which delays all other events."""
        self.happened.append(event)
        match event.what:
            case "step":
                self.nodes[event.node].carry_on()
            case "answer":
                client = self._clients[event.client]
                self._deliver(client, client.mail[event.node].popleft())
            case "client":
                self._go_on(self._clients[event.client])
            case _:  # each sleeper resumes in an event of its own
                self.now = self._next_tick() or self.now

    def _reply(self, errand: Errand) -> None:
        client = self._clients[errand.client]
        client.mail[errand.node].append(errand)
        if self.instant_answers and len(client.mail[errand.node]) == 1:
            self._deliver(client, client.mail[errand.node].popleft())

    def _deliver(self, client: _Client, mail: Mail) -> None:
        client.on.receive(mail)
        self._go_on(client)

    def _go_on(self, client: _Client) -> None:
        """Run a client until it waits or ends."""
        while client.operation is not None and (client.waits is None or self._can_go_on(client)):
            try:
                client.waits = with_deadline(client.context).run(client.operation.send, None)
            except StopIteration as stop:
                client.operation = None
                client.waits = None
                client.result = stop.value
            except ordinary(Exception) as error:  # result() raises it
                client.operation = None
                client.waits = None
                client.raised = error

    def _is_over(self, wait: Suspended) -> bool:
        return wait.wakes is not None and wait.wakes <= self.now

    def died(self) -> Iterator[tuple[Hashable, BaseException]]:
        """Yield each client whose operation has raised, with the error."""
        return ((me, client.raised) for me, client in self._clients.items() if client.raised is not None)

    def waits_of_clients(self) -> tuple[Suspended | None, ...]:
        """Return each client's present wait. The object changes whenever the client has run."""
        return tuple(client.waits for client in self._clients.values())

    def describe_waits(self) -> str:
        """Describe every wait in words."""
        waits = [
            f"client {me} waits for {client.waits.why}"
            for me, client in self._clients.items()
            if client.operation is not None and client.waits is not None
        ]
        for number, node in enumerate(self.nodes):
            waits += [f"client {me} waits at node {number} for {wait.why}" for me, wait in node.waits()]
        return "; ".join(waits) or "no client waits"

    def close(self) -> None:
        """Abandon all operations."""
        for client in self._clients.values():
            if client.operation is not None:
                client.operation.close()

    # ---- failures

    def disconnect(self, n: int) -> None:
        """Disconnect a node, and drop its steps."""
        self.nodes[n].disconnect()
        for client in self._clients.values():
            client.mail[n].append(Gone(n, self.nodes[n].times_lost))

    def reconnect(self, n: int) -> None:
        """Let a node accept steps again, and notify every client."""
        self.nodes[n].reconnect()
        for client in self._clients.values():
            client.mail[n].append(Back(n))

    def cancel(self, me: Hashable) -> None:
        """Cancel a client's operation at its present wait."""
        client = self._clients[me]
        client.on.cancel()
        self._go_on(client)
