"""How a round is drawn for an implementation that asks for faults inside its calls.

Some rounds are ordinary ones, and some aim faults at single commits or at takeovers.

The others are *storms*. Most bugs of a protocol need several things at once: an old message, a new leader, and a
client on each side. So a storm has phases, between which the faults move and nodes restart, and in which the clients
take turns. It has only some kinds of fault, because one kind often hides the effects of another.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Final

from hammer2_proofs.original.interleavings.designs.fault_drawing import FaultDrawing
from hammer2_proofs.original.interleavings.designs.injector import Injector
from hammer2_proofs.original.interleavings.designs.rounds import HALF_THE_TIME, MOSTLY, RARELY, SOMETIMES, Round
from hammer2_proofs.original.interleavings.faults import HEAL
from hammer2_proofs.original.interleavings.rules import Choices
from hammer2_proofs.original.interleavings.subject import Observation, Step

ROUNDS_PER_RUN: Final = 8
"""Fewer than without faults, because a storm takes much longer than an ordinary round."""
SHARE_OF_STORMS: Final = 0.4
COMMITS_IN_A_ROUND: Final = 3
MAX_PHASES: Final = 6
TURNS_IN_A_PHASE: Final = (1, 1, 2, 2, 3, 3, 8)
"""A design's clock runs only in its calls, so only a long phase lets the timeouts of a silent node expire."""
SEPARATIONS: Final = (FaultDrawing.partition, FaultDrawing.hold)
NOISES: Final = (FaultDrawing.loss, FaultDrawing.delay, FaultDrawing.repeat, FaultDrawing.crash)
NOISES_AT_ONCE: Final = (0, 0, 1, 1, 1, 2)
"""Beside a separation. A storm without one has one more."""


class StormyRound(Round):
    """The steps that one ticket stands for. The injector tells which faults are active, and which node is busiest."""

    def __init__(
        self,
        ticket: bytes,
        observe: Callable[[], Observation],
        enabled_rules: Callable[[], Mapping[str, Choices]],
        injector: Injector,
    ) -> None:
        super().__init__(ticket, observe, enabled_rules)
        self._injector: Final = injector
        self._has_sides: Final = len(self._masters) > 1 and self._happens(MOSTLY)
        noises = self._rng.choice(NOISES_AT_ONCE) + (0 if self._has_sides else 1)
        possible = [draw for draw in NOISES if not (injector.is_ordered and draw is FaultDrawing.repeat)]
        self._kinds: Final = self._rng.sample(possible, noises)
        if self._has_sides:
            self._kinds.insert(0, self._rng.choice(SEPARATIONS))

    def steps(self, clients: int) -> Iterator[Step]:
        """See ``Round``. No fault outlasts the steps."""
        if self._happens(SHARE_OF_STORMS):
            yield from self._storm(clients)
        elif self._happens(SOMETIMES):
            for _ in range(COMMITS_IN_A_ROUND):
                yield from self._faulty_commit(clients)
        elif self._happens(SOMETIMES):
            yield from self._faulty_takeover(clients)
        elif self._happens(SOMETIMES):
            yield from self._crash_of_the_witness(clients)
        else:
            yield from super().steps(clients)

    def _faulty_commit(self, clients: int) -> Iterator[Step]:
        """Faults hit one commit. The majority that should know least of it takes over, before anything is repaired."""
        yield from self._unlock_all()
        if len(self._observe().running_masters) < self._majority or self._happens(RARELY):
            yield from self._run_only(self._masters)
        client = self._rng.randrange(clients)
        yield from self._begin_write(client)
        if not self._observe().locks:
            yield from self._resync_all()
            yield from self._begin_write(client)
        if self._happens(HALF_THE_TIME):
            yield self._drawing().crash().as_step()
        else:
            yield from self._inject_all()
            if self._happens(SOMETIMES):  # so that only stale or repeated replies can make up a quorum
                yield from self._run_only(self._minority())
        yield from self._unlock_all()
        yield from self._let_the_least_informed_serve(clients)

    def _faulty_takeover(self, clients: int) -> Iterator[Step]:
        """A bare majority commits. A node that has missed this crashes while it catches up with another majority."""
        yield from self._unlock_all()
        nodes = self._shuffled(self._masters)
        yield from self._run_only(nodes[: self._majority])
        yield from self._begin_write(self._rng.randrange(clients))
        yield from self._unlock_all()
        if not (absent := nodes[self._majority :]):
            return
        busiest = self._injector.busiest_node()
        writers = sorted(nodes[: self._majority], key=lambda node: node == busiest)
        yield self._drawing().lasting_crash(absent).as_step()
        yield from self._run_only([*absent, *writers][: self._majority])
        yield from self._if_enabled("lock", client=self._rng.randrange(clients))
        yield from self._unlock_all()
        yield from self._let_the_least_informed_serve(clients)

    def _crash_of_the_witness(self, clients: int) -> Iterator[Step]:
        """A bare majority commits, and shares one node with the next. That witness crashes at one of its next writes.

        Second copies of the commit's messages are still on their way to it. So those writes may replace what it has
        acknowledged, and no other node can make up for a loss.
        """
        yield from self._unlock_all()
        running, busiest = self._observe().running_masters, self._injector.busiest_node()
        nodes = sorted(self._shuffled(self._masters), key=lambda node: (node not in running, node != busiest))
        writers, absent = nodes[: self._majority], nodes[self._majority :]
        yield from self._run_only(writers)
        yield from self._begin_write(self._rng.randrange(clients))
        busiest = self._injector.busiest_node()
        writers.sort(key=lambda node: node == busiest)
        witnesses = tuple(sorted(writers[: self._majority - len(absent)]))  # two, if the number of masters is even
        for fault in self._drawing().second_copies(witnesses, is_ordered=self._injector.is_ordered):
            yield fault.as_step()
        yield from self._unlock_all()
        yield from self._heal()
        for fault in self._drawing().early_crashes(witnesses):
            yield fault.as_step()
        yield from self._run_only([*witnesses, *absent])
        yield from self._if_enabled("lock", client=self._rng.randrange(clients))
        yield from self._heal()
        yield from self._unlock_all()

    def _let_the_least_informed_serve(self, clients: int) -> Iterator[Step]:
        running, victims = self._observe().running_masters, self._injector.victims
        busiest = self._injector.busiest_node()
        nodes = self._shuffled(self._masters)
        nodes.sort(key=lambda node: (node in running, node not in victims, node == busiest))
        yield from self._heal()
        yield from self._run_only(nodes[: self._majority])
        yield from self._if_enabled("lock", client=self._rng.randrange(clients))
        yield from self._unlock_all()

    def _storm(self, clients: int) -> Iterator[Step]:
        yield from self._unlock_all()
        if self._has_sides or len(self._observe().running_masters) < self._majority:
            yield from self._run_only(self._masters)
        for _ in range(self._rng.randint(2, MAX_PHASES)):
            yield from self._phase(clients)
        yield from self._heal()
        yield from self._unlock_all()
        if self._happens(HALF_THE_TIME):  # after which the calls must succeed
            yield from self._resync_all()
        yield from self._take_turn(self._rng.randrange(clients), chance_of_minority=0)

    def _phase(self, clients: int) -> Iterator[Step]:
        client = self._rng.randrange(clients)
        if self._happens(SOMETIMES):  # the new faults hit a commit
            yield from self._begin_write(client)
        yield from self._change_faults()
        yield from self._change_nodes()
        if not self._happens(RARELY):  # otherwise another client comes before the commit
            yield from self._unlock_all()
        for _ in range(self._rng.choice(TURNS_IN_A_PHASE)):
            if self._happens(MOSTLY):
                client = (client + 1) % clients
            if self._happens(MOSTLY):
                yield from self._begin_write(client)
            else:
                yield from self._if_enabled("lock", client=client)
            if not self._observe().locks and self._happens(MOSTLY):  # further refusals take long, and show little
                return
            yield from self._unlock_all()

    def _begin_write(self, client: int) -> Iterator[Step]:
        yield from self._if_enabled("lock", client=client, shared=False)
        yield from self._if_enabled("modify", client=client, size=None)  # no other write has this content

    def _unlock_all(self) -> Iterator[Step]:
        for client in self._shuffled([lock.client for lock in self._observe().locks]):
            yield from self._if_enabled("unlock", client=client)

    def _change_faults(self) -> Iterator[Step]:
        if self._injector.is_active and self._happens(SOMETIMES):
            draw = self._rng.choice(self._kinds)
            yield draw(self._drawing()).as_step()
        else:
            yield from self._heal()
            yield from self._inject_all()

    def _inject_all(self) -> Iterator[Step]:
        for draw in self._kinds:
            if not self._happens(RARELY):
                yield draw(self._drawing()).as_step()

    def _heal(self) -> Iterator[Step]:
        if self._injector.is_active:
            yield HEAL

    def _change_nodes(self) -> Iterator[Step]:
        """Nodes that stay down while the others are apart would mostly leave no side with a majority."""
        if not self._has_sides and self._happens(HALF_THE_TIME):
            yield from self._change_majority()
        elif self._happens(HALF_THE_TIME):
            yield from self._restart_nodes()

    def _restart_nodes(self) -> Iterator[Step]:
        """They forget what they have not stored, and old messages reach their new lives."""
        if self._happens(HALF_THE_TIME):
            survivors = set(self._observe().running_masters) - {self._injector.busiest_node()}
        else:
            running = self._shuffled(self._observe().running_masters)
            survivors = set(running[: self._rng.randrange(len(running))])
        yield from self._run_only(survivors)
        yield from self._run_only(self._masters)

    def _drawing(self) -> FaultDrawing:
        return FaultDrawing(self._rng, len(self._masters), self._injector.busiest_node())
