"""The protocol trace: a cluster's events as one line of JSON.

Each event may name its action and give any part of the resulting state.
"""

import re
from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta, Struct, ValidationError

from hammer2_models.replication.protocol.model import protocol
from hammer2_models.replication.protocol.state import MECHANISMS, UNLIMITED, Setup, State
from hammer2_models.transition_system import Model
from hammer2_oracle.protocol.notation import Field, field_of

MOST: Final = 64
"""The maximum number of masters, of slaves and of clients."""
MAX_WRITES: Final = 4096
"""Writes that a trace can refer to, unless it has more events than this."""
type Few = Annotated[int, Meta(ge=0, le=MOST)]
type Some = Annotated[int, Meta(ge=1, le=MOST)]
type Number = Annotated[int, Meta(ge=0, le=2**31 - 1)]
type Bounded = Annotated[int, Meta(ge=0, lt=UNLIMITED)]
FIELD: Final = r"^([a-z_]+|(nodes|clients|soft)\[[0-9]{1,2}\]\.[a-z_]+)$(?!\n)"
type Item = Annotated[int, Meta(ge=0)] | Annotated[str, Meta(pattern=r"^(replacement [0-9]{1,3}|mixture)$(?!\n)")]
type Value = bool | Annotated[int, Meta(ge=0)] | Annotated[str, Meta(max_length=64)] | list[Item]
type Seen = Annotated[
    dict[Annotated[str, Meta(pattern=FIELD)], Value], Meta(description="values of fields of the state, by their paths")
]


class Cluster(Struct, forbid_unknown_fields=True, frozen=True, omit_defaults=True):
    """The nodes, the clients and the enabled parts of the protocol."""

    masters: Some
    slaves: Few = 0
    clients: Some = 1
    soft_masters: Few = 0
    writes: Annotated[Number, Meta(description="the maximum number of distinct writes (Begin)")] = 0
    losses: Annotated[Few, Meta(description="how many times a master's media may be lost")] = 0
    elections: Annotated[Bounded | None, Meta(description="null: any number")] = None
    faults: Annotated[Bounded | None, Meta(description="null: any number")] = None
    fault_epochs: Annotated[
        Bounded | None, Meta(description="the number of epochs that faults may cause; null: any")
    ] = None
    views: Annotated[
        list[list[Few]] | None, Meta(description="for each client the nodes that it ever reaches; null: all")
    ] = None
    warm: Annotated[bool, Meta(description="client 0 starts with a session")] = True
    rank_tids: Annotated[bool, Meta(description="tids are ranks, renumbered after every event")] = False
    endless: bool = False
    reader: bool = False
    partitions: bool = False
    free_epochs: bool = False
    late_finish: bool = False
    space: bool = False
    stay_away: bool = False
    history: bool = False
    without: Annotated[list[str], Meta(description="disabled protocol mechanisms")] = []

    def __post_init__(self) -> None:
        """Validate the views and the mechanisms. Raise ValueError."""
        nodes = self.masters + self.slaves
        if self.views is not None and (
            len(self.views) != self.clients or any(i >= nodes for v in self.views for i in v)
        ):
            raise ValueError(f"Expected `views` to list nodes below {nodes} for each client")
        if strange := sorted({*self.without} - {*MECHANISMS}):
            raise ValueError(f"Expected names of protocol mechanisms in `without`, not {strange[0]!r}")
        if self.free_epochs and not self.rank_tids:
            raise ValueError("Expected rank_tids with free_epochs")

    @property
    def setup(self) -> Setup:
        """The protocol's setup for this cluster."""
        everything = (1 << self.masters + self.slaves) - 1
        views = None if self.views is None else tuple(sum(1 << i for i in {*view}) for view in self.views)
        values: dict[str, Any] = {
            "masters": self.masters,
            "views": views or (everything,) * self.clients,
            **{name: UNLIMITED if getattr(self, name) is None else getattr(self, name) for name in LIMITS},
            **{name: getattr(self, name) for name in SAME},
            **{name: name not in self.without for name in MECHANISMS},
        }
        return Setup(**values)

    @property
    def model(self) -> Model[Setup, State]:
        """The protocol within these bounds."""
        return protocol(self.setup, self.slaves, warm=self.warm, soft_masters=self.soft_masters)


LIMITS: Final = ("elections", "faults", "fault_epochs")
SAME: Final = tuple(
    name for name in Setup._fields if name in Cluster.__struct_fields__ and name not in ("masters", "views", *LIMITS)
)
"""The fields that Cluster and Setup share."""


class Event(Struct, forbid_unknown_fields=True, frozen=True, omit_defaults=True):
    """One action, and the state after it."""

    action: Annotated[str | None, Meta(description="null: any")] = None
    index: Annotated[list[Number | None] | None, Meta(description="its indices; null, or one that is null: any")] = None
    seen: Seen = {}


class ProtocolTrace(Struct, forbid_unknown_fields=True, frozen=True, omit_defaults=True):
    """The observed events of one run of a cluster."""

    id: str
    cluster: Cluster
    events: list[Event]
    start: Seen = {}


DECODER: Final = msgspec.json.Decoder(ProtocolTrace)


def decode(line: bytes) -> ProtocolTrace:
    """Decode and validate one trace. Raise msgspec.DecodeError."""
    trace = DECODER.decode(line)
    # Each write takes a bit in every state. An event begins at most one, so a larger bound changes nothing.
    if trace.cluster.writes > (enough := max(len(trace.events) + 1, MAX_WRITES)):
        trace = msgspec.structs.replace(trace, cluster=msgspec.structs.replace(trace.cluster, writes=enough))
    require_whole(trace)
    return trace


def require_whole(trace: ProtocolTrace) -> None:
    """Validate the actions, indices and fields. Raise msgspec.ValidationError."""
    model = trace.cluster.model
    sizes = {action.name: [model.sizes[domain] for domain in action.over] for action in model.actions}
    checked: dict[tuple[str, type], Field] = {}
    for number, event in enumerate(trace.events):
        place = f"$.events[{number}]"
        if event.action is None:
            if event.index is not None:
                raise ValidationError(f"Expected no index where no action is named - at `{place}.index`")
        elif event.action not in sizes:
            raise ValidationError(f"Expected one of {', '.join(sizes)} - at `{place}.action`")
        elif event.index is not None:
            _require_index(event.index, sizes[event.action], place)
        _require_fields(event.seen, model, f"{place}.seen", checked)
    _require_fields(trace.start, model, "$.start", checked)


def _require_index(index: list[int | None], sizes: list[int], place: str) -> None:
    if len(index) != len(sizes):
        raise ValidationError(f"Expected {len(sizes)} indices - at `{place}.index`")
    for n, (value, size) in enumerate(zip(index, sizes, strict=True)):
        if value is not None and value >= size:
            raise ValidationError(f"Expected `int` < {size} - at `{place}.index[{n}]`")


def _require_fields(
    seen: dict[str, Any], model: Model[Setup, State], place: str, known: dict[tuple[str, type], Field]
) -> None:
    for path, value in seen.items():
        try:
            field = known.get((path, type(value)))
            if field is None:
                field = known[path, type(value)] = field_of(model.initial[0], path)
            field.read(model.setup, value)
        except ValueError as error:
            raise ValidationError(f"Expected {error} - at `{place}.{re.sub('[.`]', '/', path)}`") from None


def schema() -> dict[str, Any]:
    """Return the JSON Schema of a protocol trace."""
    return msgspec.json.schema(ProtocolTrace)
