"""The programs that are swept on ``ReferenceCluster``.

Each has calls that prepare the disks, and calls that are struck.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache, partial
from typing import Final, NamedTuple

from hammer2_cluster.reference import FILE_NAME, ClusterError, LockedDirectory, NodeState, ReferenceCluster, operations
from hammer2_cluster.reference.disk import Image
from hammer2_cluster.reference.inspection import ClusterOnImages, StrictCluster, disks_of, engine_of, miscounts_of
from hammer2_cluster.replication.errors import NoQuorumError, UnknownOutcomeError
from hammer2_cluster.storage.tree.layout import RESERVED_BYTES
from hammer2_proofs.original.interleavings.cluster.striking import Striker
from hammer2_proofs.original.interleavings.cluster.sweeps.ledger import Ledger, Version, require_no_conflict
from hammer2_proofs.original.interleavings.invariants import HEALING, violation
from hammer2_spec.vocabulary import SET_COUNT, PfsType

SEVERAL: Final = SET_COUNT
"""With the live root, so many snapshots need an indirect block in the super-root."""
_FILLERS: Final = {b"filler %d" % number: b"%d" % number for number in range(SET_COUNT)}
"""They give the directory an indirect block."""
_LAGGING: Final = 0
_HEALING_ROUNDS: Final = 3


class _Run:
    """A cluster and its ledger. The last node is a soft master or a slave, if there is any."""

    def __init__(self, cluster: ReferenceCluster, ledger: Ledger) -> None:
        self.cluster: Final = cluster
        self.ledger: Final = ledger
        types = [node.type for node in cluster.nodes]
        self.last: Final = len(types) - 1
        self.has_spare_master: Final = types.count(PfsType.MASTER) > 2
        self.has_soft_master: Final = PfsType.SOFT_MASTER in types
        self.lagging: Final = _LAGGING if self.has_spare_master else self.last

    def _commit(self, change: Callable[[LockedDirectory], object], effect: Callable[[Version], Version]) -> bool:
        def commit() -> None:
            with self.cluster.lock_directory() as directory:
                change(directory)

        return self.ledger.call(commit, effect, may_fail=not self.has_spare_master)

    def edit(self, changes: Mapping[bytes, bytes | None]) -> bool:
        present = self.ledger.versions[0].files

        def change(directory: LockedDirectory) -> None:
            for name, data in changes.items():
                if data is None:
                    directory.delete(name)
                else:
                    (directory.modify if name in present else directory.create)(name, data)

        return self._commit(change, lambda version: version.with_files(changes))

    def rename(self, old: bytes, new: bytes) -> bool:
        effect = {old: None, new: self.ledger.versions[0].files[old]}
        return self._commit(lambda directory: directory.rename(old, new), lambda version: version.with_files(effect))

    def snapshot(self, label: bytes) -> bool:
        def change(directory: LockedDirectory) -> None:
            _check(directory.call(operations.snapshot, directory.cluster, label.decode()))

        return self._commit(change, lambda version: version.with_snapshot(label))

    def delete_a_snapshot(self) -> bool:
        """Delete the first snapshot, if there is one."""
        if (label := min(self.ledger.versions[0].snapshots, default=None)) is None:
            return True
        key = operations.dirhash(label)

        def change(directory: LockedDirectory) -> None:
            above = directory.call(operations.parent, directory.cluster)
            _check(above.error)
            found, _ = directory.call(operations.lookup, above, 0, key, key, operations.Lookup.ALWAYS)
            _check(found is None)
            _check(directory.call(operations.delete, above, found, flags=operations.Delete.PERMANENT))

        return self._commit(change, lambda version: version.without_snapshot(label))

    def write_softly(self, data: bytes) -> bool:
        """The ledger has the content after the next merge."""

        def write() -> None:
            with self.cluster.lock(soft=self.last) as file:
                self.ledger.require(self.ledger.versions[0].with_files({FILE_NAME: file.data}), "a soft lock")
                file.modify(data)

        return self.ledger.call(write, lambda version: version.with_files({FILE_NAME: data}), may_fail=True)

    def merge(self, *, halfway: bool = False) -> bool:
        return self.ledger.call(
            lambda: require_no_conflict(self.cluster.merge(self.last, halfway=halfway)), may_fail=True
        )

    def resync(self, node: int) -> None:
        """Judge the node at once, because a later repair could hide that it has voted with a wrong tree."""
        if self.cluster.nodes[node].state is NodeState.FAILED:
            self.cluster.reconnect(node)
        self.ledger.call(partial(self.cluster.resync, node), may_fail=True)
        if self.cluster.nodes[node].state is NodeState.IN_SYNC and not self.has_soft_master:
            self.require_on(node)

    def require_on(self, node: int) -> None:
        self.ledger.require(Version(self.cluster.entries(node), self.cluster.snapshots(node)), f"node {node}")

    def _behind(self) -> list[int]:
        return [number for number, node in enumerate(self.cluster.nodes) if node.state is not NodeState.IN_SYNC]

    def heal(self) -> None:
        """Resync and commit until all nodes are in sync, and the directory can be read."""
        cause = ""
        for _ in range(_HEALING_ROUNDS):
            try:
                for node in self._behind():
                    self.resync(node)
                if self.has_soft_master:
                    require_no_conflict(self.cluster.merge(self.last))
                with self.cluster.lock_directory() as directory:
                    files = directory.entries()
                for node in self._behind():
                    self.resync(node)
                if not (behind := self._behind()):
                    self.ledger.require(Version(files, self.cluster.snapshots(0)), "a lock")
                    return
                cause = f"node {behind[0]}: {engine_of(self.cluster).why(behind[0])}"
            except ClusterError as error:
                cause = repr(error)
        raise violation(HEALING, cause)


def _check(error: object) -> None:
    if error:
        raise NoQuorumError(f"an operation has returned the error {error}")


# ---- the programs


def _nothing(_: _Run) -> None:
    pass


def _commit(run: _Run) -> None:
    if run.edit({FILE_NAME: b"new", b"filler 0": None}):
        run.rename(FILE_NAME, b"renamed")


def _change_snapshots(run: _Run) -> None:
    if run.delete_a_snapshot():
        run.snapshot(b"new")


def _miss_a_deletion(run: _Run) -> None:
    run.cluster.fail(run.lagging)
    run.edit({FILE_NAME: b"new", b"filler 0": None, b"filler 3": None})  # one is in an indirect block
    run.delete_a_snapshot()


def _miss_a_snapshot(run: _Run) -> None:
    run.cluster.fail(run.lagging)
    run.edit({FILE_NAME: b"new"})
    run.snapshot(b"new")


def _keep_a_lost_snapshot(run: _Run) -> None:
    """Only the lagging master has a commit with a snapshot, and the others go on without it."""
    cluster = run.cluster
    others = range(_LAGGING + 1, run.last + 1)
    directory = cluster.lock_directory()
    directory.call(operations.snapshot, directory.cluster, "lost")
    for node in others:
        cluster.fail(node, during="blocks")
    with suppress(UnknownOutcomeError):
        directory.unlock()
    cluster.fail(_LAGGING)
    for node in others:
        cluster.reconnect(node)
    run.edit({})


def _catch_up(run: _Run) -> None:
    run.resync(run.lagging)


def _restart(run: _Run) -> None:
    run.cluster.restart()


def _write_softly(run: _Run) -> None:
    run.write_softly(b"first")


def _save_again(run: _Run) -> None:
    run.write_softly(b"second")


def _undo_a_merge(run: _Run) -> None:
    """The masters have taken a soft write, and have then put the old content back. The node knows of neither."""
    run.write_softly(b"first")
    run.merge(halfway=True)
    run.edit({FILE_NAME: b""})


def _merge(run: _Run) -> None:
    run.merge()


class _Script(NamedTuple):
    prepare: Callable[[_Run], None]
    calls: Callable[[_Run], None]
    soft_masters: int = 0


PROGRAMS: Final = {
    "commit": _Script(_nothing, _commit),
    "snapshots": _Script(_nothing, _change_snapshots),
    "missed deletion": _Script(_miss_a_deletion, _catch_up),
    "missed snapshot": _Script(_miss_a_snapshot, _catch_up),
    "lost snapshot": _Script(_keep_a_lost_snapshot, _catch_up),
    "restart": _Script(_nothing, _restart),
    "soft write": _Script(_write_softly, _save_again, soft_masters=1),
    "merge": _Script(_write_softly, _merge, soft_masters=1),
    "second merge": _Script(_undo_a_merge, _merge, soft_masters=1),
}


class OnReference(NamedTuple):
    """A program, its first state, and the node whose disk is struck."""

    name: str
    snapshots: int
    masters: int = 3
    node: int = _LAGGING

    def run(self, striker: Striker) -> None:
        """See ``Program``."""
        images, version = _prepared(self.name, self.snapshots, self.masters)
        with ClusterOnImages(images, **_shape(self.name, self.masters)) as cluster:
            run = _Run(cluster, Ledger(version, striker))
            striker.start({self.node: disks_of(cluster)[self.node]})
            PROGRAMS[self.name].calls(run)
            striker.stop()
            if striker.has_bad_sector and self._has_other_copy(run, striker):
                run.heal()
            striker.repair_sector()
            run.heal()
            _require_whole_disks(run)

    def _has_other_copy(self, run: _Run, striker: Striker) -> bool:
        """Only its own node has a header, a freemap or a soft write."""
        is_in_a_tree = striker.struck is not None and striker.struck.offset >= RESERVED_BYTES
        is_spare = run.has_spare_master if self.node < self.masters else not run.has_soft_master
        return is_in_a_tree and is_spare


def _require_whole_disks(run: _Run) -> None:
    for node in range(run.last + 1):
        run.require_on(node)
        for miscount in miscounts_of(run.cluster, node):
            raise violation("each_block_counts_its_references", f"node {node}, {miscount}")
    for leak in run.cluster.leaks():
        raise violation("unlocking_releases_everything", leak)
    if run.has_soft_master and run.cluster.pending(run.last):
        raise violation(HEALING, "a soft write stays pending")


def _shape(name: str, masters: int) -> dict[str, int]:
    soft_masters = PROGRAMS[name].soft_masters
    needs_a_slave = masters < 3 and PROGRAMS[name].calls is _catch_up
    return {"masters": masters, "slaves": int(needs_a_slave), "soft_masters": soft_masters, "clients": 1}


@cache
def _prepared(name: str, snapshots: int, masters: int) -> tuple[list[Image], Version]:
    with StrictCluster(**_shape(name, masters)) as cluster:  # type: ignore[arg-type]  # all are numbers
        run = _Run(cluster, Ledger(Version({FILE_NAME: b""}, {})))
        run.edit(_FILLERS)
        for number in range(snapshots):
            run.snapshot(b"snapshot %d" % number)
        run.heal()
        PROGRAMS[name].prepare(run)
        return [disk.durable for disk in disks_of(cluster)], run.ledger.versions[0]


STANDARD: Final = (
    OnReference("commit", 0, masters=1),
    OnReference("snapshots", 1, masters=1),
    OnReference("missed deletion", 1),
    OnReference("missed deletion", SEVERAL, masters=1, node=1),
    OnReference("missed snapshot", 1),
    OnReference("missed snapshot", 1, node=1),
    OnReference("missed snapshot", 0, masters=1),
    OnReference("lost snapshot", 0),
    OnReference("restart", 0, masters=1),
    OnReference("restart", SEVERAL),
    OnReference("soft write", 0, masters=1, node=1),
    OnReference("merge", 0, masters=1),
    OnReference("second merge", 0, masters=1),
)
"""Each program, and each first state. On one master, no other copy hides a wrong conclusion."""


def all_programs() -> list[OnReference]:
    """Return each program from each first state, on one master and on three, with each kind of node struck."""
    programs = []
    for name in PROGRAMS:
        for masters in (3,) if name == "lost snapshot" else (1, 3):
            shape = _shape(name, masters)
            nodes = {0, min(1, masters - 1), masters + shape["slaves"] + shape["soft_masters"] - 1} - {2}
            programs += [OnReference(name, count, masters, node) for count in (0, 1, SEVERAL) for node in sorted(nodes)]
    return programs
