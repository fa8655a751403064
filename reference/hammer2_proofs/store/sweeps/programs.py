"""The programs that are swept on the store, on disks in memory.

Each has calls that prepare the disks, and calls that are struck. The store is opened under the faults too.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cache, partial
from hashlib import shake_128
from typing import Final, NamedTuple
from unittest.mock import patch

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.replication.errors import ClusterError, NoQuorumError, NoSpaceError
from hammer2_cluster.replication.local import Store
from hammer2_cluster.storage.files.file_data import BLOCK_BYTES
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.storage.tree import volume
from hammer2_cluster.storage.tree.images import unique_id
from hammer2_cluster.storage.tree.layout import MIN_VOLUME_BYTES, RESERVED_BYTES
from hammer2_cluster.storage.tree.volume_header import NOTHING_CONFIRMED
from hammer2_cluster.store.api.client.connection import Connection, peek
from hammer2_cluster.store.api.client.soft_access import ConnectedMember
from hammer2_cluster.store.api.client.space import compact_nodes
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.soft import SoftMember
from hammer2_cluster.store.api.storage.media import Devices
from hammer2_proofs.original.interleavings.cluster.striking import Striker
from hammer2_proofs.original.interleavings.cluster.sweeps.ledger import Ledger, Version, require_no_conflict
from hammer2_proofs.original.interleavings.invariants import HEALING, violation
from hammer2_proofs.store.stateful.simulator.images import Image
from hammer2_spec.vocabulary import SET_COUNT, PfsType

SEVERAL: Final = SET_COUNT
"""With the live root, so many snapshots need an indirect block in the super-root."""
_HEALING_ROUNDS: Final = 2
_DRAFTS: Final = [b"draft %d" % number for number in range(SET_COUNT + 1)]
_IN_AN_INDIRECT_BLOCK: Final = 1
_FRAGMENT_BYTES: Final = 1 << 15


def _content(name: bytes, size: int) -> bytes:
    return shake_128(name).digest(size)


class _Run:
    """Some disks, the store on them, and its ledger. The last node is a soft master or a slave, if there is any."""

    def __init__(self, images: list[Image], masters: int, ledger: Ledger, *, has_soft_master: bool) -> None:
        self.images: Final = images
        self.media = Devices(images)
        self.ledger: Final = ledger
        self.last: Final = len(images) - 1
        self.has_spare_master: Final = masters > 2
        self.has_soft_master: Final = has_soft_master
        self.lagging: Final = 0 if self.has_spare_master else self.last
        self._cluster: Cluster | None = None
        self.connection: Connection | None = None

    @property
    def cluster(self) -> Cluster:
        return deref(self._cluster)

    @contextmanager
    def opened(self, without: Collection[int] = ()) -> Iterator[None]:
        present = [None if node in without else device for node, device in enumerate(self.media.devices)]
        self.connection = Connection(Devices(present) if without else self.media)
        with Cluster(self.connection, auto_resync=False) as self._cluster:
            yield

    def call(self, call: Callable[[], object], effect: Callable[[Version], Version] = lambda same: same) -> bool:
        return self.ledger.call(call, effect, may_fail=not self.has_spare_master)

    def edit(self, changes: Mapping[bytes, bytes | None], member: SoftMember | None = None) -> bool:
        """Put and remove files one by one. With a soft member, the ledger has the content after the next merge."""
        writer = member or self.cluster
        for name, data in changes.items():
            call = partial(writer.remove, name) if data is None else partial(writer.put, name, data)
            effect = partial(Version.with_files, changes={name: data})
            if not self.ledger.call(call, effect, may_fail=member is not None or not self.has_spare_master):
                return False
        return True

    def snapshot(self, label: bytes) -> bool:
        return self.call(partial(self.cluster.snapshot, label), lambda version: version.with_snapshot(label))

    def delete_a_snapshot(self) -> bool:
        """Delete the first snapshot, if there is one."""
        if (label := min(self.ledger.versions[0].snapshots, default=None)) is None:
            return True
        return self.call(partial(self.cluster.delete_snapshot, label), lambda version: version.without_snapshot(label))

    def read(self) -> None:
        def files_in(label: str | None) -> dict[bytes, bytes]:
            return {
                name.encode(): self.cluster.get(name, snapshot=label) for name in self.cluster.names(snapshot=label)
            }

        labels = self.cluster.snapshots()
        unread = self.ledger.versions[0].snapshots  # one snapshot keeps the program short
        snapshots = {
            label.encode(): files_in(label) if label == labels[0] else unread.get(label.encode(), {})
            for label in labels
        }
        self.ledger.require(Version(files_in(None), snapshots), "a read")

    def merge(self) -> None:
        require_no_conflict(self.cluster.soft(self.last).merge())

    def heal(self, *, may_replace: bool = False) -> None:
        """Open the store anew, and resync until all nodes are well. may_replace: follow that advice too."""
        cause = ""
        for _ in range(_HEALING_ROUNDS):
            try:
                with self.opened():
                    if self.has_soft_master:
                        self.merge()
                    if not (faulty := [report for report in self.cluster.resync() if not report.in_step]):
                        return
                    cause = f"node {faulty[0].node}: {faulty[0].why}"
                    if may_replace and "replace the node" in cause:
                        self.cluster.replace(faulty[0].node)
            except ClusterError as error:
                cause = repr(error)
        raise violation(HEALING, cause)

    def require_on(self, node: int) -> None:
        """Judge the files that one disk has without any other."""
        view = View({0: peek(deref(self.media.devices[node]), NOTHING_CONFIRMED)})

        def files_in(label: bytes | None) -> dict[bytes, bytes]:
            pieces: dict[bytes, list[bytes]] = {name: [] for name in view.names(label)}
            for name, found in pieces.items():
                view.copy(name, found.append, label)
            return {name: b"".join(found) for name, found in pieces.items()}

        version = Version(files_in(None), {label: files_in(label) for label in view.labels()})
        self.ledger.require(version, f"node {node}")


# ---- the programs


def _nothing(_: _Run) -> None:
    pass


def _commit(run: _Run) -> None:
    renamed = {b"large": None, b"small": _content(b"large", 3000)}
    if run.edit({b"new": b"new"}):
        run.call(partial(run.cluster.rename, "large", "small"), lambda version: version.with_files(renamed))


def _put_a_large_file(run: _Run) -> None:
    """Its first blocks are written before the commit."""
    with patch.object(volume, "WRITE_BEHIND_BYTES", BLOCK_BYTES):
        run.edit({b"large": _content(b"larger", 3 * BLOCK_BYTES)})


def _change_snapshots(run: _Run) -> None:
    if run.delete_a_snapshot():
        run.snapshot(b"new")


def _miss_changes(run: _Run) -> None:
    with run.opened(without=[run.lagging]):
        run.edit({b"small": None, b"new": _content(b"new", 2000)})
        run.delete_a_snapshot()
        run.snapshot(b"new")


def _read(run: _Run) -> None:
    run.call(run.read)


def _resync(run: _Run) -> None:
    run.call(run.cluster.resync)


def _replace(run: _Run) -> None:
    run.ledger.call(partial(run.cluster.replace, run.lagging), may_fail=True)


def _fragment(run: _Run) -> None:
    """Fill the disks, and free every second block."""
    names: list[bytes] = []
    with run.opened():
        with suppress(NoSpaceError):
            while True:
                name = b"fragment %d" % len(names)
                run.cluster.put(name, _content(name, _FRAGMENT_BYTES))
                names.append(name)
        run.ledger.versions = [
            run.ledger.versions[0].with_files({name: _content(name, _FRAGMENT_BYTES) for name in names})
        ]
        run.edit(dict.fromkeys(name for number, name in enumerate(names) if number % 2))


def _compact(run: _Run) -> None:
    """A put does this if its file does not fit."""

    def compact() -> None:
        if not compact_nodes(deref(run.connection)):
            raise NoSpaceError("no node is fragmented")

    run.ledger.call(compact, may_fail=True)


def _write_softly(run: _Run) -> None:
    with run.opened():
        member = run.cluster.soft(run.last)
        member.get("large"), member.get("small")
        run.edit({b"large": _content(b"soft", 2000), b"small": None, b"draft": b"first"}, member)


def _write_many_softly(run: _Run) -> None:
    """The batch gets indirect blocks."""
    with run.opened():
        run.edit(dict.fromkeys(_DRAFTS, b"first"), run.cluster.soft(run.last))


def _save_again(run: _Run) -> None:
    members: list[SoftMember] = []
    name = _DRAFTS[_IN_AN_INDIRECT_BLOCK]

    def open_the_draft() -> None:
        member = run.cluster.soft(run.last)
        run.ledger.require(run.ledger.versions[0].with_files({name: member.get(name)}), "a soft read")
        members.append(member)

    if run.ledger.call(open_the_draft, may_fail=True):
        run.edit({name: b"second"}, members[0])


def _undo_a_merge(run: _Run) -> None:
    """The masters have taken the soft writes, and have then undone two. The node knows of neither, and writes on."""
    _write_softly(run)
    with run.opened(), patch.object(ConnectedMember, "_follow", side_effect=NoQuorumError("the link is lost")):
        run.merge()
    with run.opened(without=[run.last]):
        run.edit({b"draft": None, b"small": b"small"})
    with run.opened():
        run.edit({b"later": b"later"}, run.cluster.soft(run.last))


def _merge(run: _Run) -> None:
    run.ledger.call(run.merge, may_fail=True)


class _Script(NamedTuple):
    prepare: Callable[[_Run], None]
    calls: Callable[[_Run], None]
    follower: PfsType | None = None
    """The type of a further node. A slave is there only beside one master."""


PROGRAMS: Final = {
    "commit": _Script(_nothing, _commit),
    "large put": _Script(_nothing, _put_a_large_file),
    "snapshots": _Script(_nothing, _change_snapshots),
    "read": _Script(_miss_changes, _read, PfsType.SLAVE),
    "resync": _Script(_miss_changes, _resync, PfsType.SLAVE),
    "replace": _Script(_nothing, _replace, PfsType.SLAVE),
    "compaction": _Script(_fragment, _compact),
    "soft write": _Script(_write_many_softly, _save_again, PfsType.SOFT_MASTER),
    "merge": _Script(_write_softly, _merge, PfsType.SOFT_MASTER),
    "second merge": _Script(_undo_a_merge, _merge, PfsType.SOFT_MASTER),
}


class OnStore(NamedTuple):
    """A program, its first state, and the node whose disk is struck."""

    name: str
    snapshots: int
    masters: int = 3
    node: int = 0

    def run(self, striker: Striker) -> None:
        """See ``Program``."""
        prepared, version = _prepared(self.name, self.snapshots, self.masters)
        run = _run_on([image.copy() for image in prepared], self.name, self.masters, Ledger(version, striker))
        striker.start({self.node: run.images[self.node]})
        with run.opened():
            PROGRAMS[self.name].calls(run)
        striker.stop()
        if striker.has_bad_sector and self._has_other_copy(run, striker):
            run.heal(may_replace=True)
        striker.repair_sector()
        run.heal()
        for node in range(run.last + 1):
            run.require_on(node)

    def _has_other_copy(self, run: _Run, striker: Striker) -> bool:
        """Only its own node has a header, a freemap or a soft write. A replaced node is no spare one."""
        is_in_a_tree = striker.struck is not None and striker.struck.offset >= RESERVED_BYTES
        is_spare = run.has_spare_master if self.node < self.masters else not run.has_soft_master
        return is_in_a_tree and is_spare and (self.name != "replace" or self.node == run.lagging)


def _types(name: str, masters: int) -> list[PfsType]:
    follower = PROGRAMS[name].follower
    is_needed = follower is PfsType.SOFT_MASTER or masters < 3
    return [PfsType.MASTER] * masters + ([follower] if follower is not None and is_needed else [])


def _run_on(images: list[Image], name: str, masters: int, ledger: Ledger) -> _Run:
    return _Run(images, masters, ledger, has_soft_master=PROGRAMS[name].follower is PfsType.SOFT_MASTER)


@cache
def _prepared(name: str, snapshots: int, masters: int) -> tuple[list[Image], Version]:
    types = _types(name, masters)
    images = [Image(MIN_VOLUME_BYTES) for _ in types]
    Store.make(images, types, unique_id)
    run = _run_on(images, name, masters, Ledger(Version({}, {})))
    with run.opened():
        run.edit({b"small": b"small", b"large": _content(b"large", 3000)})
        for number in range(snapshots):
            run.snapshot(b"snapshot %d" % number)
    run.heal()
    PROGRAMS[name].prepare(run)
    return images, run.ledger.versions[0]


STANDARD: Final = (
    OnStore("commit", 0, masters=1),
    OnStore("large put", 0, masters=1),
    OnStore("snapshots", 1, masters=1),
    OnStore("read", SEVERAL, masters=1),
    OnStore("resync", 1),
    OnStore("compaction", 0, masters=1),
    OnStore("soft write", 0, masters=1, node=1),
    OnStore("second merge", 0, masters=1),
)
"""Each kind of call, and each first state. On one master, no other copy hides a wrong conclusion."""


def all_programs() -> list[OnStore]:
    """Return each program from each first state, on one master and on three, with each kind of node struck."""
    programs = []
    for name in PROGRAMS:
        for masters in (1, 3):
            nodes = {0, min(1, masters - 1), len(_types(name, masters)) - 1} - {2}
            programs += [OnStore(name, count, masters, node) for count in (0, 1, SEVERAL) for node in sorted(nodes)]
    return programs
