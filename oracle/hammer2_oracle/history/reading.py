"""Recognise and read history files: JSON events, or Jepsen's EDN."""

import os
import re
from collections.abc import Iterator
from typing import Any, Final

import msgspec

from hammer2_oracle.history.model import NEMESIS, History, MalformedEvent, arguments, literal
from hammer2_oracle.records.framing import json_texts
from hammer2_oracle.records.reading import Lines, Unreadable, key_twice

EDN: Final = re.compile(rb"(?:[\s,\[(]|;[^\n]*+|#[\w./-]++)*+\{\s*:")
JSON: Final = re.compile(rb'[^{]*+\{(?:[^{}]|\{[^{}]*+\})*?(?:"process"\s*:|"type"\s*:\s*"invoke")')
SYNONYMS: Final = {"get": "read", "put": "write", "delete": "remove"}
TYPES: Final = ("invoke", "ok", "fail", "info")
REGISTER: Final = "register"
"""The key of events that name none."""
EVENT_LIMIT: Final = 5_000_000


def is_history(lines: Lines) -> bool:
    """Tell from the start of a file whether it is a history, without consuming it."""
    return bool(EDN.match(lines.head()) or JSON.match(lines.head()))


def read_history(file: str | os.PathLike[str] | Lines, *, compared: bool | None = None) -> History:
    """Read a history. Raise Unreadable, which names the line and the cause.

    Args:
        file: a path, ``-`` for standard input, or an open file.
        compared: whether a failed cas found another value. By default it did in JSON; in EDN it tells nothing.
    """
    if not isinstance(file, Lines):
        with Lines(os.fspath(file)) as lines:
            return read_history(lines, compared=compared)
    if edn := EDN.match(file.head()):
        from hammer2_oracle.history.edn import edn_events

        events: Iterator[tuple[int, object]] = map(_empty_as_absent, edn_events(file))
    else:
        events = _json_events(file)
    history = History()
    for count, (line, event) in enumerate(events):
        if count == EVENT_LIMIT:
            raise Unreadable(file.file, line, None, f"more than {EVENT_LIMIT:,} events; split the history by key")
        try:
            _record(history, _validated(event), line, not edn if compared is None else compared)
        except MalformedEvent as error:
            raise Unreadable(file.file, line, None, str(error)) from None
    if not history.operations:
        raise file.unreadable_file("has no client operations, expected at least one")
    return history


def _empty_as_absent(found: tuple[int, object]) -> tuple[int, object]:
    """Follow the convention of Porcupine's get and put logs, in which every key starts as the empty string."""
    event = found[1]
    if isinstance(event, dict) and str(event.get("f")) in {"get", "put"} and event.get("value") == "":
        event["value"] = None
    return found


def _json_events(lines: Lines) -> Iterator[tuple[int, object]]:
    for line, text in json_texts(lines):
        try:
            event = msgspec.json.decode(text)
            twice = key_twice(text, event)
        except (msgspec.DecodeError, ValueError, RecursionError) as error:
            raise Unreadable(lines.file, line, None, f"{error}; expected one JSON object for each event") from None
        if twice:
            raise Unreadable(lines.file, line, twice, "the field appears twice")
        yield line, event


def _validated(event: object) -> dict[str, Any]:
    if not isinstance(event, dict):
        raise MalformedEvent(f"found {literal(event)}; expected an event with process, type, f, key and value")
    for name in ("process", "type", "f"):
        if name not in event:
            raise MalformedEvent(f"the field {name} is missing")
    if event["type"] not in TYPES:
        raise MalformedEvent(f"type is {literal(event['type'])}; expected one of {', '.join(TYPES)}")
    if type(event["process"]) not in {int, str}:
        raise MalformedEvent(f"process is {literal(event['process'])}; expected an integer or a name")
    if not isinstance(event.get("compared", False), bool):
        raise MalformedEvent(f"compared is {literal(event['compared'])}; expected true or false")
    return event


def _key_and_value(event: dict[str, Any], f: str) -> tuple[str | None, object]:
    """Return the key, if the event names one. Jepsen's independent keys come as a value of ``[key, value]``."""
    value = event.get("value")
    if "key" in event:
        key = event["key"]
    elif isinstance(value, list) and len(value) == 2 and (f != "cas" or isinstance(value[1], list)) and f != "txn":
        key, value = value
    else:
        return None, value
    if type(key) not in {int, str}:
        raise MalformedEvent(f"the key is {literal(key)}; expected a string or an integer")
    return str(key), value


def _record(history: History, event: dict[str, Any], line: int, compared: bool) -> None:
    process, kind, name = event["process"], event["type"], str(event["f"])
    if process == NEMESIS:
        detail = event.get("value")
        history.fault(name, "" if detail is None else detail if isinstance(detail, str) else literal(detail), line=line)
        return
    f = SYNONYMS.get(name, name)
    key, value = _key_and_value(event, f)
    if "value" not in event and (f, kind) in {("read", "ok"), ("write", "invoke")}:
        raise MalformedEvent("the field value is missing")
    if kind == "invoke":
        if key is None and history.operations and history.operations[0].key != REGISTER:
            raise MalformedEvent("the field key is missing")
        history.invoke(process, f, REGISTER if key is None else key, value, line=line)
        return
    begun = history.pending(process)
    # Jepsen may put the error in place of the value of an operation that did not succeed.
    repeated = kind == "ok" or not (key is None or value is None or value == "timed-out")
    if (
        f != begun.f
        or key not in {None, begun.key}
        or (repeated and "value" in event and arguments(f, value) != (begun.value, begun.expected))
    ):
        invoked = f"{begun} on key {literal(begun.key)} at line {begun.line}"
        raise MalformedEvent(f"process {process} invoked {invoked}; expected the same f, key and value here")
    if (f, kind) == ("cas", "fail") and event.get("compared", compared):
        kind = "mismatch"
    history.complete(process, kind, value, line=line)
