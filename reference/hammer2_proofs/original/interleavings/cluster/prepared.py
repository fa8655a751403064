"""States of the reference cluster from which every short sequence of steps is taken."""

from typing import Final, NamedTuple

from hammer2_proofs.original.interleavings.bounds import WITH_CUTS, Bounds
from hammer2_proofs.original.interleavings.cluster.exhaustive import Ended, take_sequences
from hammer2_proofs.original.interleavings.cluster.machine import InterleavingMachine
from hammer2_proofs.original.interleavings.cluster.trees.model import ROOT
from hammer2_proofs.original.interleavings.failures import Failure
from hammer2_proofs.original.interleavings.rules import FAULTS, WRITES
from hammer2_proofs.original.interleavings.subject import Step

Steps = tuple[Step, ...]


class Prepared(NamedTuple):
    """A state, and the steps that lead to it."""

    name: str
    steps: Steps
    bounds: Bounds = Bounds(clients=1, phases=())

    def search(self, depth: int) -> Ended:
        """Take every sequence from here with at most one more write and one more fault, and heal after each."""
        bounds = self._bounds_with(more_faults=1)
        return take_sequences(bounds, "repaired", depth, self.steps, recovers=True)

    def restart_without(self, master: int) -> Failure | None:
        """Restart while a master is down, read and write without it if the others can, and heal."""
        machine = InterleavingMachine()
        machine.start(self._bounds_with(more_faults=2)._replace(extras=(*self.bounds.extras, "restart")))
        read = _client("lock", shared=True) + _client("unlock")
        resyncs = _nodes("resync", *range(self.bounds.masters), halfway=False)
        write = _client("lock", shared=False) + _client("modify", "unlock")
        steps = (*_nodes("fail", master, during=None), Step.of("restart"), *read, *resyncs, *write)
        result = machine.replay(steps, prepared=self.steps)
        return result if isinstance(result, Failure) else None

    def _bounds_with(self, more_faults: int) -> Bounds:
        writes = sum(step.rule in WRITES for step in self.steps)
        faults = sum(step.rule in FAULTS for step in self.steps)
        return self.bounds._replace(writes=writes + 1, faults=faults + more_faults)


def _client(*rules: str, **options: object) -> Steps:
    return tuple(Step.of(rule, client=0, **options) for rule in rules)


def _nodes(rule: str, *nodes: int, **options: object) -> Steps:
    return tuple(Step.of(rule, node=node, **options) for node in nodes)


def _missed_by_master_0(change: Steps) -> Steps:
    return _nodes("fail", 0) + change + _client("unlock") + _nodes("reconnect", 0)


def _only_on_master_0(change: Steps) -> Steps:
    return change + _nodes("fail", 1, 2, during="blocks") + _client("unlock") + _nodes("reconnect", 1, 2)


def _lost(change: Steps) -> Steps:
    return _only_on_master_0(change) + _missed_by_master_0(_client("lock"))


_WRITE: Final = _client("lock", "modify")
_STALE: Final = _missed_by_master_0(_WRITE)
_TWO_ENTRIES: Final = _client("lock_directory") + _client("create", entries=2) + _client("unlock")
_NEW_NAMES: Final = _client("lock_directory", "rename") + _client("delete", "create", entries=1)
_STALE_SOFT_SLAVE: Final = _nodes("fail", 2) + _WRITE + _client("unlock") + _nodes("resync", 1) + _nodes("reconnect", 2)
_ORPHANED_COPY: Final = (
    _WRITE
    + _nodes("fail", 1, 2, during="blocks")
    + _client("unlock")
    + _nodes("reconnect", 1)
    + _nodes("resync", 1, halfway=True)
    + _nodes("fail", 0)
    + _nodes("reconnect", 2)
)
_SOFT_WRITE: Final = _client("soft_write", node=3)
_FAILED_MERGE: Final = (
    _SOFT_WRITE + _nodes("fail", 1, 2, during="blocks") + _client("merge", node=3) + _nodes("reconnect", 1, 2)
)
_HALF_MERGE: Final = _client("merge", node=3, halfway=True)
_LAPTOP: Final = Bounds(soft_masters=1, clients=1, phases=("header",))

BASIC: Final = (
    Prepared("a stale master", _STALE, Bounds(phases=())),
    Prepared("a write that reached only a minority", _only_on_master_0(_WRITE)),
    Prepared("a master with a lost write", _lost(_WRITE)),
)
"""The states from which the longer sequences start."""
OF_HARD_WRITES: Final = (
    *BASIC,
    Prepared("a half-done copy", _STALE + _nodes("resync", 0, halfway=True)),
    Prepared("a half-done copy that has lost its source", _ORPHANED_COPY),
    Prepared("a write on three of four masters", _nodes("fail", 0) + _WRITE, Bounds(masters=4, clients=1)),
    Prepared("a stale master and a stale slave", _STALE, Bounds(slaves=1, clients=1, phases=())),
    Prepared("two soft slaves that differ", _STALE_SOFT_SLAVE, Bounds(masters=1, soft_slaves=2, clients=1, phases=())),
    Prepared("a restart after a write on a minority", (*_only_on_master_0(_WRITE), Step.of("restart"))),
    Prepared("a master with stale entries", _TWO_ENTRIES + _missed_by_master_0(_NEW_NAMES)),
    Prepared("a master with lost entries", _TWO_ENTRIES + _lost(_NEW_NAMES)),
)
OF_SOFT_WRITES: Final = (
    Prepared("a soft write without a quorum", _nodes("fail", 0, 1) + _SOFT_WRITE, _LAPTOP),
    Prepared("a soft write in conflict", _SOFT_WRITE + _WRITE + _client("unlock"), _LAPTOP),
    Prepared("a merge that its node has not followed", _SOFT_WRITE + _WRITE + _client("unlock") + _HALF_MERGE, _LAPTOP),
    Prepared("a soft write after a merge that reached only a minority", _FAILED_MERGE + _SOFT_WRITE, _LAPTOP),
)
PREPARED: Final = (*OF_HARD_WRITES, *OF_SOFT_WRITES)
_DELAYED_WRITE: Final = (Step.of("lock_read_only", client=2), *_WRITE)
_WITH_READERS: Final = Bounds(clients=3, phases=(), extras=("read_only", "rollback"))
_MANY_ENTRIES: Final = _client("lock_directory") + _client("create", entries=9) + _client("unlock")
"""The file is then below an indirect block, so a client that waits for it no longer holds the root."""
BESIDE_A_LATE_MASTER: Final = (
    Prepared("a delayed commit in a large tree", _MANY_ENTRIES + _DELAYED_WRITE + _client("unlock"), _WITH_READERS),
    Prepared("a delayed rollback in a large tree", _MANY_ENTRIES + _DELAYED_WRITE + _client("rollback"), _WITH_READERS),
    Prepared("a write that a reader delays", _DELAYED_WRITE, _WITH_READERS),
    Prepared("a commit that a reader delays", _DELAYED_WRITE + _client("unlock"), _WITH_READERS),
    Prepared("a rollback that a reader delays", _DELAYED_WRITE + _client("rollback"), _WITH_READERS),
)
"""No fault has happened in these."""
_NEW_TREES: Final = (
    _client("lock_directory")
    + _client("change", change=("plant", (ROOT,), "three levels"))
    + _client("unlock", "lock_directory")
    + _client("change", change=("snapshot", (ROOT,), "low"))
)
_MISSED_BY_THE_FOCUS: Final = (
    _TWO_ENTRIES
    + _client("lock_directory")
    + _nodes("disk_error", 0, kind="read error", after=1, paused=True)
    + _client("overwrite")
)
_BALLAST: Final = _client("lock_directory", "fill", "unlock")
_MISSED_BALLAST: Final = (
    _BALLAST
    + _client("lock_directory", "snapshot", "unlock")
    + _missed_by_master_0(
        _client("lock_directory", "delete_snapshot")
        + _client("delete", entries=1)
        + _client("unlock")
        + _client("lock_directory", "fill")
    )
)
_SAVES_IN_TURN: Final = tuple(Step.of("soft_save", client=client, node=3) for client in (0, 1, 0))
_BAD_SECTOR: Final = (
    Step.of("fault", node=0, at="read", after=1, how="fails for good"),
    *_WRITE,
    Step.of("repair_sectors"),
)
_TWO_WRITERS: Final = Bounds(soft_masters=1, extras=("soft_saves",))
OF_THE_OTHER_RULES: Final = (
    Prepared("a copy that does not fit", _MISSED_BALLAST, Bounds(extras=("entries", "snapshot_deletions", "ballast"))),
    Prepared("a write beside a bad sector", _BAD_SECTOR),
    Prepared("soft writes of two clients", _SAVES_IN_TURN, _TWO_WRITERS),
    Prepared("soft writes of two clients around a merge", _SAVES_IN_TURN + _HALF_MERGE + _SAVES_IN_TURN, _TWO_WRITERS),
    Prepared(
        "new trees behind a lost link", _nodes("cut", 0) + _NEW_TREES, Bounds(clients=1, extras=("trees", *WITH_CUTS))
    ),
    Prepared("a long write that a reader delays", _DELAYED_WRITE + _client("dawdle"), _WITH_READERS),
    Prepared("a write that the focus has missed", _MISSED_BY_THE_FOCUS, Bounds(extras=("entries", "disk_errors"))),
    *OF_SOFT_WRITES,
)
"""Their own steps have the rules that no absence of the standard run has."""
