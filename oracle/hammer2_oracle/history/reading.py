"""Recognise and read history files: JSON events, or Jepsen's EDN.

A history lists the calls and answers of a store's clients. Jepsen is a tool that records such histories, and EDN is
Clojure's data notation. Both formats yield dictionaries, which ``_record`` validates. JSON is decoded in blocks for
speed. From the first irregular block on, it is decoded event by event, so that an error can name its line.
"""

import math
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from itertools import chain, islice
from typing import Any, Final

import msgspec

from hammer2_cluster.core.nesting import NestingError, shallow
from hammer2_oracle.history.model import (
    DIGIT_LIMIT,
    FUNCTIONS,
    NEMESIS,
    NESTING_LIMIT,
    TOKEN_LIMIT,
    History,
    MalformedEvent,
    Opaque,
    Value,
    arguments,
    literal,
)
from hammer2_oracle.records.framing import json_texts
from hammer2_oracle.records.reading import ENCODE, LINE_LIMIT, PIECE, Lines, Unreadable, key_twice

EDN: Final = re.compile(rb"[\s,\[(]*+(?:[;^]|#_|#[\w.:/$-]++\s*+[\[({^#]|\{[\s,]*+(?:[:;^]|#_))")
JSON: Final = re.compile(rb'[^{]*+\{(?:[^{}]|\{[^{}]*+\})*?(?:"process"\s*:|"type"\s*:\s*"invoke")')
SYNONYMS: Final = {"get": "read", "put": "write", "delete": "remove"}
TYPES: Final = ("invoke", "ok", "fail", "info")
REGISTER: Final = "register"
"""The key of events that name none."""
EVENT_LIMIT: Final = 5_000_000
OTHER_MODELS: Final = {
    "txn": "transactions",
    "transfer": "a bank",
    "add": "a set or counter",
    **dict.fromkeys(("inc", "incr", "dec", "decr"), "a counter"),
    **dict.fromkeys(("enqueue", "dequeue", "drain", "send", "poll"), "a queue"),
    **dict.fromkeys(("acquire", "release", "lock", "unlock"), "a lock"),
}
"""Jepsen's usual workloads, by their ``f``."""
LOOKAHEAD: Final = 1000
"""The number of events after a malformed one that are searched for another model."""
DECODE: Final = msgspec.json.Decoder().decode

Events = Iterator[tuple[int, object]]


def is_history(lines: Lines) -> bool:
    """Tell from the start of a file whether it is a history, without consuming it."""
    head = _head(lines)
    return bool(EDN.match(head) or JSON.match(head))


def _head(lines: Lines) -> bytes:
    size = 4096
    while len(text := (head := lines.head(size)).lstrip()) < 2048 and len(head) >= size and size < LINE_LIMIT:
        size *= 2
    return text


def read_history(
    file: str | os.PathLike[str] | Lines, *, compared: bool | None = None, initial: Value = None
) -> History:
    """Read a history. Raise Unreadable, which names the line and the cause.

    Args:
        file: a path, ``-`` for standard input, or an open file.
        compared: whether a failed cas found another value. By default it did in JSON; in EDN it tells nothing.
        initial: the value of every key before the first operation.
    """
    if not isinstance(file, Lines):
        with Lines(os.fspath(file)) as lines:
            return read_history(lines, compared=compared, initial=initial)
    if edn := EDN.match(_head(file)):
        from hammer2_oracle.history.edn import edn_events

        events = edn_events(file)
    else:
        events = _json_events(file)
    history = History(initial)
    compared = not edn if compared is None else compared
    empty_is_absent = bool(edn) and initial != ""
    times = _Times()
    for line, event in islice(events, EVENT_LIMIT):
        try:
            _record(history, event, line, compared, empty_is_absent)
        except MalformedEvent as error:
            place, cause = _other_model(chain([(line, event)], events)) or (line, str(error))
            raise Unreadable(file.file, place, None, cause) from None
        if isinstance(event, dict) and "time" in event and not history.misordered:
            history.misordered = times.contradiction(event, line)
    history.unreadable_time = times.first_unreadable
    for line, _ in events:
        raise Unreadable(file.file, line, None, f"more than {EVENT_LIMIT:,} events; split the history by key")
    if not history.operations:
        raise file.unreadable_file("has no client operations, expected at least one")
    return history


class _Times:
    """Compares the times of events with their order. Only that of an invocation and a completion affects a verdict."""

    def __init__(self) -> None:
        self._latest = dict.fromkeys(("invocation", "completion"), (-math.inf, 0))
        """The highest time so far, with its line."""
        self.first_unreadable: int | None = None

    def contradiction(self, event: dict[str, Any], line: int) -> tuple[int, int] | None:
        """Note a valid event. Return an earlier line and this one, if their times have the other order."""
        if event["time"] is None or event["type"] == "info" or event["process"] == NEMESIS:
            return None
        time = _as_number(event["time"])
        if time is None or time != time:  # noqa: PLR0124 - NaN, and an integer may be too large for isnan
            self.first_unreadable = self.first_unreadable or line
            return None
        own, other = ("invocation", "completion") if event["type"] == "invoke" else ("completion", "invocation")
        self._latest[own] = max(self._latest[own], (time, line))
        latest, its_line = self._latest[other]
        return (its_line, line) if time < latest else None


def _as_number(time: object) -> float | None:
    """Read a number or an ISO 8601 timestamp. Integers stay exact, because they are often nanoseconds."""
    if isinstance(time, int | float):
        return time
    if isinstance(time, str | Opaque):
        for read in (int, float, _timestamp):
            with suppress(ValueError):
                return read(str(time))
    return None


def _timestamp(text: str) -> float:
    moment = datetime.fromisoformat(text)
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()


def _other_model(events: Events) -> tuple[int, str] | None:
    """Find an operation that no register has. It explains a refusal better than the shape of some value."""
    with suppress(Unreadable):
        for line, event in islice(events, LOOKAHEAD):
            if isinstance(event, dict) and event.get("process", NEMESIS) != NEMESIS:
                f = event.get("f")
                model = None
                match event.get("value"):
                    case [[str(), _, _], *_] | [_, [[str(), _, _], *_]]:
                        model = "transactions"
                    case _ if isinstance(f, str) and SYNONYMS.get(f, f) not in FUNCTIONS:
                        model = OTHER_MODELS.get(f, "another model")
                if model:
                    supported = f"only registers are checked, with {', '.join(FUNCTIONS)}"
                    return line, f"f is {literal(f)}: this is a history of {model}; {supported}"
    return None


def _json_events(lines: Lines) -> Events:
    return chain(chain.from_iterable(_plain_blocks(lines)), _single_events(lines))


def _plain_blocks(lines: Lines) -> Iterator[Events]:
    """Decode many lines at once, for as long as each is one faultless object. The last line is always left."""
    while (end := (head := lines.head(PIECE)).rfind(b"}\n{")) > 0:
        block = head[: end + 2]
        texts = block.splitlines()
        if max(map(len, texts)) > NESTING_LIMIT and any(map(_beyond_limits, texts)):
            return
        try:
            events = list(map(DECODE, texts))
        except msgspec.DecodeError, ValueError:
            return
        # As in key_twice: decoding drops a duplicate key together with its quotation marks.
        if rb"\u0022" in block or block.count(b'"') != ENCODE(events).count(b'"') or set(map(type, events)) != {dict}:
            return
        yield enumerate(events, lines.number)
        lines.skip(block)


def _single_events(lines: Lines) -> Events:
    for line, text in json_texts(lines):
        if len(text) > NESTING_LIMIT and (excess := _beyond_limits(text)):
            raise Unreadable(lines.file, line, None, excess)
        try:
            event = DECODE(text)
            twice = key_twice(text, event)
        except (msgspec.DecodeError, ValueError) as error:
            raise Unreadable(lines.file, line, None, f"{error}; expected one JSON object for each event") from None
        if twice:
            raise Unreadable(lines.file, line, twice, "the field appears twice")
        yield line, event


def _beyond_limits(text: bytes) -> str | None:
    if len(text) <= DIGIT_LIMIT and text.count(b"[") + text.count(b"{") <= NESTING_LIMIT:
        return None
    try:
        shallow(text, NESTING_LIMIT)
    except NestingError as error:
        return str(error).removeprefix("JSON ")
    for count, found in enumerate(re.finditer(rb'"(?:[^"\\]++|\\.)*+"?|[\[\]{}]|([0-9]++)', text)):
        if count == TOKEN_LIMIT:
            return f"the event does not end within {TOKEN_LIMIT:,} tokens"
        if len(found[1] or b"") > DIGIT_LIMIT:
            return f"a number has more than {DIGIT_LIMIT:,} digits"
    return None


def _record(history: History, event: Any, line: int, compared: bool, empty_is_absent: bool) -> None:  # noqa: ANN401 - unchecked input
    """Validate an event, and add it to the history as a fault, invocation or completion. Raise MalformedEvent."""
    try:
        process = event["process"]
        kind = event["type"]
        name = event["f"]
    except KeyError as error:
        raise MalformedEvent(f"the field {error.args[0]} is missing") from None
    except TypeError:
        raise MalformedEvent(
            f"found {literal(event)}; expected an event with process, type, f, key and value"
        ) from None
    if kind not in TYPES:
        raise MalformedEvent(f"type is {literal(kind)}; expected one of {', '.join(TYPES)}")
    if type(process) is not int and type(process) is not str:
        raise MalformedEvent(f"process is {literal(process)}; expected an integer or a name")
    if "compared" in event and not isinstance(compared := event["compared"], bool):
        raise MalformedEvent(f"compared is {literal(compared)}; expected true or false")
    name = str(name)
    value = event.get("value")
    if process == NEMESIS:
        history.fault(name, _fault_description(value), line=line)
        return
    function = SYNONYMS.get(name, name)
    key = None
    if value is None and "value" not in event and (function, kind) in {("read", "ok"), ("write", "invoke")}:
        raise MalformedEvent("the field value is missing")
    if "key" in event:
        key = _key(event["key"])
    elif type(value) is list and len(value) == 2 and (function != "cas" or type(value[1]) is list):
        # Jepsen's independent keys come as a value of [key, value].
        if kind == "invoke" and history.operations and history.operations[0].key == REGISTER != value[0]:
            raise MalformedEvent(f"the value {literal(value)} is a pair, but earlier operations name no key")
        key = _key(value[0])
        value = value[1]
    # In Porcupine's get and put logs, every key starts as the empty string.
    if empty_is_absent and value == "" and name in {"get", "put"}:
        value = None
    if kind == "invoke":
        if key is None and history.operations and history.operations[0].key != REGISTER:
            raise MalformedEvent("the field key is missing")
        history.invoke(process, function, REGISTER if key is None else key, value, line=line)
        return
    invocation = history.pending(process)
    # Jepsen may put the error in place of the value of an operation that did not succeed.
    repeats_arguments = function != "read" and (
        kind == "ok" or not (key is None or value is None or value == "timed-out")
    )
    if (
        function != invocation.f
        or (key is not None and key != invocation.key)
        or (
            repeats_arguments
            and "value" in event
            and arguments(function, value) != (invocation.value, invocation.expected)
        )
    ):
        invoked = f"{invocation} on key {literal(invocation.key)} at line {invocation.line}"
        raise MalformedEvent(f"process {process} invoked {invoked}; expected the same f, key and value here")
    if compared and kind == "fail" and function == "cas":
        kind = "mismatch"
    history.complete(process, kind, value, line=line)


def _fault_description(value: object) -> str:
    if value is None:
        return ""
    return value if isinstance(value, str) else literal(value)


def _key(key: object) -> str:
    if type(key) is str:
        return key
    if type(key) is not int:
        raise MalformedEvent(f"the key is {literal(key)}; expected a string or an integer")
    return str(key)
