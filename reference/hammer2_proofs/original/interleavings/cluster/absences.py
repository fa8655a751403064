"""Runs of the reference cluster in which one node is absent for a while.

Each *absence* combines a way of leaving, something that happens meanwhile, and a way of returning. A step that is not
enabled in its turn is left out. The invariants hold after each step, and the cluster must heal at the end.
"""

from collections.abc import Iterator, Sequence
from enum import Enum
from itertools import product
from typing import Final, NamedTuple

from hammer2_cluster.reference import Phase
from hammer2_cluster.replication.resynchronization.resync_worker import ATTEMPTS
from hammer2_proofs.original.interleavings.bounds import ALL_EXTRAS, MAX_STEPS, NARROWING, WITH_CUTS, Bounds
from hammer2_proofs.original.interleavings.cluster.machine import InterleavingMachine
from hammer2_proofs.original.interleavings.drawing import COMMIT_PHASES
from hammer2_proofs.original.interleavings.failures import Failure, shortened
from hammer2_proofs.original.interleavings.subject import Feature, Step

Steps = tuple[Step, ...]


class Shape(NamedTuple):
    """A cluster, and the node that leaves it."""

    masters: int
    slaves: int = 0
    node: int = 0
    companions: tuple[int, ...] = ()
    """The masters that are down from the start, and return together with the node."""
    extras: tuple[str, ...] = ()
    """With cuts, a link is lost in place of each crash between steps. With read-only locks, a reader comes and goes."""

    @property
    def others(self) -> list[int]:
        """The masters that stay."""
        return [master for master in range(self.masters) if master not in (self.node, *self.companions)]


THREE_MASTERS: Final = "one of three masters"
SHAPES: Final = {
    THREE_MASTERS: Shape(3),
    "the last of four masters": Shape(4, node=3),
    "two of five masters": Shape(5, node=1, companions=(0,)),
    "the slave of three masters": Shape(3, slaves=1, node=3),
}
BESIDE_A_READER: Final = "one of three masters beside a cache and a reader"
WITH_A_READER: Final = {
    BESIDE_A_READER: Shape(3, extras=NARROWING),
    "a linked slave beside a cache and a reader": Shape(1, slaves=1, node=1, extras=(*NARROWING, *WITH_CUTS)),
}
_ALL_SHAPES: Final = SHAPES | WITH_A_READER


def _client(rule: str, **options: object) -> Steps:
    return (Step.of(rule, client=0, **options),)


def _fail(*nodes: int, during: Phase | None = None) -> Steps:
    return tuple(Step.of("fail", node=node, during=during and str(during)) for node in nodes)


def _as_a_cut(step: Step) -> Step:
    arguments = dict(step.arguments)
    is_between_steps = step.rule == "fail" and arguments["during"] is None
    return Step.of("cut", node=arguments["node"], after=None) if is_between_steps else step


def _reconnect(*nodes: int) -> Steps:
    return tuple(Step.of("reconnect", node=node) for node in nodes)


def _resync(*nodes: int, halfway: bool = False) -> Steps:
    return tuple(Step.of("resync", node=node, halfway=halfway) for node in nodes)


_LOCK: Final = _client("lock", shared=False)
_LOCK_DIRECTORY: Final = _client("lock_directory", shared=False)
_MODIFY: Final = _client("modify", size=None)
_UNLOCK: Final = _client("unlock")
_WRITE: Final = _LOCK + _MODIFY + _UNLOCK
_RESTART: Final = (Step.of("restart"),)
_CHANGES: Final = {
    "a write": _LOCK + _MODIFY,
    "new names": _LOCK_DIRECTORY + _client("rename") + _client("delete", entries=1) + _client("create", entries=1),
    "a snapshot": _LOCK_DIRECTORY + _client("snapshot"),
}
"""One change of each kind that a node stores, up to its unlock."""
_READER: Final = 1
"""The client whose lock makes a node late."""


def ways_of_leaving(shape: Shape) -> dict[str, Steps]:
    """Return the steps after which the node is down, late, or in the middle of a copy."""
    node, others = shape.node, shape.others
    ways = {"crashes": _fail(node), "crashes under a lock": _LOCK + _MODIFY + _fail(node) + _UNLOCK}
    for phase in (Phase.READ, Phase.PROMISE):  # only a new session has these
        ways[f"crashes at {phase}"] = _RESTART + _fail(node, during=phase) + _WRITE + _resync(node) + _fail(node)
    for phase in COMMIT_PHASES:  # a slave has these in its resync
        ways[f"crashes at {phase}"] = _LOCK + _MODIFY + _fail(node, during=phase) + _UNLOCK + _resync(node)
    for name, change in _CHANGES.items():
        only_on_the_node = change + _fail(*others, during=Phase.BLOCKS) + _UNLOCK
        ways[f"crashes with {name} that no other has"] = only_on_the_node + _fail(node) + _reconnect(*others)
    adopted = _CHANGES["a write"] + _fail(*others, during=Phase.BLOCKS) + _UNLOCK + _reconnect(*others) + _LOCK
    ways["crashes in a recovery that has adopted its version"] = adopted + _fail(node) + _UNLOCK
    half_copy = _fail(node) + _WRITE + _reconnect(node) + _resync(node, halfway=True)
    ways["stops in a copy"] = half_copy
    ways["crashes in a copy"] = half_copy + _fail(node)
    ways["is late"] = (Step.of("lock", client=_READER, shared=True),)
    for other in others:  # the crash ends the reader's lock there
        ways["is late"] += _fail(other) + _reconnect(other) + _resync(other)
    return ways


def events(shape: Shape) -> dict[str, Steps]:
    """Return the things that can happen while the node is absent."""
    other = shape.others[0]
    indirect_block = _LOCK_DIRECTORY + _client("create", entries=9) + _UNLOCK
    deletions = _LOCK_DIRECTORY + _client("delete", entries=9) + _UNLOCK
    return {
        "nothing": (),
        "a commit without a change": _LOCK + _UNLOCK,
        **{name: change + _UNLOCK for name, change in _CHANGES.items()},
        "several writes": _LOCK + _client("modify", size=300) + _client("touch") + _MODIFY + _UNLOCK + _WRITE,
        "an indirect block and its snapshot": indirect_block + _CHANGES["a snapshot"] + _UNLOCK,
        # The live tree has no table to share, so the copy must write those of the snapshot.
        "an indirect block that only a snapshot keeps": indirect_block + _CHANGES["a snapshot"] + _UNLOCK + deletions,
        "deletions": deletions,
        "a move by rename": _LOCK_DIRECTORY + _client("move", by="rename") + _UNLOCK,
        "a move by create": _LOCK_DIRECTORY + _client("move", by="create") + _UNLOCK,
        "a rollback": _LOCK + _MODIFY + _client("rollback"),
        "a failed commit": _LOCK + _MODIFY + _fail(other, during=Phase.HEADER) + _UNLOCK + _reconnect(other),
        "restarts": _RESTART + _WRITE + _RESTART,
    }


def ways_of_returning(shape: Shape) -> dict[str, Steps]:
    """Return the steps that follow once the node is up, and no lock is in its way."""
    node, other = shape.node, shape.others[0]
    half_copy = _resync(node, halfway=True)
    copies_cut_short = (half_copy + _fail(node) + _reconnect(node)) * ATTEMPTS
    return {
        "is copied to": _resync(node),
        "meets a reader": _client("lock", shared=True) + _resync(node) + _client("inspect") + _UNLOCK,
        "meets a writer": _LOCK + _resync(node) + _MODIFY + _UNLOCK,
        "meets a restart": _RESTART + _LOCK_DIRECTORY + _resync(node) + _UNLOCK,
        "is needed for the quorum": _fail(other) + _LOCK + _resync(node) + _MODIFY + _UNLOCK,
        "has its copy overtaken": half_copy + _WRITE,
        "loses its source": half_copy + _fail(other) + _resync(node),
        "crashes in one copy after another": copies_cut_short + half_copy + _fail(other) + _resync(node),
        **{f"crashes at {phase}": _fail(node, during=phase) + _resync(node) for phase in COMMIT_PHASES},
    }


class Absence(NamedTuple):
    """One run, by the names of its parts."""

    shape: str
    leaving: str
    meanwhile: str
    returning: str

    def __str__(self) -> str:
        return f"{self.shape} {self.leaving}, misses {self.meanwhile}, and {self.returning} on its return"

    def steps(self) -> Steps:
        """Return the steps. If they change entries, all nodes first get at least two, from one commit."""
        shape = _ALL_SHAPES[self.shape]
        has_reader = Feature.READ_ONLY in shape.extras
        read_only = (Step.of("lock_read_only", client=_READER),) if has_reader else ()
        read_entries = (Step.of("read_entries", client=0),) if has_reader else ()
        steps = (
            *_fail(*shape.companions),
            *read_only,
            *ways_of_leaving(shape)[self.leaving],
            *events(shape)[self.meanwhile],
            *_reconnect(shape.node, *shape.companions),
            Step.of("unlock", client=_READER),
            *ways_of_returning(shape)[self.returning],
            *read_entries,
            *read_only,
        )
        if Feature.CUTS in shape.extras:
            steps = tuple(map(_as_a_cut, steps))
        needed = [dict(step.arguments).get("entries", 0) for step in steps if step.rule in ("delete", "rename", "move")]
        if not needed:
            return steps
        return _LOCK_DIRECTORY + _client("create", entries=max(2, *needed)) + _UNLOCK + _resync(shape.node) + steps

    def new_machine(self, seed: int) -> InterleavingMachine:
        """Return a machine on a new cluster of this shape."""
        shape = _ALL_SHAPES[self.shape]
        has_reader = any(("client", _READER) in step.arguments for step in self.steps() if step.rule != "unlock")
        limits = Bounds(writes=MAX_STEPS, faults=MAX_STEPS, extras=(*ALL_EXTRAS, *shape.extras), crash_seed=seed)
        machine = InterleavingMachine()
        machine.start(limits._replace(masters=shape.masters, slaves=shape.slaves, clients=2 if has_reader else 1))
        return machine

    def failure(self, seed: int) -> Failure | None:
        """Take the steps, and return the shortened failure, if any."""

        def replay(steps: Sequence[Step]) -> Failure | list[Step]:
            return self.new_machine(seed).replay(steps)

        result = replay(self.steps())
        return shortened(result, replay) if isinstance(result, Failure) else None


class Coverage(Enum):
    """How many of the combinations are taken."""

    ONCE = "each part once"
    PARTS = "each part twice"
    PAIRS = "each pair of parts"
    ALL = "each combination"


def absences_of(name: str, coverage: Coverage) -> Iterator[Absence]:
    """Yield the absences for a shape.

    A table has a row for each way of leaving, and a column for each event. The ways of returning are fewer than either,
    and rotate along both. So the cells of the table have every pair of parts.
    """
    shape = _ALL_SHAPES[name]
    rows, columns, returns = list(ways_of_leaving(shape)), list(events(shape)), list(ways_of_returning(shape))
    for (row, leaving), (column, meanwhile) in product(enumerate(rows), enumerate(columns)):
        if coverage is Coverage.ALL:
            yield from (Absence(name, leaving, meanwhile, returning) for returning in returns)
        elif coverage is Coverage.ONCE:
            if column == (row + 2) % len(columns):
                yield Absence(name, leaving, meanwhile, returns[row % len(returns)])
        elif coverage is Coverage.PAIRS or (column - row) % len(columns) in (2, 7):  # two diagonals
            yield Absence(name, leaving, meanwhile, returns[(row + column) % len(returns)])
