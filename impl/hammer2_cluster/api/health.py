"""The health of a store, judged without locking or writing it."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final, NamedTuple

from hammer2_cluster.api import notes
from hammer2_cluster.api.errors import DamagedError, DivergedError
from hammer2_cluster.api.media import Media
from hammer2_cluster.core import deadline
from hammer2_cluster.device.device import DeviceError
from hammer2_cluster.filesystem.directory import shown
from hammer2_cluster.filesystem.file_data import room_on
from hammer2_cluster.filesystem.view import View
from hammer2_cluster.local import Store
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.images import unique_id
from hammer2_cluster.store.members import Members, members_of
from hammer2_cluster.store.promises import read_promise
from hammer2_cluster.store.volume import Volume
from hammer2_cluster.store.volume_header import BadVolumeError, generations
from hammer2_spec.decision.resolve import majority
from hammer2_spec.semantics import REPAIRED_2, Semantics
from hammer2_spec.vocabulary import PfsType

_ATTEMPTS: Final = 20
"""Looks at a store whose headers keep changing."""


class NodeHealth(NamedTuple):
    """The state of one node."""

    node: int
    tid: int | None
    free: int
    """In bytes."""
    problem: str
    """Empty if the node is in sync and has no known fault."""


class Status(NamedTuple):
    """The state of a store. It includes damage that was noticed; only ``resync`` and fsck read every block."""

    readable: bool
    writable: bool
    nodes: list[NodeHealth]
    conflict: str = ""
    """Evidence of a restored image that stops all operations, if any."""

    @property
    def healthy(self) -> bool:
        """Whether the store is writable and no node has a problem."""
        return self.writable and not any(node.problem for node in self.nodes)


def missing_snapshots(view: View) -> dict[int, str]:
    """Return a message for each node that has the live tree and lacks a snapshot."""
    snapshots = view.catalog.snapshots.values()
    return {n: f"lacks the snapshot {shown(it.label)}" for it in snapshots for n in view.live if n not in it.copies}


def damaged_nodes(store: Store) -> set[int]:
    """Return the nodes of an assessed store with faults that only a check of every block repairs."""
    damaged = {n for n, volume in enumerate(store.volumes) if volume is not None and volume.unreadable}
    with suppress(DamagedError):
        view = store.view()
        damaged |= {n for n in missing_snapshots(view) if view.live[n].mirror_tid == view.tid}
    return damaged


def assess(store: Store, unwritable: dict[int, str], unreadable: dict[int, str]) -> Status:
    """Judge an open store, given the known faults of its nodes."""
    nodes = store.status()
    roots = {n: node.root for n, node in enumerate(nodes) if node.root is not None}
    masters = {n: root.mirror_tid for n, root in roots.items() if root.inode.pfs_type == PfsType.MASTER}
    needed = majority(max((root.inode.pfs_nmasters for root in roots.values()), default=1))
    newest = max(masters.values(), default=0)
    volumes = {n: it for n, it in enumerate(store.volumes) if it is not None}
    problems = {n: f"at tid {root.mirror_tid}, not {newest}" for n, root in roots.items() if root.mirror_tid != newest}
    with suppress(DamagedError):
        problems = missing_snapshots(store.view()) | problems
    unwritable = unwritable | {n: why for n, it in volumes.items() if (why := at_once(obstacle(it)))}
    problems |= unreadable | {n: it.unreadable for n, it in volumes.items() if it.unreadable} | unwritable
    rows = [
        NodeHealth(n, roots[n].mirror_tid if n in roots else None, node.free, node.trouble or problems.get(n, ""))
        for n, node in enumerate(nodes)
    ]
    try:
        evidence = store.evidence()
        evidence.require(newest if len(masters) >= needed else evidence.committed)
    except DivergedError as error:
        return Status(False, False, rows, str(error))
    writers = [tid for n, tid in masters.items() if n not in unwritable]
    writable = len(writers) >= needed and max(writers) >= evidence.committed
    agreed = any([*masters.values()].count(tid) >= needed for tid in masters.values() if tid >= evidence.committed)
    return Status(agreed or writable, writable, rows)


async def obstacle(volume: Volume) -> str:
    """Return why a volume cannot take a new file, as far as reading it shows, or the empty string."""
    try:
        await read_promise(volume.device)
        return (await generations(volume.device)).doubt or ("it is full" if room_on(volume) < 0 else "")
    except (BadVolumeError, DeviceError) as error:
        return str(error)


def _generations(members: Members) -> list[tuple[int, bool] | None]:
    return [(found.newest.generation, found.is_confirmed) if found else None for found in members.found]


@contextmanager
def observed(
    media: Media, semantics: Semantics = REPAIRED_2, pause: float = 0
) -> Iterator[tuple[Store | None, Status]]:
    """Yield a read-only store, or None if no node opens, and its status.

    A commit in progress looks like a fault, so a fault counts once the headers have been still for ``pause`` seconds.
    """
    for left in reversed(range(_ATTEMPTS)):
        with media.observe() as members:
            store = None
            try:
                store = Store.of(members, unique_id, semantics, must_settle=False)
                status = assess(store, media.notes(notes.UNWRITABLE), media.notes(notes.UNREADABLE))
            except BadVolumeError:
                status = Status(False, False, [NodeHealth(n, None, 0, why) for n, why in enumerate(members.trouble)])
            if left and not status.healthy:
                deadline.pause(pause)
                if _generations(at_once(members_of(members.devices))) != _generations(members):
                    continue
            yield store, status
            return
