"""A test case for one operation: its initial state, expected calls and expected result."""

from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from hammer2_oracle.conform.messages import Done, GivenWorld, OperationQuestion
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.recorded import RecordedWorld

OK: Final = "ok"


class Performance(NamedTuple):
    """One operation on a given world: what is asked, and what is right."""

    question: OperationQuestion
    calls: Sequence[records.AnyCall]
    """The calls that it makes, and what each changes and returns."""
    expected: Done

    @property
    def asserts(self) -> bool:
        """Whether the original comes to no good end here."""
        return self.expected.outcome != OK


def world_of(given: GivenWorld) -> RecordedWorld:
    """The objects of a world."""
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
"""What calls are answered that should not be made, where it is not simply that nothing changes."""
MOST_LOST: Final = 100
"""Calls that are still answered after the first wrong one."""
