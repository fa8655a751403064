"""Say why nodes take no part: in errors, in a cluster's warnings, and in the notes that ``status`` reads."""

import logging
from typing import Final

from hammer2_cluster.api import notes
from hammer2_cluster.api.errors import DamagedError, NoQuorumError
from hammer2_cluster.api.nodes import NodeSet
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.device.device import (
    BusyError,
    DeviceError,
    DisconnectedError,
    ReadError,
    ReadOnlyError,
    WriteError,
    is_write_fault,
)
from hammer2_cluster.device.queued import queue_of
from hammer2_cluster.filesystem.directory import about, with_name
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.failures import DisabledError
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.store.volume import Volume
from hammer2_spec.protocol.state import majority

_LOG: Final = logging.getLogger(__name__)


def agreed_version(engine: Engine[Inline]) -> int | None:
    """Return the tid of the version that a quorum holds, if any."""
    return engine.control.now.agreed_tid(engine.control.setup)


def _first_error(volume: Volume) -> DeviceError | None:
    """Return why a volume has failed. After a queued write has failed, the volume may first notice it in a read."""
    queue = queue_of(volume.device)
    if isinstance(volume.failed, ReadError) and queue is not None and isinstance(queue.problem, WriteError):
        return queue.problem
    return volume.failed


def _has_failed_to_write(volume: Volume) -> bool:
    error = _first_error(volume)
    return isinstance(error, WriteError) and not isinstance(error, ReadOnlyError) and volume.is_settled


def _disk_errors(volumes: dict[int, Volume]) -> dict[int, str]:
    """Return the errors of the devices that have refused a write."""
    return {
        n: str(_first_error(volume))
        for n, volume in volumes.items()
        if _has_failed_to_write(volume) and not (isinstance(volume.failed, DisabledError) or volume.refused)
    }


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

    def left_out(self) -> dict[int, str]:
        """Return the nodes that are absent or have failed, and the masters at another version, with the reason."""
        if (engine := self._nodes.engine) is None:
            return {}
        nodes = engine.control.now.nodes()
        if (current := agreed_version(engine)) is None:
            current = max(node.durable_tid for node in nodes)
        reasons = {}
        for n, (node, volume) in enumerate(zip(nodes, engine.chains.volumes, strict=True)):
            if volume is None or engine.trouble[n]:
                reasons[n] = about(f"node {n}", engine.why(n))
            elif n in engine.queues and (problem := engine.queues[n].problem):
                reasons[n] = str(problem)
            elif volume.failed and (volume.is_settled or not node.connected):
                reasons[n] = about(volume.name, volume.refused or volume.unreadable or volume.failed)
            elif n < engine.control.setup.masters and node.durable_tid != current:
                why = ": no majority has its version" if node.durable_tid > current else ""
                reasons[n] = f"at tid {node.durable_tid}, not {current}{why}"
        return reasons

    def causes(self) -> str:
        """Return ``left_out`` in one line."""
        return "; ".join(f"node {n}: {why}" for n, why in self.left_out().items())

    def damaged_volumes(self) -> list[Volume]:
        """Return the volumes on which the engine has met a wrong check code."""
        volumes = self._nodes.engine.chains.volumes if self._nodes.engine else ()
        return [volume for volume in volumes if volume is not None and volume.has_bad_check_code]

    def _are_too_many_full(self) -> bool:
        """Return whether the masters that have not refused a write for lack of space are no majority."""
        engine = deref(self._nodes.engine)
        setup = engine.control.setup
        full = sum(bool(volume and volume.refused) for volume in engine.chains.volumes[: setup.masters])
        return setup.masters - full < majority(setup)

    def refusal(self, otherwise: str = "") -> DamagedError | NoQuorumError:
        """Return the error that explains a lost quorum."""
        if (damaged := self.damaged_volumes()) and not self._are_too_many_full():
            damage = (with_name(volume.name, volume.unreadable or "a check code is wrong") for volume in damaged)
            return DamagedError(f"too few masters can read the directory: {'; '.join(damage)}; run resync")
        return NoQuorumError(f"no quorum: {self.causes() or otherwise}")

    def _reached(self, engine: Engine[Inline]) -> dict[int, Volume]:
        """Return the volumes whose errors are those of their disks, not of a connection."""
        engine.failures.evict_failed_queues()
        queues = self._nodes.queues
        cut_off = {n for n, queue in queues.items() if isinstance(queue.problem, DisconnectedError | BusyError)}
        return {n: volume for n, volume in enumerate(engine.chains.volumes) if volume is not None and n not in cut_off}

    def _failed_mounts(self, engine: Engine[Inline]) -> dict[int, str]:
        """Return the errors of the devices that have refused a write or sync before they were mounted."""
        problems = {n: queue.problem for n, queue in self._nodes.queues.items() if engine.chains.volumes[n] is None}
        return {n: str(problem) for n, problem in problems.items() if is_write_fault(problem)}

    def keep_write_errors(self, engine: Engine[Inline]) -> None:
        """Remember the write errors of an engine that is about to be dropped."""
        self._write_errors |= _disk_errors(self._reached(engine))

    def forget_write_errors(self) -> None:
        """Forget them, because a repair tries every node again."""
        self._write_errors.clear()

    def take_notes(self) -> None:
        """Update the warnings, and note failures for ``status``."""
        if (engine := self._nodes.engine) is None:
            return
        volumes = self._reached(engine)
        unreadable = {n: volume.unreadable for n, volume in volumes.items() if volume.unreadable}
        refusing = _disk_errors(volumes) | self._failed_mounts(engine)
        written = [n for n, node in enumerate(engine.control.state.nodes) if node.eligible]
        self._write_errors = {n: why for n, why in self._write_errors.items() if n not in written} | refusing
        self.warnings.clear()
        self.warnings.update({n: f"was not written: {why}" for n, why in self._write_errors.items()})
        self.warnings.update({n: f"had read errors: {why}" for n, why in unreadable.items()})
        for n, why in self.left_out().items():
            has_failed = n in volumes and _has_failed_to_write(volumes[n])
            self.warnings[n] = f"{'was not written' if has_failed else 'takes no part'}: {why}"
        if (noted := (engine, unreadable, refusing, written)) != self._noted:
            self._nodes.media.note(notes.UNREADABLE, unreadable)
            self._nodes.media.note(notes.UNWRITABLE, refusing, written)
            self._noted = noted

    def left_behind(self, causes: dict[int, str]) -> None:
        """Warn of nodes that will lack the last version after ``close``."""
        for n, why in causes.items():
            self.warnings[n] = f"was left behind: {why}"
            _LOG.warning("node %d was left behind: %s", n, why)
