"""The promise of a call: it succeeds unless a fault explains its failure, and it ends within its timeout."""

from collections.abc import Callable
from typing import Final

from hammer2_cluster.api.errors import (
    ClusterError,
    DamagedError,
    NoQuorumError,
    NoSpaceError,
    StoreError,
    TimedOutError,
    UnknownOutcomeError,
)
from hammer2_proofs.stateful.audit import newest_on
from hammer2_proofs.stateful.contents import TWINS
from hammer2_proofs.stateful.events import Rare
from hammer2_proofs.stateful.history import FaultHistory, Trouble
from hammer2_proofs.stateful.images import CHUNK_BYTES
from hammer2_proofs.stateful.model import READ, Change, require
from hammer2_proofs.stateful.thresholds import MOST_VIEWS, QUEUE_BYTES
from hammer2_proofs.stateful.world import Call, Interrupted, SourceFailed, World

LONGEST_CALL_SECONDS: Final = 40
"""Beside a sound majority, a call that is alone ends within this time, whatever the other nodes do."""
TIMEOUT_SLACK_SECONDS: Final = 0.25


def is_refused(use: Callable[[], object]) -> bool:
    """Return whether a function raises StoreError, as a use of a cluster that is not allowed must."""
    try:
        use()
    except StoreError:
        return True
    return False


class Answers:
    """Judges the outcome of each call, and counts the calls that had to succeed."""

    def __init__(self, world: World, history: FaultHistory) -> None:
        """Judge the calls in a world."""
        self._world: Final = world
        self._history: Final = history

    def judge(self, call: Call, error: ClusterError | None, seconds: float) -> None:
        """Judge a call that has ended after so long, with an error or with an answer such as "not found"."""
        world, request = self._world, call.request
        name = request.kind if request else "repair"
        is_strict = self.must_succeed(call)
        group = "reads" if name == READ else "changes" if request else "repairs"
        world.events.counts.update([group, f"strict {group}"] if is_strict else [group])
        has_timed_out = call.timeout is not None and seconds >= call.timeout - 1e-6
        if call.timeout is not None and self._can_keep_time(call):
            is_in_time = seconds <= call.timeout + TIMEOUT_SLACK_SECONDS
            require(is_in_time, f"a {name} with a timeout of {call.timeout} s took {seconds:.2f} s")
        if is_strict and call.is_alone and request and not (call.is_slow or QUEUE_BYTES in world.thresholds):
            require(seconds <= LONGEST_CALL_SECONDS, f"a {name} beside a sound majority took {seconds:.0f} s")
        for kind, situation in _SITUATIONS.items():
            if isinstance(error, kind):
                world.events.met(situation)
        if error is not None and self._has_usable_majority(call, new_bytes=None):
            is_timeout = has_timed_out and isinstance(error, TimedOutError | UnknownOutcomeError)
            lacks_room = not is_strict and isinstance(error, NoSpaceError | UnknownOutcomeError)
            is_excused = is_timeout or lacks_room or self._explains(call, error)
            require(is_excused, f"a {name} failed beside a sound majority: {error!r}")

    def _can_keep_time(self, call: Call) -> bool:
        """A single image has no thread that could wait for it."""
        return len(self._world.nodes) > 1 and not self._history.is_client_impaired(call.client, call.began)

    def must_succeed(self, call: Call) -> bool:
        """Return whether a majority of the masters was usable for the whole of a call, and had room for it."""
        return self._has_usable_majority(call, self._new_bytes(call))

    def _has_usable_majority(self, call: Call, new_bytes: int | None) -> bool:
        world, history = self._world, self._history
        if history.is_client_impaired(call.client, call.began):
            return False
        impaired = history.impaired_nodes(call.client, call.began)
        if call.replaces in world.site.served and call.replaces in history.nodes_in_doubt(call):
            return False
        filled = (n for n in world.masters if call.disks[n].tid and world.disk(n).tid)
        usable = {n for n in filled if self._has_room(call, n, new_bytes)}
        usable -= impaired | {call.replaces}
        if self._has_failed_midway(call):
            # The call may have relied on that node, and so need not have brought another one up to date.
            usable -= self._behind(call) | call.left_out | history.nodes_in_doubt(call)
        return len(usable) >= world.majority

    def _has_failed_midway(self, call: Call) -> bool:
        """Return whether the client may have learned of a master's failure during a call, rather than before it."""
        history = self._history
        may_be_trusted = {*self._world.site.served} - call.left_out - history.nodes_absent_since_restart()
        known_absent = history.absent_nodes(call.began) - may_be_trusted  # a machine can lose power without a word
        present = {*self._world.masters} - known_absent - {call.replaces}
        return not present.isdisjoint(history.impaired_nodes(call.client, call.began))

    def _behind(self, call: Call) -> set[int]:
        """Return the masters whose disks lacked the last version when a call began."""
        newest = max((disk.prepared or disk.version).tid for disk in call.disks)
        return {n for n in self._world.masters if call.disks[n].tid < newest}

    def _new_bytes(self, call: Call) -> int | None:
        """Return the space that a call and those beside it need for new content, or None if it adds none."""
        if call.request is None or call.request.kind not in ("put", "put_many", "snapshot"):
            return None
        size = sum(other.request.size for other in {call, *self._world.calls} if other.request)
        return size + CHUNK_BYTES if call.request.kind == "snapshot" else size

    def _has_room(self, call: Call, n: int, new_bytes: int | None) -> bool:
        before_and_after = call.disks, self._world.disks()
        return all(disks[n].version.has_room_for(newest_on(disks), new_bytes) for disks in before_and_after)

    def _explains(self, call: Call, error: ClusterError) -> bool:
        """Return whether a fault can cause this error even beside a usable majority."""
        history, thresholds = self._history, self._world.thresholds
        others = [other for other in call.overlaps if other.client != call.client]
        match error:
            case Interrupted() | SourceFailed():
                return True
            case UnknownOutcomeError() if call.overlaps and history.has_had(call.began, Trouble.INTERRUPT):
                return True  # it has shared the commit of the interrupted call
            case NoSpaceError() if self._may_pin_space(call):
                return True
            case UnknownOutcomeError() | NoSpaceError() if self._may_fill_a_master(call):
                return self._may_lack_a_sound_node(call) or history.has_had_faults or bool(self._behind(call))
            case UnknownOutcomeError() | NoSpaceError():  # the client may learn of an earlier fault only now
                return history.has_had_faults and self._may_lack_a_sound_node(call)
            case NoQuorumError() if "in use by another client" in str(error):  # it holds a master, but no majority
                return self._has_another_client_failed(call)
            case NoQuorumError() if call.is_slow and MOST_VIEWS in thresholds:  # other clients have taken its views
                return any(other.is_slow or other.request is None for other in others) or bool(history.suspects)
            case TimedOutError():  # another client has held the locks for too long
                return bool(others) and history.has_had(call.began, Trouble.DISK_DELAY, Trouble.PAUSE, Trouble.LINK)
            case DamagedError() | StoreError() if call.request is None:  # replace protects the last good copies
                return (
                    history.has_damage
                    or self._has_failed_midway(call)
                    or any(disk.version.missing_snapshots for disk in call.disks)
                )
            case DamagedError() if call.request is not None:
                return self._may_meet_unreadable_twin(call, call.request)
        return False

    def _may_meet_unreadable_twin(self, call: Call, put: Change) -> bool:
        """A put must read the inode of each other file whose name has the same hash, to tell the two apart."""
        names = {put.name, *dict(put.others)} if put.kind in ("put", "put_many") else set()
        twins = {("", TWINS[name]) for name in names if name in TWINS}
        files = (file for contents in self._world.model.possible() for file in contents.items())
        return any(key in twins and self.may_be_unreadable(call, key, data) for key, data in files)

    def _may_fill_a_master(self, call: Call) -> bool:
        return not all(self._has_room(call, n, self._new_bytes(call)) for n in self._world.masters)

    def _may_pin_space(self, call: Call) -> bool:
        """Return whether a resync may be under way. The version that it copies keeps its blocks on all nodes."""
        present = {*self._world.nodes} - self._history.absent_nodes(call.began)
        for disks in (call.disks, self._world.disks()):
            newest = newest_on(disks)
            lagging = (disks[n] for n in present if (disks[n].prepared or disks[n].version).tid < newest.tid)
            if any(disk.version.has_room_for(newest) for disk in lagging):
                return True
        return False

    def _may_lack_a_sound_node(self, call: Call) -> bool:
        """A call goes on without a node that lags by a short queue, or that a failed client has locked."""
        return QUEUE_BYTES in self._world.thresholds or call.is_slow or self._has_another_client_failed(call)

    def _has_another_client_failed(self, call: Call) -> bool:
        return any(episode.client not in (None, call.client) for episode in self._history.since(call.began))

    def may_be_unreadable(self, call: Call, key: tuple[str, str], data: bytes) -> bool:
        """Return whether a call may report a file as damaged: only if no node that it could use has a good copy."""
        history, versions = self._history, [disk.version for disk in call.disks]
        is_dropped = any(key[0] in version.missing_snapshots for version in versions)
        if not (history.may_be_damaged(data) or is_dropped or history.has_had(call.began, Trouble.READS)):
            return False
        usable = {*self._world.nodes} - history.impaired_nodes(call.client, call.began) - call.left_out
        newest = max(disk.tid for disk in self._world.disks())
        has_good_copy = any(versions[n].tid == newest and versions[n].seen.files.get(key) == data for n in usable)
        return not (has_good_copy and call.is_alone and self.must_succeed(call))


_SITUATIONS: Final = {
    NoSpaceError: Rare.NO_SPACE,
    UnknownOutcomeError: Rare.UNKNOWN_OUTCOME,
    TimedOutError: Rare.TIMEOUT,
}
