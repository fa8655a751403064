"""Run nodes and clients in the calling thread, on one of the simulator's schedules."""

from collections.abc import Callable, Coroutine, Hashable, Iterator
from enum import StrEnum
from typing import Any, Final

from hammer2_cluster.core.deadline import check_deadline, never
from hammer2_cluster.runners.simulated import Pick, Simulation, Stuck


class RealWait(StrEnum):
    """The reasons of the waits that only real time can end."""

    MEDIA = "a majority of the media"


MEDIA: Final = RealWait.MEDIA


class Inline(Simulation):
    """A runner without threads. Background clients run only while an operation waits for them, or in ``catch_up``.

    It checks the deadline between two rounds. After a TimedOutError it must be closed, which acts like a crash.
    """

    def __init__(self, count: int) -> None:
        """Create ``count`` nodes."""
        super().__init__(count)
        self.wait_for_devices: Callable[[Callable[[], bool]], bool] = lambda _: False
        """Waits briefly until a condition holds. Returns False at once if no device has work left."""

    def await_media(self) -> bool:
        """Give the devices' queues a moment. Return False if all are empty."""
        return self.wait_for_devices(never)

    def run[Result](self, me: Hashable, operation: Coroutine[Any, Any, Result], pick: Pick | None = None) -> Result:
        """Run an operation, then let every node finish the steps that it was sent."""
        self._drain()
        self.start(me, operation)
        while not self.has_ended(me):
            check_deadline()
            if pick is not None:
                self.happen(pick)
            elif not (self._round(background=False) or self._waited(me) or self._round(background=True)):
                if (tick := self._next_tick()) is None:
                    raise Stuck(self.describe_waits())
                self.now = tick
        self._drain()
        result: Result = self.result(me)
        return result

    def _waited(self, me: Hashable) -> bool:
        """Let real time pass if the client waits for the disks, so that the virtual clock does not run out."""
        waits = self._clients[me].waits
        if waits is None or not isinstance(waits.why, RealWait):
            return False
        return self.wait_for_devices(waits.ready) or waits.ready()

    def catch_up(self) -> None:
        """Run the background clients until all of them wait."""
        for _ in self.rounds():
            pass

    def rounds(self) -> Iterator[None]:
        """Catch up, yielding after each round."""
        while self._round(background=True):
            check_deadline()
            yield

    def _drain(self) -> None:
        while self._round(background=False):
            pass

    def _round(self, *, background: bool) -> bool:
        """Empty every node's queue, then deliver the answers. Return whether anything happened."""
        happened = False
        for node in self.nodes:
            while node.number not in self.stalled and node.carry_on():
                happened = True
        for me, client in self._clients.items():
            if (client.serves and not background) or me in self.paused:
                continue
            for mail in client.mail:
                while mail:
                    client.on.receive(mail.popleft())
                    happened = True
            if self._can_go_on(client):
                self._go_on(client)
                happened = True
            if client.serves and client.raised is not None:
                raise client.raised
        return happened

    def wake(self) -> None:
        """Do nothing: every round checks every client."""

    def close(self) -> None:
        """Abandon all steps and operations."""
        for node in self.nodes:
            node.disconnect()
        super().close()
