"""Format counts and untrusted text for messages."""

from collections.abc import Sequence
from typing import Final

LONGEST: Final = 600
"""The maximum length of a message."""


def listed(words: Sequence[str]) -> str:
    """Join words as in a sentence: ``log, end and tree``."""
    return " and ".join(filter(None, (", ".join(words[:-1]), *words[-1:])))


def shortened(text: str) -> str:
    """Cut the middle out of an overlong text."""
    if len(text) <= LONGEST:
        return text
    return f"{text[: LONGEST // 2]} ... {text[-LONGEST // 3 :]}"


def escaped(text: str) -> str:
    """Replace control characters, line ends and undecodable bytes by escapes, so that they cannot affect a terminal."""
    return text if text.isprintable() else "".join(map(_escape, text))


def _escape(character: str) -> str:
    if "\udc80" <= character <= "\udcff":  # how Python represents a byte that is not UTF-8
        return f"\\x{ord(character) - 0xDC00:02x}"
    return character if character.isprintable() else repr(character)[1:-1]
