"""The rules that use the store through its API, and check each answer against the model.

A *rule* is a method that a simulated program can call; ``System`` inherits these. Each API call runs in a new simulated
thread. The rule returns after at most ``wait`` seconds of virtual time, so a short wait lets later rules overlap the
call. ``timeout`` is the store's own argument. When the call ends, its thread tells the model whether the change was
acknowledged, was refused, or has an unknown outcome.
"""

import math
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.retry import RetryPolicy
from hammer2_cluster.replication.errors import (
    ClusterError,
    DamagedError,
    ExistsError,
    NoSpaceError,
    NotFoundError,
    UnknownOutcomeError,
)
from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.storage.directory import Directory
from hammer2_models.replication.protocol.state import SEQUENCES
from hammer2_proofs.common.promises import require
from hammer2_proofs.store.stateful.checks.groups import check_group, have_room_for_group
from hammer2_proofs.store.stateful.model import READ, Change
from hammer2_proofs.store.stateful.rules.clients import CLIENTS, Clients
from hammer2_proofs.store.stateful.rules.reads import Listed, Read
from hammer2_proofs.store.stateful.rules.run import Run
from hammer2_proofs.store.stateful.rules.streams import source_of
from hammer2_proofs.store.stateful.simulator.contents import alike_data, data_of, data_to_write
from hammer2_proofs.store.stateful.simulator.deployment import in_turn
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.history import FaultKind
from hammer2_proofs.store.stateful.simulator.world import Call, Interrupted

_MAX_UNDECIDED: Final = 6
"""No further change begins beyond this many open or unknown requests, because the model tracks all their orders."""
_MAX_FILES_READ: Final = 7
"""These include all files but the later ones of a ``put_many``."""
_LONGEST_NAME: Final = "l" + "é" * 127
_SHORT_QUEUE: Final = 60
"""A stalled node overflows a queue of steps of this length."""


class Operations(Run):
    """Changes, reads and locks."""

    _engine_users: Clients | None = None

    # ---- changes

    def change(self, kind: str, name: str, size: int = 700, client: int = 0, source: str = "bytes") -> None:
        """Call put, write, rename (the kind "move"), remove, snapshot or delete_snapshot, and wait for the answer.

        A put reads from ``source``. A write begins at offset 0, and a move goes from "aa" to "bb", or else to "aa".
        """
        self._request(client, self._new_change(kind, name, size), source=source)

    def write(
        self, client: int, name: str, offset: int, size: int, wait: float = math.inf, timeout: float | None = None
    ) -> None:
        """Overwrite or extend a file at an offset that ``data_to_write`` takes, and go on after ``wait`` seconds."""
        self._request(client, self._new_change("write", name, size, offset), wait=wait, timeout=timeout)

    def rename(self, client: int, name: str, new: str, wait: float = math.inf, timeout: float | None = None) -> None:
        """Rename a file, perhaps onto another or itself, and go on after ``wait`` seconds."""
        self._request(client, self._new_change("move", name, 0)._replace(new_name=new), wait=wait, timeout=timeout)

    def start(
        self,
        client: int,
        kind: str,
        name: str,
        size: int,
        wait: float,
        timeout: float | None = None,
        source: str = "bytes",
    ) -> None:
        """Make such a call, or "get", with a timeout in a further thread, and go on after ``wait`` seconds."""
        if kind == "get":
            read = Read("download", "", name, has_slow_target=True) if source == "slow" else Read("get", "", name)
            self._look(client, read, wait, timeout)
        else:
            self._request(client, self._new_change(kind, name, size), wait=wait, timeout=timeout, source=source)

    def burst(self, client: int, size: int, wait: float, timeout: float | None = None, last: str = "dd") -> None:
        """Let four threads of one client put at once, the second with a timeout, so that they share commits."""
        world = self.world
        changes = [self._new_change("put", name, size) for name in ("cc", "aa", "bb", last)]
        began = world.now
        had_room = have_room_for_group(world, changes)
        outcomes = [
            self._request(client, change, wait=0, timeout=timeout if change is changes[1] else None)
            for change in changes
        ]
        began_together = world.now == began and len(world.calls) == len(changes)
        has_ended = world.wait(wait, lambda: not world.calls)
        if [None] in outcomes and any(isinstance(error, NoSpaceError) for outcome in outcomes for error in outcome):
            world.events.met(Rare.SPLIT_GROUP)
        if has_ended and began_together and all(outcome == [None] for outcome in outcomes):
            is_calm = had_room and not self.history.since(began)
            check_group(world, changes, has_timeout=timeout is not None, is_calm=is_calm)

    def put_many(self, client: int, files: int, size: int, wait: float, timeout: float | None = None) -> None:
        """Put "aa", "bb" and so many small files in one commit, and go on after ``wait`` seconds."""
        names = [_LONGEST_NAME, *(f"m{n}" for n in range(1, files))][:files]
        others = [self._new_change("put", "bb", size), *(self._new_change("put", name, 8) for name in names)]
        change = self._new_change("put_many", "aa", 700)._replace(others=tuple((put.name, put.data) for put in others))
        self._request(client, change, wait=wait, timeout=timeout)

    def put_alike(self, client: int, likeness: str, size: int) -> None:
        """Put "aa" and "bb" in one commit. They are "equal", have "equal CRCs", or start with zeros ("sparse")."""
        numbers = next(self._numbers), next(self._numbers)
        first, second = alike_data(likeness, numbers, size)
        self.history.has_copied_files |= likeness != "equal CRCs"  # equal blocks look like copies
        self._request(client, Change(numbers[0], "put_many", "aa", first, (("bb", second),)))

    def churn(self, client: int) -> None:
        """Put so often in a row that the session must renumber its tids."""
        for _ in range(SEQUENCES + 2):
            if self._request(client, self._new_change("put", "cc", 8)) != [None]:
                break

    def _new_change(self, kind: str, name: str, size: int, offset: int = 0) -> Change:
        number = next(self._numbers)
        change = Change(number, kind, name, b"")
        match kind:
            case "put" | "put_many" | "overwrite":
                return change._replace(data=data_of(number, size))
            case "write":
                return change._replace(data=data_to_write(number, offset, size), offset=offset)
            case "move":
                return change._replace(new_name=change.other)
        return change

    def _request(
        self,
        client: int,
        change: Change,
        *,
        wait: float = math.inf,
        timeout: float | None = None,
        source: str = "bytes",
    ) -> list[ClusterError | None]:
        """Start a change. The list that is returned will hold its error, or None if it is acknowledged."""
        world = self.world
        outcomes: list[ClusterError | None] = []
        if world.model.undecided >= _MAX_UNDECIDED:
            world.end_calls()
            if world.model.undecided >= _MAX_UNDECIDED and self.history.since(world.now):
                return outcomes

        def make(cluster: Cluster) -> None:
            if change.kind == "put":
                lengths: list[int] = []
                progress = lengths.append if source == "file" else None
                cluster.put(change.name, source_of(change.data, source), timeout=timeout, progress=progress)
                require(source != "failing", "a put has swallowed the error of its source")
                require(not progress or sum(lengths) >= change.size, f"a put of {change.size} bytes reports {lengths}")
            elif change.kind == "put_many":
                cluster.put_many({change.name: change.data, **dict(change.others)}, timeout=timeout)
            elif change.kind == "write":
                cluster.write(change.name, change.offset, change.data, timeout=timeout)
            elif change.kind == "move":
                cluster.rename(change.name, change.new_name, timeout=timeout)
            else:
                getattr(cluster, change.kind)(change.name, timeout=timeout)

        def perform(call: Call, cluster: Cluster) -> None:
            call.is_slow |= source == "slow"
            call.has_failing_stream = source == "failing" and change.kind == "put"
            error = self._attempt(call, cluster, partial(make, cluster))
            outcomes.append(error)
            if error is None:
                world.model.answered(change, succeeded=True)
                self.checks.reports.check_warnings(call, cluster.warnings)
                self.history.note_commit()
                world.events.answered(change)
            elif isinstance(error, NotFoundError | ExistsError):
                world.model.answered(change, succeeded=False)
                # This answer changes nothing, but reveals the contents as a read does.
                world.events.answered(change._replace(kind=READ))
            elif isinstance(error, UnknownOutcomeError | Interrupted):
                world.model.unknown(change)
            else:
                world.model.refused(change)

        world.call(self._client(client), perform, change, wait=wait, timeout=timeout)
        return outcomes

    # ---- reads

    def look(self, client: int, method: str, label: str, name: str) -> None:
        """Call one method that reads, on the live files or a snapshot."""
        self._look(client, Read(method, label, name))

    def download(self, client: int, name: str, pause: float, wait: float) -> None:
        """Read a file into a consumer that takes ``pause`` seconds for each piece, and go on after ``wait``."""
        self._look(client, Read("download", "", name, pause), wait)

    def read(self, client: int = 0) -> None:
        """Read every file and snapshot. Nothing acknowledged is missing, and nothing refused is there (C97)."""
        for labels in self._look(client, Read("snapshots")):
            if isinstance(labels, list):
                for label in ("", *labels):
                    for listed in self._look(client, Read("listing", label)):
                        names = (
                            [name for name, size in listed.sizes.items() if size] if isinstance(listed, Listed) else []
                        )
                        for name in names[:_MAX_FILES_READ]:
                            self._look(client, Read("get", label, name))

    def _look(self, client: int, read: Read, wait: float = math.inf, timeout: float | None = None) -> list[object]:
        """Start a read. The list that is returned will hold its answer or error."""
        answers: list[object] = []
        self.world.call(
            self._client(client),
            lambda call, cluster: answers.append(self._answer(read, call, cluster, timeout)),
            self._new_read(read),
            wait=wait,
            timeout=timeout,
        )
        return answers

    def _new_read(self, read: Read) -> Change:
        return Change(
            next(self._numbers),
            READ,
            "" if read.label or read.method in ("names", "listing", "snapshots") else read.name,
            b"",
        )

    def _answer(self, read: Read, call: Call, cluster: Cluster, timeout: float | None = None) -> object:
        """In the thread of a call: read, and check the answer."""
        world = self.world
        request = deref(call.request)
        call.is_slow |= bool(read.pause) or read.has_slow_target
        answer = self._attempt(call, cluster, partial(read.perform, cluster, timeout))
        if isinstance(answer, ClusterError) and not isinstance(answer, NotFoundError | DamagedError):
            world.model.unknown(request)
            return answer
        present = {*world.masters} - self.history.absent_nodes(call.began)
        require(len(present) >= world.majority, "a read has succeeded without a majority of the masters")
        may_be_damaged = partial(self.checks.availability.may_be_unreadable, call)
        world.model.returned(request, partial(read.fits, answer, may_be_damaged), read.describe(answer), read.expected)
        world.events.answered(request)
        return answer

    def idle(self, seconds: float) -> None:
        """Let time pass."""
        self.world.wait(seconds)

    # ---- further users of one engine, which can be paused between two steps of an operation

    def begin(self, kind: str, name: str, events: int, size: int = 700) -> None:
        """Let another user of the first client's engine begin a change or a "get", and pause it after some events."""
        if kind == "get":
            self._concurrently(lambda users: users.read(self._new_read(Read("get", "", name))), events)
        elif self.world.model.undecided < 4:
            self.history.has_copied_files |= kind in ("rename", "overwrite")
            self._concurrently(lambda users: users.modify(self._new_change(kind, name, size)), events)

    def lock(self, shared: bool, events: int = 30) -> None:
        """Let such a user lock the root directory, and keep it."""
        self._concurrently(lambda users: users.lock(shared=shared), events)

    def unlock(self, cancel: bool = False) -> None:
        """Let these users release their locks and finish, or cancel them."""
        self._concurrently(lambda users: users.finish(cancel=cancel), 0)

    def drop(self, node: int, stall: bool, events: int) -> None:
        """Stall a node's steps, or take it out of service for a moment, in the middle of whatever they do."""

        def strike(users: Clients) -> None:
            if stall:
                users.engine.runner.stalled.add(self._node(node))
            else:
                users.engine.failures.disconnected(self._node(node), Cause.STALL)

        self._concurrently(strike, events)

    def _concurrently(self, act: Callable[[Clients], None], events: int) -> None:
        if self.history.restored or not self.tolerance.admits_fault(self.world.nodes):
            return
        if not self.history.is_lasting(FaultKind.INTERFERENCE):
            self.site.kill_client(0)
            self.site.start_client(0, self._open_for_several_users)
            self.history.begin(FaultKind.INTERFERENCE, client=0)
        rng = self.world.scheduler.rng

        def work(connection: Connection) -> None:
            engine = connection.engine
            if self._engine_users is None or self._engine_users.engine is not engine:
                self._engine_users = Clients(engine, self.world.model, rng)
                if rng.random() < 0.25:
                    for node in engine.runner.nodes:
                        node.limit = _SHORT_QUEUE
            act(self._engine_users)
            self._engine_users.advance(events)

        def perform(_: Call, cluster: Cluster) -> None:
            with suppress(ClusterError):
                in_turn(cluster, work)

        self.world.call(0, perform)

    def _open_for_several_users(self) -> Cluster:
        """``open`` gives an engine only one user."""
        connection = Connection(Directory(self.site.directory(0)), clients=1 + len(CLIENTS))
        connection.patience = RetryPolicy(again=False, ticks=10_000)
        return Cluster(connection, auto_resync=self.site.auto_resync)
