"""Episodes: series of steps that lead to a rare state. Single random steps seldom line up in these ways.

An episode begins on an idle cluster. It yields *wishes*, and one that no enabled step fits in its turn is left out.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from random import Random
from typing import Final, NamedTuple

from hammer2_cluster.reference import NodeState
from hammer2_proofs.original.interleavings.drawing import drawn_step
from hammer2_proofs.original.interleavings.rules import DISK_ERRORS, Choices
from hammer2_proofs.original.interleavings.subject import Feature, Observation, Step, Target, majority_of
from hammer2_spec.vocabulary import SET_COUNT

_OF_THE_DIRECTORY: Final = (
    *("create", "create", "delete", "rename", "overwrite", "move"),
    *("snapshot", "snapshot", "delete_snapshot", "delete_snapshot", "delete_snapshot", "change"),
)
_READS_OF_A_CHANGE: Final = 3


class Wish(NamedTuple):
    """Any of some rules, with some of its arguments. The others are drawn."""

    rules: Sequence[str]
    arguments: Mapping[str, object]

    def step(self, enabled: Mapping[str, Choices], dice: Random) -> Step | None:
        """Return an enabled step that fits, if there is one."""
        fitting = [rule for rule in self.rules if rule in enabled and self._fits(enabled[rule])]
        if not fitting:
            return None
        rule = dice.choice(fitting)
        return drawn_step(rule, enabled[rule], {name: [value] for name, value in self.arguments.items()}, dice)

    def _fits(self, choices: Choices) -> bool:
        return all(value in choices[name] for name, value in self.arguments.items() if name in choices)


type Episode = Callable[[Callable[[], Observation], Random], Iterator[Wish]]
"""Takes a function that returns the present state."""


def _wish(*rules: str, **arguments: object) -> Wish:
    return Wish(rules, arguments)


_UNLOCK: Final = _wish("unlock", client=0)
_LOCK_FILE: Final = _wish("lock", client=0, shared=False)
_LOCK_DIRECTORY: Final = _wish("lock_directory", client=0, shared=False)


def _changes(dice: Random) -> Iterator[Wish]:
    """Yield a transaction up to its unlock."""
    yield _LOCK_FILE if dice.randrange(5) == 0 else _LOCK_DIRECTORY
    yield _LOCK_FILE  # for a run without a directory
    for _ in range(dice.randint(1, 3)):
        yield _wish(*_OF_THE_DIRECTORY, "modify", "touch", client=0)


def _write_of_the_file() -> Iterator[Wish]:
    yield from (_LOCK_FILE, _wish("modify", client=0, size=None), _UNLOCK)


def healing(look: Callable[[], Observation]) -> Iterator[Wish]:
    """All clients unlock, all nodes return, and the masters catch up."""
    for lock in look().locks:
        yield _wish("unlock", client=lock.client)
    yield _wish("repair_sectors")
    for node in look().nodes_in(NodeState.FAILED):
        yield _wish("reconnect", node=node)
    for node in look().lagging_nodes:
        if node in look().masters:  # the others miss more that way
            yield _wish("resync", node=node, halfway=False)


def _spare_nodes(seen: Observation) -> list[int]:
    has_spare_master = len(seen.masters) > majority_of(len(seen.masters))
    return [node for node in range(len(seen.nodes)) if has_spare_master or node not in seen.masters]


def _absence(look: Callable[[], Observation], dice: Random) -> Iterator[Wish]:
    """A node misses changes, and catches up. A rollback may come first, and a commit may overtake its copy."""
    node = dice.choice(_spare_nodes(look()) or look().masters)
    if dice.randrange(5) == 0:
        yield from _changes(dice)
        yield _wish("rollback", client=0)
        yield _UNLOCK  # for a run without rollbacks
    is_away = node in look().masters and node in _spare_nodes(look())  # any other node lags by itself
    if is_away:
        yield _wish("fail", node=node, during=None)
    yield from _changes(dice)
    yield _UNLOCK
    yield _wish("reconnect", node=node)
    if dice.randrange(4) == 0:
        yield _wish("resync", node=node, halfway=True)
        yield from _changes(dice)
        yield _UNLOCK
    yield _wish("resync", node=node, halfway=False)


def _lost_commit(look: Callable[[], Observation], dice: Random) -> Iterator[Wish]:
    """A commit reaches only one master. The others go on with that master or without it."""
    node = dice.choice(look().masters)
    others = [other for other in look().masters if other != node]
    yield from _changes(dice)
    for other in others:
        yield _wish("fail", node=other, during="blocks")
    yield _UNLOCK
    if dice.randrange(4):
        yield _wish("fail", node=node, during=None)
    for other in others:
        yield _wish("reconnect", node=other)
    yield from (_LOCK_FILE, _UNLOCK)


def _copy_without_space(look: Callable[[], Observation], dice: Random) -> Iterator[Wish]:
    """A node misses the replacement of the ballast, so the new one does not fit beside its own."""
    node = dice.choice(_spare_nodes(look()))
    yield from (_LOCK_DIRECTORY, _wish("fill", client=0), _UNLOCK)
    if dice.randrange(2):
        yield from (_LOCK_DIRECTORY, _wish("snapshot", client=0), _UNLOCK)
    yield from (_wish("resync", node=node, halfway=False), _wish("fail", node=node, during=None))
    yield from (_LOCK_DIRECTORY, _wish("delete", client=0, entries=1))
    yield from [_wish("delete_snapshot", client=0)] * max(len(each.snapshots) for each in look().nodes)
    yield from (_UNLOCK, _LOCK_DIRECTORY, _wish("fill", client=0), _UNLOCK)
    yield from (_wish("reconnect", node=node), _wish("resync", node=node, halfway=False))


def _restart(_: Callable[[], Observation], dice: Random) -> Iterator[Wish]:
    """The cluster restarts, perhaps in the middle of a commit's work."""
    if dice.randrange(2):
        yield from _changes(dice)
        yield _wish("fail", during=dice.choice(["header", "confirmation", "confirmation"]))
        yield _UNLOCK
    yield from (_wish("restart"), _wish("reconnect"), _LOCK_FILE, _UNLOCK)


def _missed_deletion(look: Callable[[], Observation], dice: Random) -> Iterator[Wish]:
    """A node misses the deletion of a snapshot, and perhaps of entries."""
    node = dice.choice(_spare_nodes(look()))
    if not look().nodes[node].snapshots:
        yield from (_LOCK_DIRECTORY, *[_wish("snapshot", client=0)] * dice.randint(1, 3), _UNLOCK)
        yield _wish("resync", node=node, halfway=False)
    if node in look().masters:
        yield _wish("fail", node=node, during=None)
    yield from (_LOCK_DIRECTORY, _wish("delete_snapshot", client=0))
    if dice.randrange(2):
        yield _wish("delete", client=0)
    yield from (_UNLOCK, _wish("reconnect", node=node), _wish("resync", node=node, halfway=False))


def _many_snapshots(look: Callable[[], Observation], dice: Random) -> Iterator[Wish]:
    """The super-root gets an indirect block."""
    missing = SET_COUNT + dice.randrange(2) - max(len(node.snapshots) for node in look().nodes)
    if missing > 0:
        yield _LOCK_DIRECTORY
        yield from [_wish("snapshot", client=0)] * missing
        yield _UNLOCK


def _soft_writes(look: Callable[[], Observation], dice: Random) -> Iterator[Wish]:
    """Clients write to a soft master, beside writes of the quorum and merges that the node does not follow."""
    if not look().soft_masters:
        return
    node = dice.choice(look().soft_masters)
    write = _wish("soft_write", "soft_write", "soft_save", node=node)
    yield from [write] * dice.randint(1, 3)
    if dice.randrange(3) == 0:
        yield from _write_of_the_file()
    if dice.randrange(2):
        yield _wish("merge", node=node, halfway=True)
        yield from [write] * dice.randint(0, 2)
        if dice.randrange(2):
            yield from _write_of_the_file()
    yield _wish("merge", node=node, halfway=False)


def errors_in_a_transaction(look: Callable[[], Observation], dice: Random) -> Iterator[Wish]:
    """The first reads of the focus fail in turn. Its worker is paused, or it would hide the error by an eviction."""
    seen = look()
    in_sync = seen.nodes_in(NodeState.IN_SYNC)
    if len({*seen.masters} & {*in_sync}) <= majority_of(len(seen.masters)):
        return
    if seen.nodes[in_sync[0]].contents[Target.DIRECTORY] == ():  # only a committed entry is read from the disk
        yield from (_LOCK_DIRECTORY, _wish("create", client=0, entries=1), _UNLOCK)
    if dice.randrange(4):
        node, kind, paused = in_sync[0], dice.choice(["read error", "corruption"]), True
    else:
        node, kind, paused = dice.choice(in_sync), dice.choice(DISK_ERRORS), dice.choice([False, True])
    for after in range(_READS_OF_A_CHANGE):
        yield from (_LOCK_DIRECTORY, _wish("disk_error", node=node, kind=kind, after=after, paused=paused))
        for rule in ("overwrite", *dice.sample(["overwrite", "rename"], dice.randrange(2))):
            yield _wish(rule, client=0)
        yield from (_UNLOCK, _wish("resync", node=node, halfway=False))


def episodes_for(seen: Observation, features: frozenset[Feature]) -> list[Episode]:
    """Return the episodes that fit the shape of a cluster. One that is listed more often is drawn more often."""
    episodes: list[Episode] = [_restart, _restart, _many_snapshots, _absence]
    if _spare_nodes(seen):
        episodes += [_absence] * 6
        if {Feature.SNAPSHOT_DELETIONS, Feature.OPERATIONS} <= features:
            episodes += [_missed_deletion] * 3
        if {Feature.BALLAST, Feature.ENTRIES} <= features:
            episodes += [_copy_without_space] * 6
    if len(seen.masters) > majority_of(len(seen.masters)):
        episodes += [_lost_commit, _lost_commit, errors_in_a_transaction]
    if seen.soft_masters:
        episodes += [_soft_writes] * 8
    return episodes
