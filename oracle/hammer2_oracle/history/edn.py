"""Read the maps of a Jepsen history as Clojure prints them: in sequence, or inside one vector or list.

Maps become dictionaries, vectors and lists become lists, and keywords become strings. Tags and metadata are dropped.
The EDN libraries on PyPI refuse parts of Clojure's output, or take ten times as long as the check itself.
"""

import re
import string
from codecs import BOM_UTF8
from collections import Counter
from collections.abc import Iterator
from enum import Enum
from typing import Any, Final

from hammer2_oracle.history.model import DIGIT_LIMIT, NESTING_LIMIT, TOKEN_LIMIT, Opaque, literal
from hammer2_oracle.records import reading
from hammer2_oracle.records.reading import Lines, Unreadable
from hammer2_oracle.terminal.words import shortened

CACHED_ATOMS: Final = 4096

_REST: Final = rb'[^ \t-\r,\x1a"\\;()\[\]{}^@`~]'
TOKEN: Final = re.compile(
    rb'[ \t\r\f\v,\x1a]*+([^ \t-\r,\x1a"\\;()\[\]{}^@`~#\'\xef]%b*+|[\n()\[\]{}]|#?"(?:[^"\\]++|\\.?)*+"?|;[^\n]*+'
    rb"|#[{_'^]|\xef\xbb\xbf|\\.?%b*+|[#\xef]%b*+|.|\Z)" % (_REST, _REST, _REST),
    re.DOTALL,
)
"""A token that is cut short reaches the end of the text, so the next piece can complete it."""
PLAIN: Final = f"{string.ascii_letters}{string.digits} \n,:{{}}[]()-_./?!*+<>=#".encode()
SPACED: Final = [(b",", b" "), *((b"%c" % delimiter, b" %c " % delimiter) for delimiter in b"\n{}[]()")]
STRING: Final = re.compile(r'#?"((?:[^"\\]++|\\.)*+)"', re.DOTALL)
ESCAPE: Final = re.compile(r"\\(u[0-9a-fA-F]{4}|[0-3][0-7]{2}|[0-7]{1,2}|.)", re.DOTALL)
ESCAPES: Final = {"t": "\t", "r": "\r", "n": "\n", "b": "\b", "f": "\f", "\\": "\\", '"': '"'}
CHARACTERS: Final = {"newline": "\n", "space": " ", "tab": "\t", "return": "\r", "backspace": "\b", "formfeed": "\f"}
INTEGER: Final = re.compile(r"([-+]?)(?:(0|[1-9][0-9]*)|0[xX]([0-9a-fA-F]+)|0([0-7]+))N?")
OTHER_NUMBER: Final = re.compile(r"[-+]?[0-9]+(?:/[0-9]+|[rR]\w+|(?:\.[0-9]*)?(?:[eE][-+]?[0-9]+)?M?)|##(?:-?Inf|NaN)")
CONSTANTS: Final = {b"nil": None, b"true": True, b"false": False}
CLOSERS: Final = {b"{": b"}", b"#{": b"}", b"[": b"]", b"(": b")"}


class _Prefix(Enum):
    """A token that applies to the next form."""

    DISCARD = "#_"
    METADATA = "^"
    DESCRIBED = "metadata"


PREFIXES: Final = {b"#_": _Prefix.DISCARD, b"^": _Prefix.METADATA, b"#^": _Prefix.METADATA}
_SKIPPED: Final = object()
"""A tag or quote. It does not change what its form means to a history."""
QUOTES: Final = (b"'", b"#'", b"@", b"`", b"~", BOM_UTF8)
_TOO_LARGE: Final = 10**DIGIT_LIMIT


class _Invalid(Exception):
    """The text is not EDN."""


def edn_events(lines: Lines) -> Iterator[tuple[int, object]]:
    """Yield each event with the number of its first line. Raise Unreadable.

    This is a stack parser, written as one loop to avoid a call for each token. ``items`` holds the forms of the
    innermost open collection. A vector around the whole history is not put on the stack, so that each event is yielded
    as soon as it closes, and the file need not fit in memory.
    """
    atom_cache: dict[bytes, object] = dict(CONSTANTS)
    skipped: set[bytes] = set(QUOTES)
    stack: list[tuple[bytes, list[Any], bool]] = []  # each open bracket, with the state of the collection around it
    items: list[Any] = []
    value: Any
    waiting: list[_Prefix] = []  # prefixes between events
    has_prefix = False
    outer_closer = b""
    line = 1
    event_line = 1
    event_tokens = 0
    try:
        for tokens in _tokens(lines):
            event_tokens = event_tokens + len(tokens) if stack else 0
            for token in tokens:
                if token in atom_cache:
                    items.append(atom_cache[token])
                    continue
                if token.isdigit() and token[0] != 48 and len(token) < 20:  # 48, a zero, starts an octal number
                    items.append(value := int(token))
                    if value < 1000:  # times and indexes never repeat
                        atom_cache[token] = value
                    continue
                if not stack and items:  # not a map, unless a prefix drops it
                    yield from ((line, item) for item in _applied(items, waiting))
                    items.clear()
                if token == b"\n":
                    line += 1
                elif token in CLOSERS:
                    if not stack:
                        event_line = line
                        event_tokens = 0
                        if not outer_closer and token in b"[(" and set(waiting) <= {_Prefix.DESCRIBED}:
                            outer_closer = CLOSERS[token]
                            waiting = []
                            continue
                    elif len(stack) == NESTING_LIMIT:
                        raise Unreadable(lines.file, line, None, f"is nested more than {NESTING_LIMIT} levels deep")
                    stack.append((token, items, has_prefix))
                    items = []
                    has_prefix = False
                elif token in {b"}", b"]", b")"}:
                    if not stack:
                        _close(token, outer_closer, waiting)
                        outer_closer = b""
                        continue
                    opener, enclosing_items, had_prefix = stack.pop()
                    if has_prefix or token != CLOSERS[opener]:
                        items = _applied(items, unapplied := list[_Prefix]())
                        _close(token, CLOSERS[opener], unapplied)
                    if opener == b"{":
                        value = _map(items, not stack)
                    elif opener == b"#{":
                        value = _set(items)
                    else:
                        value = items
                    items = enclosing_items
                    has_prefix = had_prefix
                    if stack:
                        items.append(value)
                    elif not waiting or _applied([value], waiting):
                        yield event_line, value
                elif token not in skipped and token[0] != 59:  # 59 starts a comment
                    if (value := _atom(token)) is _SKIPPED:
                        if len(skipped) < CACHED_ATOMS:
                            skipped.add(token)
                        continue
                    items.append(value)
                    line += token.count(b"\n")
                    if isinstance(value, _Prefix):
                        has_prefix = bool(stack)
                    elif len(atom_cache) < CACHED_ATOMS and len(token) < 100 and b"\n" not in token:
                        atom_cache[token] = value
            if event_tokens > TOKEN_LIMIT or len(items) > TOKEN_LIMIT:
                raise Unreadable(lines.file, event_line, None, f"the map does not end within {TOKEN_LIMIT:,} tokens")
    except _Invalid as error:
        raise Unreadable(lines.file, line, None, f"invalid EDN: {error}") from None
    if stack or outer_closer:
        raise Unreadable(lines.file, event_line, None, "a map or vector is not closed; is the file cut short?")
    if waiting:
        raise Unreadable(lines.file, line - 1, None, f"invalid EDN: nothing follows {waiting[-1].value}")


def _tokens(lines: Lines) -> Iterator[list[bytes]]:
    """Yield the tokens piece by piece, and a last line end."""
    rest = b""
    needed = 0
    for piece in lines.pieces():
        rest += piece
        if len(rest) >= min(needed, reading.LINE_LIMIT):
            tokens = _split(rest)
            rest = tokens.pop() if tokens and rest.endswith(tokens[-1]) else b""
            needed = 2 * len(rest)  # a long string is not scanned again for each piece
            yield tokens
            if len(rest) > reading.LINE_LIMIT:
                raise _Invalid(f"a string or comment is longer than {reading.LINE_LIMIT >> 20} MiB")
    yield [*_split(rest), b"\n"]


def _split(text: bytes) -> list[bytes]:
    if not (text.translate(None, PLAIN) or b"#{" in text or b"#_" in text):  # the same tokens, but faster
        for old, new in SPACED:
            text = text.replace(old, new)
        return [*filter(None, text.split(b" "))]
    tokens = TOKEN.findall(text)
    while tokens and not tokens[-1]:
        tokens.pop()
    return tokens


def _close(found: bytes, expected: bytes, waiting: list[_Prefix]) -> None:
    if found != expected:
        raise _Invalid(f"found {found.decode()}, expected {expected.decode() or 'an event'}")
    if waiting:
        raise _Invalid(f"nothing follows {waiting[-1].value}")


def _applied(items: list[Any], waiting: list[_Prefix]) -> list[Any]:
    """Return the forms that their prefixes keep. ``waiting`` holds the prefixes that still lack a form."""
    kept = []
    for item in items:
        if isinstance(item, _Prefix):
            waiting.append(item)
            continue
        while waiting and waiting[-1] is _Prefix.DESCRIBED:
            waiting.pop()
        if not waiting:
            kept.append(item)
        elif waiting.pop() is _Prefix.METADATA:
            waiting.append(_Prefix.DESCRIBED)
    return kept


def _map(items: list[Any], is_event: bool) -> dict[Any, Any]:
    if len(items) & 1:
        raise _Invalid("a map has a key without a value")
    if is_event:
        pairs = iter(items)
        try:
            if 2 * len(event := {key: next(pairs) for key in pairs}) == len(items):
                return event
        except TypeError:  # a key is a collection
            pass
    keys = [key if isinstance(key, str) else shortened(literal(key)) for key in items[::2]]
    found = dict(zip(keys, items[1::2], strict=True))
    if is_event and len(found) < len(keys):
        raise _Invalid(f"the field {Counter(keys).most_common(1)[0][0]} appears twice")
    return found


def _set(items: list[Any]) -> Opaque:
    return Opaque(shortened(f"#{{{' '.join(map(literal, items))}}}"))


def _atom(token: bytes) -> object:
    if token in PREFIXES:
        return PREFIXES[token]
    try:
        text = token.decode()
    except UnicodeDecodeError:
        raise _Invalid("the text is not UTF-8") from None
    if text[0] == ":" and len(text) > 1:
        return text[1:]
    if text.startswith(('"', '#"')):
        if not (closed := STRING.fullmatch(text)):
            raise _Invalid("a string is not closed; is the file cut short?")
        return Opaque(text) if text[0] == "#" else _unescaped(closed[1])
    if text[0] == "\\":
        if len(text) == 2 or text[1:] in CHARACTERS:
            return CHARACTERS.get(text[1:], text[1])
        if re.fullmatch(r"\\(u[0-9a-fA-F]{4}|o[0-3]?[0-7]{1,2})", text):
            return _unescaped(text.replace("o", ""))
    elif integer := INTEGER.fullmatch(text):
        return _integer(integer)
    elif re.match(r"#(?:[^\W\d]|:.)", text):
        return _SKIPPED
    elif OTHER_NUMBER.fullmatch(text) or not re.match(r"[-+]?[0-9]|[#:]", text):
        return Opaque(text)
    raise _Invalid(f"cannot read {text}")


def _integer(match: re.Match[str]) -> int:
    """Convert a match of INTEGER, which is decimal, hexadecimal or octal."""
    sign, *forms = match.groups()
    digits, base = next((form, base) for form, base in zip(forms, (10, 16, 8), strict=True) if form)
    if len(digits) > DIGIT_LIMIT or (number := int(digits, base)) >= _TOO_LARGE:
        raise _Invalid(f"a number has more than {DIGIT_LIMIT:,} digits")
    return -number if sign == "-" else number


def _unescaped(text: str) -> str:
    def character(escape: re.Match[str]) -> str:
        code = escape[1]
        if code in ESCAPES:
            return ESCAPES[code]
        if len(code) == 5 or code[0] in "01234567":
            return chr(int(code[1:], 16) if len(code) == 5 else int(code, 8))
        raise _Invalid(f"a string has the unknown escape {escape[0]}")

    if "\\" not in text:
        return text
    # Java writes a character beyond 16 bits as two escapes. One of them alone stays an escape.
    joined = ESCAPE.sub(character, text).encode("utf-16", "surrogatepass").decode("utf-16", "surrogatepass")
    return joined.encode(errors="backslashreplace").decode()
