"""The threaded runner: a worker thread for each node (L93-103), and clients in the threads that call ``run``.

Only its worker touches a node's chains, and only its thread touches a client's clusters. They exchange errands and
nothing else, so a hung system call delays only its own node.
"""

import queue
import threading
import time
from collections.abc import Coroutine, Hashable
from typing import Any, Final

from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.runners.node import QUEUE_LIMIT, Errand, Node, Suspended
from hammer2_cluster.runners.nodes import Back, Gone, Mail, Nodes
from hammer2_spec.semantics import REPAIRED, Semantics

TICK_SECONDS: Final = 0.01


class _Worker(threading.Thread):
    """The thread that runs one node's steps."""

    def __init__(self, owner: "Threads", n: int, limit: int) -> None:
        super().__init__(name=f"node {n}", daemon=True)
        self.bell: Final = threading.Condition()
        self.node: Final = Node(n, owner.reply, owner.clock, limit, self.bell, wake=self.wake)
        self._ended: Final = threading.Event()
        self._owner = owner

    def wake(self) -> None:
        """Signal that there may be work."""
        with self.bell:
            self.bell.notify()

    def end(self) -> None:
        """Stop after the running step."""
        self._ended.set()
        self.wake()

    def run(self) -> None:
        while not self._ended.is_set():
            if not self.node.carry_on():
                with self.bell:
                    if not self._ended.is_set() and not self.node.can_carry_on():
                        self.bell.wait(self._owner.seconds_until([why for _, why in self.node.waits()]))


class Threads:
    """Nodes with a worker each, and the clients' mailboxes. Must be closed.

    A client sleeps on its mailbox, where None only wakes it. It publishes its condition before it tests it, so a change
    by another thread is either seen by that test or followed by a wake-up.
    """

    def __init__(self, count: int, *, limit: int = QUEUE_LIMIT) -> None:
        """Start ``count`` nodes, each with at most ``limit`` outstanding steps."""
        self._start: Final = time.monotonic()
        self._is_closed = False
        self._boxes: Final[dict[Hashable, queue.SimpleQueue[Mail | None]]] = {}
        self._ons: Final[dict[Hashable, FrontEnd]] = {}
        self._turns: Final[dict[Hashable, threading.Lock]] = {}
        """Serializes each client's operations."""
        self._waits: Final[dict[Hashable, Suspended]] = {}
        """The present wait of each client."""
        self._news: Final = threading.RLock()
        """Serializes disconnects and reconnects, so that all clients see them in one order."""
        self._workers: Final = [_Worker(self, node, limit) for node in range(count)]
        self.nodes: Final = [worker.node for worker in self._workers]
        self.shared: Final = Nodes(self.nodes, self.disconnect, self.reconnect, self.clock, threading.Lock())
        for worker in self._workers:
            worker.start()

    def clock(self) -> int:
        """Return the ticks since the start."""
        return int((time.monotonic() - self._start) / TICK_SECONDS)

    def seconds_until(self, waits: list[Suspended]) -> float | None:
        """Return the seconds until the first deadline of these waits, or None if none has one."""
        wakes = min((wait.wakes for wait in waits if wait.wakes is not None), default=None)
        return None if wakes is None else max(0.0, wakes * TICK_SECONDS - (time.monotonic() - self._start)) + 0.001

    def client(self, me: Hashable, chains: ChainLayer, semantics: Semantics = REPAIRED) -> FrontEnd:
        """Create a client."""
        self._turns[me] = threading.Lock()
        self._boxes[me] = queue.SimpleQueue()
        self._ons[me] = FrontEnd(me, self.shared, chains, semantics)
        return self._ons[me]

    def run[Result](self, me: Hashable, operation: Coroutine[Any, Any, Result]) -> Result:
        """Run a client's operation in this thread, after any of other threads, and return its result."""
        with self._turns[me]:
            self.drain(me)  # or the operation would miss a node that has returned since
            self._ons[me].begin()
            if self._is_closed:  # checked after begin, because close sets the flag before it cancels
                self._ons[me].cancel()
            return self._run(me, operation)

    def _run[Result](self, me: Hashable, operation: Coroutine[Any, Any, Result]) -> Result:
        mailbox = self._boxes[me]
        on = self._ons[me]
        while True:
            try:
                wait: Suspended = operation.send(None)
            except StopIteration as stop:
                result: Result = stop.value
                return result
            self._waits[me] = wait  # published before the check, so that no wake-up is lost
            while not wait.ready() and (wait.wakes is None or self.clock() < wait.wakes):
                try:
                    mail = mailbox.get(timeout=self.seconds_until([wait]))
                except queue.Empty:
                    continue
                if mail is not None:
                    on.receive(mail)
            del self._waits[me]

    def serve(self, me: Hashable, operation: Coroutine[Any, Any, None]) -> threading.Thread:
        """Run a background operation in a new thread."""
        thread = threading.Thread(target=self.run, args=(me, operation), name=str(me), daemon=True)
        thread.start()
        return thread

    def wake(self) -> None:
        """Wake the clients whose condition now holds."""
        for me, wait in list(self._waits.items()):
            if wait.ready():
                self._boxes[me].put(None)

    def drain(self, me: Hashable) -> None:
        """Process the messages that have arrived since the client's last operation."""
        while not self._boxes[me].empty():
            mail = self._boxes[me].get()
            if mail is not None:
                self._ons[me].receive(mail)

    def reply(self, errand: Errand) -> None:
        """Post an answer to its client."""
        self._boxes[errand.client].put(errand)

    def disconnect(self, n: int) -> None:
        """Disconnect a node, and drop its steps."""
        with self._news:
            self.nodes[n].disconnect()
            self._tell_all(Gone(n, self.nodes[n].times_lost))

    def reconnect(self, n: int) -> None:
        """Let a node accept steps again, and notify every client."""
        with self._news:
            self.nodes[n].reconnect()
            self._tell_all(Back(n))

    def _tell_all(self, mail: Gone | Back) -> None:
        for box in list(self._boxes.values()):  # another thread may add one
            box.put(mail)

    def cancel(self, me: Hashable) -> None:
        """Cancel a client's operation, if it has one."""
        self._ons[me].cancel()
        self._boxes[me].put(None)

    def close(self) -> None:
        """Cancel all operations, drop the queued steps, and end the workers. A hung worker is left behind."""
        self._is_closed = True
        for me in list(self._ons):
            self.cancel(me)
        for worker in self._workers:
            worker.end()
        for worker in self._workers:
            worker.join(1)
            if not worker.is_alive():
                worker.node.disconnect()  # closes the steps that still wait
