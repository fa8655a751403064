"""Clients that run beside the API's own, one event at a time, so that any rule can interrupt them.

The API gives an engine only one user, so its calls never compete for the locks of chains. These clients are coroutines
on the same engine, below the API. ``advance`` runs a number of random events and then pauses them, perhaps in the
middle of a commit. They report their outcomes to the same model as the API's calls.
"""

from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from functools import partial
from random import Random
from typing import Any, Final

from hammer2_cluster.core.errors import ExistsError, FilesystemError, NotFoundError
from hammer2_cluster.core.retry import Cancelled, RetryPolicy
from hammer2_cluster.original.lookups import lookup_done
from hammer2_cluster.replication import errors
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.session.sessions import LOST, Unwritten
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.runners.simulated import Event
from hammer2_cluster.storage.files.directory import lock_again
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_proofs.common.promises import require
from hammer2_proofs.store.stateful.checks.engine import EngineChecks
from hammer2_proofs.store.stateful.model import Change, Model
from hammer2_proofs.store.stateful.rules.reads import Read
from hammer2_spec.vocabulary import Lookup

CLIENTS: Final = (1, 2)
_MAX_EVENTS: Final = 100_000


async def _make(change: Change, files: Filesystem) -> None:
    name = change.name.encode()
    match change.kind:
        case "put":
            await files.put(name, [change.data], len(change.data))
        case "overwrite":
            await files.write(name, 0, change.data)
        case "remove":
            await files.remove(name)
        case "rename":
            await files.rename(name, change.other.encode())
        case "snapshot":
            await files.snapshot(name)
        case _:
            await files.remove_snapshot(name)


class Clients:
    """The extra clients of one engine. They die with it."""

    def __init__(self, engine: Engine[Inline], model: Model, chance: Random) -> None:
        """Report outcomes to ``model``, and draw schedules from ``chance``."""
        self.engine: Final = engine
        self._runner: Final = engine.runner
        self._model: Final = model
        self._chance: Final = chance
        self._checks: Final = EngineChecks(engine)
        self._holds_locks = False

    def _start(self, operation: Callable[[int], Coroutine[Any, Any, None]]) -> None:
        self._check()
        for c in [*filter(self._runner.has_ended, CLIENTS)][:1]:
            self._runner.paused.discard(c)
            self._runner.start(c, operation(c))

    def _retry_policy(self) -> RetryPolicy:
        return RetryPolicy(again=self._chance.random() < 0.3, ticks=20 * self.engine.grace)

    def lock(self, *, shared: bool) -> None:
        """Let an idle client lock the root directory until ``finish``."""
        self._holds_locks = True
        self._start(partial(self._lock, Lookup.SHARED if shared else 0))

    async def _lock(self, flags: int, c: int) -> None:
        on, _, _, root = self.engine.clients[c]

        async def hold() -> None:
            locked = await lock_again(on, root, flags)
            await on.wait(lambda: not self._holds_locks, "the rule that unlocks")
            await lookup_done(on, locked)

        with suppress(FilesystemError, Cancelled):
            await on.perform(hold, LOST, self._retry_policy())

    def modify(self, change: Change) -> None:
        """Let an idle client begin a change."""
        self._start(partial(self._modify, change))

    async def _modify(self, change: Change, c: int) -> None:
        on, session, files, _ = self.engine.clients[c]
        self._model.begin(change)
        try:
            await on.perform(session.writing(partial(_make, change, files)), LOST, self._retry_policy())
        except NotFoundError, ExistsError:
            self._model.answered(change, succeeded=False)
        except Unwritten, Cancelled, GeneratorExit:
            self._model.unknown(change)
        except FilesystemError:
            self._model.refused(change)
        else:
            self._model.answered(change, succeeded=True)

    def read(self, request: Change) -> None:
        """Let an idle client begin to read a file."""
        self._start(partial(self._read, request))

    async def _read(self, request: Change, c: int) -> None:
        on, session, files, _ = self.engine.clients[c]
        read = Read("get", "", request.name)

        async def content() -> bytes:
            return b"".join([piece async for piece in files.read(request.name.encode())])

        answer: bytes | errors.NotFoundError
        self._model.begin(request)
        try:
            answer = await on.perform(partial(session.read, content), LOST, self._retry_policy())
        except NotFoundError:
            answer = errors.NotFoundError(request.name)
        except FilesystemError, Cancelled, GeneratorExit:
            self._model.unknown(request)
            return
        fits = partial(read.fits, answer, lambda _file, _data: False)
        self._model.returned(request, fits, read.describe(answer), read.expected)

    def advance(self, events: int) -> None:
        """Let random events happen, including those of the resync workers, then pause the clients."""
        self._runner.paused.clear()
        for _ in range(events):
            if possible := self._possible():
                self._take(self._chance.choice(possible))
            elif not self._runner.await_media():
                break
        self._runner.paused.update(CLIENTS)
        self._check()

    def _take(self, event: Event) -> None:
        self._checks.before_event()
        self._runner.take(event)
        self._checks.after_event()

    def _possible(self) -> list[Event]:
        return [event for event in self._runner.events() if event.what != "tick"]

    def finish(self, *, cancel: bool) -> None:
        """Run or cancel the clients to their end. Every operation ends, whatever has failed (C02)."""
        runner = self._runner
        self._holds_locks = False
        runner.paused.clear()
        if cancel:
            for c in CLIENTS:
                runner.cancel(c)
        runner.stalled.clear()
        runner.happened.clear()
        while (events := runner.events()) or runner.await_media():
            if self._possible() or (events and not runner.await_media()):  # a tick must not overtake the media
                self._take(self._pick(runner.events()))
        runner.settle(self._pick)
        self._check()
        self._checks.at_rest()

    def _pick(self, events: Sequence[Event]) -> Event:
        require(len(self._runner.happened) < _MAX_EVENTS, "the clients and the resync workers never come to rest")
        return self._chance.choice(events)

    def _check(self) -> None:
        for client, error in self._runner.died():
            if client != 0:  # the API has reported its own
                raise error
