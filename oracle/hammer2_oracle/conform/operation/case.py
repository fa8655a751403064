"""A test case for one operation: its initial state, expected calls and expected result.

The *question* is the request to the port: an operation, and the *world* of chains, clusters and inodes in which it
starts. The *calls* are those that the operation makes of the chain layer, and their *effects* are changes to the world.
"""

from collections.abc import Sequence
from typing import Annotated, Any, Final, NamedTuple, Self

from msgspec import Meta, ValidationError, field

from hammer2_oracle.conform.judging import is_real_pfs
from hammer2_oracle.conform.operation.outages import Outage
from hammer2_oracle.conform.port.messages import AskedCall, Done, GivenWorld, Message, OperationQuestion
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.recorded import RecordedWorld
from hammer2_oracle.operations.trace_references import MAX_DATA, Objects
from hammer2_spec.vocabulary import MAXCLUSTER

OK: Final = "ok"
UNINITIALIZED: Final = "uninit"


class OperationCase(NamedTuple):
    """An operation in a given state, with its expected calls and result."""

    question: OperationQuestion
    calls: Sequence[records.AnyCall]
    """The expected calls with their effects."""
    expected: Done

    @property
    def asserts(self) -> bool:
        """Whether the original asserts, faults, or returns an uninitialized value here."""
        return is_undefined(self.expected, self.calls)

    @property
    def is_real(self) -> bool:
        """Whether the operation's clusters belong to a PFS that can be set up."""
        world = self.question.world
        numbers = {self.question.args.get("cluster"), self.question.args.get("cparent")}
        return all(
            cluster.pmp is not None and is_real_pfs(world.pmps[cluster.pmp].types, world.pmps[cluster.pmp].nmasters)
            for number, cluster in world.clusters.items()
            if number in numbers
        )

    @property
    def size(self) -> tuple[int, int]:
        """A sort key: fewer chains and fewer calls come first."""
        return len(self.question.world.chains), len(self.calls)


class ChainLayerState(Message):
    """The state of the chain layer's model that a port is not sent. The numbers are those of chains."""

    roots: Annotated[list[records.Id], Meta(max_length=MAXCLUSTER, description="the root of the PFS on each node")]
    unreadable: Annotated[list[records.Id], Meta(description="the roots that no lock can load")]
    embedded: Annotated[list[records.Id], Meta(description="the roots whose files have embedded data")]
    shared: Annotated[list[records.Id], Meta(description="the chains with shared locks")]
    unwritten: Annotated[list[records.Id], Meta(description="the chains whose last write has failed")]
    faults: Annotated[dict[str, str], Meta(description="each unusual answer, by node, question and repetition")]
    outages: Annotated[list[Outage], Meta(max_length=100)] = field(default_factory=list)


class ModelledCase(OperationCase):
    """A case from which the model of the chain layer can be rebuilt, to answer other calls than the expected ones."""

    layer: ChainLayerState

    @classmethod
    def of(cls, case: OperationCase, layer: ChainLayerState) -> Self:
        """Add the model's state to a case, which stays a tuple of three."""
        modelled = cls(*case)
        modelled.layer = layer
        return modelled


def disconnects_in(calls: Sequence[records.AnyCall]) -> set[int]:
    """Return the nodes that go during these calls. Only a port with the recovery can be told of that."""
    return {slot for call in calls if (fx := getattr(call, "fx", None)) for slot in fx.disconnects or ()}


def is_undefined(expected: Done, calls: Sequence[AskedCall]) -> bool:
    """Return whether the original asserts, faults, or returns an uninitialized value, so that anything is right."""
    return expected.outcome != OK or _is_uninitialized(expected.result) or any(map(_faults_below, calls))


def _is_uninitialized(result: object) -> bool:
    return isinstance(result, dict) and result.get("error") == UNINITIALIZED


def with_undefined_values(expected: Done, got: Done) -> Done:
    """Return a reply with the mark of an uninitialized value wherever one is expected. C can only send a number."""
    if _is_uninitialized(expected.result) and isinstance(got.result, dict) and "error" in got.result:
        return Done(got.outcome, got.result | {"error": UNINITIALIZED}, got.state)
    return got


def _faults_below(call: AskedCall) -> bool:
    """Return whether a call hands the chain layer a NULL parent, which the real one dereferences."""
    needs_a_parent = call.__struct_config__.tag in ("chain_create", "chain_rename", "chain_delete")
    return needs_a_parent and getattr(call, "parent", None) is None


def validate(question: OperationQuestion, calls: Sequence[records.AnyCall]) -> None:
    """Validate the types, references and sizes of a saved case. Raise msgspec.ValidationError."""
    world = question.world
    if question.op not in records.OPERATIONS:
        raise ValidationError(f"Expected the name of an operation, got {question.op!r} - at `$.question.op`")
    try:
        arguments = records.decode_arguments(question.op, question.args)
    except ValidationError as error:
        raise ValidationError(f"{error}, in `$.question.args`") from None
    if any(chain.bytes > MAX_DATA for chain in world.chains):
        raise ValidationError(f"Expected chains of at most {MAX_DATA} bytes - at `$.question.world.chains`")
    if max(world.clusters, default=-1) >= world.next_cluster:
        raise ValidationError("Expected a number above those of all clusters - at `$.question.world.next_cluster`")
    objects = Objects(records.World(world.pmps, world.inodes, world.chains, []), "question.world")
    for number, cluster in world.clusters.items():
        objects.add_cluster(cluster, f"question.world.clusters.{number}")
    for name in ("cluster", "cparent"):
        if getattr(arguments, name, None) not in (None, *world.clusters):
            raise ValidationError(f"Expected a cluster of the world - at `$.question.args.{name}`")
    objects.other_arguments(arguments, "question.args")
    for index, call in enumerate(calls):
        objects.call(call, f"calls[{index}]")


def world_of(given: GivenWorld) -> RecordedWorld:
    """Build the objects of an initial state."""
    world = RecordedWorld(records.World(given.pmps, given.inodes, given.chains, []))
    world.become(records.State(clusters=given.clusters))
    world.next_cluster = given.next_cluster
    return world


NOTHING: Final[dict[type[records.AnyCall], dict[str, Any]]] = {
    records.ChainLookup: {"ret": None},
    records.ChainNext: {"ret": None},
    records.ChainCreate: {"ret": 5},
    records.InodeCreate: {"ip": None, "error": 5, "cluster": None},
    records.Uuidgen: {"byte": 0},
}
"""The replies to unexpected calls that need a return value."""
MAX_CALLS: Final = 2_000
"""An operation that makes more calls counts as endless. The reference needs less than a fifth of these."""
MAX_LOST: Final = 100
"""The number of calls that are still answered after the first unexpected one."""
