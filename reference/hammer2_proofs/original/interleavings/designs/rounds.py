"""How a run on another implementation is drawn: in rounds, each with a set of running nodes and a client's turn.

Replication is hardest when a commit reaches only a minority, and the next majority knows as little as possible of it.
Single crashes rarely add up to that, so a round draws whole sets. It needs no view of the disks.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from random import Random
from typing import Final

from hammer2_proofs.original.interleavings.designs.catching_up import must_catch_up
from hammer2_proofs.original.interleavings.rules import Choices
from hammer2_proofs.original.interleavings.subject import Observation, Step, majority_of

RARELY: Final = 0.15
SOMETIMES: Final = 0.3
HALF_THE_TIME: Final = 0.5
MOSTLY: Final = 0.7
MAX_CALM_TURNS: Final = 8


class Round:
    """The steps that one ticket stands for. The two functions return the present state, and its enabled rules."""

    def __init__(
        self, ticket: bytes, observe: Callable[[], Observation], enabled_rules: Callable[[], Mapping[str, Choices]]
    ) -> None:
        self._rng: Final = Random(ticket)  # noqa: S311 - no secret
        self._observe: Final = observe
        self._enabled_rules: Final = enabled_rules
        self._masters: Final = observe().masters
        self._majority: Final = majority_of(len(self._masters))

    def steps(self, clients: int) -> Iterator[Step]:
        """Yield the steps. The caller takes each before it asks for the next."""
        if self._happens(RARELY):  # so that every order of the steps keeps some chance
            yield from self._arbitrary_steps()
            return
        if len(self._observe().running_masters) < self._majority or self._happens(MOSTLY):
            yield from self._change_majority()
        if self._happens(RARELY):
            yield from self._resync_all()
        if self._happens(RARELY):  # the failed nodes fall far behind
            for _ in range(self._rng.randint(1, MAX_CALM_TURNS)):
                yield from self._take_turn(self._rng.randrange(clients), chance_of_minority=0)
        yield from self._take_turn(self._rng.randrange(clients), chance_of_minority=HALF_THE_TIME)

    def _change_majority(self) -> Iterator[Step]:
        running = self._observe().running_masters
        nodes = self._shuffled(self._masters)
        if self._happens(MOSTLY):
            nodes.sort(key=lambda node: node in running)  # first those that have missed the last round
            size = self._majority
        else:
            size = self._rng.randint(self._majority, len(nodes))
        if self._happens(RARELY):  # the nodes that both sets share may lose their memory too
            yield from self._run_only(self._minority())
        yield from self._run_only(nodes[:size])

    def _take_turn(self, client: int, chance_of_minority: float) -> Iterator[Step]:
        is_writer = self._happens(MOSTLY)
        lock = {"client": client, "shared": False} if is_writer else {"client": client}
        yield from self._if_enabled("lock", **lock)
        if not self._observe().locks:  # some designs serve only from nodes that are up to date
            yield from self._resync_all()
            yield from self._if_enabled("lock", **lock)
        if is_writer:
            yield from self._if_enabled("modify", client=client)
            if self._happens(chance_of_minority):
                yield from self._run_only(self._minority())
        if self._happens(RARELY):  # the lock stays, and meets other nodes and other clients
            yield from self._arbitrary_steps()
        else:
            yield from self._if_enabled("unlock", client=client)

    def _minority(self) -> list[int]:
        avoidable = len(self._masters) - self._majority  # the most nodes that the next majority can leave out
        size = avoidable if self._happens(MOSTLY) else self._rng.randrange(self._majority)
        return self._shuffled(self._observe().running_masters)[:size]

    def _run_only(self, nodes: Collection[int]) -> Iterator[Step]:
        """The crashes come first, so that a node that leaves tells nothing to one that returns."""
        running = set(self._observe().running_masters)
        for node in self._shuffled(running.difference(nodes)):
            yield from self._if_enabled("fail", node=node)
        for node in self._shuffled(set(nodes) - running):
            yield from self._if_enabled("reconnect", node=node)

    def _resync_all(self) -> Iterator[Step]:
        for node in self._shuffled(self._observe().lagging_nodes):
            yield from self._if_enabled("resync", node=node)
        if must_catch_up(self._observe()):  # it may need a second round
            for node in self._observe().lagging_nodes:
                yield Step.of("resync", node=node, halfway=False)

    def _arbitrary_steps(self) -> Iterator[Step]:
        while self._happens(MOSTLY):
            yield from self._if_enabled(self._rng.choice(list(self._enabled_rules())))

    def _if_enabled(self, rule: str, **given: object) -> Iterator[Step]:
        """Yield a step with the given arguments, if there is one. Its other arguments are drawn."""
        choices = self._enabled_rules().get(rule)
        if choices is not None and all(value in choices[name] for name, value in given.items()):
            drawn = {name: self._rng.choice(values) for name, values in choices.items()}
            yield Step.of(rule, **(drawn | given))

    def _shuffled(self, nodes: Collection[int]) -> list[int]:
        return self._rng.sample(sorted(nodes), len(nodes))

    def _happens(self, chance: float) -> bool:
        return self._rng.random() < chance
