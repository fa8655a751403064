"""The rules that use the store through its API, and check each answer against the model."""

import io
import math
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

import hammer2_cluster
from hammer2_cluster.api.cluster import Cluster
from hammer2_cluster.api.connection import Connection
from hammer2_cluster.api.errors import (
    ClusterError,
    DamagedError,
    ExistsError,
    NoSpaceError,
    NotFoundError,
    UnknownOutcomeError,
)
from hammer2_cluster.api.health import Status
from hammer2_cluster.core import host
from hammer2_cluster.device.faults import Kind
from hammer2_cluster.replication.failures import Cause
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.promises import EPOCH_BITS, read_promise
from hammer2_proofs.stateful.clients import Clients
from hammer2_proofs.stateful.contents import MARKER_BYTES, Seen, alone, data_of, read_all, tid_of
from hammer2_proofs.stateful.drives import SIZE
from hammer2_proofs.stateful.model import READ, Change, require
from hammer2_proofs.stateful.run import Run
from hammer2_spec.protocol.state import SEQUENCES, Phase

_LARGE_FILE_BYTES: Final = 40 << 16
_SHORT_QUEUE: Final = 60
"""A stalled node overflows a queue of steps of this length."""


class Operations(Run):
    """Changes, reads and locks."""

    _clients: Clients | None = None

    def _change(self, kind: str, name: str, size: int) -> Change:
        number = next(self._numbers)
        self._has_edited |= kind in ("rename", "overwrite")
        return Change(
            number,
            kind,
            name,
            data_of(number, _LARGE_FILE_BYTES if self._size > SIZE and size > 1024 and kind == "put" else size),
        )

    def change(self, kind: str, name: str, size: int = 700, client: int = 0) -> None:
        """Call put, remove, snapshot or delete_snapshot, and wait for the answer."""
        self._request(client, self._change(kind, name, size), math.inf)

    def start(self, client: int, kind: str, name: str, size: int, wait: float, timeout: float | None = None) -> None:
        """Make such a call, or "get", with a timeout in a further thread, and go on after ``wait`` seconds."""
        if kind == "get":
            self._download(client, name, 0, wait, timeout)
        else:
            self._request(client, self._change(kind, name, size), wait, timeout)

    def burst(self, client: int, size: int, wait: float) -> None:
        """Let three threads of one client put at once, so that two of them share a commit."""
        for name, seconds in (("cc", 0), ("aa", 0), ("bb", wait)):
            self._request(client, self._change("put", name, size), seconds)

    def churn(self, client: int) -> None:
        """Put so often in a row that the session must renumber its tids."""
        for _ in range(SEQUENCES + 2):
            if self._request(client, self._change("put", "cc", 8), math.inf) != [True]:
                break

    def _request(self, client: int, change: Change, wait: float, timeout: float | None = None) -> list[bool]:
        """Start a change. The list that is returned will hold whether it was acknowledged, unless space was short."""
        must_work, outcome = timeout is None and self._must_work(), []

        def perform(connection: Connection, cluster: Cluster) -> None:
            try:
                getattr(cluster, change.kind)(change.name, *[change.data] * (change.kind == "put"), timeout=timeout)
            except (NotFoundError, ExistsError):
                self._model.answered(change, succeeded=False)
            except ClusterError as error:
                if not isinstance(error, NoSpaceError):
                    outcome.append(False)
                    self._require_excuse(must_work, f"{change.kind} failed with a quorum", error, connection)
                (self._model.unknown if isinstance(error, UnknownOutcomeError) else self._model.refused)(change)
            else:
                self._model.answered(change, succeeded=True)
                outcome.append(True)
                self._check_durable(connection)
                self._is_restored = False

        self._call(client, perform, change, wait)
        return outcome

    def _require_excuse(self, must_work: bool, what: str, error: ClusterError, connection: Connection) -> None:
        # A node that was evicted for its lag, while the others had a quorum, is one more failure.
        queues = connection.nodes.queues.values()
        is_evicted = isinstance(error, UnknownOutcomeError) and any(
            it.problem and not it.has_lost_writes for it in queues
        )
        require(not (must_work and self._must_work()) or is_evicted, f"{what}: {error}")

    def download(self, client: int, name: str, pause: float, wait: float) -> None:
        """Read a file into a consumer that takes ``pause`` seconds for each piece, and go on after ``wait``."""
        self._download(client, name, pause, wait, None)

    def _download(self, client: int, name: str, pause: float, wait: float, timeout: float | None) -> None:
        read, must_work = Change(next(self._numbers), READ, name, b""), timeout is None and self._must_work()

        def perform(connection: Connection, cluster: Cluster) -> None:
            seen, target = Seen({}, set()), io.BytesIO()
            try:
                cluster.download(name, target, timeout=timeout, progress=lambda _: host.current().sleep(pause))
                seen.files["", name] = target.getvalue()
            except NotFoundError:
                pass
            except DamagedError:
                seen.incomplete.add("")
            except ClusterError as error:
                self._require_excuse(must_work and not pause, "a get failed with a quorum", error, connection)
                self._model.unknown(read)
                return
            self._model.returned(read, partial(seen.matches, self._may_be_unreadable), seen)

        self._call(client, perform, read, wait)

    def _may_be_unreadable(self, marker: bytes) -> bool:
        kinds = {fault.kind for drive in self.site.drives.all() for fault in drive.faults}
        is_flaky = self._has_had_read_faults
        return marker in self._rotted or bool(is_flaky or self._worn or kinds & {Kind.READ_ERROR, Kind.CORRUPTION})

    def read(self, client: int = 0) -> None:
        """Read every file and snapshot. Nothing acknowledged is missing, and nothing refused is there (C97)."""
        read, must_work = Change(next(self._numbers), READ, "", b""), self._must_work()
        if self._present() < self._majority and (status := self._status(client)):
            require(not status.writable, "status says writable without a majority of the masters")

        def perform(connection: Connection, cluster: Cluster) -> None:
            try:
                seen = cluster._read(None, read_all)  # noqa: SLF001 - the API reads one file at a time
            except ClusterError as error:
                is_damage = isinstance(error, DamagedError) and self._may_be_unreadable(b"")
                self._require_excuse(must_work and not is_damage, "a read failed with a quorum", error, connection)
                self._model.unknown(read)
                return
            require(self._present() >= self._majority, "a read succeeded without a majority of the masters")
            require(not seen.incomplete or self._may_be_unreadable(b""), "sound directories are called damaged")
            self._model.returned(read, partial(seen.matches, self._may_be_unreadable), seen)
            is_whole = not any(it.problem for it in connection.nodes.queues.values())  # an evicted node lends no block
            if must_work and is_whole and len(self._calls) == 1 and not self._may_be_unreadable(b""):
                self._check_damage_is_real(seen)

        self._call(client, perform, read)

    def _check_damage_is_real(self, seen: Seen) -> None:
        for key in (key for key, data in seen.files.items() if data is None):
            held = {alone(self._disk(n)).files.get(key) for n in self._sound()}
            # A repair in the background may have made a copy since, but only from another good one.
            require(any(it.get(key, b"") not in held for it in self._model.possible()), f"a good {key} was not read")

    def _status(self, client: int) -> Status | None:
        """Return the status that a monitor on a client's machine sees, or None if the power fails."""
        client %= self.site.client_count

        def look() -> Status:
            with suppress(hammer2_cluster.StoreError):  # no image is left
                return hammer2_cluster.status(self.site.directory(client))
            return Status(False, False, [])

        status = self.site.perform(look, client)
        self._pass(0)
        return status

    def status(self, client: int = 0) -> None:
        """Ask another client for the status between two puts. If these agree, the status agrees with them."""
        self._end_calls()
        faults = [fault for drive in self.site.drives.all() for fault in drive.faults]
        is_steady = all(it.times > 1 and not it.after and it.kind is not Kind.READ_ERROR for it in faults)
        is_calm = not (self._is_disturbed or self._has_network_faults() or self._worn or self.site.drives.fuse)
        first = self._request(client, self._change("put", "cc", 8), math.inf)
        self._pass(0.1)
        status = self._status(client + 1)
        second = self._request(client, self._change("put", "cc", 8), math.inf)
        if is_steady and is_calm and status and first and first == second and not self.site.old_nodes:
            is_full = any(node.free < self._size // 4 for node in status.nodes if node.tid)
            require(status.writable == first[0] or is_full, f"puts {'work' if first[0] else 'fail'}, but {status}")

    def idle(self, seconds: float) -> None:
        """Let time pass."""
        self._pass(seconds)

    # ---- clients inside one engine, which can be paused between two steps of an operation

    def begin(self, kind: str, name: str, events: int, size: int = 700) -> None:
        """Let another client of the first cluster's engine begin a change, and pause it after so many events."""
        if self._model.undecided < 4:
            self._concurrently(lambda clients: clients.modify(self._change(kind, name, size)), events)

    def lock(self, shared: bool, events: int = 30) -> None:
        """Let such a client lock the root directory, and keep it."""
        self._concurrently(lambda clients: clients.lock(shared=shared), events)

    def unlock(self, cancel: bool = False) -> None:
        """Let these clients release their locks and finish, or cancel them."""
        self._concurrently(lambda clients: clients.finish(cancel=cancel), 0)

    def drop(self, node: int, stall: bool, events: int) -> None:
        """Stall a node's steps, or take it out of service for a moment, in the middle of whatever they do."""

        def strike(clients: Clients) -> None:
            if stall:
                clients.engine.runner.stalled.add(node % len(self._nodes))
            else:
                clients.engine.failures.disconnected(node % len(self._nodes), Cause.STALL)

        self._concurrently(strike, events)

    def _concurrently(self, act: Callable[[Clients], None], events: int) -> None:
        def perform(connection: Connection, cluster: Cluster) -> None:
            def work(_: object) -> None:
                engine = connection.engine
                if self._clients is None or self._clients.engine is not engine:
                    self._clients = Clients(engine, self._model, self._chance)
                    for node in engine.runner.nodes if self._chance.random() < 0.25 else ():
                        node.limit = _SHORT_QUEUE
                act(self._clients)
                self._clients.advance(events)

            with suppress(ClusterError):
                cluster._run(None, work)  # noqa: SLF001 - the API has no such clients

        if not self._is_restored:
            self._is_disturbed = True
            self._call(0, perform)

    # ---- durability

    def _check_durable(self, connection: Connection) -> None:
        """Check that the session's last write and its promise are synced on a majority of the masters."""
        engine = connection.nodes.engine
        if engine is None or len(self._calls) > 1 or self._worn:
            return
        state, _, tids = engine.control.now
        if state.clients[0].phase is Phase.READY:
            tid, disks = tids[state.clients[0].tid], [self._disk(n) for n in range(self._masters)]
            require(sum(tid_of(it) >= tid for it in disks) >= self._majority, "acknowledged, and synced on no majority")
            promises = sum(at_once(read_promise(it)) >= tid >> EPOCH_BITS for it in disks)
            require(promises >= self._majority, "acknowledged, and promised durably by no majority")
            self._has_lost_media = False
        if not self._is_disturbed and len(self._sound()) == len(self._nodes):
            promised = [self.site.drive(n).promises for n in self._nodes]
            require(all(len({*it}) == len(it) for it in promised), "a node has promised the same epoch twice")

    def _note_losses(self) -> None:
        if not self._rotted:
            return
        held = {data[:MARKER_BYTES] for n in self._nodes for data in alone(self._disk(n)).files.values() if data}
        self._doomed.update(self._rotted - held)
