"""Recognise the kind of a record, and explain malformed ones.

Each kind is an entry of KINDS whose module is imported when its first record appears.
"""

import codecs
import json
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import cache
from importlib import import_module
from typing import Any, Final, NamedTuple

import msgspec

from hammer2_cluster.core.nesting import NestingError, shallow
from hammer2_cluster.decisions import SEED_DECISION
from hammer2_oracle.records.framing import LOG_LINE, json_texts
from hammer2_oracle.records.reading import RECORD_NESTING, Lines, Unreadable, key_twice
from hammer2_oracle.terminal.restrictions import Restriction


class Difference(NamedTuple):
    """One field in which a record and the reference differ."""

    field: str
    expected: Any
    """The reference's value, as JSON."""
    got: Any
    """The record's value, as JSON."""
    step: int | None = None
    """The step of a trace, from 0."""


class Undecided(NamedTuple):
    """A record that could not be decided."""

    step: int | None
    """The step of a trace, from 0. Earlier steps agree."""
    reason: str


def from_the_root(path: str) -> str:
    """Convert a msgspec path such as ``$.a.b`` to ``a.b``."""
    return path.removeprefix("$").removeprefix(".")


class RecordKind(NamedTuple):
    """The functions that read and check one kind of record."""

    name: str
    decode: Callable[[bytes], Any]
    """Raises msgspec.DecodeError or UnicodeDecodeError."""
    path_name: Callable[[str], str]
    """Formats a msgspec path."""
    judge: Callable[[Sequence[Any], Any, Any], Iterator[tuple[int, list[Difference] | Undecided]]]
    """Yields indices and differences in order. Records that it omits agree."""
    draw: Callable[[Any, list[Difference]], list[str]]
    """Draws a record and its differences."""
    identify: Callable[[Any], str | None]
    """Returns the record's id."""
    decision: str = SEED_DECISION
    """The function that the records belong to. ``judge`` takes Semantics for resolve, and Repairs otherwise."""
    has_answer: Callable[[Any], bool] | None = None
    """Returns whether a record holds anything to compare. None if the format ensures that."""
    restrictions: Callable[[Any, Collection[str]], Iterable[Restriction]] | None = None
    """Yields what a record that agrees has left out, given the values of ``--accept``."""
    defect: Callable[[Any, Any], str | None] | None = None
    """Names the known defect that the reference shows by agreeing with a record under some semantics."""


KINDS: Final = {
    # name: (identifying keys, module)
    "resolve vector": (frozenset("kmfpsoFeg"), "hammer2_oracle.decision.kind"),
    "operation trace": (frozenset({"id", "kind", "world", "steps"}), "hammer2_oracle.operations.kind"),
    "protocol trace": (frozenset({"cluster", "events", "start"}), "hammer2_oracle.protocol.kind"),
    "ITF trace": (frozenset({"#meta", "params", "vars", "states"}), "hammer2_oracle.protocol.itf"),
    "check record": (frozenset("kmfqwsrceFXigD"), "hammer2_oracle.vote.kind:CHECK"),
    "collect record": (frozenset({"id", "k", "m", "t", "ev"}), "hammer2_oracle.vote.kind:COLLECT"),
    "sync record": (
        frozenset({"m", "t", "ev", "own", "nodes", "turns", "refuse", "passes", "limit", "log", "end", "tree"}),
        "hammer2_oracle.sync.kind",
    ),
    "receipt": (frozenset({"implementation", "manifest", "sha256", "executed"}), "hammer2_oracle.vectors.manifest"),
}


@cache
def kind_named(name: str) -> RecordKind:
    """Load one kind."""
    module, _, attribute = KINDS[name][1].partition(":")
    kind: RecordKind = getattr(import_module(module), attribute or "KIND")
    return kind


def read_records(
    lines: Lines, only: RecordKind | None = None
) -> Iterator[tuple[int, bytes, RecordKind, Any] | Unreadable]:
    """Yield the line number, text, kind and value of each record, or an Unreadable for a malformed one.

    With ``only``, every record is read as one of that kind.

    Raises:
        Unreadable: the rest of the file cannot be read.
    """
    kind = None
    for number, line in json_texts(lines):
        try:
            shallow(line, RECORD_NESTING)
            if kind is None:
                kind = only or recognise(line)
            try:
                record = kind.decode(line)
            except msgspec.DecodeError, UnicodeDecodeError:
                kind = None
                kind = only or recognise(line)
                record = kind.decode(line)
            if (key := key_twice(line, record)) is not None:
                raise msgspec.ValidationError(f"Object contains field `{key}` more than once")
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            cause = explain(lines, line, kind, error)
            yield Unreadable(lines.file, number, cause.field, cause.reason)
        else:
            yield number, line, kind, record


def recognise(line: bytes) -> RecordKind:
    """Return the kind that shares the most keys with a record. Raise msgspec.DecodeError if none shares any."""
    keys = set(msgspec.json.decode(line, type=dict[str, msgspec.Raw]))
    shared = {name: len(keys & marks) for name, (marks, _) in KINDS.items()}
    best = max(shared, key=shared.__getitem__)
    if not shared[best]:
        raise msgspec.ValidationError(f"Expected the fields of a {' or '.join(KINDS)}")
    return kind_named(best)


OBJECT_FIELD: Final = re.compile(
    r"Object (missing required|contains unknown|contains) field `(.*)`(?: more than once)?", re.DOTALL
)
TYPE_WORDS: Final = {
    "`int`": "an integer", "`int | null`": "an integer or null", "`str`": "a string", "`array`": "an array",
    "`array | null`": "an array or null", "`object`": "an object",
}  # fmt: skip
SHOWN: Final = 40
"""The number of characters of a value to show."""
LOOKED_AT: Final = 2**20
"""The longest line that is decoded again to show a bad value. Decoding multiplies its size in memory."""


def explain(lines: Lines, line: bytes, kind: RecordKind | None, error: Exception) -> Unreadable:
    """Describe why a record is malformed."""
    if not line.strip():
        return lines.unreadable("is empty, expected a JSON object")
    if LOG_LINE.match(line):
        return lines.unreadable("is a log line without a record; filter the log first, for example with grep '{'")
    if line.startswith((b"#", b"//")):
        return lines.unreadable("is a comment, which JSON does not allow; remove it")
    if isinstance(error, NestingError):
        return lines.unreadable(f"is nested too deeply, expected an object of at most {RECORD_NESTING} levels")
    text, _, path = str(error).partition(" - at `")
    path = path.removesuffix("`")
    if not isinstance(error, msgspec.ValidationError):
        # The error does not tell: for bad UTF-8, its class and its words depend on the version of msgspec.
        if line.lstrip().startswith(b"{") and not _is_utf8(line):
            return lines.unreadable("is not UTF-8 text")
        text = text.removeprefix("JSON is malformed: ").replace("Input data was truncated", "it ends too early")
        return lines.unreadable(f"is not JSON: {text}")
    reason = _in_words(text.partition(", got ")[0]) + _got(line, path, text)
    if kind is None:
        return lines.unreadable(reason)
    field = kind.path_name(path)
    if match := OBJECT_FIELD.fullmatch(text):
        reasons = {"missing required": "is missing", "contains": "occurs twice"}
        reason = reasons.get(match[1], f"is not a field of the {kind.name}")
        field = f"{field}.{match[2]}".removeprefix(".")
    return lines.unreadable(reason, field or None)


def _is_utf8(line: bytes) -> bool:
    """Return whether a line is UTF-8. Its last character may be incomplete, as in a truncated record."""
    try:
        codecs.getincrementaldecoder("utf-8")().decode(line)
    except UnicodeDecodeError:
        return False
    return True


def _in_words(text: str) -> str:
    if text.startswith(("Invalid enum value", "Invalid value")):
        return "expected one of the values that the format lists"
    for word, words in TYPE_WORDS.items():
        text = text.replace(word, words)
    return text[:1].lower() + text[1:]


def _got(line: bytes, path: str, text: str) -> str:
    """Return ``, got <value>`` for the value at a path, or nothing if it cannot be found cheaply."""
    if len(line) > LOOKED_AT:
        return ""
    try:
        value = msgspec.json.decode(line)
        for key, index in re.findall(r"\.([^.\[]+)|\[(\d+)\]", path):
            value = value[key] if key else value[int(index)]
    except msgspec.DecodeError, LookupError, TypeError, UnicodeDecodeError:
        return ""
    shown = str(len(value)) if " length " in text and isinstance(value, list | str) else json.dumps(value)
    return f", got {shown if len(shown) <= SHOWN else f'{shown[:SHOWN]}...'}"
