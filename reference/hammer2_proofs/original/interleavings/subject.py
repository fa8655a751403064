"""The interface between the machine and its *subject*, the cluster under test.

A subject takes a step, and reports the answers that its clients got. It can then be observed. Steps, answers and
observations are plain values, and the rules and invariants read nothing else.
"""

from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from enum import Enum, IntEnum, StrEnum, auto
from functools import cached_property
from typing import Any, Final, NamedTuple, Protocol

from hammer2_cluster.reference import Decision, NodeState
from hammer2_spec.vocabulary import PfsType

Content = Hashable
"""The data of the file, or the entries of the directory. None means that the subject does not show it."""


MOVED: Final = b"0x"
"""The start of the name under which an entry is listed once it has moved away from the key of its own name."""
BALLAST: Final = b"0x10"
"""The name, and the key, of a file that takes half of a disk."""


class Feature(StrEnum):
    """The steps and observations that a subject may offer beyond the six basic rules."""

    SHARED_LOCKS = "lock_shared"
    HALF_COPIES = "halfway"
    SIZES = "sizes"
    ENTRIES = "entries"
    ROLLBACK = "rollback"
    RESTART = "restart"
    SOFT_WRITES = "soft_writes"
    OPERATIONS = "operations"
    READ_ONLY = "read_only"
    CUTS = "cuts"
    TREES = "trees"
    DISK_ERRORS = "disk_errors"
    SNAPSHOT_DELETIONS = "snapshot_deletions"
    SOFT_SAVES = "soft_saves"
    BALLAST = "ballast"
    FAULTS = "use_faults"

    DISKS = "disk"
    VOTES = "vote"
    LEAKS = "leaks"


class Target(IntEnum):
    """The objects that a client can lock."""

    FILE = 0
    DIRECTORY = 1


class Step(NamedTuple):
    """One call of a rule."""

    rule: str
    arguments: tuple[tuple[str, Any], ...]

    @classmethod
    def of(cls, rule: str, **arguments: object) -> "Step":
        """Return the step that calls a rule with these arguments."""
        return cls(rule, tuple(arguments.items()))

    def __str__(self) -> str:
        return f"{self.rule}({', '.join(f'{name}={value!r}' for name, value in self.arguments)})"


class Reply(Enum):
    """The kinds of answer. All but the first four end the client's lock, if they have a client."""

    GRANTED = auto()
    MODIFIED = auto()
    SNAPSHOT_TAKEN = auto()
    """The content is its label. It shares the outcome of the client's lock."""
    SNAPSHOT_DELETED = auto()
    """The same."""
    ACKNOWLEDGED = auto()
    """The client's changes are committed."""
    UNKNOWN = auto()
    """The commit has failed, but may still take effect."""
    REFUSED = auto()
    """The call has failed, and the client's changes never take effect."""
    RELEASED = auto()
    """The client has given up the lock without a commit."""
    SOFT_WRITTEN = auto()
    """The content is a SoftWrite, which is durable on its node."""
    MERGED = auto()
    """The content is a Merge, which is committed."""
    MERGE_UNKNOWN = auto()
    """The content is a Merge without its result. The commit has failed, but may still take effect."""


class SoftWrite(NamedTuple):
    """A write to one soft master. No other write has its content."""

    node: int
    base: Content
    """The content that the node has shown before it."""
    content: Content
    has_met_damage: bool = False
    """Whether the node has had several errors meanwhile, so that even a second read of a block may have failed."""


class FileState(NamedTuple):
    """The file in one version, and the contents of its conflict copies."""

    content: Content
    copies: tuple[Content, ...] = ()


class Merge(NamedTuple):
    """The quorum's version before and after the merge of one soft master."""

    node: int
    before: FileState
    after: FileState | None = None
    told: tuple[Content, ...] = ()
    """The conflict copies that the call has named."""
    has_met_damage: bool = False
    """As for a soft write."""


class Refusal(NamedTuple):
    """A call of another implementation, and the exception by which it has declined."""

    call: str
    error: BaseException

    def __str__(self) -> str:
        return f"{self.call} has raised {self.error!r}"


class Answer(NamedTuple):
    """The result of a call."""

    reply: Reply
    client: int | None
    """None for a resync, a soft write and a merge."""
    content: Content = None
    """The content that a new lock shows, or that the client has asked to write."""
    target: Target = Target.FILE
    able_masters: frozenset[int] = frozenset()
    """For a failure: the masters that no fault and no other lock kept from serving the call."""
    is_final: bool = False
    """For a new lock: the promise that no earlier commit of unknown outcome takes effect any more."""
    refusal: Refusal | None = None
    """For a failure of another implementation."""
    may_leave_traces: bool = False
    """For a refused commit: whether a fault may have left its change on a disk, from which it never takes effect."""


class Member(NamedTuple):
    """One node's copy of an object, as it takes part in a vote."""

    node: int
    type: PfsType
    tid: int
    has_error: bool = False
    content: Content = None


class Vote(NamedTuple):
    """The input and the output of one ``resolve``."""

    masters: int
    """The number of all masters, present or not."""
    members: tuple[Member, ...]
    decision: Decision


class Lock(NamedTuple):
    """A lock that a client holds or waits for."""

    client: int
    shared: bool
    nodes: frozenset[int]
    """The nodes on which it is known to be held."""
    vote: Vote | None = None
    content: Content = None
    target: Target = Target.FILE
    is_waiting: bool = False
    changes: tuple[tuple[Any, ...], ...] = ()
    """With the feature TREES: the changes that its holder can make. Each begins with its verb."""


class Node(NamedTuple):
    """A node. Its tid and contents are those on its disk, and need the feature DISKS."""

    type: PfsType
    state: NodeState
    tid: int = 0
    contents: tuple[Content, ...] = ()
    """By Target. A disk that has given up its version for a copy has none, and the tid 0."""
    may_lag: bool = False
    """Whether a commit may still be on its way to the node, although the node is in sync."""
    copies: tuple[Content, ...] = ()
    """The contents of the conflict copies on its disk."""
    soft_content: Content = None
    """For a soft master that takes writes: the result of a soft read."""
    snapshots: tuple[tuple[Content, tuple[Content, ...]], ...] = ()
    """The label and the contents of each snapshot on its disk."""
    damaged_blocks: tuple[int, ...] = ()
    """For a failed node: the offsets of the bad blocks in its newest version."""
    trees: Hashable = None
    """All else that the operations can read from its disk, such as the key, tid and attributes of each entry."""
    has_given_up: bool = False
    """Whether its resync worker has stopped trying. For a failed node: since its crash."""
    miscounts: tuple[str, ...] = ()
    """The blocks on its disk that have a wrong reference count."""


@dataclass(frozen=True)
class Observation:
    """The visible state of a subject between two steps."""

    nodes: tuple[Node, ...]
    locks: tuple[Lock, ...]
    root_votes: tuple[Vote, ...] = ()
    """The votes of the nodes that are up, outside any lock."""
    leaks: tuple[str, ...] = ()
    """The locks and references that an idle cluster would not have."""
    faulted: frozenset[int] = frozenset()
    """The nodes that have had a disk error in the last step, or have not been in sync since."""
    has_bad_sectors: bool = False

    @cached_property
    def masters(self) -> list[int]:
        """The numbers of the masters."""
        return [number for number, node in enumerate(self.nodes) if node.type == PfsType.MASTER]

    @cached_property
    def running_masters(self) -> list[int]:
        """The numbers of the masters that are up."""
        return [number for number in self.masters if self.nodes[number].state is not NodeState.FAILED]

    @cached_property
    def held_locks(self) -> list[Lock]:
        """The locks that have been granted."""
        return [lock for lock in self.locks if not lock.is_waiting]

    @property
    def lagging_nodes(self) -> list[int]:
        """The numbers of the nodes that are up, but not in sync."""
        return self.nodes_in(NodeState.OUT_OF_SYNC, NodeState.RESYNCING)

    @property
    def soft_masters(self) -> list[int]:
        """The numbers of the soft masters that are up, and take writes."""
        running = (node for node in range(len(self.nodes)) if self.nodes[node].state is not NodeState.FAILED)
        return [node for node in running if self.nodes[node].soft_content is not None]

    def nodes_in(self, *states: NodeState) -> list[int]:
        """Return the numbers of the nodes that are in one of the states."""
        return [number for number, node in enumerate(self.nodes) if node.state in states]


class Subject(Protocol):
    """A running cluster, as the machine drives it. Its file and its directory start empty."""

    offers: frozenset[Feature]

    def take(self, step: Step) -> Sequence[Answer]:
        """Take a step, and return the answers in their order. One step can answer several clients."""

    def observe(self) -> Observation:
        """Return the present state, without changing it."""

    def cancel_planned_faults(self) -> None:
        """Take back each planned fault that has not struck yet."""

    def close(self) -> None:
        """Release the cluster's resources."""


def majority_of(masters: int) -> int:
    """Return the size of a quorum. The code under test has its own formula, which this one checks."""
    return masters // 2 + 1
