"""A *statement* is a function that brings about a situation of the manual, and requires the documented result."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import product
from typing import Final, NamedTuple

from hammer2_cluster.reference import NodeState, ReferenceCluster
from hammer2_cluster.reference.inspection import miscounts_of, trees_of
from hammer2_proofs.original.interleavings.cluster.interface.forms import (
    Arguments,
    Form,
    Only,
    cheapest_form,
    covering_runs,
)
from hammer2_proofs.original.interleavings.failures import Failure, failure_of
from hammer2_proofs.original.interleavings.invariants import violation
from hammer2_proofs.support.cpu_timer import cpu_limit

_CPU_SECONDS: Final = 30
"""A run that takes longer has an endless loop."""
_Check = Callable[..., None]


class Mismatch(AssertionError):
    """A result is not the documented one."""


class Outcome(NamedTuple):
    """One run of a statement."""

    check: _Check
    arguments: Arguments

    def __repr__(self) -> str:
        return f"{self.check.__name__}({', '.join(f'{name}={value!r}' for name, value in self.arguments.items())})"

    def failure(self) -> Failure | None:
        """Run the statement, and return its failure, if any."""
        imports = [f"from {each.__module__} import {each.__name__}" for each in (Form, self.check)]
        return failure_of(self._run, "\n".join([*imports, repr(self)]))

    def _run(self) -> None:
        try:
            with cpu_limit(_CPU_SECONDS, RuntimeError):
                self.check(**self.arguments)
        except Mismatch as mismatch:
            raise violation(self.check.__name__, str(mismatch)) from mismatch


class _Statement(NamedTuple):
    check: _Check
    combinations: Sequence[Arguments]
    limits: Sequence[Only]
    is_long: bool

    def runs(self, *, deep: bool) -> list[tuple[Arguments, Form]]:
        """A long statement has only its cheapest form in the standard run, and its covering forms in the deep one."""
        if self.is_long and not deep:
            return [(arguments, cheapest_form(self.limits, arguments)) for arguments in self.combinations]
        return covering_runs(self.check.__name__, self.combinations, self.limits, deep=deep and not self.is_long)


class Statements:
    """The statements of one topic."""

    def __init__(self) -> None:
        self._statements: Final[list[_Statement]] = []

    def __call__(self, *limits: Only, is_long: bool = False, **choices: Iterable[object]) -> Callable[[_Check], _Check]:
        """Return a decorator that adds a statement, with the limits of its form and the values of each argument."""
        combinations = [dict(zip(choices, values, strict=True)) for values in product(*choices.values())]

        def add(check: _Check) -> _Check:
            self._statements.append(_Statement(check, combinations, limits, is_long))
            return check

        return add

    def outcomes(self, *, deep: bool) -> Iterator[Outcome]:
        """Yield the runs of each statement."""
        for statement in self._statements:
            for arguments, form in statement.runs(deep=deep):
                yield Outcome(statement.check, {**arguments, "form": form})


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
    """Require that all nodes are in sync, equal and intact, and that nothing is held."""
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
