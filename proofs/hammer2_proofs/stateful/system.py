"""The store under test. Each public method is a rule: it acts on the real code, and checks the result."""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from functools import cache
from itertools import count
from random import Random
from typing import Final

from hammer2_cluster.api.cluster import Cluster
from hammer2_cluster.api.connection import Connection, peek
from hammer2_cluster.api.errors import (
    ClusterError,
    DamagedError,
    DivergedError,
    ExistsError,
    NoQuorumError,
    NoSpaceError,
    NotFoundError,
    StoreError,
    UnknownOutcomeError,
)
from hammer2_cluster.api.media import Devices
from hammer2_cluster.api.repair import NodeReport
from hammer2_cluster.core.retry import RetryPolicy
from hammer2_cluster.device.device import Device
from hammer2_cluster.device.faults import Fault, Kind
from hammer2_cluster.device.memory import MemoryDevice
from hammer2_cluster.filesystem.directory import UnavailableError
from hammer2_cluster.filesystem.fsck import problems_of
from hammer2_cluster.filesystem.replicas import identity
from hammer2_cluster.filesystem.view import View
from hammer2_cluster.local import Store
from hammer2_cluster.replication.failures import Cause
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.lineage import read_receipt
from hammer2_cluster.store.promises import EPOCH_BITS, read_promise
from hammer2_cluster.store.volume_header import NOTHING_CONFIRMED
from hammer2_proofs.stateful.clients import CLIENTS, Clients
from hammer2_proofs.stateful.disks import SIZE, Disk, PowerCut, Rack
from hammer2_proofs.stateful.model import Change, Contents, Model, require
from hammer2_spec.vocabulary import PfsType

Seen = dict[tuple[str, str], bytes | None]
"""Contents as read; None for a file reported as damaged."""
_MARKER_BYTES: Final = 8
_FAULTS: Final = {"write": Kind.WRITE_ERROR, "full": Kind.FULL, "read": Kind.READ_ERROR, "flip": Kind.CORRUPTION}
_SHORT_QUEUE: Final = 60
"""A stalled node overflows a queue of this length."""


def _data(number: int, size: int) -> bytes:
    return (b"<%06d>" % number).ljust(size, b".")


def _first_contents(crowded: bool) -> Contents:
    """Return a file with a block, one in its inode, and optionally enough for an indirect block in the directory."""
    return {("", "aa"): _data(0, 700), ("", "bb"): _data(1, 8)} | {("", f"{n}"): b"" for n in range(8 * crowded)}


@cache
def _images(masters: int, slaves: int, crowded: bool) -> tuple[bytes, ...]:
    devices, ids = [MemoryDevice(SIZE) for _ in range(masters + slaves)], count(1)
    Store.make(devices, [PfsType.MASTER] * masters + [PfsType.SLAVE] * slaves, lambda: next(ids).to_bytes(16, "big"))
    with Cluster(Connection(Devices(devices))) as cluster:
        for (_, name), data in _first_contents(crowded).items():
            cluster.put(name, data)
    return tuple(bytes(device.content) for device in devices)


def _read_all(view: View) -> Seen:
    seen: Seen = {}
    for label in (b"", *view.labels()):
        if label:
            seen[label.decode(), ""] = b""
        with suppress(DamagedError):
            sizes, damaged, _ = view.listing(label or None)
            for name in (*sizes, *damaged):
                key, content = (label.decode(), name.decode()), bytearray()
                seen[key] = None
                with suppress(DamagedError):
                    view.copy(name, content.extend, label or None)
                    seen[key] = bytes(content)
    return seen


def _alone(disk: Device) -> Seen:
    with suppress(DamagedError):
        return _read_all(View({0: peek(disk, NOTHING_CONFIRMED)}))
    return {}


def _shares_blocks(disk: Device) -> bool:
    """Return whether each version of a file is stored once, however many snapshots have it."""
    view = View({0: peek(disk, NOTHING_CONFIRMED)})
    files = [it[0] for root in view.roots.values() for it in at_once(view.replicas.children(root)).found.values()]
    return len({*map(identity, files)}) == len({file.data_off for file in files})


def _versions(disk: Device) -> frozenset[tuple[int, int]]:
    """Return the key and tid of every live file."""
    view = View({0: peek(disk, NOTHING_CONFIRMED)})
    files = at_once(view.replicas.children(view.live)).found
    return frozenset((key, copies[0].mirror_tid) for key, copies in files.items())


def _tid(disk: Device) -> int:
    return peek(disk, NOTHING_CONFIRMED).header.mirror_tid


def _brief(seen: Seen) -> dict[str, bytes | None]:
    return {"/".join(key): data and data[:_MARKER_BYTES] for key, data in seen.items()}


class System:
    """A store on simulated disks, beside its model. Node numbers wrap around."""

    def __init__(self, masters: int = 3, slaves: int = 0, seed: int = 0) -> None:
        """Start healthy. The seed decides schedules, torn writes, write queues (if even) and automatic resync."""
        crowded = seed % 4 == 3
        self._masters, self._nodes, self._majority = masters, range(masters + slaves), masters // 2 + 1
        self._chance: Final = Random(seed)  # noqa: S311 - reproducible, not secret
        self._backups: Final = dict(enumerate(_images(masters, slaves, crowded)))
        queue_chance = None if seed % 2 else Random(seed)  # noqa: S311 - reproducible, not secret
        self._rack: Final = Rack(tuple(self._backups.values()), queue_chance)
        self._model: Final = Model(_first_contents(crowded))
        self._connection: Final = Connection(self._rack, clients=1 + len(CLIENTS))
        self._connection.patience = RetryPolicy(again=False, ticks=10_000)
        self._cluster: Final = Cluster(self._connection, auto_resync=seed % 3 == 2)
        self._numbers: Final = count(2)
        self._clients: Clients | None = None
        self._rotted: Final[set[bytes]] = set()
        """The markers of files with a damaged copy."""
        self._doomed: Final[set[bytes]] = set()
        """Those whose last good copy a rule has destroyed."""
        self._has_edited = False
        self._is_restored = False
        """Whether a restored disk awaits a commit. Hiding the other nodes' evidence would void the guarantees."""
        self._is_disturbed = False
        """Whether anything has happened since the last restart that excuses a refusal."""

    # ---- lock and modify

    def change(self, kind: str, name: str, size: int = 700) -> None:
        """Call put, remove, snapshot or delete_snapshot of the API."""
        change = self._change(kind, name, size)
        must_work = self._must_work()
        self._model.begin(change)
        with self._powered():
            try:
                getattr(self._cluster, kind)(name, *[change.data] * (kind == "put"))
            except (NotFoundError, ExistsError):
                self._model.answered(change, succeeded=False)
            except PowerCut:
                self._model.unknown(change)
                raise
            except ClusterError as error:
                # A node that was evicted for its lag, while the others had a quorum, is one more failure.
                is_evicted = any(it.problem and not it.has_lost_writes for it in self._rack.queues)
                is_excused = isinstance(error, NoSpaceError) or (is_evicted and isinstance(error, UnknownOutcomeError))
                require(not must_work or is_excused, f"{kind} failed with a quorum: {error}")
                (self._model.unknown if isinstance(error, UnknownOutcomeError) else self._model.refused)(change)
            else:
                self._model.answered(change, succeeded=True)
                self._check_durable()
                self._is_restored = False

    def begin(self, kind: str, name: str, events: int, size: int = 700) -> None:
        """Let another client begin a change, and pause it after so many events."""
        self._concurrently(lambda clients: clients.modify(self._change(kind, name, size)), events)

    def lock(self, shared: bool, events: int = 30) -> None:
        """Let another client lock the root directory, and keep it."""
        self._concurrently(lambda clients: clients.lock(shared=shared), events)

    def unlock(self, cancel: bool = False) -> None:
        """Let the other clients release their locks and finish, or cancel them."""
        self._concurrently(lambda clients: clients.finish(cancel=cancel), 0)

    def read(self) -> None:
        """Read every file and snapshot. Nothing acknowledged is missing, and nothing refused is there (C97)."""
        must_work, is_calm = self._must_work(), not self._is_disturbed
        if self._present() < self._majority:
            require(not self._cluster.status().writable, "status says writable without a majority of the masters")
        kinds = {fault.kind for n in self._nodes for fault in self._rack.port(n).faults}
        with self._powered():
            try:
                seen = _read_all(self._connection.view())
            except UnavailableError as error:
                require(not must_work, f"a read failed with a quorum: {error}")
                self._connection.reset()
                return
            require(self._present() >= self._majority, "a read succeeded without a majority of the masters")
            if kinds & {Kind.READ_ERROR, Kind.CORRUPTION}:
                return  # a listing may be incomplete, and says so
            self._observe(seen, self._rotted)
            for key in (key for key, data in seen.items() if data is None and is_calm):
                held = {_alone(self._rack.disk(n)).get(key) for n in self._sound()}
                require(
                    any(it.get(key, b"") not in held for it in self._model.possible()), f"a good {key} was not read"
                )

    # ---- failures

    def fail(self, node: int, how: str, after: int = 0) -> None:
        """Make a disk go away ("gone"), or fail each "read" or "write", or be "full", after so many more calls."""
        if self._is_restored:
            return
        port = self._rack.port(node % len(self._nodes))
        if how == "gone":
            self._connection.reset()
            port.connected = False
            self.restart()
        else:
            port.faults.append(Fault(_FAULTS[how], after=after))

    def glitch(self, node: int, how: str, after: int = 0) -> None:
        """Make a single call fail as in ``fail``, or "flip" a bit of one read."""
        if not self._is_restored:
            self._rack.port(node % len(self._nodes)).faults.append(Fault(_FAULTS[how], times=1, after=after))

    def drop(self, node: int, stall: bool, events: int) -> None:
        """Stall a node, or cut its link for a moment, in the middle of whatever runs."""

        def strike(clients: Clients) -> None:
            if stall:
                clients.engine.runner.stalled.add(node % len(self._nodes))
            else:
                clients.engine.failures.disconnected(node % len(self._nodes), Cause.STALL)

        self._concurrently(strike, events)

    def cut_power(self, after: int) -> None:
        """Cut the power after so many more writes and syncs."""
        if not self._is_restored:
            self._rack.fuse = after

    def restart(self) -> None:
        """Lose all memory and the disks' caches, and open the store again."""
        for queue in self._rack.queues:
            queue.stop()
        self._connection.reset()
        self._rack.fuse, self._is_disturbed = None, False
        for n in self._nodes:
            self._rack.disk(n).lose_cache(self._chance)
        self._rack.repeated_promises = 0
        self._connection.reopen()

    def rot(self, name: str, nodes: int) -> None:
        """Damage a live file on the disks whose bits are set in ``nodes``."""
        self.restart()
        for marker in {it["", name][:_MARKER_BYTES] for it in self._model.possible() if ("", name) in it}:
            self._rotted.add(marker)
            for n in self._nodes:
                if nodes >> n & 1:
                    self._rack.disk(n).rot(marker)
        self._note_losses()

    def back_up(self, node: int) -> None:
        """Copy a disk's image."""
        self._backups[node % len(self._nodes)] = bytes(self._rack.disk(node % len(self._nodes)).stable.content)

    def restore(self, node: int) -> None:
        """Put a disk's backup in its place, while all nodes are present and another master is up to date."""
        self.heal()
        n, tids = node % len(self._nodes), [_tid(self._rack.disk(n)) for n in self._nodes]
        witnesses = [m for m in range(self._masters) if m != n and tids[m] == max(tids)]
        if n in self._backups and witnesses and all(tids) and _tid(MemoryDevice(SIZE, self._backups[n])):
            self._check_fork(n, witnesses)
            self._rack.port(n).below = Disk(self._rack, self._backups[n])
            self._is_restored = True
            self._note_losses()
            self.restart()

    # ---- repairs

    def heal(self) -> None:
        """End all failures of disks, and restart."""
        for port in map(self._rack.port, self._nodes):
            port.connected = True
            port.faults.clear()
        self.restart()

    def resync(self) -> None:
        """Call resync. Every node that it calls in sync passes fsck and holds everything (C90)."""
        self._repair(self._cluster.resync)

    def replace(self, node: int) -> None:
        """Call replace."""
        n = node % len(self._nodes)
        old, was_sound = self._rack.port(n), n in self._sound()
        self._repair(lambda: self._cluster.replace(n))
        if self._rack.port(n) is not old:
            self._backups.pop(n, None)
            if not was_sound:
                self._note_losses()

    def finish(self) -> None:
        """End all failures. The store must then become healthy, with all acknowledged data on every node (C80, C97)."""
        if self._is_disturbed:
            self.unlock()
        self.read()
        self.heal()
        self._check_reports(reports := self._cluster.resync())
        self._observe(seen := _read_all(self._connection.view()), self._doomed)
        if lost := {(label, "" if label else name) for (label, name), data in seen.items() if data is None}:
            require(len({_tid(self._rack.disk(n)) for n in self._nodes}) == 1, "a lost file blocks the resync")
            for label, name in sorted(lost):
                self.change("delete_snapshot" if label else "remove", label or name)
            self._check_reports(reports := self._cluster.resync())
        require(all(it.in_step for it in reports), f"resync failed: {[it.why for it in reports]}")
        trees = {_versions(self._rack.disk(n)) for n in self._nodes}
        require(len(trees) == 1, "nodes in sync differ in the versions of their files")
        status = self._cluster.status()
        require(all(it.problem in ("", "it is full") for it in status.nodes), f"unhealthy after resync: {status}")

    def close(self) -> None:
        """Release everything."""
        self._rack.fuse = None
        self._cluster.close()

    # ---- checks

    def _change(self, kind: str, name: str, size: int) -> Change:
        number = next(self._numbers)
        self._has_edited |= kind in ("rename", "overwrite")
        return Change(number, kind, name, _data(number, size))

    @contextmanager
    def _powered(self) -> Iterator[None]:
        try:
            yield
        except PowerCut:
            self.restart()

    def _concurrently(self, act: Callable[[Clients], None], events: int) -> None:
        if self._is_restored:
            return
        self._is_disturbed = True
        with self._powered(), suppress(UnavailableError):
            engine = self._connection.engine
            if self._clients is None or self._clients.engine is not engine:
                self._clients = Clients(engine, self._model, self._chance)
                for node in engine.runner.nodes if self._chance.random() < 0.25 else ():
                    node.limit = _SHORT_QUEUE
            self._rack.meanwhile = self._clients.interleave
            try:
                act(self._clients)
                self._clients.advance(events)
            finally:
                self._rack.meanwhile = lambda: None

    def _present(self) -> int:
        return sum(self._rack.port(n).connected for n in range(self._masters))

    def _sound(self) -> list[int]:
        return [n for n in self._nodes if self._rack.port(n).connected and not self._rack.port(n).faults]

    def _must_work(self) -> bool:
        """Return whether a majority of the masters is sound, and one of them has the newest version."""
        tids = {n: _tid(self._rack.disk(n)) for n in range(self._masters)}
        sound = [tids[n] for n in self._sound() if tids.get(n)]
        is_flaky = any(self._rack.port(n).faults for n in tids) and len({*tids.values()}) > 1
        return not (self._is_disturbed or is_flaky) and len(sound) >= self._majority

    def _observe(self, seen: Seen, may_be_damaged: set[bytes]) -> None:
        def matches(contents: Contents) -> bool:
            return contents.keys() == seen.keys() and all(
                seen[key] == data or (seen[key] is None and data[:_MARKER_BYTES] in may_be_damaged)
                for key, data in contents.items()
            )

        self._model.observed(matches, _brief(seen))

    def _note_losses(self) -> None:
        held = {data[:_MARKER_BYTES] for n in self._nodes for data in _alone(self._rack.disk(n)).values() if data}
        self._doomed.update(self._rotted - held)

    def _check_durable(self) -> None:
        """Check that an acknowledged write and its session's promise are synced on a majority of the masters."""
        state, _, tids = self._connection.engine.control.now
        tid, synced = tids[state.clients[0].tid], [self._rack.disk(n).stable for n in range(self._masters)]
        require(sum(_tid(it) >= tid for it in synced) >= self._majority, "acknowledged, and synced on no majority")
        promises = sum(at_once(read_promise(it)) >= tid >> EPOCH_BITS for it in synced)
        require(promises >= self._majority, "acknowledged, and promised durably by no majority")
        if not self._is_disturbed and len(self._sound()) == len(self._nodes):
            require(not self._rack.repeated_promises, "a node has promised the same epoch twice")

    def _repair(self, repair: Callable[[], list[NodeReport]]) -> None:
        with self._powered(), suppress(UnavailableError, StoreError):
            self._check_reports(repair())
            self._is_restored = False

    def _check_reports(self, reports: list[NodeReport]) -> None:
        for n in (it.node for it in reports if it.in_step):
            disk = self._rack.disk(n).stable
            require(not (problems := at_once(problems_of(disk))), f"node {n} is called in sync and has {problems}")
            self._observe(_alone(disk), set())

            require(self._rotted or self._has_edited or _shares_blocks(disk), f"node {n} holds a file twice")

    def _check_fork(self, n: int, witnesses: list[int]) -> None:
        """On copies: write without the up-to-date masters after a restore. On their return, refuse or lose nothing."""
        disks = [MemoryDevice(SIZE, self._backups[m] if m == n else self._rack.disk(m).content) for m in self._nodes]
        witness = disks[witnesses[0]]
        receipt, before = at_once(read_receipt(peek(witness, NOTHING_CONFIRMED))), _alone(witness)
        if receipt is None or receipt.tid != _tid(witness) or not receipt.nodes >> witnesses[0] & 1 or self._rotted:
            return
        with suppress(NoQuorumError, NoSpaceError, DivergedError):
            with Cluster(Connection(Devices([None if m in witnesses else it for m, it in enumerate(disks)]))) as fork:
                fork.put("fork", b"")
            with closing(Connection(Devices(disks))) as whole:
                require(_read_all(whole.view()) == before | {("", "fork"): b""}, "two histories went unnoticed")
