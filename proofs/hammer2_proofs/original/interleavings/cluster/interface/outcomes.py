"""A *statement* is a function that brings about a situation of the manual, and requires the documented result."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from inspect import signature
from itertools import product
from typing import Final, NamedTuple

from hammer2_cluster.reference import NodeState, ReferenceCluster
from hammer2_cluster.reference.inspection import miscounts_of, trees_of
from hammer2_proofs.original.interleavings.failures import Failure, failure_of
from hammer2_proofs.original.interleavings.invariants import violation
from hammer2_proofs.support.cpu_timer import cpu_limit

_CPU_SECONDS: Final = 30
"""A run that takes longer has an endless loop."""


class Mismatch(AssertionError):
    """A result is not the documented one."""


class Outcome(NamedTuple):
    """One run of a statement."""

    check: Callable[..., None]
    arguments: Mapping[str, object]

    def __repr__(self) -> str:
        return f"{self.check.__name__}({', '.join(f'{name}={value!r}' for name, value in self.arguments.items())})"

    def failure(self) -> Failure | None:
        """Run the statement, and return its failure, if any."""
        return failure_of(self._run, f"from {self.check.__module__} import {self.check.__name__}\n{self!r}")

    def _run(self) -> None:
        try:
            with cpu_limit(_CPU_SECONDS, RuntimeError):
                self.check(**self.arguments)
        except Mismatch as mismatch:
            raise violation(self.check.__name__, str(mismatch)) from mismatch


class Statements:
    """The statements of one topic."""

    def __init__(self) -> None:
        self._choices: Final[dict[Callable[..., None], dict[str, list[object]]]] = {}

    def __call__(self, **choices: Iterable[object]) -> Callable[[Callable[..., None]], Callable[..., None]]:
        """Return a decorator that adds a statement, with the values of each argument. ``links`` needs none."""

        def add(check: Callable[..., None]) -> Callable[..., None]:
            self._choices[check] = {name: list(values) for name, values in choices.items()}
            return check

        return add

    def outcomes(self, *, deep: bool) -> Iterator[Outcome]:
        """Yield each combination of the values. Every other one has links, and a deep run takes the opposite."""
        for check, choices in self._choices.items():
            for positions in product(*(range(len(values)) for values in choices.values())):
                arguments = {name: choices[name][position] for name, position in zip(choices, positions, strict=True)}
                if "links" in signature(check).parameters and "links" not in choices:
                    yield Outcome(check, {**arguments, "links": sum(positions) % 2 == deep})
                elif not deep:
                    yield Outcome(check, arguments)


def expect(found: object, *allowed: object) -> None:
    """Raise Mismatch unless a result is one of the allowed ones."""
    if found not in allowed:
        raise Mismatch(f"found {found!r}, expected {' or '.join(map(repr, allowed))}")


@contextmanager
def raising(expected: type[BaseException] | None, cause: str = "") -> Iterator[None]:
    """Require that the block raises an error whose message has the cause. With None, it must raise nothing."""
    if expected is None:
        yield
        return
    try:
        yield
    except expected as error:
        if cause not in str(error):
            raise Mismatch(f"found {error!r}, expected the cause {cause!r}") from error
    else:
        raise Mismatch(f"found no error, expected {expected.__name__}")


def nodes_in(cluster: ReferenceCluster, state: NodeState) -> list[int]:
    """Return the numbers of the nodes in a state."""
    return [number for number, node in enumerate(cluster.nodes) if node.state is state]


def expect_health(cluster: ReferenceCluster) -> None:
    """Require that all nodes are in sync, equal and sound, and that nothing is held."""
    nodes = range(len(cluster.nodes))
    expect(nodes_in(cluster, NodeState.IN_SYNC), list(nodes))
    expect([node for node in nodes if trees_of(cluster, node) != trees_of(cluster, 0)], [])
    expect([miscount for node in nodes for miscount in miscounts_of(cluster, node)], [])
    expect([*cluster.locks, *cluster.soft_locks, *cluster.late_nodes, *cluster.leaks()], [])


def heal(cluster: ReferenceCluster) -> None:
    """Bring all nodes back, and require health."""
    for node in nodes_in(cluster, NodeState.FAILED):
        expect(cluster.damaged_blocks(node), [])
        cluster.reconnect(node)
    for _ in range(2):  # a resync may open a session, which shows that further nodes lag
        for node in nodes_in(cluster, NodeState.OUT_OF_SYNC) + nodes_in(cluster, NodeState.RESYNCING):
            cluster.resync(node)
    expect_health(cluster)
