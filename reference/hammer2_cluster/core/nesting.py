"""Limit the depth of JSON before it is decoded, in linear time and constant memory.

The decoders are recursive, and the depth at which they fail depends on the version of Python and on its stack.
"""

from array import array
from itertools import accumulate
from typing import Final

import msgspec

MAX_NESTING: Final = 100
"""The maximum depth of arrays and objects, unless a format has its own."""
_PIECE_BYTES: Final = 2**16
_STEPS: Final = bytes.maketrans(b"[{]}", array("b", [1, 1, -1, -1]).tobytes())
_IRRELEVANT: Final = bytes(byte for byte in range(256) if byte not in b'[{]}"')


class NestingError(msgspec.DecodeError, ValueError):
    """A JSON text is nested too deeply. The handlers for both msgspec and json catch this."""


def shallow(text: bytes, limit: int = MAX_NESTING) -> bytes:
    """Return a JSON text in UTF-8 unchanged. Raises NestingError."""
    if len(text) <= limit:
        return text
    depth = 0
    open_quote = open_escape = b""
    for start in range(0, len(text), _PIECE_BYTES):
        piece = open_quote + open_escape + text[start : start + _PIECE_BYTES]
        if b"\\" in piece:
            piece = piece.replace(b"\\\\", b"").replace(b'\\"', b"")
        open_escape = b"\\" if piece.endswith(b"\\") else b""
        # Every second part is inside a string. Dropping adjacent quotes keeps that so, and leaves few parts.
        parts = piece.translate(_STEPS, _IRRELEVANT).replace(b'""', b"").split(b'"')
        open_quote = b"" if len(parts) % 2 else b'"'
        steps = b"".join(parts[::2])
        opened = steps.count(1)
        if depth + opened > limit and depth + max(accumulate(array("b", steps))) > limit:
            raise NestingError(f"JSON is nested more than {limit} levels deep")
        depth += opened - (len(steps) - opened)
    return text
