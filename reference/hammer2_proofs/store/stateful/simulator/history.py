"""The faults of one run. A fault permits only the failures that it can cause, and only for as long as it lasts."""

import math
from collections.abc import Collection
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from hammer2_cluster.core import timing
from hammer2_cluster.storage.device.faults import Fault, Kind
from hammer2_cluster.store.network import messages
from hammer2_proofs.store.stateful.simulator.audit import Version
from hammer2_proofs.store.stateful.simulator.drives import Drive
from hammer2_proofs.store.stateful.simulator.events import Exchange
from hammer2_proofs.store.stateful.simulator.world import Call, World


class FaultKind(Enum):
    """The kind of a fault."""

    ABSENCE = auto()
    """A node does not run, or its disk is unplugged."""
    WRITES = auto()
    """A disk fails writes or syncs."""
    READS = auto()
    """A disk fails reads, or returns wrong data."""
    DELETION = auto()
    """An image was deleted while in use."""
    DISK_DELAY = auto()
    """A disk hangs for longer than a node may."""
    SLOW_DISK = auto()
    SLOW_LINK = auto()
    """These two stay within the documented limits. They may delay a call or leave a node behind, but fail no call."""
    PAUSE = auto()
    """A process is stopped, or its clock runs at another rate."""
    LINK = auto()
    """A client's link to a node loses or delays messages."""
    ADDRESS = auto()
    """A client's address of a node leads to another one."""
    SHORTAGE = auto()
    """A client lacks threads or descriptors."""
    INTERRUPT = auto()
    """A call of a client gets Ctrl-C."""
    INTERFERENCE = auto()
    """Other users of a client's engine hold its locks or stall its nodes."""
    DEATH = auto()
    """A client was killed. Nodes keep its locks until their leases end, and its last commit may be half done."""


AFTERMATH_SECONDS: Final = dict.fromkeys(FaultKind, 0.2) | {
    FaultKind.ABSENCE: 0,
    FaultKind.DISK_DELAY: 1,
    FaultKind.SLOW_DISK: 1,
    FaultKind.SLOW_LINK: 5,
    FaultKind.PAUSE: 1,
    FaultKind.LINK: 5,
    FaultKind.DEATH: 3,
}
"""A fault lasts this much longer than its cause: a request that it has struck may not have failed yet."""


@dataclass(slots=True, eq=False)
class Episode:
    """A fault of a node, of a client, or with both of the link between them."""

    trouble: FaultKind
    node: int | None
    client: int | None
    began: float
    ended: float


class FaultHistory:
    """Answers the checkers' questions about what may go wrong.

    Each fault is recorded as an ``Episode``: its kind, its node or client, and its interval of time. Corruption lasts
    until it is repaired, so it is recorded in sets instead. An interval that is too long hides bugs, and one that is
    too short makes the checkers report a permitted failure.
    """

    def __init__(self, world: World) -> None:
        """Follow the faults that strike in a world. Rules report the others."""
        self._world: Final = world
        self._episodes: list[Episode] = []
        self._restarted_at = -math.inf
        self._has_restarted_without_a_node = False
        self._view_tokens: Final[set[bytes]] = set()
        self._view_refused_at = -math.inf
        self.damaged: Final[set[int]] = set()
        """The nodes on which a rule has damaged blocks, until they are repaired."""
        self.worn: Final[set[int]] = set()
        """The damaged node, if any, with corruption in arbitrary blocks. It may need an operator."""
        self.is_beyond_tolerance = False
        """Whether a written program has done more damage than the store tolerates."""
        self.restored: Final[set[int]] = set()
        """The nodes that were restored from a backup, until the others have made up for that or they have caught up."""
        self.suspects: Final[set[int]] = set()
        """The nodes whose disks have had faults since the store was last seen to be healthy."""
        self.leaky: Final[set[int]] = set()
        """The nodes that may have freed a table which they could not read, and so have leaked its blocks."""
        self.to_replace: Final[set[int]] = set()
        """The nodes whose replacement was asked for."""
        self.has_copied_files = False
        """Whether damage, a read error, a rename or a rollback may have made a node store a file twice."""
        world.events.exchanged.listeners.append(self._exchanged)
        world.events.struck.listeners.append(self._struck)
        world.events.node_stopped.listeners.append(lambda n: self.begin(FaultKind.ABSENCE, node=n))
        world.events.node_started.listeners.append(lambda n: self.end(FaultKind.ABSENCE, node=n))
        world.events.prepared.listeners.append(self._prepared)
        world.events.starved.listeners.append(lambda c: self.begin(FaultKind.SHORTAGE, client=c, seconds=0))
        world.events.replaced.listeners.append(self._replaced)
        world.events.client_killed.listeners.append(self._killed)
        world.events.restarted.listeners.append(self._restarted)

    # ---- recording

    def begin(
        self, trouble: FaultKind, *, node: int | None = None, client: int | None = None, seconds: float = math.inf
    ) -> None:
        """Record a fault that lasts for so long, or until it is ended."""
        now = self._world.now
        same = (episode for episode in self._episodes if (episode.node, episode.client) == (node, client))
        if not any(episode.trouble is trouble and episode.ended >= now + seconds for episode in same):
            self._episodes.append(Episode(trouble, node, client, now, now + seconds))

    def end(self, trouble: FaultKind, *, node: int | None = None, client: int | None = None) -> None:
        """Record the end of a fault, if there is one."""
        for episode in self._episodes:
            if (episode.trouble, episode.node, episode.client) == (trouble, node, client):
                episode.ended = min(episode.ended, self._world.now)

    def end_all(self, *troubles: FaultKind) -> None:
        """Record the end of all faults of these kinds."""
        for episode in self._episodes:
            if episode.trouble in troubles:
                episode.ended = min(episode.ended, self._world.now)

    def _struck(self, drive: Drive, fault: Fault) -> None:
        if (n := self._world.site.node_of(drive)) is not None:
            trouble = FaultKind.READS if fault.kind in (Kind.READ_ERROR, Kind.CORRUPTION) else FaultKind.WRITES
            self.begin(trouble, node=n, seconds=math.inf if fault.times else 0)
            self.suspects.add(n)
            if trouble is FaultKind.READS:
                self.leaky.add(n)
                self.has_copied_files = True

    def _exchanged(self, exchange: Exchange) -> None:
        match exchange.request.question, exchange.answer:
            case messages.Freeze(), messages.State(token=token):
                self._view_tokens.add(token)
            case messages.Read(token=token), messages.Refusal(reason="fenced") if token in self._view_tokens:
                self._view_refused_at = self._world.now

    def _prepared(self, n: int, version: Version) -> None:
        if version.missing_snapshots or version.damaged:  # a placeholder is damage too
            self.suspects.add(n)
        before = self._world.disk(n).version
        if before.snapshots and not before.files_only_in_snapshots.isdisjoint(version.live_files):
            self.has_copied_files = True  # the node takes back a change that no majority has accepted

    def _replaced(self, n: int) -> None:
        for trouble in (
            FaultKind.WRITES,
            FaultKind.READS,
            FaultKind.DELETION,
            FaultKind.DISK_DELAY,
            FaultKind.SLOW_DISK,
        ):
            self.end(trouble, node=n)
        if n not in self._world.site.served:
            self.end(FaultKind.ABSENCE, node=n)

    def _killed(self, client: int, had_links: bool) -> None:
        own = [episode for episode in self._episodes if (episode.node, episode.client) == (None, client)]
        self._episodes = [
            episode for episode in self._episodes if episode not in own or episode.trouble is FaultKind.DEATH
        ]
        if had_links or any(drive.has_unsynced_header for drive in self._world.site.drives.all()):
            self.begin(FaultKind.DEATH, client=client, seconds=0)

    def _restarted(self) -> None:
        """No process remembers the faults that have ended."""
        self._restarted_at = self._world.now
        self._has_restarted_without_a_node = bool(self._world.site.gone)
        self.end_all(FaultKind.PAUSE)
        self._episodes = [episode for episode in self._episodes if episode.ended > self._world.now]

    def note_tampering(self, nodes: Collection[int]) -> None:
        """Record that a rule has changed these disks behind the store's back."""
        self.suspects.update(nodes)
        self.leaky.update(nodes)
        self.has_copied_files = True

    def note_damage(self, nodes: Collection[int]) -> None:
        """Record that these nodes may have damaged blocks."""
        self.note_tampering(nodes)
        self.damaged.update(nodes)

    def exceed_tolerance(self) -> None:
        """Count every node as damaged for the rest of the run, because a placeholder can take damage to any node."""
        self.is_beyond_tolerance = True
        self.note_damage(self._world.nodes)

    def note_commit(self) -> None:
        """A commit makes a restored node an ordinary laggard, unless it was needed for a snapshot's majority."""
        world = self._world
        if not any(world.disk(n).version.missing_snapshots for n in world.masters):
            self.restored.clear()

    def expire(self) -> None:
        """Forget the damage and the restores that the disks no longer show."""
        disks = self._world.disks()
        self.worn.intersection_update(n for n, disk in enumerate(disks) if disk.problem or not disk.has_four_headers)
        if all(disk.tid == disks[0].tid for disk in disks):
            self.restored.clear()
        if not self.is_beyond_tolerance:
            self.damaged.intersection_update(self.worn | {n for n, disk in enumerate(disks) if disk.has_damaged_blocks})
        if not (self.damaged or self.has_had(self._world.now, FaultKind.READS)):
            self.leaky.intersection_update(n for n, disk in enumerate(disks) if disk.version.leak)

    # ---- questions about the time since a call began

    def since(self, began: float) -> list[Episode]:
        """Return the faults that may have had an effect since then."""
        return [episode for episode in self._episodes if episode.ended + AFTERMATH_SECONDS[episode.trouble] > began]

    def faulty_nodes(self, client: int, began: float) -> set[int]:
        """Return the nodes that may have failed a client."""
        episodes = (episode for episode in self.since(began) if episode.client in (None, client))
        faults = (episode for episode in episodes if episode.trouble not in (FaultKind.SLOW_DISK, FaultKind.SLOW_LINK))
        return {episode.node for episode in faults if episode.node is not None} | self.worn

    def was_interrupted(self, call: Call) -> bool:
        """Return whether a call got Ctrl-C, or one with which it may have shared a commit."""
        interrupts = (episode for episode in self._episodes if episode.trouble is FaultKind.INTERRUPT)
        return any(episode.client == call.client and episode.ended >= call.began for episode in interrupts)

    def has_dropped_views(self, began: float) -> bool:
        """Return whether a node has refused to read a view that it had granted."""
        return self._view_refused_at >= began

    def impaired_nodes(self, client: int, began: float) -> set[int]:
        """Return the faulty nodes and the slow ones."""
        episodes = (episode for episode in self.since(began) if episode.client in (None, client))
        return {episode.node for episode in episodes if episode.node is not None} | self.worn

    def nodes_in_doubt(self, call: Call) -> set[int]:
        """Return the impaired nodes, and those served ones at which a request from before the call may yet fail."""
        impaired = self.impaired_nodes(call.client, call.began)
        began = call.began - timing.ANSWER_SECONDS if self.has_had_faults else call.began
        impaired |= self.impaired_nodes(call.client, began).intersection(self._world.site.served)
        own = {episode.trouble for episode in self.since(began) if episode.node == call.replaces}
        is_cured = own == {FaultKind.DELETION} and call.replaces not in self.worn
        return {n for n in impaired if not (is_cured and n == call.replaces)}

    def absent_nodes(self, began: float) -> set[int]:
        """Return the nodes that were unreachable all the time, and so cannot have failed in the middle of a call."""
        absences = (episode for episode in self._episodes if episode.trouble is FaultKind.ABSENCE)
        lasting = (episode for episode in absences if episode.began <= began and episode.ended == math.inf)
        return {episode.node for episode in lasting if episode.node is not None}

    def nodes_absent_since_restart(self) -> set[int]:
        """Return the nodes that no running client has ever reached. Until a client uses a node, it trusts it."""
        return self.absent_nodes(self._restarted_at)

    def is_client_impaired(self, client: int, began: float) -> bool:
        """Return whether the client itself was paused, short of resources or interfered with."""
        own = (episode for episode in self.since(began) if episode.node is None and episode.client == client)
        return any(episode.trouble not in (FaultKind.DEATH, FaultKind.INTERRUPT) for episode in own)

    @property
    def has_had_faults(self) -> bool:
        """Whether there was any fault since all machines last started."""
        return self._has_restarted_without_a_node or any(
            episode.trouble is not FaultKind.ABSENCE or episode.began > self._restarted_at for episode in self._episodes
        )

    def is_lasting(self, trouble: FaultKind) -> bool:
        """Return whether a fault of this kind has begun and not ended."""
        return any(episode.trouble is trouble and episode.ended == math.inf for episode in self._episodes)

    def has_had(self, began: float, *troubles: FaultKind) -> bool:
        """Return whether any node or client had a fault of these kinds."""
        return any(episode.trouble in troubles for episode in self.since(began))
