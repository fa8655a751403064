"""An operation waits for a quorum: two of three masters fail during its attempt, and one returns at any moment.

``ReferenceCluster`` never retries, and lets a node return only between its steps. So these runs use the engine
directly, and take one event at a time. A *moment* is the number of the client's events so far. The operation must end
without any further help, and take effect exactly once.
"""

from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import closing
from itertools import count, product
from typing import Any, Final, NamedTuple

from hammer2_cluster.core.retry import WAIT
from hammer2_cluster.reference.contents import FILE_NAME, contents_of
from hammer2_cluster.reference.disk import Disk
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.session.sessions import LOST
from hammer2_cluster.replication.state.numbering import zero_sequence
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.runners.simulated import Event
from hammer2_cluster.storage.tree.references import unaccounted
from hammer2_proofs.original.interleavings.cluster.disk_errors import plan_disk_error
from hammer2_proofs.original.interleavings.cluster.interface.images import images_of
from hammer2_proofs.original.interleavings.cluster.interface.kinds import OLD
from hammer2_proofs.original.interleavings.failures import Failure, failure_of
from hammer2_proofs.original.interleavings.invariants import violation

RESUMES: Final = "an_operation_resumes_once_a_quorum_is_back"
MASTERS: Final = 3
STAYS, RETURNS, GOES = range(MASTERS)
CLIENT: Final = 0
DISCONNECTS: Final = "disconnects"
READ_ERRORS: Final = "read errors"
NEW_NAME: Final = b"renamed"
MAX_EVENTS: Final = 10_000
"""A run with more events in a row has a livelock."""


class _Engine(Engine[Inline]):
    _first_sequence = staticmethod(zero_sequence)


def _read(engine: _Engine) -> Callable[[], Coroutine[Any, Any, object]]:
    client = engine.clients[CLIENT]

    async def read() -> bytes:
        return b"".join([piece async for piece in client.filesystem.read(FILE_NAME)])

    return lambda: client.session.read_before_a_retry(read)


def _rename(engine: _Engine) -> Callable[[], Coroutine[Any, Any, object]]:
    """A second rename would fail, because the old name is gone."""
    client = engine.clients[CLIENT]
    return client.session.writing(lambda: client.filesystem.rename(FILE_NAME, NEW_NAME))


class _Operation(NamedTuple):
    attempt: Callable[[_Engine], Callable[[], Coroutine[Any, Any, object]]]
    result: object
    name_afterwards: bytes


OPERATIONS: Final = {
    "a read": _Operation(_read, OLD, FILE_NAME),
    "a rename": _Operation(_rename, None, NEW_NAME),
}


class _Run:
    """An engine with one operation. A slow client goes on only when nothing else can, and a quick one first."""

    def __init__(self, operation: _Operation, is_client_slow: bool) -> None:
        images = images_of("small", "file", "plenty", has_snapshots=False, masters=MASTERS)
        self.disks: Final = [Disk(image) for image in images]
        self.engine: Final = _Engine(Inline(MASTERS), self.disks)
        self.runner: Final = self.engine.runner
        self._is_client_slow: Final = is_client_slow
        self.runner.start(CLIENT, self.engine.clients[CLIENT].on.perform(operation.attempt(self.engine), LOST, WAIT))

    def close(self) -> None:
        self.engine.close()

    def advance(self, moments: int | None = None) -> int:
        """Go on for so many moments, or until all wait, and return how many have passed."""
        passed = 0
        for _ in range(MAX_EVENTS):
            events = self.runner.events()
            if not events:
                return passed
            event = self._pick(events)
            if event.client == CLIENT and passed == moments:
                return passed
            self.runner.take(event)
            passed += event.client == CLIENT
        raise violation(RESUMES, f"the run never ends: {self.runner.describe_waits()}")

    def _pick(self, events: Sequence[Event]) -> Event:
        return min(events, key=lambda event: (event.client == CLIENT) == self._is_client_slow)

    def lose_the_quorum(self, cause: str) -> None:
        for node in (RETURNS, GOES):
            if cause == DISCONNECTS:
                self.engine.failures.disconnected(node)
            else:
                plan_disk_error(self.engine, node, "read error")


class Retry(NamedTuple):
    """The runs that lose the quorum at one moment: one for each later moment, at which a master returns."""

    operation: str
    cause: str
    is_client_slow: bool
    lost_at: int

    def run(self, returns_after: int) -> bool:
        """Raise AssertionError unless the operation succeeds. Return whether the client had come to rest before."""
        operation = OPERATIONS[self.operation]
        with closing(_Run(operation, self.is_client_slow)) as run:
            run.advance(self.lost_at)
            run.lose_the_quorum(self.cause)
            was_at_rest = run.advance(returns_after) < returns_after
            if self.cause == DISCONNECTS:
                run.engine.failures.returned(RETURNS)
            run.advance()
            if not run.runner.has_ended(CLIENT):
                raise violation(RESUMES, f"masters {STAYS} and {RETURNS} are up, but {run.runner.describe_waits()}")
            _require_the_outcome(run, operation)
        return was_at_rest

    def failure(self) -> Failure | None:
        """Try each moment of the return, and return the first failure, if any."""
        results: list[bool] = []
        for moment in count():
            program = f"from {__name__} import Retry\n{self!r}.run(returns_after={moment})"
            if failure := failure_of(lambda: results.append(self.run(len(results))), program):
                return failure
            if results[-1] or self.cause == READ_ERRORS:  # those end by themselves
                break
        return None


def _require_the_outcome(run: _Run, operation: _Operation) -> None:
    if (result := run.runner.result(CLIENT)) != operation.result:
        raise violation(RESUMES, f"{result!r} is the result, expected {operation.result!r}")
    entries = [contents_of(disk.durable).entries for disk in run.disks]
    if entries.count({operation.name_afterwards: OLD}) <= MASTERS // 2:
        raise violation("every_majority_has_the_last_write", f"the masters have the entries {entries}")
    roots = [run.engine.failures.root(node) for node in (STAYS, RETURNS)]
    for leak in unaccounted([root.volume for root in roots], roots, [run.engine.clients[CLIENT].root]):
        raise violation("unlocking_releases_everything", leak)


def _moments_of(operation: str, is_client_slow: bool) -> int:
    with closing(_Run(OPERATIONS[operation], is_client_slow)) as run:
        return run.advance()


def retries(every: int) -> Iterator[Retry]:
    """Yield every so many moments of each operation for each cause, with a slow client and with a quick one."""
    for operation, cause, is_client_slow in product(OPERATIONS, (DISCONNECTS, READ_ERRORS), (True, False)):
        for moment in range(0, _moments_of(operation, is_client_slow), every):
            yield Retry(operation, cause, is_client_slow, moment)
