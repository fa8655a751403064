"""A register that exchanges messages, under faults inside its calls: ``pytest examples/paxos``."""

# ruff: noqa: INP001 - an example for others to copy

from collections import defaultdict
from collections.abc import Callable
from functools import partial

from hammer2_cluster import UnknownOutcomeError
from hammer2_proofs.original.interleavings import Faults, Refused, check_implementation

State = tuple[int, bytes]  # a unique version, and the content
Accepted = tuple[int, State]  # a ballot, and its state


class Paxos:
    """Each call is a round of Paxos. The client library keeps the lock, and numbers the ballots."""

    def __init__(self, masters: int) -> None:
        self.masters, self.running = masters, set(range(masters))
        self.promised = [0] * masters  # this and the next are on the disks
        self.accepted: list[Accepted] = [(0, (0, b""))] * masters
        self.now = self.ballot = 0
        self.mail: dict[int, list[Callable[[], None]]] = defaultdict(list)
        self.holder: int | None = None

    def use_faults(self, faults: Faults) -> None:
        """Ask for faults inside the calls."""
        self.faults = faults

    def send(self, source: int, target: int, deliver: Callable[[], None]) -> None:
        """Each copy of a message takes one tick, and its delay."""
        for delay in self.faults.delays(source, target):
            self.mail[self.now + 1 + delay].append(deliver)

    def serve(self, node: int, ballot: int, state: State | None, reply: Callable[[int, Accepted], None]) -> None:
        """A node promises a ballot, or accepts its state. It has no memory to lose, so a crash only ends the work."""
        if node not in self.running or ballot < self.promised[node] or self.faults.crashes(node):
            return
        self.promised[node] = ballot
        if state:
            if self.faults.crashes(node):
                return
            self.accepted[node] = (ballot, state)
        reply(node, self.accepted[node])

    def ask_all(self, home: int, state: State | None) -> list[Accepted]:
        """Return the replies of a majority, or none after a timeout. The client sends from the place of node `home`."""
        replies: dict[int, Accepted] = {}  # late replies go to the dictionary of their own request

        def reply(node: int, accepted: Accepted) -> None:
            self.send(node, home, lambda: replies.update({node: accepted}))

        for node in range(self.masters):
            self.send(home, node, partial(self.serve, node, self.ballot, state, reply))
        for _ in range(10):
            self.now += 1
            for deliver in self.mail.pop(self.now, []):
                deliver()
            if 2 * len(replies) > self.masters:
                return list(replies.values())
        return []

    def decide(self, caller: int, change: Callable[[State], State] = lambda state: state) -> State | None:
        """Store the changed state on a majority, and return it. The new ballot decides all earlier commits."""
        has_majority = 2 * len(self.running) > self.masters
        for attempt in range(12 if has_majority else 1):  # 120 ticks outlast every delay, and there is no election
            home = (caller + attempt) % self.masters
            self.ballot += 1
            if promises := self.ask_all(home, None):
                state = change(max(promises)[1])
                if self.ask_all(home, state):
                    return state
        return None

    def lock(self, client: int) -> bytes:
        """Take the lock, and read."""
        if self.holder is not None or not (state := self.decide(client)):
            raise Refused("the file is locked, or no majority answers")
        self.holder, self.seen, self.draft = client, state, state
        return state[1]

    def modify(self, _client: int, data: bytes) -> None:
        """Contents can repeat, so the draft gets a version of its own."""
        self.draft = (self.ballot, data)

    def unlock(self, client: int) -> None:
        """Replace only the state that the lock has shown, so that a retry is safe."""
        self.holder = None
        if self.draft == self.seen:
            return
        if self.decide(client, lambda state: self.draft if state == self.seen else state) != self.draft:
            raise UnknownOutcomeError("the draft may have reached some nodes")

    def fail(self, node: int) -> None:
        """Stop a node."""
        self.running.remove(node)

    def reconnect(self, node: int) -> None:
        """Start a node again."""
        self.running.add(node)

    def resync(self, node: int) -> None:
        """A round writes to every running node."""
        if not self.decide(node):
            raise Refused("no majority answers")


def test_paxos_keeps_the_invariants() -> None:
    """Partitions, lost, delayed and repeated messages, and crashes at disk writes."""
    check_implementation(Paxos)
