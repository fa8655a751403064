"""Several operations on one entry under one lock, while one access of one master's disk fails. A dict judges them.

The other two masters are healthy, so every call must succeed. The error may also strike in the commit or in the resync.
"""

from enum import StrEnum
from itertools import product
from random import Random
from typing import Final, NamedTuple

from hammer2_cluster.reference import FILE_NAME, LockedDirectory
from hammer2_cluster.reference.inspection import ClusterOnImages, engine_of
from hammer2_proofs.original.interleavings.cluster.disk_errors import (
    first_failure,
    is_faulted,
    pause_worker,
    plan_disk_error,
    resume_worker,
)
from hammer2_proofs.original.interleavings.cluster.interface.images import images_of
from hammer2_proofs.original.interleavings.cluster.interface.kinds import SIZES
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import Mismatch, expect, heal
from hammer2_proofs.original.interleavings.failures import Failure
from hammer2_proofs.original.interleavings.invariants import violation
from hammer2_proofs.original.interleavings.rules import DISK_ERRORS

MASTERS: Final = 3
SLAVE: Final = MASTERS


class Workers(StrEnum):
    """The state of the resync workers. A free one evicts a node soon after its error, which hides many bugs."""

    FREE = "free"
    BUSY = "busy"
    """The slave's copy is half done, and no master may leave meanwhile."""
    PAUSED = "paused"


class _Entry:
    """One entry of a locked directory. Each operation is also applied to the dict."""

    def __init__(self, directory: LockedDirectory, expected: dict[bytes, bytes]) -> None:
        self._directory: Final = directory
        self._expected: Final = expected
        self._name = FILE_NAME

    def write(self) -> None:
        self._expected[self._name] += b", written"
        self._directory.modify(self._name, self._expected[self._name])

    def rename(self) -> None:
        old, self._name = self._name, self._name + b", renamed"
        self._expected[self._name] = self._expected.pop(old)
        self._directory.rename(old, self._name)

    def replace(self) -> None:
        self._expected[self._name] += b", replaced"
        self._directory.delete(self._name)
        self._directory.create(self._name, self._expected[self._name])

    def read(self) -> None:
        expect(self._directory.read(self._name), self._expected[self._name])

    def scan(self) -> None:
        expect(self._directory.entries(), self._expected)


CHANGES: Final = ("write", "rename", "replace")
OPERATIONS: Final = (*CHANGES, "read", "scan")


class Transaction(NamedTuple):
    """The runs of one transaction: one for each access of the node's disk that this kind of error can strike."""

    operations: tuple[str, ...]
    kind: str
    workers: str
    node: int = 0
    """The first master is the focus."""
    size: str = "small"

    def run(self, after: int) -> bool:
        """Raise AssertionError for a wrong result. Return whether the error has struck."""
        images = images_of(self.size, "file", "plenty", has_snapshots=False, masters=MASTERS, slaves=1)
        with ClusterOnImages(images, masters=MASTERS, slaves=1, clients=1) as cluster:
            if self.workers == Workers.BUSY:
                cluster.lock().unlock()  # the slave lacks this version
                expect(cluster.resync(SLAVE, halfway=True), False)
            elif self.workers == Workers.PAUSED:
                pause_worker(engine_of(cluster), self.node)
            plan_disk_error(engine_of(cluster), self.node, self.kind, after)
            try:
                self._check(cluster)
            except Mismatch as mismatch:
                raise violation("a_transaction_survives_a_disk_error", str(mismatch)) from mismatch
            return is_faulted(engine_of(cluster), self.node)

    def _check(self, cluster: ClusterOnImages) -> None:
        expected = dict(SIZES[self.size])
        with cluster.lock_directory() as directory:
            entry = _Entry(directory, expected)
            for operation in self.operations:
                getattr(entry, operation)()
        for master in set(range(MASTERS)) - {self.node}:
            expect(cluster.entries(master), expected)
        resume_worker(engine_of(cluster), self.node)
        heal(cluster)
        expect(cluster.entries(self.node), expected)

    def failure(self) -> Failure | None:
        """Let each access fail in turn, and return the first failure, if any."""
        return first_failure(self.run, f"from {__name__} import Transaction\n{self!r}")


AIMED_TRANSACTIONS: Final = (
    Transaction(("write", "rename"), "read error", "paused"),
    Transaction(("write", "read"), "corruption", "busy"),
)
"""The focus misses a change in place, which no tid shows before the commit (finding F47)."""


def transactions(seed: int, length: int) -> list[Transaction]:
    """Return each sequence that begins with a change, with each kind of error and each state of the workers."""
    dice = Random(seed)  # noqa: S311 - a test must repeat its draws
    sequences = product(CHANGES, *[OPERATIONS] * (length - 1))
    return [
        Transaction(operations, kind, workers.value, dice.choice([0, 0, 1, 2]), dice.choice(["small", "large"]))
        for operations, kind, workers in product(sequences, DISK_ERRORS, Workers)
    ]
