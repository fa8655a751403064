"""States of the reference cluster that a search from the start would take too long to reach."""

from typing import Final, NamedTuple

from hammer2_proofs.original.interleavings.bounds import Bounds
from hammer2_proofs.original.interleavings.exhaustive import SearchResult, search
from hammer2_proofs.original.interleavings.rules import FAULTS, WRITES
from hammer2_proofs.original.interleavings.subject import Step


class Prepared(NamedTuple):
    """A state, and the steps that lead to it."""

    name: str
    steps: tuple[Step, ...]
    bounds: Bounds = Bounds(phases=())

    def search(self, depth: int) -> SearchResult:
        """Take every sequence from here with at most one more write and one more fault, and heal after each."""
        writes = sum(step.rule in WRITES for step in self.steps)
        faults = sum(step.rule in FAULTS for step in self.steps)
        bounds = self.bounds._replace(writes=writes + 1, faults=faults + 1)
        return search(bounds, depth=depth, prepared=self.steps, recovers=True)


def _client(*rules: str) -> tuple[Step, ...]:
    return tuple(Step.of(rule, client=0) for rule in rules)


def _nodes(rule: str, *nodes: int, **options: object) -> tuple[Step, ...]:
    return tuple(Step.of(rule, node=node, **options) for node in nodes)


_CHANGE: Final = _client("lock", "modify")
_COMMIT: Final = _client("unlock")
_STALE_MASTER: Final = _nodes("fail", 0) + _CHANGE + _COMMIT + _nodes("reconnect", 0)
_MINORITY_WRITE: Final = _CHANGE + _nodes("fail", 1, 2, during="blocks") + _COMMIT + _nodes("reconnect", 1, 2)
_LOST_WRITE: Final = _MINORITY_WRITE + _nodes("fail", 0) + _client("lock", "unlock") + _nodes("reconnect", 0)

PREPARED: Final = (
    Prepared("a stale master", _STALE_MASTER),
    Prepared("a write that reached only a minority", _MINORITY_WRITE),
    Prepared("a master with a write that the others have dropped", _LOST_WRITE),
    Prepared("a half-done copy", _STALE_MASTER + _nodes("resync", 0, halfway=True)),
    Prepared("a change on a bare majority of four", _nodes("fail", 0) + _CHANGE, Bounds(masters=4, clients=1)),
    Prepared("a stale master and a stale slave", _STALE_MASTER, Bounds(slaves=1, clients=1, phases=())),
)
