"""Check codes: the block checksums stored in blockrefs."""

import hashlib
from collections.abc import Callable
from typing import Final

from fastcrc import crc32, crc64

from hammer2_cluster.core import contracts
from hammer2_spec.vocabulary import Check

CHECK_BYTES: Final = 24
"""The size of a blockref's check field. Shorter codes are padded with zeros."""


def _crc32c(data: bytes | bytearray) -> bytes:
    return crc32.iscsi(data).to_bytes(4, "little")


def _crc64(data: bytes | bytearray) -> bytes:
    return crc64.xz(data).to_bytes(8, "little")


def _sha192(data: bytes | bytearray) -> bytes:
    return hashlib.sha256(data).digest()[:24]


_ALGORITHMS: Final[dict[int, Callable[[bytes | bytearray], bytes]]] = {
    Check.ISCSI32: _crc32c,
    Check.CRC64: _crc64,
    Check.SHA192: _sha192,
    Check.FREEMAP: _crc32c,
}


@contracts.require(lambda methods: 0 <= methods <= 255, costly=True)
@contracts.ensure(lambda methods, result: methods == 16 * result + methods % 16, costly=True)
def algorithm(methods: int) -> int:
    """Return the check algorithm in a blockref's methods byte."""
    return methods >> 4


def check_code(methods: int, data: bytes | bytearray) -> bytes:
    """Compute the 24-byte check code of a block.

    methods: the upper nibble is the algorithm. NONE, DISABLED and unknown algorithms give zeros.
    """
    compute = _ALGORITHMS.get(algorithm(methods))
    return (compute(data) if compute else b"").ljust(CHECK_BYTES, b"\0")


def matches(methods: int, check: bytes, data: bytes | bytearray) -> bool:
    """Return whether the content matches the check code, or the algorithm checks nothing."""
    return algorithm(methods) not in _ALGORITHMS or check_code(methods, data) == check
