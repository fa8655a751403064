"""Notes in a store's directory: injected failures, and faults that commands have met. No commit depends on them."""

import fcntl
import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from enum import Enum
from pathlib import Path
from typing import Final

from hammer2_cluster.device.device import Device
from hammer2_cluster.device.faults import Fault, FaultyDevice, Kind
from hammer2_cluster.store.layout import RESERVED_BYTES

FILE: Final = "failures.json"
CAUSES: Final = "causes.json"
"""For nodes that have missed a write: the cause of the first miss."""
UNREADABLE: Final = "unreadable.json"
"""For nodes with read errors: the first error (L1388-1393)."""


UNWRITABLE: Final = "unwritable.json"
"""For nodes whose device refused the last write: its error."""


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
    """Return the injected failures. Raises ValueError if their file is invalid."""
    path = directory / FILE
    try:
        said = json.loads(path.read_text(encoding="utf-8"))
        return {int(node): How(how) for node, how in said.items()}
    except FileNotFoundError:
        return {}
    except (OSError, ValueError, AttributeError, TypeError) as error:
        raise ValueError(f"{path}: {error}") from None


def change(directory: Path, node: int, how: How | None) -> None:
    """Inject a failure into a node, or end it with None. Raises OSError, ValueError."""
    with _alone(directory):
        failures = {node: how.value for node, how in injected_failures(directory).items()}
        failures.pop(node, None)
        _write(directory / FILE, failures if how is None else failures | {node: how.value})


@contextmanager
def _alone(directory: Path) -> Iterator[None]:
    """Lock the notes against other processes."""
    file = os.open(directory, os.O_RDONLY)
    try:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield
    finally:
        os.close(file)


def _write(path: Path, said: Mapping[int, str]) -> None:
    if not said:
        path.unlink(missing_ok=True)
        return
    part = path.with_suffix(".part")
    part.write_text(json.dumps({str(node): text for node, text in sorted(said.items())}), encoding="utf-8")
    part.replace(path)


def remembered(directory: Path, file: str) -> dict[int, str]:
    """Return the notes in a file, or none if it is unreadable."""
    try:
        said = json.loads((directory / file).read_text(encoding="utf-8"))
        return {int(node): str(why) for node, why in said.items()}
    except (OSError, ValueError, AttributeError):
        return {}


def remember(directory: Path, file: str, news: dict[int, str], cleared: Iterable[int] = ()) -> None:
    """Drop the notes of the ``cleared`` nodes, and add news for nodes without a note. Errors are ignored."""
    if news or (cleared and (directory / file).exists()):
        _replace(directory, file, lambda before: news | {n: before[n] for n in before.keys() - cleared})


def forget(directory: Path, well: Iterable[int]) -> None:
    """Drop all notes on the faults of these nodes."""
    well = {*well}
    for file in (CAUSES, UNREADABLE, UNWRITABLE):
        remember(directory, file, {}, well)


def _replace(directory: Path, file: str, changed: Callable[[dict[int, str]], dict[int, str]]) -> None:
    with suppress(OSError), _alone(directory):
        before = remembered(directory, file)
        if (after := changed(before)) != before:
            _write(directory / file, after)


def struck(device: Device, how: How | None) -> Device:
    """Wrap a device to inject a failure."""
    if how is None:
        return device
    fault = _FAULTS[how]
    return FaultyDevice(device, faults=[Fault(fault.kind, fault.where)])
