"""A store in a directory: for each node N, an image N.img or an address in N.node."""

import os
import re
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final

from hammer2_cluster.api import notes
from hammer2_cluster.api.addresses import NODE_FILE, remote_node, settings_of
from hammer2_cluster.api.errors import StoreError
from hammer2_cluster.api.media import Media, Opened
from hammer2_cluster.api.timed_device import ANSWER_SECONDS, SYNC_SECONDS, TimedDevice, Timeouts, is_seconds
from hammer2_cluster.core import host
from hammer2_cluster.core.outcomes import Fatal
from hammer2_cluster.device.device import BusyError, Device, DeviceError, DisconnectedError, WriteError
from hammer2_cluster.device.file import FileDevice, sync_directory
from hammer2_cluster.device.queued import SLICE_SECONDS, QueuedDevice
from hammer2_cluster.filesystem.directory import FilesystemError
from hammer2_cluster.local import Store
from hammer2_cluster.network.remote import RemoteNode
from hammer2_cluster.network.turns import Turns
from hammer2_cluster.store.chains import at_once
from hammer2_cluster.store.images import OLD, retire_image, swap_image, unique_id
from hammer2_cluster.store.making import make_durable
from hammer2_cluster.store.members import Members
from hammer2_cluster.store.volume_header import VolumeHeader
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import MAXCLUSTER

IMAGE: Final = re.compile(r"([0-7])\.img")
MAX_TIMEOUT_SECONDS: Final = 86_400
UNFINISHED: Final = ".unfinished"
"""The suffix of an image that init has not finished."""


def images(directory: Path) -> list[Path | None]:
    """Return each node's N.node file, else its image, else None. Raises StoreError if there is none."""
    try:
        paths = list(directory.iterdir())
    except OSError as error:
        raise StoreError(f"{directory}: {error.strerror}") from None
    if _is_unfinished({path.name for path in paths}):
        raise StoreError(f"{directory}: init was interrupted here, or is still running; run it again")
    found = {
        int(match[1]): path for kind in (IMAGE, NODE_FILE) for path in paths if (match := kind.fullmatch(path.name))
    }
    if not found:
        raise StoreError(f"{directory}: no images, expected 0.img, 1.img, ...")
    return [found.get(slot) for slot in range(max(found) + 1)]


@contextmanager
def _opened(
    directory: Path, timeouts: Timeouts, *, must_write: bool, observing: bool, queued: bool
) -> Iterator[Opened]:
    paths = images(directory)
    try:
        failing = notes.injected_failures(directory)
    except ValueError as error:
        raise StoreError(str(error)) from None

    def device_at(path: Path) -> Device:
        if NODE_FILE.fullmatch(path.name):
            remote = remote_node(path, observing=observing, timeouts=timeouts)
            return remote if observing else QueuedDevice(remote, remote.name)
        make = partial(_file, path, must_write, observing)
        if len(paths) == 1:
            return make()  # no thread (C08)
        timed = TimedDevice(make, str(path), answer_seconds=timeouts.answer, sync_seconds=timeouts.sync)
        if not queued:
            return timed
        return QueuedDevice(timed.unwrap(), str(path), answer_seconds=timeouts.answer, sync_seconds=timeouts.sync)

    with ExitStack() as stack:
        opened = Opened([None] * len(paths), [notes.ABSENT.get(failing.get(n), "") for n in range(len(paths))])
        for n, path in enumerate(paths):
            try:
                if path is not None and not opened.trouble[n]:  # a hung process may keep its image locked
                    opened.devices[n] = notes.struck(stack.enter_context(closing(device_at(path))), failing.get(n))
            except BusyError as error:
                raise StoreError(str(error)) from None
            except DeviceError as error:
                opened.trouble[n] = str(error)
        yield opened


@contextmanager
def members_in(directory: Path, *, must_write: bool, observing: bool = False) -> Iterator[Members]:
    """Open the images of a store, and lock them unless ``observing``. Raises StoreError if one is in use.

    must_write: False admits images that can only be read.
    """
    timeouts = Timeouts(ANSWER_SECONDS, SYNC_SECONDS)
    with _opened(directory, timeouts, must_write=must_write, observing=observing, queued=False) as opened:
        queues = opened.queues()
        for queue in queues.values():
            queue.writes_through = True
        try:
            Turns(queues).take(len(opened.devices), opened.present() - len(queues), lambda: None, patient=True)
        except FilesystemError as error:
            raise StoreError(str(error)) from None
        yield opened.members()


def _file(path: Path, must_write: bool, observing: bool) -> FileDevice:
    try:
        file = FileDevice(path, writable=not observing, locked=not observing)
    except DeviceError as error:
        if must_write or observing or isinstance(error, BusyError):
            raise
        file = FileDevice(path, writable=False)
    if not observing:
        try:
            at_once(make_durable(file))
        except WriteError:
            file.close()
            raise
    return file


def _innermost(device: object) -> object:
    while (below := getattr(device, "below", None)) is not None:
        device = below
    return device


def _settings(path: Path | None) -> Hashable:
    if path is None or NODE_FILE.fullmatch(path.name):
        return path and settings_of(path)
    with suppress(OSError):
        status = path.stat()
        return status.st_mode, status.st_size
    return None


def _is_read_only(path: Path) -> bool:
    return bool(IMAGE.fullmatch(path.name)) and not os.access(path, os.W_OK)


def initialize(
    directory: Path, types: Sequence[int], size: int, semantics: Semantics, warn: Callable[[str], None] = lambda _: None
) -> None:
    """Create a store with an image of ``size`` bytes for each type. Raises StoreError with nothing created.

    The images get their names only when all are complete. The remains of an interrupted run are replaced.
    """
    if not 1 <= len(types) <= MAXCLUSTER:
        raise StoreError(f"a cluster has 1 to {MAXCLUSTER} nodes, not {len(types)}")
    made_directory = not directory.exists()
    new_parents = [parent for parent in directory.resolve().parents if not parent.exists()]
    made: list[FileDevice] = []
    try:
        directory.mkdir(parents=True, exist_ok=True)
        _make_room(directory, warn)
        made.extend(FileDevice.make(directory / f"{slot}.img{UNFINISHED}", size) for slot in range(len(types)))
        Store.make(made, types, unique_id, semantics=semantics).close()
        for device in reversed(made):  # 0.img appears last, and marks the store as complete
            device.path.replace(device.path.with_suffix(""))
        sync_directory(directory)
        for new in (directory.resolve(), *new_parents):
            with suppress(PermissionError):  # a directory that cannot be read cannot be synced
                sync_directory(new.parent)
    except BaseException as error:
        for device in made:
            device.close()
            device.path.unlink(missing_ok=True)
            device.path.with_suffix("").unlink(missing_ok=True)
        if made_directory and directory.is_dir() and not any(directory.iterdir()):
            directory.rmdir()
        if isinstance(error, OSError):
            raise StoreError(f"{error.filename or directory}: {error.strerror}") from None
        if isinstance(error, (ValueError, DeviceError, FilesystemError, Fatal)):
            raise StoreError(in_words(error)) from None
        raise


def _is_unfinished(names: set[str]) -> bool:
    return "0.img" not in names and f"0.img{UNFINISHED}" in names


def _make_room(directory: Path, warn: Callable[[str], None]) -> None:
    """Remove the remains of a killed init. Raises StoreError if there is a store, or an init is running."""
    names = {path.name for path in directory.iterdir()}
    there = sorted(name for name in names if IMAGE.fullmatch(name) or NODE_FILE.fullmatch(name))
    unfinished = sorted(name for name in names if IMAGE.fullmatch(name.removesuffix(UNFINISHED)) and name not in there)
    if there and not _is_unfinished(names):
        raise StoreError(f"{directory / there[0]}: exists already")
    for name in unfinished:
        try:
            FileDevice(directory / name).close()
        except BusyError as error:
            raise StoreError(str(error)) from None
        except DeviceError:
            pass  # truncated, so no process has it open
    if unfinished:
        warn(f"{directory}: replacing the remains of an interrupted init")
    for name in (*there, *reversed(unfinished)):  # 0.img.unfinished goes last: it marks the others as remains
        (directory / name).unlink()


def in_words(error: Exception) -> str:
    """Describe an error, and say so if it is a panic or crash of the original."""
    return f"the original would crash here: {error}" if isinstance(error, Fatal) else str(error)


def _limit(seconds: float | None, default: float) -> float:
    if seconds is not None and not (is_seconds(seconds) and 0 < seconds <= MAX_TIMEOUT_SECONDS):
        raise ValueError(
            f"a node's timeout is a number above 0 and at most {MAX_TIMEOUT_SECONDS} seconds, not {seconds!r:.40}"
        )
    return default if seconds is None else float(seconds)


def _is_away(queue: QueuedDevice) -> bool:
    return isinstance(queue.problem, DisconnectedError | BusyError)


def _ended(call: Future[object]) -> Future[object]:
    while not call.done():
        host.current().wait([call], SLICE_SECONDS)
    return call


class Directory(Media):
    """The images and node addresses in a directory."""

    is_shared = True

    def __init__(
        self,
        path: Path,
        *,
        must_write: bool = True,
        answer_timeout: float | None = None,
        sync_timeout: float | None = None,
    ) -> None:
        """Use the store at a path. Unless ``must_write``, read-only images take part. Raises ValueError."""
        self._path: Final = path
        self._must_write: Final = must_write
        self.timeouts = Timeouts(_limit(answer_timeout, ANSWER_SECONDS), _limit(sync_timeout, SYNC_SECONDS))
        self._devices: list[Device | None] = []
        self._queues: dict[int, QueuedDevice] = {}
        self._reported: dict[int, tuple[str, str]] = {}
        """The faults of the nodes that keep their own, as of the last ``observe``."""

    @contextmanager
    def open(self) -> Iterator[Opened]:
        """See ``Media``."""
        with _opened(self._path, self.timeouts, must_write=self._must_write, observing=False, queued=True) as opened:
            self._devices, self._queues = opened.devices, opened.queues()
            yield opened

    @contextmanager
    def observe(self) -> Iterator[Members]:
        """See ``Media``."""
        with _opened(self._path, self.timeouts, must_write=False, observing=True, queued=False) as opened:
            nodes = enumerate(map(_innermost, opened.devices))
            self._reported = {n: it.faults for n, it in nodes if isinstance(it, RemoteNode) and it.faults}
            yield opened.members()

    def fingerprint(self) -> Hashable:
        """See ``Media``: the images, the addresses, the keys and the injected failures."""
        with suppress(StoreError):  # opening reports it
            return *map(_settings, images(self._path)), *self._injected().items()
        return None

    def has_replaced_device(self) -> bool:
        """See ``Media``."""
        try:
            for file in self._files():
                file.require_in_place()
        except WriteError:
            return True
        return False

    def _files(self) -> list[FileDevice]:
        return [it for it in map(_innermost, self._devices) if isinstance(it, FileDevice)]

    def disown(self) -> None:
        """See ``Media``."""
        for file in self._files():
            file.close()

    def _is_remote(self, node: int) -> bool:
        return (self._path / f"{node}.node").exists()

    def _at_remote(self, node: int, request: Callable[[RemoteNode], None]) -> None:
        queue = self._queues.get(node)
        problem = queue.problem if queue else None
        otherwise = "or detach it to replace it with a local image"
        if queue is None or not isinstance(queue.below, RemoteNode) or _is_away(queue):
            raise DeviceError(f"node {node} is unreachable{f' ({problem})' if problem else ''}; start it, {otherwise}")
        answer = _ended(queue.call(partial(request, queue.below)))
        if problem and answer.exception():
            raise DeviceError(f"node {node} cannot switch its image ({problem}); restart it, {otherwise}")
        answer.result()

    def swap(self, node: int, size: int, peer: VolumeHeader) -> None:
        """See ``Media``. Raises StoreError."""
        try:
            if self._is_remote(node):
                if (queue := self._queues.get(node)) and not _is_away(queue):
                    _ended(queue.call(bool))  # an earlier call that fails would drop the request
                self._at_remote(node, lambda remote: remote.replace(size))
            else:
                swap_image(self._path / f"{node}.img", node, size, peer)
            notes.change(self._path, node, None)
        except (OSError, ValueError, DeviceError) as error:
            raise StoreError(str(error)) from None

    def retire(self, node: int) -> None:
        """See ``Media``."""
        if self._is_remote(node):
            with suppress(DeviceError):
                self._at_remote(node, RemoteNode.retire)
        else:
            retire_image(self._path / f"{node}.img")

    @contextmanager
    def old_devices(self) -> Iterator[list[Device]]:
        """See ``Media``."""
        with ExitStack() as stack:
            devices: list[Device] = []
            for path in sorted(self._path.glob(f"?.img{OLD}")):
                with suppress(DeviceError):
                    devices.append(
                        stack.enter_context(closing(TimedDevice(partial(_file, path, False, True), str(path))))
                    )
            yield devices

    def _injected(self) -> dict[int, str]:
        with suppress(ValueError):  # opening reports it
            return {n: f"told to fail: {how.value}" for n, how in notes.injected_failures(self._path).items()}
        return {}

    def notes(self, topic: str) -> dict[int, str]:
        """See ``Media``. Injected failures and missing permissions make a node unwritable, too."""
        noted = notes.remembered(self._path, topic)
        if topic != notes.CAUSES:
            noted |= {n: faults[topic == notes.UNREADABLE] for n, faults in self._reported.items()}
            noted = {n: why for n, why in noted.items() if why}
        if topic != notes.UNWRITABLE:
            return noted
        denied = [n for n, path in enumerate(images(self._path)) if path and _is_read_only(path)]
        return noted | dict.fromkeys(denied, "its image is read-only") | self._injected()

    def note(self, topic: str, news: dict[int, str], cleared: Iterable[int] = ()) -> None:
        """See ``Media``. An injected failure is no fault of the medium."""
        cleared = {*cleared}
        if news and topic != notes.CAUSES:
            news = {n: news[n] for n in news.keys() - self._injected().keys()}
        for n, queue in self._queues.items():
            if topic != notes.CAUSES and isinstance(node := queue.below, RemoteNode) and (faults := node.faults):
                if topic == notes.UNREADABLE and (n in news or n in cleared) and (n in news) != bool(faults[1]):
                    queue.call(partial(node.note_damage, news.get(n, "")))
                news = {m: why for m, why in news.items() if m != n}  # the node keeps its own faults
        notes.remember(self._path, topic, news, cleared)
