"""A buddy allocator over the free units of a volume. It exists only in memory."""

import re
from typing import Final

from hammer2_cluster.storage.tree.layout import MAX_RADIX, MIN_RADIX, UNIT_BYTES

_RADIXES: Final = range(MIN_RADIX, MAX_RADIX + 1)
_FREE_RUN: Final = re.compile(b"\0\0*")
"""The literal first byte lets the search skip taken units ten times faster than with a ``+``."""


class FreeExtents:
    """The free space as aligned extents, of which no two are the halves of a larger one.

    A block is cut from the smallest extent that holds it. So small blocks fill the gaps between other small blocks,
    and a large extent is split only when there is no such gap.
    """

    def __init__(self, taken: bytes | bytearray) -> None:
        """Collect the units whose byte in ``taken`` is zero."""
        self._is_free: Final = {radix: bytearray(len(taken) * UNIT_BYTES >> radix) for radix in _RADIXES}
        self._totals: Final = dict.fromkeys(_RADIXES, 0)
        for run in _FREE_RUN.finditer(taken):
            self._add_run(run.start() * UNIT_BYTES, run.end() * UNIT_BYTES)

    def _add_run(self, offset: int, end: int) -> None:
        while offset < end:
            radix = MAX_RADIX
            while offset % (1 << radix) or offset + (1 << radix) > end:
                radix -= 1
            count = (end - offset) >> radix if radix == MAX_RADIX else 1
            index = offset >> radix
            self._is_free[radix][index : index + count] = b"\1" * count
            self._totals[radix] += count
            offset += count << radix

    def _add(self, offset: int, radix: int) -> None:
        self._is_free[radix][offset >> radix] = 1
        self._totals[radix] += 1

    def _remove(self, offset: int, radix: int) -> None:
        self._is_free[radix][offset >> radix] = 0
        self._totals[radix] -= 1

    def take(self, radix: int, start: int = 0) -> int | None:
        """Allocate 2^radix bytes, and return their offset or None. Among equal extents, search from ``start`` on."""
        for extent_radix in range(radix, MAX_RADIX + 1):
            if self._totals[extent_radix]:
                break
        else:
            return None
        index = self._is_free[extent_radix].find(1, start >> extent_radix)
        if index < 0:
            index = self._is_free[extent_radix].index(1)
        offset = index << extent_radix
        self._remove(offset, extent_radix)
        for buddy_radix in range(radix, extent_radix):
            self._add(offset + (1 << buddy_radix), buddy_radix)
        return offset

    def give_back(self, offset: int, radix: int) -> None:
        """Free an allocated extent, and join it with its free neighbors."""
        while radix < MAX_RADIX:
            buddy = offset ^ (1 << radix)
            if not self._is_free[radix][buddy >> radix]:
                break
            self._remove(buddy, radix)
            offset = min(offset, buddy)
            radix += 1
        self._add(offset, radix)

    def usable_bytes(self, radix: int) -> int:
        """Return the free bytes that can hold blocks of 2^radix bytes."""
        return sum(self._totals[larger] << larger for larger in range(radix, MAX_RADIX + 1))
