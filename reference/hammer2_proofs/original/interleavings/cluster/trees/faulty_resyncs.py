"""The resync of a changed tree, while one access of the target's or a source's disk fails. The model judges it."""

from contextlib import suppress
from random import Random
from typing import NamedTuple

from hammer2_cluster.reference import NodeState, NoQuorumError
from hammer2_cluster.reference.inspection import disks_of
from hammer2_proofs.original.interleavings.cluster.striking import FLIPS, Strike, Striker
from hammer2_proofs.original.interleavings.cluster.sweeps.sweep import Sweep
from hammer2_proofs.original.interleavings.cluster.trees.search import (
    ABSENT,
    MASTERS,
    OTHERS,
    Case,
    Run,
    single_changes,
)


class FaultyResync(NamedTuple):
    """A program of a sweep: one case, and the node whose disk is struck."""

    case: Case
    node: int = ABSENT

    def run(self, striker: Striker) -> None:
        """Raise AssertionError if a node in sync differs from the model."""
        with self.case.before_the_resync() as run:
            striker.start({self.node: disks_of(run.cluster)[self.node]})
            _catch_up(run, ABSENT)
            striker.stop()
            striker.repair_sector()
            for node in 2 * MASTERS:
                _catch_up(run, node)
            run.require_health()


def _catch_up(run: Run, node: int) -> None:
    """Judge the node at once, because a later repair could hide that it has voted with a wrong tree."""
    cluster = run.cluster
    if cluster.nodes[node].state is NodeState.FAILED:
        cluster.reconnect(node)
    if cluster.nodes[node].state is not NodeState.FAILED:  # the error may have struck its mount
        with suppress(NoQuorumError):  # a second master may be out for its failed reads
            cluster.resync(node)
    if cluster.nodes[node].state is NodeState.IN_SYNC:
        run.require(run.trees, [node], "the resync")


def any_changes(seed: int, number: int) -> list[Sweep]:
    """Return a sample of all single changes, with any kind of error on the target or on its source."""
    dice = Random(seed)  # noqa: S311 - a test must repeat its draws
    resyncs = []
    for case in dice.sample(list(single_changes()), number):
        [[change]] = case.missed or case.lost
        has_check_codes = change.verb != "method"
        strike = dice.choice([strike for strike in Strike if has_check_codes or strike not in FLIPS])
        resyncs.append(Sweep(FaultyResync(case, dice.choice([ABSENT, ABSENT, OTHERS[0]])), strike))
    return resyncs
