"""Health as one pure function of observations.

``status`` observes the disks, a client observes its engine, and the healer observes the headers. Each fills in an
``Observation`` for every node, and ``judge`` draws all conclusions. So they can differ in how much they have seen, but
not in what it means.
"""

from collections.abc import Mapping, Sequence
from enum import IntEnum, auto
from typing import Final, NamedTuple

from hammer2_models.replication import recovery
from hammer2_spec.vote.resolve import majority

AWAY: Final = "a soft member that is away"
NO_ROOM_TO_CATCH_UP: Final = "has no room to catch up: replace it with a larger size"


class Problem(IntEnum):
    """The kinds of problem that a node can have. A report names the first that applies."""

    LOCKED_OUT = auto()
    """This client has lost the node's lock. That is no fault of the node."""
    ABSENT = auto()
    """It cannot be reached or mounted."""
    FULL = auto()
    """Its volume had no space for a write."""
    UNWRITABLE = auto()
    """Its disk takes no writes."""
    DISABLED = auto()
    """The protocol has taken it out of a write, although its disk reported no error."""
    DAMAGED = auto()
    """Its disk cannot read a block, or returns a wrong one."""
    AHEAD = auto()
    BEHIND = auto()
    LACKS_SNAPSHOT = auto()


_NO_VOTE: Final = frozenset({Problem.LOCKED_OUT, Problem.ABSENT})
_NO_WRITES: Final = _NO_VOTE | {Problem.FULL, Problem.UNWRITABLE, Problem.DISABLED}


class Observation(NamedTuple):
    """The facts about one node."""

    tid: int | None
    """Its version, or None if that is unknown or of no concern."""
    faults: Mapping[Problem, str]
    """The cause of each problem that was observed directly. An empty cause stands for no problem."""
    is_master: bool = False
    last_write: int = 0
    """The tid of the last write in its version, or 0 if that is unknown."""


class Health(NamedTuple):
    """The conclusions about a store."""

    problems: Sequence[Mapping[Problem, str]]
    """For each node, the causes of its problems in order."""
    readable: bool
    writable: bool
    lacks_space: bool
    """Whether the masters that are not full are too few for a write."""

    def nodes_with(self, *kinds: Problem) -> dict[int, str]:
        """Return the nodes that have one of these problems, each with the first cause."""
        found: dict[int, str] = {}
        for node, problems in enumerate(self.problems):
            for kind, cause in problems.items():
                if kind in kinds:
                    found.setdefault(node, cause)
        return found

    @property
    def left_out(self) -> dict[int, str]:
        """The nodes that take no part in a write."""
        return self.nodes_with(*_NO_WRITES, Problem.AHEAD, Problem.BEHIND)

    @property
    def to_copy(self) -> frozenset[int]:
        """The nodes that need a copy of the last version. Only a write shows that an unwritable one works again."""
        return frozenset(self.nodes_with(Problem.BEHIND, Problem.UNWRITABLE))

    @property
    def to_check(self) -> frozenset[int]:
        """The nodes with faults that only a check of every block repairs."""
        return frozenset(self.nodes_with(Problem.DAMAGED, Problem.LACKS_SNAPSHOT))


def judge(nodes: Sequence[Observation], current_tid: int, masters: int = 0, committed_tid: int = 0) -> Health:
    """Return the health of a store.

    Args:
        nodes: the observation of each node.
        current_tid: the version that every node should have, or 0 if no master shows one.
        masters: the number of masters, absent ones included, if it is known.
        committed_tid: the highest version that is known to be committed. No older one may be served.
    """
    problems = [_problems_of(node, current_tid) for node in nodes]
    voters = []
    writers = []
    full = 0
    for node, found in zip(nodes, problems, strict=True):
        if node.is_master and node.tid is not None:
            if _NO_VOTE.isdisjoint(found):
                voters.append(recovery.Master(is_seen=True, votes=True, tid=node.tid, last_write=node.last_write))
            if _NO_WRITES.isdisjoint(found):
                writers.append(node.tid)
            full += Problem.FULL in found
    needed = majority(masters)
    is_writable = len(writers) >= needed and max(writers) >= committed_tid
    everyone = (*voters, *[recovery.Master(is_seen=False, votes=False)] * (masters - len(voters)))
    is_agreed = any(recovery.is_readable(everyone, committed_tid, node) for node in range(len(voters)))
    return Health(problems, is_agreed or is_writable, is_writable, lacks_space=full > 0 and masters - full < needed)


def _problems_of(node: Observation, current_tid: int) -> dict[Problem, str]:
    problems = {kind: cause for kind, cause in node.faults.items() if cause}
    if node.tid is not None and current_tid not in (0, node.tid):
        problems.pop(Problem.LACKS_SNAPSHOT, None)  # the copy that ends the lag brings the snapshots too
        difference = f"at tid {node.tid}, not {current_tid}"
        if node.tid < current_tid:
            problems[Problem.BEHIND] = difference
        else:
            problems[Problem.AHEAD] = f"{difference}: no majority has its version"
    return dict(sorted(problems.items()))
