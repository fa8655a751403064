"""Notes in a store's directory: injected failures, and faults that commands have met. No commit depends on them."""

import errno
import fcntl
import json
import os
from collections.abc import Callable, Iterable, Mapping
from enum import Enum
from pathlib import Path
from typing import Final

from hammer2_cluster.core import timing
from hammer2_cluster.core.deadline import always, wait_for
from hammer2_cluster.core.interruptions import ordinary, tolerate
from hammer2_cluster.core.nesting import shallow
from hammer2_cluster.storage.device.device import Device, ShortageError
from hammer2_cluster.storage.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.storage.device.file import open_private, read_small_file, share_like_nodes
from hammer2_cluster.storage.tree.layout import RESERVED_BYTES

FILE: Final = "failures.json"
CAUSES: Final = "causes.json"
"""For nodes that have missed a write: the cause of the first miss."""
UNREADABLE: Final = "unreadable.json"
"""For nodes with read errors: the first error (L1388-1393)."""
UNWRITABLE: Final = "unwritable.json"
"""For nodes whose device refused the last write: its error."""
_MAX_FILE_BYTES: Final = 1 << 16
_UNREADABLE_JSON: Final = (OSError, ValueError, AttributeError, TypeError, RecursionError)


class How(Enum):
    """An injected failure."""

    DISCONNECT = "disconnect"
    READ = "read"
    WRITE = "write"
    FULL = "full"
    STALL = "stall"


ABSENT: Final[dict[How | None, str]] = {How.DISCONNECT: "disconnected", How.STALL: "it does not answer"}
"""The failures that make a node absent, with their messages."""
_FAULTS: Final = {
    How.READ: Fault(Kind.READ_ERROR, range(RESERVED_BYTES, 2**64)),  # the headers stay readable
    How.WRITE: Fault(Kind.WRITE_ERROR),
    How.FULL: Fault(Kind.FULL),
}


def injected_failures(directory: Path) -> dict[int, How]:
    """Return the injected failures. Raises ValueError if their file is invalid, and ShortageError."""
    path = directory / FILE
    try:
        by_node = json.loads(shallow(read_small_file(path, _MAX_FILE_BYTES)))
        return {int(node): How(how) for node, how in by_node.items()}
    except ordinary(FileNotFoundError):
        return {}
    except ordinary(*_UNREADABLE_JSON) as error:
        raise ValueError(f"{path}: {error}") from None


def change(directory: Path, node: int, how: How | None) -> None:
    """Inject a failure into a node, or end it with None. Raises OSError, ValueError."""

    def rewrite() -> None:
        failures = {node: how.value for node, how in injected_failures(directory).items()}
        failures.pop(node, None)
        _write(directory / FILE, failures if how is None else failures | {node: how.value})

    if injected_failures(directory).get(node) != how:
        _with_lock(directory, timing.ANSWER_SECONDS, rewrite)


def _with_lock(directory: Path, seconds: float, work: Callable[[], None]) -> None:
    """Call a function with the notes locked against other processes. Raises OSError, also after so many seconds."""
    file = os.open(directory, os.O_RDONLY)

    def is_locked() -> bool:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except ordinary(BlockingIOError):
            return False
        return True

    def lock_and_work() -> None:
        if not wait_for(is_locked, seconds=seconds, every=timing.NOTES_SECONDS / 10):
            raise OSError(errno.EBUSY, "another process keeps the directory locked")
        work()

    try:
        always(lock_and_work, lambda: fcntl.flock(file, fcntl.LOCK_UN))  # closing would leave it to a forked child
    finally:
        os.close(file)


def _write(path: Path, by_node: Mapping[int, str]) -> None:
    if not by_node:
        path.unlink(missing_ok=True)
        return
    part = path.with_suffix(".part")
    part.unlink(missing_ok=True)  # writing to a FIFO would block
    with open(part, "w", encoding="utf-8", opener=open_private) as file:
        share_like_nodes(path.parent, file.fileno())
        json.dump({str(node): text for node, text in sorted(by_node.items())}, file)
    part.replace(path)


def remembered(directory: Path, file: str) -> dict[int, str]:
    """Return the notes in a file, or none if it is unreadable. Raises ShortageError."""
    try:
        by_node = json.loads(shallow(read_small_file(directory / file, _MAX_FILE_BYTES)))
        return {int(node): str(cause) for node, cause in by_node.items()}
    except ordinary(*_UNREADABLE_JSON):
        return {}


def remember(directory: Path, file: str, news: dict[int, str], cleared: Iterable[int] = ()) -> None:
    """Drop the notes of the ``cleared`` nodes, and add news for nodes without a note. Errors are ignored."""
    cleared = {*cleared}

    def updated(before: dict[int, str]) -> dict[int, str]:
        return news | {node: before[node] for node in before.keys() - cleared}

    def rewrite() -> None:
        _write(directory / file, updated(remembered(directory, file)))

    with tolerate(OSError, ShortageError):
        if news or cleared:
            before = remembered(directory, file)
            if updated(before) != before:
                _with_lock(directory, timing.NOTES_SECONDS, rewrite)


def struck(device: Device, how: How | None) -> Device:
    """Wrap a device to inject a failure."""
    if how is None:
        return device
    fault = _FAULTS[how]
    return FaultyDevice(device, faults=[Fault(fault.kind, fault.where)])
