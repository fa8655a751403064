"""Decode a user's text file, in UTF-8, UTF-16 or UTF-32. Every reader of such files uses this."""

import codecs
import json
from collections.abc import Iterable, Iterator
from itertools import chain


def text_pieces(head: bytes, rest: Iterable[bytes] = ()) -> Iterator[str]:
    """Yield the text without a byte order mark. ``head`` is at least four bytes, or all. Raises UnicodeDecodeError.

    Invalid UTF-8 is kept as surrogate escapes, so that a parser can name its line, or skip it in a comment.
    """
    encoding = json.detect_encoding(head)
    return codecs.iterdecode(chain([head], rest), encoding, "surrogateescape" if "utf-8" in encoding else "strict")


def utf8(content: bytes) -> bytes:
    """Return a whole file in UTF-8 without a byte order mark. Raises UnicodeDecodeError."""
    return "".join(text_pieces(content)).encode(errors="surrogateescape")
