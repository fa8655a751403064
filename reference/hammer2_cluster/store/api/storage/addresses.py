"""The remote nodes of a store: the file N.node in its directory says where node N is served."""

import os
import re
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

import msgspec

from hammer2_cluster.core import host, timing
from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.core.text import utf8
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.errors import StoreError
from hammer2_cluster.storage.device.device import DeviceError, ShortageError
from hammer2_cluster.storage.device.file import (
    PRIVATE_DIRECTORY,
    FileDevice,
    copy_access,
    open_private,
    read_small_file,
    sync_directory,
    sync_file,
)
from hammer2_cluster.storage.tree.old_images import move_to_new_name, with_suffix
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, generations
from hammer2_cluster.store.api.storage.timed_device import Timeouts
from hammer2_cluster.store.network.address import KEYS, Address, key_files, load_keys
from hammer2_cluster.store.network.remote import Link, RemoteNode

NODE_FILE: Final = re.compile(r"([0-7])\.node")
LEFTOVER: Final = ".leftover"
"""The suffix of an image whose node is served from another file. It gets a "+" for each name that is taken."""
_MAX_FILE_BYTES: Final = 1 << 14
_DEFAULT: Final = Timeouts()
_OBSERVER_SHARE: Final = 0.2
"""An observer waits for this part of the timeout."""


class _Entry(msgspec.Struct, forbid_unknown_fields=True):
    address: str
    cluster: str
    """The cluster id in hexadecimal."""
    keys: str | None = None
    """A directory, relative to the store's. By default it is KEYS."""


def _read(path: Path) -> _Entry:
    try:
        return msgspec.json.decode(utf8(read_small_file(path, _MAX_FILE_BYTES)), type=_Entry)
    except ordinary(OSError, ValueError, msgspec.DecodeError) as error:
        raise DeviceError(f"{path}: {getattr(error, 'strerror', error)}; attach the node again") from None


def settings_of(path: Path) -> tuple[object, ...]:
    """Return all that a connection to the node of an N.node file depends on: the file, and its keys.

    Raises ShortageError.
    """
    try:
        entry = _read(path)
        keys = key_files(path.parent / (entry.keys or KEYS), "client")
        present = [key.stat() for key in keys if key.exists()]
        versions = [(status.st_ino, status.st_mtime_ns, status.st_ctime_ns) for status in present]
        return msgspec.structs.astuple(entry), *versions
    except ShortageError:
        raise
    except ordinary(DeviceError, OSError, ValueError):
        return ()


def _waits(seconds: float) -> list[float]:
    """Return the waits for a reply, which add up to so many seconds."""
    waits: list[float] = []
    while (left := seconds - sum(waits)) > 1e-9:
        usual = timing.RESEND_SECONDS[len(waits)] if len(waits) < len(timing.RESEND_SECONDS) else sum(waits)
        waits.append(min(left, usual))
    return waits


def _connect(entry: _Entry, directory: Path, node: int | None, observing: bool, timeouts: Timeouts) -> RemoteNode:
    def socket_link() -> Link:
        from hammer2_cluster.store.network.sockets import SocketLink  # noqa: PLC0415 - local stores do not need ZeroMQ

        return SocketLink(address, load_keys(directory / (entry.keys or KEYS), "client"), timeouts.answer)

    try:
        address = Address.parse(entry.address)
        cluster = bytes.fromhex(entry.cluster)
        link = host.current().link(str(address), timeouts.answer, socket_link)
    except ordinary(ValueError) as error:
        raise DeviceError(str(error)) from None
    waits = _waits(timeouts.answer * (_OBSERVER_SHARE if observing else 1))
    return RemoteNode(link, cluster, observing=observing, resends=waits, node=node, sync_seconds=timeouts.sync)


def remote_node(path: Path, *, observing: bool, timeouts: Timeouts = _DEFAULT) -> RemoteNode:
    """Return the node that an N.node file names. Only an observer connects at once. Raises DeviceError."""
    match = NODE_FILE.fullmatch(path.name)
    number = int(match[1]) if match else None
    node = _connect(_read(path), path.parent, number, observing, timeouts)
    try:
        if observing:
            node.hello()
    except BaseException:
        node.close()
        raise
    return node


def cluster_of(directory: Path, other_than: Path | None = None) -> str:
    """Return the cluster id of a store's nodes in hexadecimal, or the empty string."""
    for path in sorted(directory.glob("[0-7].node")):
        if path != other_than:
            with suppress(DeviceError):
                return _read(path).cluster
    for path in sorted(directory.glob("[0-7].img")):
        with suppress(DeviceError, BadVolumeError), closing(FileDevice(path, writable=False, locked=False)) as image:
            return at_once(generations(image)).newest.clid.hex()
    return ""


def set_aside_leftover(image: Path, remote: RemoteNode) -> Path | None:
    """Rename a node's image in the store if the node is served from another file, and return its new name.

    Such an image misses every later write, so a backup or a ``detach`` would take it for the node. A server locks its
    image, so one that answers while we hold this lock has another. Raises DeviceError, OSError.
    """
    if not image.exists():
        return None
    try:
        locked = FileDevice(image, writable=False)
    except DeviceError:  # it is in use, or cannot pass for an image
        return None
    with closing(locked):
        remote.hello()
        name = with_suffix(image, LEFTOVER)
        while os.path.lexists(name):
            name = with_suffix(name, "+")
        move_to_new_name(image, name)
        try:
            remote.hello()
        except DeviceError:  # the node misses its image, so this filesystem does not share locks between machines
            move_to_new_name(name, image)
            return None
    sync_directory(image.parent)
    return name


def attach(directory: Path, node: int, address: str, keys: Path | None) -> Path | None:
    """Record that a node is served at an address, after checking that it is. Raises StoreError.

    Return the new name of the node's image in the directory, if that was a leftover.
    """
    path = directory / f"{node}.node"
    entry = _Entry(address, cluster_of(directory, path), None if keys is None else str(keys.absolute()))
    try:
        with closing(_connect(entry, directory, None, True, _DEFAULT)) as remote:
            state = remote.hello()
            if state.node != node:
                raise StoreError(f"{address} serves node {state.node}, not node {node}")
            entry.cluster = state.cluster.hex()
            _write(path, entry)
            return set_aside_leftover(path.with_suffix(".img"), remote)
    except ordinary(OSError) as error:
        raise StoreError(f"{error.filename or directory}: {error.strerror}") from None
    except ordinary(DeviceError, UnicodeError) as error:
        raise StoreError(str(error)) from None


def _write(path: Path, entry: _Entry) -> None:
    path.parent.mkdir(PRIVATE_DIRECTORY, parents=True, exist_ok=True)
    with open(path.with_suffix(".part"), "wb", opener=open_private) as file:
        if path.exists():
            copy_access(path.stat(), file.fileno())
        file.write(msgspec.json.encode(entry) + b"\n")
        file.flush()
        sync_file(file.fileno())
    path.with_suffix(".part").replace(path)
    sync_directory(path.parent)


def detach(directory: Path, node: int) -> Path | None:
    """Forget a node's address, so that its image in the directory is used again. Raises StoreError.

    Return the new name of that image, if the node answers and shows it to be a leftover.
    """
    path = directory / f"{node}.node"
    leftover = None
    try:
        with suppress(DeviceError), closing(_connect(_read(path), directory, node, True, _DEFAULT)) as remote:
            leftover = set_aside_leftover(path.with_suffix(".img"), remote)
        path.unlink()
        sync_directory(directory)
    except ordinary(FileNotFoundError):
        raise StoreError(f"{directory}: node {node} has no address") from None
    except ordinary(OSError) as error:
        raise StoreError(f"{directory}: {error.strerror}") from None
    return leftover
