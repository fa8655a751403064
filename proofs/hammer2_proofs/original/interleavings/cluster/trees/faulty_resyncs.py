"""The resync of a changed tree, while one access of the target's or a source's disk fails. The model judges it."""

from random import Random
from typing import NamedTuple

from hammer2_cluster.reference import NodeState
from hammer2_cluster.reference.inspection import engine_of
from hammer2_proofs.original.interleavings.cluster.disk_errors import (
    cancel_disk_error,
    first_failure,
    is_faulted,
    plan_disk_error,
)
from hammer2_proofs.original.interleavings.cluster.trees.model import ROOT
from hammer2_proofs.original.interleavings.cluster.trees.search import (
    ABSENT,
    MASTERS,
    OTHERS,
    Case,
    Run,
    single_changes,
)
from hammer2_proofs.original.interleavings.failures import Failure
from hammer2_proofs.original.interleavings.rules import DISK_ERRORS, REPORTED_ERRORS


class FaultyResync(NamedTuple):
    """The runs of one case: one for each access of the node's disk that this kind of error can strike."""

    case: Case
    kind: str
    node: int = ABSENT

    def run(self, after: int) -> bool:
        """Raise AssertionError if a node in sync differs from the model. Return whether the error has struck."""
        with self.case.before_the_resync() as run:
            cluster = run.cluster
            plan_disk_error(engine_of(cluster), self.node, self.kind, after)
            _catch_up(run, ABSENT)
            has_struck = is_faulted(engine_of(cluster), self.node)
            cancel_disk_error(engine_of(cluster), self.node)
            for node in 2 * MASTERS:
                _catch_up(run, node)
            run.require_health()
            return has_struck

    def failure(self) -> Failure | None:
        """Let each access fail in turn, and return the first failure, if any."""
        return first_failure(self.run, f"from {__name__} import Case, FaultyResync\n{self!r}")


def _catch_up(run: Run, node: int) -> None:
    """Judge the node at once, because a later repair could hide that it has voted with a wrong tree."""
    cluster = run.cluster
    if cluster.nodes[node].state is NodeState.FAILED:
        cluster.reconnect(node)
    if cluster.nodes[node].state is not NodeState.FAILED:  # the error may have struck its mount
        cluster.resync(node)
    if cluster.nodes[node].state is NodeState.IN_SYNC:
        run.require(run.trees, [node], "the resync")


def removals(seed: int) -> list[FaultyResync]:
    """Return, for each first tree, a missed deletion in the live tree. A failed search looks like a finished one."""
    dice = Random(seed)  # noqa: S311 - a test must repeat its draws
    alike: dict[str, list[Case]] = {}
    for case in single_changes():
        if any(change.verb == "delete" and change.path[0] == ROOT for [change] in case.missed):
            alike.setdefault(case.start, []).append(case)
    return [FaultyResync(dice.choice(cases), dice.choice(["read error", "corruption"])) for cases in alike.values()]


def any_changes(seed: int, number: int) -> list[FaultyResync]:
    """Return a sample of all single changes, with any kind of error on the target or on its source."""
    dice = Random(seed)  # noqa: S311 - a test must repeat its draws
    resyncs = []
    for case in dice.sample(list(single_changes()), number):
        [[change]] = case.missed or case.lost
        kinds = REPORTED_ERRORS if change.verb == "method" else DISK_ERRORS  # it can switch off a check code
        resyncs.append(FaultyResync(case, dice.choice(kinds), dice.choice([ABSENT, ABSENT, OTHERS[0]])))
    return resyncs
