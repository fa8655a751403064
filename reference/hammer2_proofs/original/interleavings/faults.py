"""The faults inside the calls of another implementation, as the step ``inject`` describes them."""

from collections.abc import Iterator, Sequence
from enum import StrEnum
from itertools import product
from typing import Final, NamedTuple

from hammer2_cluster.reference.arguments import check_number
from hammer2_proofs.original.interleavings.subject import Step

MAX_DELAY_TICKS: Final = 100
MAX_COUNT: Final = 10**9
HEAL: Final = Step.of("heal")


class Kind(StrEnum):
    """The kinds of fault. A crash hits disk writes, and the others hit messages."""

    PARTITION = "partition"
    LOSS = "loss"
    DELAY = "delay"
    REPEAT = "repeat"
    CRASH = "crash"


class Fault(NamedTuple):
    """The arguments of ``ImplementationMachine.inject``, which explains them."""

    kind: str
    nodes: tuple[int, ...]
    others: tuple[int, ...] = ()
    one_way: bool = False
    ticks: int | range = 0
    after: int = 0
    times: int | None = None
    chance: float = 1

    @classmethod
    def of(cls, step: Step) -> "Fault":
        """Return the fault that a step injects."""
        return cls(**dict(step.arguments))

    def as_step(self) -> Step:
        """Return the step that injects the fault. It leaves out the defaults, so that a program stays readable."""
        arguments = self._replace(kind=str(self.kind))._asdict()
        for name, default in self._field_defaults.items():
            if arguments[name] == default:
                del arguments[name]
        return Step.of("inject", **arguments)

    def links(self) -> frozenset[tuple[int, int]]:
        """Return the source and the target of each message that it can hit."""
        forward = frozenset(product(self.nodes, self.others))
        return forward if self.one_way else forward.union(product(self.others, self.nodes))

    def possible_ticks(self) -> Sequence[int]:
        """Return the delays from which each hit draws one."""
        return self.ticks if isinstance(self.ticks, range) else (self.ticks,)

    def check(self, masters: int) -> None:
        """Raise TypeError or ValueError for a fault that a cluster of this size cannot have."""
        if self.kind not in list(Kind):
            raise ValueError(f"kind must be one of {', '.join(Kind)}, not {self.kind!r}")
        for name, nodes in (("nodes", self.nodes), ("others", self.others)):
            if not isinstance(nodes, tuple):
                raise TypeError(f"{name} must be a tuple of node numbers, not {nodes!r}")
            for node in nodes:
                check_number(f"each of {name}", node, 0, masters - 1)
        if not self.nodes or not (self.others or self.kind == Kind.CRASH):
            raise ValueError("every fault must have nodes, and a fault of messages must have others too")
        if not self.possible_ticks():
            raise ValueError(f"ticks must be a number or a range that is not empty, not {self.ticks!r}")
        for ticks in self.possible_ticks():
            check_number("ticks", ticks, int(self.kind == Kind.DELAY), MAX_DELAY_TICKS)
        check_number("after", self.after, 0, MAX_COUNT)
        if self.times is not None:
            check_number("times", self.times, 1, MAX_COUNT)
        if type(self.chance) not in (int, float) or not 0 < self.chance <= 1:
            raise ValueError(f"chance must be above 0 and at most 1, not {self.chance!r}")


def simpler_faults(step: Step) -> Iterator[Step]:
    """For the shrinker: yield the step with a fault that is easier to follow, if it injects one."""
    if step.rule != "inject":
        return
    fault = Fault.of(step)
    candidates = [fault._replace(chance=1), fault._replace(after=0), fault._replace(ticks=fault.possible_ticks()[-1])]
    if fault.kind != Kind.PARTITION:
        candidates.append(fault._replace(times=1))
    if fault.kind == Kind.CRASH:
        candidates.append(fault._replace(others=()))
    candidates += [fault._replace(nodes=nodes) for nodes in _without_one(fault.nodes)]
    candidates += [fault._replace(others=others) for others in _without_one(fault.others)]
    yield from (candidate.as_step() for candidate in candidates if candidate != fault)


def _without_one(nodes: tuple[int, ...]) -> list[tuple[int, ...]]:
    if len(nodes) < 2:
        return []
    return [nodes[:position] + nodes[position + 1 :] for position in range(len(nodes))]
