"""The names whose contents a writer's memory has dropped. They must not pass for names that it never saw."""

import struct
from collections.abc import Iterable
from hashlib import blake2b
from typing import Final

from hammer2_cluster.replication.outbox.digests import NO_FILE, UNREADABLE

FILTER_BYTES: Final = 1 << 20
"""After a million names, the filter mistakes 2% of all others for forgotten files."""
_HASHES: Final = struct.Struct("<4I")


class ForgottenNames:
    """A Bloom filter. Its mistakes can only cause a needless conflict."""

    def __init__(self) -> None:
        self._bits = bytearray()

    def add(self, name: bytes, digests: Iterable[bytes]) -> None:
        """Keep of the contents that were seen under a name only whether there was a file."""
        base = NO_FILE if {*digests} == {NO_FILE} else UNREADABLE
        if not self._bits:
            self._bits = bytearray(FILTER_BYTES)
        for byte, bit in _places(name, base):
            self._bits[byte] |= 1 << bit

    def base_of(self, name: bytes) -> bytes | None:
        """Return a base that replaces no file, or None if the name was certainly never added."""
        for base in UNREADABLE, NO_FILE:
            if self._bits and all(self._bits[byte] >> bit & 1 for byte, bit in _places(name, base)):
                return base
        return None


def _places(name: bytes, base: bytes) -> list[tuple[int, int]]:
    hashes = _HASHES.unpack(blake2b(base + name, digest_size=_HASHES.size).digest())
    return [divmod(number % (8 * FILTER_BYTES), 8) for number in hashes]
