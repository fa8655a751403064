"""The faults inside one step of the reference cluster: those that a program names, or those that ``fuzz`` aims."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final, cast

from hammer2_cluster.reference import NodeState, ReferenceCluster
from hammer2_cluster.reference.disk import Disk
from hammer2_cluster.reference.inspection import disks_of
from hammer2_cluster.reference.stepping import SteppedEngine
from hammer2_cluster.storage.tree.layout import RESERVED_BYTES
from hammer2_proofs.original.interleavings.cluster.failing_disk import (
    CRASH,
    CRASH_AFTERWARDS,
    FAULTS_AT,
    Choose,
    FailingDisk,
    Fault,
    Moment,
)
from hammer2_proofs.original.interleavings.cluster.followed import FollowedCluster
from hammer2_proofs.original.interleavings.cluster.striking import FLIPS
from hammer2_proofs.original.interleavings.subject import Observation, Step
from hammer2_proofs.support.aiming import Aim, Subject

_ENGINE: Final = Subject(("hammer2_cluster.",), tops={SteppedEngine.step.__code__})
_MASTERS_WITH_A_SPARE: Final = 3


class FailingCluster(FollowedCluster):
    """A cluster on disks that can fail within a step."""

    def _new_disks(self) -> list[Disk]:
        return [FailingDisk(node, disk.durable) for node, disk in enumerate(super()._new_disks())]


def failing_disks(cluster: ReferenceCluster) -> Sequence[FailingDisk]:
    """Return the disks of a ``FailingCluster``."""
    return cast("Sequence[FailingDisk]", disks_of(cluster))


@contextmanager
def with_faults(cluster: ReferenceCluster, choose: Choose) -> Iterator[None]:
    """Let the block be one step of a ``FailingCluster``."""
    for disk in failing_disks(cluster):
        disk.begin_step(choose)
    try:
        yield
    finally:
        for disk in failing_disks(cluster):
            disk.end_step()


def faults_of_the_step(cluster: ReferenceCluster) -> list[Fault]:
    """Return the faults that have begun in the last step."""
    return [fault for disk in failing_disks(cluster) for fault in disk.faults]


def end_bad_sectors(cluster: ReferenceCluster, masters: int) -> None:
    """Repair the bad sectors, unless the cluster must do that: they are in the trees of one of three or more masters.

    Only its own node has a header, a freemap or a soft write.
    """
    disks = failing_disks(cluster)
    damaged = [node for node, disk in enumerate(disks) if disk.bad_sectors]
    has_other_copies = len(damaged) == 1 and damaged[0] < masters and masters >= _MASTERS_WITH_A_SPARE
    if not (has_other_copies and min(disks[damaged[0]].bad_sectors) >= RESERVED_BYTES):
        for disk in disks:
            disk.repair_sectors()


def aimed(aim: Aim, cluster: ReferenceCluster, seen: Observation, step: Step, *, may_flip: bool) -> Choose:
    """Return the choice that asks the aim at each access and message of a step."""
    aim.begin_step()
    states = [_state_of(node, seen) for node in range(len(seen.nodes))]

    def choose(node: int, moment: Moment, _after: int) -> str | None:
        is_needed = step.rule == "restart" and sum(disk.has_power for disk in disks_of(cluster)) == 1
        excluded = (() if may_flip else FLIPS) + ((CRASH, CRASH_AFTERWARDS) if is_needed else ())
        possible = {how: sort for how, sort in FAULTS_AT[moment].items() if how not in excluded}
        return aim.choose(_ENGINE.stack(), f"{moment}, {states[node]}", possible)

    return choose


def _state_of(node: int, seen: Observation) -> str:
    """A wrong conclusion shows most easily if the node must lose something, or if no other copy corrects it."""
    newest = max(seen.nodes, key=lambda each: each.tid)
    if dict(seen.nodes[node].snapshots).keys() - dict(newest.snapshots).keys():
        return "with a snapshot to drop"
    others = [seen.nodes[other] for other in seen.masters if other != node]
    return "beside a master" if any(other.state is NodeState.IN_SYNC for other in others) else "alone"
