"""The events of a simulation that checkers can follow, and the counts that a run reports.

A checker appends a listener to an ``Event``, and the simulator calls it when, for example, a drive is written. So a bug
is reported at the step that causes it, even if no client ever gets a wrong answer. The counts of ``Rare`` show whether
the random programs reach the difficult cases at all.
"""

from collections import Counter
from collections.abc import Callable
from enum import Enum
from functools import cached_property
from typing import TYPE_CHECKING, Final

import msgspec

from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.storage.device.crash import Write
from hammer2_cluster.storage.device.faults import Fault
from hammer2_cluster.store.network import messages
from hammer2_proofs.store.stateful.model import Change
from hammer2_proofs.store.stateful.simulator.audit import Disk, Version
from hammer2_proofs.store.stateful.simulator.scheduler import Scheduler

if TYPE_CHECKING:
    from hammer2_proofs.store.stateful.simulator.drives import Drive

_REQUESTS: Final = msgspec.msgpack.Decoder(messages.Request)
_REPLIES: Final = msgspec.msgpack.Decoder(messages.Reply)


class Rare(Enum):
    """Situations in which bugs hide. reach.py fails if random programs never meet one of them."""

    SEVERAL_RUNS = "a file of more than one run of blocks"
    SECOND_ZONE = "data in a second zone of the freemap"
    CHECKPOINT_IN_FILE = "a checkpoint inside a file"
    DROPPED_SNAPSHOT = "a full node drops a snapshot"
    NO_SPACE = "a put is refused for lack of space"
    UNKNOWN_OUTCOME = "a change with an unknown outcome"
    TIMEOUT = "a call times out"
    SHARED_COMMIT = "puts share a commit"
    TIMEOUT_IN_GROUP = "a put with a timeout shares a commit"
    SPLIT_GROUP = "only some of the puts that began at once have room"
    ROLLBACK = "a prepared version is rolled back"
    UNDONE_FLUSH = "a mount undoes a confirmed flush"
    ROT_WHILE_LAGGING = "a block rots while a node lags"
    TORN_HEADER = "a torn volume header"
    FAULT_WHILE_PREPARED = "a disk fails between the two copies of a header"
    UNEQUAL_MAJORITY = "a cold mount of masters that differ"
    LOCK_OVER_UNSYNCED_HEADER = "a lock request over an unsynced header"
    EXPIRED_LEASE = "a lock passes on after its lease"
    FENCED_COMMIT = "a commit is fenced"
    REPEATED_REQUEST = "a repeated or overtaken request"
    PARTITIONS = "two clients reach disjoint sets of nodes, with a slave"
    OVERWRITTEN_VIEW = "a frozen view is read where the disk has changed"
    SHORT_WRITE = "a short write to a disk"
    SHORTAGE = "a process lacks a thread or a descriptor"
    INTERRUPT = "Ctrl-C in a call"
    OUTLASTED_OUTAGE = "a call waits until the quorum is back"
    HEALED_LAG = "the healer copies to a lagging node"
    HEALED_DAMAGE = "the healer repairs damage"
    OFFLINE_WRITE = "a soft write without a majority of the masters"
    SOFT_CONFLICT = "a merge leaves a conflict copy"


class Exchange:
    """A request that a served node has answered."""

    def __init__(self, node: int, drive: "Drive", request: bytes, seconds: float) -> None:
        """Note the state in which the request finds the node. ``seconds`` is the node's clock."""
        self.node: Final = node
        self.drive: Final = drive
        self.request: Final = _REQUESTS.decode(request)
        self.began: Final = seconds
        self.found_unsynced_header: Final = drive.has_unsynced_header
        self._changes: Final = drive.changes
        self.ended = seconds
        self.reply = b""

    @cached_property
    def answer(self) -> messages.Answer:
        """The node's answer."""
        return _REPLIES.decode(self.reply).answer

    @property
    def has_written(self) -> bool:
        """Whether the node has written to its disk for this request."""
        return self.drive.changes != self._changes


class Event[**Arguments]:
    """Calls its listeners outside the simulated machine, so that the store cannot catch their failures."""

    def __init__(self, scheduler: Scheduler) -> None:
        """Start without listeners."""
        self._scheduler: Final = scheduler
        self.listeners: Final[list[Callable[Arguments, None]]] = []

    def __call__(self, *given: Arguments.args, **named: Arguments.kwargs) -> None:
        """Report the event."""
        for listener in self.listeners:
            self._scheduler.check(listener, *given, **named)


class Events:
    """All events of one run."""

    def __init__(self, scheduler: Scheduler) -> None:
        """Start without listeners."""
        self.written: Final = Event[["Drive", Write]](scheduler)
        """A write has reached the cache of a drive."""
        self.synced: Final = Event[["Drive", Disk]](scheduler)
        """A sync or a power loss has changed the disk of a drive. The second argument is the disk before that."""
        self.prepared: Final = Event[[int, Version]](scheduler)
        """The first header of a new version was written to the disk of a node."""
        self.struck: Final = Event[["Drive", Fault]](scheduler)
        """A fault has affected a call of a drive."""
        self.starved: Final = Event[[int]](scheduler)
        """A client has not got a thread or a descriptor."""
        self.node_started: Final = Event[[int]](scheduler)
        self.node_stopped: Final = Event[[int]](scheduler)
        self.client_killed: Final = Event[[int, bool]](scheduler)
        """The second argument says whether the client still had links to nodes."""
        self.replaced: Final = Event[[int]](scheduler)
        """A node has got a new image."""
        self.restarted: Final = Event[[]](scheduler)
        """All machines have lost their power, and are about to start again."""
        self.acted: Final = Event[[Control, str, tuple[int, ...]]](scheduler)
        """A client has taken an action of the protocol, with these indices."""
        self.exchanged: Final = Event[[Exchange]](scheduler)
        self.answered: Final = Event[[Change]](scheduler)
        """A change was acknowledged, or a read has returned. The model knows of it already."""
        self.counts: Final = Counter[str]()

    def silence(self) -> None:
        """Remove all listeners."""
        for event in vars(self).values():
            if isinstance(event, Event):
                event.listeners.clear()

    def met(self, situation: Rare) -> None:
        """Count a rare situation."""
        self.counts[situation.value] += 1
