"""Helpers of the first release's ``store`` commands. No command uses them; they remain for released programs.

New code opens a store with ``directory.cluster_in``, and repairs it with ``resync.resynchronize``.
"""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import IO, Final

from hammer2_cluster.core.outcomes import Fatal
from hammer2_cluster.core.streams import pieces_from
from hammer2_cluster.replication.errors import StoreError
from hammer2_cluster.replication.failure import replacements
from hammer2_cluster.replication.local import Store
from hammer2_cluster.storage.device.device import DeviceError
from hammer2_cluster.storage.files.directory import (
    FilesystemError,
    NotFoundError,
    UnavailableError,
    about,
    printable,
    shown,
)
from hammer2_cluster.storage.files.filesystem import Filesystem
from hammer2_cluster.storage.tree.images import REPLACEMENT, unique_id
from hammer2_cluster.storage.tree.volume_header import BadVolumeError
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_cluster.store.api.content import PIECE_BYTES
from hammer2_cluster.store.api.maintenance.repair import Repair
from hammer2_cluster.store.api.storage import notes
from hammer2_cluster.store.api.storage.directory import Directory, members_in
from hammer2_cluster.store.api.storage.store_files import in_words
from hammer2_cluster.store.service import Service
from hammer2_oracle.cli.store.directory import _FileError, name_of, named_errors
from hammer2_oracle.cli.store.resync import Node, _in_words
from hammer2_oracle.terminal.options import complain
from hammer2_proofs.support.progress import progress_display
from hammer2_spec.original.semantics import Semantics
from hammer2_spec.vocabulary import PfsType


@contextmanager
def opened(directory: Path, semantics: Semantics, *, must_write: bool) -> Iterator[Store]:
    """Open the store in a directory, and name the nodes that fail. Raises StoreError for any failure of the store.

    must_write: see ``members_in``.
    """
    with members_in(directory, must_write=must_write) as members:
        try:
            store = Store.of(members, unique_id, semantics, must_settle=must_write)
        except BadVolumeError as error:
            raise StoreError(f"{directory}: {error}") from None
        try:
            for node, trouble in enumerate(store.trouble):
                if trouble:
                    complain(f"node {node} takes no part: {trouble}")
            yield store
        except StoreError:
            raise
        except FilesystemError as error:
            if not isinstance(error, UnavailableError):  # that error names the nodes itself
                _report_failed_nodes(store)
            _remember_read_errors(directory, store)
            raise StoreError(f"{directory}: {in_words(error)}") from None
        except (BadVolumeError, DeviceError, Fatal) as error:
            raise StoreError(f"{directory}: {in_words(error)}") from None
        _report_failed_nodes(store)
        _remember_read_errors(directory, store)
        if must_write:
            notes.remember(directory, notes.CAUSES, _missed_writes(store))


def _missed_writes(store: Store) -> dict[int, str]:
    """Return the nodes that have missed a write, with the causes."""
    failed = [about(volume.name, volume.failed or "") if volume else "" for volume in store.volumes]
    why = [trouble or error for trouble, error in zip(store.trouble, failed, strict=True)]
    return {node: text for node, text in enumerate(why) if text}


def _remember_read_errors(directory: Path, store: Store) -> None:
    """Note read errors for ``status``, except injected ones."""
    told = notes.injected_failures(directory)
    found = {
        node: volume.unreadable
        for node, volume in enumerate(store.volumes)
        if volume and volume.unreadable and not store.trouble[node] and node not in told
    }
    notes.remember(directory, notes.UNREADABLE, found)


def _report_failed_nodes(store: Store) -> None:
    for node, volume in enumerate(store.volumes):
        if volume is None or store.trouble[node]:
            continue
        if volume.failed:
            complain(f"node {node} was not written: {about(volume.name, volume.failed)}")
        elif volume.unreadable:
            complain(f"node {node} had read errors: {volume.unreadable}")


def mounted(store: Store, label: str | None = None) -> Filesystem:
    """Mount the live PFS or a snapshot, and name the nodes left out, except lagging slaves. Raises StoreError."""
    try:
        filesystem = store.mount() if label is None else store.mount(name_of(label))
    except NotFoundError:
        if label is None:
            raise
        raise StoreError(f"there is no snapshot {shown(name_of(label))}") from None
    for node, why in enumerate(filesystem.left_out):
        volume = store.volumes[node]
        if volume is None or not why:
            continue
        kind = filesystem.pmp.pfs_types[node]
        if volume.unreadable or kind == PfsType.MASTER or (label is None and kind == PfsType.NONE):
            complain(f"node {node} takes no part: {why}")
            store.trouble[node] = why
    return filesystem


@contextmanager
def interrupted(what_became_of_it: str) -> Iterator[None]:
    """Attach an outcome to Ctrl-C in the block."""
    try:
        yield
    except KeyboardInterrupt:
        raise KeyboardInterrupt(what_became_of_it) from None


@contextmanager
def writing(store: Store, filesystem: Filesystem) -> Iterator[None]:  # noqa: ARG001 - released parameters
    """Report Ctrl-C as an unknown outcome."""
    with interrupted("during the commit: the change takes effect as a whole, or not at all"):
        yield


@contextmanager
def changing(store: Store, filesystem: Filesystem) -> Iterator[None]:
    """Commit the changes of the block atomically."""
    with interrupted("nothing was changed"):
        yield
    with writing(store, filesystem):
        store.run(filesystem.flush())


def pieces_of(content: IO[bytes], size: int, file: str) -> Iterator[bytes]:
    """Yield the content in pieces. Raises StoreError unless it has ``size`` bytes."""
    done = 0
    try:
        for piece in pieces_from(content, PIECE_BYTES):
            done += len(piece)
            if done > size:
                break
            yield piece
    except OSError as error:
        raise _FileError(f"{file}: {error.strerror}") from None
    if done != size:
        raise _FileError(f"{file}: changed while it was read, nothing was stored")


SECONDS: Final = 0.5
"""The interval of checks whether a resync worker has given up."""


def wait_for_all(service: Service, tell: Callable[[], None]) -> None:
    """Wait until each node is in sync, or its worker has given up."""
    while not all(service.watchers[n].is_idle for n in service.wait_for_nodes(SECONDS, tell)):
        if replacements.is_pending(service.control, 0):
            service.run(0, service.clients[0].session.record_replacements)


def nodes_of(service: Service) -> list[Node]:
    """Return the state and the resync progress of every node."""
    nodes = []
    for n, watcher in enumerate(service.watchers):
        done = watcher.progress
        in_step = service.is_in_sync(n)
        why = "" if in_step else about(f"node {n}", service.why(n))
        given_up = [printable(label) for label in watcher.removed_snapshots]
        nodes.append(Node(n, in_step, why, done.passes, done.copied, done.removed, done.skipped, given_up))
    return nodes


@contextmanager
def progress(service: Service) -> Iterator[Callable[[], None]]:
    """Show the blocks copied so far, on a terminal only."""
    with progress_display("resync") as update:
        yield lambda: update(text="; ".join(_in_words(node) for node in nodes_of(service) if not node.in_step))


UNFINISHED = REPLACEMENT


def put_new_image(directory: Path, node: int, size: int | None) -> None:
    """Give a node an empty image, which the next resync fills. Raises StoreError if the others need the old one."""
    with closing(Connection(Directory(directory))) as connection, named_errors(directory), connection.writing_through():
        Repair(connection).swap(node, size)
