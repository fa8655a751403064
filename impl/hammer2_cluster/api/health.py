"""The health of a store, judged without locking or writing it."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final, NamedTuple

from hammer2_cluster.api import notes
from hammer2_cluster.api.errors import DamagedError, DivergedError
from hammer2_cluster.api.media import Media
from hammer2_cluster.api.node_health import NO_ROOM_TO_CATCH_UP, Observation, Problem, judge
from hammer2_cluster.core import deadline
from hammer2_cluster.device.device import DeviceError
from hammer2_cluster.filesystem.directory import shown
from hammer2_cluster.filesystem.file_data import room_on
from hammer2_cluster.filesystem.replicas import Copies, leading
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
from hammer2_spec.vocabulary import EMBEDDED_BYTES, BrefType, PfsType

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
    return {
        node: f"lacks the snapshot {shown(snapshot.label)}"
        for snapshot in snapshots
        for node in view.live
        if node not in snapshot.copies
    }


def _bytes_to_copy(view: View, inode: Copies, node: int) -> int:
    """Return the size of the elements below an inode that a node lacks. Block tables come on top of that."""
    replicas = view.replicas
    own = at_once(replicas.children({node: inode[node]})).found if node in inode else {}
    total = 0
    for key, copies in at_once(replicas.children(inode)).found.items():
        if node not in copies:
            total += leading(copies).length
            if leading(copies).type == BrefType.INODE:
                total += _bytes_to_copy(view, copies | own.get(key, {}), node)
    return total


def _stranded_masters(store: Store, view: View) -> set[int]:
    """Return the lagging masters that a quorum needs, and that have no space for the newest version."""
    masters = {node for node in view.live if node < store.masters}
    lagging = {node for node in masters if view.live[node].mirror_tid != view.tid}
    if len(masters - lagging) >= majority(store.masters):
        return set()
    can_free_space = {node for copies in view.catalog.obsolete.values() for node in copies}
    return {
        node
        for node in lagging - can_free_space
        if (volume := store.volumes[node]) and _bytes_to_copy(view, view.live, node) > volume.freemap.free_bytes
    }


def observe_disks(store: Store, unwritable: dict[int, str], unreadable: dict[int, str]) -> list[Observation]:
    """Return what the disks of an open store show, together with the noted faults of its nodes."""
    nodes = store.status()
    lacking = {}
    stranded = set()
    with suppress(DamagedError):
        view = store.view()
        lacking = missing_snapshots(view)
        stranded = _stranded_masters(store, view)
    observations = []
    for n, (node, volume) in enumerate(zip(nodes, store.volumes, strict=True)):
        faults = {Problem.ABSENT: node.trouble, Problem.LACKS_SNAPSHOT: lacking.get(n, "")}
        if n in stranded:
            faults[Problem.FULL] = f"it {NO_ROOM_TO_CATCH_UP}"
        if volume is not None:
            faults[Problem.UNWRITABLE] = at_once(obstacle(volume)) or unwritable.get(n, "")
            faults[Problem.DAMAGED] = volume.unreadable or unreadable.get(n, "")
        if node.root is None:
            observations.append(Observation(None, faults))
        else:
            observations.append(Observation(node.root.mirror_tid, faults, node.root.inode.pfs_type == PfsType.MASTER))
    return observations


def assess(store: Store, unwritable: dict[int, str], unreadable: dict[int, str]) -> Status:
    """Judge an open store, given the known faults of its nodes."""
    observations = observe_disks(store, unwritable, unreadable)
    tids = [node.tid or 0 for node in observations if node.is_master]
    newest = max(tids, default=0)
    committed = 0
    conflict = ""
    try:
        evidence = store.evidence()
        committed = evidence.committed
        if len(tids) >= majority(store.masters):
            evidence.require(newest)
    except DivergedError as error:
        conflict = str(error)
    health = judge(observations, newest, store.masters, committed)
    problems = health.nodes_with(*Problem)
    rows = [
        NodeHealth(n, node.tid, volume.freemap.free_bytes if volume else 0, problems.get(n, ""))
        for n, (node, volume) in enumerate(zip(observations, store.volumes, strict=True))
    ]
    return Status(health.readable and not conflict, health.writable and not conflict, rows, conflict)


async def obstacle(volume: Volume) -> str:
    """Return why a volume cannot take a new file, as far as reading it shows, or the empty string."""
    try:
        await read_promise(volume.device)
        return (await generations(volume.device)).doubt or ("it is full" if room_on(volume) < EMBEDDED_BYTES else "")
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
