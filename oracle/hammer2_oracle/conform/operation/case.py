"""A test case for one operation: its initial state, expected calls and expected result.

The *question* is the request to the port: an operation, and the *world* of chains, clusters and inodes in which it
starts. The *calls* are those that the operation makes of the chain layer, and their *effects* are changes to the world.
"""

from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from hammer2_oracle.conform.port.messages import Done, GivenWorld, OperationQuestion
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.recorded import RecordedWorld

OK: Final = "ok"


class OperationCase(NamedTuple):
    """An operation in a given state, with its expected calls and result."""

    question: OperationQuestion
    calls: Sequence[records.AnyCall]
    """The expected calls with their effects."""
    expected: Done

    @property
    def asserts(self) -> bool:
        """Whether the original asserts, faults, or returns an uninitialized value here."""
        result = self.expected.result
        is_uninitialized = isinstance(result, dict) and result.get("error") == "uninit"
        return self.expected.outcome != OK or is_uninitialized or any(map(_faults_below, self.calls))

    @property
    def size(self) -> tuple[int, int]:
        """A sort key: fewer chains and fewer calls come first."""
        return len(self.question.world.chains), len(self.calls)


def _faults_below(call: records.AnyCall) -> bool:
    """Return whether a call hands the chain layer a NULL parent, which the real one dereferences."""
    return isinstance(call, records.ChainCreate | records.ChainRename | records.ChainDelete) and call.parent is None


def world_of(given: GivenWorld) -> RecordedWorld:
    """Build the objects of an initial state."""
    world = RecordedWorld(records.World(given.pmps, given.inodes, given.chains, []))
    world.become(records.State(clusters=given.clusters))
    world.next_cluster = given.next_cluster
    return world


NOTHING: Final[dict[type[records.AnyCall], dict[str, Any]]] = {
    records.ChainLookup: {"ret": None},
    records.ChainNext: {"ret": None},
    records.ChainCreate: {"ret": 5},
    records.InodeCreate: {"ip": None, "error": 5, "cluster": None},
    records.Uuidgen: {"byte": 0},
}
"""The replies to unexpected calls that need a return value."""
MAX_LOST: Final = 100
"""The number of calls that are still answered after the first unexpected one."""
