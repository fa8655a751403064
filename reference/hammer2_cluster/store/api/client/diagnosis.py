"""A client's observations of its nodes, worded as errors, as warnings, and as the notes that ``status`` reads."""

import logging
from collections.abc import Collection
from typing import Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.errors import DamagedError, NoQuorumError
from hammer2_cluster.replication.failure.failures import Cause, DisabledError
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.device.device import DeviceError, is_lock_lost, is_write_fault
from hammer2_cluster.storage.files.directory import about, with_name
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.store.api.client.nodes import NodeSet
from hammer2_cluster.store.api.monitoring.node_health import NO_ROOM_TO_CATCH_UP, Health, Observation, Problem, judge
from hammer2_cluster.store.api.storage import notes
from hammer2_models.replication.protocol.state import majority

_LOG: Final = logging.getLogger(__name__)
_WARNINGS: Final = {
    Problem.FULL: "was not written",
    Problem.UNWRITABLE: "was not written",
    Problem.DISABLED: "was not written",
    Problem.DAMAGED: "had read errors",
}


def agreed_version(engine: Engine[Inline]) -> int | None:
    """Return the tid of the version that a quorum holds, if any."""
    return engine.control.now.agreed_tid(engine.control.setup)


def warning(kind: Problem, cause: str) -> str:
    """Return the warning about a node with a problem."""
    return f"{_WARNINGS.get(kind, 'takes no part')}: {cause}"


def advice_on_mounts(candidates: Collection[int]) -> str:
    """Return the remedies for masters whose disks answer, but do not mount. ``candidates`` may be revivable."""
    restore = "see 'Restore the files' in docs/how-to/back-up-a-store.md"
    nodes = " or ".join(map(str, sorted(candidates)))
    return f"'store replace' can revive node {nodes} from a whole master; otherwise {restore}" if nodes else restore


def _kind_of(error: DeviceError) -> Problem:
    if is_lock_lost(error):
        return Problem.LOCKED_OUT
    if isinstance(error, DisabledError):
        return Problem.DISABLED
    return Problem.UNWRITABLE if is_write_fault(error) else Problem.ABSENT


def _faults_of(engine: Engine[Inline], node: int) -> dict[Problem, str]:
    """Return the faults that an engine has met at a node.

    They have three sources: the failure that has stopped its I/O, a failure to open or mount it, and its bad blocks.
    If the first two both find the node absent, the cause of the second is reported.
    """
    volume = engine.chains.volumes[node]
    faults = _io_failure(engine, node)
    if volume is None or engine.trouble[node]:
        faults[Problem.ABSENT] = about(f"node {node}", engine.why(node))
    if volume is not None:
        faults[Problem.DAMAGED] = volume.unreadable
    return faults


def _io_failure(engine: Engine[Inline], node: int) -> dict[Problem, str]:
    """Return the failure that has stopped a node's I/O, if any. Its queue comes first, as it fails the volume too."""
    if node in engine.queues and (error := engine.queues[node].problem):
        return {_kind_of(error): str(error)}
    volume = engine.chains.volumes[node]
    if volume is None or not volume.failed:
        return {}
    cause = about(volume.name, volume.refused or volume.unreadable or volume.failed)
    if not volume.is_settled:  # it was mounted only for reading, which is no fault while it takes part
        return {} if engine.control.state.nodes[node].connected else {Problem.ABSENT: cause}
    if volume.refused:
        return {Problem.FULL: cause}
    return {_kind_of(volume.failed): cause}


class Diagnosis:
    """The faults that one client has met. It observes the nodes, and decides nothing."""

    def __init__(self, nodes: NodeSet) -> None:
        """Start without faults."""
        self._nodes: Final = nodes
        self.warnings: Final[dict[int, str]] = {}
        """For nodes that an operation had to do without: the reason."""
        self._write_errors: dict[int, str] = {}
        """The last write error of each node that has not been written since. It outlives the engine that met it."""
        self._noted: object = None
        """An engine and its last notes, which need not be stored again."""

    def health(self) -> Health:
        """Return the health of the nodes as the present engine has met them."""
        if (engine := self._nodes.engine) is None:
            return judge([], 0)
        masters = engine.control.setup.masters
        states = engine.control.now.nodes()
        if (current_tid := agreed_version(engine)) is None:
            current_tid = max(state.durable_tid for state in states)
        away = self._nodes.away()
        observations = []
        for node, state in enumerate(states):
            is_master = node < masters
            tid = state.durable_tid if is_master else None  # a slave lags after every write
            faults = {} if node in away else _faults_of(engine, node)
            if not is_master:  # another client's soft write ends its lock, and the next operation takes it back
                faults.pop(Problem.LOCKED_OUT, None)
            observations.append(Observation(tid, faults, is_master))
        return judge(observations, current_tid, masters, engine.failures.evidence.committed)

    def left_out(self) -> dict[int, str]:
        """Return the nodes that are absent or have failed, and the masters at another version, with the reason."""
        return self.health().left_out

    def causes(self) -> str:
        """Return ``left_out`` in one line."""
        return "; ".join(f"node {node}: {cause}" for node, cause in self.left_out().items())

    def damaged_volumes(self) -> list[Volume]:
        """Return the volumes on which the engine has met a wrong check code."""
        volumes = self._nodes.engine.chains.volumes if self._nodes.engine else ()
        return [volume for volume in volumes if volume is not None and volume.has_bad_check_code]

    def full_laggards(self) -> list[int]:
        """Return the masters that had no space for a copy of the last version beside their own."""
        if (engine := self._nodes.engine) is None:
            return []
        lagging = self.health().nodes_with(Problem.BEHIND)
        return [node for node in lagging if engine.failures.causes.get(node) is Cause.FULL]

    def refusal(self, otherwise: str = "") -> DamagedError | NoQuorumError:
        """Return the error that explains a lost quorum."""
        full = self.full_laggards()
        damaged = self.damaged_volumes()
        if damaged and not full and self._is_damage_the_obstacle():
            damage = (with_name(volume.name, volume.unreadable or "a check code is wrong") for volume in damaged)
            advice = "save the files with 'store rescue'"
            if self.health().nodes_with(Problem.ABSENT).keys() - {volume.hmp for volume in damaged}:
                advice = f"reconnect the other nodes, or else {advice}"
            return DamagedError(
                f"too few masters can read the directory: {'; '.join(damage)}; {advice}{self._advice_on_mounts()}"
            )
        remedies = "".join(f"; node {node} {NO_ROOM_TO_CATCH_UP}" for node in full)
        remedies += "".join(f"; free space on node {node}, or fix its disk" for node in self._unwritable_masters())
        return NoQuorumError(f"no quorum: {self.causes() or otherwise}{remedies}{self._advice_on_mounts()}")

    def _advice_on_mounts(self) -> str:
        masters = self._nodes.unmountable_masters() - {*self._unwritable_masters()}
        return f"; {advice_on_mounts(masters if self._nodes.engine else ())}" if masters else ""

    def _unwritable_masters(self) -> list[int]:
        """Return the masters whose disks refuse writes."""
        if (engine := self._nodes.engine) is None:
            return []
        unwritable = self.health().nodes_with(Problem.UNWRITABLE).keys() | self._write_errors.keys()
        return [node for node in sorted(unwritable) if node < engine.control.setup.masters]

    def _is_damage_the_obstacle(self) -> bool:
        """Return whether a majority is there, and no master has a fault that a user can remove."""
        engine = deref(self._nodes.engine)
        health = self.health()
        # A node with a damaged root does not mount.
        absent = health.nodes_with(Problem.LOCKED_OUT, Problem.ABSENT).keys() - engine.damaged_nodes()
        present = {*range(engine.control.setup.masters)} - absent
        return len(present) >= majority(engine.control.setup) and not (health.lacks_space or self._unwritable_masters())

    def forget_write_errors(self) -> None:
        """Forget the write errors, because a repair tries every node again."""
        self._write_errors.clear()

    def take_notes(self) -> None:
        """Update the warnings, and note the faults of disks for ``status``. Call it before dropping an engine."""
        if (engine := self._nodes.engine) is None:
            return
        engine.failures.evict_failed_queues()
        health = self.health()
        unreadable = health.nodes_with(Problem.DAMAGED)
        unwritable = health.nodes_with(Problem.UNWRITABLE)
        written = [node for node, state in enumerate(engine.control.state.nodes) if state.eligible]
        earlier = {node: cause for node, cause in self._write_errors.items() if node not in written}
        self._write_errors = earlier | unwritable
        self.warnings.clear()
        self.warnings.update({node: warning(Problem.UNWRITABLE, cause) for node, cause in earlier.items()})
        for node, problems in enumerate(health.problems):
            if problems:
                kind, cause = min(problems.items())
                self.warnings[node] = warning(kind, cause)
        if (noted := (engine, unreadable, unwritable, written)) != self._noted:
            self._nodes.media.note(notes.UNREADABLE, unreadable)
            self._nodes.media.note(notes.UNWRITABLE, unwritable, written)
            self._noted = noted

    def left_behind(self, causes: dict[int, str]) -> None:
        """Warn of nodes that will lack the last version after ``close``, or after their merge."""
        for node, cause in causes.items():
            self.warnings[node] = f"was left behind: {cause}"
            _LOG.warning("node %d was left behind: %s", node, cause)
