"""The health of a store, determined without locking or writing it."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from types import MappingProxyType
from typing import Final, NamedTuple

from hammer2_cluster.core import deadline, host, timing
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.errors import DamagedError, DivergedError
from hammer2_cluster.replication.failure.restores import Evidence, with_own_write
from hammer2_cluster.replication.local import NodeStatus, Store, labels_in
from hammer2_cluster.replication.outbox.batches import MemberError, SoftView
from hammer2_cluster.storage.device.device import DeviceError
from hammer2_cluster.storage.files.changes import changes_since
from hammer2_cluster.storage.files.directory import about, shown
from hammer2_cluster.storage.files.file_data import room_on
from hammer2_cluster.storage.files.kept import snapshots_for
from hammer2_cluster.storage.files.pfs import LABEL, Root
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.storage.tree.ancestry import History
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.images import unique_id
from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_cluster.storage.tree.lineage import last_write
from hammer2_cluster.storage.tree.members import Members, members_of
from hammer2_cluster.storage.tree.promises import read_promise
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, generations
from hammer2_cluster.store.api.monitoring.node_health import NO_ROOM_TO_CATCH_UP, Observation, Problem, judge
from hammer2_cluster.store.api.monitoring.roles import away_members
from hammer2_cluster.store.api.storage import notes
from hammer2_cluster.store.api.storage.media import Media
from hammer2_cluster.store.api.storage.records import ClientReceipt
from hammer2_spec.semantics import REPAIRED, Semantics
from hammer2_spec.vocabulary import EMBEDDED_BYTES, PfsType
from hammer2_spec.vote.resolve import majority

_ATTEMPTS: Final = 20
"""Looks at a store whose headers keep changing."""
_ALL_PROBLEMS: Final = tuple(Problem)
"""Unpacking the class itself in a call would swallow the TypeError of a signal handler."""
IS_FULL: Final = "it is full"


class NodeHealth(NamedTuple):
    """The state of one node."""

    node: int
    tid: int | None
    free: int
    """In bytes. It is 0 if the node could not be read, also if a writer was too fast for that."""
    problem: str
    """Empty if the node is in sync and has no known fault, or if it is a soft member that is away."""


class _StatusFields(NamedTuple):
    readable: bool
    writable: bool
    nodes: list[NodeHealth]
    conflict: str = ""
    """Evidence of a restored image that stops all operations, if any."""


class Status(_StatusFields):
    """The state of a store. It includes damage that was noticed; only ``resync`` and fsck read every block.

    Attributes:
        readable: whether files can be read.
        writable: whether they can be written.
        nodes: the state of each node.
        conflict: evidence of a restored image that stops all operations, if any.
    """

    pending: Mapping[int, list[str]] = MappingProxyType({})
    """For each soft master with pending writes, their names. It is no field, because programs unpack the other four."""

    @property
    def healthy(self) -> bool:
        """Whether the store is writable and no node has a problem."""
        return self.writable and not any(node.problem for node in self.nodes)


class Findings(NamedTuple):
    """All that one pass has read from the disks. Beside a writer, a second pass would not find the same blocks."""

    nodes: list[NodeStatus]
    disks: list[Observation]
    masters: int
    snapshots: list[bytes]
    evidence: Evidence = Evidence()
    conflict: str = ""
    """Evidence of two histories, if any."""
    outrun: frozenset[int] = frozenset()
    """The nodes whose blocks a writer has reused before they were read. Only their tids are certain."""
    pending: Mapping[int, list[str]] = MappingProxyType({})
    away: frozenset[int] = frozenset()
    """The soft members that cannot be reached."""


class Look(NamedTuple):
    """A status, and the findings that it rests on."""

    status: Status
    findings: Findings


def missing_snapshots(view: View) -> dict[int, str]:
    """Return a message for each node that has the live tree and lacks a snapshot."""
    return {
        node: f"lacks the snapshot {shown(snapshot.label)}"
        for node in view.live
        for snapshot in at_once(snapshots_for(node, view.replicas, view.live, view.catalog))
        if node not in snapshot.copies
    }


def _bytes_to_catch_up(view: View, node: int) -> int:
    """Return the size of the elements that were written after a node's version. Block tables come on top of that."""
    return at_once(changes_since(view.replicas, view.live, view.live[node].mirror_tid, reads_data=False)).sizes.total()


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
        if (volume := store.volumes[node]) and _bytes_to_catch_up(view, node) > volume.freemap.free_bytes
    }


def _examine(store: Store, acknowledged: int) -> Findings:
    """Read an open store, given the tid on the client's receipt."""
    nodes = store.status()
    lacking = {}
    stranded = set()
    snapshots = []
    with suppress(DamagedError):
        view = store.view()
        lacking = missing_snapshots(view)
        stranded = _stranded_masters(store, view)
        snapshots = labels_in(view)
    disks = []
    pending = {}
    masters = {}
    for number, (node, volume) in enumerate(zip(nodes, store.volumes, strict=True)):
        faults = {Problem.ABSENT: node.trouble, Problem.LACKS_SNAPSHOT: lacking.get(number, "")}
        if number in stranded:
            faults[Problem.FULL] = f"it {NO_ROOM_TO_CATCH_UP}"
        if volume is not None:
            faults[Problem.UNWRITABLE] = at_once(obstacle(volume))
            faults[Problem.DAMAGED] = volume.unreadable
        if volume is not None and node.root is not None and node.root.inode.pfs_type == PfsType.SOFT_MASTER:
            try:
                if names := SoftView(volume).pending_names():
                    pending[number] = [name.decode("utf-8", "surrogateescape") for name in names]
                faults[Problem.DAMAGED] = volume.unreadable
            except (DamagedError, MemberError) as error:
                faults[Problem.DAMAGED] = about(volume.name, error)
        if volume is not None and node.root is not None and number < store.masters:
            masters[number] = History.of(volume.header, node.root.mirror_tid, None, is_master=True)
        disks.append(_observation(node, faults, last_write(volume.header.lineage) if volume else 0))
    try:
        evidence = with_own_write(store.evidence(), masters, store.masters, acknowledged)
        return Findings(nodes, disks, store.masters, snapshots, evidence, pending=pending)
    except DivergedError as error:
        return Findings(nodes, disks, store.masters, snapshots, conflict=str(error), pending=pending)


def _observation(node: NodeStatus, faults: Mapping[Problem, str], written: int = 0) -> Observation:
    if node.root is None:
        return Observation(None, faults)
    return Observation(node.root.mirror_tid, faults, node.root.inode.pfs_type == PfsType.MASTER, written)


def _status_of(findings: Findings, unwritable: dict[int, str], unreadable: dict[int, str]) -> Status:
    """Judge the findings together with the noted faults of the nodes."""
    observations = []
    for number, disk in enumerate(findings.disks):
        faults = dict(disk.faults)
        faults[Problem.UNWRITABLE] = faults.get(Problem.UNWRITABLE) or unwritable.get(number, "")
        faults[Problem.DAMAGED] = faults.get(Problem.DAMAGED) or unreadable.get(number, "")
        observations.append(disk._replace(faults={} if number in findings.away else faults))
    tids = [node.tid or 0 for node in observations if node.is_master]
    newest = max(tids, default=0)
    conflict = findings.conflict
    try:
        if len(tids) >= majority(findings.masters):
            findings.evidence.require(newest)
    except DivergedError as error:
        conflict = str(error)
    health = judge(observations, newest, findings.masters, findings.evidence.committed)
    problems = health.nodes_with(*_ALL_PROBLEMS)
    rows = [
        NodeHealth(number, observation.tid, node.free, problems.get(number, ""))
        for number, (observation, node) in enumerate(zip(observations, findings.nodes, strict=True))
    ]
    status = Status(health.readable and not conflict, health.writable and not conflict, rows, conflict)
    status.pending = dict(findings.pending)
    return status


async def obstacle(volume: Volume) -> str:
    """Return why a volume cannot take a new file, as far as reading it shows, or the empty string."""
    try:
        await read_promise(volume.device)
        return (await generations(volume.device)).doubt or (IS_FULL if room_on(volume) < EMBEDDED_BYTES else "")
    except (BadVolumeError, DeviceError) as error:
        return str(error)


def _generations(members: Members) -> list[tuple[int, bool] | None]:
    return [(found.newest.generation, found.is_confirmed) if found else None for found in members.found]


def _has_read_error(node: NodeStatus, disk: Observation) -> bool:
    is_opened = node.size > 0
    has_obstacle = disk.faults.get(Problem.UNWRITABLE, "") not in ("", IS_FULL)
    return not is_opened or has_obstacle or bool(disk.faults.get(Problem.DAMAGED))


def _allow_for_writer(findings: Findings, before: Members, after: Members) -> Findings:
    """Drop the faults that a writer explains, given the headers from before and after the reading.

    A commit frees the blocks of older versions, and the next one reuses them. So a block that fails its check on a
    written node is no evidence of damage. And the nodes are read one after another, so a written node lags only if it
    still lacks the version that another had earlier.
    """
    first_tids = {}
    last_tids = {}
    for number, (old, new) in enumerate(zip(before.found, after.found, strict=False)):
        if old and new and _generations(before)[number] != _generations(after)[number]:
            first_tids[number] = old.current(before.confirmed_tid).mirror_tid
            last_tids[number] = new.newest.mirror_tid
    if not last_tids:
        return findings
    outrun = frozenset(
        number for number in last_tids if _has_read_error(findings.nodes[number], findings.disks[number])
    )
    newest = max([*first_tids.values(), *(disk.tid or 0 for disk in findings.disks if disk.is_master)])
    nodes = []
    disks = []
    for number, (node, disk) in enumerate(zip(findings.nodes, findings.disks, strict=True)):
        faults = {} if number in outrun else dict(disk.faults)
        faults.pop(Problem.FULL, None)  # the masters have differed because of a commit, which shows a quorum
        if outrun or disk.tid != newest:
            faults.pop(Problem.LACKS_SNAPSHOT, None)
        if number in outrun or (number in last_tids and node.root is not None):
            # A new image has no root until it is filled.
            nodes.append(_at_tid(node, number, min(last_tids[number], newest), findings.masters))
        else:
            nodes.append(node)
        disks.append(_observation(nodes[number], faults))
    evidence = findings.evidence
    if evidence.witness in last_tids:
        evidence = evidence._replace(committed=min(evidence.committed, newest))
    return findings._replace(nodes=nodes, disks=disks, evidence=evidence, outrun=outrun)


def _at_tid(node: NodeStatus, number: int, tid: int, masters: int) -> NodeStatus:
    """Return a node's state with a tid from its header. If its root was overwritten, its number tells its type."""
    inode = InodeData(pfs_type=PfsType.MASTER if number < masters else PfsType.SLAVE, pfs_nmasters=masters)
    root = node.root or Root(dirhash(LABEL), inode, tid)
    return node._replace(root=root._replace(mirror_tid=tid), trouble="")


def _look_once(members: Members, semantics: Semantics, acknowledged: int) -> tuple[Store | None, Findings]:
    try:
        store = Store.of(members, unique_id, semantics, must_settle=False)
    except BadVolumeError:
        nodes = [NodeStatus(None, 0, 0, 0, cause) for cause in members.trouble]
        disks = [Observation(None, {Problem.ABSENT: cause}) for cause in members.trouble]
        return None, Findings(nodes, disks, masters=len(nodes), snapshots=[])
    return store, _examine(store, acknowledged)


@contextmanager
def _looking(media: Media, semantics: Semantics, pause: float) -> Iterator[tuple[Store | None, Look]]:
    """Read the store, and read it again while a concurrent commit may explain its faults."""
    began = host.now()
    receipt = ClientReceipt(media)
    receipt.load()
    for attempt in range(1, _ATTEMPTS + 1):
        with media.observe() as members:
            store, findings = _look_once(members, semantics, receipt.tid)
            findings = findings._replace(away=frozenset(away_members(media, members)))
            noted = media.notes(notes.UNWRITABLE), media.notes(notes.UNREADABLE)
            status = _status_of(findings, *noted)
            if not status.healthy:
                deadline.pause(pause)
                later = at_once(members_of(members.devices))
                findings = _allow_for_writer(findings, members, later)
                status = _status_of(findings, *noted)
                if findings.outrun:
                    is_final = attempt == _ATTEMPTS or host.now() > began + timing.LOOK_SECONDS
                else:  # the writer may not have reached every node yet
                    is_final = status.healthy or 2 * attempt > _ATTEMPTS or _generations(later) == _generations(members)
                if not is_final:
                    continue
            yield store, Look(status, findings)
            return


def look_at(media: Media, semantics: Semantics = REPAIRED, pause: float = 0) -> Look:
    """Read a store without a lock, beside any writer.

    A commit in progress looks like a fault, so a fault counts once the headers have been still for ``pause`` seconds.
    """
    with _looking(media, semantics, pause) as (_, look):
        return look
