"""The media of a store in a directory: local images, and the addresses of served nodes."""

import os
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import ExitStack, closing, contextmanager, suppress
from enum import Enum, auto
from functools import partial
from pathlib import Path
from typing import Final

from hammer2_cluster.core import timing
from hammer2_cluster.core.interruptions import ordinary, tolerate
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.errors import StoreError, TimedOutError
from hammer2_cluster.storage.device.device import (
    BusyError,
    Device,
    DeviceError,
    DisconnectedError,
    ShortageError,
    WriteError,
    is_write_fault,
)
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.storage.device.queued import QueuedDevice, queue_of, wait_for_queues
from hammer2_cluster.storage.tree.enlarging import enlarge_image
from hammer2_cluster.storage.tree.images import retire_image, swap_image, swap_in
from hammer2_cluster.storage.tree.making import make_durable
from hammer2_cluster.storage.tree.members import Members
from hammer2_cluster.storage.tree.old_images import old_images
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import VolumeHeader
from hammer2_cluster.store.api.storage import background, notes
from hammer2_cluster.store.api.storage.addresses import (
    NODE_FILE,
    cluster_of,
    remote_node,
    set_aside_leftover,
    settings_of,
)
from hammer2_cluster.store.api.storage.media import Media, Opened
from hammer2_cluster.store.api.storage.store_files import IMAGE, images
from hammer2_cluster.store.api.storage.timed_device import TimedDevice, Timeouts, is_seconds
from hammer2_cluster.store.network.remote import Faults, RemoteNode
from hammer2_spec.vocabulary import MAXCLUSTER

MAX_TIMEOUT_SECONDS: Final = 86_400


class _Use(Enum):
    """How nodes are opened."""

    OBSERVED = auto()
    """Read-only, and without a lock."""
    LOCKED = auto()
    QUEUED = auto()
    """Locked, and each image behind a queue. One whose first sync outlasts the time for an answer joins later."""
    QUEUED_PATIENTLY = auto()
    """The same, but that sync gets its full time."""
    QUEUED_UNLESS_SLOW = auto()
    """The same, but an image that is slow to open goes on opening in the background."""


class _StillOpeningError(BusyError):
    """An image goes on opening in the background."""


def _file(path: Path, must_write: bool, observing: bool, before_sync: Callable[[], None] = lambda: None) -> FileDevice:
    try:
        file = FileDevice(path, writable=not observing, locked=not observing)
    except DeviceError as error:
        if must_write or observing or isinstance(error, BusyError):
            raise
        file = FileDevice(path, writable=False)
    if not observing:
        before_sync()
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


def _settings_of(path: Path | None) -> Hashable:
    if path is None:
        return None
    if NODE_FILE.fullmatch(path.name):
        return settings_of(path)
    try:
        status = path.stat()
    except ordinary(OSError):
        return None
    return status.st_mode, status.st_size


def _is_read_only(path: Path) -> bool:
    return bool(IMAGE.fullmatch(path.name)) and os.access(path, os.F_OK) and not os.access(path, os.W_OK)


def _limit(seconds: float | None, default: float) -> float:
    if seconds is not None and not (is_seconds(seconds) and 0 < seconds <= MAX_TIMEOUT_SECONDS):
        raise ValueError(
            f"a node's timeout is a number above 0 and at most {MAX_TIMEOUT_SECONDS} seconds, not {seconds!r:.40}"
        )
    return default if seconds is None else float(seconds)


def _before_writing(image: Path, remote: RemoteNode) -> None:
    """Set aside a leftover that ``attach`` has not seen, because a write would outdate it."""
    with tolerate(OSError):  # a client may write to the nodes from a read-only directory
        set_aside_leftover(image, remote)


def _is_unreachable(queue: QueuedDevice) -> bool:
    return isinstance(queue.problem, DisconnectedError | BusyError)


def _awaited(queue: QueuedDevice, call: Future[None]) -> Future[None]:
    wait_for_queues(call.done, [queue])
    return call


def _extend_to(opened: Opened, nodes: int) -> None:
    opened.trouble.extend([""] * (nodes - len(opened.trouble)))
    opened.devices.extend([None] * (nodes - len(opened.devices)))


def _close_node(opened: Opened, node: int) -> None:
    if (device := opened.devices[node]) is not None:
        device.close()
        opened.devices[node] = None


def _close_all(opened: Opened) -> None:
    with ExitStack() as stack:
        for node in range(len(opened.devices)):
            stack.callback(_close_node, opened, node)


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
        self.timeouts = Timeouts(
            _limit(answer_timeout, timing.ANSWER_SECONDS), _limit(sync_timeout, timing.SYNC_SECONDS)
        )
        self._is_in_background = False
        self._opened = Opened([], [])
        self._inode: tuple[int, int] | None = None
        """The device and inode number of the directory in which the store was last seen."""
        self._failures: dict[int, notes.How] = {}
        """The injected failures, as of the last time that their file could be read."""
        self._postponed: Final[set[int]] = set()
        self._opening: Final[dict[Path, TimedDevice]] = {}
        """The images that are still being opened for this client."""
        self._syncing: Final[set[Path]] = set()
        """The images whose last opening has got as far as its sync."""
        self._reported: dict[int, Faults] = {}
        """The faults of the nodes that keep their own, as of the last ``observe``."""

    def _own_path(self) -> Path:
        """Return the directory. Raises StoreError if another store's has taken its place."""
        try:
            status = self._path.stat()
        except ordinary(OSError) as error:
            raise StoreError(f"{self._path}: {error.strerror}") from None
        if (status.st_dev, status.st_ino) != self._inode:
            if self.cluster_id is not None and cluster_of(self._path) != self.cluster_id.hex():
                raise StoreError(f"{self._path}: no longer holds the store that was opened; open it again")
            self._inode = status.st_dev, status.st_ino
        return self._path

    def directory(self) -> Path:
        """See ``Media``."""
        return self._own_path()

    def _injected(self) -> dict[int, notes.How]:
        with tolerate(ValueError, ShortageError):  # opening the store reports it
            self._failures = notes.injected_failures(self._path)
        return self._failures

    # ---- opening

    @contextmanager
    def open(self) -> Iterator[Opened]:
        """See ``Media``."""
        self._opened = Opened([], [])
        with self._all_nodes(_Use.QUEUED, self._opened) as opened:
            nodes = [queue.below for queue in opened.queues().values()]
            clusters = {node.cluster for node in nodes if isinstance(node, RemoteNode)}
            if self.cluster_id is None and len(clusters) == 1:
                self.cluster_id = clusters.pop()
            yield opened

    @contextmanager
    def observe(self) -> Iterator[Members]:
        """See ``Media``."""
        with self._all_nodes(_Use.OBSERVED, Opened([], [])) as opened:
            nodes = enumerate(map(_innermost, opened.devices))
            self._reported = {
                node: device.faults for node, device in nodes if isinstance(device, RemoteNode) and device.faults
            }
            members = opened.members()
            self.require_same_store(members)
            yield members

    @contextmanager
    def _all_nodes(self, use: _Use, opened: Opened) -> Iterator[Opened]:
        """Open every node into an empty ``opened``. Raises StoreError if an image is in use, or in a shortage."""
        paths = images(self._own_path())
        _extend_to(opened, len(paths))
        try:
            try:
                if self.cluster_id is None:  # later, an invalid file must not stop the open cluster
                    notes.injected_failures(self._path)
                for node in range(len(paths)):
                    try:
                        self._open_after_background_work(partial(self._open_node, opened, node, paths, use))
                    except _StillOpeningError as error:
                        opened.trouble[node] = str(error)
                        self._postponed.add(node)
            except ordinary(ValueError, BusyError, ShortageError) as error:
                raise StoreError(str(error)) from None
            yield opened
        finally:
            _close_all(opened)

    def _open_after_background_work(self, open_node: Callable[[], None]) -> None:
        reason = ""
        for _ in background.chances_to_open(self._path, is_urgent=self._must_write):
            try:
                open_node()
            except BusyError as error:
                if self._is_in_background or isinstance(error, _StillOpeningError):
                    raise
                reason = str(error)
            else:
                return
        raise BusyError(reason)

    def release(self) -> None:
        """See ``Media``."""
        _close_all(self._opened)
        for path, device in [*self._opening.items()]:
            device.close()
            del self._opening[path]

    def reopen(self, nodes: Collection[int], *, patient: bool) -> bool:
        """See ``Media``. Raises StoreError."""
        opened = self._opened
        paths = images(self._own_path())
        paths += [None] * (len(opened.devices) - len(paths))
        if len(opened.devices) == 1:  # it has no queue, which it needs once there are more nodes
            return False
        _extend_to(opened, len(paths))
        for node in sorted({*nodes} & {*range(len(paths))}):
            self._postponed.add(node)
            _close_node(opened, node)
            try:
                self._open_node(opened, node, paths, _Use.QUEUED_PATIENTLY if patient else _Use.QUEUED_UNLESS_SLOW)
                self._postponed.remove(node)
            except (BusyError, ShortageError) as error:
                opened.trouble[node] = str(error)
        return True

    def _open_node(self, opened: Opened, node: int, paths: list[Path | None], use: _Use) -> None:
        """Record a node's open device, or the reason why it has none. Raises BusyError, ShortageError."""
        failure = self._injected().get(node)
        opened.trouble[node] = notes.ABSENT.get(failure, "")
        if (path := paths[node]) is None or opened.trouble[node]:  # a hung process may keep its image locked
            return
        try:
            for device in self._layers(path, use, is_alone=len(paths) == 1):
                opened.devices[node] = device  # at once, so that it is closed after an interruption
            opened.devices[node] = notes.struck(device, failure)
        except DeviceError as error:
            _close_node(opened, node)
            if isinstance(error, BusyError | ShortageError):
                raise
            opened.trouble[node] = str(error)
            if is_write_fault(error):
                self.note(notes.UNWRITABLE, {node: str(error)})  # status does not sync, and would call the image intact

    def _layers(self, path: Path, use: _Use, *, is_alone: bool) -> Iterator[Device]:
        """Open a node step by step. Each device takes over the one before it."""
        is_observed = use is _Use.OBSERVED
        if NODE_FILE.fullmatch(path.name):
            remote = remote_node(path, observing=is_observed, timeouts=self.timeouts)
            yield remote
            if self.cluster_id not in (None, remote.cluster):
                raise DeviceError(f"{path}: it names a node of another store")
            if not is_observed:
                if self._must_write:
                    remote.at_first_grant = partial(_before_writing, path.with_suffix(".img"), remote)
                yield QueuedDevice(remote, remote.name)
        elif is_alone:
            yield _file(path, self._must_write, is_observed)  # no thread (C08)
        elif use in (_Use.OBSERVED, _Use.LOCKED):
            yield self._timed(path, is_observed=is_observed, waits=True)
        else:
            if path not in self._opening:
                self._syncing.discard(path)
                self._opening[path] = self._timed(path, is_observed=False, waits=False)
            timed = self._opening[path]
            if use is _Use.QUEUED_UNLESS_SLOW and not timed.opens_within(timing.LATE_SECONDS):
                raise _StillOpeningError(f"{path}: it is slow to open")
            # A deadline that ends one of these waits leaves the image to a later attempt.
            if not timed.opens_within(self.timeouts.answer) and path in self._syncing:
                if use is not _Use.QUEUED_PATIENTLY:
                    raise _StillOpeningError(f"{path}: did not answer within {self.timeouts.answer:g} s")
                timed.opens_within(self.timeouts.sync)
            yield timed
            del self._opening[path]
            timed.await_opening()
            file = timed.unwrap()
            yield file
            yield QueuedDevice(file, str(path), answer_seconds=self.timeouts.answer, sync_seconds=self.timeouts.sync)

    def _timed(self, path: Path, *, is_observed: bool, waits: bool) -> TimedDevice:
        make = partial(_file, path, self._must_write, is_observed, partial(self._syncing.add, path))
        answer, sync = self.timeouts
        return TimedDevice(make, str(path), answer_seconds=answer, sync_seconds=sync, waits=waits)

    def _observed(self, path: Path) -> TimedDevice:
        return self._timed(path, is_observed=True, waits=True)

    def settings(self) -> dict[int, Hashable] | None:
        """See ``Media``: the images, the addresses, the keys and the injected failures."""
        try:
            paths = images(self._own_path())
            failures = self._injected()
            return {
                node: (_settings_of(path), failures.get(node)) for node, path in enumerate(paths) if path is not None
            }
        except StoreError, ShortageError:
            return None

    def postponed(self) -> set[int]:
        """See ``Media``: their images were slow or in use, or the process was short of a resource."""
        return self._postponed.copy()

    def unreachable(self, devices: Sequence[Device | None]) -> set[int]:
        """See ``Media``. An image that is here, and cannot be opened, is faulty."""
        silent = {node for node, queue in enumerate(map(queue_of, devices)) if queue and _is_unreachable(queue)}
        return {
            node
            for node in silent | super().unreachable(devices)
            if self._failures.get(node) in notes.ABSENT
            or os.access(self._path / f"{node}.node", os.F_OK)
            or not os.access(self._path / f"{node}.img", os.F_OK)
        }

    @contextmanager
    def in_background(self) -> Iterator[Callable[[], bool]]:
        """See ``Media``."""
        self._is_in_background = True
        try:
            with background.announced(self._path) as is_asked_to_stop:
                yield is_asked_to_stop
        finally:
            self._is_in_background = False

    def replaced(self) -> set[int]:
        """See ``Media``."""
        replaced = set()
        for node, file in self._files().items():
            try:
                file.require_in_place()
            except WriteError:
                replaced.add(node)
        return replaced

    def _files(self) -> dict[int, FileDevice]:
        devices = enumerate(map(_innermost, self._opened.devices))
        return {node: device for node, device in devices if isinstance(device, FileDevice)}

    def disown(self) -> None:
        """See ``Media``."""
        for file in self._files().values():
            file.close()

    # ---- replacing

    def _is_remote(self, node: int) -> bool:
        return (self._own_path() / f"{node}.node").exists()

    def _at_remote(self, node: int, request: Callable[[RemoteNode], None]) -> None:
        queue = self._opened.queues().get(node)
        problem = queue.problem if queue else None
        otherwise = "or detach it to replace it with a local image"
        if queue is None or not isinstance(queue.below, RemoteNode) or _is_unreachable(queue):
            raise DeviceError(f"node {node} is unreachable{f' ({problem})' if problem else ''}; start it, {otherwise}")
        answer = _awaited(queue, queue.call(partial(request, queue.below)))
        if problem and answer.exception():
            raise DeviceError(f"node {node} cannot switch its image ({problem}); restart it, {otherwise}")
        answer.result()

    @contextmanager
    def image_of(self, node: int) -> Iterator[Device | None]:
        """See ``Media``. Raises StoreError in a shortage, which must not pass for a dead disk."""
        with ExitStack() as stack:
            image = None
            try:
                if not self._is_remote(node):
                    image = stack.enter_context(closing(self._observed(self._path / f"{node}.img")))
            except DeviceError as error:
                if isinstance(error, ShortageError):
                    raise StoreError(str(error)) from None
            yield image

    def swap(self, node: int, size: int, peer: VolumeHeader) -> None:
        """See ``Media``. Raises StoreError, TimedOutError."""
        try:
            if self._is_remote(node):
                if (queue := self._opened.queues().get(node)) and not _is_unreachable(queue):
                    _awaited(queue, queue.barrier())  # an earlier call that fails would drop the request
                self._at_remote(node, lambda remote: remote.replace(size))
            else:
                if queue := self._opened.queues().get(node):
                    queue.drain()  # a write after the swap would pass for a user's change of the old image
                swap_image(self._path / f"{node}.img", node, size, peer, self._observed)
        except TimedOutError:
            raise
        except ordinary(OSError, ValueError, DeviceError) as error:
            raise StoreError(str(error)) from None
        self._end_injected_failure(node)

    def enlarge(self, node: int, size: int, volume: Volume) -> None:
        """See ``Media``."""
        image = self._path / f"{node}.img"
        if self._is_remote(node) or not image.is_file():
            super().enlarge(node, size, volume)
            return
        try:
            enlarge_image(image, volume, size)
        except TimedOutError:
            raise
        except ordinary(OSError) as error:
            raise StoreError(f"{image.name}: {error.strerror}") from None
        self._end_injected_failure(node)

    def revive(self, node: int, size: int, peer: VolumeHeader, fill: Callable[[Device], None]) -> None:
        """See ``Media``."""
        if self._is_remote(node):
            super().revive(node, size, peer, fill)
        else:
            swap_in(self._path / f"{node}.img", node, size, peer, fill, self._observed)
            self._end_injected_failure(node)

    def _end_injected_failure(self, node: int) -> None:
        """A new disk does not inherit what ``store fail`` did to the old one. Raises StoreError, TimedOutError."""
        try:
            notes.change(self._path, node, None)
        except TimedOutError:
            raise
        except ordinary(OSError, ValueError) as error:
            raise StoreError(str(error)) from None

    def retire(self, node: int) -> None:
        """See ``Media``."""
        if self._is_remote(node):
            with suppress(DeviceError):
                self._at_remote(node, RemoteNode.retire)
        else:
            retire_image(self._path / f"{node}.img", self._observed)

    @contextmanager
    def old_devices(self) -> Iterator[list[Device]]:
        """See ``Media``."""
        with ExitStack() as stack:
            devices: list[Device] = []
            for node in range(MAXCLUSTER):
                for old in old_images(self._own_path() / f"{node}.img"):
                    with suppress(DeviceError):
                        devices.append(stack.enter_context(closing(self._observed(old.path))))
            yield devices

    # ---- notes

    def notes(self, topic: str) -> dict[int, str]:
        """See ``Media``. Injected failures and missing permissions make a node unwritable, too. Raises StoreError."""
        try:
            noted = notes.remembered(self._own_path(), topic)
        except ShortageError as error:
            raise StoreError(str(error)) from None
        if topic == notes.UNREADABLE:
            noted |= {node: faults.unreadable for node, faults in self._reported.items()}
        elif topic == notes.UNWRITABLE:
            noted |= {node: faults.unwritable for node, faults in self._reported.items()}
            paths = enumerate(images(self._path))
            noted |= {node: "its image is read-only" for node, path in paths if path and _is_read_only(path)}
            noted |= {node: f"told to fail: {how.value}" for node, how in self._injected().items()}
        return {node: cause for node, cause in noted.items() if cause}

    def note(self, topic: str, news: dict[int, str], cleared: Iterable[int] = ()) -> None:
        """See ``Media``. It never fails, and hardly waits."""
        cleared = {*cleared}
        if not news and not cleared:
            return
        if topic != notes.CAUSES:
            injected = self._injected() if news else {}  # an injected failure is no fault of the disk
            news = {node: cause for node, cause in news.items() if node not in injected}
            for node, queue in self._opened.queues().items():
                remote = queue.below
                if not isinstance(remote, RemoteNode) or (faults := remote.faults) is None:
                    continue
                cause = news.pop(node, "")  # a served node keeps its own faults
                is_concerned = topic == notes.UNREADABLE and (cause or node in cleared)
                if is_concerned and bool(cause) != bool(faults.unreadable):
                    queue.call(partial(remote.note_damage, cause))
        with suppress(StoreError):
            notes.remember(self._own_path(), topic, news, cleared)
