"""The JSON form of calls and runs, in recordings and in the conform protocol (docs/reference/vote.md).

Inputs must be possible. An output may be anything that its C type can hold, so that a wrong one diverges.
"""

from collections.abc import Sequence
from itertools import accumulate
from typing import Annotated, Any, Final, Literal

from msgspec import UNSET, Meta, Struct, UnsetType
from msgspec.structs import astuple

from hammer2_models.upstream.vote.calls import Call, Chain, Collected, Entry, Event, Result, Run, Slot
from hammer2_models.upstream.vote.constants import PFSBOUNDARY, TOP
from hammer2_models.upstream.vote.notation import code_name
from hammer2_oracle.decision.record import I32, U8, U32, SlotIndex, Tid
from hammer2_oracle.vote.references import Counted
from hammer2_proofs.support.words import counted
from hammer2_spec.vocabulary import MAXCLUSTER

type Bit = Annotated[int, Meta(ge=0, le=1)]


class Strict(Struct, forbid_unknown_fields=True, gc=False):
    """An object or array without unknown fields."""


def _too_large(path: str) -> ValueError:
    """Report a number above 64 bits, which the bounds of msgspec cannot express."""
    return ValueError(f"Expected `int` <= {TOP} - at `$.{path}`")


# ---- check


class SlotRow(Strict, array_like=True, omit_defaults=True):
    """A slot: three numbers without a chain, ten with one."""

    type: U8
    flags: U32
    error: I32
    key: Tid = -1
    keybits: U8 = -1
    bref_type: U8 = -1
    bytes: U32 = -1
    tid: Tid = -1
    chain_error: I32 = -1
    chain_flags: U32 = -1

    def slot(self) -> Slot:
        """Convert to the specification's type."""
        if self.key < 0:
            return Slot(self.type, self.flags, self.error)
        return Slot(self.type, self.flags, self.error, Chain._make(astuple(self)[3:]))


class CheckInput(Strict):
    """A call of check: nmasters, cluster flags, ddflag, focus_index, key, CHECK_NULL and slots."""

    m: U8 | None
    f: U32
    d: I32
    x: I32
    q: Tid
    w: Bit
    s: Annotated[list[SlotRow], Meta(max_length=MAXCLUSTER)]

    def __post_init__(self) -> None:
        if self.q > TOP:
            raise _too_large("q")
        for i, row in enumerate(self.s):
            if row.chain_flags < 0 <= row.key:
                raise ValueError(f"Expected `array` of length 3 or 10 - at `$.s[{i}]`")
            if row.key > TOP or row.tid > TOP:
                raise _too_large(f"s[{i}][{3 if row.key > TOP else 7}]")

    def case(self) -> Call:
        """Convert to the specification's type."""
        return Call(tuple(map(SlotRow.slot, self.s)), self.m, self.q, self.w == 1, self.f, self.d, self.x)


class CheckOutput(Strict):
    """The result of check: code, error, focus, focus_index, slot flags, cluster flags and ddflag."""

    c: I32 | None
    e: I32
    F: I32 | None
    X: I32
    i: tuple[U32, ...]
    g: U32
    D: I32


class CheckRecord(CheckInput):
    """A recorded call of check. ``r`` is the name of the code."""

    r: str
    c: I32 | None
    e: I32
    F: I32 | None
    X: I32
    i: tuple[U32, ...]
    g: U32
    D: I32
    id: int | UnsetType = UNSET
    k: str | UnsetType = UNSET

    def answers(self) -> tuple[Result]:
        """Return the recorded result."""
        return (Result(self.c, self.e, self.F, self.X, self.i, self.g, self.D),)


# ---- collect


class CollectOutput(Strict):
    """An answer of collect: code, key and slot of the focus, slot flags, error, cluster flags, ddflag and cursor."""

    r: I32
    key: Tid | None
    F: I32 | None
    i: tuple[U32, ...]
    e: I32
    g: U32
    D: I32
    n: Tid


class CollectReply(CollectOutput):
    """A port's answer. ``refs`` has the references that the operation holds on each chain fed so far, in order."""

    refs: tuple[I32, ...] | UnsetType = UNSET


class FeedRow(Strict, array_like=True, tag="feed"):
    """A node delivers a chain."""

    slot: SlotIndex
    key: Tid
    tid: Tid
    chain_error: I32
    error: I32
    bref_type: U8
    keybits: U8
    bytes: U32
    boundary: Bit

    def event(self) -> Event:
        """Convert to the specification's type."""
        flags = self.boundary * PFSBOUNDARY
        chain = Chain(self.key, self.keybits, self.bref_type, self.bytes, self.tid, self.chain_error, flags)
        return Event("feed", self.slot, Entry(chain, self.error))


class EndRow(Strict, array_like=True, tag="end"):
    """A node delivers an end mark."""

    slot: SlotIndex
    error: I32

    def event(self) -> Event:
        """Convert to the specification's type."""
        return Event("feed", self.slot, Entry(error=self.error))


class DoneRow(Strict, array_like=True, tag="done"):
    """A node leaves."""

    slot: SlotIndex

    def event(self) -> Event:
        """Convert to the specification's type."""
        return Event("done", self.slot)


class CollectRow(Strict, array_like=True, tag="collect"):
    """The caller collects."""

    mode: Literal[1, 3]

    def event(self) -> Event:
        """Convert to the specification's type."""
        return Event("collect", mode=self.mode)


class CollectedRow(CollectRow, tag="collect"):
    """The caller collects, and gets this answer."""

    answer: CollectOutput


class CollectInput(Strict):
    """One operation: nmasters, node types and events."""

    m: U8
    t: Annotated[tuple[U8, ...], Meta(max_length=MAXCLUSTER)]
    ev: Sequence[FeedRow | EndRow | DoneRow | CollectRow]

    def __post_init__(self) -> None:
        for i, row in enumerate(self.ev):
            if not isinstance(row, CollectRow) and row.slot >= len(self.t):
                raise ValueError(f"Expected a slot below {len(self.t)} - at `$.ev[{i}][1]`")
            if isinstance(row, FeedRow) and (row.key > TOP or row.tid > TOP):
                raise _too_large(f"ev[{i}][{2 if row.key > TOP else 3}]")

    def case(self) -> Run:
        """Convert to the specification's type."""
        return Run(self.t, self.m, tuple([row.event() for row in self.ev]))


class CollectRecord(CollectInput):
    """A recorded operation."""

    ev: Sequence[FeedRow | EndRow | DoneRow | CollectedRow]
    id: int | UnsetType = UNSET
    k: str | UnsetType = UNSET

    def answers(self) -> tuple[Collected, ...]:
        """Return the recorded answers."""
        return tuple([Collected._make(astuple(row.answer)) for row in self.ev if isinstance(row, CollectedRow)])


def answers_of(case: Call | Run, output: CheckOutput | Sequence[CollectOutput]) -> tuple[Result | Collected, ...]:
    """Convert a port's output. Raise ValueError if its shape does not fit the case."""
    answers: tuple[Result | Collected, ...]
    if isinstance(case, Call) and isinstance(output, CheckOutput):
        slots = len(case.slots)
        answers = (Result._make(astuple(output)),)
    elif isinstance(case, Run) and isinstance(output, list):
        fed = accumulate(event.kind == "feed" and event.entry.chain.key is not None for event in case.events)
        chains = [count for count, event in zip(fed, case.events, strict=True) if event.kind == "collect"]
        if len(output) != len(chains):
            raise ValueError(f"{counted(len(output), 'answer')} for {len(chains)} collects")
        slots = len(case.types)
        answers = tuple(map(_collected, output, chains, strict=True))
    else:
        raise ValueError("expected an object for each check, and an array for each collect")  # noqa: TRY004 - bad input
    for answer in answers:
        if len(answer.slot_flags) != slots or answer.focus not in (None, *range(slots)):
            raise ValueError(
                f"focus {answer.focus} and {len(answer.slot_flags)} slot flags for {counted(slots, 'slot')}"
            )
    return answers


def _collected(output: CollectOutput, chains: int) -> Collected:
    fields = astuple(output)[: len(Collected._fields)]
    if not isinstance(output, CollectReply) or output.refs is UNSET:
        return Collected._make(fields)
    if len(output.refs) != chains:
        raise ValueError(f"{len(output.refs)} reference counts for {chains:d} chains")
    answer = Counted(*fields)
    answer.references = output.refs
    return answer


# ---- writing

KEYS: Final = {Result: CheckOutput.__struct_fields__, Collected: CollectOutput.__struct_fields__}


def input_of(case: Call | Run) -> dict[str, Any]:
    """Write a case as a CheckInput or CollectInput."""
    if isinstance(case, Run):
        return {"m": case.nmasters, "t": case.types, "ev": list(map(_event_row, case.events))}
    slots = [[*slot[:3], *(() if slot.chain.key is None else slot.chain)] for slot in case.slots]
    values = (case.nmasters, case.flags, case.ddflag, case.focus_index, case.key, int(case.end), slots)
    return dict(zip(CheckInput.__struct_fields__, values, strict=True))


def _event_row(event: Event) -> list[object]:
    kind, slot, (chain, error), mode = event
    if kind != "feed":
        return [kind, slot if kind == "done" else mode]
    if chain.key is None:
        return ["end", slot, error]
    boundary = int(chain.flags & PFSBOUNDARY != 0)
    return [kind, slot, chain.key, chain.tid, chain.error, error, chain.type, chain.keybits, chain.bytes, boundary]


def output_of(answer: Result | Collected) -> dict[str, Any]:
    """Write an answer as a CheckOutput or CollectOutput."""
    if isinstance(answer, Counted):
        return dict(zip(CollectReply.__struct_fields__, (*answer, answer.references), strict=True))
    return dict(zip(KEYS[type(answer)], answer, strict=True))


def record_of(case: Call | Run, answers: Sequence[Result | Collected]) -> dict[str, Any]:
    """Write a case with its answers as a CheckRecord or CollectRecord."""
    record = input_of(case)
    if isinstance(case, Call):
        return record | {"r": code_name(answers[0].code)} | output_of(answers[0])
    for row, answer in zip((row for row in record["ev"] if row[0] == "collect"), answers, strict=True):
        row.append(output_of(answer))
    return record
