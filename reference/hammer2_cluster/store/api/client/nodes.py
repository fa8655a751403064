"""The nodes of one client: it opens, probes, locks and mounts them, and it alone decides to go on without one."""

import math
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import ExitStack, contextmanager
from enum import Enum, auto
from functools import partial
from typing import Final

from hammer2_cluster.core import contracts, host, timing
from hammer2_cluster.core.deadline import always, pause
from hammer2_cluster.core.errors import TimedOutError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.device import queued
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.node_state import NodeState
from hammer2_cluster.storage.device.queued import QueuedDevice
from hammer2_cluster.storage.tree.members import NOT_THERE, OF_ANOTHER_STORE, Members
from hammer2_cluster.store.api.monitoring.roles import read_roles
from hammer2_cluster.store.api.storage.media import Media, Opened
from hammer2_cluster.store.api.storage.records import ClientReceipt
from hammer2_cluster.store.network.locks import NodeLocks
from hammer2_cluster.store.network.read_ahead import Lookup, ReadAhead
from hammer2_models.replication.participation import Member, may_go_on_without
from hammer2_models.replication.protocol.state import majority
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import MAXCLUSTER


class Mode(Enum):
    """How an operation treats the nodes."""

    USUAL = auto()
    """Use the caches and queues, and evict a late node if a majority keeps up."""
    HEALING = auto()
    """The same, but a node with a full queue sets the pace for as long as it answers: it may be a copy's target."""
    REWRITING = auto()
    """Bypass the caches and queues, to see the result of each write. Evict a late node if a majority keeps up."""
    PATIENT = auto()
    """Bypass the caches and queues, and give every node its full time."""


class NodeSet:
    """The open nodes of a store, and the engine on them. One thread uses it at a time.

    The state has three levels, each built on demand from the one before: the open devices, the members that their
    headers name, and the engine. The upper two are caches. ``begin`` drops them if another client may have written,
    because the engine would otherwise serve an old version and allocate blocks that are in use.
    """

    def __init__(self, media: Media, semantics: Semantics, *, read_only: bool, clients: int) -> None:
        """Start closed."""
        self.media: Final = media
        self.receipt: Final = ClientReceipt(media)
        self.mode = Mode.USUAL
        self.queues: Mapping[int, QueuedDevice] = {}
        """It is replaced and never changed, so any thread may read it."""
        self.engine: Engine[Inline] | None = None
        self.has_soft_members = False
        """Whether any mount has shown one, present or not. Any thread may read it."""
        self._new_engine: Final = partial(
            Engine, clients=clients, semantics=semantics, must_settle=not read_only, manages_queues=False
        )
        self._stack: ExitStack | None = None
        """Not None from the beginning of ``open`` until the media are released."""
        self._opened: Opened | None = None
        self._locks = NodeLocks({})
        self._read_ahead: Final = ReadAhead()
        self._members: Members | None = None
        self._masters: int | None = None
        """Their number, once it is known."""
        self._probes: Final[dict[int, Future[object]]] = {}
        self._settings: dict[int, Hashable] = {}
        """The settings with which each node was opened."""
        self._followed_at = -math.inf
        self._relied_on: Final[list[int]] = []

    # ---- opening and closing

    def open(self) -> None:
        """Open and lock all media, anew if they are open. Raises StoreError."""
        self.close()
        self._followed_at = host.now()
        self._settings = self.media.settings() or {}
        self._stack = ExitStack()
        self._opened = self._stack.enter_context(self.media.open())
        self._adopt_queues()

    def reopen(self, nodes: Collection[int], *, patient: bool = False) -> None:
        """Open some nodes again. The others stay open, and with them the frozen views of running downloads."""
        self.readmit(())
        self.unlock()
        for node in self.queues.keys() & nodes:
            self.queues[node].drain()
        settings = self.media.settings() or self._settings
        for node in nodes:
            self._probes.pop(node, None)
            self._settings[node] = settings.get(node)
        patient = patient or self.mode is Mode.PATIENT
        if not (self.is_open and always(lambda: self.media.reopen(nodes, patient=patient), self._adopt_queues)):
            self.open()

    @property
    def is_open(self) -> bool:
        """Whether the media are open."""
        return self._opened is not None

    def _adopt_queues(self) -> None:
        queues = deref(self._opened).queues()
        for node, queue in queues.items():
            queue.is_spare = partial(self._is_dispensable, node)
        self._locks = NodeLocks(queues)
        for node, remote in self._locks.remote.items():
            remote.is_needed = partial(self._is_needed, node)
        self.queues = queues
        self.set_mode(self.mode)

    def close(self) -> None:
        """Let the nodes write their queues, and release the media."""
        always(self.flush, self.release_media)

    def flush(self) -> None:
        """Drop the engine and the locks, and let the nodes write their queues until the deadline."""
        self.unmount()
        self.unlock()
        try:
            self.settle()
        except TimedOutError as error:
            for queue in self.queues.values():
                if queue.backlog:
                    queue.evict(str(error))

    @contracts.ensure(lambda self: not self.queues and not self.is_open)
    def release_media(self) -> None:
        """Close the media at once."""
        self._opened = None
        self._members = None
        self.queues = {}
        self._locks = NodeLocks({})
        self._probes.clear()
        if self._stack is not None:
            always(self._stack.close, self.media.release)
            self._stack = None

    # ---- an operation

    def begin(self, mode: Mode) -> None:
        """Lock the remote nodes. The engine is dropped if another client has written, or if the nodes have changed."""
        self.set_mode(mode)
        if changed := self._follow():
            self.reopen(changed)
        elif returned := [node for node in self.queues if self._has_returned(node)]:
            self.readmit(returned)
        elif self.has_remote_nodes and not self._keep_locks():
            self.readmit(())

    def unlock(self) -> None:
        """Release the remote nodes."""
        self._locks.release()

    def set_mode(self, mode: Mode) -> None:
        """Change how the running operation treats the nodes."""
        self.mode = mode
        for queue in self.queues.values():
            queue.writes_through = mode in (Mode.REWRITING, Mode.PATIENT)

    @property
    def has_remote_nodes(self) -> bool:
        """Whether some nodes are served, so that other clients may use them between two operations."""
        return bool(self._locks.remote)

    def _follow(self) -> set[int]:
        """Return the nodes to open again. While all nodes are up, look only now and then."""
        if host.now() > self._followed_at + timing.FOLLOW_SECONDS:
            self._followed_at = host.now()
            return self.changed() | self.media.postponed()
        return self.changed() if self.failed() or self.missing() else set()

    def changed(self) -> set[int]:
        """Return the nodes for which the store now names other addresses, keys or images."""
        settings = self.media.settings()
        if settings is None:
            return set()
        return {
            node for node in settings.keys() | self._settings.keys() if settings.get(node) != self._settings.get(node)
        }

    def missing(self) -> set[int]:
        """Return the nodes that could not be opened."""
        return {node for node, device in enumerate(self._opened.devices if self._opened else ()) if device is None}

    def failed(self) -> set[int]:
        """Return the open nodes that are not up."""
        return {node for node, queue in self.queues.items() if queue.problem}

    def away(self) -> set[int]:
        """Return the soft members that the engine cannot reach, which is no fault."""
        if self.engine is None or not self.engine.soft_types:
            return set()
        return self.media.unreachable(self._all_devices()) & self.engine.soft_types.keys()

    def unmountable_masters(self) -> set[int]:
        """Return the masters that answer, and that the last mount has left out."""
        answering = {node for node, device in enumerate(self._all_devices()) if device is not None} - self.failed()
        if (engine := self.engine) is None:
            return answering
        return {node for node in answering if node < engine.control.setup.masters and engine.trouble[node]}

    def _all_devices(self) -> list[Device | None]:
        return self._members.devices if self._members else []

    def _has_returned(self, node: int) -> bool:
        """Probe a failed node in the background, and return whether it has answered."""
        queue = self.queues[node]
        if (probe := self._probes.get(node)) is None:
            if not queue.may_resume():
                return False
            if queue.state is NodeState.LOCKED_OUT:  # its refusal was an answer
                return True
            remote = self._locks.remote.get(node)
            self._probes[node] = queue.call(remote.hello if remote else lambda: at_once(queue.below.sync()))
            return False
        return probe.done() and self._probes.pop(node).exception() is None and queue.problem is not None

    def _keep_locks(self) -> bool:
        """Lock the remote nodes again, and return whether the engine is still valid."""
        if (engine := self.engine) is None:
            return False
        for node in self._locks.remote:
            queue = self.queues[node]
            is_overfull = queue.backlog > queue.limit + queued.BATCH_BYTES  # writers stop earlier; readers add locks
            if is_overfull and self._can_do_without(node):
                queue.evict("it lags behind the other nodes")
        setup = engine.control.setup
        mounted = {node for node in range(setup.masters) if engine.failures.is_mounted(node)}
        return self._locks.keep(mounted - self.failed(), majority(setup), patient=self.mode is Mode.PATIENT)

    # ---- mounting

    def members(self, lookup: Lookup | None = None) -> Members:
        """Return the nodes that belong to the store, after locking the remote ones. Raises ClusterError.

        lookup: a file to read ahead with the headers, if those are not known.
        """
        if self._opened is None:
            self.open()
        if self._members is None:
            opened = deref(self._opened)
            self.receipt.load()
            for node in self._locks.take(self._is_majority, patient=self.mode is Mode.PATIENT):
                self.queues[node].evict("it does not answer")
            if self.mode in (Mode.USUAL, Mode.HEALING):
                self._read_ahead.run({node: self.queues[node] for node in self._locks.remote}, lookup)
            members = opened.members()
            self.media.require_same_store(members)
            self._members = members
        return self._members

    def _is_majority(self, locked: Collection[int], waited: float) -> bool:
        """Return whether most masters are locked or local. Until a disk has told their number, every node counts."""
        devices = deref(self._opened).devices
        local = [node for node, device in enumerate(devices) if device is not None and not self.is_remote(node)]
        if self._masters is None and locked and (local or 2 * len(locked) <= len(devices)):
            readable = [*local, *locked] if waited > timing.STRAGGLER_SECONDS else local  # round trips are dear
            if roles := read_roles(devices[node] for node in readable):
                self._masters = roles.masters
        masters = self._masters or len(devices)
        return 2 * sum(node < masters for node in (*local, *locked)) > masters

    def device_alone(self, node: int) -> tuple[Device | None, str]:
        """Return a member's device, or else why it takes no part. For a local image, no other node is asked."""
        if self._opened is None:
            self.open()
        if self._members is not None or node in self._locks.remote:
            members = self.members()
        else:
            devices, trouble = deref(self._opened)
            members = Opened(
                [device if slot == node else None for slot, device in enumerate(devices)], trouble
            ).members()
            known_id = self.media.cluster_id  # one image alone must not decide which store this is
            if any(found and known_id not in (None, found.newest.clid) for found in members.found):
                return None, OF_ANOTHER_STORE
        if node >= len(members.devices):
            return None, NOT_THERE
        return None if members.trouble[node] else members.devices[node], members.trouble[node]

    def try_again(self, node: int) -> None:
        """Open or readmit one node, if it is out."""
        if node in self.failed() | self.missing() | self._unrecognized() | self.changed():
            self.retry([node])

    def await_lock(self, node: int) -> None:
        """Wait while another client has a served node. ``members`` is content with a majority of the masters."""
        give_up_at = host.now() + timing.BUSY_SECONDS
        while self.members().trouble[node] and self.queues[node].state is NodeState.LOCKED_OUT:
            if host.now() > give_up_at:
                return
            pause(timing.POLL_SECONDS)
            self.readmit([node])

    def is_remote(self, node: int) -> bool:
        """Return whether a node is served."""
        return node in self._locks.remote

    def devices(self) -> list[Device | None]:
        """Return the device of each node, or None if the node takes no part."""
        return [None if cause else device for device, _, cause in zip(*self.members(), strict=True)]

    def mount(self) -> Engine[Inline]:
        """Return the engine, started if necessary. Raises QuorumLostError, DivergedError."""
        if self.engine is None:
            devices = self.devices()
            self.engine = self._new_engine(
                Inline(len(devices)), devices, trouble=self.members().trouble, acknowledged=self.receipt.tid
            )
            if self.engine.is_wholly_restored:
                self.receipt.give_up()
            self._masters = self.engine.control.setup.masters
            self.has_soft_members |= bool(self.engine.soft_types)
        return self.engine

    @contracts.ensure(lambda self: self.engine is None)
    def unmount(self, only_cache_of: int | None = None) -> None:
        """Drop the engine and the cached blocks, as a crash would. A soft write outdates no other cache."""
        if (engine := self.engine) is not None:
            engine.fence()
            self.engine = None
            engine.close()
        for node, queue in self.queues.items():
            if only_cache_of in (None, node):
                queue.drop_cache()

    def readmit(self, nodes: Iterable[int]) -> None:
        """Let the next mount read all headers again, and try these nodes although they have failed."""
        self._members = None
        self.unmount()
        for node in nodes:
            if node in self.queues:  # the only image of a store has none
                self.queues[node].resume()

    def readmit_all(self, but: Collection[int] = ()) -> bool:
        """Let the next mount try every node that may answer now. Return False if that would change nothing."""
        unopened = self.missing() - self.media.unreachable(self._opened.devices if self._opened else ())
        stale = self.changed() | self.media.postponed() | unopened
        if stale:
            self.reopen(stale, patient=True)
        if left_out := (self.failed() | self._unrecognized()).difference(but):
            self.readmit(left_out)
        return bool(stale or left_out)

    def _unrecognized(self) -> set[int]:
        """Return the open nodes that were not found to be members, for example because no header could be read."""
        if self._members is None:
            return set()
        devices, _, trouble = self._members
        return {node for node, device in enumerate(devices) if device is not None and trouble[node]}

    def retry(self, nodes: Collection[int] | None = None) -> None:
        """For a repair: mount anew, and try these nodes again if they are out; by default all."""
        stale = self.missing() | self.media.replaced()
        if stale := self.changed() | {node for node in stale if nodes is None or node in nodes}:
            self.reopen(stale)
        self.readmit(node for node in self.failed() if nodes is None or node in nodes)

    def readmit_evicted(self) -> None:
        """For a repair: mount anew if a node is out only for being slow, or because another client had its lock."""
        if evicted := [
            node for node, queue in self.queues.items() if queue.state in (NodeState.EVICTED, NodeState.LOCKED_OUT)
        ]:
            self.readmit(evicted)

    # ---- eviction

    def _is_dispensable(self, node: int) -> bool:
        """Decide whether to go on without a node that is late."""
        if self.mode is Mode.PATIENT:
            return False
        is_copying = self.mode is Mode.HEALING and self.engine is not None
        if is_copying and self.queues[node].silent_seconds < timing.LATE_SECONDS:
            return False
        return self._can_do_without(node)

    @contextmanager
    def relying_on(self, node: int) -> Iterator[None]:
        """Try one node again if it is out, and give it its full time, although a majority could do without it."""
        self.try_again(node)
        self._relied_on.append(node)
        try:
            yield
        finally:
            self._relied_on.remove(node)

    def _can_do_without(self, node: int) -> bool:
        if node in self._relied_on:
            return False
        if self.engine is not None:
            return self.engine.can_do_without(node)
        # The versions are unknown before a mount. If the others prove too few, the connection tries again patiently.
        up = self.queues.keys() - self.failed()
        members = tuple(Member(takes_writes=number in up) for number in range(MAXCLUSTER))
        return self._masters is not None and may_go_on_without(members, self._masters, node)

    def _is_needed(self, node: int) -> bool:
        """Decide whether to go on waiting for a node that may be busy with a sync. Any thread may call this."""
        queues = self.queues
        members = [Member(takes_writes=False)] * MAXCLUSTER
        for number, queue in queues.items():
            takes_writes = queue.state in (NodeState.UP, NodeState.LOCKED_OUT)
            members[number] = Member(takes_writes=takes_writes, keeps_up=queue.silent_seconds < timing.LATE_SECONDS)
        masters = self._masters or len(queues)
        return node < masters and not may_go_on_without(tuple(members), masters, node)

    def drain(self) -> None:
        """Let lagging nodes write their queues, unless they are late. Any thread may call this."""
        for queue in self.queues.values():
            queue.drain()

    def settle(self) -> None:
        """Let lagging nodes write their queues, and evict those that make no progress."""
        for queue in self.queues.values():
            seconds = timing.LATE_SECONDS if queue.problem else self.media.timeouts.answer
            if not queue.drain(seconds):
                queue.evict(f"did not answer within {seconds:g} s")

    def busy_images(self) -> dict[int, QueuedDevice]:
        """Return the queues of the local images that have work left. Any thread may call this."""
        return {node: queue for node, queue in self.queues.items() if queue.backlog and node not in self._locks.remote}

    def evict_slow_images(self) -> set[int]:
        """Evict and return the local images that stay busy. Mounting one would hold up every caller."""
        slow = set()
        for node, queue in self.busy_images().items():
            if queue.problem or (not queue.drain(timing.COPY_SLICE_SECONDS) and self._can_do_without(node)):
                queue.evict("it is too slow")
                slow.add(node)
        return slow
