"""Format and inspect the nodes of a store, in the calling thread."""

from collections.abc import Callable, Coroutine, Sequence
from contextlib import closing, suppress
from typing import Any, Final, NamedTuple

from hammer2_cluster.core.errors import FilesystemError, UnavailableError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.membership import SOFT_TYPES
from hammer2_cluster.original.objects import Pfs
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.replication.failure.replacements import Successors, recorded
from hammer2_cluster.replication.failure.restores import (
    IN_DOUBT,
    TOO_OLD,
    Evidence,
    examine,
    in_doubt,
    newest_of,
    overtaken,
    too_old,
)
from hammer2_cluster.replication.outbox.member import record_types
from hammer2_cluster.replication.outbox.restores import has_stray_tree, mark_on
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.device.device import Device, DeviceError
from hammer2_cluster.storage.files.directory import about, shown
from hammer2_cluster.storage.files.pfs import LABEL, Root, create_pfs, find_root, root_chain
from hammer2_cluster.storage.files.replicas import readable_part
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.storage.tree.ancestry import History
from hammer2_cluster.storage.tree.chains import StoredChains
from hammer2_cluster.storage.tree.layout import INDIRECT_RADIX
from hammer2_cluster.storage.tree.lineage import read_receipt
from hammer2_cluster.storage.tree.making import close_volume, format_volume, open_volume
from hammer2_cluster.storage.tree.members import Members, in_one_line, members_of
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import BadVolumeError
from hammer2_spec.semantics import REPAIRED, Semantics
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType
from hammer2_spec.vote.resolve import majority

__all__ = ["Store"]

Ids = Callable[[], bytes]
"""Returns 16 unique bytes."""

_REFUSED_TYPES: Final[dict[int, str]] = {
    PfsType.CACHE: "resolve ignores that type, so it could never be read; each client has its own cache",
    PfsType.COPY: "the original gives that type no meaning; use a slave",
}


class NodeStatus(NamedTuple):
    """The known state of one node."""

    root: Root | None
    """The root of the requested PFS."""
    generation: int
    size: int
    """In bytes."""
    free: int
    """In bytes; the rest is used, or reserved."""
    trouble: str
    """Why the node takes no part, or the empty string."""


def labels_in(view: View) -> list[bytes]:
    """Return the labels of all PFSs except the live one."""
    others = [at_once(view.replicas.name(readable_part(view.roots)[key])) for key in view.catalog.foreign]
    return sorted([*view.readable_labels(), *others])


class Store:
    """The nodes of a cluster, with a sequential runner."""

    def __init__(
        self, volumes: Sequence[Volume | None], trouble: Sequence[str], ids: Ids, semantics: Semantics = REPAIRED
    ) -> None:
        self.volumes: Final = list(volumes)
        self.trouble: Final = list(trouble)
        """Why each node takes no part, or the empty string."""
        self.chains: Final = StoredChains(volumes, uuids=lambda _hmp, _offset: ids())
        self._roots: Final[dict[int, Root]] = {}
        """The live PFS of each node when it was opened."""
        self._strays: list[int] = []
        self._histories: Final[dict[int, History]] = {}
        self.on: Final = Sequential(self.chains, self.chains.content.repairs(semantics))

    @classmethod
    def make(
        cls,
        devices: Sequence[Device],
        types: Sequence[int],
        ids: Ids,
        *,
        indirect_radixes: Sequence[int] | None = None,
        semantics: Semantics = REPAIRED,
    ) -> "Store":
        """Format the devices, and create an empty PFS.

        Args:
            devices: the device of each node. Its content is destroyed.
            types: each node's PfsType.
            ids: returns 16 unique bytes at each call.
            indirect_radixes: each node's size of indirect blocks, if not the default.
            semantics: the repairs to enable.

        Raises:
            ValueError: the number of devices or types, a size or a radix is invalid, or a type is CACHE or COPY.
            DeviceError: a device cannot be formatted.
            FilesystemError: the PFS cannot be created.
        """
        if not 1 <= len(devices) <= MAXCLUSTER or len(devices) != len(types):
            raise ValueError(f"a cluster has 1 to {MAXCLUSTER} nodes and a type for each, not {len(devices)}")
        for pfs_type in types:
            if pfs_type in _REFUSED_TYPES:
                raise ValueError(f"a store cannot have a {PfsType(pfs_type).name} member: {_REFUSED_TYPES[pfs_type]}")
        clid = ids()
        radixes = indirect_radixes or [INDIRECT_RADIX] * len(devices)
        for slot, (device, radix) in enumerate(zip(devices, radixes, strict=True)):
            at_once(format_volume(device, ids(), clid, slot=slot, nodes=len(devices), indirect_radix=radix))
        store = cls.open(devices, ids, semantics)
        store.run(create_pfs(Sequential(store.chains, store.on.semantics), store.chains, LABEL, types, ids()))
        if SOFT_TYPES.isdisjoint(types):
            return store
        for node, device in enumerate(devices):
            at_once(record_types(device, node, types))
        return cls.open(devices, ids, semantics)

    @classmethod
    def open(cls, devices: Sequence[Device | None], ids: Ids, semantics: Semantics = REPAIRED) -> "Store":
        """Open the volumes. One that cannot be opened takes no part. Raises BadVolumeError if none can."""
        return cls.of(at_once(members_of(devices)), ids, semantics)

    @classmethod
    def of(cls, members: Members, ids: Ids, semantics: Semantics = REPAIRED, *, must_settle: bool = True) -> "Store":
        """Open the volumes of known members, as ``open`` does. For ``must_settle``, see ``open_volume``."""
        store = cls._of(members, ids, semantics, must_settle)
        if not (must_settle and cls._needs_recovery(store)):
            return store
        devices = [volume.device if volume else None for volume in store.volumes]
        # If recovery fails, mounting reports the state of the nodes.
        with suppress(FilesystemError), closing(Engine(Inline(len(devices)), devices)) as engine:
            engine.run(0, engine.clients[0].session.open)
            engine.runner.catch_up()
        return cls._of(members, ids, semantics, must_settle)

    def _needs_recovery(self) -> bool:
        """Return whether a crash or a restore has left the newest version on a minority of the masters."""
        masters = [root for root in self._roots.values() if root.inode.pfs_type == PfsType.MASTER]
        tids = [root.mirror_tid for root in masters]
        return bool(tids) and tids.count(max(tids)) < majority(masters[0].inode.pfs_nmasters) <= len(tids)

    @property
    def masters(self) -> int:
        """The number of masters, absent ones included. Without a readable root, every node may be one."""
        return max((root.inode.pfs_nmasters for root in self._roots.values()), default=len(self.volumes))

    def evidence(self) -> Evidence:
        """Return lower bounds on the version to serve. Raises DivergedError if the nodes hold two histories."""
        return examine(self._histories, self._strays)

    def _is_stray(self, node: int) -> bool:
        mark = at_once(mark_on(deref(self.volumes[newest_of(self._histories)]), node))
        return at_once(has_stray_tree(deref(self.volumes[node]), mark)) is True  # otherwise nothing is served

    @classmethod
    def _of(cls, members: Members, ids: Ids, semantics: Semantics, must_settle: bool) -> "Store":
        volumes: list[Volume | None] = []
        for hmp, (device, found, _) in enumerate(zip(*members, strict=True)):
            volumes.append(None)
            if device is None or found is None:
                continue
            try:
                confirmed = members.confirmed_tid
                volumes[hmp] = at_once(open_volume(device, hmp, confirmed_tid=confirmed, must_settle=must_settle))
            except (BadVolumeError, DeviceError) as error:
                members.trouble[hmp] = str(error)
        if not any(volumes):
            raise BadVolumeError(in_one_line(members.trouble))
        store = cls(volumes, members.trouble, ids, semantics)
        store._leave_old_media_out()
        return store

    def _leave_old_media_out(self) -> None:
        """Exclude any disk that a present node records as replaced (P11), or that is too old to be compared."""
        successors = Successors()
        volumes = [volume for volume in self.volumes if volume is not None]
        new = []  # a disk has no root until it is recorded, so the record may still name its predecessor
        for volume in volumes:
            with suppress(DeviceError, UnavailableError):
                root = self.run(find_root(self.on, self.chains, volume, LABEL))
                if root is None:
                    new.append(volume)
                else:
                    self._roots[volume.hmp] = root
                    chain = at_once(root_chain(self.chains, volume, root, Pfs(0, [0] * MAXCLUSTER, 0)))
                    successors.learn(root.mirror_tid, at_once(recorded(chain)))
                    self.chains.drop(chain)  # the mount reloads it as part of its cluster
        for volume in volumes:
            if volume not in new and (objection := successors.objection_to(volume)):
                self._leave_out(volume.hmp, objection)
        for volume in volumes:
            if (root := self._roots.get(volume.hmp)) is not None:
                is_master = root.inode.pfs_type == PfsType.MASTER
                receipt = at_once(read_receipt(volume))
                self._histories[volume.hmp] = History.of(volume.header, root.mirror_tid, receipt, is_master=is_master)
        for node in in_doubt(self._histories):
            self._leave_out(node, IN_DOUBT)
            del self._histories[node]
        self._strays = [*filter(self._is_stray, overtaken(self._histories))]
        for node in too_old(self._histories, self._strays):
            self._leave_out(node, TOO_OLD)

    def _leave_out(self, node: int, cause: str) -> None:
        self.volumes[node] = self.chains.volumes[node] = None
        self.trouble[node] = cause
        self._roots.pop(node, None)

    def run[Result](self, operation: Coroutine[Any, Any, Result]) -> Result:
        """Run an operation, and return its result.

        Args:
            operation: a coroutine of the filesystem or of the cluster operations. Its errors pass through.

        Raises:
            RuntimeError: the operation would have to wait.
        """
        return self.on.run(operation)

    def view(self) -> View:
        """Return the newest flushed version on any node. Raises DamagedError if no node has one."""
        return View({node: volume for node, volume in enumerate(self.volumes) if volume is not None})

    def snapshots(self) -> list[bytes]:
        """Return the labels of all PFSs except the live one."""
        try:
            view = self.view()
        except UnavailableError:
            return []
        return labels_in(view)

    def status(self, label: bytes = LABEL) -> list[NodeStatus]:
        """Return the state of every node.

        Args:
            label: the PFS whose root is reported.
        """
        nodes = []
        for volume, trouble in zip(self.volumes, self.trouble, strict=True):
            if volume is None:
                nodes.append(NodeStatus(None, 0, 0, 0, trouble))
                continue
            root = None
            cause = str(volume.failed or "")
            try:
                root = self.run(find_root(self.on, self.chains, volume, label))
                cause = cause or ("" if root else f"has no {shown(label)}")
            except UnavailableError as error:
                cause = about(volume.name, error)
            header = volume.header
            nodes.append(NodeStatus(root, header.generation, header.size, volume.freemap.free_bytes, cause))
        return nodes

    def close(self) -> None:
        """Close all devices. Unflushed changes are lost. Raises WriteError."""
        for volume in self.volumes:
            if volume is not None:
                at_once(close_volume(volume))
