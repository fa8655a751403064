"""The volume header: the root of everything on a volume.

There are four header slots, and each generation is written to two of them. Writing a generation leaves both copies of
the previous one intact, and a single bad block never hides the newest. ``hammer2_models.replication.mounting`` decides
which counts.
"""

import struct
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from fastcrc import crc32

from hammer2_cluster.core import contracts
from hammer2_cluster.core.interruptions import ordinary
from hammer2_cluster.storage.device.device import Device, DisconnectedError, ReadError
from hammer2_cluster.storage.tree.layout import (
    FORMAT_VERSION,
    HEADER_BYTES,
    HEADER_COUNT,
    INDIRECT_RADIX,
    MAGIC,
    MAX_RADIX,
    MAX_VOLUME_BYTES,
    MIN_RADIX,
    MIN_VOLUME_BYTES,
    header_offset,
)
from hammer2_models.replication import mounting
from hammer2_spec.vocabulary import BLOCKREF_BYTES, MAXCLUSTER, SET_COUNT, Check

_FIELDS: Final = struct.Struct("<8sIBBBBQQQ16s16s")
SROOT_AT: Final = 0x200
"""The block set of the super-root."""
FREEMAP_AT: Final = 0x400
"""The block set of the freemap."""
_LINEAGE: Final = slice(0x600, 0x680)
_SET_BYTES: Final = SET_COUNT * BLOCKREF_BYTES
_CRC_AT: Final = HEADER_BYTES - 4
_ANCESTRY: Final = slice(_LINEAGE.stop, _CRC_AT)
NO_ANCESTRY: Final = bytes(_ANCESTRY.stop - _ANCESTRY.start)


class BadVolumeError(Exception):
    """The device holds no volume of this format, or a damaged one."""


@dataclass(slots=True)
class VolumeHeader:
    """One generation of a volume."""

    size: int
    """The volume's size in bytes."""
    generation: int = 0
    """The number of flushes so far."""
    mirror_tid: int = 0
    """The tid of the last flush."""
    indirect_radix: int = INDIRECT_RADIX
    """New indirect blocks have 2^indirect_radix bytes."""
    check: int = Check.ISCSI32
    """The check algorithm that chains inherit from the super-root."""
    volume_id: bytes = bytes(16)
    """Unique to this volume."""
    clid: bytes = bytes(16)
    """The id of the set of volumes that were formatted together."""
    slot: int = 0
    """This volume's index in the set."""
    nodes: int = 1
    """The number of volumes in the set."""
    sroot: bytearray = field(default_factory=lambda: bytearray(_SET_BYTES))
    """Block set: the super-root inode."""
    freemap: bytearray = field(default_factory=lambda: bytearray(_SET_BYTES))
    """Block set: the freemap nodes."""

    lineage: bytes = bytes(_LINEAGE.stop - _LINEAGE.start)
    """The writes that each master took part in (see ``lineage``); zeros if unknown."""
    ancestry: bytes = NO_ANCESTRY
    """The sessions that the live version descends from (see ``ancestry``). Releases up to 0.8.0 write zeros."""

    def pack(self) -> bytes:
        """Serialize the header to a block of HEADER_BYTES."""
        block = bytearray(HEADER_BYTES)
        _FIELDS.pack_into(
            block,
            0,
            MAGIC,
            FORMAT_VERSION,
            self.slot,
            self.nodes,
            self.indirect_radix,
            self.check,
            self.size,
            self.generation,
            self.mirror_tid,
            self.volume_id,
            self.clid,
        )
        block[SROOT_AT : SROOT_AT + _SET_BYTES] = self.sroot
        block[FREEMAP_AT : FREEMAP_AT + _SET_BYTES] = self.freemap
        block[_LINEAGE] = self.lineage
        block[_ANCESTRY] = self.ancestry
        block[_CRC_AT:] = crc32.iscsi(block[:_CRC_AT]).to_bytes(4, "little")
        return bytes(block)

    @classmethod
    def unpack(cls, block: bytes) -> "VolumeHeader | None":
        """Parse a block of HEADER_BYTES. Return None if it holds no valid header."""
        if block[: len(MAGIC)] != MAGIC or crc32.iscsi(block[:_CRC_AT]) != int.from_bytes(block[_CRC_AT:], "little"):
            return None
        _, version, slot, nodes, radix, check, size, generation, tid, volume_id, clid = _FIELDS.unpack_from(block)
        if version != FORMAT_VERSION:
            raise BadVolumeError(f"format version {version}, expected {FORMAT_VERSION}: made by another release")
        sroot, freemap = (bytearray(block[offset : offset + _SET_BYTES]) for offset in (SROOT_AT, FREEMAP_AT))
        lineage, ancestry = bytes(block[_LINEAGE]), bytes(block[_ANCESTRY])
        return cls(size, generation, tid, radix, check, volume_id, clid, slot, nodes, sroot, freemap, lineage, ancestry)

    @contracts.require(lambda self: self.generation >= 0, costly=True)
    @contracts.ensure(lambda result: result[1] == result[0] + HEADER_BYTES, costly=True)
    @contracts.ensure(
        lambda self, result: result[0] == (0 if self.generation % 2 == 0 else 2 * HEADER_BYTES),
        "two generations that follow each other share no place",
        costly=True,
    )
    def offsets(self) -> tuple[int, int]:
        """Return the offsets of the copies that prepare and confirm this generation."""
        return header_offset(mounting.first_slot(self.generation)), header_offset(mounting.second_slot(self.generation))


def check_geometry(size: int, indirect_radix: int, slot: int, nodes: int) -> None:
    """Raise ValueError unless these are valid parameters of a volume."""
    if not 0 <= slot < nodes <= MAXCLUSTER:
        raise ValueError(f"1 to {MAXCLUSTER} volumes are made together, this one as {slot} of {nodes}")
    if not MIN_VOLUME_BYTES <= size <= MAX_VOLUME_BYTES:
        raise ValueError(f"a volume has {MIN_VOLUME_BYTES} to {MAX_VOLUME_BYTES} bytes, not {size}")
    if not MIN_RADIX <= indirect_radix <= MAX_RADIX:
        raise ValueError(f"an indirect block has 2^{MIN_RADIX} to 2^{MAX_RADIX} bytes, not 2^{indirect_radix}")


class Places(NamedTuple):
    """The contents of the four header slots."""

    headers: list[VolumeHeader | None]
    """None for a header that is missing, damaged or unreadable."""
    errors: list[ReadError]
    """The errors of the unreadable ones."""
    unreadable: tuple[int, ...] = ()
    """Their slots."""


async def read_headers(device: Device) -> Places:
    """Read the four header slots: at once, or one by one if any is bad, so that it cannot hide the others."""
    with suppress(ReadError):
        area = await device.read(header_offset(0), HEADER_COUNT * HEADER_BYTES)
        headers = [
            VolumeHeader.unpack(area[offset : offset + HEADER_BYTES]) for offset in range(0, len(area), HEADER_BYTES)
        ]
        if all(headers):
            return Places(headers, [])
    headers = []
    errors = {}
    for place in range(HEADER_COUNT):
        try:
            headers.append(VolumeHeader.unpack(await device.read(header_offset(place), HEADER_BYTES)))
        except ReadError as error:
            headers.append(None)
            errors[place] = error
    return Places(headers, [*errors.values()], (*errors,))


ANY_TID: Final = 2**64
SECOND_COPIES: Final = (1, 3)
"""The slots of confirming copies."""


def _generation_in(header: VolumeHeader | None, *, is_unreadable: bool) -> int:
    """Return a header slot as ``hammer2_models.replication.mounting`` represents it."""
    if header is not None:
        return header.generation
    return mounting.UNREADABLE if is_unreadable else mounting.INVALID


class Generations:
    """The generations in a volume's header slots. Raises BadVolumeError if none is valid or consistent."""

    def __init__(self, places: Places, size: int) -> None:
        headers, errors, unreadable = places
        self.bad: Final = [place for place, header in enumerate(headers) if header is None]
        """The slots without a valid header."""
        self.slots: Final[mounting.Slots] = tuple(
            _generation_in(header, is_unreadable=place in unreadable) for place, header in enumerate(headers)
        )
        read_errors = f", {len(errors)} cannot be read: {errors[0]}" if errors else ""
        self.headers: Final[dict[int, VolumeHeader]] = {}
        """The valid headers by generation."""
        for place, header in enumerate(headers):
            if header and (header.generation not in self.headers or header_offset(place) in header.offsets()):
                self.headers[header.generation] = header
        if not self.headers:
            if errors and isinstance(errors[0], DisconnectedError):
                raise BadVolumeError(f"the volume headers cannot be read: {errors[0]}")
            raise BadVolumeError(
                f"none of the four volume headers is valid{read_errors or ': not a volume, or destroyed'}"
            )
        self.newest: Final = self.headers[max(self.slots)]
        self.before: Final = self.headers.get(mounting.previous(self.slots))
        """The previous generation, if it still exists."""
        self.is_confirmed: Final = mounting.is_confirmed(self.slots)
        lost = mounting.is_in_doubt(self.slots)
        self.doubt: Final = (
            f"both copies of a volume header are bad, perhaps of the newest one{read_errors}" if lost else ""
        )
        """Why a newer generation may have been lost; empty if none can have been."""
        self.highest_tid: Final = max(header.mirror_tid for header in self.headers.values())
        if self.newest.size > size:
            raise BadVolumeError(f"the volume has {self.newest.size} bytes, the device {size}: truncated?")
        try:
            check_geometry(self.newest.size, self.newest.indirect_radix, self.newest.slot, self.newest.nodes)
        except ordinary(ValueError) as error:
            raise BadVolumeError(str(error)) from None

    def require_certain(self) -> None:
        """Raise BadVolumeError if the newest generation may be lost. Only a rescue reads such a volume."""
        if self.doubt:
            remedy = "save its files, which may be outdated, with 'store rescue'"
            raise BadVolumeError(f"{self.doubt}; {'replace the node, or ' if self.newest.nodes > 1 else ''}{remedy}")

    def current(self, confirmed_tid: int, latest_tid: int = ANY_TID) -> VolumeHeader:
        """Choose the current header, given the cluster's highest confirmed tid and this node's latest known tid."""
        tid = self.newest.mirror_tid
        wishes = mounting.Wishes(adopt=tid <= confirmed_tid, undo=tid > latest_tid)
        return self.headers[mounting.current(self.slots, wishes)]


NOTHING_CONFIRMED: Final = -1


async def generations(device: Device) -> Generations:
    """Read the generations on a device. Raises BadVolumeError."""
    return Generations(await read_headers(device), device.size)


def confirmed_tid(nodes: Iterable[Generations]) -> int:
    """Return the highest tid that any node has confirmed. A generation with a successor counts as confirmed."""
    headers = (node.newest if node.is_confirmed else node.before for node in nodes)
    return max((header.mirror_tid for header in headers if header is not None), default=NOTHING_CONFIRMED)
