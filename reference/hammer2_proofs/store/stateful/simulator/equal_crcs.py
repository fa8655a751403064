"""Content that a CRC-32C cannot tell apart, as in database files whose pages end with their own checksum."""

from typing import Final

from fastcrc import crc32

PAGE_BYTES: Final = 4096
_CRC_BYTES: Final = 4


def with_own_crcs(data: bytes) -> bytes:
    """End each whole page with its own CRC-32C. Any two runs of equally many such pages have the same CRC-32C."""
    pages = bytearray(data)
    for end in range(PAGE_BYTES, len(data) + 1, PAGE_BYTES):
        body = data[end - PAGE_BYTES : end - _CRC_BYTES]
        pages[end - _CRC_BYTES : end] = crc32.iscsi(body).to_bytes(_CRC_BYTES, "little")
    return bytes(pages)
