"""The promise of availability, as docs/explanation/replication.md states it. ``Availability.limits`` is that text.

Whether a call must succeed follows from the faults and the disks alone, not from the error that it has raised.
Whether a read may find no copy depends on the version that it reads, so the model asks ``may_be_unreadable`` for that.

The fault history gives three sets of nodes for a call. A *faulty* node had a fault that may have failed the call. An
*impaired* node was faulty or merely slow. A node is *in doubt* if it was impaired, or if it is served over the network
and a request from before the call may yet fail there. A *rival* is any overlapping write by another client, also one in
the background. A file's ``key`` is the label of its snapshot, or "" for a live file, and its name.
"""

import math
from collections.abc import Iterator
from enum import Enum
from typing import Final

from hammer2_cluster.core import timing
from hammer2_cluster.replication.errors import (
    ClusterError,
    DamagedError,
    NoQuorumError,
    NoSpaceError,
    StoreError,
    TimedOutError,
    UnknownOutcomeError,
)
from hammer2_proofs.store.stateful.model import READ, Change
from hammer2_proofs.store.stateful.simulator.audit import newest_on
from hammer2_proofs.store.stateful.simulator.contents import TWINS
from hammer2_proofs.store.stateful.simulator.history import FaultHistory, FaultKind
from hammer2_proofs.store.stateful.simulator.images import CHUNK_BYTES
from hammer2_proofs.store.stateful.simulator.world import Call, Interrupted, SourceFailed, World
from hammer2_spec.vocabulary import INODE_BYTES

_ROUNDING_SECONDS: Final = 1e-6


class Limit(Enum):
    """A reason for which a call may fail, with the errors that it permits. Its description is a key in records."""

    TOLERANCE = "a written program had done more damage than the store tolerates", (ClusterError,)
    CLIENT = "its client was paused or short of resources", (ClusterError,)
    MAJORITY = "no majority of the masters was sound", (ClusterError,)
    CALLER = "Ctrl-C or its own stream ended it", (Interrupted, SourceFailed, UnknownOutcomeError)
    TIME = "its time ran out", (TimedOutError, UnknownOutcomeError)
    SPACE = "too few sound masters had space for it", (NoSpaceError, UnknownOutcomeError)
    DAMAGE = "it needed a block without a good copy on a sound node", (DamagedError,)
    OVERTAKEN = "another client wrote while a fault struck it", (UnknownOutcomeError,)
    VIEWS = "the nodes dropped the views that it was reading", (NoQuorumError, StoreError)
    REPLACEMENT = (
        "the node to replace was unreachable, or had the only good copy of a block",
        (StoreError, DamagedError),
    )

    def __init__(self, description: str, errors: tuple[type[ClusterError], ...]) -> None:
        self.description = description
        self.errors = errors


class Availability:
    """Decides whether a call had to succeed."""

    def __init__(self, world: World, history: FaultHistory) -> None:
        self._world: Final = world
        self._history: Final = history

    def limits(self, call: Call, seconds: float = 0) -> Iterator[Limit]:
        """Yield the limits that a call has met in so many seconds. Without any, it must succeed."""
        world = self._world
        history = self._history
        healthy = self.healthy_masters(call)
        if history.is_beyond_tolerance:
            yield Limit.TOLERANCE
        if history.is_client_impaired(call.client, call.began):
            yield Limit.CLIENT
        if len(healthy) < world.majority:
            yield Limit.MAJORITY
        if call.has_failing_stream or history.was_interrupted(call):
            yield Limit.CALLER
        if seconds + _ROUNDING_SECONDS >= self._time_allowed(call):
            yield Limit.TIME
        if sum(self._has_space(call, node, self._new_bytes(call)) for node in healthy) < world.majority:
            yield Limit.SPACE
        if self._needs_unreadable_file(call):
            yield Limit.DAMAGE
        if _is_change(call) and self._has_rival(call) and history.since(call.began):
            yield Limit.OVERTAKEN
        if not _is_change(call) and history.has_dropped_views(call.began):
            yield Limit.VIEWS
        if call.replaces is not None and self._is_irreplaceable(call, call.replaces):
            yield Limit.REPLACEMENT

    def healthy_masters(self, call: Call) -> list[int]:
        """Return the masters that had no fault during a call, were filled, and had space for the last version."""
        world = self._world
        faulty = self._history.faulty_nodes(call.client, call.began) | {call.replaces}
        filled = [node for node in world.masters if call.disks[node].tid and world.disk(node).tid]
        return [node for node in filled if node not in faulty and self._has_space(call, node, new_bytes=None)]

    def quick_masters(self, call: Call) -> list[int]:
        """Return the healthy masters that were not slow either."""
        impaired = self._history.impaired_nodes(call.client, call.began)
        return [node for node in self.healthy_masters(call) if node not in impaired]

    def _time_allowed(self, call: Call) -> float:
        """Return the call's timeout, or the longest wait for other clients if there are any."""
        longest = timing.BUSY_SECONDS if self._world.site.client_count > 1 else float("inf")
        return longest if call.timeout is None else min(call.timeout, longest)

    def _new_bytes(self, call: Call) -> int | None:
        """Return the space that a call and those beside it need for new content, or None if it adds none."""
        if call.request is None or call.request.kind in (READ, "remove", "delete_snapshot"):
            return None
        # One that has ended counts too: a later one may have freed the space again before this call returned.
        requests = [other.request for other in {call, *call.overlaps} if other.request]
        size = sum(map(_space_for, requests))
        return size + CHUNK_BYTES if call.request.kind == "snapshot" else size

    def _has_space(self, call: Call, node: int, new_bytes: int | None) -> bool:
        before_and_after = call.disks, self._world.disks()
        return all(disks[node].version.has_room_for(newest_on(disks), new_bytes) for disks in before_and_after)

    def _has_rival(self, call: Call) -> bool:
        writers = (other for other in call.overlaps if _is_change(other) or other.replaces is not None)
        return call.has_foreign_write or any(other.client != call.client for other in writers)

    def _is_irreplaceable(self, call: Call, node: int) -> bool:
        must_answer = node in self._world.site.served or node == self._world.soft_node
        if must_answer and node in self._history.nodes_in_doubt(call):
            return True
        others = [call.disks[other].version for other in self.healthy_masters(call)]
        return all(version.missing_snapshots for version in others)

    def _needs_unreadable_file(self, call: Call) -> bool:
        """A write or a rename must read its file. Like a put, it must also tell apart the names with one hash."""
        request = call.request
        if request is None or request.kind not in ("put", "put_many", "write", "move"):
            return False
        names = (request.name, request.new_name, *dict(request.others))
        # TWINS maps a name to the other name with the same hash.
        needed = {("", TWINS[name]) for name in names if name in TWINS}
        if request.kind in ("write", "move"):
            needed.add(("", request.name))
        files = (file for contents in self._world.model.possible() for file in contents.items())
        return any(key in needed and self.may_be_unreadable(call, key, data) for key, data in files)

    def may_be_unreadable(self, call: Call, key: tuple[str, str], data: bytes) -> bool:
        """Return whether read errors or dropped snapshots may have left a call without a copy of a file.

        Damage that the store tolerates is no such reason.
        """
        world = self._world
        history = self._history
        if history.is_beyond_tolerance:
            return True
        versions = [disk.version for disk in call.disks]
        is_dropped = any(key[0] in version.missing_snapshots for version in versions)
        if not (is_dropped or history.has_had(call.began, FaultKind.READS)):
            return False
        if history.is_client_impaired(call.client, call.began) or len(self.healthy_masters(call)) < world.majority:
            return True
        usable = {*world.nodes} - history.impaired_nodes(call.client, call.began) - call.left_out
        newest = max(disk.tid for disk in world.disks())
        has_good_copy = any(versions[n].tid == newest and versions[n].seen.files.get(key) == data for n in usable)
        return not (has_good_copy and call.is_alone)


def _space_for(request: Change) -> int:
    """A write stores each block that it touches anew, and may move the content of an inode to a block."""
    if request.kind != "write":
        return request.size
    blocks = math.ceil((request.offset % CHUNK_BYTES + len(request.data)) / CHUNK_BYTES)
    return blocks * CHUNK_BYTES + 2 * INODE_BYTES


def _is_change(call: Call) -> bool:
    return call.request is not None and call.request.kind != READ
