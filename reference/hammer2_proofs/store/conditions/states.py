"""The states of three masters. A name such as ``rename/target/current-table,current-blank,behind`` stands for one.

Its parts are the last change, the file on whose path all damage lies, and the condition of each node.
"""

from collections.abc import Iterator
from enum import StrEnum
from itertools import combinations_with_replacement, product
from typing import Final, NamedTuple

MASTERS: Final = 3
MAJORITY: Final = 2


class Change(StrEnum):
    """The change that a node has missed. If no node is behind, it is the change that the node ahead holds alone."""

    PUT = "put"
    OVERWRITE = "overwrite"
    RENAME = "rename"
    WRITE = "write"
    LARGE = "large"
    """A put for which the image of the node behind is too small."""


class Site(StrEnum):
    """The name of the file that the damage concerns."""

    TARGET = "target"
    """The file of the last change."""
    BYSTANDER = "bystander"
    """An older file, in a directory block that the last change has left alone."""


class Position(StrEnum):
    """The version that a node holds."""

    AHEAD = "ahead"
    """It alone has a commit that was never acknowledged, and no receipt for it."""
    CURRENT = "current"
    BEHIND = "behind"


class Fault(StrEnum):
    """What is wrong with a node's disk."""

    NONE = ""
    ABSENT = "absent"
    BLANK = "blank"
    FULL = "full"
    DATA = "data"
    INODE = "inode"
    TABLE = "table"
    """An indirect block of the file."""
    DIRECTORY = "directory"
    """The indirect block of the directory that has the file's entry."""


FILE_DAMAGE: Final = (Fault.DATA, Fault.INODE, Fault.TABLE)
DAMAGE: Final = (*FILE_DAMAGE, Fault.DIRECTORY)


class Condition(NamedTuple):
    """The condition of one node."""

    position: Position
    fault: Fault

    def __str__(self) -> str:
        return f"{self.position}-{self.fault}" if self.fault else str(self.position)


class State(NamedTuple):
    """The conditions of all nodes, and their history."""

    change: Change
    site: Site
    nodes: tuple[Condition, ...]

    def __str__(self) -> str:
        return f"{self.change}/{self.site}/{','.join(map(str, self.nodes))}"

    def node_at(self, position: Position) -> int | None:
        """Return the first node in a position, if there is one."""
        return next((node for node, condition in enumerate(self.nodes) if condition.position is position), None)

    def nodes_with(self, *faults: Fault) -> set[int]:
        """Return the nodes that have one of these faults."""
        return {node for node, condition in enumerate(self.nodes) if condition.fault in faults}

    @property
    def writable_nodes(self) -> set[int]:
        """The nodes that are present, and can take the last version."""
        too_small = self.node_at(Position.BEHIND) if self.change is Change.LARGE else None
        return self.nodes_with(Fault.NONE, *DAMAGE) - {too_small}

    @property
    def intact_nodes(self) -> set[int]:
        """The writable nodes without damage. They may be ahead or behind."""
        return self.writable_nodes & self.nodes_with(Fault.NONE)


def parse(name: str) -> State:
    """Return the state with this name. It need not be one of ``all_states``. Raises ValueError."""
    change, site, conditions = name.split("/")
    nodes = []
    for condition in conditions.split(","):
        position, _, fault = condition.partition("-")
        nodes.append(Condition(Position(position), Fault(fault)))
    positions = [node.position for node in nodes]
    if len(nodes) != MASTERS or positions.count(Position.AHEAD) > 1 or positions.count(Position.BEHIND) > 1:
        raise ValueError(f"a state has {MASTERS} nodes, of which at most one is ahead and one is behind")
    state = State(Change(change), Site(site), tuple(nodes))
    if not _has_blocks_to_damage(state):
        raise ValueError("the node lacks the file that is to be damaged")
    return state


def _has_blocks_to_damage(state: State) -> bool:
    """Return False if the damage concerns a new file on a node that has missed its put."""
    if state.change not in (Change.PUT, Change.LARGE) or state.site is not Site.TARGET:
        return True
    positions = {condition.position for condition in state.nodes}
    if Position.BEHIND in positions:
        lacking = Position.BEHIND
    elif Position.AHEAD in positions:
        lacking = Position.CURRENT
    else:
        return True
    return not any(position is lacking and fault in FILE_DAMAGE for position, fault in state.nodes)


_AHEAD: Final = [Condition(Position.AHEAD, fault) for fault in Fault if fault is not Fault.BLANK]
_CURRENT: Final = [Condition(Position.CURRENT, fault) for fault in Fault]
_BEHIND: Final = [Condition(Position.BEHIND, fault) for fault in Fault if fault not in (Fault.BLANK, Fault.ABSENT)]
_ON_TARGET: Final = [(change, Site.TARGET) for change in Change if change is not Change.LARGE]
_ON_BYSTANDER: Final = (Change.OVERWRITE, Site.BYSTANDER)


def _candidates() -> Iterator[State]:
    """Yield the states up to the order of the nodes."""
    pairs = [*combinations_with_replacement(_CURRENT, 2)]
    for nodes in combinations_with_replacement(_CURRENT, MASTERS):
        yield State(Change.OVERWRITE, Site.TARGET, nodes)
    for history, pair, behind in product([*_ON_TARGET, _ON_BYSTANDER, (Change.LARGE, Site.BYSTANDER)], pairs, _BEHIND):
        yield State(*history, (*pair, behind))
    for history, ahead, pair in product([*_ON_TARGET, _ON_BYSTANDER], _AHEAD, pairs):
        yield State(*history, (ahead, *pair))
    for history, *trio in product([(Change.RENAME, Site.TARGET), _ON_BYSTANDER], _AHEAD, _CURRENT, _BEHIND):
        yield State(*history, tuple(trio))


def _repeats_another(state: State) -> bool:
    """Return whether a state differs from another one only in a part of its history that nothing depends on."""
    if len(state.nodes_with(Fault.ABSENT, Fault.BLANK)) >= MAJORITY:
        return (state.change, state.site) != (Change.OVERWRITE, Site.TARGET)
    return (state.change, state.site) == _ON_BYSTANDER and not state.nodes_with(*DAMAGE)


def _is_mixed(state: State) -> bool:
    return len({fault for _, fault in state.nodes if fault in DAMAGE}) > 1


def all_states() -> list[State]:
    """Return the states in which all damaged nodes have lost the same kind of block."""
    return [state for state in _distinct_states() if not _is_mixed(state)]


def mixed_states() -> list[State]:
    """Return the states in which nodes have lost different kinds of block."""
    return [state for state in _distinct_states() if _is_mixed(state)]


def _distinct_states() -> list[State]:
    return [state for state in _candidates() if _has_blocks_to_damage(state) and not _repeats_another(state)]
