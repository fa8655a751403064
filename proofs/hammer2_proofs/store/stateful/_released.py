"""Released names that no check uses: disks in memory, a queue without its thread, and reach by function.

They exist only so that programs which import them keep working. New code uses ``simulator.drives`` for disks and power
losses, and ``reach`` for coverage.
"""

import inspect
import math
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from types import CodeType, FrameType
from typing import Final, cast

from hammer2_cluster import replication
from hammer2_cluster.storage.device.crash import Write, apply, random_losses
from hammer2_cluster.storage.device.device import Device
from hammer2_cluster.storage.device.faults import FaultyDevice
from hammer2_cluster.storage.device.memory import MemoryDevice
from hammer2_cluster.storage.device.queued import QueuedDevice
from hammer2_cluster.storage.tree.chains import at_once
from hammer2_cluster.storage.tree.layout import PROMISE_OFFSET
from hammer2_cluster.storage.tree.promises import read_promise
from hammer2_cluster.store.api.storage.media import Devices, Opened
from hammer2_proofs.store.schedules.scenarios import STANDARD
from hammer2_proofs.store.schedules.search import search
from hammer2_proofs.store.stateful.programs import RESYNC_WITHOUT_SPACE, SMALL, drawn
from hammer2_proofs.store.stateful.scenarios import RULES as _RULES
from hammer2_proofs.store.stateful.scenarios import SHAPES
from hammer2_proofs.store.stateful.simulator.contents import SIZE, Seen
from hammer2_proofs.support.progress import progress_display

__all__ = ["SHAPES", "Seen"]

RULES: Final = {rule: tuple(_RULES[rule].values()) for rule, _ in SMALL}
_SMALL_QUEUE_BYTES: Final = 1 << 15
"""A lagging node overflows such a queue within a few changes."""


class PowerCut(BaseException):
    """The machine stops. No ``except Exception`` of the store sees this."""


class Disk(MemoryDevice):
    """``content`` is what reads see; ``stable`` is what has been synced."""

    def __init__(self, rack: "Rack", image: bytes | bytearray | None = None) -> None:
        """Start with an image, or empty."""
        super().__init__(SIZE, image)
        self._rack: Final = rack
        self.stable: Final = MemoryDevice(SIZE, image)
        self._cache: Final[list[Write]] = []

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """Write to the cache."""
        self._rack.draw_power()
        before = at_once(read_promise(self)) if offset == PROMISE_OFFSET else 0
        await super().write(offset, data)
        self._cache.append(Write(offset, bytes(data)))
        if before and at_once(read_promise(self)) <= before:
            self._rack.repeated_promises += 1

    async def sync(self) -> None:
        """Empty the cache."""
        self._rack.draw_power()
        for write in self._cache:
            await self.stable.write(*write)
        self._cache.clear()

    def lose_cache(self, chance: Random) -> None:
        """Keep, lose or tear each cached write."""
        apply(self.stable.content, self._cache, next(random_losses(self._cache, chance.getrandbits(32), 1)))
        self._cache.clear()
        self.content[:] = self.stable.content

    def rot(self, marker: bytes) -> None:
        """Damage every block that contains a marker."""
        for content in (self.content, self.stable.content):
            content[:] = content.replace(marker, b"#" + marker[1:])


class SimulatedQueue(QueuedDevice):
    """The real queue without its thread and clock. If it lags, it moves only when a caller cannot do without it."""

    def __init__(self, below: Device, name: str, chance: Random) -> None:
        """Draw whether the queue lags, and its limit."""
        super().__init__(below, name)
        self._lags: Final = chance.random() < 0.4
        self.limit = chance.choice((self.limit, self.limit, _SMALL_QUEUE_BYTES))

    def _start(self) -> None:
        """Start no thread."""

    def send(self, *, needed: bool = False) -> None:
        """Do the worker's job."""
        while (needed or not self._lags) and self._items and not self._running:
            is_read = self._items[0].is_awaited and callable(self._items[0].step)
            self.advance()
            if is_read and self._lags:
                return

    def may_resume(self) -> bool:
        """Allow another attempt without a pause."""
        return self.problem is not None and not self.backlog


class Rack(Devices):
    """The disks of a store."""

    def __init__(self, images: tuple[bytes, ...], queue_chance: Random | None = None) -> None:
        """Start with these images. With ``queue_chance``, open them behind queues, as a store on files does."""
        super().__init__([FaultyDevice(Disk(self, image)) for image in images])
        self._queue_chance: Final = queue_chance
        self.queues: list[SimulatedQueue] = []
        self.fuse: int | None = None
        """Writes and syncs left until the power fails."""
        self.meanwhile: Callable[[], None] = lambda: None
        """Runs during a write or sync, as other threads would."""
        self.repeated_promises = 0
        """Promises that were not above the one on their disk."""

    @contextmanager
    def open(self) -> Iterator[Opened]:
        """Open the disks."""
        if (chance := self._queue_chance) is not None:
            self.queues = [SimulatedQueue(self.port(n), f"disk {n}", chance) for n in range(len(self.devices))]
        yield Opened([*(self.queues or self.devices)], [""] * len(self.devices))

    def new_device(self, size: int) -> FaultyDevice:  # noqa: ARG002 - all disks have one size
        """Return an empty disk."""
        return FaultyDevice(Disk(self))

    def port(self, n: int) -> FaultyDevice:
        """Return the fault injector in front of a node's disk."""
        return cast("FaultyDevice", self.devices[n])

    def disk(self, n: int) -> Disk:
        """Return a node's disk."""
        return cast("Disk", self.port(n).below)

    def draw_power(self) -> None:
        """Count one write or sync. Raises PowerCut."""
        if self.fuse is not None:
            if not self.fuse:
                raise PowerCut
            self.fuse -= 1
        if not self.queues:  # a queue's worker runs beside the engine, not inside one of its steps
            self.meanwhile()


_PACKAGE: Final = Path(replication.__file__).parent
_PROGRAMS: Final = 200
NOT_CALLED_BY_COMMANDS: Final = (
    "_released_writer.",
    "soft.",
    "control.Control.forget ",
    "sessions.Session.write ",
    "engine.Engine.leave_protocol ",
    "engine.Engine.as_of",
    "engine.Engine.is_in_sync",
    "assembly.Served.flush",
    "control.Control.take ",
)
"""Prefixes of the functions that only ``Store``, ``Service`` and their users call."""


def _name(code: CodeType) -> str:
    return f"{Path(code.co_filename).stem}.{code.co_qualname} "


def _functions(code: CodeType) -> Iterator[str]:
    for inner in filter(inspect.iscode, code.co_consts):
        if inner.co_flags & inspect.CO_OPTIMIZED and not inner.co_name.startswith("<"):
            yield _name(inner)
        yield from _functions(inner)


def unreached() -> list[str]:
    """Run both checkers under a tracer, and return the functions that they did not call."""
    called: dict[int, CodeType] = {}

    def trace(frame: FrameType, _event: str, _argument: object) -> None:
        called[id(frame.f_code)] = frame.f_code

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        with progress_display("checkers", 1 + _PROGRAMS + len(STANDARD)) as update:
            for program in (RESYNC_WITHOUT_SPACE, *map(drawn, range(_PROGRAMS))):
                program.failure()
                update(1)
            for scenario in STANDARD:
                search(scenario, seconds=math.inf if scenario.checkpoints else 0.5)  # its resyncs start late
                update(1)
    finally:
        sys.settrace(before)
    defined = {name for path in _PACKAGE.rglob("*.py") for name in _functions(compile(path.read_bytes(), path, "exec"))}
    reached = {_name(code) for code in called.values() if Path(code.co_filename).is_relative_to(_PACKAGE)}
    return sorted(defined - reached)
