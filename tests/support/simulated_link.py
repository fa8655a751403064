"""A link in one process that loses, delays and repeats requests and replies."""

from collections.abc import Callable
from random import Random
from typing import Final

from hammer2_cluster.store.network.node import ServedNode


class SimulatedLink:
    """A link to whichever node ``target`` returns; None is a node that is down. No real time passes."""

    def __init__(self, target: Callable[[], ServedNode | None], chance: Random, fault_rate: float = 0) -> None:
        """Lose, delay and repeat each message with probability ``fault_rate`` each."""
        self.name = "simulated node"
        self.fault_rate = fault_rate
        self.drops_requests = self.drops_replies = False
        self._target: Final = target
        self._chance: Final = chance
        self._requests: Final[list[bytes]] = []
        self._replies: Final[list[bytes]] = []

    def _strikes(self) -> bool:
        return self._chance.random() < self.fault_rate

    def _arrivals(self, in_flight: list[bytes]) -> list[bytes]:
        """Take the messages that arrive now. A delayed or repeated one stays, and may arrive after later ones."""
        waiting = self._chance.sample(in_flight, len(in_flight))
        arrivals = []
        in_flight.clear()
        for frame in waiting:
            is_delayed = self._strikes()
            if is_delayed or self._strikes():
                in_flight.append(frame)
            if not (is_delayed or self._strikes()):
                arrivals.append(frame)
        return arrivals

    def send(self, frame: bytes) -> None:
        """See ``Link``."""
        self._requests.append(frame)
        for request in self._arrivals(self._requests):
            if not self.drops_requests and (node := self._target()) is not None:
                self._replies.append(node.handle(request))

    def receive(self, seconds: float) -> bytes | None:  # noqa: ARG002 - it never waits
        """See ``Link``."""
        arrivals = self._arrivals(self._replies)
        if self.drops_replies or not arrivals:
            return None
        self._replies.extend(arrivals[1:])
        return arrivals[0]

    def close(self) -> None:
        """See ``Link``."""
