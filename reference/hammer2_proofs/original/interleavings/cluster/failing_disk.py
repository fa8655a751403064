"""A disk of the reference cluster at which any access or message of one step can fail, also in a restart."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from enum import StrEnum
from typing import Final, NamedTuple

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.reference.disk import Disk, Image
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.storage.tree.volume_header import confirmed_tid, generations
from hammer2_proofs.common.aiming import Sort
from hammer2_proofs.original.interleavings.cluster.striking import (
    Strike,
    Striker,
    failing_read,
    failing_sync,
    failing_write,
)

CRASH: Final = "crashes"
CRASH_AFTERWARDS: Final = "crashes afterwards"
CUT: Final = "is cut"


class Moment(StrEnum):
    """The things that a fault counts. A sync counts as a write."""

    READ = "read"
    WRITE = "write"
    MESSAGE = "message"


_OF_ANY_ACCESS: Final[Mapping[str, Sort]] = {
    Strike.ONCE.value: Sort.SINGLE,
    Strike.TWICE.value: Sort.REPEATED,
    Strike.FOR_GOOD.value: Sort.LASTING,
    CRASH: Sort.OUTAGE,
}
FAULTS_AT: Final[Mapping[str, Mapping[str, Sort]]] = {
    Moment.READ: {
        **_OF_ANY_ACCESS,
        Strike.FLIP.value: Sort.SINGLE,
        Strike.FLIP_TWICE.value: Sort.REPEATED,
        Strike.OFTEN.value: Sort.REPEATED,
    },
    Moment.WRITE: {**_OF_ANY_ACCESS, CRASH_AFTERWARDS: Sort.OUTAGE},
    Moment.MESSAGE: {CUT: Sort.OUTAGE},
}


class Fault(NamedTuple):
    """The arguments of ``InterleavingMachine.fault``, which explains them."""

    node: int
    at: str
    after: int
    how: str


type Choose = Callable[[int, Moment, int], str | None]
"""Takes a node, a moment and the number of the earlier ones in the step. Returns how it fails, if at all."""


def as_planned(faults: Iterable[Fault]) -> Choose:
    """Return the choice that lets these faults happen, and no other."""
    plan = {(node, at, after): how for node, at, after, how in faults}
    return lambda node, at, after: plan.get((node, at, after))


class FailingDisk(Disk):
    """All faults end with their step, except for a bad sector."""

    def __init__(self, node: int, image: Image) -> None:
        super().__init__(image)
        self.faults: list[Fault] = []
        """Those that have begun in the last step."""
        self._node: Final = node
        self._strikers: list[Striker] = []
        self._passed: Final = Counter[Moment]()
        self._choose: Choose | None = None
        self.on_message = self._pass_message
        self.before_a_crash: Callable[[], None] = lambda: None

    def begin_step(self, choose: Choose) -> None:
        """Count from zero."""
        self.faults = []
        self._passed.clear()
        self._choose = choose

    def end_step(self) -> None:
        """End the faults."""
        self._choose = None
        for striker in self._strikers:
            striker.stop()

    @property
    def errors(self) -> int:
        """The number of accesses that have failed since ``forget_errors``."""
        return sum(striker.errors for striker in self._strikers)

    def forget_errors(self) -> None:
        """Keep only the bad sectors."""
        self._strikers = [striker for striker in self._strikers if striker.has_bad_sector]
        for striker in self._strikers:
            striker.errors = 0

    @property
    def bad_sectors(self) -> list[int]:
        """The offsets of the blocks that cannot be read until they are written."""
        return [striker.struck.offset for striker in self._strikers if striker.has_bad_sector and striker.struck]

    def repair_sectors(self) -> None:
        """Let all blocks be readable again."""
        for striker in self._strikers:
            striker.repair_sector()

    def settle(self) -> None:
        """Store the cache, and decide about a header that is not confirmed, as a mount without a fault does."""
        self._store_cache()
        copy = Disk(self.durable)
        at_once(open_volume(copy, confirmed_tid=confirmed_tid([at_once(generations(copy))])))
        self.durable = copy.durable

    def lose_power(self) -> None:
        """See ``Disk``."""
        self.before_a_crash()
        super().lose_power()

    async def read(self, offset: int, length: int) -> bytes:
        """See ``Disk``."""
        self._pass(Moment.READ)
        return await failing_read(self._strikers, self._node, super().read, offset, length)

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """See ``Disk``."""
        how = self._pass(Moment.WRITE)
        await failing_write(self._strikers, self._node, super().write, offset, data)
        self._end_write(how)

    async def sync(self) -> None:
        """See ``Disk``."""
        how = self._pass(Moment.WRITE)
        await failing_sync(self._strikers, self._node, super().sync)
        self._end_write(how)

    def _pass(self, moment: Moment) -> str | None:
        """Begin the fault of an access, if it has one."""
        how = self._fault_at(moment)
        if how == CRASH:
            self.lose_power()
        elif how is not None and how in Strike:
            self._strikers.append(Striker(Strike(how), after=0))
            self._strikers[-1].start({})
        self._require_power()
        return how

    def _end_write(self, how: str | None) -> None:
        if how == CRASH_AFTERWARDS:
            self.lose_power()
            self._require_power()

    def _pass_message(self) -> None:
        if self._fault_at(Moment.MESSAGE):
            self.messages_until_cut = 0

    def _fault_at(self, moment: Moment) -> str | None:
        if self._choose is None or not self.has_power:
            return None
        after = self._passed[moment]
        self._passed[moment] += 1
        if (how := self._choose(self._node, moment, after)) is not None:
            self.faults.append(Fault(self._node, moment.value, after, how))
        return how
