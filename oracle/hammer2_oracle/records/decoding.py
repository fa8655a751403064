"""Turn the bytes of a file into UTF-8 with LF line ends, piece by piece: decompress, then transcode.

``reading.Lines`` passes each input file through this. Compression and encoding are recognized from the first bytes, so
they also work on a pipe. Each stage is a generator with pieces of limited size, so a small file that expands enormously
cannot exhaust the memory here.

``lzma.open`` and ``bz2.open``, and libraries that call them, will not do: they take a damaged second stream, or the
padding before it, for the end of the file.
"""

import bz2
import io
import lzma
import re
import zlib
from collections.abc import Callable, Iterator
from compression import zstd
from itertools import chain
from typing import Any, Final

from hammer2_cluster.core.text import text_pieces

XZ_MEMORY_LIMIT: Final = 128 * 2**20
"""Memory that decompression may use. `xz -9` needs 65 MiB, and zstd has the same limit by default."""


class DecodingError(Exception):
    """The rest of the file cannot be decoded."""


class _Gzip:
    """zlib's decompressor with the interface of the other three."""

    def __init__(self) -> None:
        self._inner = zlib.decompressobj(wbits=31)

    def decompress(self, data: bytes, limit: int) -> bytes:
        text = self._inner.decompress(self._inner.unconsumed_tail + data, limit)
        self.eof, self.unused_data, self.needs_input = self._inner.eof, self._inner.unused_data, len(text) < limit
        return text


COMPRESSIONS: Final[dict[str, tuple[bytes, Callable[[], Any]]]] = {
    "xz": (rb"\xfd7zXZ\x00", lambda: lzma.LZMADecompressor(lzma.FORMAT_XZ, XZ_MEMORY_LIMIT)),
    "gzip": (rb"\x1f\x8b", _Gzip),
    "zstd": (rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18", zstd.ZstdDecompressor),
    "bzip2": (rb"BZh[1-9]", bz2.BZ2Decompressor),
}
ARCHIVES: Final = {
    "zip": rb"PK\x03\x04",
    "7z": rb"7z\xbc\xaf",
    "lz4": rb"\x04\x22\x4d\x18",
    "tar": rb"(?s).{256}\0ustar",
}


def decoded(pieces: Iterator[bytes], size: int) -> Iterator[bytes]:
    """Yield the text, decompressing at most ``size`` bytes at a time. Raise DecodingError."""
    head = _head(pieces)
    if name := _compression(head):
        pieces = _decompressed(name, head, pieces, size)
        head = _head(pieces)
        if inner := _compression(head):
            raise DecodingError(f"is compressed twice ({inner} inside {name}); decompress it once first")
    for archive, magic in ARCHIVES.items():
        if re.match(magic, head):
            raise DecodingError(f"is a {archive} archive; unpack it first")
    newlines = io.IncrementalNewlineDecoder(None, translate=True)
    try:
        for text in text_pieces(head, pieces):
            yield newlines.decode(text).encode(errors="surrogateescape")
    except UnicodeDecodeError as error:
        raise DecodingError(f"is not valid {error.encoding.upper()}: {error.reason}") from None
    yield newlines.decode("", final=True).encode()


def _head(pieces: Iterator[bytes]) -> bytes:
    head = b""
    for piece in pieces:
        head += piece
        if len(head) >= 8:
            break
    return head


def _compression(head: bytes) -> str | None:
    return next((name for name, (magic, _) in COMPRESSIONS.items() if re.match(magic, head)), None)


def _decompressed(name: str, piece: bytes, source: Iterator[bytes], size: int) -> Iterator[bytes]:
    while piece:
        decompressor = COMPRESSIONS[name][1]()
        while True:
            try:
                yield decompressor.decompress(piece, size)
            except (lzma.LZMAError, zlib.error, zstd.ZstdError, OSError) as error:
                raise DecodingError(f"the {name} data cannot be read: {error}") from None
            if decompressor.eof:
                break
            piece = b""
            if decompressor.needs_input and not (piece := next(source, b"")):
                raise DecodingError(f"the {name} data ends too early: the file is cut short")
        # Another stream may follow, after zero bytes.
        piece = next(filter(None, (chunk.lstrip(b"\0") for chunk in chain([decompressor.unused_data], source))), b"")
