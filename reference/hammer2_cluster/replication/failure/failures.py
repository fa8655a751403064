"""The effect of a failure on its node (L1374-1418).

An unreadable or wrong chain leaves its clusters, and the lowest point that covers all such chains is queued for resync.
A missed write disables the whole node: its dirty state is discarded, its disk stays unchanged, and it is remounted
with its root queued.
"""

from collections.abc import Callable, Collection, Hashable, Mapping, Sequence
from dataclasses import replace
from enum import Enum
from typing import Final

from hammer2_cluster.core import contracts
from hammer2_cluster.core.errors import UnavailableError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.unknown import Unknown
from hammer2_cluster.original.membership import SOFT_TYPES
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.replication.failure import replacements
from hammer2_cluster.replication.failure.replacements import Successors
from hammer2_cluster.replication.failure.restores import (
    IN_DOUBT,
    Evidence,
    Observed,
    examine,
    in_doubt,
    refusal_as_too_old,
    too_old,
)
from hammer2_cluster.replication.state.actions import Action
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.runners.node import Suspended, suspended
from hammer2_cluster.runners.nodes import Nodes
from hammer2_cluster.storage.device.device import Device, FullError, WriteError
from hammer2_cluster.storage.device.queued import queue_of
from hammer2_cluster.storage.files.directory import shown
from hammer2_cluster.storage.files.pfs import LABEL, Root, find_root, make_root, root_chain, roots_of
from hammer2_cluster.storage.tree.ancestry import History, Present
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import StoredChains, own
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_cluster.storage.tree.lineage import Receipt, read_receipt
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.storage.tree.promises import EPOCH_BITS, read_promise
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import ANY_TID
from hammer2_models.replication.protocol.state import Phase
from hammer2_spec.vocabulary import BrefFlag, BrefType, ChainFlag, Error, PfsType

Point = tuple[int, ...]
"""A place to resync: the keys of the inodes on the path from the PFS root, which is ()."""
ROOT: Final[Point] = ()


class Cause(Enum):
    """Why a node needs a resync (L1378-1386)."""

    READ = "a read failed, or disagreed with the quorum"
    WRITE = "a write failed"
    FULL = "no space was left"
    DISCONNECT = "it was disconnected"
    STALL = "it did not answer"
    BEHIND = "it lacks the last version"
    REPLACED = "its medium is new"
    COMPACTION = "its free space was being compacted"
    SOFT_ACCESS = "it was used as a soft member"


class DisabledError(WriteError):
    """The protocol has taken a node out of service, although its device reported no error."""


def point_above(chain: Chain) -> Point:
    """Return the inode above a failed chain, since its parent is flagged too (L1388-1390), or the root itself."""
    keys: list[int] = []
    above = None if chain.bref.flags & BrefFlag.PFSROOT else chain.parent
    while above is not None and not above.bref.flags & BrefFlag.PFSROOT:
        if above.bref.type == BrefType.INODE:
            keys.append(above.bref.key)
        above = above.parent
    return tuple(reversed(keys))


def common(one: Point, other: Point) -> Point:
    """Return the lowest point that covers both."""
    keys: list[int] = []
    for key, other_key in zip(one, other, strict=False):
        if key != other_key:
            break
        keys.append(key)
    return tuple(keys)


def overlap(one: Point, other: Point) -> bool:
    """Return whether one point covers the other."""
    return common(one, other) in (one, other)


class Failures:
    """The failed nodes, their causes, and the points from which they need a resync.

    A node is disabled only after the control state has taken the matching action. Its volume then refuses all flushes,
    and the node returns only through ``mount_again``. So a partial write in its memory never becomes a version. Further
    failures only widen a node's queued point, so one resync covers them all.

    Others may read the attributes. Only the methods change them.
    """

    def __init__(  # noqa: PLR0913 - only the assembly calls it
        self,
        control: Control,
        shared: Nodes,
        chains: StoredChains,
        root: Cluster,
        inode: InodeData,
        spoil: Callable[[Hashable, int], bool | None],
        devices: Sequence[Device | None],
        successors: Successors | None = None,
        *,
        evidence: Evidence | None = None,
        resumes_queues: bool = True,
        soft_types: dict[int, int] | None = None,
        observed: Mapping[int, Observed] | None = None,
        untyped: Collection[int] = (),
    ) -> None:
        """Connect to the nodes' failure callbacks.

        Args:
            control: the cluster's control state.
            shared: the nodes.
            chains: their volumes.
            root: the mounted PFS root, on the nodes that have it.
            inode: the root inode of any one node.
            spoil: marks a client's write as incomplete at a node, and returns whether the node has refused that write.
            devices: each node's device, if it has one.
            successors: the known replacements of media.
            evidence: what the disks proved when they were opened.
            resumes_queues: False leaves a failed queue to the engine's owner, which may have to lock the node first.
            soft_types: the type that a new disk of each soft member gets.
            observed: the nodes that were opened.
            untyped: the nodes that may be soft members, although ``soft_types`` lacks them.
        """
        self._control: Final = control
        self._shared: Final = shared
        self._chains: Final = chains
        self._pmp: Final = deref(root.pmp)
        self.label: Final = inode.name
        self._spoil: Final = spoil
        self.devices: Final = devices
        self.successors: Final = Successors() if successors is None else successors
        self._roots: Final = dict(root.members())
        self._inode: Final = inode
        self.soft_types: Final = {} if soft_types is None else soft_types
        self._untyped: Final = {*untyped}
        self.queue: Final[dict[int, Point]] = {}
        """For each node that needs a resync: the point to start from."""
        self.causes: Final[dict[int, Cause]] = {}
        """For each node in the queue: the cause."""
        self.unreadable: Final[dict[int, Point]] = {}
        """For each node with read errors: the point below which tids cannot be trusted."""
        self.away: Final[set[int]] = set()
        """Nodes that are not retried until ``returned`` is called (L1383-1385, L1431-1433)."""
        self.lent: Final[set[int]] = set()
        """Soft members that their workers leave unmounted, because a caller uses their disks."""
        self.too_small_for: Final[dict[int, int]] = {}
        """For each node that has given up a copy for lack of space: the last write of that version."""
        self.making_room: Final[list[int]] = []
        """Nodes that wait to do without a snapshot, one at a time."""
        self.compacting: Final[set[int]] = set()
        """Nodes that are out of service until their workers have compacted them."""
        self.compaction_steps: Final = [0] * len(shared.nodes)
        """Counts the progress of each node's compactions, which tells a long one from one that hangs."""
        self.evidence = Evidence() if evidence is None else evidence
        """Lower bounds on the version to serve."""
        self._receipts: Final = {node: seen.receipt for node, seen in (observed or {}).items()}
        self._sightings: Final = {node: seen.sighting for node, seen in (observed or {}).items()}
        self.resumes_queues: Final = resumes_queues
        self.chances = 0
        """Counts the requests to retry nodes whose resync has given up."""
        self.departures = 0
        """Counts how often a reachable node has gone away."""
        shared.report = self.chain_failed
        shared.cannot_read = self._cannot_read
        shared.root_of = self._roots.get
        shared.overrun = self._overrun

    def _enqueue(self, n: int, cause: Cause, point: Point) -> None:
        self.queue[n] = common(self.queue.get(n, point), point)
        if n not in self.causes or cause is not Cause.READ:
            self.causes[n] = cause

    def chain_failed(self, client: Hashable, chain: Chain) -> None:
        """Report a chain that failed a client and left the cluster. Its node stays active (L1388-1393)."""
        node = own(chain).volume.hmp
        has_refused = self._spoil(client, node)
        if chain.error or not (has_refused or self._is_late(node)):  # lacking a write is no damage
            self._cannot_read(chain)

    def _is_late(self, node: int) -> bool:
        """Return whether a node has yet to flush a write that another has. A reader can overtake that flush.

        A node that the write's session has not restamped will never get it.
        """
        now = self._control.now
        state = now.node(node)
        newest = max(other.durable_tid for other in now.nodes())
        is_in_its_session = state.eligible and state.volatile_tid >> EPOCH_BITS == newest >> EPOCH_BITS
        return is_in_its_session and state.durable_tid < newest

    def _cannot_read(self, chain: Chain) -> None:
        volume = own(chain).volume
        if volume.refused and not volume.unreadable:  # a lack of space is no damage
            return
        if chain.error != Error.INCOMPLETE:  # the error of an edit that the fence has refused
            self.cannot_be_read(volume.hmp, point_above(chain))

    def cannot_be_read(self, n: int, point: Point) -> None:
        """Queue a point of a node for repair from the others. The node stays active."""
        self.unreadable[n] = common(self.unreadable.get(n, point), point)  # set first, because stamped() reads it
        self._enqueue(n, Cause.READ, point)
        self._control.changed()

    def take_out_for_repair(self, n: int, point: Point) -> None:
        """Disable a node, so that its worker checks every block below a point, and copies the damaged ones again."""
        self.cannot_be_read(n, point)
        self.disconnected(n, Cause.READ)

    def cannot_catch_up(self, n: int) -> None:
        """Note that a lagging node has no space for the last version beside its own."""
        self._enqueue(n, Cause.FULL, ROOT)

    def copy_does_not_fit(self, n: int, written: int) -> None:
        """Note that a node can free no more space for the version with this last write."""
        self.too_small_for[n] = written

    @property
    def has_asked_all(self) -> bool:
        """Whether every node had its chance. An owner of the queues leaves out slow nodes, unless it writes through."""
        return self.resumes_queues or all(queue.writes_through for queue in filter(None, map(queue_of, self.devices)))

    def forget_read_errors(self, n: int) -> None:
        """Clear the suspicion of damage on a node whose reads failed for another reason."""
        self.unreadable.pop(n, None)

    def write_failed(self, c: int, n: int) -> None:
        """Disable a node that has not performed all of a client's write (L1395-1401)."""
        cause = self._why_not_written(n)
        action = Action.NO_SPACE if cause is Cause.FULL else Action.WRITE_FAIL
        if self._control.attempt(action, c, n) or self._control.attempt(Action.DISCONNECT, n):
            self._disable(n, cause)

    def _why_not_written(self, node: int) -> Cause:
        volume = deref(self._chains.volumes[node])
        return Cause.FULL if isinstance(volume.failed or volume.refused, FullError) else Cause.WRITE

    def left_behind(self, c: int, n: int) -> None:
        """Queue a slave for resync. Clients never write to it directly."""
        if self._control.attempt(Action.WRITE_FAIL, c, n):
            self._enqueue(n, Cause.BEHIND, ROOT)

    def flush_failed(self, n: int) -> None:
        """Disable a node whose flush has failed (L1409-1414)."""
        if self._control.attempt(Action.FLUSH_FAIL, n):
            self._disable(n, self._why_not_written(n))

    def disconnected(self, n: int, cause: Cause = Cause.DISCONNECT, when: Callable[[], bool] = lambda: True) -> bool:
        """Disable a node that is unreachable or evicted (L1403), and return whether it was in service.

        when: a further condition, checked atomically with the action.
        """
        if cause is Cause.DISCONNECT:
            self.went_away(n)
        if not self._control.attempt(Action.DISCONNECT, n, when=when):
            return False
        self._disable(n, cause)
        return True

    def evict_failed_queues(self) -> None:
        """Take out of service the nodes whose writes failed after they were queued, or whose queue overflowed."""
        for node, queue in enumerate(map(queue_of, self.devices)):
            if queue is not None and (problem := queue.problem) is not None and self.is_mounted(node):
                if (volume := self._chains.volumes[node]) is not None:
                    volume.fail(problem)
                    self.disconnected(node, self._why_not_written(node) if queue.has_lost_writes else Cause.STALL)

    def _overrun(self, node: int) -> None:
        """Evict a node that cannot keep up. Its queued steps are dropped, so it must be remounted."""
        if not self.disconnected(node, Cause.STALL):
            self._shared.disconnect(node)

    def is_mounted(self, n: int) -> bool:
        """Return whether a node takes part. An evicted node does not, even if it is reachable."""
        return self._shared.nodes[n].connected

    def times_lost(self, n: int) -> int:
        """Return how often a node was disconnected."""
        return self._shared.nodes[n].times_lost

    def present(self) -> Present:
        """Return the nodes that take part, for the ancestry of a new session."""
        return {node: self._sightings.get(node) for node in range(len(self.devices)) if self.is_mounted(node)}

    def note_receipt(self, n: int, receipt: Receipt) -> None:
        """Remember a node's new receipt, with which a node that returns is compared."""
        self._receipts[n] = receipt

    def went_away(self, n: int) -> None:
        """Report that a node is unreachable, so that it is not mounted again before ``returned``."""
        if n not in self.away:
            self.departures += 1
        self.away.add(n)

    def lend(self, n: int) -> None:
        """Keep a node's worker from beginning another mount."""
        self.lent.add(n)

    def take_back(self, n: int) -> None:
        """Let the worker of a lent node mount it again."""
        self.lent.discard(n)
        self.another_chance()

    def returned(self, n: int) -> None:
        """Report that an unreachable node is back."""
        self.away.discard(n)
        self.another_chance()

    def another_chance(self) -> None:
        """Let the resync workers retry the nodes that they have given up."""
        self.chances += 1
        self._control.changed()

    def line_up_for_room(self, n: int) -> None:
        """Add a full node to those that wait to do without a snapshot."""
        self.making_room.append(n)

    def may_make_room(self, n: int) -> bool:
        """Return whether it is a node's turn to count the copies of snapshots, and to drop its own."""
        return self.making_room[:1] == [n]

    def stop_making_room(self, n: int) -> None:
        """End a node's turn or its wait, if it has one."""
        if n in self.making_room:
            self.making_room.remove(n)
            self._control.changed()

    def take_out_for_compaction(self, n: int) -> None:
        """Disable a node that is in service, and let its worker compact it before it mounts it again."""
        self.compacting.add(n)  # first, because the worker starts as soon as the node is disabled
        if self.disconnected(n, Cause.COMPACTION):
            self.another_chance()
        else:  # its worker may be mounting it already
            self.end_compaction(n)

    def is_compacting(self, n: int) -> bool:
        """Return whether a node's compaction is wanted and can go on."""
        return n in self.compacting and n not in self.away

    def count_compaction_step(self, n: int) -> None:
        """Note the progress of a node's compaction."""
        self.compaction_steps[n] += 1

    def end_compaction(self, n: int) -> None:
        """Report that a node's compaction is over, or is no longer wanted."""
        self.compacting.discard(n)
        self.too_small_for.pop(n, None)
        self._control.changed()

    async def open_again(self, n: int) -> Volume:
        """Open the disk of a node that is out of service, and undo a flush that completed after its eviction.

        Only the node's resync worker, or the borrower of a lent node, may call this.
        Raises BadVolumeError, DeviceError, UnavailableError.
        """
        device = await self._idle_device(n)
        return await self._open(n, device, is_certain=self._is_certain(n))

    async def _idle_device(self, n: int) -> Device:
        """Return a node's device once its last step has ended."""
        device = self.devices[n]
        node = self._shared.nodes[n]
        if device is None:
            raise UnavailableError(f"node {n} is not there")
        while node.is_busy:
            one_tick = node.clock() + 1
            await suspended(Suspended(lambda: not node.is_busy, "what it began before it was given up", one_tick))
        self._prepare_queue(n, device)
        return device

    def _is_certain(self, n: int) -> bool:
        """Return whether the control state has the tid on a node's disk. A blank disk may have been replaced again."""
        return self._control.knows(n) and not self._control.state.nodes[n].blank

    async def _open(self, n: int, device: Device, *, is_certain: bool) -> Volume:
        tids = [state.durable_tid for state in self._control.now.nodes()]
        volume = await open_volume(
            device,
            n,
            waiting=self._shared.nodes[n],
            confirmed_tid=tids[n] if is_certain else max(tids),
            latest_tid=max(tids[n], deref(self._chains.volumes[n]).opened_tid) if is_certain else ANY_TID,
            before_undoing=self._require_own_flush,
        )
        volume.frees_leaks = self._chains.content is Content.ANY_TREE
        return volume

    async def mount_again(self, n: int) -> None:
        """Remount a node from its disk. It is in sync only once a session or a resync says so.

        A flush that completed after the node's eviction is undone. A new disk gets an empty root in memory, which
        becomes durable with the copy (P10). Raises BadVolumeError, DeviceError, UnavailableError.
        """
        was_away = n in self.away
        device = await self._idle_device(n)
        control = self._control
        is_known = control.knows(n)
        is_certain = self._is_certain(n)
        known_tid = control.now.node(n).durable_tid
        volume = await self._open(n, device, is_certain=is_certain)
        sequential = Sequential(self._chains, self._chains.content.repairs())
        root = await find_root(sequential, self._chains, volume, self.label)
        is_new = root is None
        if root is None:
            root = await self._new_root(sequential, n, volume)
        self._learn_type(n, root.inode.pfs_type)
        chain = await root_chain(self._chains, volume, root, self._pmp)
        self.successors.learn(root.mirror_tid, await replacements.recorded(chain, self._chains.content))
        if not is_new and (objection := self.successors.objection_to(volume)):
            raise UnavailableError(f"node {n}: {objection}")
        if (n in self.away and not was_away) or self.devices[n] is not device:
            raise UnavailableError(f"node {n} went away while it was mounted")
        has_forgotten = is_certain and root.mirror_tid < known_tid  # it lost a durable version: treat it as new
        self._leave_old_media_out()
        if not is_new and (not is_known or root.mirror_tid != known_tid):
            await self._heed_receipt(volume, root.mirror_tid)
        if not is_known:
            control.learn(n, chain.bref.mirror_tid, await read_promise(device))
        if is_new:
            chain.pmp = self._pmp  # a chain created below the super-root has no PFS until it is reloaded
            chain.flags |= ChainFlag.PFSBOUNDARY
        if is_new or has_forgotten:
            self._lose_media(n, volume)
        self._chains.volumes[n] = volume
        self._roots[n] = chain
        control.attempt(Action.RECONNECT, n)
        self._shared.reconnect(n)
        if not control.state.nodes[n].connected:  # another thread has just evicted it
            self._shared.disconnect(n)

    def _learn_type(self, n: int, pfs_type: int) -> None:
        if n in self._untyped and pfs_type in SOFT_TYPES:
            self.soft_types[n] = pfs_type
        self._untyped.discard(n)

    async def _require_own_flush(self, volume: Volume) -> None:
        """Raise DivergedError if a version that seems to be a late flush is the committed one of another history."""
        if self.label != LABEL:
            return
        history = await self._history_of(volume, volume.header.mirror_tid)
        if receipt := history.at_worst().receipt:
            self._compare(volume.hmp, history, strays=())
            latest_tid = max(state.volatile_tid for state in self._control.now.nodes())
            Evidence(committed=receipt.tid, witness=volume.hmp).require(latest_tid)

    async def _history_of(self, volume: Volume, tid: int) -> History:
        receipt = await read_receipt(volume)
        if isinstance(receipt, Unknown) and self._chains.content is Content.ANY_TREE:  # only a store has backups
            receipt = None
        return History.of(volume.header, tid, receipt)

    def _compare(self, node: int, history: History, strays: Collection[int]) -> None:
        """Raise DivergedError if a returning node has another history than the others have by now, or may have."""
        masters = self._control.setup.masters
        history = history._replace(is_master=node < masters)
        for other in self._roots.copy().keys() - {node, *self.soft_types}:
            tid = self._control.now.node(other).durable_tid
            if tid and self._control.knows(other):
                known = History.of(
                    self.root(other).volume.header, tid, self._receipts.get(other), is_master=other < masters
                )
                pair = {node: history, other: known}
                if in_doubt(pair):
                    raise UnavailableError(f"node {node}: {IN_DOUBT}")
                examine(pair, strays)
                if node in too_old(pair, strays):
                    raise refusal_as_too_old(node)

    async def _heed_receipt(self, volume: Volume, held_tid: int) -> None:
        """Add a late node's receipt to the evidence. Raises DivergedError if the others lack its write."""
        if self.label != LABEL:
            return
        node = volume.hmp
        history = await self._history_of(volume, held_tid)
        self._compare(node, history, strays=self.soft_types)
        receipt = self._receipts[node] = history.receipt
        tid = receipt.tid if receipt else 0
        if tid > self.evidence.committed:
            self.evidence = self.evidence._replace(committed=tid, witness=node)
        now = self._control.now
        if any(client.phase not in (Phase.IDLE, Phase.ELECT) for client in now.clients()):
            masters = now.nodes()[: self._control.setup.masters]
            Evidence(committed=tid, witness=node).require(max(master.volatile_tid for master in masters))

    def _prepare_queue(self, node: int, device: Device) -> None:
        """Let a mount see the disk behind a node's queue. Raises UnavailableError if a failed queue may not resume."""
        queue = queue_of(device)
        if queue is None:
            return
        if queue.problem is None:
            queue.drop_cache()
            return
        if not (self.resumes_queues and queue.may_resume()):
            raise UnavailableError(str(queue.problem))
        if queue.has_lost_writes:
            self._control.forget(node)
        queue.resume()

    def _leave_old_media_out(self) -> None:
        """Evict any replaced disk that was mounted before its successor was known."""
        for node, volume in enumerate(self._chains.volumes):
            if volume is not None and self.is_mounted(node) and self.successors.objection_to(volume):
                self.disconnected(node, Cause.BEHIND)

    async def _new_root(self, on: Sequential, node: int, volume: Volume) -> Root:
        """Create an empty PFS root with its own identity in a node's memory (L1425-1447).

        Raises UnavailableError if the disk has other PFSs, and so is not new, or if its type is unknown.
        """
        if await roots_of(on, self._chains, volume):
            raise UnavailableError(f"node {node} has no {shown(self.label)}")
        await make_root(on, self._chains, volume, self.blank_root(volume))
        return deref(await find_root(on, self._chains, volume, self.label))

    def blank_root(self, volume: Volume) -> InodeData:
        """Return the fields of a new PFS root for a node. Raises UnavailableError if its type is unknown."""
        node = volume.hmp
        if node in self._untyped:
            raise UnavailableError(f"node {node}: no node present can read whether it is a soft member")
        hard_type = PfsType.MASTER if node < self._control.setup.masters else PfsType.SLAVE
        return replace(self._inode, pfs_type=self.soft_types.get(node, hard_type), pfs_fsid=volume.header.volume_id)

    def may_be_a_soft_master(self, n: int) -> bool:
        """Return whether a node may have writes of its own."""
        return n in self._untyped or self.soft_types.get(n) == PfsType.SOFT_MASTER

    @contracts.require(lambda n, new: new.hmp == n, "the medium was opened for this node")
    @contracts.ensure(lambda self, n: not self._control.state.nodes[n].eligible, "a new medium takes no writes")
    @contracts.ensure(
        lambda self, n: n >= self._control.setup.masters or self._control.state.nodes[n].blank, "and has no vote"
    )
    def _lose_media(self, n: int, new: Volume) -> None:
        """Mark a node's disk as new. A master cannot vote until the replacement is recorded (P11).

        A second replacement before the first is filled is recorded too, since a record names the node's disk.
        """
        if n < self._control.setup.masters:
            before = self._chains.volumes[n]
            is_another = before is None or before.header.volume_id != new.header.volume_id
            is_lost = is_another or not self._control.state.nodes[n].blank
            if is_lost and not self._control.attempt(Action.LOSE_MEDIA, n):
                raise UnavailableError(f"node {n}: too many media were replaced")
        elif self._control.state.nodes[n].durable_tid:
            raise UnavailableError(f"node {n}: its medium was replaced while it was in use")
        self._enqueue(n, Cause.REPLACED, ROOT)

    def root(self, n: int) -> StoredChain:
        """Return the PFS root in a node's memory. Raises UnavailableError if the node is absent."""
        if n not in self._roots:
            raise UnavailableError(f"node {n} is not there")
        return own(self._roots[n])

    def stamped(self, n: int) -> None:
        """Take a node off the queue because a session found the last version there, unless it has read errors."""
        if n not in self.unreadable:
            self.queue.pop(n, None)
            self.causes.pop(n, None)

    def mark_in_sync(self, n: int, mended: Point | None) -> None:
        """Take a resynchronized node off the queue, unless it has read errors that the resync did not cover.

        mended: the point below which the resync checked every block, if any.
        """
        self.too_small_for.pop(n, None)
        unreadable_point = self.unreadable.get(n)
        if unreadable_point == mended:
            self.unreadable.pop(n, None)
            self.queue.pop(n, None)
            self.causes.pop(n, None)
        elif unreadable_point is not None:  # reported during the resync
            self.queue[n] = unreadable_point
            self.causes[n] = Cause.READ

    def _disable(self, n: int, cause: Cause) -> None:
        deref(self._chains.volumes[n]).fail(DisabledError(cause.value))
        self._enqueue(n, cause, ROOT)
        self._shared.disconnect(n)
