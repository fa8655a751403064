"""The highest epoch that a node has promised, stored in one sector so that it changes atomically.

It is in the reserved part of the first zone, after the freemap nodes. It belongs to no generation, so it survives a
rollback.
"""

from typing import Final

from fastcrc import crc32

from hammer2_cluster.core import contracts
from hammer2_cluster.storage.device.device import MIN_BLOCK_BYTES, Device, ReadError
from hammer2_cluster.storage.tree.layout import PROMISE_OFFSET
from hammer2_models.replication import descent

_MAGIC: Final = b"H2PROMIS"
_EPOCH_BYTES: Final = 8
EPOCH_BITS: Final = descent.EPOCH_BITS
SOFT_WRITE: Final = 1 << 31
"""Set in the tid of each write that a soft master has made alone, and in that of no version."""


async def read_promise(device: Device) -> int:
    """Return the promised epoch, or 0 if there is none. Raises ReadError if it is unreadable."""
    return promised_in(await device.read(PROMISE_OFFSET, MIN_BLOCK_BYTES))


def promised_in(block: bytes) -> int:
    """Return the epoch in a promise block, or 0 if it is empty. Raises ReadError if it is damaged."""
    payload = block[: len(_MAGIC) + _EPOCH_BYTES]
    check = block[len(_MAGIC) + _EPOCH_BYTES :][:4]
    if not any(payload):
        return 0
    if payload[: len(_MAGIC)] != _MAGIC or crc32.iscsi(payload).to_bytes(4, "little") != check:
        raise ReadError(f"block {PROMISE_OFFSET:#x}: the promise is damaged")
    return int.from_bytes(payload[len(_MAGIC) :], "little")


@contracts.require(lambda epoch: epoch > 0, "0 stands for no promise")
async def write_promise(device: Device, epoch: int) -> None:
    """Write a promise durably. Raises WriteError."""
    payload = _MAGIC + epoch.to_bytes(_EPOCH_BYTES, "little")
    await device.write(
        PROMISE_OFFSET, (payload + crc32.iscsi(payload).to_bytes(4, "little")).ljust(MIN_BLOCK_BYTES, b"\0")
    )
    await device.sync()
