"""Take the C text out of a listing: a heading, lines that are numbered from 1, and a footer."""

import re
from itertools import pairwise
from typing import Final

from hammer2_proofs.c_prover.program import Place, Unsupported

_FIRST_TWO_LINES: Final = re.compile(rb"^[ \t]*+0*+1([:.]| ?\||(?=\s)).*+\n\s*+0*+2\1(?!\d)", re.MULTILINE)
"""Captures the separator, as in ``1 int``, ``1:int``, ``1. int`` and ``1 | int``."""
_COMMENT_LINE: Final = re.compile(rb"\s*+(/\*[^*]*+\*/|//[^\\]*+)\s*+")
_CODE: Final = re.compile(rb"#\s*+(if|ifn?def|endif|define|undef|include|pragma)\b|/\*|\*/|[{}]|[;=(\\]\s*+(//|$)")


def without_numbers(text: bytes, file: str) -> bytes | None:
    """Return the numbered lines, or None if the text is no listing. Raise Unsupported if code would be lost."""
    text = text.replace(b"\r\n", b"\n").replace(b"\r", b"\n")
    start = _FIRST_TWO_LINES.search(text)
    if start is None:
        return None
    heading = text[: start.start()].splitlines()
    if _has_code(heading):  # the numbers may be in a comment or a table
        return None
    numbering = re.compile(rb"\s*+0*+(\d++)" + (re.escape(start[1]) or rb"(?!\S)"))
    lines = text[start.start() :].splitlines()
    numbered: dict[int, bytes] = {}
    for index, line in enumerate(lines):
        if not line.strip():
            continue
        expected = len(numbered) + 1
        if (number := numbering.match(line)) and number[1] == b"%d" % expected:
            numbered[index] = line[number.end() :]
        elif _has_code(lines[index:]):
            cause = f"the listing has more code, but this line does not begin with the number {expected}"
            raise Unsupported(Place(file, len(heading) + index + 1), f"{cause}; save the raw file")
        else:
            break
    # A browser may put an empty line after each line. Those that nl leaves without a number belong to the file.
    is_double_spaced = all(following - index > 1 for index, following in pairwise(numbered))
    kept = numbered if is_double_spaced else range(max(numbered) + 1)
    return b"".join(numbered.get(index, b"") + b"\n" for index in kept)


def _has_code(lines: list[bytes]) -> bool:
    return any(_CODE.search(line) and not _COMMENT_LINE.fullmatch(line) for line in lines)
