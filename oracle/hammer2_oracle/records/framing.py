"""Find the JSON objects in a file: one per line, pretty-printed, in an array, or behind a log prefix.

This only finds where each object starts and ends, by counting the braces outside strings; the caller parses it. A line
that is one whole object takes a fast path. After a truncated object, the search starts again at the next line that
looks like a new record.
"""

import re
from codecs import BOM_UTF8
from collections.abc import Iterator
from typing import Final

from hammer2_oracle.records import reading
from hammer2_oracle.records.reading import REST, Lines, Unreadable

PADDING: Final = b" \t\x0c\x1a\x1e"
"""White space, the end-of-file mark of DOS, and the record separator of `jq --seq`."""
LOG_PREFIX: Final = re.compile(rb'(?![#/])[^{}"\x00-\x08]{0,200}[\]:;>]\s*(?=\{)')
LOG_LINE: Final = re.compile(rb"(<\d+>)?\[ *\d+\.\d+\]|[A-Z][a-z]{2} +\d+ \d\d:\d\d:\d\d ")
ARRAY_START: Final = re.compile(rb"\[\s*(?=\{|\]?$)")
NEXT_BRACE: Final = re.compile(rb'(?:[^{}"]++|"(?:[^"\\]++|\\.)*+")*+([{}"]?)')
"""Captures the next brace outside of strings, or the quote of a string that does not end."""

Texts = Iterator[tuple[int, bytes]]


def json_texts(lines: Lines) -> Texts:
    """Yield the first line number and the text of each record.

    Text that is not an object is yielded too, so that the caller's decoder reports it: nothing is dropped.

    Raises:
        Unreadable: the file has no record, or its rest cannot be read.
    """
    framer = _Framer(lines)
    empty = True
    for padded in lines:
        line = padded.removeprefix(BOM_UTF8).strip(PADDING)  # cat leaves the mark of each file that it joins
        if not (framer.parts or framer.in_array) and _is_object(line):
            empty = False
            yield lines.number, line
        elif line:
            for found in framer.feed(line):
                empty = False
                yield found
    if framer.parts:
        yield from framer.abandon()
    elif framer.in_array:
        raise Unreadable(lines.file, lines.number - 1, None, "the JSON array does not end: the file is cut short")
    elif empty:
        raise lines.unreadable_file("is empty, expected at least one record")


def _is_object(line: bytes) -> bool:
    return line[:1] == b"{" and line[-1:] == b"}" and line.count(b"{") == line.count(b"}")


class _Framer:
    """Tracks an object that spans lines, and the array around it."""

    def __init__(self, lines: Lines) -> None:
        self.parts = bytearray()
        self.in_array = False
        self._lines = lines
        self._depth = self._first = self._last = 0

    def feed(self, line: bytes) -> Texts:
        prefix = LOG_PREFIX.match(line)
        if self.parts and (prefix or (line[:1] == b"{" and self.parts[-1] not in b",:[")):
            yield from self.abandon()  # a truncated record must not swallow the rest of the file
        position = 0
        if not (self.parts or self.in_array) and (start := prefix or ARRAY_START.match(line)):
            position = start.end()
            self.in_array = not prefix
        while position < len(line):
            if self.parts or line.startswith(b"{", position):
                position = self._extend(line, position)
                if not self._depth:
                    yield self._first, bytes(self.parts).replace(b"\n", b" ")
                    self.parts.clear()
            elif line[position] in (b" \t,]" if self.in_array else b" \t"):
                self.in_array &= not line.startswith(b"]", position)
                position += 1
            else:
                yield self._lines.number, line[position:]
                return

    def _extend(self, line: bytes, start: int) -> int:
        """Add the part of a line that belongs to the current object, and return where it ends."""
        if self.parts:
            self.parts += b"\n"
        else:
            self._first = self._lines.number
            self._depth = 0
        self._last = self._lines.number
        end = len(line)
        for found in NEXT_BRACE.finditer(line, start):
            if found[1] == b'"':
                self._depth = 0
                break
            self._depth += (found[1] == b"{") - (found[1] == b"}")
            if not self._depth:
                end = found.end()
                break
        self.parts += line[start:end]
        if len(self.parts) > reading.LINE_LIMIT:
            reason = f"the record is longer than {reading.LINE_LIMIT >> 20} MiB; {REST}"
            raise Unreadable(self._lines.file, self._first, None, reason)
        return end

    def abandon(self) -> Texts:
        """Yield an object that does not end, and the complete record on the next line that it took for a value."""
        text = bytes(self.parts)
        self.parts.clear()
        first, _, rest = text.partition(b"\n")
        if b"\n" not in rest and _is_object(rest):
            yield from ((self._first, first), (self._last, rest))
        else:
            yield self._first, text
