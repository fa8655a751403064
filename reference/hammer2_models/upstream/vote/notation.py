"""Calls and runs as command-line words.

A slot of check is ``TYPE:STATE``, and a run is its nodes' types followed by ``SLOT:STATE``, ``SLOT:done``, ``collect``
and ``waitall``. STATE is a tid, ``ended`` or ``pending``, then optionally ``/ERROR`` and ``,FIELD=VALUE``.
"""

from collections.abc import Mapping, Sequence
from enum import IntEnum
from typing import Any, Final

from hammer2_models.upstream.vote import constants
from hammer2_models.upstream.vote.calls import COLLECT, NO_CHAIN, Call, Chain, Entry, Event, Run, Slot
from hammer2_models.upstream.vote.constants import INVALID, NOWAIT, NULL, TOP, WAITALL
from hammer2_spec.vocabulary import MAXCLUSTER, names_of
from hammer2_spec.vote.notation import TYPE_NUMBERS, read_integer, type_name

CODES: Final = {name: getattr(constants, name) for name in ("OK", "EIO", "ENOENT", "EINPROGRESS", "EDEADLK", "ESRCH")}
CODE_NAMES: Final = {code: name for name, code in CODES.items()} | {None: "KKASSERT"}
COLLECTS: Final = {"collect": COLLECT, "waitall": Event("collect", mode=NOWAIT | WAITALL)}
RANGES: Final = {
    **dict.fromkeys(("key", "tid"), (0, TOP)),
    **dict.fromkeys(("nmasters", "type", "keybits"), (0, 255)),
    **dict.fromkeys(("flags", "slot_flags", "bytes"), (0, 2**32 - 1)),
    **dict.fromkeys(("error", "focus_index", "ddflag"), (-(2**31), 2**31 - 1)),
    "end": (0, 1),
}


class _ClusterFlag(IntEnum):
    LOCKED = constants.LOCKED
    WRHARD = constants.WRHARD
    RDHARD = constants.RDHARD
    WRSOFT = constants.WRSOFT
    RDSOFT = constants.RDSOFT
    NOSOFT = constants.NOSOFT
    MSYNCED = constants.MSYNCED
    SSYNCED = constants.SSYNCED


class _SlotFlag(IntEnum):
    INVALID = constants.INVALID
    FEMOD = constants.FEMOD
    NULL = constants.NULL


def format_flags(flags: int) -> str:
    """Write a cluster's flag word as a number and the names of its bits."""
    return " ".join([f"{flags:#x}", *names_of(flags, _ClusterFlag)])


def format_slot_flags(flags: int) -> str:
    """Write the flags of a slot by name. A slot without INVALID is called valid."""
    return " ".join([*([] if flags & INVALID else ["valid"]), *names_of(flags, _SlotFlag)])


def code_name(code: int | None) -> str:
    """Name a return code as the recordings do."""
    return CODE_NAMES.get(code) or f"E{(code or 0) % 2**32:x}"


def _number(field: str, text: str) -> int:
    names: Mapping[str, int] = {"error": CODES, "type": TYPE_NUMBERS}.get(field, {"max": TOP})
    low, high = RANGES[field]
    try:
        value = names[text] if text in names else read_integer(text)
    except ValueError:
        value = high + 1
    if not low <= value <= high:
        expected = f"{low}..{high}" if "max" in names else f"a name or {low}..{high}"
        raise ValueError(f"{field} is {text!r}, expected {expected}")
    return value


def _text(field: str, value: int) -> str:
    if field == "error":
        return CODE_NAMES.get(value, str(value))
    if value == TOP and field != "tid":
        return "max"
    return hex(value) if "flags" in field else str(int(value))


def _settings(words: Sequence[str], fields: Sequence[str]) -> dict[str, Any]:
    """Read FIELD=VALUE words. Raise ValueError for an unknown field or a value out of range."""
    pairs = [word.partition("=") for word in words]
    for name, _, _ in pairs:
        if name not in fields:
            raise ValueError(f"unknown field {name!r}, expected {' or '.join(f'{field}=N' for field in fields)}")
    return {name: _number(name, value) for name, _, value in pairs}


def _changes(record: Call | Chain, default: Call | Chain) -> list[str]:
    """Write each field that differs from its default as FIELD=VALUE."""
    return [
        f"{field}={_text(field, value)}"
        for field, value in record._asdict().items()
        if value != getattr(default, field)
    ]


def _parse_state(text: str, kind: int, key: int) -> Slot:
    head, *rest = text.split(",")
    state, slash, error = head.partition("/")
    empty = state in ("ended", "pending")
    fields = _settings(rest, ("slot_flags", *(() if empty else Chain._fields)))
    flags = fields.pop("slot_flags", NULL if state == "ended" else 0)
    chain = NO_CHAIN if empty else Chain(key, tid=_number("tid", state))._replace(**fields)
    return Slot(kind, flags, _number("error", error) if slash else 0, chain)


def _format_state(slot: Slot, key: int) -> str:
    if slot.chain.key is None:
        state = "ended" if slot.flags & NULL else "pending"
        fields = []
    else:
        state = _text("tid", slot.chain.tid)
        fields = _changes(slot.chain, Chain(key, tid=slot.chain.tid))
    if slot.flags != (NULL if state == "ended" else 0):
        fields.append(f"slot_flags={slot.flags:#x}")
    return ",".join([f"{state}/{_text('error', slot.error)}" if slot.error else state, *fields])


def _check_size(slots: int, nmasters: int | None) -> None:
    _number("nmasters", str(nmasters or 0))
    if slots > MAXCLUSTER:
        raise ValueError(f"{slots} slots, expected at most {MAXCLUSTER}")


def parse_call(words: Sequence[str], nmasters: int | None) -> Call:
    """Read slots, and settings such as ``key=7``. CHECK_NULL is set if no slot has a chain. Raise ValueError."""
    fields = _settings([word for word in words if ":" not in word], Call._fields[2:])
    pairs = [word.split(":", 1) for word in words if ":" in word]
    slots = tuple(_parse_state(state, _number("type", kind), fields.get("key", 1)) for kind, state in pairs)
    _check_size(len(slots), nmasters)
    fields["end"] = bool(fields.get("end", all(slot.chain.key is None for slot in slots)))
    return Call(slots, nmasters, **fields)


def parse_run(words: Sequence[str], nmasters: int | None) -> Run:
    """Read node types and events. Raise ValueError."""
    if nmasters is None:
        raise ValueError("collect needs a PFS; give the number of masters")
    types = tuple(_number("type", word) for word in words if ":" not in word and word not in COLLECTS)
    _check_size(len(types), nmasters)
    events = (COLLECTS.get(word) or _parse_event(word, len(types)) for word in words if ":" in word or word in COLLECTS)
    return Run(types, nmasters, tuple(events))


def _parse_event(word: str, slots: int) -> Event:
    slot, state = word.split(":", 1)
    if slot not in map(str, range(slots)) or state.startswith("pending"):
        raise ValueError(f"event is {word!r}, expected SLOT:TID, SLOT:ended or SLOT:done with SLOT below {slots}")
    if state == "done":
        return Event("done", int(slot))
    fed = _parse_state(state, 0, 1)
    return Event("feed", int(slot), Entry(fed.chain, fed.error))


def format_slot(slot: Slot, key: int) -> str:
    """Write one slot of a call that votes on ``key``."""
    return f"{type_name(slot.type)}:{_format_state(slot, key)}"


def format_event(event: Event) -> str:
    """Write one event."""
    if event.kind == "collect":
        return "waitall" if event.mode & WAITALL else "collect"
    chain, error = event.entry
    state = _format_state(Slot(0, NULL if chain.key is None else 0, error, chain), 1)
    return f"{event.slot}:{'done' if event.kind == 'done' else state}"


def words_of(case: Call | Run) -> list[str]:
    """Write a call or run, except for its number of masters."""
    if isinstance(case, Run):
        return [*map(type_name, case.types), *map(format_event, case.events)]
    default = Call(case.slots, case.nmasters, end=all(slot.chain.key is None for slot in case.slots))
    return [*(format_slot(slot, case.key) for slot in case.slots), *_changes(case, default)]


def arguments(case: Call | Run) -> list[str]:
    """Return the arguments with which ``hammer2-cluster resolve`` explains a call or run."""
    masters = ["--no-pfs"] if case.nmasters is None else ["--nmasters", str(case.nmasters)]
    return ["--decision", "collect" if isinstance(case, Run) else "check", *masters, *words_of(case)]
