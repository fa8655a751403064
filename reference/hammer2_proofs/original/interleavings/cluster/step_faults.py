"""The faults inside one step of the reference cluster: those that a program names, or those that ``fuzz`` aims."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Final, cast

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.reference import NodeState, ReferenceCluster
from hammer2_cluster.reference.disk import Disk
from hammer2_cluster.reference.inspection import disks_of, engine_of
from hammer2_cluster.reference.stepping import SteppedEngine
from hammer2_cluster.replication.resynchronization.resync_worker import SynchronizationThread
from hammer2_cluster.storage.tree.layout import RESERVED_BYTES
from hammer2_cluster.storage.tree.volume_header import generations
from hammer2_proofs.common.aiming import Aim, Subject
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
from hammer2_proofs.original.interleavings.invariants import Situation
from hammer2_proofs.original.interleavings.subject import BALLAST, Observation, Step

_ENGINE: Final = Subject(("hammer2_cluster.",), tops={SteppedEngine.step.__code__})
_MASTERS_WITH_A_SPARE: Final = 3
_NOTHING_TO_COPY: Final = "resync of nothing new"
ROUTINE: Final = ("reconnect", _NOTHING_TO_COPY)
"""The situations in which a node only returns."""


class FailingCluster(FollowedCluster):
    """A cluster on disks that can fail within a step."""

    def _new_disks(self) -> list[Disk]:
        return [FailingDisk(node, disk.durable) for node, disk in enumerate(super()._new_disks())]

    def _start_engine(self, clients: int) -> None:
        super()._start_engine(clients)
        self.gave_up_before_a_crash: dict[int, bool] = {}
        """For each node that has crashed: whether its resync worker had given up by then."""
        for node, disk in enumerate(failing_disks(self)):
            disk.before_a_crash = partial(_note_worker, self.gave_up_before_a_crash, self._engine.watchers[node], node)


def _note_worker(gave_up: dict[int, bool], worker: SynchronizationThread, node: int) -> None:
    gave_up[node] = worker.has_given_up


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


def repair_sectors(cluster: ReferenceCluster, seen: Observation) -> None:
    """Repair the bad sectors, except those that the cluster must survive: in the trees of one of three or more masters.

    Only its own node has a header, a freemap or a soft write. Beside ballast none stays: a full master and a damaged
    one may both have to be erased, and neither may be while the other is out.
    """
    versions = [contents for node in seen.nodes for contents in (node.contents, *dict(node.snapshots).values())]
    is_cramped = any((BALLAST, b"") in part for contents in versions for part in contents if isinstance(part, tuple))
    masters = len(seen.masters)
    disks = failing_disks(cluster)
    tolerated = [disk for disk in disks[:masters] if min(disk.bad_sectors, default=0) >= RESERVED_BYTES]
    for disk in disks:
        if masters < _MASTERS_WITH_A_SPARE or is_cramped or disk not in tolerated[:1]:
            disk.repair_sectors()


def aimed(aim: Aim, cluster: ReferenceCluster, seen: Observation, step: Step, *, may_flip: bool) -> Choose:
    """Return the choice that asks the aim at each access and message of a step."""
    in_sync = {*seen.masters}.intersection(seen.nodes_in(NodeState.IN_SYNC))
    engine = engine_of(cluster)
    passes = _passes_of(engine)

    def choose(node: int, moment: Moment, _after: int) -> str | None:
        nonlocal passes
        if passes != (passes := _passes_of(engine)):
            aim.begin_attempt()
        is_needed = step.rule == "restart" and sum(disk.has_power for disk in disks_of(cluster)) == 1
        excluded = (() if may_flip else FLIPS) + ((CRASH, CRASH_AFTERWARDS) if is_needed else ())
        possible = {how: sort for how, sort in FAULTS_AT[moment].items() if how not in excluded}
        return aim.choose(_ENGINE.stack(), f"{moment}, {'beside a master' if in_sync - {node} else 'alone'}", possible)

    return choose


def _passes_of(engine: SteppedEngine) -> list[tuple[int, int]]:
    """Return a value that changes whenever a resync begins again."""
    workers = zip(engine.watchers, engine.resyncs, strict=True)
    return [(worker.failures_in_a_row.total(), max(1, resync.progress.passes)) for worker, resync in workers]


def situation_of(step: Step, now: Situation, cluster: ReferenceCluster) -> str:
    """Name the work of a step. A wrong conclusion shows most easily if something must go, or must not come again."""
    seen = now.seen
    if step.rule in ("reconnect", "restart"):
        disks = [disk for node, disk in enumerate(disks_of(cluster)) if dict(step.arguments).get("node", node) == node]
        if not all(at_once(generations(Disk(disk.durable))).is_confirmed for disk in disks):
            return "mount of a version that is not confirmed"
    if step.rule not in ("resync", "merge"):
        return step.rule
    number = dict(step.arguments)["node"]
    node, newest = seen.nodes[number], max(seen.nodes, key=lambda each: each.tid)
    if step.rule == "merge":
        has_new_writes = any(write.node == number for write in now.expected.soft_writes)
        return "merge" if has_new_writes else "merge of nothing new"
    own, wanted = dict(node.snapshots).keys(), dict(newest.snapshots).keys()
    if own - wanted:
        return "resync that drops a snapshot" if wanted else "resync that drops all snapshots"
    if wanted - own:
        return "resync that brings a snapshot"
    return "resync" if node.contents != newest.contents else _NOTHING_TO_COPY
