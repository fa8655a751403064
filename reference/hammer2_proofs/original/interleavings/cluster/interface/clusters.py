"""A cluster in a form: its disks at the start, its writes and its restarts."""

from collections.abc import Mapping
from typing import Any, Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.reference import FILE_NAME, Lock, LockedDirectory, NodeState, ReadOnlyLock
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.contents import elements_in
from hammer2_cluster.reference.disk import Image
from hammer2_cluster.reference.inspection import ClusterOnImages, disks_of, miscounts_of
from hammer2_cluster.replication.outbox.marks import Conflict
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.inode_data import REGULAR_FILE, TABLE_AT, InodeData
from hammer2_proofs.original.interleavings.cluster.followed import FollowedCluster
from hammer2_proofs.original.interleavings.cluster.interface.elements import ELEMENTS, file_in, writable
from hammer2_proofs.original.interleavings.cluster.interface.forms import Form
from hammer2_proofs.original.interleavings.cluster.interface.images import LABELS, NAMES, images_of
from hammer2_proofs.original.interleavings.cluster.interface.kinds import NEW, OLD, AnyLock
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import expect
from hammer2_proofs.support.options import DEFAULT_SEED
from hammer2_spec.vocabulary import OpFlag


class ClusterInForm(ClusterOnImages, FollowedCluster):
    """Its nodes start in sync, with the entries on their disks and not in their memory.

    ``entries`` and ``snapshots`` leave out what the form has added. The end of its ``with`` block requires that the
    form's snapshots are unchanged, and that the protocol allows all steps.
    """

    def __init__(
        self,
        form: Form,
        size: str = "small",
        *,
        clients: int = 2,
        semantics: str = "repaired",
        crash_seed: int | None = DEFAULT_SEED,
        **followers: int,
    ) -> None:
        self.form: Final = form
        self.element: Final = ELEMENTS[form.element]
        self._follows_a_resync = False
        self._first_images: Final = images_of(
            size, form.element, form.space, has_snapshots=form.has_snapshots, masters=form.masters, **followers
        )
        super().__init__(
            self._first_images,
            masters=form.masters,
            links=form.links,
            clients=clients,
            semantics=semantics,
            crash_seed=crash_seed,
            **followers,
        )

    def __exit__(self, error_type: object = None, *_: object) -> None:
        try:
            if error_type is None:
                self._check_the_end()
                self.require_the_protocol()
        finally:
            self.close()

    # ---- for the statements

    def write(self, data: bytes = NEW) -> None:
        """Commit a new content of the file, and a new text of the element."""
        with self.lock() if self.form.element == "file" else self.lock_directory() as lock:
            self.change(lock, data)
        if self.form.element != "file":
            holders = [node for node in range(self.form.masters) if self.text(node) == _text_for(data)]
            expect(len(holders) >= self.form.majority, True)

    def change(self, lock: AnyLock, data: bytes = NEW) -> None:
        """Change the file, and under a lock on the directory the element too."""
        if not isinstance(lock, LockedDirectory):
            lock.modify(data)
            return
        if self.form.space == "full":
            _overwrite_the_file(lock, data)
        else:
            lock.modify(FILE_NAME, data)
        if self.form.element != "file":
            self.element.set_text(lock, _text_for(data))

    def text(self, node: int, label: bytes = LABEL) -> bytes | None:
        """Return the element's text on a node's disk, in the directory or in a snapshot. None if it is absent."""
        for stored in deref(elements_in(disks_of(self)[node].durable)[op.dirhash(label)].below):
            if stored.key == self.element.key:
                return deref(stored.content)[self.element.text]
        return None

    def leave_spare_masters(self, spare: int) -> None:
        """Fail the last masters, until a quorum can do without only so many of the others."""
        for node in range(self.form.majority + spare, self.form.masters):
            self.fail(node)

    # ---- observations

    def entries(self, node: int) -> dict[bytes, bytes]:
        """Return the statement's own entries."""
        return own_entries(super().entries(node))

    def snapshots(self, node: int) -> dict[bytes, dict[bytes, bytes]]:
        """Return the statement's own snapshots."""
        snapshots = super().snapshots(node).items()
        return {label: own_entries(entries) for label, entries in snapshots if label not in LABELS}

    # ---- the steps that can follow a restart

    def lock(self, client: int = 0, **options: Any) -> Any:  # noqa: ANN401 - passed on unchanged
        """See ``ReferenceCluster``."""
        self._restart_if_idle(is_session_next=not options.get("shared") and options.get("soft") is None)
        return super().lock(client, **options)

    def lock_directory(self, client: int = 0, **options: Any) -> LockedDirectory:  # noqa: ANN401 - passed on unchanged
        """See ``ReferenceCluster``."""
        self._restart_if_idle(is_session_next=not options.get("shared"))
        return super().lock_directory(client, **options)

    def lock_read_only(self, client: int = 0, **options: Any) -> ReadOnlyLock:  # noqa: ANN401 - passed on unchanged
        """See ``ReferenceCluster``."""
        self._restart_if_idle(is_session_next=False)
        return super().lock_read_only(client, **options)

    def merge(self, node: int, client: int = 0, *, halfway: bool = False) -> list[Conflict]:
        """See ``ReferenceCluster``."""
        self._restart_if_idle(is_session_next=True)
        return super().merge(node, client, halfway=halfway)

    def resync(self, node: int, *, halfway: bool = False) -> bool:
        """See ``ReferenceCluster``. Several in a row have only one restart."""
        if not self._follows_a_resync:
            self._restart_if_idle(is_session_next=False)
        self._follows_a_resync = True
        return super().resync(node, halfway=halfway)

    def _restart_if_idle(self, *, is_session_next: bool) -> None:
        """Unless the next step opens a session, bring back the nodes that were in sync."""
        self._follows_a_resync = False
        if not self.form.restarts or not self._is_idle():
            return
        in_sync = self._nodes_in(NodeState.IN_SYNC)
        self.restart()
        if not is_session_next and self.resolve().quorum:
            for node in in_sync:
                super().resync(node)

    def _is_idle(self) -> bool:
        """A restart would end a lock or a resync, and its session would take a planned failure."""
        if not self._close_engine.alive:
            return False
        is_busy = self.locks or self.soft_locks or self._nodes_in(NodeState.RESYNCING)
        return bool(self.mounted_nodes) and not (is_busy or self.planned_failures or self.planned_cuts)

    def _nodes_in(self, state: NodeState) -> list[int]:
        """Unlike ``nodes``, this reads no disk."""
        return [node for node in range(len(self._first_images)) if self._state_of(node) is state]

    def _check_the_end(self) -> None:
        if self.form.restarts and self._is_idle() and (in_sync := self._nodes_in(NodeState.IN_SYNC)):
            node = in_sync[0]
            before = (self.entries(node), self.snapshots(node), self.text(node))
            self._restart_if_idle(is_session_next=False)
            expect((self.entries(node), self.snapshots(node), self.text(node)), before)
            expect(miscounts_of(self, node), ())
        if self.form.has_snapshots:
            first = _snapshots_of_the_form(self._first_images[0])
            changed = [
                node for node, disk in enumerate(disks_of(self)) if _snapshots_of_the_form(disk.durable) != first
            ]
            expect(changed, [])


def own_entries(entries: Mapping[bytes, bytes]) -> dict[bytes, bytes]:
    """Return the entries without those that a form adds."""
    return {name: data for name, data in entries.items() if name not in NAMES}


def _overwrite_the_file(directory: Lock, data: bytes) -> None:
    file = file_in(directory)
    inode = writable(directory, file)
    InodeData(type=REGULAR_FILE, op_flags=OpFlag.DIRECTDATA, size=len(data), name=FILE_NAME).write(inode)
    inode[TABLE_AT : TABLE_AT + len(data)] = data
    expect(directory.call(op.modsync, file), 0)


def _text_for(data: bytes) -> bytes:
    return data.ljust(len(OLD))[: len(OLD)]


def _snapshots_of_the_form(image: Image) -> list[object]:
    return [elements_in(image).get(op.dirhash(label)) for label in LABELS]
