"""The JSON form of a run of the resynchronization thread (docs/reference/sync.md).

Inputs must be possible. An output only needs the right shape, so that a wrong one diverges.
"""

from collections.abc import Iterator, Sequence
from typing import Annotated, Any, Final, Literal, NoReturn, cast

import msgspec
from msgspec import UNSET, Meta, UnsetType
from msgspec.structs import astuple

from hammer2_models.upstream.sync.assumptions import enough_requests
from hammer2_models.upstream.sync.runs import DATA, DIRENT, QUEUE, Case, End, Event, LogEntry, Outcome, Tree
from hammer2_models.upstream.vote.constants import INODE, TOP
from hammer2_oracle.decision.record import I32, U8, U32, SlotIndex, Tid
from hammer2_oracle.vote.records import Strict
from hammer2_spec.vocabulary import MAXCLUSTER

MAX_DEPTH: Final = 32
"""Levels below a root, or below a written chain."""
MAX_CHAINS: Final = 5_000
"""Chains in one node, or in one written chain. The resulting tree may be larger."""
MAX_REQUESTS: Final = 20_000
MAX_LIST: Final = 10_000
"""Turns, events and refusals."""
OF_THE_RUN: Final = ("turns", "ev", "refuse", "passes", "limit", "log")
"""The fields that a record of a disk may leave out."""
FATAL_ENDS: Final = ("panic", "crash")
"""After these, a recorder may be unable to dump the tree."""

type Count = Annotated[int, Meta(ge=0, le=MAX_REQUESTS)]


class ChainRow(Strict, array_like=True):
    """The fields that follow the type of every chain."""

    key: Tid
    keybits: Annotated[int, Meta(ge=0, le=64)]
    tid: Tid
    bytes: U32
    error: I32


class DataRow(ChainRow, tag=DATA):
    """A data block."""

    value: int


class DirentRow(ChainRow, tag=DIRENT):
    """A directory entry."""

    name: int
    target: int


class InodeRow(ChainRow, tag=INODE):
    """An inode. Its body is its children by ascending key, or a number that stands for embedded data."""

    attr: int
    rest: int
    snap: Tid
    body: "list[InodeRow | DataRow | DirentRow] | int"


class EventRow(Strict, array_like=True):
    """The number of the request before which an event happens."""

    request: Tid


class StopRow(EventRow, tag="stop"):
    """The thread is told to stop."""


class FreezeRow(EventRow, tag="freeze"):
    """The thread is told to freeze."""


class RemasterRow(EventRow, tag="remaster"):
    """The thread is told that the masters have changed."""


class FlushRow(EventRow, tag="flush"):
    """The nodes in ``slots`` are flushed. Without them, the own node is."""

    slots: Annotated[tuple[SlotIndex, ...], Meta(max_length=MAXCLUSTER)] = ()


class FailRow(EventRow, tag="fail"):
    """A node's scan fails after some chains."""

    slot: SlotIndex
    count: Tid
    code: I32


class WriteRow(EventRow, tag="write"):
    """The front end replaces or removes a child of the inode at a path, and flushes the change."""

    slots: Annotated[tuple[SlotIndex, ...], Meta(max_length=MAXCLUSTER)]
    path: Annotated[tuple[Tid, ...], Meta(max_length=MAX_DEPTH)]
    key: Tid
    tid: Tid
    chain: InodeRow | DataRow | DirentRow | None


class DeliverRow(WriteRow, tag="deliver"):
    """A write that leaves the tids above it to a later flush."""


type EventRows = list[StopRow | FreezeRow | RemasterRow | FlushRow | FailRow | WriteRow | DeliverRow]
type LogRow = tuple[int | Literal["ask", "scan", "got", "create", "modify", "delete", "pass"], ...]

LOG_LENGTHS: Final = {
    "ask": (2,),
    "scan": (2,),
    "got": (2, 4),
    "create": (4,),
    "modify": (4,),
    "delete": (3,),
    "pass": (2,),
}


class SyncRecord(Strict, kw_only=True):
    """The life of one thread. Keys and tids are below 2^64, and ``t``, ``nodes`` and each turn have the same length."""

    m: U8
    t: Annotated[tuple[U8, ...], Meta(min_length=1, max_length=MAXCLUSTER)]
    own: SlotIndex
    nodes: Annotated[list[InodeRow | None], Meta(max_length=MAXCLUSTER)]
    turns: Annotated[tuple[tuple[Tid, ...], ...], Meta(min_length=1, max_length=MAX_LIST)] | UnsetType = UNSET
    ev: Annotated[EventRows, Meta(max_length=MAX_LIST)] | UnsetType = UNSET
    refuse: Annotated[tuple[Tid, ...], Meta(max_length=MAX_LIST)] | UnsetType = UNSET
    passes: Count | UnsetType = UNSET
    limit: Count | UnsetType = UNSET
    log: tuple[LogRow, ...] | UnsetType = UNSET
    end: End
    tree: InodeRow | UnsetType = UNSET
    id: int | UnsetType = UNSET
    k: str | UnsetType = UNSET
    indirect: bool | UnsetType = UNSET
    on_disk: bool | UnsetType = UNSET
    halfway: bool | UnsetType = UNSET

    def _required(self) -> Iterator[str]:
        """Name the optional fields that this form of record must have. ``schema`` states the same."""
        if self.on_disk is not True:
            yield from OF_THE_RUN
        if self.log is UNSET or self.end not in FATAL_ENDS:
            yield "tree"

    def __post_init__(self) -> None:
        for field in self._required():
            if getattr(self, field) is UNSET:
                raise ValueError(f"Object missing required field `{field}`")
        size = len(self.t)
        for path, row in (("nodes", self.nodes), *((f"turns[{i}]", turn) for i, turn in enumerate(self.turns or ()))):
            if len(row) != size:
                _reject(f"`array` of length {size}, like t", path)
        if self.own >= size or self.nodes[self.own] is None:
            _reject("a slot that has a node", "own")
        for i, root in enumerate(self.nodes):
            _check_input(root, f"nodes[{i}]")
        for i, event in enumerate(self.ev or ()):
            _check_event(event, f"ev[{i}]", size)
        for i, entry in enumerate(self.log or ()):
            if not entry or len(entry) not in LOG_LENGTHS.get(cast("str", entry[0]), ()) or str in map(type, entry[1:]):
                _reject("a log entry that the format lists", f"log[{i}]")
        if self.tree is not UNSET:
            for _ in _rows(self.tree, "tree", 2 * MAX_DEPTH + 1):
                pass

    def case(self) -> Case:
        """Convert the inputs. The default is one undisturbed pass, in which all nodes answer at once."""
        case = Case(
            nmasters=self.m,
            types=self.t,
            own=self.own,
            nodes=tuple(None if root is None else _tree(root) for root in self.nodes),
            turns=self.turns or ((QUEUE,) * len(self.t),),
            events=tuple(map(_event, self.ev or ())),
            refuse=self.refuse or (),
            passes=1 if self.passes is UNSET else self.passes,
            indirect=self.indirect is True,
            on_disk=self.on_disk is True,
            halfway=self.halfway is True,
        )
        return case._replace(limit=enough_requests(case) if self.limit is UNSET else self.limit)

    def outcome(self) -> Outcome:
        """Convert the outputs. A log or tree that was not recorded is empty."""
        tree = Tree() if self.tree is UNSET else _tree(self.tree)
        return Outcome(cast("tuple[LogEntry, ...]", self.log or ()), self.end, tree)


class SyncResult(SyncRecord, kw_only=True):
    """The nodes before a pass, and its result. The other fields of a sync record are optional."""

    turns: Annotated[tuple[tuple[Tid, ...], ...], Meta(max_length=MAX_LIST)] | UnsetType = UNSET

    def _required(self) -> Iterator[str]:
        if self.end not in FATAL_ENDS:
            yield "tree"


def schema() -> dict[str, Any]:
    """Return the JSON schema of a record, with the fields that each of its forms requires."""
    on_disk = {"properties": {"on_disk": {"const": True}}, "required": ["on_disk"]}
    fatal = {"properties": {"end": {"enum": FATAL_ENDS}}, "required": ["log"]}
    forms = [{"if": on_disk, "else": {"required": OF_THE_RUN}}, {"if": fatal, "else": {"required": ["tree"]}}]
    return msgspec.json.schema(SyncRecord) | {"allOf": forms}


DECODER: Final = msgspec.json.Decoder(SyncRecord)
RESULT_DECODER: Final = msgspec.json.Decoder(SyncResult)
ROW_LENGTHS: Final = {DATA: 7, DIRENT: 8, INODE: 10, "flush": 3, "fail": 5, "write": 7, "deliver": 7}
"""All other events have 2 elements."""


def decode(line: bytes, decoder: msgspec.json.Decoder[Any] = DECODER) -> SyncRecord:
    """Read a record, and locate a row that is too long, for which msgspec gives no path."""
    try:
        return cast("SyncRecord", decoder.decode(line))
    except msgspec.ValidationError as error:
        if "missing required field `turns`" in str(error) and "log" not in msgspec.json.decode(line):
            remedy = 'judge it with --properties-only, or add "on_disk": true if its tree is that of a disk'
            raise msgspec.ValidationError(f"Has no turns and no log; {remedy}") from None
        if "at most length" not in str(error):
            raise
        record = msgspec.json.decode(line)
        waiting = [("tree", record.get("tree"))]
        waiting += [element for field in ("nodes", "ev") for element in _elements(field, record.get(field))]
        for path, row in waiting:
            if isinstance(row, list) and row and isinstance(row[0], int | str):
                if len(row) > (most := ROW_LENGTHS.get(row[0], 2)):
                    raise msgspec.ValidationError(f"Expected `array` of length {most} - at `$.{path}`") from None
                # The list grows while it is read.
                is_write = row[0] in ("write", "deliver")
                waiting += [(f"{path}[6]", row[-1])] if is_write else _elements(f"{path}[9]", row[-1])
        raise


def _elements(path: str, value: object) -> list[tuple[str, Any]]:
    return [(f"{path}[{i}]", element) for i, element in enumerate(value)] if isinstance(value, list) else []


def _reject(expected: str, path: str) -> NoReturn:
    raise ValueError(f"Expected {expected} - at `$.{path}`")


def _children(row: ChainRow) -> Sequence[ChainRow]:
    return row.body if isinstance(row, InodeRow) and isinstance(row.body, list) else ()


def _rows(root: ChainRow, place: str, most: int) -> Iterator[tuple[str, ChainRow]]:
    """Yield the path and the row of each chain, and limit the depth."""
    waiting = [(place, root, 0)]
    while waiting:
        path, row, depth = waiting.pop()
        if depth > most:
            _reject(f"at most {most} levels below the root", place)
        yield path, row
        waiting += [(f"{path}[9][{i}]", child, depth + 1) for i, child in enumerate(_children(row))]


def _check_input(root: ChainRow | None, place: str) -> None:
    for count, (path, row) in enumerate(_rows(root, place, MAX_DEPTH) if root else ()):
        if count == MAX_CHAINS:
            _reject(f"at most {MAX_CHAINS:,} chains", place)
        if row.key > TOP or row.tid > TOP or (isinstance(row, InodeRow) and row.snap > TOP):
            _reject(f"`int` <= {TOP}", f"{path}[{1 if row.key > TOP else 3 if row.tid > TOP else 8}]")
        children = _children(row)
        for i in range(1, len(children)):
            if children[i].key <= children[i - 1].key:
                _reject("a key above that of the previous child", f"{path}[9][{i}][1]")


def _check_event(row: EventRow, place: str, size: int) -> None:
    if any(slot >= size for slot in _event(row, with_chain=False).slots):
        _reject(f"slots below {size}", f"{place}[2]")
    if isinstance(row, WriteRow):
        for index, number in (*((3, key) for key in row.path), (4, row.key), (5, row.tid)):
            if number > TOP:
                _reject(f"`int` <= {TOP}", f"{place}[{index}]")
        if row.chain and row.chain.key != row.key:
            _reject(f"the key of the write, {row.key}", f"{place}[6][1]")
        _check_input(row.chain, f"{place}[6]")


def _tree(row: InodeRow | DataRow | DirentRow) -> Tree:
    head = (row.key, row.keybits, row.tid, row.bytes, row.error)
    if isinstance(row, DataRow):
        return Tree(DATA, *head, value=row.value)
    if isinstance(row, DirentRow):
        return Tree(DIRENT, *head, name=row.name, target=row.target)
    embedded, children = (row.body, ()) if isinstance(row.body, int) else (None, tuple(map(_tree, row.body)))
    return Tree(INODE, *head, attr=row.attr, rest=row.rest, snap=row.snap, embedded=embedded, children=children)


def _event(row: EventRow, with_chain: bool = True) -> Event:
    kind = cast("Any", row.__struct_config__.tag)
    if isinstance(row, FailRow):
        return Event("fail", row.request, (row.slot,), row.count, row.code)
    if isinstance(row, WriteRow):
        chain = _tree(row.chain) if row.chain and with_chain else None
        return Event(kind, row.request, row.slots, path=row.path, key=row.key, tid=row.tid, chain=chain)
    return Event(kind, *astuple(row))


# ---- writing


def row_of(tree: Tree | None) -> list[Any] | None:
    """Write a chain."""
    if tree is None:
        return None
    if tree.type == INODE:
        body = [*map(row_of, tree.children)] if tree.embedded is None else tree.embedded
        return [*tree[:6], tree.attr, tree.rest, tree.snap, body]
    return [*tree[:6], *([tree.value] if tree.type == DATA else [tree.name, tree.target])]


def _event_row(event: Event) -> list[Any]:
    if event.kind == "flush" and event.slots:
        return [event.kind, event.request, event.slots]
    if event.is_write:
        return [event.kind, event.request, event.slots, event.path, event.key, event.tid, row_of(event.chain)]
    return [event.kind, event.request, *((*event.slots, event.after, event.code) if event.kind == "fail" else ())]


def record_of(case: Case, outcome: Outcome) -> dict[str, Any]:
    """Write a case with its outcome as a SyncRecord."""
    events = [*map(_event_row, case.events)]
    inputs = (*case[:3], [*map(row_of, case.nodes)], case.turns, events, case.refuse, case.passes, case.limit)
    record = dict(zip(SyncRecord.__struct_fields__, (*inputs, *outcome[:2], row_of(outcome.tree)), strict=False))
    return record | {option: True for option in ("indirect", "on_disk", "halfway") if getattr(case, option)}
