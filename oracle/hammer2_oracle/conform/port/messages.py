"""The ``conform`` protocol: one JSON object per line, with requests on stdin and replies on stdout.

Requests never contain the expected answer. Each has a run number, which its reply repeats. Several requests may be in
flight. Replies come in request order, except in the concurrent test.
"""

import functools
import operator
from typing import TYPE_CHECKING, Annotated, Any, Final, Literal, get_args

import msgspec
from msgspec import UNSET, Meta, Struct, UnsetType

from hammer2_oracle.decision.record import (
    I32,
    OUTCOMES,
    U8,
    U32,
    Foreign,
    Member,
    SlotIndex,
    focus_read,
    focus_written,
)
from hammer2_oracle.operations import record as records
from hammer2_oracle.vote.records import CheckInput, CheckOutput, CollectInput, CollectReply
from hammer2_spec.vocabulary import MAXCLUSTER, NMASTERS_MAX
from hammer2_spec.vote.configuration import ABSENT, Configuration, Slot, Verdict

PROTOCOL: Final = 1
"""The protocol version. Any other is rejected in the handshake."""

WITH_HEAL: Final = "only in a sequence, and with the capability heal"

type Text = Annotated[str, Meta(max_length=1_000)]
type Reason = Annotated[str, Meta(pattern=r"\S", max_length=1_000)]
type Number = Annotated[int, Meta(ge=0)]


class Message(Struct, omit_defaults=True, forbid_unknown_fields=True):
    """A message that rejects unknown fields and omits defaults."""


# ---- requests


class Opening(Message):
    """The oracle's half of the handshake."""

    protocol: Literal[1]
    oracle: Annotated[Text, Meta(description="name and version of the oracle")]


class Start(Message):
    """Start the handshake. The reply is Started."""

    start: Opening


class Question(Message):
    """The input of one call of resolve, as in a resolve vector."""

    m: Annotated[Annotated[int, Meta(ge=0, le=NMASTERS_MAX)] | None, Meta(description="pfs_nmasters, null: no PFS")]
    f: Annotated[U32, Meta(description="cluster flags before")]
    p: Annotated[SlotIndex | Foreign | None, Meta(description="focus before")]
    s: Annotated[list[Member | None], Meta(max_length=MAXCLUSTER, description="slots, null: no chain")]

    @property
    def configuration(self) -> Configuration:
        """The arguments of resolve."""
        slots = tuple([ABSENT if member is None else Slot(True, *member) for member in self.s])
        return Configuration(slots, self.m, focus_read(self.p), self.f)


class RunResolve(Message):
    """Call resolve on each of these clusters independently."""

    run: Number
    resolve: list[Question]


class RunCheck(Message):
    """Call hammer2_cluster_check on each of these clusters: answered by Voted."""

    run: Number
    check: list[CheckInput]


class RunCollect(Message):
    """Play each of these operations from its start: answered by Voted."""

    run: Number
    collect: list[CollectInput]


class GivenWorld(Message):
    """The state before an operation, as in an operation trace but without freed clusters."""

    pmps: list[records.PfsRecord]
    inodes: list[records.InodeRecord]
    chains: Annotated[list[records.ChainRecord], Meta(description="indexed by chain number; new chains are appended")]
    clusters: dict[records.Id, records.ClusterRecord]
    next_cluster: Annotated[records.Id, Meta(description="the number of the next cluster that is allocated")]
    unflushed: Annotated[records.Marks | UnsetType, Meta(description=f"of PFS 0; {WITH_HEAL}")] = UNSET


class OperationQuestion(Message):
    """An operation and its arguments, as in an operation trace."""

    op: Annotated[str, Meta(max_length=100)]
    args: dict[str, Any]
    world: GivenWorld


class RunOperation(Message):
    """Perform an operation. The replies are Answered: one for each chain-layer call, then the result."""

    run: Number
    operation: OperationQuestion


class RecoveryPfs(Message):
    """The state of the PFS before a function of the recovery."""

    types: records.Types8
    nmasters: U8
    behind: records.Marks
    tid: records.U64
    unflushed: Annotated[records.Marks | UnsetType, Meta(description=WITH_HEAL)] = UNSET
    dropped: Annotated[records.Marks | UnsetType, Meta(description=WITH_HEAL)] = UNSET
    is_new: Annotated[bool | UnsetType, Meta(description=WITH_HEAL)] = UNSET


class RecoveryQuestion(Message):
    """A function of the plain port's failures.py or healing.py, and its arguments."""

    op: Literal["disconnect", "flush", "resync", "mount", "heal"]
    args: Annotated[dict[str, int | bool], Meta(description="slot for disconnect and resync, and otherwise is_soft")]
    pfs: RecoveryPfs


class RunRecovery(Message):
    """Perform a function of the recovery. The replies are Recovering: one for each call of a disk, then the result."""

    run: Number
    recovery: RecoveryQuestion


class Effects(Message):
    """The effects and return value of a chain-layer call, as in an operation trace."""

    run: Number
    fx: Annotated[
        dict[str, Any],
        Meta(
            description="empty, or the fx of this call as in operation-trace.schema.json: new, a list of chains;"
            " set, a list of [chain, field, value]; data, a list of [chain, data]; and the return value."
            " With the part recovery also disconnects, the slots for which to call disconnect before going on"
        ),
    ]


class ScenarioQuestion(Message):
    """The initial cluster of a scenario: all nodes up and in sync, and no files."""

    nodes: Annotated[
        list[Literal["master", "slave"]], Meta(min_length=1, max_length=MAXCLUSTER, description="masters first")
    ]
    pfs_nmasters: Annotated[int, Meta(ge=1, le=MAXCLUSTER, description="at least as many as there are masters")]

    def __post_init__(self) -> None:
        """Validate the number and order of the masters. Raise ValueError."""
        if not 1 <= self.masters <= self.pfs_nmasters:
            raise ValueError("Expected 1 to `pfs_nmasters` masters")
        if "slave" in self.nodes[: self.masters]:
            raise ValueError("Expected masters first in `nodes`")

    @property
    def masters(self) -> int:
        """The number of masters."""
        return self.nodes.count("master")


class RunScenario(Message):
    """Discard any previous state and start a scenario. The reply is Stepped, and ends as done."""

    run: Number
    scenario: ScenarioQuestion


type Node = Annotated[int, Meta(ge=0, lt=MAXCLUSTER)]
type When = Annotated[
    Literal["now", "flush", "resync"],
    Meta(
        description="now: immediately; flush: when the node next has an unflushed change; "
        "resync: during its next resynchronization"
    ),
]


MAX_CLIENTS: Final = 64
type Client = Annotated[
    int, Meta(ge=0, lt=MAX_CLIENTS, description="0; also 1 with the capability clients; any with concurrent")
]


class Put(Message, tag_field="do", tag="put"):
    """Set a file's content. Ends as acknowledged, refused or unknown."""

    name: Text
    content: Text
    client: Client = 0


class Remove(Message, tag_field="do", tag="remove"):
    """Remove a file, if it exists. Ends as acknowledged, refused or unknown."""

    name: Text
    client: Client = 0


class Get(Message, tag_field="do", tag="get"):
    """Read a file's current content. Ends as read or refused."""

    name: Text
    client: Client = 0


class Fail(Message, tag_field="do", tag="fail"):
    """Disconnect a node, which keeps its media. Ends as done."""

    node: Node
    at: When = "now"


class Crash(Message, tag_field="do", tag="crash"):
    """Crash a node, which loses its memory. Ends as done."""

    node: Node
    at: When = "now"


class Reconnect(Message, tag_field="do", tag="reconnect"):
    """Bring a node back, and cancel its pending fault. Ends as done."""

    node: Node


class Replace(Message, tag_field="do", tag="replace"):
    """Restart a node with empty media. Needs the capability replace. Ends as done."""

    node: Node


class Resync(Message, tag_field="do", tag="resync"):
    """Wait until all reachable nodes are in sync. Ends as done or refused."""


class Status(Message, tag_field="do", tag="status"):
    """Report the state of each node. Ends as shown."""


class Partition(Message, tag_field="do", tag="partition"):
    """Block messages between nodes until heal. Needs the capability partition. Ends as done."""

    cut: Annotated[list[tuple[Node, Node]], Meta(description="directed links: [sender, receiver]")]


class Heal(Message, tag_field="do", tag="heal"):
    """Restore all links. Needs the capability partition. Ends as done."""


class Pause(Message, tag_field="do", tag="pause"):
    """Freeze a node, as SIGSTOP does. Needs the capability pause. Ends as done."""

    node: Node


class Resume(Message, tag_field="do", tag="resume"):
    """Let a paused node continue. Needs the capability pause. Ends as done."""

    node: Node


Step = Put | Remove | Get | Fail | Crash | Reconnect | Replace | Resync | Status
NemesisStep = Crash | Reconnect | Partition | Heal | Pause | Resume
"""The faults and repairs of a concurrent test."""


class RunStep(Message):
    """Perform a step of the current scenario. The reply is Stepped."""

    run: Number
    step: Step | NemesisStep


class Stop(Message):
    """Exit with status 0."""

    stop: Literal[True]


# ---- replies


type Part = Literal["resolve", "operations", "recovery", "scenarios", "check", "collect"]
type Capability = Literal["clients", "replace", "concurrent", "partition", "pause", "growing_queues", "move", "heal"]


class Introduction(Message):
    """The implementation's identity and features."""

    protocol: int
    name: Text
    language: Text
    version: Text
    parts: Annotated[list[Part], Meta(min_length=1)]
    semantics: Annotated[Text, Meta(description="the repairs that it has, as --semantics names them")]
    capabilities: Annotated[
        list[Capability],
        Meta(
            description="optional features; partition and pause need concurrent; growing_queues is for collect;"
            " move is a further operation, and heal needs the part recovery"
        ),
    ] = msgspec.field(default_factory=list)
    operations: (
        Annotated[list[Text], Meta(min_length=1, description="the operations of a partial port; absent: all")]
        | UnsetType
    ) = UNSET

    def __post_init__(self) -> None:
        """Validate the declared operations. Raise ValueError."""
        if self.operations and "operations" not in self.parts:
            raise ValueError("Expected the part `operations` where operations are declared")
        if "heal" in self.capabilities and "recovery" not in self.parts:
            raise ValueError("Expected the part `recovery` with the capability `heal`")
        for name in self.implemented:
            if name not in records.OPERATIONS:
                raise ValueError(f"Expected the name of an operation, such as 'lock', got {name!r}")

    @property
    def implemented(self) -> list[str]:
        """The operations to ask for."""
        return [*dict.fromkeys(self.operations or records.OPERATIONS)]

    @property
    def offered(self) -> list[str]:
        """Its parts, its operations, and those of move and heal that it has."""
        operations = self.implemented if "operations" in self.parts else []
        return [*self.parts, *operations, *(name for name in ("move", "heal") if name in self.capabilities)]


class Started(Message):
    """The reply to Start."""

    started: Introduction


class Answer(Message):
    """The result of resolve, as in a resolve vector."""

    o: Annotated[str, Meta(max_length=100, description="outcome: ok, or the name of an assertion: kkassert:L510")]
    F: Annotated[U8 | Foreign | None, Meta(description="focus after")]
    e: Annotated[I32, Meta(description="cluster error after")]
    g: Annotated[U32, Meta(description="cluster flags after")]

    @property
    def verdict(self) -> Verdict | None:
        """The result as a Verdict, or None if its outcome is unknown."""
        return Verdict(OUTCOMES[self.o], focus_read(self.F), self.e, self.g) if self.o in OUTCOMES else None


class Done(Message):
    """The result of an operation, as in an operation trace."""

    outcome: Annotated[str, Meta(max_length=100, description="ok, kkassert:L359, panic:.., fault")]
    result: Annotated[Any, Meta(description="the return value; absent unless the outcome is ok")] = UNSET
    state: Annotated[records.State, Meta(description="the changed objects")] = msgspec.field(
        default_factory=records.State
    )
    unflushed: Annotated[records.Marks | UnsetType, Meta(description="its new value, if the world has it")] = UNSET


def _asked(call: type[records.Call]) -> Any:  # noqa: ANN401 - a msgspec type
    """Return the wire type of a call, which lacks its effects."""
    fields: list[Any] = [
        (field.name, field.type) if field.required else (field.name, field.type, field.default)
        for field in msgspec.structs.fields(call)
        if field.name != "fx"
    ]
    config = call.__struct_config__
    return msgspec.defstruct(
        call.__name__, fields, tag=config.tag, tag_field="f", forbid_unknown_fields=True, omit_defaults=True
    )


ASKED: Final[dict[type[records.AnyCall], Any]] = {call: _asked(call) for call in get_args(records.AnyCall)}
"""The wire type of each call."""


class Flushing(Message, tag_field="f", tag="flushing"):
    """Optional, just before each flush: the content that the disk gets."""

    chain: records.Pointer
    bref: records.BlockrefRecord
    data: records.Runs | None


class Returned(Message, tag_field="f", tag="returned"):
    """Optional, after an operation that is void in the original: the error that its repair has returned, or 0."""

    error: records.I32


class HasRoom(Message, tag_field="f", tag="has_room"):
    """Optional, before a write: reserve space on a chain's node. The effects have true or false as ret."""

    chain: records.Pointer
    is_delete: bool


class IoDone(Message, tag_field="f", tag="io_done"):
    """Optional, after load_async has returned: end the oldest pending read. The effects have its error, or 0."""


class Delivered(Message, tag_field="f", tag="delivered"):
    """Takes the place of callback after io_done: the control block that the caller's callback gets."""

    chain: records.Pointer
    lbase: records.I32
    error: records.I32
    ptr_ok: bool


Notice = Flushing | Returned | HasRoom | IoDone | Delivered
"""The messages that are sent like calls, and that no operation trace has."""
if TYPE_CHECKING:
    AskedCall = records.AnyCall | Notice
else:
    AskedCall = functools.reduce(operator.or_, ASKED.values()) | Notice


type ShownMarks = dict[records.Id, records.Marks] | UnsetType


class Answered(Message):
    """The reply to RunResolve or RunOperation, with exactly one of result, call, skipped and error."""

    run: Number
    result: Annotated[
        list[Answer] | Done | UnsetType,
        Meta(description="for resolve, one answer for each case in order; or an operation's result"),
    ] = UNSET
    call: Annotated[AskedCall | UnsetType, Meta(description="a call that an operation makes; answered by Effects")] = (
        UNSET
    )
    behind: Annotated[ShownMarks, Meta(description="with call: the present marks of each PFS that has any")] = UNSET
    skipped: Annotated[Reason | UnsetType, Meta(description="why the request is not supported")] = UNSET
    error: Annotated[Reason | UnsetType, Meta(description="why the request failed")] = UNSET

    def __post_init__(self) -> None:
        _require_one_outcome(self, "call")


DISK_CALLS: Final = {
    **dict.fromkeys(("remount", "retire", "root_tid", "volume_tid"), ("slot",)),
    **dict.fromkeys(("sync", "promise", "restamp"), ("slot", "tid")),
    "copy": ("source", "slot"),
}
"""The calls of the plain port's ``Disks``, with their arguments."""


class DiskCall(Message):
    """A call on a whole node. Only copy has a source, and only sync, promise and restamp have a tid."""

    f: Literal["sync", "copy", "remount", "retire", "root_tid", "volume_tid", "promise", "restamp"]
    slot: Node
    source: Node | UnsetType = UNSET
    tid: records.U64 | UnsetType = UNSET

    def __post_init__(self) -> None:
        """Require the arguments of this call. Raise ValueError."""
        names = DISK_CALLS[self.f]
        if (self.source is not UNSET, self.tid is not UNSET) != ("source" in names, "tid" in names):
            raise ValueError(f"Expected the arguments {' and '.join(names)} of {self.f}")


class Recovered(Message):
    """The result of a function of the recovery, and the state of the PFS after it."""

    error: I32
    behind: records.Marks
    tid: records.U64
    unflushed: records.Marks = msgspec.field(default_factory=list)
    dropped: records.Marks = msgspec.field(default_factory=list)
    is_new: bool = False


class Recovering(Message):
    """The reply to RunRecovery, with exactly one of result, call, skipped and error."""

    run: Number
    result: Recovered | UnsetType = UNSET
    call: Annotated[DiskCall | UnsetType, Meta(description="answered by Effects, with ret")] = UNSET
    behind: Annotated[records.Marks | UnsetType, Meta(description="with call: the present marks")] = UNSET
    skipped: Reason | UnsetType = UNSET
    error: Reason | UnsetType = UNSET

    def __post_init__(self) -> None:
        _require_one_outcome(self, "call")
        if (self.call is UNSET) != (self.behind is UNSET):
            raise ValueError("Expected `behind` if and only if there is a `call`")


type Ended = Literal["acknowledged", "refused", "unknown", "done", "read", "shown"]
ENDINGS: Final[dict[type[Message], tuple[Ended, ...]]] = {
    ScenarioQuestion: ("done",),
    Put: ("acknowledged", "refused", "unknown"),
    Remove: ("acknowledged", "refused", "unknown"),
    Get: ("read", "refused"),
    Fail: ("done",),
    Crash: ("done",),
    Reconnect: ("done",),
    Replace: ("done",),
    Partition: ("done",),
    Heal: ("done",),
    Pause: ("done",),
    Resume: ("done",),
    Resync: ("done", "refused"),
    Status: ("shown",),
}
"""The allowed results of each step."""


class StepResult(Message):
    """The result of a step."""

    ended: Annotated[
        Ended,
        Meta(
            description="acknowledged: durable and visible from now on; refused: no effect, now or later; "
            "unknown: it may take effect later"
        ),
    ]
    content: Annotated[
        Text | UnsetType | None, Meta(description="with read: the content, or null if there is no such file")
    ] = UNSET
    nodes: Annotated[
        list[Literal["synchronized", "behind", "away"]] | UnsetType,
        Meta(description="with shown: the state of each node"),
    ] = UNSET

    def __post_init__(self) -> None:
        """Require the fields that belong to the result. Raise ValueError."""
        if (self.content is not UNSET) != (self.ended == "read"):
            raise ValueError("Expected `content` if and only if `ended` is read")
        if (self.nodes is not UNSET) != (self.ended == "shown"):
            raise ValueError("Expected `nodes` if and only if `ended` is shown")


class Stepped(Message):
    """The reply to RunScenario or RunStep, with exactly one of result, skipped and error."""

    run: Number
    result: StepResult | UnsetType = UNSET
    skipped: Annotated[Reason | UnsetType, Meta(description="why the request is not supported")] = UNSET
    error: Annotated[Reason | UnsetType, Meta(description="why the request failed")] = UNSET

    def __post_init__(self) -> None:
        _require_one_outcome(self)


class Voted(Message):
    """The reply to RunCheck or RunCollect, with exactly one of result, skipped and error."""

    run: Number
    result: Annotated[
        list[CheckOutput | list[CollectReply]] | UnsetType,
        Meta(description="for each call its result; for each operation the answers to its collects"),
    ] = UNSET
    skipped: Reason | UnsetType = UNSET
    error: Reason | UnsetType = UNSET

    def __post_init__(self) -> None:
        _require_one_outcome(self)


def _require_one_outcome(reply: Answered | Recovering | Stepped | Voted, *further: str) -> None:
    names = ("result", *further, "skipped", "error")
    if [getattr(reply, name) for name in names].count(UNSET) != len(names) - 1:
        raise ValueError(f"Expected exactly one of `{'`, `'.join(names[:-1])}` and `error`")


MESSAGES: Final = (
    *(Start, RunResolve, RunOperation, RunRecovery, Effects, RunScenario, RunStep, RunCheck, RunCollect, Stop),
    *(Started, Answered, Recovering, Stepped, Voted),
)
"""All message types."""


def question(configuration: Configuration) -> Question:
    """Convert a configuration to wire format."""
    slots, pfs_nmasters, prior, flags = configuration
    members: list[Member | None] = [(slot.type, slot.tid, slot.error) if slot.present else None for slot in slots]
    return Question(pfs_nmasters, flags, focus_written(prior), members)


def answer(verdict: Verdict) -> Answer:
    """Convert a verdict to wire format."""
    return Answer(verdict.outcome.text, focus_written(verdict.focus), verdict.error, verdict.flags)
