"""Open stores and local files for the ``store`` commands."""

import os
import shutil
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import IO

from hammer2_cluster.api.addresses import NODE_FILE
from hammer2_cluster.api.cluster import Cluster
from hammer2_cluster.api.connection import Connection
from hammer2_cluster.api.content import PIECE_BYTES, has_size
from hammer2_cluster.api.directory import IMAGE, UNFINISHED, Directory, images, in_words, members_in
from hammer2_cluster.api.directory import initialize as make_store
from hammer2_cluster.api.errors import StoreError, UnknownOutcomeError
from hammer2_cluster.core.outcomes import Fatal
from hammer2_cluster.device.device import DeviceError
from hammer2_cluster.device.file import sync_directory
from hammer2_cluster.filesystem.directory import FilesystemError, NotFoundError, UnavailableError, about, shown
from hammer2_cluster.filesystem.filesystem import Filesystem
from hammer2_cluster.local import Store
from hammer2_cluster.store.images import OLD, unique_id
from hammer2_cluster.store.volume_header import BadVolumeError
from hammer2_oracle.store import failures
from hammer2_oracle.terminal.options import complain
from hammer2_proofs.support.progress import progress_display
from hammer2_spec.semantics import REPAIRED_2, Semantics
from hammer2_spec.vocabulary import PfsType

__all__ = ["StoreError", "images", "members_in", "sync_directory", "unique_id"]  # released from here


class _FileError(StoreError):
    """A file outside the store cannot be used."""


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
            failures.remember(directory, failures.CAUSES, _missed_writes(store))


def _missed_writes(store: Store) -> dict[int, str]:
    """Return the nodes that have missed a write, with the causes."""
    failed = [about(volume.name, volume.failed or "") if volume else "" for volume in store.volumes]
    why = [trouble or error for trouble, error in zip(store.trouble, failed, strict=True)]
    return {node: text for node, text in enumerate(why) if text}


def _remember_read_errors(directory: Path, store: Store) -> None:
    """Note read errors for ``status``, except injected ones."""
    told = failures.kept(directory)
    found = {
        node: volume.unreadable
        for node, volume in enumerate(store.volumes)
        if volume and volume.unreadable and not store.trouble[node] and node not in told
    }
    failures.remember(directory, failures.UNREADABLE, found)


def _report_failed_nodes(store: Store) -> None:
    for node, volume in enumerate(store.volumes):
        if volume is None or store.trouble[node]:
            continue
        if volume.failed:
            complain(f"node {node} was not written: {about(volume.name, volume.failed)}")
        elif volume.unreadable:
            complain(f"node {node} had read errors: {volume.unreadable}")


def initialize(directory: Path, types: Sequence[int], size: int, semantics: Semantics) -> None:
    """Make a store with an image of ``size`` bytes for each type. Raises StoreError with nothing made."""
    make_store(directory, types, size, semantics, complain)


@contextmanager
def named_errors(directory: Path) -> Iterator[None]:
    """Turn the failures of a store into StoreErrors that name it. An unknown outcome is passed on."""
    try:
        yield
    except (UnknownOutcomeError, _FileError):
        raise
    except (FilesystemError, BadVolumeError, DeviceError, Fatal) as error:
        raise StoreError(f"{directory}: {in_words(error)}") from None


@contextmanager
def cluster_in(directory: Path, semantics: Semantics = REPAIRED_2, *, read_only: bool = False) -> Iterator[Cluster]:
    """Open a store for one command, and name the nodes that it did without. Raises StoreError."""
    connection = Connection(Directory(directory, must_write=not read_only), semantics, read_only=read_only)
    with Cluster(connection, auto_resync=False) as cluster, named_errors(directory):
        yield cluster
        connection.settle()
        connection.take_notes()
        for node, warning in cluster.warnings.items():
            complain(f"node {node} {warning}")


def name_in_json(name: bytes) -> dict[str, str | None]:
    """Return a name in hexadecimal, and as text if it is UTF-8."""
    try:
        text = name.decode()
    except UnicodeDecodeError:
        text = None
    return {"name": text, "name_hex": name.hex()}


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


@contextmanager
def complete(file: Path, store: Path) -> Iterator[IO[bytes]]:
    """Open a file that appears only when it is complete. A device or a pipe is written directly.

    store: the directory whose images must not be overwritten. Raises StoreError.
    """
    file = file.resolve()
    if _is_an_image(file, store):
        raise _FileError(f"{file}: is an image of the store")
    special = file.exists() and not file.is_file()
    part = file if special else file.with_name(f".{os.getpid()}.part")
    try:
        try:
            with part.open("wb" if special else "xb") as target:
                yield target
            if not special:
                part.replace(file)
        finally:
            if not special:
                part.unlink(missing_ok=True)
    except OSError as error:
        raise _FileError(f"{file}: {error.strerror}") from None


def _is_an_image(file: Path, store: Path) -> bool:
    """Return whether a file is one of the store's images, or has the name of one."""
    name = file.name.removesuffix(UNFINISHED).removesuffix(OLD)
    if file.parent == store.resolve() and (IMAGE.fullmatch(name) or NODE_FILE.fullmatch(name)):
        return True
    return file.exists() and any(path is not None and path.samefile(file) for path in images(store))


def pieces_of(content: IO[bytes], size: int, file: str) -> Iterator[bytes]:
    """Yield the content in pieces. Raises StoreError unless it has ``size`` bytes."""
    done = 0
    try:
        while piece := content.read(PIECE_BYTES):
            done += len(piece)
            if done > size:
                break
            yield piece
    except OSError as error:
        raise _FileError(f"{file}: {error.strerror}") from None
    if done != size:
        raise _FileError(f"{file}: changed while it was read, nothing was stored")


@contextmanager
def source(file: str) -> Iterator[tuple[IO[bytes], int]]:
    """Open a file, or - for standard input, and yield it with its size. A pipe is copied first. Raises StoreError."""
    if file == "-" and sys.stdin is None:
        raise _FileError("standard input: is closed")
    with ExitStack() as stack:
        try:
            content: IO[bytes] = (
                sys.stdin.buffer if file == "-" else stack.enter_context(open(file, "rb"))  # noqa: PTH123 - any bytes
            )
            if not has_size(content):
                copy = stack.enter_context(tempfile.TemporaryFile())
                shutil.copyfileobj(content, copy)
                copy.seek(0)
                content = copy
            start = content.tell()
            size = content.seek(0, os.SEEK_END) - start
            content.seek(start)
        except OSError as error:
            raise _FileError(f"{file}: {error.strerror}") from None
        yield content, size


class Counter:
    """A progress counter that shows nothing."""

    def advance(self, count: int) -> None:
        """Count more bytes."""


@contextmanager
def byte_progress(what: str, total: int | None) -> Iterator[Counter]:
    """Show the bytes done, their rate and the remaining time, on a terminal only."""
    with progress_display(what, total, in_bytes=True) as update:

        class Shown(Counter):
            def advance(self, count: int) -> None:
                update(count)

        yield Shown()


def name_of(argument: str) -> bytes:
    """Return the bytes of a command-line argument."""
    return os.fsencode(argument)
