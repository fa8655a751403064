"""The block device interface and its errors."""

from typing import Final, NamedTuple, Protocol

MIN_BLOCK_BYTES: Final = 1024
MAX_BLOCK_BYTES: Final = 65536


class Extent(NamedTuple):
    """The place of a block, in bytes."""

    offset: int
    length: int


class DeviceError(Exception):
    """A device operation failed. The message names the device and, if there is one, the offset."""


class ReadError(DeviceError):
    """A block cannot be read."""


class WriteError(DeviceError):
    """A write or sync failed."""


class FullError(WriteError):
    """The underlying storage is full, as with a thin volume or a sparse file on a full filesystem."""


class ReadOnlyError(WriteError):
    """This process has opened the device only for reading. That is no fault of the device."""


class DisconnectedError(ReadError, WriteError):
    """The device is disconnected."""


class LockLostError(DisconnectedError):
    """A served node has answered, but no longer takes orders under this client's lock or view."""


class BusyError(DeviceError):
    """Another process has the device open."""


class ShortageError(DeviceError):
    """This process has run out of descriptors, threads or memory. That says nothing about the device."""


class OutOfBoundsError(ValueError):
    """The caller asked for a block that is not on the device."""


class Device(Protocol):
    """Storage that is read and written in aligned blocks, whose size is a power of two from 1 KiB to 64 KiB.

    Until a sync returns, a crash may lose any 512-byte sector of any write. All but ``size`` and ``close`` may wait.
    """

    @property
    def size(self) -> int:
        """The size in bytes: a constant multiple of MAX_BLOCK_BYTES."""

    async def read(self, offset: int, length: int) -> bytes:
        """Read the block of ``length`` bytes at ``offset``. Raises ReadError or OutOfBoundsError."""

    async def write(self, offset: int, data: bytes | bytearray) -> None:
        """Write a block. Raises OutOfBoundsError, or WriteError, after which the block may be old, new or mixed."""

    async def sync(self) -> None:
        """Make all earlier writes durable. Raises WriteError."""

    def close(self) -> None:
        """Release the device. Only ``close`` may be called afterwards."""


def is_write_fault(error: DeviceError | None) -> bool:
    """Return whether the disk itself has refused a write or sync, rather than its link or this process's access."""
    return isinstance(error, WriteError) and not isinstance(error, DisconnectedError | ReadOnlyError)


def is_lock_lost(error: BaseException | None) -> bool:
    """Return whether a node has refused a client only because of its lock. That is no fault of the node."""
    return isinstance(error, BusyError | LockLostError)


def has_unsynced_writes(device: object, before: int) -> bool:
    """Return whether a device in a stack has taken a write below an offset that no sync has followed."""
    while device is not None:
        if getattr(device, "first_unsynced", before) < before:
            return True
        device = getattr(device, "below", None)
    return False


def check_block(size: int, offset: int, length: int) -> None:
    """Raise OutOfBoundsError unless ``length`` bytes at ``offset`` are a block of a device of ``size`` bytes."""
    if not MIN_BLOCK_BYTES <= length <= MAX_BLOCK_BYTES or length & (length - 1):
        raise OutOfBoundsError(f"a block has 2^10 to 2^16 bytes, not {length}")
    if offset % length:
        raise OutOfBoundsError(f"a block of {length} bytes cannot begin at {offset:#x}")
    if not 0 <= offset <= size - length:
        raise OutOfBoundsError(f"{length} bytes at {offset:#x} are not on a device of {size:#x} bytes")


def check_size(size: int) -> None:
    """Raise ValueError unless ``size`` is a valid device size."""
    if size <= 0 or size % MAX_BLOCK_BYTES:
        raise ValueError(f"a device has a multiple of {MAX_BLOCK_BYTES} bytes, not {size}")
